# Generated from packaging/helm/quorate/files/api.sh by packaging/helm/generate. Do not edit.
# Access to the API of Kubernetes. Each Job runs this file, followed by its own script.
#
# Every Job sets NAME, NAMESPACE and REPLICAS.
set -u
account=/var/run/secrets/kubernetes.io/serviceaccount
case $KUBERNETES_SERVICE_HOST in
*:*) server=https://[$KUBERNETES_SERVICE_HOST]:$KUBERNETES_SERVICE_PORT ;;
*) server=https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT ;;
esac
core=$server/api/v1/namespaces/$NAMESPACE
pods=$core/pods
secrets=$core/secrets
stateful_set=$server/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME

call_api() {
  curl --silent --fail --globoff --max-time 10 --cacert $account/ca.crt \
    --header "Authorization: Bearer $(cat $account/token)" --header 'Content-Type: application/json' "$@"
}

# Usage: field NAME JSON. Prints the first string or number with that name.
field() {
  echo "$2" | grep -o "\"$1\":\"\?[^\",}]*" | sed -n '1s/.*[:"]//p'
}

refuse() {
  printf '%s\n' "$@" 'Nothing was changed.'
  exit 1
}

# Sets `object` to the object at a URL, and fails if there is none. A new account needs a moment
# until its permissions take effect.
read_object() {
  for _ in $(seq 10); do
    object=$(call_api --write-out ' %{http_code}' "$1?pretty=false") && return
    [ "$object" != ' 404' ] || return 1
    sleep 1
  done
  refuse "The check cannot read $1. The HTTP status is$object."
}

# Usage: send_secret METHOD URL KEY FILE. Sends the Secret $SECRET with the file as its only key,
# and sets `status` to the HTTP status. A pipe keeps the content out of the list of processes.
send_secret() {
  if ! content=$(base64 < "$4") || [ -z "$content" ]; then
    refuse "Cannot read $4."
  fi
  body='{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "%s"}, "data": {"%s": "%s"}}'
  for _ in $(seq 10); do
    # The option --data removes the line breaks of base64.
    status=$(printf "$body" "$SECRET" "$3" "$content" |
      call_api --request "$1" --data @- --output /dev/null --write-out '%{http_code}' "$2")
    case $status in 200 | 201 | 409) return ;; esac
    sleep 1
  done
}

