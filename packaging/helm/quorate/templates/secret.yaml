{{- /*
A Job creates the Secret, so it is not an object of the release. No upgrade, rollback, uninstall
or prune can change it, and each rendering gives the same text.
*/}}
{{- $name := include "quorate.name" . }}
{{- $isGenerated := and (include "quorate.hasSecret" .) (not (.Values.secret).existingName) }}
{{- if or $isGenerated .Values.rollout.enabled }}
{{- $account := print $name "-secret" }}
{{- $pods := include "quorate.podNames" (list . 5) | fromJsonArray }}
{{- $rules := list (list "statefulsets" "get" (list $name)) (list "pods" "get" $pods) }}
{{- $events := "pre-upgrade,pre-rollback" }}
{{- $secret := "" }}
{{- if $isGenerated }}
{{- $events = print "pre-install," $events }}
{{- $secret = include "quorate.secretName" . }}
{{- $claims := list }}
{{- range $pods }}
{{- $claims = append $claims (print "data-" .) }}
{{- end }}
{{- $rules = append $rules (list "persistentvolumeclaims" "get" $claims) }}
{{- /* Kubernetes cannot restrict `create` to one name. The account exists only during the hooks. */}}
{{- $rules = concat $rules (list (list "secrets" "get" (list $secret)) (list "secrets" "create" list)) }}
{{- end }}
{{- $hook := include "quorate.hook" (list $events -1 "PreSync" -1) }}
{{- include "quorate.account" (list . $account $rules $hook) }}

{{- /* The check has a Job of its own, so that it also reports if the image lacks `quorate secret`. */}}
{{- $hook = include "quorate.hook" (list $events 0 "PreSync" 0) }}
{{- $job := dict "root" . "script" "check-secret" "account" $account "hook" $hook "retries" 0 }}
{{- $env := dict "PROTECTION" (include "quorate.protection" .) "GENERATED_SECRET" $secret }}
{{- $_ := set $env "REFUSAL" (include "quorate.protectionRefusal" .) }}
{{- include "quorate.job" (set $job "env" $env) }}

{{- if $isGenerated }}
{{- $hook = include "quorate.hook" (list $events 1 "PreSync" 1) }}
{{- $job = dict "root" . "script" "create-secret" "account" $account "hook" $hook "retries" 2 }}
{{- $_ := set $job "command" (list "secret" "new" "/new/secret") }}
{{- include "quorate.job" (set $job "env" (dict "SECRET" $secret)) }}
{{- end }}
{{- end }}
