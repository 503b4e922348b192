{{/* The quorum's secret, and the choices that replace it. */}}

{{/*
Returns how the voters are protected:

  certificates  by the user's own CA
  open          not at all
  migrating     they have the secret, but still accept peers and clients without it
  secret        by the secret, also if --reuse-values passes on none of the values that choose
*/}}
{{- define "quorate.protection" }}
{{- $secret := .Values.secret | default dict }}
{{- $isWanted := or $secret.existingName $secret.migration }}
{{- if include "quorate.hasCertificates" . }}
{{- if $isWanted }}
{{- fail "a release with its own certificates has no secret. Clear the values under secret" }}
{{- end -}}
certificates
{{- else if .Values.insecure }}
{{- if $isWanted }}
{{- fail "an insecure release has no secret. Set insecure=false, or clear the values under secret" }}
{{- end -}}
open
{{- else }}
{{- eq (toString $secret.migration) "start" | ternary "migrating" "secret" }}
{{- end }}
{{- end }}

{{/* Returns "true" if the voters mount the secret, and otherwise nothing. */}}
{{- define "quorate.hasSecret" }}
{{- if has (include "quorate.protection" .) (list "secret" "migrating") }}true{{ end }}
{{- end }}

{{/* The name of the Secret whose key `secret` holds the quorum's secret. */}}
{{- define "quorate.secretName" }}
{{- (.Values.secret).existingName | default (print (include "quorate.name" .) "-secret") }}
{{- end }}

{{/* The volume with the secret, as JSON. Its mode is 0440, and a pod reads it through fsGroup. */}}
{{- define "quorate.secretVolume" }}
{{- $source := dict "secretName" (include "quorate.secretName" .) "defaultMode" 288 }}
{{- dict "name" "secrets" "secret" $source | toJson }}
{{- end }}

{{/* The refusal of an upgrade whose restarted pods could not talk to the running ones. */}}
{{- define "quorate.protectionRefusal" }}
{{- if include "quorate.hasSecret" . }}
{{- print "This release runs without a secret, so its pods and clients could not reach a pod that has one. " }}
{{- print "Set insecure=true to keep it open, or secret.migration=start to close it. " }}
{{- print "See \"Close an open release\" in docs/deploy/helm.md" }}
{{- else }}
{{- print "This release runs with a secret, which an upgrade cannot remove. " }}
{{- print "Keep insecure=false and clear secretName and certificateSecretName, " }}
{{- print "or uninstall the release and delete its claims" }}
{{- end }}
{{- end }}

{{/*
Refuses to add or remove the secret in one step. Argo CD renders without access to the cluster, so
files/check-secret.sh makes the same check. This one also works if hooks are turned off.
*/}}
{{- define "quorate.checkProtection" }}
{{- $protection := include "quorate.protection" . }}
{{- $specs := list }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) }}
{{- $specs = append $specs .spec.template.spec }}
{{- end }}
{{- range include "quorate.podNames" (list . 5) | fromJsonArray }}
{{- with lookup "v1" "Pod" $.Release.Namespace . }}
{{- if not .metadata.deletionTimestamp }}
{{- $specs = append $specs .spec }}
{{- end }}
{{- end }}
{{- end }}
{{- range $specs }}
{{- $text := toJson .containers }}
{{- $hasSecret := contains "\"--secret=" $text }}
{{- $isClosed := and $hasSecret (not (contains "=quorate.plaintext.peers=true" $text)) }}
{{- $wouldAdd := and (eq $protection "secret") (not $hasSecret) }}
{{- $wouldRemove := and $isClosed (not (include "quorate.hasSecret" $)) }}
{{- if or $wouldAdd $wouldRemove }}
{{- fail (include "quorate.protectionRefusal" $) }}
{{- end }}
{{- end }}
{{- end }}
