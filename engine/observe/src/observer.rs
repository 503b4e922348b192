//! What the raft loop notices about itself: counts, the stages of commits, its state when asked.
//!
//! Owned by the loop and called from it; decides nothing. The cost is per turn, apart from a few
//! additions per batch.

mod disk_problems;
mod uncounted;

use crate::admin::FRESH_MS;
use crate::admin::inquiry::{Change, Details, LeaderView, NodeStatus, Respondent};
use crate::metrics::{CommitTrace, Metrics, ReplicationTrace, refusal_of};
use disk_problems::DiskProblems;
use quorate_net::connection_set::Origin;
use quorate_problems::Problems;
use quorate_problems::throttle::Throttle;
use quorate_raft::{ErrorCode, Instant, NodeId, Offset, Role};
use quorate_replica::Now;
use quorate_replica::replica::{LogSize, QuotaLevel, Replica, Vitals};
use quorate_storage::{LogDone, LogEvent, ReadError, StampedBatch};
use quorate_wire::{ApiRequest, ApiResponse};
use std::sync::Arc;
use std::time::Duration;
use uncounted::Uncounted;

/// Conflicting messages told in ten seconds at most: a stranger on a controller listener can send
/// any number of them.
const CONFLICT_LINES: Throttle = Throttle::new(10, 10_000);

/// Faults of the log told in ten seconds at most: whoever wants the records asks again and again.
const READ_FAULT_LINES: Throttle = Throttle::new(10, 10_000);

/// Collects what the raft loop reports.
pub struct Observer {
    metrics: Arc<Metrics>,
    trace: CommitTrace,
    replication: ReplicationTrace,
    respondent: Respondent,
    turn: TurnAppends,
    /// When this replica stood for election, until a leader is known.
    election_since: Option<Instant>,
    changed: Change,
    vitals: Vitals,
    conflict_lines: Throttle,
    quota_level: QuotaLevel,
    read_fault_lines: Throttle,
    disks: DiskProblems,
    uncounted: Uncounted,
    disk_free: Option<u64>,
    /// The admin listener may read gauges until then, without asking again.
    read_until: Instant,
    gauges_at: Instant,
    leader_view: Option<LeaderView>,
}

/// What was appended in this turn.
#[derive(Default)]
struct TurnAppends {
    batches: u64,
    bytes: u64,
    records: u64,
    fetched: u64,
    end: Offset,
    /// When the oldest of the requests came in.
    received: Option<Instant>,
}

impl Observer {
    /// Writes to `metrics`, responds through `respondent`. `commit_slow_ms` as in the
    /// configuration.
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
            turn: TurnAppends::default(),
            election_since: None,
            changed: Change {
                wall_ms: 0,
                reason: "starting",
            },
            vitals: Vitals::default(),
            conflict_lines: CONFLICT_LINES,
            quota_level: QuotaLevel::Ample,
            uncounted: Uncounted::new(problems.clone()),
            disks: DiskProblems::new(problems),
            disk_free: None,
            read_until: Instant(0),
            gauges_at: Instant(0),
            leader_view: None,
            read_fault_lines: READ_FAULT_LINES,
        }
    }

    /// A client's request is about to be served.
    pub fn on_request(&mut self, now: Instant, origin: Origin, request: &ApiRequest) {
        if let ApiRequest::Produce(_) = request {
            let waited = now.0.saturating_sub(origin.received.0);
            self.metrics.commits.queue.record(waited);
            let oldest = self.turn.received.get_or_insert(origin.received);
            *oldest = (*oldest).min(origin.received);
        }
    }

    /// A batch goes to the log writer.
    pub fn on_append(&mut self, role: Role, batch: &StampedBatch) {
        let records = batch.end_offset.0 - batch.base_offset.0;
        let records = records.unsigned_abs();
        if role == Role::Leader {
            self.turn.batches += 1;
            self.turn.bytes += batch.bytes.len() as u64;
            self.turn.records += records;
        } else {
            self.turn.fetched += records;
        }
        self.turn.end = batch.end_offset;
    }

    /// The log writer has done something. To be told before the replica is.
    pub fn on_log(&mut self, done: &LogDone) {
        if let (LogEvent::Flushed(flushed), Some(times)) = (&done.event, done.times) {
            self.trace.on_flushed(flushed.end_offset, times);
            self.replication.on_flushed(flushed.end_offset, times);
        }
    }

    /// The log is cut.
    pub fn on_truncate(&mut self) {
        self.metrics.raft.truncations.add(1);
        self.trace.clear();
        self.replication.clear();
    }

    /// The high watermark rose.
    pub fn on_committed(&mut self, now: Instant, high_watermark: Offset) {
        self.trace.on_committed(now, high_watermark);
    }

    /// The replica changed its state.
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

    /// A message conflicts with the state of this node.
    pub fn on_conflict(&mut self, now: Instant, what: &'static str, from: Option<NodeId>) {
        self.metrics.raft.conflicts.add(1);
        if let Some(suppressed) = self.conflict_lines.admit(now) {
            let words = "a message conflicts with the state of this node. See \
                         quorate_conflicts_total in docs/monitoring.md";
            tracing::error!(what, ?from, suppressed, "{words}");
        }
    }

    /// The log could not be read where it should be sound.
    pub fn on_read_fault(&mut self, now: Instant, error: &ReadError) {
        self.metrics.raft.read_faults.add(1);
        if let Some(suppressed) = self.read_fault_lines.admit(now) {
            tracing::error!(
                %error,
                suppressed,
                "the log is damaged. The node withholds the damaged records, serves all others, \
                 and takes the damaged ones from another voter. If this error comes again and \
                 again, replace the disk"
            );
        }
    }

    /// A request got this error, or none.
    pub fn on_refusal(&self, error: ErrorCode) {
        self.metrics.raft.refusals.count(error);
    }

    /// A request gets a response.
    pub fn on_answer(&self, response: &ApiResponse) {
        self.metrics.raft.refusals.count(refusal_of(response));
    }

    /// All responses of the turn that began at `now` are with their connections, at `worked`.
    pub fn on_worked(&mut self, now: Instant, worked: Instant, replica: &Replica) {
        self.on_short_turn(now, worked, replica);
        self.watch_log_size(replica.log_size());
        self.disks.watch(worked, replica, self.disk_free);
        self.uncounted.watch(worked, replica.raft());
    }

    /// The same for a turn in which only records have moved.
    #[doc(hidden)]
    #[inline(always)]
    pub fn on_short_turn(&mut self, now: Instant, worked: Instant, replica: &Replica) {
        self.count_appends(now);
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
        let (raft, core) = (&self.metrics.raft, replica.raft());
        raft.turns.add(1);
        raft.high_watermark
            .set(core.high_watermark().map_or(-1, |offset| offset.0));
        raft.log_end.set(core.log_end_offset().0);
        raft.unflushed_bytes.set_size(replica.unflushed_bytes());
        raft.idle_since.set(worked.0.max(1));
    }

    /// So many bytes are free on the disk of the log, if that is known.
    pub fn know_disk_free(&mut self, bytes: Option<u64>) {
        self.disk_free = bytes;
    }

    /// Says once that the log comes near its quota, and once that it is there.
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
            let (bytes, percent) = (size.bytes, size.percent());
            tracing::warn!(bytes, max_bytes = size.max, percent, "{words}");
        }
        self.quota_level = level;
    }

    fn count_appends(&mut self, now: Instant) {
        let turn = std::mem::take(&mut self.turn);
        let raft = &self.metrics.raft;
        if turn.batches > 0 {
            let received = turn.received.unwrap_or(now);
            self.trace
                .on_appended(now, turn.end, turn.batches, received);
            raft.appended.record(now, turn.records, 1);
            raft.append_batches.add(turn.batches);
            raft.append_bytes.add(turn.bytes);
            raft.append_records.add(turn.records);
        }
        if turn.fetched > 0 {
            self.replication.on_appended(now, turn.end);
            raft.fetched.record(now, turn.fetched, 1);
            raft.fetch_records.add(turn.fetched);
        }
    }

    /// The node has taken the cluster id of its quorum.
    #[doc(hidden)]
    pub fn on_cluster_id(&self, id: &str) {
        self.respondent.tell_cluster_id(id);
    }

    #[cfg(feature = "released")]
    pub(crate) fn replace_problems(&mut self, problems: Problems) {
        self.uncounted = Uncounted::new(problems.clone());
        self.disks = DiskProblems::new(problems);
    }

    /// The loop is back from the kernel.
    pub fn on_returned(&self, worked: Instant, now: Instant) {
        let raft = &self.metrics.raft;
        raft.idle_since.set(0);
        raft.idle.record(now, now.0.saturating_sub(worked.0), 1);
    }

    /// The counters, for what the loop publishes of its parts.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Whether this turn must write its gauges: always for a reader, and otherwise now and then.
    pub fn wants_gauges(&mut self, now: Instant) -> bool {
        if self.respondent.is_asked() {
            self.read_until = now.plus_ms(2 * FRESH_MS);
        }
        let is_due = now < self.read_until || now >= self.gauges_at;
        if is_due {
            self.gauges_at = now.plus_ms(FRESH_MS);
        }
        is_due
    }

    /// Whether the page wants to know what the leader says of the quorum.
    #[doc(hidden)]
    #[must_use]
    pub fn wants_leader_view(&self) -> bool {
        self.respondent.wants_leader_view()
    }

    /// The leader has responded to that.
    #[doc(hidden)]
    pub fn on_leader_view(&mut self, now: Instant, response: Option<ApiResponse>) {
        if let Some(ApiResponse::DescribeQuorum(response)) = response
            && let Some(view) = response.leaders_view()
        {
            self.leader_view = Some((now, Arc::new(view.clone())));
        }
    }

    /// Describes the node if the admin listener has asked.
    pub fn maybe_answer(&mut self, now: Now, replica: &Replica, is_stopping: bool) {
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
        self.respondent.respond_with(
            status,
            Details {
                keys: replica.key_report(),
                machine: replica.machine_report(),
                uncounted_voters: raft.uncounted_voters(now.instant).count(),
                failures,
                groups,
                leader_view: self.leader_view.clone(),
            },
        );
    }
}

/// The place of a state in `metrics::ROLES`.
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
