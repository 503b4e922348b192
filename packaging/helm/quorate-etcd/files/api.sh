# Generated from packaging/helm/quorate/files/api.sh by packaging/helm/generate. Do not edit.
# Access to the API of Kubernetes. Each Job runs this file, followed by its own script.
#
# The Job sets NAME, NAMESPACE, REPLICAS, HAS_EXACT_SELECTORS and SETTLE_SECONDS.
set -u
account=/var/run/secrets/kubernetes.io/serviceaccount
case $KUBERNETES_SERVICE_HOST in
*:*) server=https://[$KUBERNETES_SERVICE_HOST]:$KUBERNETES_SERVICE_PORT ;;
*) server=https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT ;;
esac
pods=$server/api/v1/namespaces/$NAMESPACE/pods
stateful_set=$server/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME

call_api() {
  curl --silent --fail --globoff --max-time 10 --cacert $account/ca.crt \
    --header "Authorization: Bearer $(cat $account/token)" --header 'Content-Type: application/json' "$@"
}

# Usage: field NAME JSON. Prints the first string or number with that name.
field() {
  echo "$2" | grep -o "\"$1\":\"\?[^\",}]*" | sed -n '1s/.*[:"]//p'
}

