{{/* The parts of the templates that are specific to `quorate`. */}}

{{- define "quorate.server.program" }}quorate{{ end }}

{{- define "quorate.server.ports" -}}
client: 9092
controller: 9093
{{- end }}

{{- define "quorate.server.probePort" }}admin{{ end }}

{{- define "quorate.server.clientAddresses" }}{{ include "quorate.serviceHost" . }}:9092{{ end }}

{{- define "quorate.server.args" -}}
{{- $voters := list }}
{{- range $index, $host := include "quorate.hosts" . | fromJsonArray }}
{{- $voters = append $voters (printf "%d@%s:9093" $index $host) }}
{{- end }}
{{- /* The running pods must already accept the pods that a later growth adds. */}}
{{- $superUsers := list }}
{{- range include "quorate.podNames" (list . 5) | fromJsonArray }}
{{- $superUsers = append $superUsers (printf "User:%s.%s" . (include "quorate.serviceHost" $)) }}
{{- end }}
{{- if .Values.certificateSecretName }}
{{- $superUsers = append $superUsers (print "User:" (include "quorate.serviceHost" .)) }}
{{- end -}}
- start
- --id=$(POD_INDEX)
- --dir=/var/lib/quorate
- --voters={{ join "," $voters }}
- --listen=:9092
- --listen-peers=:9093
- --set=admin.listener=:9644
- --set=quorum.name={{ include "quorate.quorumName" . }}
{{- if include "quorate.isSecured" . }}
- --config=/etc/quorate/secured.properties
- --set=super.users={{ join ";" $superUsers }};User:admin
{{- end }}
{{- end }}

{{/* The files that each pod needs from secretName, besides the certificates. */}}
{{- define "quorate.server.secretFiles" }}["users.txt", "secured.properties"]{{ end }}

{{/* The files that the archiver gets from certificateSecretName. It logs in with a password. */}}
{{- define "quorate.server.archiveCertificates" }}["ca.pem"]{{ end }}

{{/* The flag with which `quorate archive update` finds the quorum. */}}
{{- define "quorate.server.archiveSource" -}}
--bootstrap-server={{ include "quorate.hosts" . | fromJsonArray | join ":9092," }}:9092
{{- end }}
