//! Leadership transfer: a leader resigns in favour of a chosen successor.
//!
//! A transfer starts on an operator's request, because another voter has a higher priority
//! (`quorum.leader.priorities`) or would commit much faster, because the leader is being removed,
//! or because its disk, state machine or key index is doing worse than the others'. It has three
//! steps:
//!
//! 1. The leader waits for a Fetch which shows that the successor is alive, and has the records
//!    that were committed when the transfer began. Appends continue, so clients never wait for a
//!    dead successor. A distant successor would never reach a high watermark that keeps rising.
//! 2. The leader pauses appends until its whole log is committed and flushed by the successor.
//! 3. The leader resigns and names the successor first. Having the longest log, the successor wins
//!    immediately, and no appended record is lost. A distant successor gets a `head_start`.
//!
//! Paused appends wait in the node, because rejected clients would search for a leader that does
//! not exist yet.
//!
//! If one of the first two steps takes longer than the election timeout, the transfer is aborted.
//! A transfer that only seeks a better leader does not begin if the election would be slow (see
//! `election_cost`). One that must succeed gets extra time for the slow disks.
//!
//! The voting rules do not depend on transfers, so safety is unaffected.

pub(crate) mod election_cost;
pub(crate) mod eligibility;
pub(crate) mod fastest;
pub(crate) mod full_disk;
pub(crate) mod head_start;
mod key_index;
mod last_record;
mod priority;
pub(crate) mod slow_disk;
pub(crate) mod trouble;

use crate::message::{EndQuorumEpochRequest, Response};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::roles::leader::Leader;
use crate::speed::rule::FastestLeaderRule;
use crate::transfer::election_cost::FlushTimer;
use crate::transfer::priority::Preference;
use crate::transfer::slow_disk::{FlushLag, SlowDisk};
use crate::transfer::trouble::Severity;
use alloc::vec::Vec;
use quorate_types::{ErrorCode, Instant, NodeId, Offset, ReplicaKey};

/// The reason that a leader gives when it resigns for a voter that would commit much faster.
pub const FASTER_VOTER_REASON: &str = "another voter would commit faster";

/// The reason that a leader gives when it resigns for a voter with a higher priority.
pub const PREFERRED_VOTER_REASON: &str = "another voter is preferred";

/// The settings for automatic leadership transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandOver {
    /// The leader priority of each voter (`quorum.leader.priorities`). Higher values are preferred,
    /// and unlisted voters have priority 0. A voter with a negative one leads only while no other
    /// can.
    pub priorities: Vec<(NodeId, i32)>,
    /// The minimum time for which a leader serves before it transfers leadership because of
    /// priorities, a slow disk or a faster voter (`quorum.leader.term.min.ms`). A leader whose disk
    /// has stalled completely does not wait for this time.
    pub term_min_ms: u64,
    /// The thresholds at which the leader's disk counts as too slow.
    pub slow_disk: SlowDisk,
}

impl Default for HandOver {
    fn default() -> Self {
        Self {
            priorities: Vec::new(),
            term_min_ms: 60_000,
            slow_disk: SlowDisk::default(),
        }
    }
}

impl HandOver {
    fn priority(&self, id: NodeId) -> i32 {
        let mut named = self.priorities.iter();
        named.find(|(voter, _)| *voter == id).map_or(0, |(_, p)| *p)
    }

    fn is_last_resort(&self, id: NodeId) -> bool {
        self.priority(id) < 0
    }
}

/// The reason for a leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransferCause {
    Operator,
    Priority,
    SlowDisk,
    Speed,
    FullDisk,
    DamagedLog,
    Removal,
    SlowState,
    KeyIndex,
}

impl TransferCause {
    /// Returns whether the cause is a full disk or a damaged log, from which the leader may
    /// recover.
    pub(crate) fn is_disk_problem(self) -> bool {
        matches!(self, Self::FullDisk | Self::DamagedLog)
    }

    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Operator => "an operator chose another leader",
            Self::Priority => PREFERRED_VOTER_REASON,
            Self::SlowDisk => "the disks of the others are faster",
            Self::Speed => FASTER_VOTER_REASON,
            Self::FullDisk => "the disk is full",
            Self::DamagedLog => "records of the log cannot be read here",
            Self::Removal => "this voter is to be removed",
            Self::SlowState => "the state machine of this node does not keep up",
            Self::KeyIndex => "this node is still building its key index",
        }
    }
}

/// A leadership transfer in progress.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    pub(crate) successor: NodeId,
    pub(crate) cause: TransferCause,
    began_at: Instant,
    /// The time at which the transfer is aborted.
    deadline: Instant,
    /// The time that each step of the transfer may take, in ms.
    step_timeout_ms: u64,
    /// The operator's request that waits for the outcome of the transfer, if any.
    requester: Option<RequestToken>,
    /// The high watermark when the transfer began, or the first one after that.
    catch_up_target: Option<Offset>,
    /// Whether the successor has reached `catch_up_target`. Appends are paused from then on.
    is_successor_caught_up: bool,
}

/// A leader's current leadership transfer, and the timers and measurements that can start one.
#[derive(Clone, Debug)]
pub(crate) struct LeaderTransferState {
    /// The next time to attempt a leadership transfer because of a disk problem.
    disk_problem_transfer_at: Option<Instant>,
    /// Whether a leadership transfer was already attempted for the current disk problem.
    has_tried_transfer: bool,
    /// The leadership transfer in progress, if any.
    active_transfer: Option<Transfer>,
    /// Whether a transfer must wait for one more record. See `last_record`.
    is_last_record_owed: bool,
    /// The next time to look for a voter with a higher priority, or `None` if none is configured.
    priority_check_deadline: Option<Instant>,
    /// The next time to look for a voter with a key index, while the leader is building its own.
    key_index_transfer_at: Option<Instant>,
    /// The lag of the leader's flushes behind the majority.
    flush_lag: FlushLag,
    /// The time from which late flushes count towards a leadership transfer.
    flush_lag_counted_since: Instant,
    own_flush_timer: FlushTimer,
    fastest_rule: FastestLeaderRule,
}

impl LeaderTransferState {
    /// Returns the leadership transfer in progress, if any.
    pub(crate) fn active_transfer(&self) -> Option<&Transfer> {
        self.active_transfer.as_ref()
    }

    /// Removes the transfer in progress. The caller must respond to its requester.
    pub(crate) fn take_active_transfer(&mut self) -> Option<Transfer> {
        self.active_transfer.take()
    }

    /// Returns the deadlines for a problem of the disk or the key index, the transfer in progress
    /// and the priority check.
    pub(crate) fn deadlines(&self) -> [Option<Instant>; 3] {
        let transfer = self.active_transfer().map(|transfer| transfer.deadline);
        [
            Instant::earliest([self.disk_problem_transfer_at, self.key_index_transfer_at]),
            transfer,
            self.priority_check_deadline,
        ]
    }

    /// Reports an append at `offset` to the slow disk detection.
    pub(crate) fn on_append(&mut self, now: Instant, offset: Offset) {
        self.flush_lag.on_append(now, offset);
        self.own_flush_timer.on_write(now, offset);
    }

    /// Reports a commit up to `end`, and the leader's flushed offset, to the slow disk detection.
    pub(crate) fn on_commit(&mut self, now: Instant, end: Offset, flushed: Offset) {
        self.flush_lag.on_commit(now, end, flushed);
    }
}

impl Leader {
    /// Returns whether appends are paused for a leadership transfer.
    pub(crate) fn is_transferring_leadership(&self) -> bool {
        self.transfer_state
            .active_transfer()
            .is_some_and(|transfer| transfer.is_successor_caught_up)
    }

    /// Advances the leadership transfer when `voter` fetches from offset `end`.
    ///
    /// The transfer does not advance if the successor may not lead, or if an operator chose a
    /// successor whose disk problems are worse than the leader's (`own`), or that lacks the key
    /// index that the leader has.
    pub(crate) fn advance_transfer(
        &mut self,
        now: Instant,
        voter: NodeId,
        end: Offset,
        own: Severity,
    ) {
        let has_key_index = self.transfer_state.key_index_transfer_at.is_none();
        let is_worse = |voter: &Progress| {
            voter.disk_problems.severity() > own || has_key_index && voter.is_building_key_index()
        };
        if let Some(transfer) = &mut self.transfer_state.active_transfer
            && transfer.successor == voter
            && !transfer.is_successor_caught_up
            && let Some(voter) = self.voters.get(&voter)
            && !voter.is_ineligible_to_lead()
            && (transfer.cause != TransferCause::Operator || !is_worse(voter))
        {
            transfer.catch_up_target = transfer.catch_up_target.or(self.high_watermark);
            if transfer.catch_up_target.is_some_and(|target| end >= target) {
                transfer.is_successor_caught_up = true;
                transfer.deadline = now.plus_ms(transfer.step_timeout_ms);
            }
        }
    }

    /// Returns whether the leadership transfer can complete.
    pub(crate) fn is_transfer_finished(&self, log_end: Offset) -> bool {
        self.is_log_drained(log_end) && !self.transfer_state.is_last_record_owed
    }

    /// Returns whether a transfer has paused appends, the whole log is committed, and the successor
    /// has flushed it.
    fn is_log_drained(&self, log_end: Offset) -> bool {
        let end_of = |id: NodeId| {
            self.voters
                .get(&id)
                .and_then(|voter| voter.flushed_end_offset)
        };
        self.transfer_state
            .active_transfer()
            .is_some_and(|transfer| {
                transfer.is_successor_caught_up
                    && end_of(transfer.successor) == Some(log_end)
                    && self.high_watermark == Some(log_end)
            })
    }
}

impl Raft {
    /// Creates the leadership transfer state of a newly elected leader.
    pub(crate) fn new_transfer_state(
        &mut self,
        now: Instant,
        has_peers: bool,
    ) -> LeaderTransferState {
        let term_ends_at = now.plus_ms(self.config.hand_over.term_min_ms);
        LeaderTransferState {
            disk_problem_transfer_at: self
                .first_disk_problem_transfer_at(now)
                .filter(|_| has_peers),
            has_tried_transfer: false,
            active_transfer: None,
            is_last_record_owed: false,
            priority_check_deadline: self.first_priority_check_deadline(now),
            key_index_transfer_at: self.first_key_index_transfer_at(now),
            flush_lag: FlushLag::new(),
            flush_lag_counted_since: term_ends_at,
            own_flush_timer: FlushTimer::default(),
            fastest_rule: FastestLeaderRule::new(self.local_id(), term_ends_at),
        }
    }

    /// Returns whether appends are briefly paused until a leadership transfer completes or is
    /// aborted.
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.is_transferring_leadership())
    }

    /// Handles an operator's request to transfer leadership to the first preferred candidate.
    ///
    /// The request is an EndQuorumEpoch that names this leader and its epoch, which no other voter
    /// would send. The response follows when the leader resigns or the transfer is aborted.
    pub(crate) fn on_transfer_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &EndQuorumEpochRequest,
        out: &mut Outputs,
    ) {
        let named = request.preferred_candidates.first().map(|key| key.id);
        match named {
            Some(id) if self.other_voters().any(|voter| voter == id) => {
                if self.may_choose_as_successor(id) {
                    self.begin_transfer(now, id, TransferCause::Operator, Some(token), out);
                } else {
                    self.respond_to_end_quorum_epoch(token, Some(ErrorCode::POLICY_VIOLATION), out);
                }
            }
            Some(id) if id == self.local_id() => {
                if let State::Leader(leader) = &mut self.state {
                    let rule = &mut leader.transfer_state.fastest_rule;
                    rule.on_chosen_by_operator(now);
                }
                self.respond_to_end_quorum_epoch(token, None, out);
            }
            _ => self.respond_to_end_quorum_epoch(token, Some(ErrorCode::INVALID_VOTER_KEY), out),
        }
    }

    /// Starts a leadership transfer because this leader's state machine lags far behind that of
    /// `successor`. A transfer already in progress takes precedence.
    pub fn transfer_for_state_machine_lag(
        &mut self,
        now: Instant,
        successor: NodeId,
        out: &mut Outputs,
    ) {
        if matches!(&self.state, State::Leader(leader)
            if leader.transfer_state.active_transfer.is_none())
            && self.other_voters().any(|voter| voter == successor)
        {
            self.begin_transfer(now, successor, TransferCause::SlowState, None, out);
        }
        self.run_after_input(now, out);
    }

    /// Resigns if this replica leads. It may be elected again in a later epoch.
    pub fn end_own_epoch(&mut self, now: Instant, reason: &'static str, out: &mut Outputs) {
        if matches!(self.state, State::Leader(_)) {
            self.resign(now, reason, out);
        }
        self.run_after_input(now, out);
    }

    /// Starts a leadership transfer, aborting any transfer in progress.
    pub(crate) fn begin_transfer(
        &mut self,
        now: Instant,
        successor: NodeId,
        cause: TransferCause,
        requester: Option<RequestToken>,
        out: &mut Outputs,
    ) {
        self.abort_transfer(out);
        // An operator can choose another successor, but the other causes must get past slow disks.
        let step_timeout_ms = match cause {
            TransferCause::Operator => self.config.election_timeout_ms,
            // Each step has to cross the bad link, or to wait for the leader's CPU.
            TransferCause::Speed => 2 * self.config.election_timeout_ms,
            _ => self.config.election_timeout_ms + self.log_drain_ms(now, successor),
        };
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.active_transfer = Some(Transfer {
                successor,
                cause,
                began_at: now,
                deadline: now.plus_ms(step_timeout_ms),
                step_timeout_ms,
                requester,
                catch_up_target: leader.high_watermark,
                is_successor_caught_up: false,
            });
        }
        // This makes the successor fetch again, which shows that it is alive.
        self.release_node_parked_fetches(now, successor, out);
    }

    /// Aborts the leadership transfer in progress, if any, and sends an error to its requester.
    pub(crate) fn abort_transfer(&mut self, out: &mut Outputs) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let transfer = leader.transfer_state.active_transfer.take();
        if let Some(token) = transfer.and_then(|transfer| transfer.requester) {
            self.respond_to_end_quorum_epoch(
                token,
                Some(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE),
                out,
            );
        }
    }

    /// Resigns if the whole log is committed and the successor has flushed it. Otherwise aborts the
    /// leadership transfer if it has timed out.
    pub(crate) fn maybe_finish_transfer(&mut self, now: Instant, out: &mut Outputs) {
        let log_end = self.log.end();
        let State::Leader(leader) = &self.state else {
            return;
        };
        match &leader.transfer_state.active_transfer {
            Some(transfer) if leader.is_transfer_finished(log_end) => {
                let reason = transfer.cause.reason();
                self.resign(now, reason, out);
            }
            Some(transfer) if transfer.deadline <= now => self.abort_transfer(out),
            _ => {}
        }
    }

    pub(crate) fn is_demoted(&self, now: Instant, id: NodeId) -> bool {
        self.leader_eligibility.has_lowered_priority(now, id)
            || self.is_reported_as_demoted(now, id)
    }

    /// Demotes a voter. See [`Preference::Demoted`].
    pub(crate) fn lower_leader_priority(&mut self, now: Instant, id: NodeId) {
        let is_voter = self.voters().get(id).is_some();
        self.leader_eligibility
            .lower_leader_priority(now, id, is_voter);
    }

    /// Records that the leader flushed a [write group](crate#write-group). Starts a leadership
    /// transfer if too many recent flushes lagged behind the majority.
    ///
    /// Flushes are ignored during a transfer, and for `term_min_ms` after the election or the
    /// previous attempt.
    pub(crate) fn on_write_group_flushed(&mut self, now: Instant, end: Offset, out: &mut Outputs) {
        let hand_over = &self.config.hand_over;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.transfer_state.own_flush_timer.on_flushed(now, end);
        if leader.transfer_state.flush_lag_counted_since > now
            || leader.transfer_state.active_transfer.is_some()
        {
            return;
        }
        leader
            .transfer_state
            .flush_lag
            .on_flush(now, end, &hand_over.slow_disk);
        if !leader
            .transfer_state
            .flush_lag
            .is_too_slow(&hand_over.slow_disk)
        {
            return;
        }
        leader.transfer_state.flush_lag.clear_late_flushes();
        let next_count_at = now.plus_ms(hand_over.term_min_ms);
        let mut successors = self.successors_with_healthy_disks(now);
        // A demoted voter was slow itself, or has failed to take over.
        successors.retain(|id| !self.is_demoted(now, *id) && self.may_choose_as_successor(*id));
        let Some(successor) = self.first_quickly_elected(now, &successors) else {
            return;
        };
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.flush_lag_counted_since = next_count_at;
        }
        self.begin_transfer(now, successor, TransferCause::SlowDisk, None, out);
    }

    /// Starts a leadership transfer if the leader's disk has stalled while a majority makes
    /// progress, unless slow disk detection is disabled. This runs on a timer, because a stalled
    /// disk reports no flushes and would eventually block appends.
    ///
    /// If the election would be slow, one write must have lasted as long as that election. A disk
    /// that still completes its writes does less harm than the pause.
    pub(crate) fn transfer_if_disk_stalled(&mut self, now: Instant, out: &mut Outputs) {
        let stall_ms = self.config.fetch_timeout_ms;
        let is_wanted = self.config.hand_over.slow_disk.late_ms > 0;
        let flushed = self.log.flushed_offset();
        let State::Leader(leader) = &self.state else {
            return;
        };
        let state = &leader.transfer_state;
        let is_idle = state.active_transfer.is_none();
        if !is_wanted || !is_idle || !state.flush_lag.is_stalled(now, flushed, stall_ms) {
            return;
        }
        let stalled_ms = state.own_flush_timer.pending_ms(now);
        let successors = self.successors_with_healthy_disks(now);
        let is_worth_the_pause = |id: &NodeId| stalled_ms >= self.slow_election_ms(now, *id);
        if let Some(successor) = successors.into_iter().find(is_worth_the_pause) {
            self.begin_transfer(now, successor, TransferCause::SlowDisk, None, out);
        }
    }

    /// Returns the live voters that have a healthy disk and may lead, best first.
    fn successors_with_healthy_disks(&self, now: Instant) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let is_live = |id: &NodeId| {
            let voter = leader.voters.get(id);
            voter.is_some_and(|voter| {
                voter.disk_problems.severity() == Severity::Healthy
                    && !voter.is_ineligible_to_lead()
                    && voter.has_fetched_within(now, fetch_timeout_ms)
            })
        };
        let successors = self.ranked_successors(now, leader).into_iter();
        successors.map(|key| key.id).filter(is_live).collect()
    }

    /// Draws the conclusions from an election once its `leader` is known, which is `None` for this
    /// replica. The successor of a priority-based transfer is demoted if it did not win, and so is
    /// a former leader that keeps failing.
    pub(crate) fn check_transfer_outcome(&mut self, now: Instant, leader: Option<NodeId>) {
        if let Some(successor) = self.leader_eligibility.take_failed_successor(leader) {
            self.lower_leader_priority(now, successor);
        }
        if let Some(former) = self.leader_eligibility.on_leader_known(now, leader)
            && self.prefers_fastest_leader()
        {
            self.lower_leader_priority(now, former);
            self.record_failing_leader(now, former);
        }
    }

    /// Returns the possible successors, best first. Voters that a reassignment removes are left
    /// out.
    ///
    /// The target of a transfer comes first. The others are ranked by flushed log length, because
    /// the longest log cannot lose (KIP-595, EndQuorumEpoch), then by disk health, disk speed,
    /// priority, and the commit latency that they would have.
    ///
    /// Voters that are building their key index come after those, then the last resorts, and voters
    /// that may not lead come last.
    pub(crate) fn ranked_successors(&self, now: Instant, leader: &Leader) -> Vec<ReplicaKey> {
        let chosen = leader
            .transfer_state
            .active_transfer()
            .map(|transfer| transfer.successor);
        let mut voters: Vec<&Progress> = leader.voters.values().collect();
        let may_leave = self.has_planted_bug(Mutant::LeavingVoterLeads);
        voters.retain(|voter| may_leave || !self.is_voter_being_removed(voter.key));
        voters.sort_by_key(|progress| {
            let id = progress.key.id;
            let end = core::cmp::Reverse(progress.flushed_end_offset);
            let preference = core::cmp::Reverse(self.leader_preference(now, id));
            let severity = progress.disk_problems.severity();
            let rank = (
                Some(id) != chosen,
                progress.is_ineligible_to_lead(),
                preference.0 == Preference::LastResort,
                progress.is_building_key_index(),
            );
            let is_slow = self.is_too_slow_to_vote(now, progress);
            let speed = self.speed_rank(now, leader, id);
            (
                rank,
                end,
                severity,
                is_slow,
                preference,
                speed,
                progress.key,
            )
        });
        voters.iter().map(|progress| progress.key).collect()
    }

    /// Returns the [successors](Self::ranked_successors) that fetched recently and are still
    /// connected, or all successors if there are none such. A dead voter at the front of the list
    /// would delay the election.
    pub(crate) fn live_successors(&self, now: Instant, leader: &Leader) -> Vec<ReplicaKey> {
        let recent_ms = self.config.fetch_timeout_ms / 2;
        let mut successors = self.ranked_successors(now, leader);
        let is_live = |key: &ReplicaKey| {
            let voter = leader.voters.get(&key.id);
            voter.is_some_and(|voter| voter.is_live(now, recent_ms))
        };
        if successors.iter().any(is_live) {
            successors.retain(is_live);
        }
        successors
    }

    /// Sends a success response to the operator who requested `transfer`, if any, once the
    /// leadership has ended.
    pub(crate) fn respond_to_transfer_request(
        &mut self,
        transfer: Option<Transfer>,
        out: &mut Outputs,
    ) {
        if let Some(token) = transfer.and_then(|transfer| transfer.requester) {
            self.respond_to_end_quorum_epoch(token, None, out);
        }
    }

    pub(crate) fn respond_to_end_quorum_epoch(
        &mut self,
        token: RequestToken,
        error: Option<ErrorCode>,
        out: &mut Outputs,
    ) {
        let response = Response::EndQuorumEpoch(self.quorum_epoch_response(error));
        let output = Output::Respond { token, response };
        self.election.respond_when_durable(token, output, out);
    }
}
