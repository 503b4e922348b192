{{- /* Generated from packaging/helm/quorate/templates/rollout.yaml by packaging/helm/generate. Do not edit. */ -}}
{{/* Takes the root, the name of an account, its rules, and the annotations of its objects. */}}
{{- define "quorate-etcd.rollout.account" }}
{{- $metadata := include "quorate-etcd.metadata" . }}
{{- with index . 3 }}
{{- $metadata = printf "%s\nannotations: %s" $metadata (toJson .) }}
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
rules: {{ index . 2 | toJson }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- nindent 2 $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ index . 1 }}}
subjects:
  - {kind: ServiceAccount, name: {{ index . 1 }}, namespace: {{ quote (first .).Release.Namespace }}}
{{- end }}

{{/* Takes the root, the name of a script, the name of an account, and the annotations of a hook. */}}
{{- define "quorate-etcd.rollout.job" }}
{{- $root := first . }}
{{- $script := index . 1 }}
{{- $text := print ($root.Files.Get "files/api.sh") ($root.Files.Get (printf "files/%s.sh" $script)) }}
{{- $isExact := ne (include "quorate-etcd.selector" $root) (include "quorate-etcd.nameSelector" $root) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quorate-etcd.metadata" (list $root (include "quorate-etcd.boundedName" (list $root (print "-" $script) 63))) | nindent 2 }}
  annotations: {{ merge (dict "helm.sh/hook-output-log-policy" "hook-failed") (index . 3) | toJson }}
spec:
  # A refusal of the check is final.
  backoffLimit: {{ eq $script "check-voters" | ternary 0 6 }}
  template:
    metadata: {{ include "quorate-etcd.podMetadata" (list $root dict) }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ index . 2 }}
      {{- include "quorate-etcd.podSpec" (list $root false) | nindent 6 }}
      containers:
        - name: {{ $script }}
          {{- include "quorate-etcd.container" (list $root $root.Values.rollout.image) | nindent 10 }}
          command: [sh, -c, {{ include "quorate-etcd.literal" $text }}]
          env:
            - {name: NAME, value: {{ include "quorate-etcd.name" $root | quote }}}
            - {name: NAMESPACE, value: {{ quote $root.Release.Namespace }}}
            - {name: REPLICAS, value: {{ quote $root.Values.replicas }}}
            - {name: HAS_EXACT_SELECTORS, value: {{ quote $isExact }}}
            - {name: SETTLE_SECONDS, value: {{ int $root.Values.rollout.settleSeconds | quote }}}
          resources: {{ $root.Values.rollout.resources | default (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) | toJson }}
{{- end }}

{{- if .Values.rollout.enabled }}
{{- $name := include "quorate-etcd.name" . }}
{{- $readSet := dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" (list $name) "verbs" (list "get") }}
{{- $pods := dict "apiGroups" (list "") "resourceNames" (include "quorate-etcd.podNames" (list . .Values.replicas) | fromJsonArray) }}
{{- $readPods := merge (dict "resources" (list "pods") "verbs" (list "get")) $pods }}
{{- $deletePods := merge (dict "resources" (list "pods") "verbs" (list "get" "delete")) $pods }}
{{- $evictPods := merge (dict "resources" (list "pods/eviction") "verbs" (list "create")) $pods }}
{{- $hook := dict "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation,HookSucceeded" }}

{{- /* The check runs before the release's objects exist or change, so its account is a hook too. */}}
{{- $before := merge (dict "helm.sh/hook" "pre-upgrade,pre-rollback" "argocd.argoproj.io/hook" "PreSync") $hook }}
{{- $first := merge (dict "helm.sh/hook-weight" "-1" "argocd.argoproj.io/sync-wave" "-1") $before }}
{{- include "quorate-etcd.rollout.account" (list . (print $name "-check") (list $readSet $readPods) $first) }}
{{- include "quorate-etcd.rollout.job" (list . "check-voters" (print $name "-check") $before) }}

{{- /* Argo CD would run a PostSync hook only when all pods are ready, so it could repair none. */}}
{{- $after := merge (dict "helm.sh/hook" "post-upgrade,post-rollback" "argocd.argoproj.io/hook" "Sync") $hook }}
{{- include "quorate-etcd.rollout.account" (list . (print $name "-rollout") (list $readSet $deletePods $evictPods) dict) }}
{{- include "quorate-etcd.rollout.job" (list . "restart-pods" (print $name "-rollout") $after) }}
{{- end }}
