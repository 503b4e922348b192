//! A disk without room: what clients and other replicas notice of it.
//!
//! The log writer finds out, mostly when it prepares the next segment, and says so long before the
//! active one is full. From then on clients' appends are refused, for them to try elsewhere; the
//! core hands the leadership over; and an election for which there is no room is saved again until
//! there is, so that a vote comes late instead of never.

use super::Replica;
use crate::now::Now;
use crate::work::Work;
use quorate_raft::{ElectionSeq, ElectionState, Instant};

/// Time between two tries of what found no room.
pub const FULL_DISK_RETRY_MS: u64 = 1000;

/// The election that was last to be saved.
#[derive(Debug, Default)]
pub(super) struct LastElection {
    asked: Option<(ElectionSeq, ElectionState)>,
    /// There was no room for it: when to try again.
    again_at: Option<Instant>,
}

impl Replica {
    /// See [`quorate_raft::Raft::set_may_lead`].
    #[doc(hidden)]
    pub fn set_may_lead(&mut self, now: Now, may_lead: bool) {
        self.raft.set_may_lead(may_lead);
        self.raft.on_tick(now.instant, &mut self.outputs);
        self.carry_out(now);
    }

    /// Whether there is no room for the log to go on.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.raft.is_disk_full()
    }

    /// Whether this disk is full, or those of too many other voters.
    pub(super) fn lacks_room(&self) -> bool {
        self.raft.is_disk_full() || self.raft.is_majority_full()
    }

    pub(super) fn on_disk_room(&mut self, now: Now, has_room: bool) {
        self.space.is_log_full = !has_room;
        self.tell_core_of_room(now);
    }

    /// The disk is also full if it has no room for the next snapshot (`space.rs`).
    pub(super) fn tell_core_of_room(&mut self, now: Now) {
        let has_room = !self.space.is_full();
        if has_room != self.raft.is_disk_full() {
            return;
        }
        self.raft
            .on_disk_room(now.instant, has_room, &mut self.outputs);
        self.carry_out(now);
    }

    pub(super) fn persist_election(&mut self, seq: ElectionSeq, election: ElectionState) {
        self.last_election = LastElection {
            asked: Some((seq, election)),
            again_at: None,
        };
        self.emit(Work::PersistElection(seq, election));
    }

    /// There was no room for election `seq`. It is saved again in a while, unless a newer one is to
    /// be saved by then: that one counts for both.
    pub fn on_election_found_no_room(&mut self, now: Now, seq: ElectionSeq) {
        let last = &mut self.last_election;
        if last.asked.is_some_and(|(asked, _)| asked == seq) {
            last.again_at = Some(now.instant.plus_ms(FULL_DISK_RETRY_MS));
        }
    }

    pub(super) fn save_election_again(&mut self, now: Now) {
        let last = &mut self.last_election;
        if last.again_at.is_some_and(|at| at <= now.instant) {
            last.again_at = None;
            let (seq, election) = last.asked.expect("it found no room");
            self.emit(Work::PersistElection(seq, election));
        }
    }

    pub(super) fn election_deadline(&self) -> Option<Instant> {
        self.last_election.again_at
    }
}
