//! Resigned: led this epoch and has given it up, or was restarted after leading it.
//!
//! Tells the voters by EndQuorumEpoch until each has acknowledged, looks for a newer leader by
//! Fetch, and gives its epoch up altogether when the election timer ends. It never leads this epoch
//! again: what it had appended may be lost (KAFKA-10527). Nothing is written on entry.

use crate::handover::Cause;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::types::{Instant, NodeId, ReplicaKey};
use alloc::vec::Vec;

/// What only a resigned leader has.
#[derive(Clone, Debug)]
pub(crate) struct Resigned {
    /// When to leave this epoch.
    pub(crate) election_deadline: Instant,
    /// Voters that have not acknowledged yet.
    pub(crate) unacknowledged: Vec<NodeId>,
    /// Who should stand first, best first; told in EndQuorumEpoch.
    pub(crate) preferred: Vec<ReplicaKey>,
    /// It gave up because its disk is slower than the others'.
    pub(crate) has_slow_disk: bool,
    /// It handed over on purpose, so it leaves the next election to its successors. A leader that
    /// lost its majority or restarted may have records that no successor has.
    pub(crate) gives_way: bool,
    /// Nobody can win without it: it is to stand as soon as it has left this epoch.
    pub(crate) is_hurried: bool,
}

impl Raft {
    /// Gives the leadership up in favour of the voters with the longest flushed logs.
    pub(crate) fn resign(&mut self, now: Instant, reason: &'static str, out: &mut Outputs) {
        let State::Leader(leader) = &self.state else {
            unreachable!("only a leader resigns");
        };
        let preferred = self.present_successors(now, leader);
        let transfer = leader.transfer.as_ref();
        let has_slow_disk = transfer.is_some_and(|transfer| transfer.cause == Cause::SlowDisk);
        let is_finished = leader.is_finished(self.log.end());
        let heir = transfer.filter(|transfer| transfer.cause == Cause::Priority && is_finished);
        self.heir = heir.map(|transfer| transfer.successor);
        let gives_way = transfer.is_some() || self.is_disk_full;
        let mut resigned = self.new_resigned(now, preferred);
        resigned.gives_way = gives_way;
        resigned.has_slow_disk = has_slow_disk;
        if has_slow_disk {
            self.demote(now, self.local_id());
        }
        let unchanged = *self.election();
        self.enter(State::Resigned(resigned), unchanged, None, reason, out);
    }

    /// A resigned leader that has told nobody yet.
    pub(crate) fn new_resigned(&mut self, now: Instant, preferred: Vec<ReplicaKey>) -> Resigned {
        Resigned {
            election_deadline: self.random_election_deadline(now),
            unacknowledged: self.other_voters().collect(),
            preferred,
            has_slow_disk: false,
            gives_way: false,
            is_hurried: false,
        }
    }

    /// A voter has heard that this leader resigns.
    pub(crate) fn on_end_acknowledged(&mut self, from: NodeId) {
        self.requests.succeeded(from);
        if let State::Resigned(resigned) = &mut self.state {
            resigned.unacknowledged.retain(|id| *id != from);
        }
    }

    /// Whether a resigned leader has anybody who could succeed it.
    pub(crate) fn may_be_succeeded(&self) -> bool {
        matches!(self.state, State::Resigned(_)) && self.gone.len() < self.other_voters().count()
    }

    /// The election timer of a resigned leader: its epoch is over.
    pub(crate) fn leave_own_epoch(&mut self, now: Instant, out: &mut Outputs) {
        if let Some(epoch) = self.next_epoch() {
            let is_hurried = matches!(&self.state, State::Resigned(state) if state.is_hurried);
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
