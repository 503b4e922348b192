//! The raft requests and responses between replicas, free of wire details.
//!
//! Cluster id, topic and partition are checked where frames become these messages; here every
//! message is about the one log of this quorum. Records do not travel in here: a Fetch response
//! names the range, and whoever drives the core attaches the bytes.

use crate::error_code::ErrorCode;
use crate::handover::trouble::DiskTrouble;
use crate::identity::Holder;
use crate::types::{Endpoint, Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey};
use alloc::vec::Vec;

/// A request that one replica sends another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// A candidate or prospective candidate asks for a vote.
    Vote(VoteRequest),
    /// A new leader announces itself.
    BeginQuorumEpoch(BeginQuorumEpochRequest),
    /// A leader resigns.
    EndQuorumEpoch(EndQuorumEpochRequest),
    /// A replica fetches records; its offset acknowledges what it has flushed.
    Fetch(FetchRequest),
    /// A replica asks for a piece of a snapshot.
    FetchSnapshot(FetchSnapshotRequest),
}

impl Request {
    /// Whether this is a Fetch that follows others of its session, on their connection.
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
    /// To a Vote.
    Vote(VoteResponse),
    /// To a BeginQuorumEpoch.
    BeginQuorumEpoch(EpochResponse),
    /// To an EndQuorumEpoch.
    EndQuorumEpoch(EpochResponse),
    /// To a Fetch.
    Fetch(FetchResponse),
    /// To a FetchSnapshot.
    FetchSnapshot(FetchSnapshotResponse),
}

impl Response {
    /// The error of the response, whatever it responds.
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

/// Vote (api key 52); `pre_vote` is KIP-996's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// The voter that is asked, if the sender named it.
    pub voter: Option<ReplicaKey>,
    /// The sender's epoch: its current one for a pre-vote, the already raised one for a vote.
    pub epoch: Epoch,
    /// Who asks.
    pub replica: ReplicaKey,
    /// The sender's log end offset and last epoch. Not range-checked yet: the core does it.
    pub last: OffsetAndEpoch,
    /// Only ask whether a vote would be granted; no state changes.
    pub pre_vote: bool,
}

/// The leader as the sender of a response knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderInfo {
    /// The sender's epoch.
    pub epoch: Epoch,
    /// Leader of that epoch, if known.
    pub leader_id: Option<NodeId>,
    /// The leader's endpoint, if known.
    pub endpoint: Option<Endpoint>,
}

/// Response to Vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteResponse {
    /// NONE, 42, 74, 104 or 125; 35 from a peer that does not know pre-votes.
    pub error: ErrorCode,
    /// Epoch and leader of the voter.
    pub leader: LeaderInfo,
    /// Whether the vote is granted.
    pub granted: bool,
}

/// BeginQuorumEpoch (api key 53).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeginQuorumEpochRequest {
    /// The voter it is meant for, if the sender named it.
    pub voter: Option<ReplicaKey>,
    /// The new leader.
    pub leader_id: NodeId,
    /// Its epoch.
    pub epoch: Epoch,
    /// The leader's endpoint on the default controller listener, if sent (v1).
    pub endpoint: Option<Endpoint>,
    /// The processes behind the voter ids, as the leader knows them. Not part of Kafka's protocol.
    pub holders: Vec<Holder>,
}

/// EndQuorumEpoch (api key 54).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndQuorumEpochRequest {
    /// The leader that resigns; -1 from a candidate that gives up.
    pub leader_id: NodeId,
    /// Its epoch.
    pub epoch: Epoch,
    /// Who should stand first, best first. Directory ids are undefined in v0.
    pub preferred_candidates: Vec<ReplicaKey>,
    /// The leader's endpoint, if sent.
    pub endpoint: Option<Endpoint>,
    /// The leader's disk is slower than the others': it is not preferred for ten minutes.
    pub has_slow_disk: bool,
}

/// Response to BeginQuorumEpoch and EndQuorumEpoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochResponse {
    /// NONE, 42, 74, 104 or 125.
    pub error: ErrorCode,
    /// Epoch and leader of the responding node.
    pub leader: LeaderInfo,
}

/// Fetch (api key 1) as a replica sends it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRequest {
    /// Who fetches; id -1 for an observer without an id.
    pub replica: ReplicaKey,
    /// The sender's epoch.
    pub current_leader_epoch: Epoch,
    /// The sender's log end offset, all of it flushed: the acknowledgement.
    pub fetch_offset: Offset,
    /// Epoch of the sender's last record; 0 for an empty log.
    pub last_fetched_epoch: Epoch,
    /// How long the response may be held, in ms. 0: respond at once. Negative: malformed.
    pub max_wait_ms: i32,
    /// Upper bound for the records of the response; one whole batch is always sent.
    pub max_bytes: i32,
    /// The sender's high watermark: `None` if the request says nothing about it (before v18, or
    /// i64::MAX), `Some(-1)` if the sender knows none.
    pub high_watermark: Option<Offset>,
    /// The sender asks how far behind it is, as observers do. Not part of Kafka's protocol.
    pub wants_lag: bool,
    /// The session that this Fetch opens or goes on with; `None`: it stands alone, as all of
    /// Kafka's do. Not part of Kafka's protocol.
    pub session: Option<FetchSession>,
    /// What is wrong with the disk of the sender. Not part of Kafka's protocol.
    pub trouble: DiskTrouble,
    /// The sender's clock and compaction. Not part of Kafka's protocol.
    pub cleanup: Option<CleanupReport>,
    /// Names the connection that it came on, for the leader alone: a replica sends a lone Fetch on
    /// the connection of the one before only when it has the response to that. The sender says 0.
    pub connection: u64,
}

/// Fetches that follow each other without waiting for each other's responses. The leader remembers
/// how far it has sent, and each Fetch says what is flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchSession {
    /// Chosen at random by the replica, not 0.
    pub id: i64,
    /// Responses that the replica has had in this session. None: this Fetch opens it, and the
    /// leader sends from its offset on, whatever it sent before.
    pub answers: u64,
}

impl FetchSession {
    /// Whether this Fetch opens the session.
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
    /// How long ago the observer had everything that the leader had, in ms; `None`: never.
    pub caught_up_ms_ago: Option<u64>,
}

/// Response to Fetch. The records, if any, travel beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchResponse {
    /// NONE, 6, 8, 42, 74, 75 or 104.
    pub error: ErrorCode,
    /// The leader's epoch and identity.
    pub leader: LeaderInfo,
    /// The leader's high watermark, if it knows it.
    pub high_watermark: Option<Offset>,
    /// The leader's log start offset.
    pub log_start_offset: Offset,
    /// The fetcher's log diverges: the leader's largest epoch not above the fetcher's, and where
    /// that epoch ends.
    pub diverging: Option<OffsetAndEpoch>,
    /// Records from here follow, up to what the log has and the request's bound. Set by the leader
    /// for whoever attaches the bytes; `None` when no records go with the response.
    pub records_from: Option<Offset>,
    /// What the leader has removed. Not part of Kafka's protocol.
    pub cleanup: Option<CleanupProgress>,
    /// To an observer that asked for it.
    pub lag: Option<Lag>,
    /// Within a session: where the leader goes on, which is the offset after the last record that
    /// it has sent (exclusive end). `None` where there is none, or none any more.
    pub next_offset: Option<Offset>,
    /// The replica must load this snapshot: the records that it lacks are gone.
    pub snapshot: Option<OffsetAndEpoch>,
}

/// What a leader must know of a voter before it removes records by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CleanupReport {
    /// The sender's time of day, in ms since 1970.
    pub wall_ms: i64,
    /// The sender serves no record that another one before this offset replaces.
    pub compacted_end: Offset,
}

impl CleanupReport {
    /// A report with these fields.
    #[must_use]
    pub fn new(wall_ms: i64, compacted_end: Offset) -> Self {
        Self {
            wall_ms,
            compacted_end,
        }
    }
}

/// What a leader has removed, and what its followers may therefore remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CleanupProgress {
    /// The leader keeps no record before this offset.
    pub earliest: Offset,
    /// The least [`CleanupReport::compacted_end`] of all voters.
    pub compacted_end: Offset,
    /// Tombstones before this offset have expired.
    pub tombstones_end: Offset,
}

impl CleanupProgress {
    /// A progress with these fields.
    #[must_use]
    pub fn new(earliest: Offset, compacted_end: Offset, tombstones_end: Offset) -> Self {
        Self {
            earliest,
            compacted_end,
            tombstones_end,
        }
    }
}

/// FetchSnapshot (api key 59, KIP-630).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshotRequest {
    /// Who asks.
    pub replica: ReplicaKey,
    /// The sender's epoch.
    pub current_leader_epoch: Epoch,
    /// Which snapshot.
    pub id: OffsetAndEpoch,
    /// First byte that is asked for.
    pub position: i64,
    /// Upper bound for the bytes of the response.
    pub max_bytes: i32,
    /// Names the connection that it came on, as in [`FetchRequest::connection`].
    pub connection: u64,
}

/// Response to FetchSnapshot. The bytes travel beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshotResponse {
    /// NONE, 6, 74, 75, 98, 99 or 104.
    pub error: ErrorCode,
    /// The leader's epoch and identity.
    pub leader: LeaderInfo,
    /// The snapshot that was asked for.
    pub id: OffsetAndEpoch,
    /// Bytes of the whole snapshot.
    pub size: u64,
    /// First byte of this piece.
    pub position: i64,
    /// How many bytes came with the response. Whoever sends it says 0.
    pub bytes: u64,
}

/// One record batch, as far as the core needs to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchMeta {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Offset after the last record (exclusive).
    pub end_offset: Offset,
    /// partitionLeaderEpoch of the batch.
    pub epoch: Epoch,
}
