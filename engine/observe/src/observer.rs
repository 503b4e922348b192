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
mod uncounted;

use crate::admin::STATUS_CACHE_MS;
use crate::admin::inquiry::{Change, Details, LeaderView, NodeStatus, Respondent};
use crate::latency::{LatencyReport, Sampler, StatusPage};
use crate::metrics::{CommitTrace, Metrics, ReplicationTrace, refusal_of};
use disk_problems::DiskProblems;
use quorate_net::connection_set::Origin;
use quorate_problems::Problems;
use quorate_problems::throttle::Throttle;
use quorate_raft::{ErrorCode, Instant, NodeId, Offset, Raft, Role};
use quorate_replica::Now;
use quorate_replica::replica::{LogSize, QuotaLevel, Replica, Vitals};
use quorate_storage::{LogDone, LogEvent, ReadError, StampedBatch};
use quorate_wire::{ApiRequest, ApiResponse};
use std::sync::Arc;
use std::time::Duration;
use uncounted::UncountedVoters;

/// The rate limit for logging conflicting messages, which an untrusted peer on a controller
/// listener can send without limit.
const CONFLICT_LOG_LIMIT: Throttle = Throttle::new(10, 10_000);

/// The rate limit for logging read errors, because readers keep retrying damaged records.
const READ_ERROR_LOG_LIMIT: Throttle = Throttle::new(10, 10_000);

/// Turns the raft loop's events into metrics, warnings and status reports.
pub struct Observer {
    metrics: Arc<Metrics>,
    trace: CommitTrace,
    replication: ReplicationTrace,
    respondent: Respondent,
    appends: IterationAppends,
    /// The time at which this replica started its current election. Cleared once a leader is known.
    election_since: Option<Instant>,
    changed: Change,
    vitals: Vitals,
    conflict_lines: Throttle,
    quota_level: QuotaLevel,
    read_fault_lines: Throttle,
    disks: DiskProblems,
    uncounted: UncountedVoters,
    problems: Problems,
    disk_free: Option<u64>,
    /// The time until which the admin listener may read gauges without a new status request.
    read_until: Instant,
    gauges_at: Instant,
    leader_view: Option<LeaderView>,
    latency: Sampler,
    page: Option<StatusPage>,
    unflushed_bytes_max: usize,
}

/// The totals of the appends in the current loop iteration.
#[derive(Default)]
struct IterationAppends {
    batches: u64,
    bytes: u64,
    records: u64,
    fetched: u64,
    end: Offset,
    /// The arrival time of the oldest Produce request in this iteration.
    oldest_request_at: Option<Instant>,
}

impl Observer {
    /// Creates an observer that writes to `metrics` and answers status requests through
    /// `respondent`. Commits slower than `commit_slow_ms` are logged, unless it is 0.
    #[must_use]
    #[doc(hidden)]
    pub fn start(
        metrics: Arc<Metrics>,
        respondent: Respondent,
        commit_slow_ms: u64,
        problems: Problems,
    ) -> Self {
        let slow = Some(Duration::from_millis(commit_slow_ms)).filter(|slow| !slow.is_zero());
        Self {
            trace: CommitTrace::new(Arc::clone(&metrics.commits), slow),
            replication: ReplicationTrace::new(Arc::clone(&metrics.replication)),
            metrics,
            respondent,
            appends: IterationAppends::default(),
            election_since: None,
            changed: Change {
                wall_ms: 0,
                reason: "starting",
            },
            vitals: Vitals::default(),
            conflict_lines: CONFLICT_LOG_LIMIT,
            quota_level: QuotaLevel::Ample,
            uncounted: UncountedVoters::new(problems.clone()),
            disks: DiskProblems::new(problems.clone()),
            problems,
            disk_free: None,
            read_until: Instant(0),
            gauges_at: Instant(0),
            leader_view: None,
            latency: Sampler::default(),
            page: None,
            unflushed_bytes_max: 0,
            read_fault_lines: READ_ERROR_LOG_LIMIT,
        }
    }

    /// Records the queueing time of a Produce request that is about to be served. Ignores other
    /// requests.
    pub fn on_request(&mut self, now: Instant, origin: Origin, request: &ApiRequest) {
        if let ApiRequest::Produce(_) = request {
            let waited = now.0.saturating_sub(origin.received.0);
            self.metrics.commits.queue.record(waited);
            let oldest = self
                .appends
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
            self.appends.batches += 1;
            self.appends.bytes += batch.bytes.len() as u64;
            self.appends.records += records;
        } else {
            self.appends.fetched += records;
        }
        self.appends.end = batch.end_offset;
    }

    /// Records the timing of a completed flush. Must be called before the replica receives the
    /// event.
    pub fn on_log(&mut self, done: &LogDone) {
        if let (LogEvent::Flushed(flushed), Some(times)) = (&done.event, done.times) {
            self.trace.on_flushed(flushed.end_offset, times);
            self.replication.on_flushed(flushed.end_offset, times);
        }
    }

    /// Counts a log truncation and discards the latency traces in progress.
    pub fn on_truncate(&mut self) {
        self.metrics.raft.truncations.add(1);
        self.trace.clear();
        self.replication.clear();
    }

    /// Records the commit latencies after the high watermark has advanced.
    pub fn on_committed(&mut self, now: Instant, high_watermark: Offset) {
        self.trace.on_committed(now, high_watermark);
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
        raft.transitions[index_of(role)].count(reason);
        self.changed = Change {
            wall_ms: now.wall_ms,
            reason,
        };
        if role != Role::Leader {
            self.trace.clear();
            self.latency = Sampler::default();
        }
        match (role, leader_id) {
            (Role::Prospective | Role::Candidate, _) => {
                self.election_since.get_or_insert(now.instant);
            }
            (Role::Leader, _) | (Role::Follower, Some(_)) => {
                if let Some(since) = self.election_since.take() {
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
        if let Some(suppressed) = self.conflict_lines.admit(now) {
            let words = "a message conflicts with the state of this node. See \
                         quorate_conflicts_total in docs/monitoring.md";
            tracing::error!(what, ?from, suppressed, "{words}");
        }
    }

    /// Counts and logs a read that found the log damaged.
    pub fn on_read_fault(&mut self, now: Instant, error: &ReadError) {
        self.metrics.raft.read_faults.add(1);
        if let Some(suppressed) = self.read_fault_lines.admit(now) {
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

    /// Finishes a full iteration by publishing its metrics and checking for problems. The iteration
    /// started at `now` and had handed off all its responses at `worked`.
    pub fn on_worked(&mut self, now: Instant, worked: Instant, replica: &Replica) {
        self.on_short_turn(now, worked, replica);
        self.watch_log_size(replica.log_size());
        self.disks.watch(worked, replica, self.disk_free);
        self.uncounted.watch(worked, replica.raft());
    }

    /// Publishes the metrics of an iteration that only moved records. Unlike [`Self::on_worked`],
    /// does not check for problems.
    #[doc(hidden)]
    #[inline(always)]
    pub fn on_short_turn(&mut self, now: Instant, worked: Instant, replica: &Replica) {
        self.count_appends(now, replica.raft());
        if let Some(slow) = self.trace.on_answered(worked) {
            tracing::warn!(
                end_offset = slow.end.0,
                total_ms = slow.total_ms,
                stage = slow.stage,
                stage_ms = slow.stage_ms,
                suppressed = slow.untold,
                "a commit was slow"
            );
        }
        self.vitals.watch(now, replica);
        let raft = &self.metrics.raft;
        let core = replica.raft();
        self.latency
            .on_progress(now, core.high_watermark(), |id| core.flushed_by(id));
        raft.turns.add(1);
        raft.high_watermark
            .set(core.high_watermark().map_or(-1, |offset| offset.0));
        raft.log_end.set(core.log_end_offset().0);
        raft.unflushed_bytes.set_size(replica.unflushed_bytes());
        raft.idle_since.set(worked.0.max(1));
    }

    /// Sets the free space on the log's disk, or `None` if it is unknown.
    pub fn know_disk_free(&mut self, bytes: Option<u64>) {
        self.disk_free = bytes;
    }

    /// Logs one warning when the log nears its quota, and another when it reaches it.
    fn watch_log_size(&mut self, size: LogSize) {
        let level = size.level();
        if level > self.quota_level {
            let words = match level {
                QuotaLevel::UsedUp => {
                    "the log has reached log.max.bytes: while this node leads, it rejects client \
                     appends. Raise log.max.bytes on all voters, then restart them one by one"
                }
                _ => {
                    "the log has nearly reached log.max.bytes. Raise log.max.bytes before appends \
                     are rejected"
                }
            };
            let bytes = size.bytes;
            let percent = size.percent();
            tracing::warn!(bytes, max_bytes = size.max, percent, "{words}");
        }
        self.quota_level = level;
    }

    fn count_appends(&mut self, now: Instant, core: &Raft) {
        let appends = std::mem::take(&mut self.appends);
        let raft = &self.metrics.raft;
        if appends.batches > 0 {
            let received = appends.oldest_request_at.unwrap_or(now);
            self.trace
                .on_appended(now, appends.end, appends.batches, received);
            if core.role() == Role::Leader {
                self.latency
                    .on_append(now, received, appends.end, voter_ids(core));
            }
            raft.appended.record(now, appends.records, 1);
            raft.append_batches.add(appends.batches);
            raft.append_bytes.add(appends.bytes);
            raft.append_records.add(appends.records);
        }
        if appends.fetched > 0 {
            self.replication.on_appended(now, appends.end);
            raft.fetched.record(now, appends.fetched, 1);
            raft.fetch_records.add(appends.fetched);
        }
    }

    /// Publishes the cluster id that the node has adopted from its quorum.
    #[doc(hidden)]
    pub fn on_cluster_id(&self, id: &str) {
        self.respondent.set_cluster_id(id);
    }

    #[cfg(feature = "released")]
    pub(crate) fn replace_problems(&mut self, problems: Problems) {
        self.uncounted = UncountedVoters::new(problems.clone());
        self.disks = DiskProblems::new(problems.clone());
        self.problems = problems;
    }

    /// Records the idle time from `worked` to `now`, when the loop returns from the kernel.
    pub fn on_returned(&self, worked: Instant, now: Instant) {
        let raft = &self.metrics.raft;
        raft.idle_since.set(0);
        raft.idle.record(now, now.0.saturating_sub(worked.0), 1);
    }

    /// Returns the metrics, so that the loop can publish the values of its other components.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Returns whether this iteration should update the gauges. That is always the case shortly
    /// after a status request, and otherwise every 20 ms.
    pub fn wants_gauges(&mut self, now: Instant) -> bool {
        if self.respondent.is_asked() {
            self.read_until = now.plus_ms(2 * STATUS_CACHE_MS);
        }
        let is_due = now < self.read_until || now >= self.gauges_at;
        if is_due {
            self.gauges_at = now.plus_ms(STATUS_CACHE_MS);
        }
        is_due
    }

    /// Returns whether the status page has requested the leader's view of the quorum since the last
    /// call.
    #[doc(hidden)]
    #[must_use]
    pub fn wants_leader_view(&self) -> bool {
        self.respondent.wants_leader_view()
    }

    /// Stores the leader's DescribeQuorum response for the status page.
    #[doc(hidden)]
    pub fn on_leader_view(&mut self, now: Instant, response: Option<ApiResponse>) {
        if let Some(ApiResponse::DescribeQuorum(response)) = response
            && let Some(view) = response.leaders_view()
        {
            self.leader_view = Some((now, Arc::new(view.clone())));
        }
    }

    /// Sets the address of this node's status page, to which other nodes link while it leads.
    #[doc(hidden)]
    #[must_use]
    pub fn with_page(self, page: Option<StatusPage>) -> Self {
        Self { page, ..self }
    }

    /// Sets the value of `log.unflushed.max.bytes`, which the metrics report.
    #[doc(hidden)]
    #[must_use]
    pub fn with_unflushed_bytes_max(mut self, bytes: usize) -> Self {
        self.unflushed_bytes_max = bytes;
        self
    }

    /// Explains the commit latency, given the round trip to each follower. Returns `None` unless
    /// this node leads.
    #[doc(hidden)]
    pub fn latency_report(
        &self,
        now: Instant,
        raft: &Raft,
        round_trip_us: impl Fn(NodeId) -> Option<u64>,
    ) -> Option<LatencyReport> {
        (raft.role() == Role::Leader).then(|| LatencyReport {
            commit_latency: self.latency.explain(
                now,
                raft.node_id(),
                voter_ids(raft),
                round_trip_us,
            ),
            leader_page: self.page.clone(),
        })
    }

    /// Sends the node's status to the admin listener if a request is pending.
    #[doc(hidden)]
    pub fn maybe_answer_with(
        &mut self,
        now: Now,
        replica: &Replica,
        is_stopping: bool,
        round_trip_us: impl Fn(NodeId) -> Option<u64>,
    ) {
        if !self.respondent.is_asked() {
            return;
        }
        let raft = replica.raft();
        let following = raft.following();
        let hears_leader = following
            .is_some_and(|leader| leader.has_fetched && leader.fetch_deadline >= now.instant);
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
            leader: raft.leader_info(),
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
            caught_up_at: self.vitals.caught_up_at,
            has_majority: raft.leads_for_sure(now.instant),
            disk_stalled_since: self.vitals.unflushed_since,
            is_stopping,
            voters: raft.located_voters(),
            targets: targets.map(|key| key.id).collect(),
            quorum: raft.describe(now.instant),
            changed: self.changed,
        };
        let failures = replica.snapshot_failures().clone();
        let groups = replica.group_report();
        let latency = self.latency_report(now.instant, raft, round_trip_us);
        self.respondent.respond_with(
            status,
            Details {
                keys: replica.key_report(),
                machine: replica.machine_report(),
                is_storing_history_id: raft.is_storing_history_id(),
                uncounted_voters: raft.uncounted_voters(now.instant).count(),
                is_majority_full: raft.is_majority_full(),
                election_wait: replica.election_wait(now.instant),
                lost_majority: replica.lost_majority(now.instant, &self.problems),
                unflushed_bytes_max: self.unflushed_bytes_max,
                failures,
                groups,
                latency,
                leader_view: self.leader_view.clone(),
            },
        );
    }
}

fn voter_ids(raft: &Raft) -> impl Iterator<Item = NodeId> + Clone {
    raft.voters().voters().iter().map(|voter| voter.key.id)
}

/// Returns the index of `role` in `metrics::ROLES`.
fn index_of(role: Role) -> usize {
    match role {
        Role::Unattached => 0,
        Role::Prospective => 1,
        Role::Candidate => 2,
        Role::Leader => 3,
        Role::Follower => 4,
        Role::Resigned => 5,
    }
}
