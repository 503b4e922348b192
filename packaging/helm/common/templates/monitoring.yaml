{{- $job := printf "quorate/%s/%s" .Release.Namespace .Release.Name }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels:
      {{ include "pod.labels" . }}
  podMetricsEndpoints:
    - port: admin
      interval: 15s
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        # A pod keeps its name when its address changes.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}-pods
  namespace: {{ quote .Release.Namespace }}
spec:
  groups:
    - name: quorate-pods
      rules:
        - alert: QuorateNoPods
          expr: absent(up{job="{{ $job }}"})
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: No pod of {{ .Release.Name }} runs in the namespace {{ .Release.Namespace }}.
            description: See the events of its StatefulSet and of its pending pods.
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
