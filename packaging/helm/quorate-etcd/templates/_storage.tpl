{{- /* Generated from packaging/helm/quorate/templates/_storage.tpl by packaging/helm/generate. Do not edit. */ -}}
{{/* The voters' volumes, and the restore that fills them. */}}

{{/* Converts a quantity such as 10Gi to bytes, because the API server changes its spelling. */}}
{{- define "quorate-etcd.bytes" }}
{{- $number := regexFind "^[0-9.]+" . }}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 }}
{{- mulf (float64 $number) (get $units (trimPrefix $number .)) | int64 }}
{{- end }}

{{/* Refuses a change of the claim template, which Kubernetes would refuse halfway through the upgrade. */}}
{{- define "quorate-etcd.checkClaimTemplate" }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate-etcd.name" .) }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $size := $claim.resources.requests.storage }}
{{- $class := $claim.storageClassName | default "" }}
{{- $isSameSize := eq (include "quorate-etcd.bytes" $size) (include "quorate-etcd.bytes" $.Values.storage.size) }}
{{- if not (and $isSameSize (eq $class ($.Values.storage.className | default ""))) }}
{{- fail (printf "the StatefulSet %s has storage.size=%s and storage.className=%q, which an upgrade cannot change. Keep these values, or follow \"Enlarge the volumes\" in docs/deploy/helm.md" .metadata.name $size $class) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The arguments with which empty voters restore an archive, or nothing. */}}
{{- define "quorate-etcd.restoreArgs" }}
{{- $restore := .Values.restore | default dict }}
{{- $args := list }}
{{- with $restore.time }}
{{- $args = append $args (print "--time=" .) }}
{{- end }}
{{- range $key := list "beforeOffset" "revision" }}
{{- with get $restore $key }}
{{- $args = append $args (printf "--%s=%d" (kebabcase $key) (int64 .)) }}
{{- end }}
{{- end }}
{{- if gt (len $args) 1 }}
{{- fail (printf "the values under restore select several moments: %s. Keep one of them" (join " and " $args)) }}
{{- else if $args }}
{{- $from := $restore.from | default (.Values.archive).bucket | required "a restore needs an archive. Set archive.bucket or restore.from" }}
{{- range concat (list (print "--from-archive=" $from)) $args ($restore.extraArgs | default list) }}
- {{ include "quorate-etcd.literal" . }}
{{- end }}
{{- else if $restore.from }}
{{- fail "restore.from is set, but no moment. Set restore.time, or clear restore.from" }}
{{- end }}
{{- end }}
