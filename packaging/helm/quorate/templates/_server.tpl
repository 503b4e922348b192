{{/* The parts of the templates that are specific to `quorate`. */}}

{{- define "quorate.server.program" }}quorate{{ end }}

{{- define "quorate.server.ports" -}}
client: 9092
controller: 9093
{{- if .Values.http }}
api: 9142
{{- end }}
{{- if (.Values.secret).migration }}
secure: 9094
{{- end }}
{{- end }}

{{- define "quorate.server.probePort" }}admin{{ end }}

{{- define "quorate.server.clientAddresses" }}{{ include "quorate.serviceHost" . }}:9092{{ end }}

{{/* The names of the Service and the user's own, which clients verify and the admin page accepts. */}}
{{- define "quorate.server.hostNames" }}
{{- $host := include "quorate.serviceHost" . }}
{{- $names := list (include "quorate.name" .) (include "quorate.quorumName" .) $host }}
{{- concat $names (list (print $host ".cluster.local")) (.Values.hostNames | default list) | join "," }}
{{- end }}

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
{{- if (.Values.secret).migration }}
{{- $host := include "quorate.ownHost" . }}
- --set=listeners=CLIENT://:9092,CONTROLLER://:9093,SECURE://:9094
- --set=advertised.listeners=CLIENT://{{ $host }}:9092,CONTROLLER://{{ $host }}:9093,SECURE://{{ $host }}:9094
{{- else }}
- --listen=:9092
- --listen-peers=:9093
{{- end }}
{{- if .Values.http }}
{{- if (.Values.secret).migration }}
{{- fail "http would stay open during secret.migration. Set http=false until the migration is done" }}
{{- end }}
- --http=:9142
{{- end }}
- --set=admin.listener=:9644
- --set=quorum.name={{ include "quorate.quorumName" . }}
{{- if include "quorate.hasCertificates" . }}
- --config=/etc/quorate/secured.properties
- --set=super.users={{ join ";" $superUsers }};User:admin
{{- else if eq (include "quorate.protection" .) "migrating" }}
- --set=quorate.plaintext.peers=true
- --set=listener.security.protocol.map=CLIENT:PLAINTEXT
- --set=super.users=User:ANONYMOUS
{{- end }}
{{- end }}

{{/* The files that each pod needs from secretName, besides the certificates. */}}
{{- define "quorate.server.secretFiles" }}["users.txt", "secured.properties"]{{ end }}

{{/* The files that the archiver gets from certificateSecretName. It logs in with a password. */}}
{{- define "quorate.server.archiveCertificates" }}["ca.pem"]{{ end }}

{{/* The Secret with the archiver's login, if the release has a secret. */}}
{{- define "quorate.server.archiveLogin" }}
{{- if eq (include "quorate.protection" .) "secret" }}
{{- .Values.archive.secretName | default (print (include "quorate.name" .) "-archive-login") }}
{{- end }}
{{- end }}

{{/* Returns "true" if the archiver holds the secret itself. This one has a login instead. */}}
{{- define "quorate.server.archiveNeedsSecret" }}{{ end }}

{{/*
The flag with which `quorate archive update` finds the quorum. While a migration finishes, only
the second client port has TLS on all pods.
*/}}
{{- define "quorate.server.archiveSource" }}
{{- $port := eq (toString (.Values.secret).migration) "finish" | ternary ":9094" ":9092" -}}
--bootstrap-server={{ include "quorate.hosts" . | fromJsonArray | join (print $port ",") }}{{ $port }}
{{- end }}
