{{- /* Generated from packaging/helm/quorate/templates/archive.yaml by packaging/helm/generate. Do not edit. */ -}}
{{- if (.Values.archive).enabled }}
{{- $archive := .Values.archive }}
{{- $claim := printf "%s-archive" (include "quorate-etcd.name" .) }}
{{- $name := include "quorate-etcd.boundedName" (list . "-archive" 52) }}
{{- $needsSecret := include "quorate-etcd.server.archiveNeedsSecret" . }}
{{- $login := include "quorate-etcd.server.archiveLogin" . }}
{{- if include "quorate-etcd.hasCertificates" . }}
{{- $login = required "a release with its own certificates needs archive.secretName" $archive.secretName }}
{{- end }}
{{- if and $archive.bucket $archive.existingClaim }}
{{- fail "archive.bucket and archive.existingClaim are two places for one archive. Clear one of them" }}
{{- end }}
{{- if not (or $archive.bucket $archive.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "quorate-etcd.metadata" (list . $claim) | nindent 2 }}
  annotations:
    # The archive must outlast an uninstall, which may be the mistake that it is for.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with $archive.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ quote $archive.size }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "quorate-etcd.metadata" (list . $name) | nindent 2 }}
spec:
  schedule: {{ quote $archive.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      # The next scheduled run is the retry.
      backoffLimit: 0
      # This gives the Job of an incomplete backup its own reason, which an alert looks for.
      podFailurePolicy:
        rules:
          - {action: FailJob, onExitCodes: {containerName: archive, operator: In, values: [8, 9]}}
      # A pod that never starts would block all later runs, so the deadline deletes it. A running
      # command ignores the deadline's SIGTERM, and has the whole grace period to finish a large
      # base. Its own timeouts end it if it stalls.
      activeDeadlineSeconds: 600
      template:
        metadata: {{ include "quorate-etcd.podMetadata" (list . dict) }}
        spec:
          terminationGracePeriodSeconds: 86400
          restartPolicy: Never
          {{- include "quorate-etcd.serviceAccount" . | nindent 10 }}
          {{- include "quorate-etcd.podSpec" (list . false) | nindent 10 }}
          containers:
            - name: archive
              {{- include "quorate-etcd.container" (list . ($archive.image | default .Values.image)) | nindent 14 }}
              command: [/quorate]
              args:
                - archive
                - update
                - {{ $archive.bucket | default "/archive" | include "quorate-etcd.literal" }}
                - {{ print "--keep=" $archive.keep | quote }}
                - {{ include "quorate-etcd.server.archiveSource" . }}
                {{- if $needsSecret }}
                - --secret=/etc/quorate/secret
                {{- else if $login }}
                - --command-config=/etc/quorate/archive.properties
                {{- end }}
                {{- range $archive.extraArgs }}
                - {{ include "quorate-etcd.literal" . }}
                {{- end }}
              # An older image would refuse the flag of this name, but ignores the variable.
              env:
                - {name: QUORATE_IGNORE_SIGTERM, value: "true"}
              {{- with and $archive.bucket $archive.bucketSecretName }}
              envFrom:
                - secretRef: {name: {{ quote . }}}
              {{- end }}
              resources: {{ $archive.resources | default (dict "requests" (dict "cpu" "50m" "memory" "64Mi")) | toJson }}
              volumeMounts:
                {{- if not $archive.bucket }}
                - {name: archive, mountPath: /archive}
                {{- end }}
                {{- if or $needsSecret $login }}
                - {name: secrets, mountPath: /etc/quorate, readOnly: true}
                {{- end }}
                {{- range .Values.extraVolumeMounts }}
                - {{ toJson . }}
                {{- end }}
          volumes:
            {{- if not $archive.bucket }}
            - name: archive
              persistentVolumeClaim:
                claimName: {{ $archive.existingClaim | default $claim | quote }}
            {{- end }}
            {{- if $needsSecret }}
            - {{ include "quorate-etcd.secretVolume" . }}
            {{- else if $login }}
            - name: secrets
              projected:
                defaultMode: 288
                sources:
                  {{- if .Values.certificateSecretName }}
                  - {{ include "quorate-etcd.certificateSource" (list . (include "quorate-etcd.server.archiveCertificates" . | fromJsonArray)) }}
                  {{- end }}
                  - secret:
                      name: {{ quote $login }}
            {{- end }}
            {{- range .Values.extraVolumes }}
            - {{ toJson . }}
            {{- end }}
{{- if .Values.monitoring.podMonitor }}
{{- $labels := printf "{namespace=%q, cronjob=%q}" .Release.Namespace $name }}
{{- $jobs := printf "namespace=%q, job_name=~\"%s-[0-9]+\"" .Release.Namespace $name }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "quorate-etcd.monitoringMetadata" (list . $name) | nindent 2 }}
spec:
  groups:
    - name: quorate-archive
      rules:
        - alert: QuorateArchiveJobStopped
          # The metric comes from kube-state-metrics, and is absent until a run has succeeded.
          expr: absent(time() - kube_cronjob_status_last_successful_time{{ $labels }} < {{ int $archive.alertAfterSeconds }})
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: The archive of {{ include "quorate-etcd.name" . }} in the namespace {{ .Release.Namespace }} is not being updated.
            description: See the log and the events of the last Job of the CronJob {{ $name }}.
        - alert: QuorateArchiveJobIncomplete
          # kube-state-metrics reports the reason PodFailurePolicy as an empty one, as it does for a
          # moment before any Job has its reason. The ranges remember a Job that has been removed.
          expr: >-
            count(
              max_over_time(kube_job_status_failed{ {{- $jobs }}, reason=~"|PodFailurePolicy"}[1d]) > 0
              unless on (job_name) max_over_time(kube_job_status_failed{ {{- $jobs }}, reason!~"|PodFailurePolicy"}[1d]) > 0
              and on (job_name) time() - max_over_time(kube_job_status_start_time{ {{- $jobs -}} }[1d]) < 86400
            )
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: The archive of {{ include "quorate-etcd.name" . }} in the namespace {{ .Release.Namespace }} is incomplete.
            description: >-
              A run of the last day has left a gap, found a bad file, or lacked the users and ACLs. See
              the log of a Job of the CronJob {{ $name }}, and `quorate archive verify`.
{{- end }}
{{- end }}
