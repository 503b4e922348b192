{{- /*
The archive's Job holds the password of a user with only the permissions for a backup, instead of
the secret. Each upgrade renews that login, so that it follows a restore or a new CA.
*/}}
{{- $archive := .Values.archive | default dict }}
{{- if and $archive.enabled (not $archive.secretName) (eq (include "quorate.protection" .) "secret") }}
{{- $secret := include "quorate.server.archiveLogin" . }}
{{- $events := "post-install,post-upgrade,post-rollback" }}
{{- $rules := list (list "secrets" "update" (list $secret)) (list "secrets" "create" list) }}
{{- $hook := include "quorate.hook" (list $events -1 "Sync" -1) }}
{{- include "quorate.account" (list . $secret $rules $hook) }}

{{- /*
The pods may be ready only after their restart. Helm runs one hook at a time, so this one follows
the restart. Argo CD runs both at once.
*/}}
{{- $hook = include "quorate.hook" (list $events 1 "Sync" 0) }}
{{- $job := dict "root" . "script" "store-login" "account" $secret "hook" $hook "retries" 6 }}
{{- $command := list "user" "add" "chart-archiver" "--backup" "--save=/new/login" "--replace" }}
{{- $command = append $command "--secret=/etc/quorate/secret" }}
{{- $command = append $command (include "quorate.server.archiveSource" .) }}
{{- include "quorate.job" (merge $job (dict "command" $command "needsQuorum" true "env" (dict "SECRET" $secret))) }}
{{- end }}
