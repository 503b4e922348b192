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

{{/*
Refuses a new name, under which the pods would get new, empty volumes. It looks for the Service,
because the StatefulSet is deleted to enlarge the volumes.
*/}}
{{- define "quorate-etcd.checkName" }}
{{- $name := include "quorate-etcd.name" . }}
{{- /* A parent chart may add a second quorum to its release. */}}
{{- $isDependency := contains "/charts/" .Template.BasePath }}
{{- if and .Release.IsUpgrade (not $isDependency) (not (lookup "v1" "Service" .Release.Namespace $name)) }}
{{- range (lookup "v1" "Service" .Release.Namespace "").items }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- fail (printf "this upgrade would replace the quorum %s with an empty one called %s. Set fullnameOverride=%s" .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Takes the root and the argument that selects a moment. Refuses a new moment that the voters would
ignore for now, because they would return to it if they lost all their volumes later.
*/}}
{{- define "quorate-etcd.checkNewMoment" }}
{{- $root := first . }}
{{- $moment := index . 1 }}
{{- $set := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (include "quorate-etcd.name" $root) }}
{{- if not (and $set (has $moment (first $set.spec.template.spec.containers).args)) }}
{{- range include "quorate-etcd.podNames" (list $root 5) | fromJsonArray }}
{{- with lookup "v1" "Pod" $root.Release.Namespace . }}
{{- $isReady := (dig "status" "containerStatuses" (list dict) . | first).ready }}
{{- if and $isReady (not .metadata.deletionTimestamp) (not (has $moment (first .spec.containers).args)) }}
{{- fail "the voters have data, so they would not restore this moment. Follow \"Restore\" in docs/deploy/helm.md" }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $set (eq (toString $root.Values.clusterState) "existing") }}
{{- fail "members with clusterState=existing do not restore. Also set clusterState=new" }}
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
{{- include "quorate-etcd.checkNewMoment" (list . (first $args)) }}
{{- range concat (list (print "--from-archive=" $from)) $args ($restore.extraArgs | default list) }}
- {{ include "quorate-etcd.literal" . }}
{{- end }}
{{- else if $restore.from }}
{{- fail "restore.from is set, but no moment. Set restore.time, or clear restore.from" }}
{{- end }}
{{- end }}
