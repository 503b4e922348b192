//! The instrumentation of the raft loop.
//!
//! The loop owns an [`Observer`] and notifies it of requests, appends, flushes, commits and role
//! changes. The observer updates the metrics, logs rate-limited warnings, reports problems, and
//! answers the admin listener's status requests. It never influences the protocol, and is unrelated
//! to the non-voting replicas that KRaft calls observers.
//!
//! Appends are accumulated and published once per iteration, so each batch costs only a few
//! additions.

mod disk_problems;
mod limits;
mod uncounted;

use crate::admin::STATUS_CACHE_TTL_MS;
use crate::admin::inquiry::{Change, LeaderQuorumView, NodeStatus, Respondent, StatusDetails};
use crate::admin::reader_metrics::ReaderMetrics;
use crate::latency::{
    LatencyReport, LatencySampler, SlowPart, SlowPartLog, StatusPage, VoterMeasurements,
};
use crate::metrics::{CommitTrace, Metrics, ReplicationTrace, refusal_of};
use disk_problems::DiskProblemReporter;
use limits::LimitWarnings;
use quorate_net::connection_set::Origin;
use quorate_raft::{ErrorCode, Instant, NodeId, Offset, Raft, Role};
use quorate_replica::Now;
use quorate_replica::client_service::ReaderStats;
use quorate_replica::replica::{HealthMonitor, Replica};
use quorate_storage::{LogDone, LogEvent, ReadError, StampedBatch};
use quorate_wire::problems::Problems;
use quorate_wire::problems::throttle::Throttle;
use quorate_wire::{ApiRequest, ApiResponse};
use std::sync::Arc;
use std::time::Duration;
use uncounted::WipedVoterReporter;

/// The rate limit for logging conflicting messages, which an untrusted peer on a controller
/// listener can send without limit.
const CONFLICT_LOG_LIMIT: Throttle = Throttle::new(10, 10_000);

/// The rate limit for logging read errors, because readers keep retrying damaged records.
const READ_ERROR_LOG_LIMIT: Throttle = Throttle::new(10, 10_000);

/// Turns the raft loop's events into metrics, warnings and status reports.
pub struct Observer {
    metrics: Arc<Metrics>,
    commit_tracker: CommitTrace,
    replication_tracker: ReplicationTrace,
    reader_metrics: Arc<ReaderMetrics>,
    status_responder: Respondent,
    iteration_appends: IterationAppendTotals,
    /// The time at which this replica started its current election. Cleared once a leader is known.
    election_started_at: Option<Instant>,
    last_transition: Change,
    health_tracker: HealthMonitor,
    conflict_log_throttle: Throttle,
    limit_warnings: LimitWarnings,
    read_error_log_throttle: Throttle,
    disk_problem_reporter: DiskProblemReporter,
    wiped_voter_reporter: WipedVoterReporter,
    problems: Problems,
    disk_free_bytes: Option<u64>,
    /// The time until which the admin listener may read gauges without a new status request.
    keep_gauges_fresh_until: Instant,
    next_gauge_update_at: Instant,
    leader_quorum_view: Option<LeaderQuorumView>,
    latency_sampler: LatencySampler,
    slow_part_log: SlowPartLog,
    status_page: Option<StatusPage>,
    unflushed_bytes_max: usize,
}

/// The totals of the appends in the current loop iteration.
#[derive(Default)]
struct IterationAppendTotals {
    batches: u64,
    bytes: u64,
    records: u64,
    fetched_records: u64,
    end_offset: Offset,
    /// The arrival time of the oldest Produce request in this iteration.
    oldest_request_at: Option<Instant>,
}

impl Observer {
    /// Creates an observer that writes to `metrics` and answers status requests through
    /// `status_responder`. Commits slower than `commit_slow_ms` are logged, unless it is 0.
    #[must_use]
    pub fn start(
        metrics: Arc<Metrics>,
        status_responder: Respondent,
        commit_slow_ms: u64,
        problems: Problems,
    ) -> Self {
        let slow = Some(Duration::from_millis(commit_slow_ms)).filter(|slow| !slow.is_zero());
        Self {
            commit_tracker: CommitTrace::new(Arc::clone(&metrics.commits), slow),
            replication_tracker: ReplicationTrace::new(Arc::clone(&metrics.replication)),
            metrics,
            reader_metrics: Arc::default(),
            status_responder,
            iteration_appends: IterationAppendTotals::default(),
            election_started_at: None,
            last_transition: Change {
                wall_ms: 0,
                reason: "starting",
            },
            health_tracker: HealthMonitor::default(),
            conflict_log_throttle: CONFLICT_LOG_LIMIT,
            limit_warnings: LimitWarnings::default(),
            wiped_voter_reporter: WipedVoterReporter::new(problems.clone()),
            disk_problem_reporter: DiskProblemReporter::new(problems.clone()),
            problems,
            disk_free_bytes: None,
            keep_gauges_fresh_until: Instant(0),
            next_gauge_update_at: Instant(0),
            leader_quorum_view: None,
            latency_sampler: LatencySampler::default(),
            slow_part_log: SlowPartLog::new(),
            status_page: None,
            unflushed_bytes_max: 0,
            read_error_log_throttle: READ_ERROR_LOG_LIMIT,
        }
    }

    /// Records the queueing time of a Produce request that is about to be served. Ignores other
    /// requests.
    pub fn on_request(&mut self, now: Instant, origin: Origin, request: &ApiRequest) {
        if matches!(request, ApiRequest::Produce(_)) {
            let waited = now.0.saturating_sub(origin.received.0);
            self.metrics.commits.queue.record(waited);
            let oldest = self
                .iteration_appends
                .oldest_request_at
                .get_or_insert(origin.received);
            *oldest = (*oldest).min(origin.received);
        }
    }

    /// Counts a batch that is being passed to the log writer.
    pub fn on_append(&mut self, role: Role, batch: &StampedBatch) {
        let records = batch.end_offset.0 - batch.base_offset.0;
        let records = records.unsigned_abs();
        if role == Role::Leader {
            self.iteration_appends.batches += 1;
            self.iteration_appends.bytes += batch.bytes.len() as u64;
            self.iteration_appends.records += records;
        } else {
            self.iteration_appends.fetched_records += records;
        }
        self.iteration_appends.end_offset = batch.end_offset;
    }

    /// Records the timing of a completed flush. Must be called before the replica receives the
    /// event.
    pub fn on_log(&mut self, done: &LogDone) {
        if let (LogEvent::Flushed(flushed), Some(times)) = (&done.event, done.times) {
            self.commit_tracker.on_flushed(flushed.end_offset, times);
            self.replication_tracker
                .on_flushed(flushed.end_offset, times);
        }
    }

    /// Counts a log truncation and discards the latency traces in progress.
    pub fn on_truncate(&mut self) {
        self.metrics.raft.truncations.add(1);
        self.commit_tracker.clear();
        self.replication_tracker.clear();
    }

    /// Records the commit latencies after the high watermark has advanced.
    pub fn on_committed(&mut self, now: Instant, high_watermark: Offset) {
        self.commit_tracker.on_committed(now, high_watermark);
    }

    /// Records a Raft state transition, and the election latency once a leader is known.
    pub fn on_became(
        &mut self,
        now: Now,
        role: Role,
        leader_id: Option<NodeId>,
        reason: &'static str,
    ) {
        let raft = &self.metrics.raft;
        raft.transitions[role_index(role)].count(reason);
        self.last_transition = Change {
            wall_ms: now.wall_ms,
            reason,
        };
        if role != Role::Leader {
            self.commit_tracker.clear();
            self.latency_sampler = LatencySampler::default();
        }
        match (role, leader_id) {
            (Role::Prospective | Role::Candidate, _) => {
                self.election_started_at.get_or_insert(now.instant);
            }
            (Role::Leader, _) | (Role::Follower, Some(_)) => {
                if let Some(since) = self.election_started_at.take() {
                    let took = now.instant.0.saturating_sub(since.0);
                    raft.elections.record(now.instant, took, 1);
                }
            }
            _ => {}
        }
    }

    /// Counts and logs a message that conflicts with this node's state.
    pub fn on_conflict(&mut self, now: Instant, what: &'static str, from: Option<NodeId>) {
        self.metrics.raft.conflicts.add(1);
        if let Some(suppressed) = self.conflict_log_throttle.admit(now) {
            let words = "a message conflicts with the state of this node. See \
                         quorate_conflicts_total in docs/monitoring.md";
            tracing::error!(what, ?from, suppressed, "{words}");
        }
    }

    /// Counts and logs a read that found the log damaged.
    pub fn on_read_fault(&mut self, now: Instant, error: &ReadError) {
        self.metrics.raft.read_faults.add(1);
        if let Some(suppressed) = self.read_error_log_throttle.admit(now) {
            tracing::error!(
                %error,
                suppressed,
                "the log is damaged. The node withholds the damaged records, serves all others, \
                 and repairs the damaged ones from another voter. If this error recurs, replace \
                 the disk"
            );
        }
    }

    /// Counts the error code of a response, unless it is `NONE`.
    pub fn on_refusal(&self, error: ErrorCode) {
        self.metrics.raft.refusals.count(error);
    }

    /// Counts the first error in an outgoing response, if there is one.
    pub fn on_answer(&self, response: &ApiResponse) {
        self.metrics.raft.refusals.count(refusal_of(response));
    }

    /// Records the delays of the readers that were served since the last call.
    #[inline]
    pub fn record_reader_delays(&self, readers: &mut ReaderStats) {
        readers.report_waits(|wait_ns| self.reader_metrics.delay.record(wait_ns));
    }

    /// Publishes the number of readers and the bytes that were sent to them.
    pub fn publish_readers(&self, readers: &ReaderStats) {
        self.reader_metrics.count.set_size(readers.reader_count());
        self.reader_metrics.sent_bytes.set(readers.sent_bytes());
        let counters = self.reader_metrics.requests.iter();
        (counters.zip(readers.read_counts())).for_each(|(counter, count)| counter.set(count));
    }

    /// Finishes a full iteration by publishing its metrics and checking for problems. The iteration
    /// started at `now` and had handed off all its responses at `worked`.
    pub fn on_worked(&mut self, now: Instant, worked: Instant, replica: &Replica) {
        self.finish_fast_path_iteration(now, worked, replica);
        self.limit_warnings.warn_if_due(worked, replica);
        self.disk_problem_reporter
            .report_if_due(worked, replica, self.disk_free_bytes);
        self.wiped_voter_reporter
            .report_if_due(worked, replica.raft());
    }

    /// Publishes the metrics of an iteration that only moved records. Unlike [`Self::on_worked`],
    /// does not check for problems.
    #[inline(always)]
    pub fn finish_fast_path_iteration(&mut self, now: Instant, worked: Instant, replica: &Replica) {
        self.publish_append_metrics(now, replica.raft());
        if let Some(slow) = self.commit_tracker.on_answered(worked) {
            tracing::warn!(
                end_offset = slow.end.0,
                total_ms = slow.total_ms,
                stage = slow.stage,
                stage_ms = slow.stage_ms,
                suppressed = slow.untold,
                "a commit was slow"
            );
        }
        self.health_tracker.sample_progress(now, replica);
        let raft = &self.metrics.raft;
        let core = replica.raft();
        self.latency_sampler
            .on_offsets_advanced(now, core.high_watermark(), |id| {
                core.voter_flushed_offset(id)
            });
        raft.turns.add(1);
        raft.high_watermark
            .set(core.high_watermark().map_or(-1, |offset| offset.0));
        raft.log_end.set(core.log_end_offset().0);
        raft.unflushed_bytes.set_size(replica.unflushed_bytes());
        raft.idle_since.set(worked.0.max(1));
    }

    /// Logs the changes among the quorum's slow parts.
    pub fn on_slow_parts(&mut self, now: Instant, parts: &[quorate_raft::SlowPart]) {
        self.slow_part_log.update(now, parts);
    }

    /// Sets the free space on the log's disk, or `None` if it is unknown.
    pub fn know_disk_free(&mut self, bytes: Option<u64>) {
        self.disk_free_bytes = bytes;
    }

    fn publish_append_metrics(&mut self, now: Instant, core: &Raft) {
        let appends = std::mem::take(&mut self.iteration_appends);
        let raft = &self.metrics.raft;
        if appends.batches > 0 {
            let received = appends.oldest_request_at.unwrap_or(now);
            self.commit_tracker
                .on_appended(now, appends.end_offset, appends.batches, received);
            if core.role() == Role::Leader {
                self.latency_sampler
                    .on_append(now, received, appends.end_offset, voter_ids(core));
            }
            raft.appended.record(now, appends.records, 1);
            raft.append_batches.add(appends.batches);
            raft.append_bytes.add(appends.bytes);
            raft.append_records.add(appends.records);
        }
        if appends.fetched_records > 0 {
            self.replication_tracker
                .on_appended(now, appends.end_offset);
            raft.fetched.record(now, appends.fetched_records, 1);
            raft.fetch_records.add(appends.fetched_records);
        }
    }

    /// Publishes the cluster id that the node has adopted from its quorum.
    pub fn on_cluster_id(&self, id: &str) {
        self.status_responder.set_cluster_id(id);
    }

    /// Records the idle period that ends at `now`, when the loop returns from the kernel.
    pub fn on_idle_ended(&self, idle_since: Instant, now: Instant) {
        const NOT_IDLE: u64 = 0;
        let raft = &self.metrics.raft;
        raft.idle_since.set(NOT_IDLE);
        let (idle_ns, periods) = (now.0.saturating_sub(idle_since.0), 1);
        raft.idle.record(now, idle_ns, periods);
    }

    /// Returns the metrics, so that the loop can publish the values of its other components.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Returns whether this iteration should update the gauges. That is always the case shortly
    /// after a status request, and otherwise every 20 ms.
    pub fn wants_gauges(&mut self, now: Instant) -> bool {
        if self.status_responder.is_asked() {
            self.keep_gauges_fresh_until = now.plus_ms(2 * STATUS_CACHE_TTL_MS);
        }
        let is_due = now < self.keep_gauges_fresh_until || now >= self.next_gauge_update_at;
        if is_due {
            self.next_gauge_update_at = now.plus_ms(STATUS_CACHE_TTL_MS);
        }
        is_due
    }

    /// Returns whether the status page has requested the leader's view of the quorum since the last
    /// call.
    #[must_use]
    pub fn take_leader_view_request(&self) -> bool {
        self.status_responder.take_leader_view_request()
    }

    /// Stores the leader's DescribeQuorum response for the status page.
    pub fn on_leader_quorum_view(&mut self, now: Instant, response: Option<ApiResponse>) {
        if let Some(ApiResponse::DescribeQuorum(response)) = response
            && let Some(view) = response.partition_with_leader()
        {
            self.leader_quorum_view = Some((now, Arc::new(view.clone())));
        }
    }

    /// Sets the address of this node's status page, to which other nodes link while it leads.
    #[must_use]
    pub fn with_status_page(self, status_page: Option<StatusPage>) -> Self {
        Self {
            status_page,
            ..self
        }
    }

    /// Sets the value of `log.unflushed.max.bytes`, which the metrics report.
    #[must_use]
    pub fn with_unflushed_bytes_max(mut self, bytes: usize) -> Self {
        self.unflushed_bytes_max = bytes;
        self
    }

    /// Explains the commit latency, given the round trip to each follower. Returns `None` unless
    /// this node leads.
    pub fn latency_report(
        &self,
        now: Instant,
        raft: &Raft,
        round_trip_us: impl Fn(NodeId) -> Option<u64>,
    ) -> Option<LatencyReport> {
        let measurements = |id| VoterMeasurements {
            speed: raft.voter_speed(id),
            probe_round_trip_us: raft.voter_round_trip_us(raft.node_id(), id),
            fetch_round_trip_us: round_trip_us(id),
        };
        (raft.role() == Role::Leader).then(|| LatencyReport {
            commit_latency: self.latency_sampler.commit_latency_breakdown(
                now,
                raft.node_id(),
                voter_ids(raft),
                measurements,
            ),
            slow_parts: raft.slow_parts().iter().map(SlowPart::new).collect(),
            leader_page: self.status_page.clone(),
        })
    }

    /// Sends the node's status to the admin listener if a request is pending.
    pub fn maybe_answer_with(
        &mut self,
        now: Now,
        replica: &Replica,
        is_stopping: bool,
        round_trip_us: impl Fn(NodeId) -> Option<u64>,
    ) {
        if !self.status_responder.is_asked() {
            return;
        }
        let raft = replica.raft();
        let following = raft.following().filter(|_| !raft.is_refused());
        let hears_leader = raft.standing(now.instant).has_leader()
            && following.is_some_and(|leader| leader.fetch_deadline >= now.instant);
        let record = raft.voters_record();
        let reassignment = record.and_then(|record| record.reassignment.as_ref());
        let targets = reassignment.iter().flat_map(|known| &known.target);
        let status = NodeStatus {
            at: now.instant,
            wall_ms: now.wall_ms,
            role: raft.role(),
            is_voter: raft.is_voter(),
            epoch: raft.epoch(),
            voted: raft.voted(),
            leader: raft.leader_for_clients(),
            high_watermark: raft.high_watermark(),
            log_start: raft.log_start_offset(),
            log_end: raft.log_end_offset(),
            log_size: replica.log_size(),
            keeping: replica.log_keeping(),
            is_disk_full: replica.is_disk_full(),
            last_epoch: raft.last_epoch(),
            flushed: raft.flushed_offset(),
            leader_high_watermark: following.and_then(|leader| leader.leader_high_watermark),
            lag: following.and_then(|leader| leader.lag),
            hears_leader,
            is_pipelining: following.is_some_and(|leader| leader.is_pipelining),
            caught_up_at: self.health_tracker.caught_up_at,
            has_majority: raft.leads_for_sure(now.instant),
            disk_stalled_since: self.health_tracker.unflushed_since,
            is_stopping,
            voters: raft.voters_with_current_addresses(),
            targets: targets.map(|key| key.id).collect(),
            quorum: raft.describe(now.instant),
            changed: self.last_transition,
        };
        let snapshot_failures = replica.snapshot_failures().clone();
        let consumer_groups = replica.consumer_group_report(now.wall_ms);
        let latency = self.latency_report(now.instant, raft, round_trip_us);
        self.status_responder.send_status_with_details(
            status,
            StatusDetails {
                key_index: replica.key_index_stats(),
                state_machine: replica.state_machine_report(),
                awaits_promotion: raft.awaits_promotion(now.instant),
                is_storing_history_id: raft.is_storing_history_id(),
                voters_with_wrong_directory: raft.voters_with_wrong_directory(now.instant).count(),
                is_majority_disk_full: raft.is_majority_out_of_disk_space(),
                election_wait_reason: replica.election_blocked_reason(now.instant),
                lost_majority: replica.diagnose_lost_majority(now.instant, &self.problems),
                unflushed_bytes_max: self.unflushed_bytes_max,
                snapshot_failures,
                consumer_groups,
                readers: Arc::clone(&self.reader_metrics),
                latency,
                slow_parts: raft.slow_parts().iter().map(SlowPart::new).collect(),
                leader_quorum_view: self.leader_quorum_view.clone(),
            },
        );
    }
}

fn voter_ids(raft: &Raft) -> impl Iterator<Item = NodeId> + Clone {
    raft.voters().voters().iter().map(|voter| voter.key.id)
}

/// Returns the index of `role` in `metrics::ROLES`.
fn role_index(role: Role) -> usize {
    match role {
        Role::Unattached => 0,
        Role::Prospective => 1,
        Role::Candidate => 2,
        Role::Leader => 3,
        Role::Follower => 4,
        Role::Resigned => 5,
    }
}
