//! Defines the metrics that `/metrics` exposes.
//!
//! KRaft's metrics (`org.apache.kafka.raft.internals.KafkaRaftMetrics`, JMX group `raft-metrics`)
//! use the names from the usual configuration of the Prometheus JMX exporter, so that Kafka
//! dashboards work. Quorate's own metrics start with `quorate_` and use Prometheus base units.

use super::exposition::{Exposition, Kind, SECONDS};
use super::groups::write_groups;
use super::inquiry::{Details, NodeStatus, Silence};
use super::log_metrics::{
    write_file_system, write_keys, write_log, write_log_files, write_log_size, write_snapshot,
    write_snapshot_failures,
};
use super::process::{LogFiles, Process};
use super::traffic_metrics::write_channel;
use super::{Facts, FileSystemFacts, Shared, health};
use crate::metrics::{
    CommitStages, Histogram, LogQueue, Metrics, ROLES, RaftMetrics, ReplicationStages, SetMetrics,
};
use quorate_net::peers::Traffic;
use quorate_raft::{Instant, ReplicaDescription, Role};
use quorate_replica::replica::{GroupReport, KeyReport, SnapshotFailures};
use std::sync::atomic::Ordering;

/// The inputs for rendering one `/metrics` response.
pub(super) struct Scrape<'a> {
    pub now: Instant,
    pub wall_ms: i64,
    pub facts: &'a Facts,
    pub file_system: &'a FileSystemFacts,
    pub metrics: &'a Metrics,
    pub shared: &'a Shared,
    pub traffic: &'a Traffic,
    pub syncs: &'a Histogram,
    pub loops: &'a crate::metrics::loops::Loops,
    pub log_queue: LogQueue,
    /// The node's current status, or the reason why the raft loop did not provide it.
    pub status: Result<&'a NodeStatus, Silence>,
    /// The most recently received status, which may be stale.
    pub last: Option<&'a NodeStatus>,
    /// The checks that `/readyz` reports at this moment.
    pub readiness: Vec<health::Check>,
    pub groups: &'a GroupReport,
    pub keys: Option<KeyReport>,
    pub machine: Option<quorate_replica::replica::MachineReport>,
    pub details: &'a Details,
    pub snapshot_failures: &'a SnapshotFailures,
    /// The log's disk usage, if known.
    pub files: Option<LogFiles>,
}

/// Expands to the exported name of a metric in Kafka's `raft-metrics` group.
macro_rules! kafka {
    ($name:literal) => {
        concat!("kafka_server_raftmetrics_", $name)
    };
}

impl Scrape<'_> {
    /// Renders all metrics in the Prometheus text format.
    pub(super) fn text(&self) -> String {
        let mut page = Exposition::default();
        self.write_process(&mut page);
        self.write_health(&mut page);
        self.write_problems(&mut page);
        self.write_security(&mut page);
        if let Some(status) = self.last {
            write_state(&mut page, status);
            write_snapshot_failures(&mut page, self.snapshot_failures);
            write_replicas(&mut page, status);
            super::quorum_metrics::write(&mut page, status, self.details);
            write_groups(&mut page, self.groups);
            write_keys(&mut page, self.keys.unwrap_or_default());
            super::machine::write(&mut page, self.machine.unwrap_or_default());
        }
        write_kafka_sensors(&mut page, self.now, self.metrics);
        write_channel(&mut page, self.traffic);
        write_commits(&mut page, &self.metrics.commits);
        write_replication(&mut page, &self.metrics.replication);
        write_raft(&mut page, &self.metrics.raft);
        write_log(&mut page, &self.metrics.log, self.syncs);
        write_file_system(&mut page, self.file_system);
        if let Some(files) = self.files {
            write_log_files(&mut page, files);
        }
        super::loop_metrics::write(&mut page, &self.loops.statuses(self.now));
        self.write_queues(&mut page);
        self.write_connections(&mut page);
        page.into_text()
    }

    fn write_process(&self, page: &mut Exposition) {
        let facts = self.facts;
        page.family(
            "quorate_build_info",
            Kind::Gauge,
            "Always 1. The labels are the version of this build, and its commit if that is known.",
        );
        page.sample(
            "quorate_build_info",
            &[
                ("version", env!("CARGO_PKG_VERSION")),
                ("commit", crate::version::COMMIT),
            ],
            1,
        );
        page.family(
            "quorate_node_info",
            Kind::Gauge,
            "Always 1. The labels identify this node.",
        );
        let labels = [
            ("node_id", &*facts.node_id.to_string()),
            ("cluster_id", &*facts.cluster_id),
            ("directory_id", &*facts.directory_id),
        ];
        page.sample("quorate_node_info", &labels, 1);
        let help = "Start time of the process, in seconds since 1970.";
        let started = facts.started_ms as f64 / 1000.0;
        page.one("process_start_time_seconds", Kind::Gauge, help, started);
        if let Some(process) = Process::read() {
            let help = "CPU time used, in seconds.";
            page.one(
                "process_cpu_seconds_total",
                Kind::Counter,
                help,
                process.cpu_s,
            );
            let help = "Memory in use (resident set).";
            page.one(
                "process_resident_memory_bytes",
                Kind::Gauge,
                help,
                process.resident_bytes,
            );
            page.one(
                "process_open_fds",
                Kind::Gauge,
                "Open file descriptors.",
                process.open_fds,
            );
        }
        let help = "Log lines dropped because standard error was too slow.";
        let dropped = self.log_queue.dropped;
        page.one(
            "quorate_logging_dropped_lines_total",
            Kind::Counter,
            help,
            dropped,
        );
    }

    fn write_health(&self, page: &mut Exposition) {
        let live = health::liveness(self.now, self.status.err());
        let help = "1 if /livez answers 200.";
        page.one("quorate_live", Kind::Gauge, help, u8::from(live.ok));
        let help = "1 if /readyz answers 200.";
        let ready = self.readiness.iter().all(|check| check.ok);
        page.one("quorate_ready", Kind::Gauge, help, u8::from(ready));
        page.family(
            "quorate_ready_check",
            Kind::Gauge,
            "1 for each check of /readyz that passes.",
        );
        for check in &self.readiness {
            page.sample(
                "quorate_ready_check",
                &[("check", check.name)],
                u8::from(check.ok),
            );
        }
    }

    fn write_problems(&self, page: &mut Exposition) {
        let name = "quorate_problem";
        let help = "1 for each problem of the quorum that this node notices. The labels name its \
                    kind and the affected node.";
        page.family(name, Kind::Gauge, help);
        if let Some(problem) = super::loop_metrics::problems(self.loops, self.facts.node_id).pop() {
            let id = problem.node_id.to_string();
            page.sample(name, &[("kind", &problem.kind), ("node", &id)], 1);
        }
        let mut told = Vec::new();
        for problem in self.shared.problems.current(self.now) {
            let labels = (problem.kind, problem.id);
            // A node can be listed at several addresses, but label sets must be unique.
            if !told.contains(&labels) {
                let id = problem.id.to_string();
                page.sample(name, &[("kind", problem.kind.name()), ("node", &*id)], 1);
                told.push(labels);
            }
        }
    }

    fn write_security(&self, page: &mut Exposition) {
        let name = "quorate_certificate_days";
        let help = "Days until the certificate of a listener, or a CA that it relies on, expires.";
        page.family(name, Kind::Gauge, help);
        let guard = self.shared.guard.as_ref();
        for (listener, days) in guard.iter().flat_map(|guard| guard.days_left(self.wall_ms)) {
            page.sample(name, &[("listener", &*listener)], days);
        }
        let (requests, logins) = guard.map_or((0, 0), |guard| guard.denials());
        let help = "Requests that were refused because their user lacks a permission.";
        page.one(
            "quorate_requests_denied_total",
            Kind::Counter,
            help,
            requests,
        );
        let help = "Connections that were closed because their login failed or was missing.";
        page.one("quorate_logins_failed_total", Kind::Counter, help, logins);
    }

    fn write_queues(&self, page: &mut Exposition) {
        let raft = &self.metrics.raft;
        let background = &self.shared.background;
        let pending = |counter: &std::sync::atomic::AtomicI64| counter.load(Ordering::Relaxed);
        page.family(
            "quorate_queue_depth",
            Kind::Gauge,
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
            ("log_lines", self.log_queue.waiting),
        ] {
            page.sample("quorate_queue_depth", &[("queue", queue)], depth);
        }
        if let Some(free) = background.free_bytes() {
            let help = "Free bytes on the disk of the log.";
            page.one("quorate_disk_free_bytes", Kind::Gauge, help, free);
        }
        let help = "Bytes appended, but not flushed yet.";
        page.one(
            "quorate_unflushed_bytes",
            Kind::Gauge,
            help,
            raft.unflushed_bytes.get(),
        );
    }

    fn write_connections(&self, page: &mut Exposition) {
        type Value = fn(&SetMetrics) -> i64;
        let families: [(&str, Kind, &str, Value); 8] = [
            ("open", Kind::Gauge, "Open connections.", |set| {
                set.open.get()
            }),
            (
                "in_flight_bytes",
                Kind::Gauge,
                "Bytes of requests that have no response yet.",
                |set| set.in_flight_bytes.get(),
            ),
            (
                "accepted_total",
                Kind::Counter,
                "Connections accepted.",
                |set| count_of(set.accepted.get()),
            ),
            (
                "refused_total",
                Kind::Counter,
                "Connections refused because too many were open.",
                |set| count_of(set.refused.get()),
            ),
            (
                "broken_total",
                Kind::Counter,
                "Connections closed because they sent an invalid request.",
                |set| count_of(set.broken.get()),
            ),
            (
                "idle_closed_total",
                Kind::Counter,
                "Connections closed because they were idle.",
                |set| count_of(set.idle_closed.get()),
            ),
            (
                "late_closed_total",
                Kind::Counter,
                "Connections closed because a request took too long to arrive.",
                |set| count_of(set.late_closed.get()),
            ),
            (
                "shed_total",
                Kind::Counter,
                "Connections closed because memory was short and they did not read or finish a \
                 request.",
                |set| count_of(set.shed.get()),
            ),
        ];
        let name = "quorate_connections_answer_bytes";
        page.family(
            name,
            Kind::Gauge,
            "Bytes of responses that clients have not read yet.",
        );
        let clients = &self.metrics.clients[0];
        for (listener, set) in [
            ("controller", &self.metrics.controllers),
            ("client", clients),
        ] {
            page.sample(name, &[("listener", listener)], set.answer_bytes.get());
        }
        for (name, kind, help, value) in families {
            let name = format!("quorate_connections_{name}");
            page.family(&name, kind, help);
            let labels = [("listener", "controller"), ("loop", "raft")];
            page.sample(&name, &labels, value(&self.metrics.controllers));
            for (index, set) in self.metrics.clients.iter().enumerate() {
                let own_loop = self.facts.client_loops > 0;
                let served_by = if own_loop {
                    format!("client-{index}")
                } else {
                    "raft".to_owned()
                };
                let labels = [("listener", "client"), ("loop", &*served_by)];
                page.sample(&name, &labels, value(set));
            }
        }
    }
}

fn count_of(total: u64) -> i64 {
    i64::try_from(total).unwrap_or(i64::MAX)
}

/// Returns Kafka's name for the node's state. A non-voting follower is an observer. There is no
/// separate state for having voted, because `current-vote` reports that.
fn state_name(status: &NodeStatus) -> &'static str {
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

fn write_state(page: &mut Exposition, status: &NodeStatus) {
    let name = kafka!("current_state");
    page.family(name, Kind::Gauge, "The state of this node, as a label.");
    page.sample(name, &[("current_state", state_name(status))], 1);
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
            i64::from(vote_of(status)),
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
        page.one(name, Kind::Gauge, help, value);
    }
    write_log_size(page, status);
    write_snapshot(page, status);
    let help = "1 if the disk has no space for the next segment, snapshot or small file.";
    let is_full = u8::from(status.is_disk_full);
    page.one("quorate_disk_full", Kind::Gauge, help, is_full);
    if let Some(offset) = status.leader_high_watermark {
        let help = "High watermark of the leader, as in its last response to this follower.";
        page.one("quorate_leader_high_watermark", Kind::Gauge, help, offset);
    }
    let help = "1 if this follower pipelines its Fetches (fetch.pipeline.depth).";
    let is_pipelining = u8::from(status.is_pipelining);
    page.one("quorate_fetch_pipelined", Kind::Gauge, help, is_pipelining);
    if let Some((told_at, lag)) = status.lag {
        let help = "Log end of the leader, committed or not, as in its last response to this \
                    observer.";
        let end = lag.leader_end;
        page.one("quorate_leader_log_end_offset", Kind::Gauge, help, end);
        if let Some(ms_ago) = lag.caught_up_ms_ago {
            let help = "Time since this observer last had all records of its leader.";
            let seconds = (ms_ago + status.at.ms_since(told_at)) as f64 / 1000.0;
            let name = "quorate_observer_caught_up_seconds";
            page.one(name, Kind::Gauge, help, seconds);
        }
    }
}

/// Returns the id of the candidate that the node voted for, or -1. A leader has voted for itself.
fn vote_of(status: &NodeStatus) -> i32 {
    let own = status
        .leader
        .leader_id
        .filter(|_| status.role == Role::Leader);
    own.or(status.voted).unwrap_or(-1)
}

fn write_replicas(page: &mut Exposition, status: &NodeStatus) {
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
        page.family(name, Kind::Gauge, help);
        for (replica, kind) in &all {
            let id = replica.replica.id.to_string();
            if let Some(value) = value(replica) {
                page.sample(name, &[("replica", &*id), ("kind", kind)], value);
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
        page.one(name, Kind::Gauge, help, value);
    }
}

fn write_commits(page: &mut Exposition, commits: &CommitStages) {
    let name = "quorate_commit_seconds";
    let help = "Time from the append of a batch to its commit, at the leader.";
    page.family(name, Kind::Histogram, help);
    page.histogram(name, &[], &SECONDS, &commits.commit);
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
    write_stages(page, name, help, &stages);
    let help = "Commits that took longer than commit.slow.ms.";
    page.one(
        "quorate_slow_commits_total",
        Kind::Counter,
        help,
        commits.slow.get(),
    );
}

fn write_stages(page: &mut Exposition, name: &str, help: &str, stages: &[(&str, &Histogram)]) {
    page.family(name, Kind::Histogram, help);
    for (stage, histogram) in stages {
        page.histogram(name, &[("stage", stage)], &SECONDS, histogram);
    }
}

fn write_replication(page: &mut Exposition, replication: &ReplicationStages) {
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
    write_stages(page, name, help, &stages);
}

fn write_raft(page: &mut Exposition, raft: &RaftMetrics) {
    let name = "quorate_state_changes_total";
    let help = "Changes of state, by new state and reason. Elections are the changes to \
                prospective.";
    page.family(name, Kind::Counter, help);
    for (state, counters) in ROLES.iter().zip(&raft.transitions) {
        page.named_counters(name, &[("state", state)], "reason", counters);
    }
    let name = "quorate_refused_requests_total";
    page.family(
        name,
        Kind::Counter,
        "Requests that got an error response, by error.",
    );
    for (error, count) in raft.refusals.read() {
        let code = error.0.to_string();
        page.sample(name, &[("error", error.name()), ("code", &code)], count);
    }
    for (name, help, counter) in [
        (
            "quorate_appended_batches_total",
            "Batches appended as leader.",
            &raft.append_batches,
        ),
        (
            "quorate_appended_records_total",
            "Records appended as leader.",
            &raft.append_records,
        ),
        (
            "quorate_appended_bytes_total",
            "Bytes of batches appended as leader.",
            &raft.append_bytes,
        ),
        (
            "quorate_fetched_records_total",
            "Records fetched from a leader.",
            &raft.fetch_records,
        ),
        (
            "quorate_conflicts_total",
            "Messages that conflict with the state of this node. Any value above 0 needs \
             attention: see docs/monitoring.md.",
            &raft.conflicts,
        ),
        (
            "quorate_log_read_faults_total",
            "Reads of the log that found damage on this node's disk.",
            &raft.read_faults,
        ),
        (
            "quorate_log_truncations_total",
            "Truncations of the log because it diverged from the leader's log.",
            &raft.truncations,
        ),
        (
            "quorate_loop_turns_total",
            "Iterations of the raft loop.",
            &raft.turns,
        ),
        (
            "quorate_ring_enters_total",
            "System calls made by the raft loop's I/O engine.",
            &raft.ring.enters,
        ),
        (
            "quorate_ring_submissions_total",
            "Operations that the raft loop submitted to the kernel.",
            &raft.ring.submissions,
        ),
        (
            "quorate_ring_completions_total",
            "Operations of the raft loop that completed.",
            &raft.ring.completions,
        ),
        (
            "quorate_ring_wakes_total",
            "Waits of the raft loop that another thread interrupted.",
            &raft.ring.wakes,
        ),
        (
            "quorate_ring_overflows_total",
            "Iterations in which the raft loop's completion queue was too small.",
            &raft.ring.overflows,
        ),
    ] {
        page.one(name, Kind::Counter, help, counter.get());
    }
}
