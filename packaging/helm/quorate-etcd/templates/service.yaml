{{- /* Generated from packaging/helm/quorate/templates/service.yaml by packaging/helm/generate. Do not edit. */ -}}
{{- $name := include "quorate-etcd.name" . -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate-etcd.metadata" (list . $name) | nindent 2 }}
spec:
  clusterIP: None
  # Voters become ready only after an election, so their DNS names must resolve before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "quorate-etcd.selector" . }}
  ports:
    {{- range $name, $port := include "quorate-etcd.server.ports" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
    - {name: admin, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quorate-etcd.metadata" (list . $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "quorate-etcd.selector" . }}
