//! The requests and responses exchanged between replicas, independent of their wire format.
//!
//! The cluster id, topic and partition are validated during decoding, so every message here
//! concerns the quorum's single log. Messages contain no record data. A Fetch response only
//! specifies a range, and the driver attaches the bytes.

use crate::transfer::trouble::DiskTrouble;
use alloc::vec::Vec;
use quorate_types::{
    Endpoint, Epoch, ErrorCode, Holder, NodeId, Offset, OffsetAndEpoch, ReplicaKey,
};

/// A request that one replica sends another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// A candidate or prospective candidate asks for a vote.
    Vote(VoteRequest),
    /// A leader announces itself, or checks that a replica still follows it.
    BeginQuorumEpoch(BeginQuorumEpochRequest),
    /// A leader resigns, a candidate withdraws, or an operator requests a leadership transfer.
    EndQuorumEpoch(EndQuorumEpochRequest),
    /// A replica fetches records; its offset acknowledges what it has flushed.
    Fetch(FetchRequest),
    /// A replica requests a chunk of a snapshot.
    FetchSnapshot(FetchSnapshotRequest),
}

impl Request {
    /// Returns whether this is a pipelined Fetch that continues an existing session.
    #[must_use]
    pub fn continues_session(&self) -> bool {
        let Self::Fetch(fetch) = self else {
            return false;
        };
        fetch.session.is_some_and(|session| !session.is_first())
    }
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The response to a Vote request.
    Vote(VoteResponse),
    /// The response to a BeginQuorumEpoch request.
    BeginQuorumEpoch(EpochResponse),
    /// The response to an EndQuorumEpoch request.
    EndQuorumEpoch(EpochResponse),
    /// The response to a Fetch request.
    Fetch(FetchResponse),
    /// The response to a FetchSnapshot request.
    FetchSnapshot(FetchSnapshotResponse),
}

impl Response {
    /// Returns the error code of the response.
    #[must_use]
    pub fn error(&self) -> ErrorCode {
        match self {
            Self::Vote(response) => response.error,
            Self::BeginQuorumEpoch(response) | Self::EndQuorumEpoch(response) => response.error,
            Self::Fetch(response) => response.error,
            Self::FetchSnapshot(response) => response.error,
        }
    }
}

/// A request for a vote or a KIP-996 pre-vote (Vote, API key 52).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// The intended recipient, if the sender specified one.
    pub voter: Option<ReplicaKey>,
    /// The sender's epoch. It is already incremented for a vote, but not for a pre-vote.
    pub epoch: Epoch,
    /// The replica that requests the vote.
    pub replica: ReplicaKey,
    /// The sender's durable log end offset and last epoch. The receiving replica validates their
    /// range.
    pub last: OffsetAndEpoch,
    /// Whether this is a pre-vote, which only asks whether a vote would be granted.
    pub pre_vote: bool,
}

/// The current epoch and leader, as known to the sender of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderInfo {
    /// The sender's epoch.
    pub epoch: Epoch,
    /// The leader of the sender's epoch, if known.
    pub leader_id: Option<NodeId>,
    /// The leader's endpoint, if known.
    pub endpoint: Option<Endpoint>,
}

/// Response to Vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteResponse {
    /// The error code, such as `FENCED_LEADER_EPOCH` or `INVALID_VOTER_KEY`. A peer without
    /// pre-vote support returns `UNSUPPORTED_VERSION`.
    pub error: ErrorCode,
    /// The epoch and leader known to the voter.
    pub leader: LeaderInfo,
    /// Whether the vote is granted.
    pub granted: bool,
}

/// A leader's announcement of its epoch (BeginQuorumEpoch, API key 53).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeginQuorumEpochRequest {
    /// The intended recipient, if the sender specified one.
    pub voter: Option<ReplicaKey>,
    /// The new leader.
    pub leader_id: NodeId,
    /// The leader's epoch.
    pub epoch: Epoch,
    /// The leader's endpoint on the default controller listener, if sent (v1).
    pub endpoint: Option<Endpoint>,
    /// The process that acts as each voter, according to the leader. Not part of Kafka's protocol.
    pub holders: Vec<Holder>,
}

/// A leader's announcement that it resigns (EndQuorumEpoch, API key 54).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndQuorumEpochRequest {
    /// The id of the resigning leader, or -1 if a candidate is withdrawing.
    pub leader_id: NodeId,
    /// The epoch that is ending.
    pub epoch: Epoch,
    /// The preferred successors, best first. Directory ids are undefined in v0.
    pub preferred_candidates: Vec<ReplicaKey>,
    /// The leader's endpoint, if sent.
    pub endpoint: Option<Endpoint>,
    /// Whether the leader resigns because its disk, link or CPU is slow. If so, it gets the lowest
    /// leader priority for at least ten minutes.
    pub has_slow_disk: bool,
}

/// Response to BeginQuorumEpoch and EndQuorumEpoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochResponse {
    /// The error code, such as `FENCED_LEADER_EPOCH` or `INVALID_VOTER_KEY`, or `NONE` on success.
    pub error: ErrorCode,
    /// The epoch and leader known to the responding node.
    pub leader: LeaderInfo,
}

/// A replica's request for records (Fetch, API key 1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRequest {
    /// The fetching replica. The id is -1 for an anonymous observer.
    pub replica: ReplicaKey,
    /// The sender's epoch.
    pub current_leader_epoch: Epoch,
    /// The end of the sender's flushed log. It acknowledges all earlier records.
    pub fetch_offset: Offset,
    /// Epoch of the sender's last record; 0 for an empty log.
    pub last_fetched_epoch: Epoch,
    /// How long the leader may wait for new records, in ms. 0 requests an immediate response, and
    /// negative values are invalid.
    pub max_wait_ms: i32,
    /// The size limit for the records in the response. The first batch is sent whole even if it is
    /// larger.
    pub max_bytes: i32,
    /// The sender's high watermark, or -1 if it knows none. `None` if the request omits the field
    /// (before v18, or `i64::MAX` on the wire).
    pub high_watermark: Option<Offset>,
    /// Whether the sender, typically an observer, asks for its replication lag. Not part of Kafka's
    /// protocol.
    pub wants_lag: bool,
    /// The pipelining session that this Fetch opens or continues, or `None` for a standalone Fetch.
    /// Not part of Kafka's protocol.
    pub session: Option<FetchSession>,
    /// The sender's disk problems. Not part of Kafka's protocol.
    pub trouble: DiskTrouble,
    /// The sender's wall-clock time and compaction progress. Not part of Kafka's protocol.
    pub cleanup: Option<CleanupReport>,
    /// The receiver's id for the connection on which the request arrived. The sender sets it to 0.
    ///
    /// A second standalone Fetch on the same connection proves that the previous response was
    /// received.
    pub connection: u64,
}

/// Identifies a sequence of pipelined Fetch requests, which are sent without waiting for earlier
/// responses.
///
/// The leader tracks how far it has sent, and each Fetch reports how far the follower has flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchSession {
    /// A random, non-zero session id chosen by the follower.
    pub id: i64,
    /// The number of responses received in this session. 0 opens the session, and makes the leader
    /// start at the fetch offset.
    pub answers: u64,
}

impl FetchSession {
    /// Returns whether this Fetch opens the session.
    #[must_use]
    pub fn is_first(&self) -> bool {
        self.answers == 0
    }
}

/// How far behind its leader an observer is, as the leader sees it (KIP-595, "dirty offset" and
/// "lastCaughtUpTimeMs").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The leader's log end offset (exclusive), committed or not.
    pub leader_end: Offset,
    /// The time in ms since the observer was last caught up, or `None` if it never was.
    pub caught_up_ms_ago: Option<u64>,
}

/// A Fetch response, without the record data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchResponse {
    /// The error code, such as `NOT_LEADER_OR_FOLLOWER` or `FENCED_LEADER_EPOCH`, or `NONE` on
    /// success.
    pub error: ErrorCode,
    /// The leader's epoch and identity.
    pub leader: LeaderInfo,
    /// The leader's high watermark, if it knows it.
    pub high_watermark: Option<Offset>,
    /// The leader's log start offset.
    pub log_start_offset: Offset,
    /// Set if the fetcher's log diverges from the leader's. Holds the leader's largest epoch that
    /// is not above the fetcher's, and that epoch's end offset.
    pub diverging: Option<OffsetAndEpoch>,
    /// The offset from which the driver must attach records, or `None` if the response carries
    /// none.
    pub records_from: Option<Offset>,
    /// The leader's retention and compaction progress. Not part of Kafka's protocol.
    pub cleanup: Option<CleanupProgress>,
    /// The observer's replication lag, if it asked for it.
    pub lag: Option<Lag>,
    /// The offset at which the next response of the pipelining session will start, or `None` if
    /// there is no session.
    pub next_offset: Option<Offset>,
    /// The snapshot that the fetcher must load instead of fetching records, if any.
    pub snapshot: Option<OffsetAndEpoch>,
}

/// A voter's clock and compaction progress, which the leader needs before it deletes records by
/// age.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupReport {
    /// The sender's wall-clock time, in ms since the Unix epoch.
    pub wall_ms: i64,
    /// The offset up to which the sender has compacted its log. It serves no record that is
    /// superseded below this offset.
    pub compacted_end: Offset,
    /// The offset below which retention has removed the sender's records, if the sender reports it.
    /// The value is [`Self::REMOVAL_IN_PROGRESS`] while that offset may still rise.
    pub removed_end: Option<Offset>,
}

impl CleanupReport {
    /// The `removed_end` of a replica that is still finishing a removal which it began as leader.
    pub const REMOVAL_IN_PROGRESS: Offset = Offset(-2);

    /// Creates a report from a wall-clock time and a compacted offset.
    #[must_use]
    pub fn new(wall_ms: i64, compacted_end: Offset) -> Self {
        Self {
            wall_ms,
            compacted_end,
            removed_end: None,
        }
    }
}

/// The leader's retention and compaction progress, which determines what its followers may delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupProgress {
    /// The leader keeps no record before this offset.
    pub earliest: Offset,
    /// The minimum [`CleanupReport::compacted_end`] over all voters.
    pub compacted_end: Offset,
    /// Tombstones before this offset have expired.
    pub tombstones_end: Offset,
}

impl CleanupProgress {
    /// Creates a progress value from its three offsets.
    #[must_use]
    pub fn new(earliest: Offset, compacted_end: Offset, tombstones_end: Offset) -> Self {
        Self {
            earliest,
            compacted_end,
            tombstones_end,
        }
    }
}

/// A request for a chunk of a snapshot (FetchSnapshot, API key 59, KIP-630).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshotRequest {
    /// The requesting replica.
    pub replica: ReplicaKey,
    /// The sender's epoch.
    pub current_leader_epoch: Epoch,
    /// The end offset and epoch that identify the snapshot.
    pub id: OffsetAndEpoch,
    /// The byte position in the snapshot at which the chunk starts.
    pub position: i64,
    /// The maximum size of the chunk, in bytes.
    pub max_bytes: i32,
    /// The receiver's id for the connection on which the request arrived. See
    /// [`FetchRequest::connection`].
    pub connection: u64,
}

/// A FetchSnapshot response, without the snapshot data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshotResponse {
    /// The error code, such as `SNAPSHOT_NOT_FOUND` or `POSITION_OUT_OF_RANGE`, or `NONE` on
    /// success.
    pub error: ErrorCode,
    /// The leader's epoch and identity.
    pub leader: LeaderInfo,
    /// The end offset and epoch that identify the snapshot.
    pub id: OffsetAndEpoch,
    /// The total size of the snapshot, in bytes.
    pub size: u64,
    /// The byte position in the snapshot at which this chunk starts.
    pub position: i64,
    /// The size of the received chunk, in bytes. The sender sets it to 0.
    pub bytes: u64,
}
