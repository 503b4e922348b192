{{- $name := include "quorate.name" . -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list . $name) | nindent 2 }}
spec:
  clusterIP: None
  # Voters become ready only after an election, so their DNS names must resolve before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "quorate.selector" . }}
  ports:
    {{- range $name, $port := include "quorate.server.ports" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
    - {name: admin, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quorate.metadata" (list . $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "quorate.selector" . }}
