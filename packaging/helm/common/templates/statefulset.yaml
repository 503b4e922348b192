apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.replicas }}
  # Start all pods at once, because the first voter cannot become ready without the others.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would stop a second voter while one is already down. It ignores
  # the disruption budget too. The Job in rollout.yaml therefore evicts the pods instead.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{ include "pod.labels" . }}
  template:
    metadata:
      labels:
        {{ include "pod.labels" . }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          {{- with .Values.seccompProfile }}
          type: Localhost
          localhostProfile: {{ quote . }}
          {{- else }}
          type: RuntimeDefault
          {{- end }}
      {{- if .Values.antiAffinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{ include "pod.labels" . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      containers:
        - name: {{ .Chart.Name }}
          image: {{ quote .Values.image }}
          args:
            {{- include "server.args" . | nindent 12 }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          ports:
            {{- range $name, $port := include "server.ports" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
            - {name: admin, containerPort: 9644}
          # The probes use plain HTTP, so they need no certificate or login.
          livenessProbe:
            httpGet: {path: /livez, port: {{ include "server.probePort" . }}}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: {{ include "server.probePort" . }}}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            {{- include "container.securityContext" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/{{ .Chart.Name }}}
      {{- if .Values.secretName }}
            # The files are mounted one by one, so that a container cannot read other nodes' keys.
            - name: secrets
              mountPath: /etc/quorate/node.pem
              subPathExpr: {{ include "pod.ownHost" . }}.pem
              readOnly: true
            {{- range include "server.secretFiles" . | splitList " " }}
            - name: secrets
              mountPath: /etc/quorate/{{ . }}
              subPath: {{ . }}
              readOnly: true
            {{- end }}
      volumes:
        - name: secrets
          secret:
            secretName: {{ quote .Values.secretName }}
            # This is 0440 in octal. The files belong to root, and the node reads them through fsGroup.
            defaultMode: 288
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
            storage: {{ .Values.storage.size }}
