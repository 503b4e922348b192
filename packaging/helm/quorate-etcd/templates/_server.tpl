{{/* The parts of the templates that are specific to `quorate-etcd`. */}}

{{- define "quorate-etcd.server.program" }}quorate-etcd{{ end }}

{{- define "quorate-etcd.server.ports" -}}
client: 2379
peer: 2380
metrics: 2381
{{- end }}

{{- define "quorate-etcd.server.probePort" }}metrics{{ end }}

{{- define "quorate-etcd.server.scheme" }}http{{ if include "quorate-etcd.hasCertificates" . }}s{{ end }}{{ end }}

{{- define "quorate-etcd.server.clientAddresses" }}
{{- range $index, $host := include "quorate-etcd.hosts" . | fromJsonArray }}
{{- if $index }},{{ end }}{{ include "quorate-etcd.server.scheme" $ }}://{{ $host }}:2379
{{- end }}
{{- end }}

{{/* The secret covers only the peer port, which no client reaches through the Service. */}}
{{- define "quorate-etcd.server.hostNames" }}{{ end }}

{{- define "quorate-etcd.server.args" -}}
{{- if and .Values.secretName .Values.certificateSecretName }}
{{- fail "secretName and certificateSecretName are two sources of the same certificates. Clear one of them" }}
{{- end }}
{{- $name := include "quorate-etcd.name" . }}
{{- $scheme := include "quorate-etcd.server.scheme" . }}
{{- $members := list }}
{{- range $index, $host := include "quorate-etcd.hosts" . | fromJsonArray }}
{{- $members = append $members (printf "%s-%d=%s://%s:2380" $name $index $scheme $host) }}
{{- end -}}
- --name={{ $name }}-$(POD_INDEX)
- --data-dir=/var/lib/quorate-etcd/data
- --listen-client-urls={{ $scheme }}://0.0.0.0:2379
- --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
- --listen-metrics-urls=http://0.0.0.0:2381
- --advertise-client-urls={{ $scheme }}://{{ include "quorate-etcd.ownHost" . }}:2379
- --initial-advertise-peer-urls={{ $scheme }}://{{ include "quorate-etcd.ownHost" . }}:2380
- --initial-cluster={{ join "," $members }}
- --initial-cluster-state={{ .Values.clusterState }}
- --initial-cluster-token={{ include "quorate-etcd.quorumName" . }}
- --quorate=quorum.founding=all
- --quorate=admin.listener=:9644
{{- if eq (include "quorate-etcd.protection" .) "migrating" }}
- --quorate=quorate.plaintext.peers=true
{{- end }}
{{- if include "quorate-etcd.hasCertificates" . }}
{{- range list "" "peer-" }}
- --{{ . }}cert-file=/etc/quorate/node.pem
- --{{ . }}key-file=/etc/quorate/node.pem
- --{{ . }}trusted-ca-file=/etc/quorate/ca.pem
- --{{ . }}client-cert-auth
{{- end }}
{{- /* Clients have certificates of the same CA, and a peer can read everything. */}}
{{- if not (toJson .Values.extraArgs | contains "-peer-cert-allowed-") }}
{{- $peers := list }}
{{- range include "quorate-etcd.podNames" (list . 5) | fromJsonArray }}
{{- $peers = append $peers (printf "%s.%s" . (include "quorate-etcd.serviceHost" $)) }}
{{- end }}
- --peer-cert-allowed-hostname={{ join "," $peers }}
{{- end }}
{{- end }}
{{- end }}

{{/* The files that each pod needs from secretName, besides the certificates. */}}
{{- define "quorate-etcd.server.secretFiles" }}[]{{ end }}

{{/* The files that the archiver gets from certificateSecretName. It connects as a peer. */}}
{{- define "quorate-etcd.server.archiveCertificates" }}["ca.pem", "node.pem"]{{ end }}

{{/* The peer port has no logins, so the archiver holds the secret itself. */}}
{{- define "quorate-etcd.server.archiveLogin" }}{{ end }}
{{- define "quorate-etcd.server.archiveNeedsSecret" }}{{ include "quorate-etcd.hasSecret" . }}{{ end }}

{{/* The flag with which `quorate archive update` finds the cluster. */}}
{{- define "quorate-etcd.server.archiveSource" -}}
--bootstrap-controller={{ include "quorate-etcd.hosts" . | fromJsonArray | join ":2380," }}:2380
{{- end }}
