{{- /* Generated from packaging/helm/quorate/templates/_hooks.tpl by packaging/helm/generate. Do not edit. */ -}}
{{/* The Jobs that run as hooks of Helm and Argo CD, and their accounts. */}}

{{/* Takes Helm's events and weight, and Argo CD's phase and wave. Returns annotations, as JSON. */}}
{{- define "quorate-etcd.hook" -}}
{
  "helm.sh/hook": {{ index . 0 | quote }},
  "helm.sh/hook-weight": {{ index . 1 | quote }},
  "helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded",
  "argocd.argoproj.io/hook": {{ index . 2 | quote }},
  "argocd.argoproj.io/sync-wave": {{ index . 3 | quote }},
  "argocd.argoproj.io/hook-delete-policy": "BeforeHookCreation,HookSucceeded"
}
{{- end }}

{{/* Takes a resource, its verbs, and the names of its objects. Returns a rule of a Role. */}}
{{- define "quorate-etcd.rule" }}
{{- $group := eq (first .) "statefulsets" | ternary "apps" "" }}
{{- $rule := dict "apiGroups" (list $group) "resources" (list (first .)) }}
{{- $_ := set $rule "verbs" (splitList " " (index . 1)) }}
{{- with index . 2 }}
{{- $_ := set $rule "resourceNames" . }}
{{- end }}
{{- toJson $rule }}
{{- end }}

{{/* Takes the root, a name, the arguments of each quorate.rule, and the annotations as JSON. */}}
{{- define "quorate-etcd.account" }}
{{- $metadata := include "quorate-etcd.metadata" . }}
{{- with index . 3 }}
{{- $metadata = printf "%s\nannotations: %s" $metadata (fromJson . | toJson) }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- nindent 2 $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- nindent 2 $metadata }}
rules:
  {{- range index . 2 }}
  - {{ include "quorate-etcd.rule" . }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- nindent 2 $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ index . 1 }}}
subjects:
  - {kind: ServiceAccount, name: {{ index . 1 }}, namespace: {{ quote (first .).Release.Namespace }}}
{{- end }}

{{/* The requests and limits of each container of a hook, as JSON. */}}
{{- define "quorate-etcd.hookResources" }}
{{- $default := dict "requests" (dict "cpu" "10m" "memory" "32Mi") }}
{{- .Values.rollout.resources | default $default | toJson }}
{{- end }}

{{/* Takes the root, the name of a script, and its own variables. Returns a container's fields. */}}
{{- define "quorate-etcd.scriptContainer" }}
{{- $root := first . }}
{{- $script := $root.Files.Get (printf "files/%s.sh" (index . 1)) -}}
name: {{ index . 1 }}
{{ include "quorate-etcd.container" (list $root $root.Values.rollout.image) }}
command: [sh, -c, {{ print ($root.Files.Get "files/api.sh") $script | include "quorate-etcd.literal" }}]
env:
  - {name: NAME, value: {{ include "quorate-etcd.name" $root | quote }}}
  - {name: NAMESPACE, value: {{ quote $root.Release.Namespace }}}
  - {name: REPLICAS, value: {{ quote $root.Values.replicas }}}
  {{- range $name, $value := index . 2 }}
  - {name: {{ $name }}, value: {{ quote $value }}}
  {{- end }}
resources: {{ include "quorate-etcd.hookResources" $root }}
{{- end }}

{{/*
A Job that runs a script. Takes a dictionary with these keys:

  root, script, account, hook, retries
  env          the script's own variables
  command      the arguments of a `quorate` command that first writes files to /new for the script
  needsQuorum  whether that command waits for the quorum, and gets the secret
*/}}
{{- define "quorate-etcd.job" }}
{{- $name := include "quorate-etcd.boundedName" (list .root (print "-" .script) 63) }}
{{- $logs := dict "helm.sh/hook-output-log-policy" "hook-failed" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quorate-etcd.metadata" (list .root $name) | nindent 2 }}
  annotations: {{ merge $logs (fromJson .hook) | toJson }}
spec:
  backoffLimit: {{ .retries }}
  template:
    metadata: {{ include "quorate-etcd.podMetadata" (list .root dict) }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ .account }}
      {{- include "quorate-etcd.podSpec" (list .root false) | nindent 6 }}
      containers:
        - {{ include "quorate-etcd.scriptContainer" (list .root .script .env) | indent 10 | trim }}
      {{- if .command }}
          volumeMounts:
            - {name: new, mountPath: /new, readOnly: true}
      initContainers:
        {{- if .needsQuorum }}
        - {{ include "quorate-etcd.scriptContainer" (list .root "wait-for-quorum" dict) | indent 10 | trim }}
        {{- end }}
        - name: quorate
          {{- include "quorate-etcd.container" (list .root .root.Values.image) | nindent 10 }}
          command: {{ prepend .command "/quorate" | toJson }}
          resources: {{ include "quorate-etcd.hookResources" .root }}
          volumeMounts:
            - {name: new, mountPath: /new}
            {{- if .needsQuorum }}
            - {name: secrets, mountPath: /etc/quorate, readOnly: true}
            {{- end }}
      volumes:
        - {name: new, emptyDir: {medium: Memory}}
        {{- if .needsQuorum }}
        - {{ include "quorate-etcd.secretVolume" .root }}
        {{- end }}
      {{- end }}
{{- end }}
