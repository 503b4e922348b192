//! The Resigned role: the replica led this epoch, and then stepped down or restarted.
//!
//! It sends EndQuorumEpoch until every voter has acknowledged, searches for a new leader with
//! Fetch, and moves to the next epoch when its election timer expires. It never leads the same
//! epoch again, because its appends may have been lost (KAFKA-10527). Entering the role writes
//! nothing to disk.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::speed::report::Part;
use crate::transfer::TransferCause;
use crate::transfer::head_start::HeadStart;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, ReplicaKey};

/// The state specific to the Resigned role.
#[derive(Clone, Debug)]
pub(crate) struct Resigned {
    /// The time at which the replica moves to the next epoch.
    pub(crate) election_deadline: Instant,
    /// The voters that have not acknowledged the resignation yet.
    pub(crate) unacknowledged_voters: Vec<NodeId>,
    /// The preferred successors to send in EndQuorumEpoch, best first.
    pub(crate) preferred_successors: Vec<ReplicaKey>,
    /// The head start of the first preferred successor. No other one is named while it lasts.
    pub(crate) head_start: Option<HeadStart>,
    /// Whether the leader resigned because its disk, link or CPU is too slow.
    pub(crate) has_slow_disk: bool,
    /// Whether the leader resigned during a leadership transfer or with a full disk, and so leaves
    /// the next election to its successors. Any other former leader, such as one that restarted,
    /// may have records that they lack.
    pub(crate) leaves_election_to_successors: bool,
    /// Whether to start an election right after leaving this epoch, because another candidate's log
    /// was too short.
    pub(crate) campaigns_immediately: bool,
}

impl Raft {
    /// Resigns the leadership. The preferred successors are the target of a leadership transfer, if
    /// any, and then the voters with the longest flushed logs.
    pub(crate) fn resign(&mut self, now: Instant, reason: &'static str, out: &mut Outputs) {
        let State::Leader(leader) = &self.state else {
            unreachable!("only a leader resigns");
        };
        let preferred = self.live_successors(now, leader);
        let transfer = leader.transfer_state.active_transfer();
        let cause = transfer.map(|transfer| (transfer.cause, transfer.successor));
        let is_transfer_finished = leader.is_transfer_finished(self.log.end());
        let head_start = self.plan_head_start(now, leader);
        let expected_successor = transfer
            .filter(|transfer| transfer.cause == TransferCause::Priority && is_transfer_finished);
        self.leader_eligibility
            .set_expected_successor(expected_successor.map(|transfer| transfer.successor));
        let defers_to_successors = transfer.is_some() || self.is_disk_full();
        let timer_start = head_start.map_or(now, |start| start.ends_at);
        let mut resigned = self.new_resigned_state(timer_start, preferred);
        resigned.head_start = head_start;
        resigned.leaves_election_to_successors = defers_to_successors;
        match cause {
            Some((TransferCause::Operator, id)) => self.announce_operator_choice(now, id),
            Some((cause @ (TransferCause::SlowDisk | TransferCause::Speed), _)) => {
                resigned.has_slow_disk = true;
                self.lower_leader_priority(now, self.local_id());
                let part = (cause == TransferCause::SlowDisk).then_some(Part::Disk);
                self.record_failed_part(now, part);
            }
            _ => {}
        }
        if let Some((TransferCause::Speed, successor)) = cause {
            self.on_resigning_for_speed(now, successor);
        }
        let unchanged = *self.election_state();
        self.enter_role(State::Resigned(resigned), unchanged, None, reason, out);
    }

    /// Resigns because the links are too slow: the replica leaves the election to its successors,
    /// and gets the lowest leader priority for a while.
    pub(crate) fn resign_as_too_slow(
        &mut self,
        now: Instant,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        self.resign(now, reason, out);
        self.lower_leader_priority(now, self.local_id());
        self.record_failed_part(now, Some(Part::Link));
        if let State::Resigned(resigned) = &mut self.state {
            resigned.leaves_election_to_successors = true;
            resigned.has_slow_disk = true;
        }
    }

    /// Creates the state of a resigned leader that has not notified any voter yet.
    pub(crate) fn new_resigned_state(
        &mut self,
        now: Instant,
        preferred_successors: Vec<ReplicaKey>,
    ) -> Resigned {
        Resigned {
            election_deadline: self.random_election_deadline(now),
            unacknowledged_voters: self.other_voters().collect(),
            preferred_successors,
            head_start: None,
            has_slow_disk: false,
            leaves_election_to_successors: false,
            campaigns_immediately: false,
        }
    }

    /// Records that a voter has acknowledged the resignation.
    pub(crate) fn on_end_epoch_acknowledged(&mut self, from: NodeId) {
        self.requests.on_success(from);
        if let State::Resigned(resigned) = &mut self.state {
            resigned.unacknowledged_voters.retain(|id| *id != from);
        }
    }

    /// Returns whether this replica has resigned and another voter may be alive to succeed it.
    pub(crate) fn may_have_live_successor(&self) -> bool {
        matches!(self.state, State::Resigned(_))
            && self.unreachable_voters.len() < self.other_voters().count()
    }

    /// Moves a resigned leader to the next epoch when its election timer expires.
    pub(crate) fn advance_epoch_after_resigning(&mut self, now: Instant, out: &mut Outputs) {
        if let Some(epoch) = self.next_epoch() {
            let is_hurried =
                matches!(&self.state, State::Resigned(state) if state.campaigns_immediately);
            let reason = "the epoch that this replica led is over";
            self.become_unattached(now, epoch, None, reason, out);
            if is_hurried && let State::Unattached(unattached) = &mut self.state {
                // Each input fires one timer.
                unattached.election_deadline = Some(now.plus_ms(1));
            }
            return;
        }
        let later = self.random_election_deadline(now);
        if let State::Resigned(resigned) = &mut self.state {
            resigned.election_deadline = later;
        }
    }
}
