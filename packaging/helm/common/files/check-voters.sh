# Refuses an upgrade that would remove the pod of a voter. All remaining pods could be ready, although
# the next restart would end the majority.
#
# The Job sets RELEASE, NAMESPACE and REPLICAS. The check passes if no pod is ready, because the
# upgrade may be the remedy for that.
set -u

voters=0 places=$REPLICAS
for index in $(seq 0 $((REPLICAS - 1))); do
  host=$RELEASE-$index.$RELEASE.$NAMESPACE.svc
  metrics=$(curl --silent --fail --max-time 5 "http://$host:9644/metrics") || continue
  # A pod that is not ready may have an outdated list of voters.
  echo "$metrics" | grep -q '^quorate_ready 1' || continue
  voters=$(echo "$metrics" | sed -n 's/^quorate_voters //p')
  if echo "$metrics" | grep -q '^kafka_server_raftmetrics_current_state.*"observer"'; then
    places=$((places - 1))
  fi
done
if [ "$voters" -gt "$places" ]; then
  echo "The quorum has $voters voters, but this upgrade would keep at most $places of them. Nothing was changed."
  echo 'Change the voters first, as "Grow and shrink" in docs/deploy/helm.md describes.'
  exit 1
fi
