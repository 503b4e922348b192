{{- if (.Values.archive).enabled }}
{{- $name := printf "%s-archive" .Release.Name }}
{{- if not .Values.archive.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  annotations:
    # The archive must outlast an uninstall, which may be the mistake that it is for.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.archive.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.archive.size }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  schedule: {{ quote .Values.archive.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      # The next scheduled run is the retry.
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          {{- with .Values.tolerations }}
          tolerations: {{ toJson . }}
          {{- end }}
          containers:
            - name: archive
              image: {{ .Values.archive.image | default .Values.image | quote }}
              args:
                - archive
                - update
                - /archive
                - --keep={{ .Values.archive.keep }}
                - {{ include "server.archiveSource" . }}
                {{- if .Values.secretName }}
                - --command-config=/etc/quorate/archive.properties
                {{- end }}
              resources:
                requests: {cpu: 50m, memory: 64Mi}
              securityContext:
                {{- include "container.securityContext" . | nindent 16 }}
              volumeMounts:
                - {name: archive, mountPath: /archive}
                {{- if .Values.secretName }}
                - {name: secrets, mountPath: /etc/quorate, readOnly: true}
                {{- end }}
          volumes:
            - name: archive
              persistentVolumeClaim:
                claimName: {{ .Values.archive.existingClaim | default $name | quote }}
            {{- if .Values.secretName }}
            - name: secrets
              secret:
                secretName: {{ required "a secured release needs archive.secretName" .Values.archive.secretName | quote }}
                defaultMode: 288
            {{- end }}
{{- if .Values.monitoring.podMonitor }}
{{- $labels := printf "{namespace=%q, cronjob=%q}" .Release.Namespace $name }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  groups:
    - name: quorate-archive
      rules:
        - alert: QuorateArchiveJobStopped
          # The metric comes from kube-state-metrics, and is absent until a run has succeeded.
          expr: absent(time() - kube_cronjob_status_last_successful_time{{ $labels }} < {{ int .Values.archive.alertAfterSeconds }})
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: The archive of {{ .Release.Name }} in the namespace {{ .Release.Namespace }} is not being updated.
            description: See the log of the last Job of the CronJob {{ $name }}.
{{- end }}
{{- end }}
