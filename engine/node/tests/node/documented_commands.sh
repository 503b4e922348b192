#!/usr/bin/env bash
# An operator's script. It uses the basic commands, flags, configuration keys, routes and metrics
# of the manual, and the fields of their JSON output.
#
# Usage: documented_commands.sh PROGRAM EMPTY_DIRECTORY FIRST_PORT
set -euo pipefail
quorate=$1 dir=$2 port=$3
server=127.0.0.1:$port controller=127.0.0.1:$((port + 100)) admin=$((port + 150))

fail() { echo "$1" >&2; exit 1; }
# Fails unless the text $1 contains all other arguments.
has() {
  local text=$1 word
  shift
  for word in "$@"; do [[ $text == *"$word"* ]] || fail "$word is not in: ${text:0:4000}"; done
}
fields() { # TEXT FIELD..
  local text=$1
  shift
  has "$text" "${@/%/\":}"
}
get() { # PORT PATH
  exec 3<>"/dev/tcp/127.0.0.1/$1"
  printf 'GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n' "$2" >&3
  cat <&3
  exec 3>&-
}
wait_until() { # COMMAND..
  for _ in {1..300}; do ("$@") > /dev/null 2>&1 && return; sleep 0.1; done
  fail "still fails: $*"
}
shows() { has "$(get "$1" /metrics)" "$2"; } # PORT TEXT
background=()
stop() { # what runs in the background, the last one first
  local last
  while ((${#background[@]})); do
    last=${background[-1]}
    kill "$last" 2> /dev/null && wait "$last" || true
    unset 'background[-1]'
  done
}
trap stop EXIT

# One node whose configuration has all keys.
cat > "$dir/server.properties" <<KEYS
node.id=1
process.roles=controller
listeners=CLIENT://$server,CONTROLLER://$controller
advertised.listeners=CLIENT://$server,CONTROLLER://$controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=$dir/unused
metadata.log.dir=$dir/data
controller.quorum.voters=1@$controller
controller.quorum.bootstrap.servers=$controller
controller.quorum.election.timeout.ms=1000
controller.quorum.fetch.timeout.ms=2000
controller.quorum.progress.timeout.ms=3000
controller.quorum.election.backoff.max.ms=1000
election.early.jitter.ms=10
quorum.leader.priorities=1:10
quorum.leader.term.min.ms=60000
quorum.leader.slow.disk.ms=20
quorum.leader.slow.disk.groups=16
quorum.leader.slow.disk.window=20
controller.quorum.request.timeout.ms=2000
controller.quorum.retry.backoff.ms=20
controller.quorum.retry.backoff.max.ms=1000
controller.quorum.append.linger.ms=0
controller.quorum.fetch.max.bytes=1048576
quorum.topic.name=a.log
quorum.topic.id=AAAAAAAAAAAAAAAAAAAAAQ
cluster.id.strict=false
metadata.log.segment.bytes=67108864
internal.metadata.log.segment.bytes=65536
fetch.pipeline.depth=1
fetch.hw.linger.ms=5
log.group.max.bytes=1048576
log.flush.method=auto
log.unflushed.max.bytes=16777216
log.max.bytes=-1
fetch.catch.up.bytes.per.s=33554432
log.tail.bytes=33554432
produce.decompressed.max.bytes=67108864
records=any
producer.ids.max=65536
producer.id.expiration.ms=86400000
io.engine=auto
io.uring.without=nothing
quorate.cores=auto
quorate.wait=auto
quorate.client.loops=0
quorate.frame.max.bytes=9437184
quorate.connections.max=4000
quorate.in.flight.max.bytes=67108864
quorate.answers.max.bytes=134217728
quorate.connection.idle.ms=600000
admin.listener=127.0.0.1:$admin
commit.slow.ms=1000
KEYS
cluster=$("$quorate" random-uuid)
"$quorate" format --config "$dir/server.properties" --cluster-id "$cluster" --flush-method parallel
"$quorate" format -c "$dir/server.properties" -t "$cluster" -g
timeout --foreground 120 "$quorate" --log-level info --log-format json server --config "$dir/server.properties" \
  2> "$dir/log.txt" &
background+=($!)
wait_until "$quorate" quorum describe --bootstrap-server "$server" --topic a.log

echo one | "$quorate" append --bootstrap-server "$server" --topic a.log --key k
printf 'two\nthree\n' | "$quorate" append --bootstrap-server "$server" --topic a.log --atomic
read_all=("$quorate" tail --bootstrap-server "$server" --topic a.log --from 0)
has "$("${read_all[@]}")" one two three
fields "$("${read_all[@]}" --json)" offset timestamp key value headers
"${read_all[@]}" --cluster-metadata > /dev/null
has "$(timeout 2 "${read_all[@]}" --follow || true)" three
described=$("$quorate" quorum describe --bootstrap-controller "$controller" --topic a.log --json)
fields "$described" leader_id leader_epoch high_watermark voters observers \
  id log_end_offset lag last_fetch_timestamp last_caught_up_timestamp
"$quorate" checkpoint --bootstrap-server "$server" --topic a.log --to "$dir"
has "$("$quorate" log dump "$dir"/*.checkpoint --records)" three

has "$(get "$admin" /)" '<html'
has "$(get "$admin" /livez)" '200 OK'
has "$(get "$admin" /readyz)" '200 OK'
has "$(get "$admin" '/readyz?verbose')" '200 OK'
fields "$(get "$admin" /api/status)" version node id cluster_id directory_id started_ms now_ms live \
  ready checks quorum role is_voter epoch leader_id high_watermark log_start_offset log_end_offset \
  flushed_offset changed_ms changed_reason is_leaders_view replicas is_leader endpoint lag \
  last_fetch_ms_ago last_caught_up_ms_ago
has "$(get "$admin" /api/history)" '200 OK'
metrics=$(get "$admin" /metrics)
for name in \
  quorate_build_info quorate_node_info process_start_time_seconds process_cpu_seconds_total \
  process_resident_memory_bytes process_open_fds quorate_logging_dropped_lines_total quorate_live \
  quorate_ready quorate_ready_check kafka_server_raftmetrics_current_state \
  kafka_server_raftmetrics_current_leader kafka_server_raftmetrics_current_vote \
  kafka_server_raftmetrics_current_epoch kafka_server_raftmetrics_high_watermark \
  kafka_server_raftmetrics_log_end_offset kafka_server_raftmetrics_log_end_epoch \
  kafka_server_raftmetrics_number_unknown_voter_connections quorate_log_start_offset \
  quorate_log_flushed_offset quorate_log_batch_bytes quorate_log_quota_percent \
  quorate_log_read_only quorate_disk_full quorate_fetch_pipelined quorate_replica_log_end_offset \
  quorate_replica_lag_records quorate_replica_last_fetch_seconds quorate_replica_caught_up_seconds \
  kafka_server_raftmetrics_commit_latency_avg kafka_server_raftmetrics_commit_latency_max \
  kafka_server_raftmetrics_election_latency_avg kafka_server_raftmetrics_election_latency_max \
  kafka_server_raftmetrics_append_records_rate kafka_server_raftmetrics_fetch_records_rate \
  kafka_server_raftmetrics_poll_idle_ratio_avg quorate_commit_seconds quorate_commit_stage_seconds \
  quorate_slow_commits_total quorate_replicate_stage_seconds quorate_state_changes_total \
  quorate_refused_requests_total quorate_appended_batches_total quorate_appended_records_total \
  quorate_appended_bytes_total quorate_fetched_records_total quorate_conflicts_total \
  quorate_log_read_faults_total quorate_log_truncations_total quorate_loop_turns_total \
  quorate_ring_enters_total quorate_ring_submissions_total quorate_ring_completions_total \
  quorate_ring_wakes_total quorate_ring_overflows_total quorate_log_write_seconds \
  quorate_log_flush_seconds quorate_log_group_bytes quorate_log_group_batches \
  quorate_log_rolls_total quorate_log_segments quorate_log_bytes quorate_queue_depth \
  quorate_unflushed_bytes quorate_connections_answer_bytes quorate_connections_open \
  quorate_connections_in_flight_bytes quorate_connections_accepted_total \
  quorate_connections_refused_total quorate_connections_broken_total \
  quorate_connections_idle_closed_total quorate_connections_shed_total
do
  has "$metrics" "# TYPE $name "
done
stop
fields "$(< "$dir/log.txt")" timestamp level fields message target

has "$("$quorate" log dump "$dir/data/a.log-0")" offset
fields "$("$quorate" log dump "$dir/data/a.log-0" --records --json)" segment position size \
  base_offset last_offset epoch count crc codec max_timestamp producer_id producer_epoch \
  base_sequence control records
"$quorate" log dump "$dir/data/a.log-0" --cluster-metadata > /dev/null
fields "$("$quorate" log verify "$dir/data/a.log-0" --json --progress 2> /dev/null)" sound log \
  log_start_offset log_end_offset epochs segments batches bytes closed_cleanly unfinished_write

# A configuration with the older names, in a directory of its own.
cat > "$dir/older.properties" <<KEYS
node.id=1
process.roles=controller
listeners=CONTROLLER://$controller
controller.listener.names=CONTROLLER
log.dirs=$dir/older
quorum.voters=1@$controller
bootstrap.servers=$controller
quorum.election.timeout.ms=1000
quorum.fetch.timeout.ms=2000
quorum.progress.timeout.ms=3000
quorum.election.jitter.max.ms=1000
quorum.request.timeout.ms=2000
quorum.retry.backoff.ms=20
quorum.retry.backoff.max.ms=1000
KEYS
"$quorate" format --config "$dir/older.properties" --flush-method dsync

# A quorum on this machine, and a new leader.
dev=("$quorate" dev --dir "$dir/dev")
timeout --foreground 120 "${dev[@]}" --voters 3 --base-port "$port" --json > "$dir/dev.json" &
background+=($!)
wait_until grep -q leader "$dir/dev.json"
ready=$(< "$dir/dev.json")
fields "$ready" cluster_id leader_id voters id address peer_address admin_address pid dir
value() { sed "s/.*\"$1\":\"*\([^\",]*\).*/\1/" <<< "$ready"; }

# An observer knows the quorum by an address only.
cat > "$dir/observer.properties" <<KEYS
node.id=9
process.roles=controller
listeners=CLIENT://127.0.0.1:$((port + 9)),CONTROLLER://127.0.0.1:$((port + 109))
controller.listener.names=CONTROLLER
log.dirs=$dir/observer
controller.quorum.bootstrap.servers=$controller
admin.listener=127.0.0.1:$((port + 159))
KEYS
"$quorate" format --config "$dir/observer.properties" --cluster-id "$(value cluster_id)" \
  --flush-method linked
timeout --foreground 120 "$quorate" server --config "$dir/observer.properties" 2> /dev/null &
background+=($!)
for name in quorate_leader_high_watermark quorate_leader_log_end_offset \
  quorate_observer_caught_up_seconds; do
  wait_until shows $((port + 159)) "# TYPE $name "
done

next=$(($(value leader_id) % 3 + 1))
"$quorate" quorum transfer --bootstrap-controller "$controller" --to "$next" \
  --topic __cluster_metadata

# The last voter dies, and comes back.
killed=$(value pid)
gone() { ! kill -0 "$killed"; }
kill -9 "$killed"
wait_until gone # Until then its listener may still answer in the name of the next one.
timeout --foreground 120 "${dev[@]}" --only 3 > /dev/null 2>&1 &
background+=($!)
wait_until get $((admin + 2)) /livez
stop

for shell in bash elvish fish powershell zsh; do
  has "$("$quorate" completions "$shell")" quorate
done
has "$("$quorate" man)" quorate
mkdir "$dir/man"
"$quorate" man --dir "$dir/man"
[[ -e $dir/man/quorate-server.1 ]] || fail "no page for quorate server"
echo "all commands worked"
