{{/* The parts of the common templates that are specific to `quorate`. */}}

{{- define "server.ports" -}}
client: 9092
controller: 9093
{{- end }}

{{- define "server.probePort" }}admin{{ end }}

{{- define "server.args" -}}
{{- $voters := list }}
{{- $superUsers := list }}
{{- range $index, $host := include "pod.hosts" . | fromJsonArray }}
{{- $voters = append $voters (printf "%d@%s:9093" $index $host) }}
{{- end }}
{{- /* The running pods must already accept the pods that a later growth adds. */}}
{{- range until 5 }}
{{- $superUsers = append $superUsers (printf "User:%s-%d.%s" $.Release.Name . (include "service.host" $)) }}
{{- end -}}
- start
- --id=$(POD_INDEX)
- --dir=/var/lib/quorate
- --voters={{ join "," $voters }}
- --listen=:9092
- --listen-peers=:9093
- --set=admin.listener=:9644
- --set=quorum.name={{ include "quorum.name" . }}
{{- if .Values.secretName }}
- --config=/etc/quorate/secured.properties
- --set=super.users={{ join ";" $superUsers }};User:admin
{{- end }}
{{- end }}

{{/* The files that each pod needs from the Secret, besides its own certificate. */}}
{{- define "server.secretFiles" }}ca.pem users.txt secured.properties{{ end }}

{{/* The flag with which `quorate archive update` finds the quorum. */}}
{{- define "server.archiveSource" -}}
--bootstrap-server={{ include "pod.hosts" . | fromJsonArray | join ":9092," }}:9092
{{- end }}
