# Tests of alerts.yml: promtool test rules packaging/monitoring/alerts.test.yml
#
# A test that is named after an alert has a "bad" instance, and a "good" one that comes close.
# Exactly that alert must fire, and only for the bad instance.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: QuorateNoQuorum
    interval: 1m
    input_series:
      - {series: 'up{job="quorate-bad",instance="1"}', values: 1x60}
      - {series: 'quorate_ready{job="quorate-bad",instance="1"}', values: 1x60}
      - {series: 'quorate_voters{job="quorate-bad",instance="1"}', values: 3x60}
      - {series: 'up{job="quorate-bad",instance="2"}', values: 1x60}
      - {series: 'quorate_ready{job="quorate-bad",instance="2"}', values: 0x60}
      - {series: 'quorate_voters{job="quorate-bad",instance="2"}', values: 3x60}
      - {series: 'up{job="quorate-bad",instance="3"}', values: 0x60}
      - {series: 'up{job="quorate-bad",instance="4"}', values: 1x60}
      - {series: 'quorate_ready{job="quorate-bad",instance="4"}', values: 1x60}
      - {series: 'quorate_voters{job="quorate-bad",instance="4"}', values: 3x60}
      - series: >-
          kafka_server_raftmetrics_current_state{current_state="observer",
          job="quorate-bad",instance="4"}
        values: 1x60
      - {series: 'up{job="quorate-good",instance="1"}', values: 1x60}
      - {series: 'quorate_ready{job="quorate-good",instance="1"}', values: 1x60}
      - {series: 'quorate_voters{job="quorate-good",instance="1"}', values: 3x60}
      - {series: 'up{job="quorate-good",instance="2"}', values: 1x60}
      - {series: 'quorate_ready{job="quorate-good",instance="2"}', values: 1x60}
      - {series: 'quorate_voters{job="quorate-good",instance="2"}', values: 3x60}
      - {series: 'up{job="quorate-good",instance="3"}', values: 0x60}
      - {series: 'up{job="quorate-dead",instance="1"}', values: 0x60}
      - {series: 'up{job="quorate-vanished",instance="1"}', values: 1x20 stale}
      - {series: 'quorate_ready{job="quorate-vanished",instance="1"}', values: 1x20 stale}
      - {series: 'quorate_voters{job="quorate-vanished",instance="1"}', values: 1x20 stale}
      - {series: 'up{job="quorate-etcd",instance="1"}', values: 1x60}
      - {series: 'etcd_server_has_leader{job="quorate-etcd",instance="1"}', values: 1x60}
      - {series: 'up{job="other",instance="1"}', values: 0x60}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="QuorateNoQuorum",alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{job="quorate-bad"}', value: 1}
          - {labels: '{job="quorate-dead"}', value: 1}
          - {labels: '{job="quorate-vanished"}', value: 1}
      # A quorum that was removed on purpose is forgotten.
      - expr: ALERTS{job="quorate-vanished"}
        eval_time: 90m
        exp_samples: []

  - name: a start and a rolling restart raise no alert
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="1"}', values: 1x3 0 1x60}
      - {series: 'quorate_ready{job="quorate",instance="1"}', values: 0 1x2 stale 0 1x60}
      - {series: 'quorate_voters{job="quorate",instance="1"}', values: 3x3 stale 3x60}
      - {series: 'up{job="quorate",instance="2"}', values: 1x6 0 1x60}
      - {series: 'quorate_ready{job="quorate",instance="2"}', values: 0 1x5 stale 0 1x60}
      - {series: 'quorate_voters{job="quorate",instance="2"}', values: 3x6 stale 3x60}
      - {series: 'up{job="quorate",instance="3"}', values: 1x9 0 1x60}
      - {series: 'quorate_ready{job="quorate",instance="3"}', values: 0 1x8 stale 0 1x60}
      - {series: 'quorate_voters{job="quorate",instance="3"}', values: 3x9 stale 3x60}
      - series: quorate_problem{kind="unreachable",job="quorate",instance="3"}
        values: _x4 1 1 stale
      - series: quorate_state_changes_total{state="prospective",job="quorate",instance="1"}
        values: 5x3 stale 0x4 2x60
      - series: quorate_replica_caught_up_seconds{kind="voter",job="quorate",instance="3"}
        values: 0x3 30 90 0x60
      - {series: 'quorate_majority_lost{job="quorate",instance="1"}', values: 1 0x60}
      - {series: 'quorate_state_version{job="quorate",instance="1"}', values: 0x60}
      - {series: 'quorate_state_applied_offset{job="quorate",instance="1"}', values: 0x60}
      - series: kafka_server_raftmetrics_high_watermark{job="quorate",instance="1"}
        values: 0+9x60
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 40m
        exp_samples: []

  - name: QuorateMajorityUnreachable
    interval: 1m
    input_series:
      - {series: 'quorate_majority_lost{instance="bad"}', values: 1x60}
      - {series: 'quorate_majority_lost{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateMajorityUnreachable",instance="bad"}', value: 1}

  - name: QuorateNodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="bad"}', values: 0x60}
      - {series: 'up{job="quorate",instance="good"}', values: 1x60}
      - {series: 'quorate_ready{job="quorate",instance="good"}', values: 1x60}
      - {series: 'quorate_voters{job="quorate",instance="good"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateNodeDown",instance="bad"}', value: 1}

  - name: QuorateNodeNotReady
    interval: 1m
    input_series:
      - {series: 'quorate_ready{instance="bad"}', values: 0x60}
      - {series: 'quorate_ready{instance="good"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateNodeNotReady",instance="bad"}', value: 1}

  - name: QuorateProblem
    interval: 1m
    input_series:
      - {series: 'quorate_problem{kind="refused",instance="bad"}', values: 1x60}
      - {series: 'quorate_problem{kind="refused",instance="good"}', values: _x39 1 1 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateProblem",instance="bad"}', value: 1}

  - name: QuorateElectionsRepeat
    interval: 1m
    input_series:
      - {series: 'quorate_state_changes_total{state="prospective",instance="bad"}', values: 0+1x60}
      - series: quorate_state_changes_total{state="prospective",instance="good"}
        values: 0x32 9x28
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateElectionsRepeat",instance="bad"}', value: 1}

  - name: QuorateVoterBehind
    interval: 1m
    input_series:
      - {series: 'quorate_replica_caught_up_seconds{kind="voter",instance="bad"}', values: 0+60x60}
      - {series: 'quorate_replica_caught_up_seconds{kind="voter",instance="good"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateVoterBehind",instance="bad"}', value: 1}

  - name: QuorateVoterNotCounted
    interval: 1m
    input_series:
      - {series: 'quorate_uncounted_voters{instance="bad"}', values: 1x60}
      - {series: 'quorate_uncounted_voters{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateVoterNotCounted",instance="bad"}', value: 1}

  - name: QuorateReassignmentStuck
    interval: 1m
    input_series:
      - {series: 'quorate_reassignment_in_progress{instance="bad"}', values: 1x60}
      - {series: 'quorate_reassignment_in_progress{instance="good"}', values: 0x20 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateReassignmentStuck",instance="bad"}', value: 1}

  - name: QuorateConflict
    interval: 1m
    input_series:
      - {series: 'quorate_conflicts_total{instance="bad"}', values: 0x35 3x25}
      - {series: 'quorate_conflicts_total{instance="good"}', values: 3x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateConflict",instance="bad"}', value: 1}

  - name: QuorateLogDamaged
    interval: 1m
    input_series:
      - {series: 'quorate_log_read_faults_total{instance="bad"}', values: 0x35 3x25}
      - {series: 'quorate_log_read_faults_total{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateLogDamaged",instance="bad"}', value: 1}

  - name: QuorateFileSystemRisk
    interval: 1m
    input_series:
      - {series: 'quorate_file_system_risk{instance="bad"}', values: 1x60}
      - {series: 'quorate_file_system_risk{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateFileSystemRisk",instance="bad"}', value: 1}

  - name: QuorateStatesDiffer
    interval: 1m
    input_series:
      - {series: 'quorate_state_differs{instance="bad"}', values: 1x60}
      - {series: 'quorate_state_differs{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateStatesDiffer",instance="bad"}', value: 1}

  - name: QuorateDiskFull
    interval: 1m
    input_series:
      - {series: 'quorate_disk_full{instance="bad"}', values: 1x60}
      - {series: 'quorate_disk_full{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateDiskFull",instance="bad"}', value: 1}

  - name: QuorateDiskFilling
    interval: 1m
    input_series:
      - {series: 'quorate_disk_free_bytes{instance="bad"}', values: 24x60}
      - {series: 'quorate_disk_free_bytes{instance="good"}', values: 26x60}
      - {series: 'quorate_log_bytes{instance="bad"}', values: 100x60}
      - {series: 'quorate_log_bytes{instance="good"}', values: 100x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateDiskFilling",instance="bad"}', value: 1}

  - name: QuorateSnapshotFailing
    interval: 1m
    input_series:
      - {series: 'quorate_snapshot_failing{instance="bad"}', values: 1x60}
      - {series: 'quorate_snapshot_failing{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateSnapshotFailing",instance="bad"}', value: 1}

  - name: QuorateLogReadOnly
    interval: 1m
    input_series:
      - {series: 'quorate_log_read_only{instance="bad"}', values: 1x60}
      - {series: 'quorate_log_read_only{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateLogReadOnly",instance="bad"}', value: 1}

  - name: QuorateLogNearQuota
    interval: 1m
    input_series:
      - {series: 'quorate_log_quota_percent{instance="bad"}', values: 90x60}
      - {series: 'quorate_log_quota_percent{instance="good"}', values: 89x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateLogNearQuota",instance="bad"}', value: 1}

  - name: QuorateKeysNearLimit
    interval: 1m
    input_series:
      - {series: 'quorate_keys{instance="bad"}', values: 91x60}
      - {series: 'quorate_keys{instance="good"}', values: 0x60}
      - {series: 'quorate_keys_max{instance="bad"}', values: 100x60}
      - {series: 'quorate_keys_max{instance="good"}', values: 0x60}
      - {series: 'quorate_expiring_bytes{instance="sessions"}', values: 91x60}
      - {series: 'quorate_expiring_bytes_max{instance="sessions"}', values: 100x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateKeysNearLimit",instance="sessions"}', value: 1}
          - {labels: '{alertname="QuorateKeysNearLimit",instance="bad"}', value: 1}

  - name: QuorateLogDamaged, a day after the damage
    interval: 5m
    input_series:
      - {series: 'quorate_log_read_faults_total{instance="bad"}', values: _x400 3x200}
      - {series: 'quorate_log_read_faults_total{instance="good"}', values: 0x5 3x600}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40h
        exp_samples:
          - {labels: '{alertname="QuorateLogDamaged",instance="bad"}', value: 1}

  - name: QuorateGroupsNearLimit
    interval: 1m
    input_series:
      - {series: 'quorate_group_bytes{space="offsets",instance="good"}', values: 99x60}
      - {series: 'quorate_group_expired_bytes{space="offsets",instance="good"}', values: 50x60}
      - {series: 'quorate_group_bytes_max{space="offsets",instance="good"}', values: 100x60}
      - {series: 'quorate_group_bytes{space="log",instance="bad"}', values: 91x60}
      - {series: 'quorate_group_bytes{space="log",instance="good"}', values: 89x60}
      - {series: 'quorate_group_bytes_max{space="log",instance="bad"}', values: 100x60}
      - {series: 'quorate_group_bytes_max{space="log",instance="good"}', values: 100x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateGroupsNearLimit",instance="bad"}', value: 1}

  - name: QuorateCommitsSlow
    interval: 1m
    input_series:
      - {series: 'quorate_commit_seconds_bucket{le="0.01",instance="bad"}', values: 0+90x60}
      - {series: 'quorate_commit_seconds_bucket{le="0.01",instance="good"}', values: 0+100x60}
      - {series: 'quorate_commit_seconds_bucket{le="1",instance="bad"}', values: 0+100x60}
      - {series: 'quorate_commit_seconds_bucket{le="1",instance="good"}', values: 0+100x60}
      - {series: 'quorate_commit_seconds_bucket{le="+Inf",instance="bad"}', values: 0+100x60}
      - {series: 'quorate_commit_seconds_bucket{le="+Inf",instance="good"}', values: 0+100x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateCommitsSlow",instance="bad"}', value: 1}

  - name: QuorateSlowPart
    interval: 1m
    input_series:
      - {series: 'quorate_slow_part{node="1",part="cpu",instance="one"}', values: 1x60}
      - {series: 'quorate_slow_part{node="1",part="cpu",instance="two"}', values: 1x60}
      - {series: 'quorate_slow_part{node="2",part="disk",instance="one"}', values: _x39 1 1 stale}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateSlowPart",node="1"}', value: 1}

  - name: QuorateSlowPart for a link that is named on and off
    interval: 15s
    input_series:
      - series: 'quorate_slow_part{node="3",part="link",peer="all",instance="one"}'
        values: 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="QuorateSlowPart",node="3"}', value: 1}

  - name: QuorateDiskSlow
    interval: 1m
    input_series:
      - {series: 'quorate_log_sync_seconds_bucket{le="0.01",instance="bad"}', values: 0+90x60}
      - {series: 'quorate_log_sync_seconds_bucket{le="0.01",instance="good"}', values: 0+100x60}
      - {series: 'quorate_log_sync_seconds_bucket{le="1",instance="bad"}', values: 0+100x60}
      - {series: 'quorate_log_sync_seconds_bucket{le="1",instance="good"}', values: 0+100x60}
      - {series: 'quorate_log_sync_seconds_bucket{le="+Inf",instance="bad"}', values: 0+100x60}
      - {series: 'quorate_log_sync_seconds_bucket{le="+Inf",instance="good"}', values: 0+100x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateDiskSlow",instance="bad"}', value: 1}

  - name: QuorateAppendsThrottled
    interval: 1m
    input_series:
      - {series: 'quorate_unflushed_bytes{instance="bad"}', values: 95x60}
      - {series: 'quorate_unflushed_bytes{instance="good"}', values: 0x38 100 0x20}
      - {series: 'quorate_unflushed_bytes_max{instance="bad"}', values: 100x60}
      - {series: 'quorate_unflushed_bytes_max{instance="good"}', values: 100x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateAppendsThrottled",instance="bad"}', value: 1}

  - name: QuorateLoopMisplaced
    interval: 1m
    input_series:
      - {series: 'quorate_problem{kind="placement",instance="bad"}', values: 1x60}
      - {series: 'quorate_problem{kind="placement",instance="good"}', values: _x39 1 1 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateLoopMisplaced",instance="bad"}', value: 1}

  - name: QuorateStateBehind
    interval: 1m
    input_series:
      - {series: 'quorate_state_applied_offset{instance="bad"}', values: 0x60}
      - {series: 'quorate_state_applied_offset{instance="good"}', values: 0+100x60}
      - {series: 'kafka_server_raftmetrics_high_watermark{instance="bad"}', values: 9+100x60}
      - {series: 'kafka_server_raftmetrics_high_watermark{instance="good"}', values: 9+100x60}
      - {series: 'quorate_state_version{instance="bad"}', values: 1x60}
      - {series: 'quorate_state_version{instance="good"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateStateBehind",instance="bad"}', value: 1}

  - name: QuorateLogLinesDropped
    interval: 1m
    input_series:
      - {series: 'quorate_logging_dropped_lines_total{instance="bad"}', values: 0x35 3x25}
      - {series: 'quorate_logging_dropped_lines_total{instance="good"}', values: 3x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateLogLinesDropped",instance="bad"}', value: 1}

  - name: QuorateRestartsOften
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="bad"}', values: 0+60x60}
      - {series: 'quorate_build_info{instance="bad"}', values: 1x60}
      - {series: 'process_start_time_seconds{instance="good"}', values: 0x35 60 120x24}
      - {series: 'quorate_build_info{instance="good"}', values: 1x60}
      - {series: 'process_start_time_seconds{instance="other"}', values: 0+60x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateRestartsOften",instance="bad"}', value: 1}

  - name: QuorateRequestsRefused
    interval: 1m
    input_series:
      - series: quorate_refused_requests_total{error="INVALID_RECORD",instance="bad"}
        values: 0+1x60
      - series: quorate_refused_requests_total{error="INVALID_RECORD",instance="good"}
        values: 0x35 3x25
      - series: quorate_refused_requests_total{error="OFFSET_OUT_OF_RANGE",instance="good"}
        values: 0+99x60
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateRequestsRefused",instance="bad"}', value: 1}

  - name: QuorateConnectionsRefused
    interval: 1m
    input_series:
      - {series: 'quorate_connections_refused_total{instance="bad"}', values: 0x35 3x25}
      - {series: 'quorate_connections_refused_total{instance="good"}', values: 3x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateConnectionsRefused",instance="bad"}', value: 1}

  - name: QuorateConnectionsBroken
    interval: 1m
    input_series:
      - {series: 'quorate_connections_broken_total{instance="bad"}', values: 0+1x60}
      - {series: 'quorate_connections_broken_total{instance="good"}', values: 0x35 3x25}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateConnectionsBroken",instance="bad"}', value: 1}

  - name: QuorateRequestsDenied
    interval: 1m
    input_series:
      - {series: 'quorate_requests_denied_total{instance="bad"}', values: 0+1x60}
      - {series: 'quorate_requests_denied_total{instance="good"}', values: 0x35 3x25}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateRequestsDenied",instance="bad"}', value: 1}

  - name: QuorateLoginsFailing
    interval: 1m
    input_series:
      - {series: 'quorate_logins_failed_total{instance="bad"}', values: 0+1x60}
      - {series: 'quorate_logins_failed_total{instance="good"}', values: 0x35 3x25}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateLoginsFailing",instance="bad"}', value: 1}

  - name: QuorateGroupLagGrowing
    interval: 1m
    input_series:
      - {series: 'quorate_group_lag{group="g",instance="bad"}', values: 0+10x60}
      - {series: 'quorate_group_lag{group="g",instance="good"}', values: 500x60}
      - {series: 'quorate_group_commit_time_seconds{group="g",instance="bad"}', values: 0x60}
      - {series: 'quorate_group_lag{group="dead",instance="good"}', values: 0+10x60}
      - series: 'quorate_group_commit_time_seconds{group="dead",instance="good"}'
        values: -200000x60
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateGroupLagGrowing",instance="bad"}', value: 1}

  - name: QuorateArchiveNeverWorked
    interval: 1m
    input_series:
      - {series: 'quorate_archive_time_seconds{instance="bad"}', values: 0x60}
      - {series: 'quorate_archive_time_seconds{instance="good"}', values: 0x10 660+60x50}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateArchiveNeverWorked",instance="bad"}', value: 1}

  - name: QuorateArchiveGap
    interval: 1m
    input_series:
      - {series: 'quorate_archive_gap_time_seconds{instance="bad"}', values: 0x10 600x50}
      - {series: 'quorate_archive_gap_time_seconds{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateArchiveGap",instance="bad"}', value: 1}

  - name: QuorateArchiveDamaged
    interval: 1m
    input_series:
      - {series: 'quorate_archive_damage_time_seconds{instance="bad"}', values: 0x10 600x50}
      - {series: 'quorate_archive_damage_time_seconds{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateArchiveDamaged",instance="bad"}', value: 1}

  - name: QuorateArchiveLacksUsers
    interval: 1m
    input_series:
      - {series: 'quorate_archive_lacks_users{instance="bad"}', values: 1x60}
      - {series: 'quorate_archive_lacks_users{instance="good"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateArchiveLacksUsers",instance="bad"}', value: 1}

  - name: QuorateArchiveStopped
    interval: 1m
    input_series:
      - {series: 'quorate_archive_time_seconds{instance="bad"}', values: 0+60x5 stale}
      - {series: 'quorate_archive_time_seconds{instance="good"}', values: 0+60x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateArchiveStopped",instance="bad"}', value: 1}

  - name: QuorateCertificateExpiring
    interval: 1m
    input_series:
      - {series: 'quorate_certificate_days{instance="bad"}', values: 29x60}
      - {series: 'quorate_certificate_days{instance="good"}', values: 30x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateCertificateExpiring",instance="bad"}', value: 1}
