//! The configuration of a replica, and the small value types that its methods return.
//!
//! Value ranges are validated where the configuration file is parsed, not here.

use crate::message::{Lag, LeaderInfo};
use crate::replication::arrival::RESPONSE_RATE_MIN;
use crate::transfer::HandOver;
use crate::transfer::trouble::DiskTrouble;
use alloc::vec::Vec;
use quorate_types::{
    Endpoint, Epoch, EpochStart, Instant, NodeId, Offset, Peer, ReplicaKey, VoterSet,
};

/// The configuration of a replica: its identity, its peers and its timeouts.
#[derive(Clone, Debug)]
pub struct Config {
    /// The identity of this replica. The node id must not be negative.
    pub local: ReplicaKey,
    /// The static voter set (kraft.version 0), with undefined directory ids. It applies only while
    /// the log defines no voters. A replica outside the voter set is an observer.
    pub voters: VoterSet,
    /// The bootstrap servers to ask for the leader, with negative ids. If there are none, or all
    /// have failed, the other voters are asked.
    pub bootstrap: Vec<Peer>,
    /// The address that this replica advertises in BeginQuorumEpoch and in responses that name it
    /// as the leader.
    pub local_endpoint: Endpoint,
    /// The election timeout (`controller.quorum.election.timeout.ms`). Each election uses a random
    /// timeout between one and two times this value. A slow or full disk extends it.
    pub election_timeout_ms: u64,
    /// How long a follower waits without contact from its leader before it starts an election
    /// (`controller.quorum.fetch.timeout.ms`).
    pub fetch_timeout_ms: u64,
    /// How long a leader waits without Fetch requests from a majority before it resigns
    /// (`controller.quorum.progress.timeout.ms`).
    pub progress_timeout_ms: u64,
    /// The maximum backoff before a new election after an EndQuorumEpoch or a lost election
    /// (`controller.quorum.election.backoff.max.ms`).
    pub election_backoff_max_ms: u64,
    /// The maximum random delay before a follower starts an early pre-vote because its leader
    /// appears dead (`election.early.jitter.ms`).
    pub election_early_jitter_ms: u64,
    /// How long to wait for a response before a request fails
    /// (`controller.quorum.request.timeout.ms`).
    pub request_timeout_ms: u64,
    /// The backoff after the first failed request (`controller.quorum.retry.backoff.ms`).
    pub retry_backoff_ms: u64,
    /// The upper limit of the retry backoff, which doubles with each consecutive failure
    /// (`quorum.retry.backoff.max.ms`).
    pub retry_backoff_max_ms: u64,
    /// How long the leader may hold this replica's Fetch while waiting for records, in ms.
    pub fetch_max_wait_ms: i32,
    /// The maximum size of the records that this replica requests in one Fetch, in bytes.
    pub fetch_max_bytes: i32,
    /// The number of Fetch requests kept in flight to the leader (`fetch.pipeline.depth`), from 1
    /// to [`FETCH_PIPELINE_DEPTH_MAX`](crate::FETCH_PIPELINE_DEPTH_MAX). A depth of 1 disables
    /// pipelining, as in Kafka.
    pub fetch_pipeline_depth: usize,
    /// How long the leader may delay a Fetch response that only carries a new high watermark, so
    /// that new records can share the response (`fetch.hw.linger.ms`). 0 disables the delay.
    pub fetch_hw_linger_ms: u64,
    /// The minimum transfer rate, in bytes per second, at which a partly received response shows
    /// that the peer is alive. Defaults to [`RESPONSE_RATE_MIN`].
    pub response_rate_min: u64,
    /// The settings for automatic leadership transfer.
    pub hand_over: HandOver,
    /// The seed for all random choices. The node id is mixed in, so that replicas with the same
    /// seed do not start elections at the same moment.
    pub seed: u64,
}

impl Config {
    /// Creates a configuration with default settings, for tests and benchmarks.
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

/// Returns the epoch start offsets of a log after it is cut down to the range `start..end`.
#[must_use]
pub fn epochs_from(epochs: &[EpochStart], start: Offset, end: Offset) -> Vec<EpochStart> {
    let older = epochs.partition_point(|entry| entry.start_offset <= start);
    // The epoch of the first remaining record may have started before `start`.
    let first = older.checked_sub(1).map(|index| EpochStart {
        start_offset: start,
        ..epochs[index]
    });
    let kept = first.into_iter().chain(epochs[older..].iter().copied());
    kept.filter(|entry| entry.start_offset < end).collect()
}

/// The state of the log after recovery. All of its records are durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The first offset in the log.
    pub start_offset: Offset,
    /// Log end offset (exclusive).
    pub end_offset: Offset,
    /// Epochs of the log, ascending in epoch and offset.
    pub epochs: Vec<EpochStart>,
}

/// The position that the leader assigned to an appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the first record in the batch.
    pub base_offset: Offset,
    /// Epoch of the batch.
    pub epoch: Epoch,
}

/// The error returned by an append when this replica is not the leader, or is not ready to accept
/// appends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotLeader {
    /// The current leader, as far as this replica knows.
    pub leader: LeaderInfo,
}

/// The reason why a request received no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestFailure {
    /// The connection broke.
    Disconnected,
    /// The peer could not be reached or refused the connection.
    Refused,
    /// The peer supports no API version that can express the request.
    UnsupportedVersion,
}

/// The replication status of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Following {
    /// The high watermark last reported by the leader, if any.
    pub leader_high_watermark: Option<Offset>,
    /// Whether a Fetch from the current leader has succeeded.
    pub has_fetched: bool,
    /// The time at which the fetch timeout expires unless the leader makes contact.
    pub fetch_deadline: Instant,
    /// The lag that the leader last reported to this observer, and the time of the report. `None`
    /// if the leader does not report lag, as is the case for Kafka.
    pub lag: Option<(Instant, Lag)>,
    /// Whether the follower keeps several Fetch requests in flight.
    pub is_pipelining: bool,
}

impl Following {
    /// Returns whether a log that ends at `log_end` reaches the leader's high watermark.
    #[must_use]
    #[inline]
    pub fn has_all_committed_records(&self, log_end: Offset) -> bool {
        self.leader_high_watermark.is_some_and(|end| end <= log_end)
    }
}

/// The quorum as its leader sees it (DescribeQuorum).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDescription {
    /// The node id of the leader.
    pub leader_id: NodeId,
    /// The epoch of the leader.
    pub leader_epoch: Epoch,
    /// The high watermark, or `None` until a record of the leader's epoch is committed.
    pub high_watermark: Option<Offset>,
    /// Every voter, ascending by id.
    pub voters: Vec<ReplicaDescription>,
    /// The non-voting replicas that have a node id and fetched in the last five minutes.
    pub observers: Vec<ReplicaDescription>,
    /// The target voters of the reassignment in progress. Empty if there is no reassignment.
    pub targets: Vec<TargetDescription>,
}

/// The status of one target voter of a reassignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetDescription {
    /// The replica that should become or remain a voter.
    pub replica: ReplicaKey,
    /// The reason why the replica cannot become a voter yet. `None` if it is a voter or is ready to
    /// become one.
    pub obstacle: Option<Obstacle>,
}

/// Why a replica cannot become a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The replica is not fetching from the leader.
    Silent,
    /// The replica has not advertised an endpoint, as is usual for a Kafka node.
    Unsupported,
    /// The replica is behind the high watermark by the given number of records. This is also
    /// reported, possibly with 0 records, for a replica that is not allowed to lead.
    Lagging(u64),
}

/// One replica as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaDescription {
    /// The identity of the replica. For a static voter, the directory id is undefined until its
    /// first Fetch.
    pub replica: ReplicaKey,
    /// The flushed end offset from the replica's last Fetch, or `None` before the first one. For
    /// the leader itself, this is the log end offset.
    pub log_end_offset: Option<Offset>,
    /// The time of the replica's last Fetch.
    pub last_fetch: Option<Instant>,
    /// The last time at which the replica was caught up with the leader's log.
    pub last_caught_up: Option<Instant>,
    /// The disk problems that the replica reports.
    pub trouble: DiskTrouble,
}
