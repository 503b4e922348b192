# Refuses an upgrade that would remove the pod of a voter, or take a voter out of the Service. All
# remaining pods could be ready, although the next restart would end the majority.

voters='' places=$REPLICAS
for index in $(seq 0 $((REPLICAS - 1))); do
  pod=$NAME-$index
  if $HAS_EXACT_SELECTORS && read_object "$pods/$pod" && [ -z "$(field quorate/voter-of "$object")" ]; then
    refuse "The pod $pod lacks the label quorate/voter-of, so the Service would no longer select it." \
      'Upgrade with selectors=name first, and then with selectors=exact.'
  fi
  metrics=$(curl --silent --fail --max-time 5 "http://$pod.$NAME.$NAMESPACE.svc:9644/metrics") || continue
  # A pod that is not ready may have an outdated list of voters.
  echo "$metrics" | grep -q '^quorate_ready 1' || continue
  voters=$(echo "$metrics" | sed -n 's/^quorate_voters //p')
  if echo "$metrics" | grep -q '^kafka_server_raftmetrics_current_state.*"observer"'; then
    places=$((places - 1))
  fi
done
if [ -z "$voters" ]; then
  # The upgrade may be what repairs the pods, so it passes unless it removes some.
  if read_object "$stateful_set" && [ "$(field replicas "$object")" -gt "$REPLICAS" ]; then
    refuse 'This upgrade would remove pods, but no pod is ready and reachable to report the voters.' \
      'Repair the pods first, or allow this Job to connect to their port 9644.'
  fi
elif [ "$voters" -gt "$places" ]; then
  refuse "The quorum has $voters voters, but this upgrade would keep at most $places of them." \
    'Change the voters first, as "Grow and shrink" in docs/deploy/helm.md describes.'
fi
