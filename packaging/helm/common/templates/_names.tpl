{{/* All objects have the name of the release. */}}

{{- define "pod.labels" }}app.kubernetes.io/name: {{ .Release.Name }}{{ end }}

{{/* The name that keeps an empty pod from joining the quorum of another release or namespace. */}}
{{- define "quorum.name" }}{{ .Release.Name }}.{{ .Release.Namespace }}{{ end }}

{{- define "service.host" }}{{ .Release.Name }}.{{ .Release.Namespace }}.svc{{ end }}

{{- define "pod.ownHost" }}{{ .Release.Name }}-$(POD_INDEX).{{ include "service.host" . }}{{ end }}

{{/* The host names of all pods, as a JSON array. */}}
{{- define "pod.hosts" }}
{{- if not (has (int .Values.replicas) (list 3 5)) }}
{{- fail (printf "replicas is %v, but must be 3 or 5" .Values.replicas) }}
{{- end }}
{{- $hosts := list }}
{{- range until (int .Values.replicas) }}
{{- $hosts = append $hosts (printf "%s-%d.%s" $.Release.Name . (include "service.host" $)) }}
{{- end }}
{{- toJson $hosts }}
{{- end }}

{{- define "container.securityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}
