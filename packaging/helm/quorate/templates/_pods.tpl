{{/* The parts that several kinds of pods share. */}}

{{/* Takes the root and the pod's own labels. */}}
{{- define "quorate.podMetadata" }}
{{- $values := (first .).Values }}
{{- $metadata := dict }}
{{- with merge (index . 1) ($values.podLabels | default dict) }}
{{- $_ := set $metadata "labels" . }}
{{- end }}
{{- with $values.podAnnotations }}
{{- $_ := set $metadata "annotations" . }}
{{- end }}
{{- toJson $metadata }}
{{- end }}

{{/* Takes the root, and whether the pod is a voter. Returns the fields that every pod has. */}}
{{- define "quorate.podSpec" }}
{{- $values := (first .).Values }}
{{- $isVoter := index . 1 }}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" }}
{{- if not $values.openshift }}
{{- $context = merge $context (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
{{- end }}
{{- $_ := set $context "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- range $key, $value := $values.podSecurityContext }}
{{- $_ := set $context $key $value }}
{{- end }}
{{- if and $isVoter $values.seccompProfile }}
{{- $_ := set $context "seccompProfile" (dict "type" "Localhost" "localhostProfile" $values.seccompProfile) }}
{{- end -}}
enableServiceLinks: false
securityContext: {{ toJson $context }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- /* A rule that keeps the voters apart could leave no host for a Job. */}}
{{- with and (not $isVoter) ($values.affinity).nodeAffinity }}
affinity: {{ dict "nodeAffinity" . | toJson }}
{{- end }}
{{- end }}

{{/* The identity of the pods that may use a bucket. They never call the API of Kubernetes. */}}
{{- define "quorate.serviceAccount" -}}
automountServiceAccountToken: false
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- end }}

{{/* Takes the root and an image. Returns the fields that every container has. */}}
{{- define "quorate.container" -}}
image: {{ index . 1 | quote }}
{{- with (first .).Values.imagePullPolicy }}
imagePullPolicy: {{ quote . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* Quotes an argument. Kubernetes would replace each $$ with $, and expand $(NAME). */}}
{{- define "quorate.literal" }}{{ replace "$" "$$" . | toJson }}{{ end }}

{{/* Returns "true" if the release has certificates of the user's own CA, and otherwise nothing. */}}
{{- define "quorate.hasCertificates" }}
{{- if or .Values.secretName .Values.certificateSecretName }}true{{ end }}
{{- end }}

{{/* Takes the root, and the names of the files that a pod needs from cert-manager's Secret. */}}
{{- define "quorate.certificateSource" }}
{{- $keys := dict "ca.pem" "ca.crt" "node.pem" "tls-combined.pem" }}
{{- $items := list }}
{{- range index . 1 }}
{{- $items = append $items (dict "key" (get $keys .) "path" .) }}
{{- end }}
{{- dict "secret" (dict "name" (first .).Values.certificateSecretName "items" $items) | toJson }}
{{- end }}
