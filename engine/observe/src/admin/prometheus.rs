//! Defines the metrics that `/metrics` exposes.
//!
//! KRaft's metrics (`org.apache.kafka.raft.internals.KafkaRaftMetrics`, JMX group `raft-metrics`)
//! use the names from the usual configuration of the Prometheus JMX exporter, so that Kafka
//! dashboards work. Quorate's own metrics start with `quorate_` and use Prometheus base units.

use super::exposition::{DURATION_BUCKETS, Exposition, MetricType};
use super::groups::write_group_metrics;
use super::inquiry::{NodeStatus, Silence, StatusDetails};
use super::log_metrics::{
    write_file_system_metrics, write_key_index_metrics, write_log_size, write_log_writer_metrics,
    write_segment_file_metrics, write_snapshot_failures, write_snapshot_metrics,
};
use super::process::{ProcessUsage, SegmentFileStats};
use super::raft_loop_metrics::write_raft_loop_metrics;
use super::traffic_metrics::write_raft_channel_metrics;
use super::{Facts, FileSystemInfo, Shared, health};
use crate::metrics::{
    CommitStages, Histogram, LogQueue, Metrics, ROLES, ReplicationStages, SetMetrics,
};
use quorate_net::peers::Traffic;
use quorate_raft::{Instant, ReplicaDescription, Role};
use quorate_replica::replica::{ConsumerGroupReport, KeyIndexStats, SnapshotFailures};
use std::sync::atomic::Ordering;

/// The inputs for rendering one `/metrics` response.
pub(super) struct ScrapeInputs<'a> {
    pub now: Instant,
    pub wall_ms: i64,
    pub node_info: &'a Facts,
    pub file_system: &'a FileSystemInfo,
    pub metrics: &'a Metrics,
    pub admin_state: &'a Shared,
    pub peer_traffic: &'a Traffic,
    pub sync_latency: &'a Histogram,
    pub loop_registry: &'a crate::metrics::loops::LoopRegistry,
    pub logging_queue_stats: LogQueue,
    /// The node's current status, or the reason why the raft loop did not provide it.
    pub status: Result<&'a NodeStatus, Silence>,
    /// The most recently received status, which may be stale.
    pub last_status: Option<&'a NodeStatus>,
    /// The checks that `/readyz` reports at this moment.
    pub readiness_checks: Vec<health::Check>,
    pub consumer_groups: &'a ConsumerGroupReport,
    pub key_index: Option<KeyIndexStats>,
    pub state_machine: Option<quorate_replica::replica::StateMachineReport>,
    pub status_details: &'a StatusDetails,
    pub snapshot_failures: &'a SnapshotFailures,
    /// The log's disk usage, if known.
    pub segment_files: Option<SegmentFileStats>,
}

/// Expands to the exported name of a metric in Kafka's `raft-metrics` group.
macro_rules! kafka {
    ($name:literal) => {
        concat!("kafka_server_raftmetrics_", $name)
    };
}

impl ScrapeInputs<'_> {
    /// Renders all metrics in the Prometheus text format.
    pub(super) fn render(&self) -> String {
        let mut page = Exposition::default();
        self.write_process_metrics(&mut page);
        self.write_health_metrics(&mut page);
        self.write_problem_metrics(&mut page);
        self.write_security_metrics(&mut page);
        if let Some(status) = self.last_status {
            write_raft_state_metrics(&mut page, status);
            write_snapshot_failures(&mut page, self.snapshot_failures);
            write_replica_metrics(&mut page, status);
            super::quorum_metrics::write_quorum_metrics(&mut page, status, self.status_details);
            let guard = self.admin_state.guard.as_deref();
            write_group_metrics(&mut page, self.consumer_groups, guard);
            write_key_index_metrics(&mut page, self.key_index.unwrap_or_default());
            super::machine::write_state_machine_metrics(
                &mut page,
                self.state_machine.unwrap_or_default(),
            );
        }
        write_kafka_sensors(&mut page, self.now, self.metrics);
        write_raft_channel_metrics(&mut page, self.peer_traffic);
        write_commit_latency_metrics(&mut page, &self.metrics.commits);
        write_replication_metrics(&mut page, &self.metrics.replication);
        write_raft_loop_metrics(&mut page, &self.metrics.raft);
        write_log_writer_metrics(&mut page, &self.metrics.log, self.sync_latency);
        write_file_system_metrics(&mut page, self.file_system);
        if let Some(files) = self.segment_files {
            write_segment_file_metrics(&mut page, files);
        }
        super::loop_metrics::write_loop_metrics(&mut page, &self.loop_registry.statuses(self.now));
        super::reader_metrics::write_reader_metrics(&mut page, &self.status_details.readers);
        self.write_queue_metrics(&mut page);
        self.write_connection_metrics(&mut page);
        page.into_text()
    }

    fn write_process_metrics(&self, page: &mut Exposition) {
        let facts = self.node_info;
        page.begin_family(
            "quorate_build_info",
            MetricType::Gauge,
            "Always 1. The labels are the version of this build, and its commit if that is known.",
        );
        page.write_sample(
            "quorate_build_info",
            &[
                ("version", env!("CARGO_PKG_VERSION")),
                ("commit", crate::version::COMMIT),
            ],
            1,
        );
        page.begin_family(
            "quorate_node_info",
            MetricType::Gauge,
            "Always 1. The labels identify this node.",
        );
        let labels = [
            ("node_id", &*facts.node_id.to_string()),
            ("cluster_id", &*facts.cluster_id),
            ("directory_id", &*facts.directory_id),
        ];
        page.write_sample("quorate_node_info", &labels, 1);
        let help = "Start time of the process, in seconds since 1970.";
        let started = facts.started_ms as f64 / 1000.0;
        page.write_single_metric(
            "process_start_time_seconds",
            MetricType::Gauge,
            help,
            started,
        );
        if let Some(process) = ProcessUsage::read() {
            let help = "CPU time used, in seconds.";
            page.write_single_metric(
                "process_cpu_seconds_total",
                MetricType::Counter,
                help,
                process.cpu_seconds,
            );
            let help = "Memory in use (resident set).";
            page.write_single_metric(
                "process_resident_memory_bytes",
                MetricType::Gauge,
                help,
                process.resident_bytes,
            );
            page.write_single_metric(
                "process_open_fds",
                MetricType::Gauge,
                "Open file descriptors.",
                process.open_fds,
            );
        }
        let help = "Log lines dropped because standard error was too slow.";
        let dropped = self.logging_queue_stats.dropped;
        page.write_single_metric(
            "quorate_logging_dropped_lines_total",
            MetricType::Counter,
            help,
            dropped,
        );
    }

    fn write_health_metrics(&self, page: &mut Exposition) {
        let live = health::liveness(self.now, self.status.err());
        let help = "1 if /livez answers 200.";
        page.write_single_metric("quorate_live", MetricType::Gauge, help, u8::from(live.ok));
        let help = "1 if /readyz answers 200.";
        let ready = self.readiness_checks.iter().all(|check| check.ok);
        page.write_single_metric("quorate_ready", MetricType::Gauge, help, u8::from(ready));
        page.begin_family(
            "quorate_ready_check",
            MetricType::Gauge,
            "1 for each check of /readyz that passes.",
        );
        for check in &self.readiness_checks {
            page.write_sample(
                "quorate_ready_check",
                &[("check", check.name)],
                u8::from(check.ok),
            );
        }
    }

    fn write_problem_metrics(&self, page: &mut Exposition) {
        let name = "quorate_problem";
        let help = "1 for each problem of the quorum that this node notices. The labels name its \
                    kind and the affected node.";
        page.begin_family(name, MetricType::Gauge, help);
        let problems = super::loop_metrics::with_placement_problems(
            self.admin_state.problems.current(self.now),
            self.loop_registry,
            self.node_info.node_id,
        );
        let mut told = Vec::new();
        for problem in problems {
            let labels = (problem.kind, problem.id);
            // A node can be listed at several addresses, but label sets must be unique.
            if !told.contains(&labels) {
                let id = problem.id.to_string();
                page.write_sample(name, &[("kind", problem.kind.name()), ("node", &*id)], 1);
                told.push(labels);
            }
        }
    }

    fn write_security_metrics(&self, page: &mut Exposition) {
        let name = "quorate_certificate_days";
        let help = "Days until the certificate of a listener, or a CA that it relies on, expires.";
        page.begin_family(name, MetricType::Gauge, help);
        let guard = self.admin_state.guard.as_ref();
        for (listener, days) in guard.iter().flat_map(|guard| guard.days_left(self.wall_ms)) {
            page.write_sample(name, &[("listener", &*listener)], days);
        }
        let (requests, logins) = guard.map_or((0, 0), |guard| guard.denial_counts());
        let help = "Requests that were refused because their user lacks a permission.";
        page.write_single_metric(
            "quorate_requests_denied_total",
            MetricType::Counter,
            help,
            requests,
        );
        let help = "Connections that were closed because their login failed or was missing.";
        page.write_single_metric(
            "quorate_logins_failed_total",
            MetricType::Counter,
            help,
            logins,
        );
    }

    fn write_queue_metrics(&self, page: &mut Exposition) {
        let raft = &self.metrics.raft;
        let background = &self.admin_state.background;
        let pending = |counter: &std::sync::atomic::AtomicI64| counter.load(Ordering::Relaxed);
        page.begin_family(
            "quorate_queue_depth",
            MetricType::Gauge,
            "Waiting items, by queue.",
        );
        for (queue, depth) in [
            ("appends", raft.waiting_appends.get()),
            ("consumer_fetches", raft.waiting_fetches.get()),
            ("log_commands", raft.log_commands.get()),
            ("client_requests", raft.client_requests.get()),
            ("background_files", pending(&background.files)),
            ("background_reads", pending(&background.reads)),
            ("background_snapshots", pending(&background.snapshots)),
            ("background_checks", pending(&background.checks)),
            ("background_names", pending(&background.names)),
            ("log_lines", self.logging_queue_stats.waiting),
        ] {
            page.write_sample("quorate_queue_depth", &[("queue", queue)], depth);
        }
        if let Some(free) = background.free_bytes() {
            let help = "Free bytes on the disk of the log.";
            page.write_single_metric("quorate_disk_free_bytes", MetricType::Gauge, help, free);
        }
        let help = "Bytes appended, but not flushed yet.";
        page.write_single_metric(
            "quorate_unflushed_bytes",
            MetricType::Gauge,
            help,
            raft.unflushed_bytes.get(),
        );
    }

    fn write_connection_metrics(&self, page: &mut Exposition) {
        type Value = fn(&SetMetrics) -> i64;
        let families: [(&str, MetricType, &str, Value); 8] = [
            ("open", MetricType::Gauge, "Open connections.", |set| {
                set.open.get()
            }),
            (
                "in_flight_bytes",
                MetricType::Gauge,
                "Bytes of requests that have no response yet.",
                |set| set.in_flight_bytes.get(),
            ),
            (
                "accepted_total",
                MetricType::Counter,
                "Connections accepted.",
                |set| saturating_i64(set.accepted.get()),
            ),
            (
                "refused_total",
                MetricType::Counter,
                "Connections refused because too many were open.",
                |set| saturating_i64(set.refused.get()),
            ),
            (
                "broken_total",
                MetricType::Counter,
                "Connections closed because they sent an invalid request.",
                |set| saturating_i64(set.broken.get()),
            ),
            (
                "idle_closed_total",
                MetricType::Counter,
                "Connections closed because they were idle.",
                |set| saturating_i64(set.idle_closed.get()),
            ),
            (
                "late_closed_total",
                MetricType::Counter,
                "Connections closed because a request took too long to arrive.",
                |set| saturating_i64(set.late_closed.get()),
            ),
            (
                "shed_total",
                MetricType::Counter,
                "Connections closed because memory was short and they did not read or finish a \
                 request.",
                |set| saturating_i64(set.shed.get()),
            ),
        ];
        let name = "quorate_connections_answer_bytes";
        page.begin_family(
            name,
            MetricType::Gauge,
            "Bytes of responses that clients have not read yet.",
        );
        let clients = &self.metrics.clients[0];
        for (listener, set) in [
            ("controller", &self.metrics.controllers),
            ("client", clients),
        ] {
            page.write_sample(name, &[("listener", listener)], set.answer_bytes.get());
        }
        for (name, kind, help, value) in families {
            let name = format!("quorate_connections_{name}");
            page.begin_family(&name, kind, help);
            let labels = [("listener", "controller"), ("loop", "raft")];
            page.write_sample(&name, &labels, value(&self.metrics.controllers));
            for (index, set) in self.metrics.clients.iter().enumerate() {
                let own_loop = self.node_info.client_loops > 0;
                let served_by = if own_loop {
                    format!("client-{index}")
                } else {
                    "raft".to_owned()
                };
                let labels = [("listener", "client"), ("loop", &*served_by)];
                page.write_sample(&name, &labels, value(set));
            }
        }
    }
}

fn saturating_i64(total: u64) -> i64 {
    i64::try_from(total).unwrap_or(i64::MAX)
}

/// Returns Kafka's name for the node's state. A non-voting follower is an observer. There is no
/// separate state for having voted, because `current-vote` reports that.
fn kafka_state_name(status: &NodeStatus) -> &'static str {
    match status.role {
        Role::Follower if !status.is_voter => "observer",
        Role::Unattached => ROLES[0],
        Role::Prospective => ROLES[1],
        Role::Candidate => ROLES[2],
        Role::Leader => ROLES[3],
        Role::Follower => ROLES[4],
        Role::Resigned => ROLES[5],
    }
}

fn write_raft_state_metrics(page: &mut Exposition, status: &NodeStatus) {
    let name = kafka!("current_state");
    page.begin_family(
        name,
        MetricType::Gauge,
        "The state of this node, as a label.",
    );
    page.write_sample(name, &[("current_state", kafka_state_name(status))], 1);
    let leader = status.leader.leader_id.unwrap_or(-1);
    let high_watermark = status.high_watermark.map_or(-1, |offset| offset.0);
    for (name, help, value) in [
        (
            kafka!("current_leader"),
            "Id of the leader; -1 if unknown.",
            i64::from(leader),
        ),
        (
            kafka!("current_vote"),
            "Id of the candidate that this node voted for in its epoch; -1 if none.",
            i64::from(voted_candidate_id(status)),
        ),
        (
            kafka!("current_epoch"),
            "Epoch of this node.",
            i64::from(status.epoch.0),
        ),
        (
            kafka!("high_watermark"),
            "High watermark: end of the committed records (exclusive); -1 if unknown.",
            high_watermark,
        ),
        (
            kafka!("log_end_offset"),
            "End of the log (exclusive).",
            status.log_end.0,
        ),
        (
            kafka!("log_end_epoch"),
            "Epoch of the last record.",
            i64::from(status.last_epoch.0),
        ),
        (
            kafka!("number_unknown_voter_connections"),
            "Voters with an unknown endpoint. Always 0: the configuration lists the endpoints.",
            0,
        ),
        (
            "quorate_log_start_offset",
            "First offset of the log.",
            status.log_start.0,
        ),
        (
            "quorate_log_flushed_offset",
            "End of the records that this node has flushed (exclusive).",
            status.flushed.0,
        ),
    ] {
        page.write_single_metric(name, MetricType::Gauge, help, value);
    }
    write_log_size(page, status);
    write_snapshot_metrics(page, status);
    let help = "1 if the disk has no space for the next segment, snapshot or small file.";
    let is_full = u8::from(status.is_disk_full);
    page.write_single_metric("quorate_disk_full", MetricType::Gauge, help, is_full);
    if let Some(offset) = status.leader_high_watermark {
        let help = "High watermark of the leader, as in its last response to this follower.";
        page.write_single_metric(
            "quorate_leader_high_watermark",
            MetricType::Gauge,
            help,
            offset,
        );
    }
    let help = "1 if this follower pipelines its Fetches (fetch.pipeline.depth).";
    let is_pipelining = u8::from(status.is_pipelining);
    page.write_single_metric(
        "quorate_fetch_pipelined",
        MetricType::Gauge,
        help,
        is_pipelining,
    );
    if let Some((told_at, lag)) = status.lag {
        let help = "Log end of the leader, committed or not, as in its last response to this \
                    observer.";
        let end = lag.leader_end;
        page.write_single_metric(
            "quorate_leader_log_end_offset",
            MetricType::Gauge,
            help,
            end,
        );
        if let Some(ms_ago) = lag.caught_up_ms_ago {
            let help = "Time since this observer last had all records of its leader.";
            let seconds = (ms_ago + status.at.ms_since(told_at)) as f64 / 1000.0;
            let name = "quorate_observer_caught_up_seconds";
            page.write_single_metric(name, MetricType::Gauge, help, seconds);
        }
    }
}

/// Returns the id of the candidate that the node voted for, or -1. A leader has voted for itself.
fn voted_candidate_id(status: &NodeStatus) -> i32 {
    let own = status
        .leader
        .leader_id
        .filter(|_| status.role == Role::Leader);
    own.or(status.voted).unwrap_or(-1)
}

fn write_replica_metrics(page: &mut Exposition, status: &NodeStatus) {
    let Some(quorum) = &status.quorum else {
        return;
    };
    let voters = quorum.voters.iter().map(|replica| (replica, "voter"));
    let observers = quorum.observers.iter().map(|replica| (replica, "observer"));
    let all: Vec<_> = voters.chain(observers).collect();
    // A voter that has never fetched counts as missing since this leader was elected.
    let led_ms = u64::try_from(status.wall_ms - status.changed.wall_ms).unwrap_or(0);
    let is_voter = |replica: &ReplicaDescription| status.voters.get(replica.replica.id).is_some();
    let seconds = |replica: &ReplicaDescription, at: Option<Instant>| {
        let ms = at.map(|at| status.at.ms_since(at));
        let ms = ms.or(is_voter(replica).then_some(led_ms));
        Some(ms? as f64 / 1000.0)
    };
    type Value<'a> = &'a dyn Fn(&ReplicaDescription) -> Option<f64>;
    let end = |replica: &ReplicaDescription| Some(replica.log_end_offset?.0 as f64);
    let lag = |replica: &ReplicaDescription| Some((status.log_end.0 as f64) - end(replica)?);
    let families: [(&str, &str, Value<'_>); 4] = [
        (
            "quorate_replica_log_end_offset",
            "End of the records that a replica has flushed, as in its last Fetch (exclusive).",
            &end,
        ),
        (
            "quorate_replica_lag_records",
            "Records between a replica's log end and the leader's.",
            &lag,
        ),
        (
            "quorate_replica_last_fetch_seconds",
            "Time since the last Fetch of a replica; since the leader's election for a voter that \
             never fetched.",
            &|replica| seconds(replica, replica.last_fetch),
        ),
        (
            "quorate_replica_caught_up_seconds",
            "Time since a replica last had all records of the leader; since the leader's election \
             for a voter that never had them.",
            &|replica| seconds(replica, replica.last_caught_up),
        ),
    ];
    for (name, help, value) in families {
        page.begin_family(name, MetricType::Gauge, help);
        for (replica, kind) in &all {
            let id = replica.replica.id.to_string();
            if let Some(value) = value(replica) {
                page.write_sample(name, &[("replica", &*id), ("kind", kind)], value);
            }
        }
    }
}

fn write_kafka_sensors(page: &mut Exposition, now: Instant, metrics: &Metrics) {
    let raft = &metrics.raft;
    let commits = metrics.commits.commit_window.read(now);
    let elections = raft.elections.read(now);
    let ms = |ns: f64| ns / 1e6;
    for (name, help, value) in [
        (
            kafka!("commit_latency_avg"),
            "Time from append to commit, in ms, over the last half minute.",
            ms(commits.average()),
        ),
        (
            kafka!("commit_latency_max"),
            "Longest time from append to commit, in ms, over the last half minute.",
            ms(commits.max as f64),
        ),
        (
            kafka!("election_latency_avg"),
            "Time from the start of an election to a known leader, in ms, over the last half \
             minute.",
            ms(elections.average()),
        ),
        (
            kafka!("election_latency_max"),
            "Longest time from the start of an election to a known leader, in ms, over the last \
             half minute.",
            ms(elections.max as f64),
        ),
        (
            kafka!("append_records_rate"),
            "Records appended as leader per second, over the last half minute.",
            raft.appended.read(now).per_second(),
        ),
        (
            kafka!("fetch_records_rate"),
            "Records fetched from the leader per second, over the last half minute.",
            raft.fetched.read(now).per_second(),
        ),
        (
            kafka!("poll_idle_ratio_avg"),
            "Share of time that the raft loop spends in the kernel, waiting or submitting.",
            raft.idle_ratio(now),
        ),
    ] {
        page.write_single_metric(name, MetricType::Gauge, help, value);
    }
}

fn write_commit_latency_metrics(page: &mut Exposition, commits: &CommitStages) {
    let name = "quorate_commit_seconds";
    let help = "Time from the append of a batch to its commit, at the leader.";
    page.begin_family(name, MetricType::Histogram, help);
    page.write_histogram(name, &[], &DURATION_BUCKETS, &commits.commit);
    let name = "quorate_commit_stage_seconds";
    let help = "Stages of a commit at the leader: queue (received to appended), group (to the log \
                writer's start), write, flush (this node's disk), acknowledge (from its flush to \
                the majority's), answer (from commit to answered), total (received to answered). \
                With log.flush.method dsync or thread the flush includes the write.";
    let stages: [(&str, &Histogram); 7] = [
        ("queue", &commits.queue),
        ("group", &commits.group),
        ("write", &commits.write),
        ("flush", &commits.flush),
        ("acknowledge", &commits.acknowledge),
        ("answer", &commits.answer),
        ("total", &commits.total),
    ];
    write_stage_histograms(page, name, help, &stages);
    let help = "Commits that took longer than commit.slow.ms.";
    page.write_single_metric(
        "quorate_slow_commits_total",
        MetricType::Counter,
        help,
        commits.slow.get(),
    );
}

fn write_stage_histograms(
    page: &mut Exposition,
    name: &str,
    help: &str,
    stages: &[(&str, &Histogram)],
) {
    page.begin_family(name, MetricType::Histogram, help);
    for (stage, histogram) in stages {
        page.write_histogram(name, &[("stage", stage)], &DURATION_BUCKETS, histogram);
    }
}

fn write_replication_metrics(page: &mut Exposition, replication: &ReplicationStages) {
    let name = "quorate_replicate_stage_seconds";
    let help = "Stages of replication. At the leader: wire (to a follower and back). At a \
                follower: group (appended to the log writer's start), write, flush (this node's \
                disk), total (appended to flushed). With log.flush.method dsync or thread the \
                flush includes the write.";
    let stages: [(&str, &Histogram); 5] = [
        ("wire", &replication.wire),
        ("group", &replication.group),
        ("write", &replication.write),
        ("flush", &replication.flush),
        ("total", &replication.total),
    ];
    write_stage_histograms(page, name, help, &stages);
}
