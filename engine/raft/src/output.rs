//! The actions that the state machine asks its driver to perform.
//!
//! Outputs must be executed in order. A message that depends on durable state, such as a granted
//! vote or the next Fetch, is not emitted until the disk has reported completion. So a driver
//! cannot send it too early.

use crate::membership::voters::VotersRecord;
use crate::message::{FetchResponse, FetchSnapshotResponse, Request, Response};
use alloc::vec::Vec;
use quorate_types::{ElectionState, Epoch, NodeId, Offset, OffsetAndEpoch, Peer, ReplicaKey};

/// An opaque id, chosen by the driver, that links an incoming request to its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestToken(pub u64);

/// The id of an outgoing request. A response is accepted only while its id is outstanding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// A counter of the local log's truncations and replacements by a snapshot. Flush reports from an
/// older generation are ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Generation(pub u64);

/// The sequence number of a write to the quorum-state file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ElectionSeq(pub u64);

/// The role of a replica, using Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// The replica is not following a leader or running for election.
    Unattached,
    /// The replica is collecting pre-votes to learn whether it could win an election.
    Prospective,
    /// The replica is collecting votes in a new epoch.
    Candidate,
    /// The replica is the leader of its epoch.
    Leader,
    /// The replica fetches from the leader of its epoch.
    Follower,
    /// The replica was the leader of its epoch and has stepped down.
    Resigned,
}

/// An action that the driver must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a request. Unless it continues a pipelining session, any request still in flight to the
    /// same peer is obsolete, and its connection may be dropped.
    Send {
        /// The destination peer.
        to: Peer,
        /// The id to pass back with the response.
        id: RequestId,
        /// The request to send.
        request: Request,
    },
    /// Send a response that carries no record or snapshot data.
    Respond {
        /// The token of the request being answered.
        token: RequestToken,
        /// The response.
        response: Response,
    },
    /// Send a Fetch response. If `response.records_from` is set, attach records from that offset:
    /// up to `max_bytes`, but at least one whole batch.
    RespondFetch {
        /// The token of the request being answered.
        token: RequestToken,
        /// The response.
        response: FetchResponse,
        /// The request's size limit for the attached records.
        max_bytes: i32,
        /// The exclusive upper bound for the offsets of the attached records. It is always a batch
        /// boundary.
        records_end: Offset,
        /// The fetching replica, if it is pipelining. The driver must then put the end offset of
        /// the attached records in `response.next_offset`, and pass it to
        /// [`on_records_sent`](crate::Raft::on_records_sent).
        tell_end: Option<ReplicaKey>,
    },
    /// Append the LeaderChange control batch of a new epoch at `base_offset` (one record).
    AppendLeaderChange {
        /// The offset of the batch, which is the current log end.
        base_offset: Offset,
        /// The new leader's epoch.
        epoch: Epoch,
        /// All voters.
        voters: Vec<NodeId>,
        /// The voters that voted for this leader, including itself.
        granting: Vec<NodeId>,
    },
    /// Append a control batch that ends with a voters record. If `base_offset` is below
    /// `record.offset`, the batch starts with a record that sets kraft.version to 1.
    AppendVoters {
        /// The offset of the batch, which is the current log end.
        base_offset: Offset,
        /// The leader's epoch.
        epoch: Epoch,
        /// The voters record to append.
        record: VotersRecord,
    },
    /// Append the first `count` batches of the Fetch response being handled. This is executed
    /// before the call's other outputs.
    AppendFetched {
        /// The number of batches to append.
        count: usize,
    },
    /// Truncate the log to `end_offset`, and report completion as a flush up to that offset. Flush
    /// reports must carry `generation` from then on.
    Truncate {
        /// New log end (exclusive).
        end_offset: Offset,
        /// The log generation to use in flush reports after the truncation.
        generation: Generation,
    },
    /// Send a FetchSnapshot response. Attach between one and `max_bytes` bytes of the snapshot,
    /// starting at `response.position`.
    RespondSnapshot {
        /// The token of the request being answered.
        token: RequestToken,
        /// The response.
        response: FetchSnapshotResponse,
        /// The request's size limit for the snapshot chunk.
        max_bytes: i32,
    },
    /// Store the snapshot chunk of the response being handled. Then call
    /// [`on_snapshot_stored`](crate::Raft::on_snapshot_stored), or
    /// [`on_snapshot_loaded`](crate::Raft::on_snapshot_loaded) if the snapshot is complete.
    StoreSnapshot {
        /// The end offset and epoch that identify the snapshot.
        id: OffsetAndEpoch,
        /// The byte position of the chunk in the snapshot.
        position: u64,
        /// The total size of the snapshot, in bytes.
        size: u64,
    },
    /// Replace the log with the stored snapshot `id`, and report completion as a flush up to the
    /// snapshot's end offset. Flush reports must carry `generation` from then on.
    ReplaceLog {
        /// The end offset and epoch that identify the snapshot.
        id: OffsetAndEpoch,
        /// The log generation to use in flush reports after the replacement.
        generation: Generation,
        /// Whether the snapshot contains a voter set.
        names_voters: bool,
    },
    /// Durably write the quorum-state file, then report `seq`. Emitted at most once per input, and
    /// always at startup.
    PersistElection {
        /// The increasing sequence number to report when the write is durable.
        seq: ElectionSeq,
        /// The election state to write.
        election: ElectionState,
    },
    /// The high watermark has advanced. It never decreases within a leader's epoch.
    Commit {
        /// The offset below which all records are committed.
        high_watermark: Offset,
    },
    /// The replica started, or changed its role or epoch. The driver should log this, and fail
    /// pending appends if the replica is no longer the leader.
    Become {
        /// The new role.
        role: Role,
        /// The epoch after the role change.
        epoch: Epoch,
        /// The leader, if known.
        leader_id: Option<NodeId>,
        /// A human-readable reason for the role change.
        reason: &'static str,
    },
    /// The replica found an inconsistency, usually a peer's message that contradicts the local
    /// state. The driver should log and count this.
    Conflict {
        /// A human-readable description of the conflict.
        what: &'static str,
        /// The sender of the conflicting message, if known.
        from: Option<NodeId>,
    },
    /// The graceful shutdown is complete, and there is no successor left to wait for.
    ShutdownComplete,
}

/// A list of actions for the driver, in execution order.
pub type Outputs = Vec<Output>;
