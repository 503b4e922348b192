# Generated from packaging/monitoring/alerts.yml by packaging/helm/generate. Do not edit.
# Prometheus alerting rules for Quorate. docs/monitoring.md explains how to load them.
#
# The rules expect one job for each quorum, which scrapes all its nodes and has "quorate" in its
# name. Lower the thresholds of QuorateCommitsSlow and QuorateDiskSlow to suit your hardware.
groups:
  - name: quorate-availability
    rules:
      - alert: QuorateNoQuorum
        # The first part remembers a quorum whose nodes have vanished from service discovery. It
        # also leaves out jobs that scrape only etcd's metrics, unless all their targets are down.
        expr: |
          (
            count by (job) (last_over_time(quorate_voters[1h]))
            or max by (job) (up{job=~".*quorate.*"}) == 0
          )
          unless
          sum by (job) (
            quorate_ready unless on (job, instance)
            kafka_server_raftmetrics_current_state{current_state="observer"}
          ) > max by (job) (quorate_voters) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No majority of the voters of {{ $labels.job }} is ready.
          description: >-
            Nothing is committed if there is no leader, or if the disks of a majority are full or
            stall. Check that a majority runs, and that the voters reach each other's peer ports.
            `quorate quorum describe` and /readyz?verbose name the reason.

      - alert: QuorateMajorityUnreachable
        expr: quorate_majority_lost == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no majority of the voters, and cannot commit."
          description: >-
            Its status page names the missing voters. Start them, or repair the network between the
            peer ports. If their data is gone, see docs/repair.md#if-the-majority-is-lost-for-good.

      - alert: QuorateNodeDown
        expr: up{job=~".*quorate.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond to Prometheus."
          description: >-
            Check that the node runs, and that Prometheus can reach its admin.listener.

      - alert: QuorateNodeNotReady
        expr: quorate_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails a readiness check."
          description: Its /readyz?verbose names the reason.

      - alert: QuorateProblem
        expr: quorate_problem{kind!="placement"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} reports the problem {{ $labels.kind }} of node {{ $labels.node
            }}.
          description: >-
            The log output and `quorate quorum describe` show the details. See
            docs/monitoring.md#problems-of-the-quorum.

      - alert: QuorateElectionsRepeat
        expr: increase(quorate_state_changes_total{state=~"prospective|candidate"}[10m]) > 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps starting elections."
          description: >-
            The network is unstable, a disk stalls, or the fetch timeout is too short. The label
            `reason` names the trigger. Compare quorate_log_flush_seconds of the voters.

      - alert: QuorateVoterBehind
        expr: quorate_replica_caught_up_seconds{kind="voter"} > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            Voter {{ $labels.replica }} of {{ $labels.job }} is down, slow or disconnected.
          description: >-
            Nothing is lost yet, but with three voters the next failure stops the quorum. Check that
            node first.

      - alert: QuorateVoterNotCounted
        expr: quorate_uncounted_voters > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            A voter of {{ $labels.job }} has a new data directory, and is part of no majority.
          description: >-
            The quorum tolerates one failure less. At its old address, the node regains its vote
            once all other voters are in sync. Otherwise, see docs/voters.md#replace-a-lost-disk.

      - alert: QuorateReassignmentStuck
        expr: quorate_reassignment_in_progress == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A change of the voters of {{ $labels.job }} has lasted for 30 minutes.
          description: >-
            `quorate quorum describe` says for which node it waits. See docs/voters.md.

  - name: quorate-data
    rules:
      - alert: QuorateConflict
        expr: increase(quorate_conflicts_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: A message from a peer contradicts what {{ $labels.instance }} knows.
          description: >-
            Handle this alert first. Causes are a second leader in one epoch, logs that diverge
            below the high watermark, an epoch that is too far ahead, or a refused process. The node
            keeps its log, and its log output names the sender. Look for a wrong configuration, a
            damaged message, or a voter that was restored or formatted when that was not safe.
            Refusals are normal for some seconds while a new disk replaces a lost one. See
            docs/repair.md#formatting-when-it-is-safe.

      - alert: QuorateLogDamaged
        # The second part covers a fault from before the node's first scrape.
        expr: |
          increase(quorate_log_read_faults_total[1d]) > 0
          or (
            quorate_log_read_faults_total > 0
            unless last_over_time(quorate_log_read_faults_total[1h] offset 23h)
          )
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged records on its disk in the last day."
          description: >-
            The node fetches them from another voter. Until then, a leader answers CORRUPT_MESSAGE
            for them if no voter can take over. Replace the disk if it happens again. See
            docs/repair.md#damage.

      - alert: QuorateFileSystemRisk
        expr: quorate_file_system_risk == 1
        labels: {severity: warning}
        annotations:
          summary: The file system of {{ $labels.instance }} may lose acknowledged records.
          description: The label `risk` says when. See docs/operations.md#file-systems.

      - alert: QuorateStatesDiffer
        expr: quorate_state_differs == 1
        labels: {severity: critical}
        annotations:
          summary: The state machines of {{ $labels.job }} have written different snapshots.
          description: See docs/state-machines.md#replicas-that-differ.

  - name: quorate-capacity
    rules:
      - alert: QuorateDiskFull
        expr: quorate_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no space for its next segment or snapshot."
          description: See docs/retention.md#if-a-disk-is-full.

      - alert: QuorateDiskFilling
        expr: quorate_disk_free_bytes < quorate_log_bytes / 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The log of {{ $labels.instance }} will soon have filled its disk.
          description: >-
            Keep fewer records, or use a larger disk. See docs/retention.md#disk-space.

      - alert: QuorateSnapshotFailing
        expr: quorate_snapshot_failing == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot make a snapshot, so its log only grows."
          description: >-
            Its /readyz?verbose names the reason, and quorate_snapshot_failures_total counts the
            attempts. Free disk space, or check the disk.

      - alert: QuorateLogReadOnly
        expr: quorate_log_read_only == 1
        labels: {severity: critical}
        annotations:
          summary: The log of {{ $labels.instance }} has reached log.max.bytes.
          description: >-
            The node rejects appends while it leads. See docs/retention.md#set-a-quota.

      - alert: QuorateLogNearQuota
        expr: quorate_log_quota_percent >= 90
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The log of {{ $labels.instance }} is near log.max.bytes.
          description: See docs/retention.md#set-a-quota.

      - alert: QuorateKeysNearLimit
        expr: |
          quorate_keys > 0.9 * quorate_keys_max
          or
          quorate_expiring_bytes > 0.9 * quorate_expiring_bytes_max
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse new keys."
          description: Delete keys, or raise conditions.keys.max. See docs/keys.md#limits.

      - alert: QuorateGroupsNearLimit
        expr: |
          quorate_group_bytes > 0.9 * quorate_group_bytes_max
          unless
          quorate_group_bytes - quorate_group_expired_bytes <= 0.9 * quorate_group_bytes_max
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The consumer groups of {{ $labels.job }} are near a size limit.
          description: >-
            Delete unused groups. If the label `space` is `log`, you can also raise log.max.bytes.
            See docs/clients.md#consumer-groups.

  - name: quorate-latency
    rules:
      - alert: QuorateCommitsSlow
        expr: histogram_quantile(0.99, rate(quorate_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The p99 of commits on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          description: >-
            Find the slowest stage with `quorate quorum describe`. See
            docs/monitoring.md#why-are-commits-slow.

      - alert: QuorateSlowPart
        # A lossy link is named on and off, and as one link or as all links of its node.
        expr: max without (instance, pod) (max_over_time(quorate_slow_part[1m])) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.node }} has a slow part: {{ $labels.part }}{{ with $labels.peer }}
            (other end: {{ . }}){{ end }}.
          description: >-
            Commits may still be fast, because another voter leads, but they will not be if a
            healthy voter fails. `quorate quorum describe` shows the delay. See
            docs/monitoring.md#slow-parts.

      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.99, rate(quorate_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} is failing or overloaded.
          description: >-
            Run `quorate quorum transfer` if this node leads, then check the disk.
            quorate_log_write_seconds and quorate_log_flush_seconds show the two parts of its
            latency.

      - alert: QuorateAppendsThrottled
        expr: avg_over_time(quorate_unflushed_bytes[5m]) > 0.8 * quorate_unflushed_bytes_max
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Appends arrive faster than the disk of {{ $labels.instance }} writes them.
          description: >-
            The node slows down its clients at log.unflushed.max.bytes. Use larger batches, fewer
            clients or a faster disk.

      - alert: QuorateLoopMisplaced
        expr: quorate_problem{kind="placement"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A pinned loop of {{ $labels.instance }} is no longer confined to its CPU.
          description: >-
            The status page names the loop. Give that CPU back to the process, or change
            quorate.pin.cpus. See docs/operations.md#tune-a-host-for-latency.

      - alert: QuorateStateBehind
        expr: |
          quorate_state_applied_offset < kafka_server_raftmetrics_high_watermark offset 1m
          and quorate_state_version > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The state machine of {{ $labels.instance }} is slow or blocked.
          description: >-
            Calls on this node wait or are refused, and its log grows. Look at the application's
            `apply` thread. See docs/state-machines.md#a-slow-state.

      - alert: QuorateLogLinesDropped
        expr: increase(quorate_logging_dropped_lines_total[10m]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} drops lines of its log output."
          description: >-
            The process that reads the node's standard error is too slow, and the node does not wait
            for it. Check that reader.

      - alert: QuorateRestartsOften
        expr: |
          changes(process_start_time_seconds[10m]) > 4
            and on (job, instance) last_over_time(quorate_build_info[10m])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in ten minutes."
          description: >-
            The node may be in a crash loop. The last line before each start in its log names the
            cause, unless the kernel has killed the process for lack of memory.

  - name: quorate-clients
    rules:
      - alert: QuorateRequestsRefused
        expr: |
          rate(quorate_refused_requests_total{
            error!~"NOT_LEADER_OR_FOLLOWER|OFFSET_OUT_OF_RANGE"
          }[5m]) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing requests with {{ $labels.error }}."
          description: >-
            Correct the client or the node. INVALID_RECORD, CORRUPT_MESSAGE and MESSAGE_TOO_LARGE
            are client errors, and INCONSISTENT_CLUSTER_ID is a node of another cluster. The rule
            ignores NOT_LEADER_OR_FOLLOWER, which is normal around an election, and
            OFFSET_OUT_OF_RANGE, which is normal with conditional writes.

      - alert: QuorateConnectionsRefused
        expr: increase(quorate_connections_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} gets more connections than it allows.
          description: >-
            Find the client that opens them, or raise quorate.connections.max and the open-file
            limit. If the listener is a controller listener, raise
            quorate.controller.connections.max instead.

      - alert: QuorateConnectionsBroken
        expr: rate(quorate_connections_broken_total[5m]) > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: >-
            A client of {{ $labels.instance }} uses another protocol or sends broken frames.
          description: >-
            Find the client in the log output. It shows some of these connections, and all of them
            at level debug.

      - alert: QuorateRequestsDenied
        expr: rate(quorate_requests_denied_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A client of {{ $labels.instance }} lacks a permission.
          description: The log output names the user and the address.

      - alert: QuorateLoginsFailing
        expr: rate(quorate_logins_failed_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A client of {{ $labels.instance }} keeps failing to log in.
          description: Its password may be wrong. The log output names the user and the address.

      - alert: QuorateGroupLagGrowing
        expr: |
          min_over_time(quorate_group_lag[10m]) > max_over_time(quorate_group_lag[10m] offset 15m)
          and quorate_group_lag
          unless time() - quorate_group_commit_time_seconds > 2 * 86400
        for: 10m
        labels: {severity: info}
        annotations:
          summary: Consumer group {{ $labels.group }} does not keep up.
          description: >-
            Check its consumer with `quorate group describe`. Only the leader has this metric, for
            the 1,000 groups that committed most recently. A group that has not committed for two
            days counts as abandoned.

      - alert: QuorateArchiveNeverWorked
        expr: quorate_archive_time_seconds == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: No run of the archive {{ $labels.archive }} on {{ $labels.instance }} has succeeded.
          description: >-
            The quorum may have no backup. See `journalctl -u quorate-archive`, and
            docs/archive.md#run-it-every-minute.

      - alert: QuorateArchiveGap
        expr: time() - (quorate_archive_gap_time_seconds > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: The archive {{ $labels.archive }} on {{ $labels.instance }} has a new gap.
          description: >-
            Some moments of the last day cannot be restored. `quorate archive verify` names the
            cause. See docs/archive-reference.md#chains-and-gaps.

      - alert: QuorateArchiveDamaged
        expr: time() - (quorate_archive_damage_time_seconds > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: The archive {{ $labels.archive }} on {{ $labels.instance }} has a bad file.
          description: >-
            A new chain has the newest state, but earlier moments may be lost. `quorate archive
            verify` names the file. See docs/archive-reference.md#bad-files.

      - alert: QuorateArchiveLacksUsers
        expr: quorate_archive_lacks_users == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The archive {{ $labels.archive }} on {{ $labels.instance }} lacks the users and ACLs.
          description: >-
            A restored quorum would admit only its super users. See `journalctl -u quorate-archive`,
            and docs/backup.md#a-secured-quorum.

      - alert: QuorateArchiveStopped
        # The range remembers an archive whose machine or metrics file has vanished.
        expr: time() - (max_over_time(quorate_archive_time_seconds[1d]) > 0) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The archive {{ $labels.archive }} on {{ $labels.instance }} is not being updated.
          description: >-
            Nothing since its last run can be restored. See `journalctl -u quorate-archive`, and
            docs/archive.md#run-it-every-minute.

      - alert: QuorateCertificateExpiring
        expr: quorate_certificate_days < 30
        labels: {severity: warning}
        annotations:
          summary: A certificate of {{ $labels.instance }} expires in {{ $value }} days.
          description: >-
            It belongs to the listener {{ $labels.listener }}, or to a CA that the listener relies
            on. Replace its file, and the node loads the new one. See
            docs/security-reference.md#certificates-and-keys.
