//! A leader that hands its leadership to a voter of its choice: because an operator says so,
//! because another is preferred (`quorum.leader.priorities`), or because its disk or its state
//! machine is slower than the others'.
//!
//! The successor must be heard first, so that nobody waits for a dead one. Then the leader takes no
//! appends until all of its log is committed and on the successor's disk, and resigns in its
//! favour: who stands with the longest log wins at once, and nothing that was appended is lost. If
//! that takes longer than an election, the leader stays. No vote depends on any of this.

pub(crate) mod full_disk;
pub(crate) mod slow_disk;
pub(crate) mod trouble;

use crate::error_code::ErrorCode;
use crate::handover::slow_disk::SlowDisk;
use crate::handover::trouble::Severity;
use crate::message::{EndQuorumEpochRequest, Response};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::roles::leader::Leader;
use crate::types::{Instant, NodeId, Offset, ReplicaKey};
use alloc::vec::Vec;

/// How long a voter that gave its leadership up because of its disk, or did not take one, is not
/// preferred.
const DEMOTION_MS: u64 = 600_000;

/// Whom a leader prefers to itself, and how often it may act on that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandOver {
    /// `quorum.leader.priorities`: the higher, the rather that voter is to lead. 0 for those that
    /// are not named.
    pub priorities: Vec<(NodeId, u32)>,
    /// `quorum.leader.term.min.ms`: how long a leader stays at least before it hands over for a
    /// reason of its own.
    pub term_min_ms: u64,
    /// When a leader's disk is too slow for a leader's.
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
    fn priority(&self, id: NodeId) -> u32 {
        let mut named = self.priorities.iter();
        named.find(|(voter, _)| *voter == id).map_or(0, |(_, p)| *p)
    }
}

/// Why a leader hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Order,
    Priority,
    SlowDisk,
    FullDisk,
    DamagedLog,
    Removal,
    SlowState,
}

impl Cause {
    /// Whether the disk of the leader is the reason, and could recover.
    pub(crate) fn is_trouble(self) -> bool {
        matches!(self, Self::FullDisk | Self::DamagedLog)
    }

    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Order => "an operator chose another leader",
            Self::Priority => "another voter is preferred",
            Self::SlowDisk => "the disks of the others are faster",
            Self::FullDisk => "the disk is full",
            Self::DamagedLog => "records of the log cannot be read here",
            Self::Removal => "this voter is to be removed",
            Self::SlowState => "the state machine of this node does not keep up",
        }
    }
}

/// A hand-over under way.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    pub(crate) successor: NodeId,
    pub(crate) cause: Cause,
    /// When to give up.
    deadline: Instant,
    /// Who is to be told what came of it.
    requester: Option<RequestToken>,
    /// The successor is there and has all that is committed: from now on there are no appends.
    is_close: bool,
}

impl Transfer {
    /// The successor fetches, which says how far its disk is.
    fn on_fetch(&mut self, end: Offset, high_watermark: Option<Offset>) {
        self.is_close |= high_watermark.is_some_and(|committed| end >= committed);
    }
}

impl Leader {
    /// Whether appends have to wait for the outcome of a hand-over.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.transfer
            .as_ref()
            .is_some_and(|transfer| transfer.is_close)
    }

    pub(crate) fn transfer_deadline(&self) -> Option<Instant> {
        self.transfer.as_ref().map(|transfer| transfer.deadline)
    }

    /// A voter has fetched. The leader stays if the voter is locked, since it would not stand. It
    /// also refuses an order for a voter whose disk has more trouble than its `own`.
    pub(crate) fn tell_transfer(&mut self, voter: NodeId, end: Offset, own: Severity) {
        if let Some(transfer) = &mut self.transfer
            && transfer.successor == voter
            && let Some(voter) = self.voters.get(&voter)
            && !voter.is_locked()
            && (transfer.cause != Cause::Order || voter.trouble.severity() <= own)
        {
            transfer.on_fetch(end, self.high_watermark);
        }
    }

    /// Whether the successor has all of the log, and all of it is committed.
    pub(crate) fn is_finished(&self, log_end: Offset) -> bool {
        let end_of = |id: NodeId| self.voters.get(&id).and_then(|voter| voter.end);
        self.transfer.as_ref().is_some_and(|transfer| {
            transfer.is_close
                && end_of(transfer.successor) == Some(log_end)
                && self.high_watermark == Some(log_end)
        })
    }
}

impl Raft {
    /// Whether appends should wait a moment: this leader is about to be succeeded by one that has
    /// everything, or to go on.
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.is_handing_over())
    }

    /// An EndQuorumEpoch that names this leader and its own epoch is an operator's order to end it
    /// in favour of the first candidate. It gets a response when the epoch is over, or when this
    /// leader stays. Voters never send it: a leader ends its own epoch only.
    pub(crate) fn on_order_to_end(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &EndQuorumEpochRequest,
        out: &mut Outputs,
    ) {
        let named = request.preferred_candidates.first().map(|key| key.id);
        match named {
            Some(id) if self.other_voters().any(|voter| voter == id) => {
                self.begin_transfer(now, id, Cause::Order, Some(token), out);
            }
            Some(id) if id == self.local_id() => self.respond_to_end(token, None, out),
            _ => self.respond_to_end(token, Some(ErrorCode::INVALID_VOTER_KEY), out),
        }
    }

    /// The state machine of this leader is far behind that of `successor`. Another hand-over that
    /// is under way goes on.
    #[doc(hidden)]
    pub fn hand_over_for_state(&mut self, now: Instant, successor: NodeId, out: &mut Outputs) {
        if matches!(&self.state, State::Leader(leader) if leader.transfer.is_none())
            && self.other_voters().any(|voter| voter == successor)
        {
            self.begin_transfer(now, successor, Cause::SlowState, None, out);
        }
        self.settle(now, out);
    }

    /// Begins to hand over, in place of a hand-over that is under way.
    pub(crate) fn begin_transfer(
        &mut self,
        now: Instant,
        successor: NodeId,
        cause: Cause,
        requester: Option<RequestToken>,
        out: &mut Outputs,
    ) {
        self.give_up_transfer(out);
        let deadline = now.plus_ms(self.config.election_timeout_ms);
        if let State::Leader(leader) = &mut self.state {
            leader.transfer = Some(Transfer {
                successor,
                cause,
                deadline,
                requester,
                is_close: false,
            });
        }
        // It will ask again, and so show that it is there.
        self.respond_to_parked_of(now, successor, out);
    }

    /// This leader stays.
    pub(crate) fn give_up_transfer(&mut self, out: &mut Outputs) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let transfer = leader.transfer.take();
        if let Some(token) = transfer.and_then(|transfer| transfer.requester) {
            self.respond_to_end(token, Some(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE), out);
        }
    }

    /// Resigns when the successor has everything.
    pub(crate) fn maybe_finish_transfer(&mut self, now: Instant, out: &mut Outputs) {
        let log_end = self.log.end();
        let State::Leader(leader) = &self.state else {
            return;
        };
        match &leader.transfer {
            Some(transfer) if leader.is_finished(log_end) => {
                let reason = transfer.cause.reason();
                self.resign(now, reason, out);
            }
            Some(transfer) if transfer.deadline <= now => self.give_up_transfer(out),
            _ => {}
        }
    }

    /// How much a voter is preferred; `None`, the least, if its disk was too slow lately.
    fn preference(&self, now: Instant, id: NodeId) -> Option<u32> {
        let mut demoted = self.demoted.iter();
        let is_demoted = demoted.any(|(voter, until)| *voter == id && *until > now);
        (!is_demoted).then(|| self.config.hand_over.priority(id))
    }

    /// A voter's disk is slower than the others', or it did not take a leadership it was given.
    pub(crate) fn demote(&mut self, now: Instant, id: NodeId) {
        self.demoted.retain(|(voter, _)| *voter != id);
        if self.voters().get(id).is_some() {
            self.demoted.push((id, now.plus_ms(DEMOTION_MS)));
        }
    }

    /// This leader has flushed a group. If too many of the last ones came late it hands over to the
    /// voter that is furthest.
    pub(crate) fn on_group_flushed(&mut self, now: Instant, end: Offset, out: &mut Outputs) {
        let hand_over = &self.config.hand_over;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if leader.race_from > now || leader.transfer.is_some() {
            return;
        }
        leader.race.on_flush(now, end, &hand_over.slow_disk);
        if !leader.race.is_lost(&hand_over.slow_disk) {
            return;
        }
        leader.race.restart();
        leader.race_from = now.plus_ms(hand_over.term_min_ms);
        self.hand_over_for_disk(now, false, out);
    }

    /// Looks whether the disk stands still while a majority goes on: no flush ends then that could
    /// tell. Appends would wait for it, and clients for them.
    pub(crate) fn review_disk(&mut self, now: Instant, out: &mut Outputs) {
        let stall_ms = self.config.fetch_timeout_ms;
        let is_wanted = self.config.hand_over.slow_disk.late_ms > 0;
        let flushed = self.log.flushed();
        if let State::Leader(leader) = &self.state
            && leader.transfer.is_none()
            && is_wanted
            && leader.race.is_stalled(now, flushed, stall_ms)
        {
            self.hand_over_for_disk(now, true, out);
        }
    }

    /// To the best voter that is there. One that was too slow itself is still better than a disk
    /// that `stands_still`.
    fn hand_over_for_disk(&mut self, now: Instant, stands_still: bool, out: &mut Outputs) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let is_there = |id: &NodeId| {
            let voter = leader.voters.get(id);
            voter.is_some_and(|voter| {
                voter.trouble.severity() == Severity::Sound
                    && voter.has_fetched_within(now, fetch_timeout_ms)
            })
        };
        let successors = self.successors(now, leader).into_iter().map(|key| key.id);
        let best = successors
            .filter(is_there)
            .find(|id| stands_still || self.preference(now, *id).is_some());
        if let Some(best) = best {
            self.begin_transfer(now, best, Cause::SlowDisk, None, out);
        }
    }

    /// Somebody leads after this replica, or it does itself again. If that is not the preferred
    /// voter that it gave its leadership to, that one cannot lead now, and is not asked soon again.
    pub(crate) fn judge_heir(&mut self, now: Instant, leader: Option<NodeId>) {
        let heir = self.heir.take();
        if let Some(heir) = heir.filter(|heir| Some(*heir) != leader) {
            self.demote(now, heir);
        }
    }

    /// Who should stand next, best first: the longest flushed log, for it cannot lose (KIP-595,
    /// EndQuorumEpoch); among equals the preferred one. A chosen successor comes first.
    pub(crate) fn successors(&self, now: Instant, leader: &Leader) -> Vec<ReplicaKey> {
        let chosen = leader.transfer.as_ref().map(|transfer| transfer.successor);
        let mut voters: Vec<&Progress> = leader.voters.values().collect();
        let may_leave = self.is_mutant(Mutant::LeavingVoterLeads);
        voters.retain(|voter| may_leave || !self.is_leaving(voter.key));
        voters.sort_by_key(|progress| {
            let id = progress.key.id;
            let end = core::cmp::Reverse(progress.end);
            let preference = core::cmp::Reverse(self.preference(now, id));
            let severity = progress.trouble.severity();
            let rank = (Some(id) != chosen, progress.is_locked());
            (rank, end, severity, preference, progress.key)
        });
        voters.iter().map(|progress| progress.key).collect()
    }

    /// The [successors](Self::successors) that fetched lately, for the others wait for the first
    /// one. All of them, if none did.
    pub(crate) fn present_successors(&self, now: Instant, leader: &Leader) -> Vec<ReplicaKey> {
        let recent_ms = self.config.fetch_timeout_ms / 2;
        let mut successors = self.successors(now, leader);
        let is_there = |key: &ReplicaKey| {
            let voter = leader.voters.get(&key.id);
            voter.is_some_and(|voter| voter.is_there(now, recent_ms))
        };
        if successors.iter().any(is_there) {
            successors.retain(is_there);
        }
        successors
    }

    /// When a leader that is elected now looks for one that is preferred to it.
    pub(crate) fn first_review(&self, now: Instant) -> Option<Instant> {
        let hand_over = &self.config.hand_over;
        let own = hand_over.priority(self.local_id());
        // Also one that becomes a voter only later.
        let may_find = (hand_over.priorities.iter()).any(|(_, priority)| *priority > own);
        may_find.then(|| now.plus_ms(hand_over.term_min_ms))
    }

    /// Hands over to the most preferred voter that keeps up, if it is preferred to this one.
    pub(crate) fn review_priorities(&mut self, now: Instant, out: &mut Outputs) {
        let (term_min_ms, fetch_timeout_ms) = (
            self.config.hand_over.term_min_ms,
            self.config.fetch_timeout_ms,
        );
        let own = self.preference(now, self.local_id());
        let State::Leader(leader) = &self.state else {
            return;
        };
        if leader.review_deadline.is_none_or(|due| due > now) {
            return;
        }
        let keeps_up = |voter: &&Progress| {
            let recent = |at| now.ms_since(at) < fetch_timeout_ms;
            let is_sound = voter.trouble.severity() == Severity::Sound;
            is_sound && !self.is_leaving(voter.key) && voter.last_caught_up.is_some_and(recent)
        };
        let candidates = leader.voters.values().filter(keeps_up);
        let ranked = candidates.map(|voter| (self.preference(now, voter.key.id), voter.key.id));
        let best = ranked.max_by_key(|(preference, id)| (*preference, core::cmp::Reverse(*id)));
        let found = best.filter(|(preference, _)| *preference > own);
        let next_ms = match found {
            Some(_) => term_min_ms,
            None => fetch_timeout_ms,
        };
        if let State::Leader(leader) = &mut self.state {
            leader.review_deadline = Some(now.plus_ms(next_ms.max(1)));
        }
        if let Some((_, id)) = found {
            self.begin_transfer(now, id, Cause::Priority, None, out);
        }
    }

    /// The response to an order, if one waits: the epoch that it was to end is over.
    pub(crate) fn respond_to_order(&mut self, transfer: Option<Transfer>, out: &mut Outputs) {
        if let Some(token) = transfer.and_then(|transfer| transfer.requester) {
            self.respond_to_end(token, None, out);
        }
    }

    pub(crate) fn respond_to_end(
        &mut self,
        token: RequestToken,
        error: Option<ErrorCode>,
        out: &mut Outputs,
    ) {
        let response = Response::EndQuorumEpoch(self.epoch_response(error));
        let output = Output::Respond { token, response };
        self.election.answer(token, output, out);
    }
}
