{{- include "quorate.checkName" . }}
{{- include "quorate.checkClaimTemplate" . }}
{{- include "quorate.checkProtection" . }}
{{- $hasSecret := include "quorate.hasSecret" . }}
{{- $name := include "quorate.name" . }}
{{- $program := include "quorate.server.program" . }}
{{- $voters := dict "matchLabels" (include "quorate.selector" . | fromJson) }}
{{- $restoreArgs := include "quorate.restoreArgs" . | trim }}
{{- $secretFiles := include "quorate.server.secretFiles" . | fromJsonArray }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if .Values.antiAffinity }}
{{- $rules := $affinity.podAntiAffinity | default dict }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $voters }}
{{- $_ := set $affinity "podAntiAffinity" (set $rules $key (append (get $rules $key | default list) $apart)) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quorate.metadata" (list . $name) | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ .Values.replicas }}
  # Start all pods at once, because the first voter cannot become ready without the others.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would stop a second voter while one is already down. It ignores
  # the disruption budget too. The Job in rollout.yaml therefore evicts the pods instead.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: {{ include "quorate.nameSelector" . }}
  template:
    metadata: {{ include "quorate.podMetadata" (list . (include "quorate.voterLabels" . | fromJson)) }}
    spec:
      {{- include "quorate.serviceAccount" . | nindent 6 }}
      {{- include "quorate.podSpec" (list . true) | nindent 6 }}
      {{- with $affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ hasKey . "labelSelector" | ternary . (merge (dict "labelSelector" $voters) .) | toJson }}
        {{- end }}
      {{- end }}
      containers:
        - name: {{ $program }}
          {{- include "quorate.container" (list . .Values.image) | nindent 10 }}
          args:
            {{- include "quorate.server.args" . | nindent 12 }}
            {{- if $hasSecret }}
            # An older image refuses this flag. It would ignore the variable, and stay open.
            - --secret=/etc/quorate/secret
            {{- end }}
            {{- with $restoreArgs }}
            {{- nindent 12 . }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ toJson . }}
            {{- end }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- if or .Values.insecure (eq (include "quorate.protection" .) "migrating") }}
            # An older image would refuse the flag --insecure, but ignores the variable.
            - {name: QUORATE_INSECURE, value: "true"}
            {{- end }}
            {{- if $hasSecret }}
            # The commands of `kubectl exec` log in with this variable.
            - {name: QUORATE_SECRET_FILE, value: /etc/quorate/secret}
            {{- end }}
            {{- with include "quorate.server.hostNames" . }}
            - {name: QUORATE_HOST_NAMES, value: {{ quote . }}}
            {{- end }}
            {{- if and $restoreArgs (.Values.restore).from (.Values.archive).enabled (.Values.archive).bucket }}
            # Only this archive shows that the moment has been restored before. An older image would
            # refuse the flag --own-archive, but ignores the variable.
            - name: {{ eq $program "quorate" | ternary "QUORATE" "ETCD" }}_OWN_ARCHIVE
              value: {{ include "quorate.literal" .Values.archive.bucket }}
            {{- end }}
          {{- with and $restoreArgs (.Values.archive).bucketSecretName }}
          # A voter that has data must start without this Secret.
          envFrom:
            - secretRef: {name: {{ quote . }}, optional: true}
          {{- end }}
          ports:
            {{- range $name, $port := include "quorate.server.ports" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
            - {name: admin, containerPort: 9644}
          # The probes use plain HTTP, so they need no certificate or login. A start may take an hour
          # to load a large snapshot, or a day to restore an archive.
          startupProbe:
            httpGet: {path: /livez, port: {{ include "quorate.server.probePort" . }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ empty $restoreArgs | ternary 1800 43200 }}
          livenessProbe:
            httpGet: {path: /livez, port: {{ include "quorate.server.probePort" . }}}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: {{ include "quorate.server.probePort" . }}}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/{{ $program }}}
            {{- if or $hasSecret .Values.certificateSecretName }}
            # Kubernetes updates a mounted directory, so a node sees a new secret or certificate.
            - {name: secrets, mountPath: /etc/quorate, readOnly: true}
            {{- else if .Values.secretName }}
            # The files are mounted one by one, so that a container cannot read other nodes' keys.
            - name: secrets
              mountPath: /etc/quorate/node.pem
              subPathExpr: {{ include "quorate.ownHost" . }}.pem
              readOnly: true
            {{- range prepend $secretFiles "ca.pem" }}
            - name: secrets
              mountPath: /etc/quorate/{{ . }}
              subPath: {{ . }}
              readOnly: true
            {{- end }}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      {{- if or $hasSecret (include "quorate.hasCertificates" .) .Values.extraVolumes }}
      volumes:
        {{- /* The mode is 0440 in octal. The files belong to root, and the node reads them through fsGroup. */}}
        {{- if $hasSecret }}
        - {{ include "quorate.secretVolume" . }}
        {{- else if .Values.certificateSecretName }}
        - name: secrets
          projected:
            defaultMode: 288
            sources:
              - {{ include "quorate.certificateSource" (list . (list "ca.pem" "node.pem")) }}
              {{- with $secretFiles }}
              - secret:
                  name: {{ required (printf "certificateSecretName also needs secretName, for %s" (join " and " .)) $.Values.secretName | quote }}
                  items:
                    {{- range . }}
                    - {key: {{ . }}, path: {{ . }}}
                    {{- end }}
              {{- end }}
        {{- else if .Values.secretName }}
        - name: secrets
          secret:
            secretName: {{ quote .Values.secretName }}
            defaultMode: 288
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
