//! Tracks in-flight disk reads and their purposes.

use crate::work::read_id::ReadId;
use quorate_raft::{
    FetchResponse, FetchSnapshotResponse, Generation, Offset, ReplicaKey, RequestToken,
};
use std::collections::{HashMap, VecDeque};

/// Maximum number of concurrent disk reads for replicas and consumers combined.
const CONCURRENT_READS_MAX: usize = 64;

/// Maximum number of concurrent disk reads for consumers, which leaves slots for lagging replicas.
const CONSUMER_READS_MAX: usize = 48;

/// Maximum number of concurrent disk reads with those for voters, so that lagging observers cannot
/// keep a voter from catching up.
const READS_WITH_VOTERS_MAX: usize = CONCURRENT_READS_MAX + 32;

/// Number of requests of voters that are remembered. A request that needs the disk is answered
/// within its iteration, so only the latest ones matter.
const VOTER_REQUESTS_MAX: usize = 64;

pub(super) enum PendingRead {
    Replica {
        token: RequestToken,
        response: FetchResponse,
        tell_end: Option<ReplicaKey>,
    },
    Consumer,
    /// A consumer's read from the compacted snapshot.
    Compacted {
        /// The offset at which the segments took over from the snapshot when the read started.
        below: Offset,
        bytes_max: usize,
    },
    /// A snapshot chunk for a FetchSnapshot response.
    Piece {
        token: RequestToken,
        response: FetchSnapshotResponse,
    },
    /// A background integrity check of the log.
    Scrub,
    /// A background integrity check of the snapshot.
    SnapshotCheck,
    /// A log read for rebuilding the derived state.
    Replay,
    /// A log read for building the key index.
    Keys,
    SnapshotKeys,
    /// A read of the first batch of an epoch, for its checksum.
    EpochStart(quorate_raft::EpochStart),
    /// A log read for the state machine or a backup.
    Lent,
    LentSnapshot,
}

/// The in-flight disk reads, each with the log generation in which it started.
#[derive(Default)]
pub(super) struct DiskReads {
    reads_in_flight: HashMap<ReadId, (Generation, PendingRead)>,
    next_id: u64,
    /// The latest requests of voters that arrived while other reads were in flight.
    voter_requests: VecDeque<RequestToken>,
}

impl DiskReads {
    pub(super) fn register_read(&mut self, generation: Generation, read: PendingRead) -> ReadId {
        let id = ReadId(self.next_id);
        self.next_id += 1;
        self.register_follow_up_read(id, generation, read);
        id
    }

    /// Registers a follow-up read under an existing id, so that the same requester gets the result.
    pub(super) fn register_follow_up_read(
        &mut self,
        id: ReadId,
        generation: Generation,
        read: PendingRead,
    ) {
        assert!(id.0 < self.next_id, "{id:?} has never begun");
        self.reads_in_flight.insert(id, (generation, read));
    }

    /// Removes a completed read. Returns `None` if it was cancelled.
    pub(super) fn complete_read(&mut self, id: ReadId) -> Option<(Generation, PendingRead)> {
        self.reads_in_flight.remove(&id)
    }

    pub(super) fn is_pending(&self, id: ReadId) -> bool {
        self.reads_in_flight.contains_key(&id)
    }

    /// Cancels the reads for a peer request whose connection has closed.
    pub(super) fn cancel_reads(&mut self, gone: RequestToken) {
        self.reads_in_flight.retain(|_, (_, read)| match read {
            PendingRead::Replica { token, .. } | PendingRead::Piece { token, .. } => *token != gone,
            _ => true,
        });
    }

    pub(super) fn has_free_slot(&self) -> bool {
        self.reads_in_flight.len() < CONCURRENT_READS_MAX
    }

    #[inline]
    pub(super) fn is_idle(&self) -> bool {
        self.reads_in_flight.is_empty()
    }

    pub(super) fn note_voter_request(&mut self, token: RequestToken) {
        if self.voter_requests.len() == VOTER_REQUESTS_MAX {
            self.voter_requests.pop_front();
        }
        self.voter_requests.push_back(token);
    }

    pub(super) fn is_voter_request(&self, token: RequestToken) -> bool {
        self.voter_requests.contains(&token)
    }

    /// Returns whether a read may start for the replica that has sent the request `token`.
    pub(super) fn has_free_replica_slot(&self, token: RequestToken) -> bool {
        self.has_free_slot()
            || self.is_voter_request(token) && self.reads_in_flight.len() < READS_WITH_VOTERS_MAX
    }

    pub(super) fn has_free_consumer_slot(&self) -> bool {
        let reads = self.reads_in_flight.values().map(|(_, read)| read);
        let consumers = reads
            .filter(|read| matches!(read, PendingRead::Consumer | PendingRead::Compacted { .. }));
        self.has_free_slot() && consumers.count() < CONSUMER_READS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_gets_a_read_although_others_hold_all_slots() {
        let mut reads = DiskReads::default();
        while reads.has_free_slot() {
            reads.register_read(Generation::default(), PendingRead::Consumer);
        }
        let (voter, observer) = (RequestToken(1), RequestToken(2));
        reads.note_voter_request(voter);
        assert!(reads.has_free_replica_slot(voter));
        assert!(!reads.has_free_replica_slot(observer));
    }
}
