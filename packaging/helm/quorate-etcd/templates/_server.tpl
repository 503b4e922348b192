{{/* The parts of the common templates that are specific to `quorate-etcd`. */}}

{{- define "server.ports" -}}
client: 2379
peer: 2380
metrics: 2381
{{- end }}

{{- define "server.probePort" }}metrics{{ end }}

{{- define "server.args" -}}
{{- $scheme := ternary "https" "http" (ne .Values.secretName "") }}
{{- if not (has .Values.clusterState (list "new" "existing")) }}
{{- fail (printf "clusterState is %v, but must be new or existing" .Values.clusterState) }}
{{- end }}
{{- $members := list }}
{{- range $index, $host := include "pod.hosts" . | fromJsonArray }}
{{- $members = append $members (printf "%s-%d=%s://%s:2380" $.Release.Name $index $scheme $host) }}
{{- end -}}
- --name={{ .Release.Name }}-$(POD_INDEX)
- --data-dir=/var/lib/quorate-etcd/data
- --listen-client-urls={{ $scheme }}://0.0.0.0:2379
- --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
- --listen-metrics-urls=http://0.0.0.0:2381
- --advertise-client-urls={{ $scheme }}://{{ include "pod.ownHost" . }}:2379
- --initial-advertise-peer-urls={{ $scheme }}://{{ include "pod.ownHost" . }}:2380
- --initial-cluster={{ join "," $members }}
- --initial-cluster-state={{ .Values.clusterState }}
- --initial-cluster-token={{ include "quorum.name" . }}
- --quorate=quorum.founding=all
- --quorate=admin.listener=:9644
{{- if .Values.secretName }}
{{- range list "" "peer-" }}
- --{{ . }}cert-file=/etc/quorate/node.pem
- --{{ . }}key-file=/etc/quorate/node.pem
- --{{ . }}trusted-ca-file=/etc/quorate/ca.pem
- --{{ . }}client-cert-auth
{{- end }}
{{- end }}
{{- end }}

{{/* The files that each pod needs from the Secret, besides its own certificate. */}}
{{- define "server.secretFiles" }}ca.pem{{ end }}

{{/* The flag with which `quorate archive update` finds the cluster. */}}
{{- define "server.archiveSource" -}}
--bootstrap-controller={{ include "pod.hosts" . | fromJsonArray | join ":2380," }}:2380
{{- end }}
