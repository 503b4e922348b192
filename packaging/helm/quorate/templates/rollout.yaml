{{- if .Values.rollout.enabled }}
{{- $name := include "quorate.name" . }}
{{- $pods := include "quorate.podNames" (list . .Values.replicas) | fromJsonArray }}
{{- $readSet := list "statefulsets" "get" (list $name) }}

{{- /* The check runs before the release's objects exist or change, so its account is a hook too. */}}
{{- $account := print $name "-check" }}
{{- $hook := include "quorate.hook" (list "pre-upgrade,pre-rollback" -1 "PreSync" -1) }}
{{- include "quorate.account" (list . $account (list $readSet (list "pods" "get" $pods)) $hook) }}
{{- $hook = include "quorate.hook" (list "pre-upgrade,pre-rollback" 0 "PreSync" 0) }}
{{- $isExact := ne (include "quorate.selector" .) (include "quorate.nameSelector" .) }}
{{- /* A refusal of the check is final. */}}
{{- $job := dict "root" . "script" "check-voters" "account" $account "hook" $hook "retries" 0 }}
{{- include "quorate.job" (set $job "env" (dict "HAS_EXACT_SELECTORS" $isExact)) }}

{{- $account = print $name "-rollout" }}
{{- $rules := list $readSet (list "pods" "get delete" $pods) (list "pods/eviction" "create" $pods) }}
{{- include "quorate.account" (list . $account $rules "") }}
{{- /* Argo CD would run a PostSync hook only when all pods are ready, so it could repair none. */}}
{{- $hook = include "quorate.hook" (list "post-upgrade,post-rollback" 0 "Sync" 0) }}
{{- $job = dict "root" . "script" "restart-pods" "account" $account "hook" $hook "retries" 6 }}
{{- include "quorate.job" (set $job "env" (dict "SETTLE_SECONDS" (int .Values.rollout.settleSeconds))) }}
{{- end }}
