//! The reads of the disk that are under way, and who waits for each.

use crate::work::read_id::ReadId;
use quorate_raft::{
    FetchResponse, FetchSnapshotResponse, Generation, Offset, ReplicaKey, RequestToken,
};
use std::collections::HashMap;

/// Reads of the disk under way at once, for replicas and consumers together.
const READS_MAX: usize = 64;

/// How many of them consumers may have: a replica that catches up always finds room.
const CONSUMER_READS_MAX: usize = 48;

pub(super) enum PendingRead {
    Replica {
        token: RequestToken,
        response: FetchResponse,
        tell_end: Option<ReplicaKey>,
    },
    Consumer,
    /// Records before the log, out of the snapshot.
    Compacted {
        /// Where the log began.
        below: Offset,
        bytes_max: usize,
    },
    /// A piece of a snapshot.
    Piece {
        token: RequestToken,
        response: FetchSnapshotResponse,
    },
    /// To see that the log can be read.
    Scrub,
    /// To see that the snapshot can be read.
    SnapshotCheck,
    /// To make the derived state anew.
    Replay,
    /// For the index of the keys, out of the log and out of the snapshot.
    Keys,
    SnapshotKeys,
    /// For a state machine or its backup, likewise.
    Lent,
    LentSnapshot,
}

/// Each read with the generation of the log in which it began.
#[derive(Default)]
pub(super) struct Reads {
    pending: HashMap<ReadId, (Generation, PendingRead)>,
    next_id: u64,
}

impl Reads {
    pub(super) fn begin(&mut self, generation: Generation, read: PendingRead) -> ReadId {
        let id = ReadId(self.next_id);
        self.next_id += 1;
        self.resume(id, generation, read);
        id
    }

    /// A read that has ended goes on elsewhere, for the same requester.
    pub(super) fn resume(&mut self, id: ReadId, generation: Generation, read: PendingRead) {
        assert!(id.0 < self.next_id, "{id:?} has never begun");
        self.pending.insert(id, (generation, read));
    }

    /// `None` if nobody waits for it any more.
    pub(super) fn end(&mut self, id: ReadId) -> Option<(Generation, PendingRead)> {
        self.pending.remove(&id)
    }

    pub(super) fn is_pending(&self, id: ReadId) -> bool {
        self.pending.contains_key(&id)
    }

    /// The connection of this request of a peer is gone.
    pub(super) fn forget(&mut self, gone: RequestToken) {
        self.pending.retain(|_, (_, read)| match read {
            PendingRead::Replica { token, .. } | PendingRead::Piece { token, .. } => *token != gone,
            _ => true,
        });
    }

    pub(super) fn has_room(&self) -> bool {
        self.pending.len() < READS_MAX
    }

    pub(super) fn has_room_for_consumer(&self) -> bool {
        let reads = self.pending.values().map(|(_, read)| read);
        let consumers = reads
            .filter(|read| matches!(read, PendingRead::Consumer | PendingRead::Compacted { .. }));
        self.has_room() && consumers.count() < CONSUMER_READS_MAX
    }
}
