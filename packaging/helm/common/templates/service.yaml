apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  clusterIP: None
  # Voters become ready only after an election, so their DNS names must resolve before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{ include "pod.labels" . }}
  ports:
    {{- range $name, $port := include "server.ports" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
    - {name: admin, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{ include "pod.labels" . }}
