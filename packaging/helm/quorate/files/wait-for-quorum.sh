# Waits until a voter is ready. There is no time limit, because a restore can take hours.

echo "Waiting until a pod of $NAME is ready"
while true; do
  for index in $(seq 0 $((REPLICAS - 1))); do
    url=http://$NAME-$index.$NAME.$NAMESPACE.svc:9644/readyz
    curl --silent --fail --max-time 5 --output /dev/null "$url" && exit 0
  done
  sleep 1
done
