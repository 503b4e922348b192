# Restarts the outdated pods of a StatefulSet, one at a time, without ever ending the majority.
#
# A pod that is down anyway is replaced first, because the upgrade may repair it. A ready pod is
# evicted only while all pods are ready, and the disruption budget enforces that too. So the script
# waits for as long as a voter stays down.

is_ready() {
  echo "$1" | grep -o '{[^{}]*"type":"Ready"[^{}]*}' | grep -q '"status":"True"'
}

say() {
  [ "$1" = "${last_message:-}" ] || echo "$1"
  last_message=$1
}

# Sets `unready` to a pod that is not ready, `outdated` to a ready pod that needs a restart, and
# `broken` to a pod that needs a restart and is not ready.
inspect_pods() {
  unready='' outdated='' broken=''
  set=$(call_api "$stateful_set?pretty=false") || return
  [ "$(field observedGeneration "$set")" = "$(field generation "$set")" ] || return
  revision=$(field updateRevision "$set")
  for index in $(seq 0 $((REPLICAS - 1))); do
    name=$NAME-$index
    if ! pod=$(call_api "$pods/$name?pretty=false") || [ -n "$(field deletionTimestamp "$pod")" ]; then
      unready=$name
    elif [ "$(field controller-revision-hash "$pod")" = "$revision" ]; then
      is_ready "$pod" || unready=$name
    elif is_ready "$pod"; then
      outdated=$name
    else
      unready=$name broken=$name
    fi
  done
}

ready_since=0 broken_seconds=0
while true; do
  sleep 1
  inspect_pods || continue
  now=$(date +%s)
  [ -n "$broken" ] && broken_seconds=$((broken_seconds + 1)) || broken_seconds=0
  if [ -n "$unready" ]; then
    ready_since=$now
    say "Waiting until $unready is ready"
    # A pod that is unready only for an election may still be needed for the majority.
    if [ $broken_seconds -gt 10 ] && call_api --request DELETE "$pods/$broken" > /dev/null; then
      say "Replacing $broken, which is not ready"
      broken_seconds=0
    fi
  elif [ -z "$outdated" ]; then
    say "All pods are up to date"
    exit 0
  elif [ $((now - ready_since)) -ge "$SETTLE_SECONDS" ]; then
    eviction='{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$outdated'"}}'
    if call_api --data "$eviction" "$pods/$outdated/eviction" > /dev/null; then
      say "Restarting $outdated"
      ready_since=$now
    fi
  fi
done
