//! What the core is told at its start, and the small values that its calls give back.
//!
//! Nothing here does any work; ranges are checked where the configuration file is read.

use crate::handover::HandOver;
use crate::handover::trouble::DiskTrouble;
use crate::message::{Lag, LeaderInfo};
use crate::replication::arrival::RESPONSE_RATE_MIN;
use crate::types::{Endpoint, Epoch, Instant, NodeId, Offset, Peer, ReplicaKey, VoterSet};
use alloc::vec::Vec;

/// Who this replica is, whom it forms a quorum with, and how patient it is.
#[derive(Clone, Debug)]
pub struct Config {
    /// This replica; its id is not negative.
    pub local: ReplicaKey,
    /// The static voters (kraft.version 0): their directory ids are undefined. May lack this
    /// replica, which is then an observer.
    pub voters: VoterSet,
    /// Whom to ask for the leader (negative ids). Empty: the voters other than this replica.
    pub bootstrap: Vec<Peer>,
    /// Where peers reach this replica; told in BeginQuorumEpoch and in responses that name the
    /// leader.
    pub local_endpoint: Endpoint,
    /// `controller.quorum.election.timeout.ms`: an election may take this long and up to as much
    /// again at random.
    pub election_timeout_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`: a follower that hears nothing of its leader for this
    /// long stands for election.
    pub fetch_timeout_ms: u64,
    /// `controller.quorum.progress.timeout.ms`: a leader from which no majority fetches for this
    /// long resigns.
    pub progress_timeout_ms: u64,
    /// `controller.quorum.election.backoff.max.ms`: the longest pause before standing for election
    /// after an EndQuorumEpoch or a lost election.
    pub election_backoff_max_ms: u64,
    /// `election.early.jitter.ms`: a follower at whose leader's address nobody listens asks for
    /// pre-votes after a pause of up to this, at random.
    pub election_early_jitter_ms: u64,
    /// `controller.quorum.request.timeout.ms`: a request without a response for this long has
    /// failed.
    pub request_timeout_ms: u64,
    /// `controller.quorum.retry.backoff.ms`: the pause after a first failure.
    pub retry_backoff_ms: u64,
    /// `quorum.retry.backoff.max.ms`: the pause doubles with each failure in a row up to this.
    pub retry_backoff_max_ms: u64,
    /// How long the leader may hold a Fetch of this replica, in ms.
    pub fetch_max_wait_ms: i32,
    /// Bound of the records in one response to a Fetch of this replica, in bytes.
    pub fetch_max_bytes: i32,
    /// `fetch.pipeline.depth`: Fetches that this replica keeps in flight to its leader, 1 to
    /// [`FETCH_PIPELINE_DEPTH_MAX`](crate::FETCH_PIPELINE_DEPTH_MAX). 1: as Kafka does it.
    pub fetch_pipeline_depth: usize,
    /// `fetch.hw.linger.ms`: how long this leader may hold a response that would carry nothing but
    /// a newer high watermark, in ms. Records that come meanwhile take it with them. 0: not at all.
    pub fetch_hw_linger_ms: u64,
    /// The rate in bytes a second from which on a response that is still arriving counts as a sign
    /// of life: [`RESPONSE_RATE_MIN`].
    pub response_rate_min: u64,
    /// Whom a leader prefers to itself.
    pub hand_over: HandOver,
    /// Seed of every random choice. The node id is mixed in, so that replicas which share a seed do
    /// not stand for election at the same moment.
    pub seed: u64,
}

impl Config {
    /// A replica with the defaults of the configuration's keys, for tests and benches that change a
    /// few of them.
    #[must_use]
    pub fn with_defaults(local: ReplicaKey, voters: VoterSet, local_endpoint: Endpoint) -> Self {
        Self {
            local,
            voters,
            bootstrap: Vec::new(),
            local_endpoint,
            election_timeout_ms: 1000,
            fetch_timeout_ms: 2000,
            progress_timeout_ms: 3000,
            election_backoff_max_ms: 1000,
            election_early_jitter_ms: 10,
            request_timeout_ms: 2000,
            retry_backoff_ms: 20,
            retry_backoff_max_ms: 1000,
            fetch_max_wait_ms: 500,
            fetch_max_bytes: 1 << 20,
            fetch_pipeline_depth: 1,
            fetch_hw_linger_ms: 5,
            response_rate_min: RESPONSE_RATE_MIN,
            hand_over: HandOver::default(),
            seed: 1,
        }
    }
}

/// The first offset of an epoch in the log, as `leader-epoch-checkpoint` keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: Epoch,
    /// Offset of its first record.
    pub start_offset: Offset,
}

/// Where the epochs begin of a log that lost its records before `start` and ends at `end`
/// (exclusive).
#[must_use]
pub fn epochs_from(epochs: &[EpochStart], start: Offset, end: Offset) -> Vec<EpochStart> {
    let older = epochs.partition_point(|entry| entry.start_offset <= start);
    // The epoch that the first record is of may have begun before it.
    let first = older.checked_sub(1).map(|index| EpochStart {
        start_offset: start,
        ..epochs[index]
    });
    let kept = first.into_iter().chain(epochs[older..].iter().copied());
    kept.filter(|entry| entry.start_offset < end).collect()
}

/// The log as recovery found it; all of it is flushed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// First offset that is still there.
    pub start_offset: Offset,
    /// Log end offset (exclusive).
    pub end_offset: Offset,
    /// Epochs of the log, ascending in epoch and offset.
    pub epochs: Vec<EpochStart>,
}

/// Where an append of the leader goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Epoch of the batch.
    pub epoch: Epoch,
}

/// This replica does not take appends: it does not lead, or its leadership is not durable yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotLeader {
    /// The leader as far as it is known here.
    pub leader: LeaderInfo,
}

/// Why no response came to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestFailure {
    /// The connection broke.
    Disconnected,
    /// The peer could not be reached or refused the connection.
    Refused,
    /// The peer does not know the API in a version that can carry the request.
    UnsupportedVersion,
}

/// How a follower stands to its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Following {
    /// What the leader last said its high watermark was; `None` until it did.
    pub leader_high_watermark: Option<Offset>,
    /// A Fetch has succeeded since this leader is followed.
    pub has_fetched: bool,
    /// Until when a voter waits for the next sign of life of the leader.
    pub fetch_deadline: Instant,
    /// An observer's: when its leader last said how far behind it is, and what. `None` of a leader
    /// that does not say it, such as Kafka's.
    pub lag: Option<(Instant, Lag)>,
    /// Its Fetches are pipelined: they do not wait for each other's responses.
    pub is_pipelining: bool,
}

impl Following {
    /// Whether a log that ends at `log_end` has all that the leader says is committed.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn has_committed(&self, log_end: Offset) -> bool {
        self.leader_high_watermark.is_some_and(|end| end <= log_end)
    }
}

/// The quorum as its leader sees it (DescribeQuorum).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDescription {
    /// This node.
    pub leader_id: NodeId,
    /// Its epoch.
    pub leader_epoch: Epoch,
    /// Unknown until a record of this epoch is committed.
    pub high_watermark: Option<Offset>,
    /// Every voter, ascending by id.
    pub voters: Vec<ReplicaDescription>,
    /// Replicas with an id that fetched in the last five minutes without being voters.
    pub observers: Vec<ReplicaDescription>,
    /// The voters at the end of the reassignment that is under way; none if there is none.
    pub targets: Vec<TargetDescription>,
}

/// A voter that a reassignment is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetDescription {
    /// The replica.
    pub replica: ReplicaKey,
    /// Why it cannot become a voter now. `None`: it is one, or could be one.
    pub obstacle: Option<Obstacle>,
}

/// Why a replica cannot become a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It does not fetch from the leader.
    Silent,
    /// It has not said where it is reached, or does not support kraft.version 1.
    Unsupported,
    /// It has not caught up: it lacks so many records.
    Lagging(u64),
}

/// One replica as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaDescription {
    /// Who. The directory id is the one it fetches with, undefined if it never did.
    pub replica: ReplicaKey,
    /// Its flushed end as its last Fetch said; unknown until it fetched. The leader's own: its log
    /// end offset.
    pub log_end_offset: Option<Offset>,
    /// When it fetched last.
    pub last_fetch: Option<Instant>,
    /// When it last had everything that the leader had at the time.
    pub last_caught_up: Option<Instant>,
    /// What is wrong with its disk.
    pub trouble: DiskTrouble,
}
