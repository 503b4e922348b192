{{- /* Generated from packaging/helm/quorate/templates/_names.tpl by packaging/helm/generate. Do not edit. */ -}}
{{/*
Names, labels and selectors.

All charts of a release share one namespace for templates, so each name begins with that of the
chart. No template reads .Chart.Name, because an alias changes it.

`helm upgrade --reuse-values` ignores the defaults of the new chart. So each value that 0.7.0 did
not have may be absent, and the templates must then behave as in 0.7.0. The exception is
`insecure`, because no release stays open unless its values say so.
*/}}

{{/* The name of the StatefulSet and the Service, and the prefix of all other names. */}}
{{- define "quorate-etcd.name" }}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "%q cannot name a Service and a StatefulSet. Such a name begins with a letter, and has at most 52 lowercase letters, digits and hyphens. Choose another release name, or set fullnameOverride" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Takes the root, a suffix and a maximum length. A hash keeps shortened names distinct. */}}
{{- define "quorate-etcd.boundedName" }}
{{- $name := include "quorate-etcd.name" (index . 0) }}
{{- $suffix := index . 1 }}
{{- $length := sub (index . 2) (len $suffix) | int }}
{{- if gt (len $name) $length }}
{{- $name = printf "%s-%s" (trunc (sub $length 7 | int) $name) (sha256sum $name | trunc 6) }}
{{- end }}
{{- print $name $suffix }}
{{- end }}

{{/* The name that keeps an empty pod from joining the quorum of another release or namespace. */}}
{{- define "quorate-etcd.quorumName" }}{{ include "quorate-etcd.name" . }}.{{ .Release.Namespace }}{{ end }}

{{- define "quorate-etcd.serviceHost" }}{{ include "quorate-etcd.quorumName" . }}.svc{{ end }}

{{- define "quorate-etcd.ownHost" }}
{{- include "quorate-etcd.name" . }}-$(POD_INDEX).{{ include "quorate-etcd.serviceHost" . }}
{{- end }}

{{/* Takes the root and a count. Returns the names of that many pods, as a JSON array. */}}
{{- define "quorate-etcd.podNames" }}
{{- $names := list }}
{{- range until (index . 1 | int) }}
{{- $names = append $names (printf "%s-%d" (include "quorate-etcd.name" (first $)) .) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* The host names of all pods, as a JSON array. */}}
{{- define "quorate-etcd.hosts" }}
{{- $hosts := list }}
{{- range include "quorate-etcd.podNames" (list . .Values.replicas) | fromJsonArray }}
{{- $hosts = append $hosts (printf "%s.%s" . (include "quorate-etcd.serviceHost" $)) }}
{{- end }}
{{- toJson $hosts }}
{{- end }}

{{/* The labels of the voters, as JSON. The pods of 0.7.0 have only the first one. */}}
{{- define "quorate-etcd.voterLabels" }}
{{- $name := include "quorate-etcd.name" . }}
{{- dict "app.kubernetes.io/name" $name "quorate/voter-of" $name | toJson }}
{{- end }}

{{/* The selector of 0.7.0, as JSON. It also matches the pods of a chart with the release's name. */}}
{{- define "quorate-etcd.nameSelector" }}
{{- dict "app.kubernetes.io/name" (include "quorate-etcd.name" .) | toJson }}
{{- end }}

{{/*
The selector of all objects except the StatefulSet, whose selector is immutable, as JSON. The
Service gives the voters their host names, so it must never lose a running pod.
*/}}
{{- define "quorate-etcd.selector" }}
{{- $mode := .Values.selectors | default "name" }}
{{- if eq $mode "auto" }}
{{- $service := lookup "v1" "Service" .Release.Namespace (include "quorate-etcd.name" .) }}
{{- if and $service (not (dig "spec" "selector" "quorate/voter-of" "" $service)) }}
{{- $mode = "name" }}
{{- end }}
{{- end }}
{{- include (eq $mode "name" | ternary "quorate-etcd.nameSelector" "quorate-etcd.voterLabels") . }}
{{- end }}

{{/* Takes the root and the name of an object. */}}
{{- define "quorate-etcd.metadata" -}}
name: {{ index . 1 | quote }}
namespace: {{ quote (first .).Release.Namespace }}
{{- end }}

{{/* Takes the root and the name of an object that the Prometheus operator must select. */}}
{{- define "quorate-etcd.monitoringMetadata" }}
{{- include "quorate-etcd.metadata" . }}
{{- with (first .).Values.monitoring.labels }}
labels: {{ toJson . }}
{{- end }}
{{- end }}
