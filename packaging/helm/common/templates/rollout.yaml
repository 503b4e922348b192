{{- if .Values.rollout.enabled }}
{{- $name := printf "%s-rollout" .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}
{{- $pods = append $pods (printf "%s-%d" $.Release.Name .) }}
{{- end }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ .Release.Name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- range $job, $moment := dict "check-voters" "pre" "restart-pods" "post" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $.Release.Name }}-{{ $job }}
  namespace: {{ quote $.Release.Namespace }}
  annotations:
    helm.sh/hook: {{ $moment }}-upgrade,{{ $moment }}-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: {{ ternary 0 6 (eq $moment "pre") }}
  template:
    spec:
      restartPolicy: Never
      {{- if eq $moment "post" }}
      serviceAccountName: {{ $name }}
      {{- else }}
      automountServiceAccountToken: false
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      {{- with $.Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      containers:
        - name: {{ $job }}
          image: {{ quote $.Values.rollout.image }}
          # Kubernetes would replace each $$ with $, and expand $(NAME).
          command: [sh, -c, {{ $.Files.Get (printf "files/%s.sh" $job) | replace "$" "$$" | toJson }}]
          env:
            - {name: RELEASE, value: {{ quote $.Release.Name }}}
            - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
            - {name: REPLICAS, value: {{ quote $.Values.replicas }}}
            - {name: SETTLE_SECONDS, value: {{ quote $.Values.rollout.settleSeconds }}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            {{- include "container.securityContext" $ | nindent 12 }}
{{- end }}
{{- end }}
