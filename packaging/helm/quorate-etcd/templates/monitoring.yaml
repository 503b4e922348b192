{{- /* Generated from packaging/helm/quorate/templates/monitoring.yaml by packaging/helm/generate. Do not edit. */ -}}
{{- $name := include "quorate-etcd.name" . }}
{{- $job := printf "quorate/%s/%s" .Release.Namespace $name }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "quorate-etcd.monitoringMetadata" (list . $name) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "quorate-etcd.selector" . }}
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
  {{- include "quorate-etcd.monitoringMetadata" (list . (print $name "-pods")) | nindent 2 }}
spec:
  groups:
    - name: quorate-pods
      rules:
        - alert: QuorateNoPods
          expr: absent(up{job="{{ $job }}"})
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: No pod of {{ $name }} runs in the namespace {{ .Release.Namespace }}.
            description: See the events of its StatefulSet and of its pending pods.
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "quorate-etcd.monitoringMetadata" (list . $name) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
