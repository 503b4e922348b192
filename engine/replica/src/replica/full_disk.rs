//! Handles a full disk.
//!
//! The log writer usually detects this while preallocating the next segment, long before the active
//! one fills up. From then on, client appends get a retriable error and the Raft core tries to
//! transfer leadership. Writes of the election state are retried until they succeed, so a vote is
//! delayed but not lost.

use super::Replica;
use crate::now::Now;
use crate::work::Work;
use quorate_raft::{ElectionSeq, ElectionState, Instant};

/// Retry interval for a write that failed because the disk was full.
pub const FULL_DISK_RETRY_MS: u64 = 1000;

/// The most recent request to persist the election state, kept for retries.
#[derive(Debug, Default)]
pub(super) struct ElectionStateWrite {
    pending_write: Option<(ElectionSeq, ElectionState)>,
    /// When to retry the write after it failed on a full disk.
    retry_at: Option<Instant>,
}

impl Replica {
    /// Sets whether this replica may be the leader. See [`quorate_raft::Raft::set_may_lead`].
    pub fn set_may_lead(&mut self, now: Now, may_lead: bool) {
        self.raft.set_may_lead(may_lead);
        self.raft.on_tick(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Returns whether the disk lacks space for more records or for the next snapshot.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.raft.is_disk_full()
    }

    /// Returns whether the local disk is full, or too many other voters have full disks to commit.
    pub(super) fn lacks_disk_space(&self) -> bool {
        self.raft.is_disk_full() || self.raft.is_majority_out_of_disk_space()
    }

    pub(super) fn on_disk_space_changed(&mut self, now: Now, has_room: bool) {
        self.disk_space.is_log_disk_full = !has_room;
        self.report_disk_space(now);
    }

    /// Notifies the Raft core if the disk has become full or has recovered. Lack of space for the
    /// next snapshot also counts as full.
    pub(super) fn report_disk_space(&mut self, now: Now) {
        let has_room = !self.disk_space.is_full();
        if has_room != self.raft.is_disk_full() {
            return;
        }
        self.raft
            .on_disk_room(now.instant, has_room, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    pub(super) fn persist_election(&mut self, seq: ElectionSeq, election: ElectionState) {
        self.election_state_write = ElectionStateWrite {
            pending_write: Some((seq, election)),
            retry_at: None,
        };
        self.emit_work(Work::PersistElection(seq, election));
    }

    /// Schedules a retry for election state `seq` after the disk was full, unless a newer state
    /// supersedes it.
    pub fn on_election_found_no_room(&mut self, now: Now, seq: ElectionSeq) {
        let last = &mut self.election_state_write;
        if last.pending_write.is_some_and(|(asked, _)| asked == seq) {
            last.retry_at = Some(now.instant.plus_ms(FULL_DISK_RETRY_MS));
        }
    }

    pub(super) fn retry_election_state_write(&mut self, now: Now) {
        let last = &mut self.election_state_write;
        if last.retry_at.is_some_and(|at| at <= now.instant) {
            last.retry_at = None;
            let (seq, election) = last.pending_write.expect("it found no room");
            self.emit_work(Work::PersistElection(seq, election));
        }
    }

    pub(super) fn election_write_retry_at(&self) -> Option<Instant> {
        self.election_state_write.retry_at
    }
}
