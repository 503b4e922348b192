//! The leader's view of the quorum, in types that are independent of the protocol version.

use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};
use quorate_wire::describe_quorum::{
    DescribeQuorumPartitionResponse, DescribedReplica, DescribedTarget,
};

/// State of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumInfo {
    /// The leader's node id.
    pub leader_id: NodeId,
    /// The current leader epoch.
    pub leader_epoch: Epoch,
    /// First offset that is not committed, if known.
    pub high_watermark: Option<Offset>,
    /// The voters.
    pub voters: Vec<ReplicaInfo>,
    /// The target voters of the reassignment in progress, or empty if there is none.
    pub target_voters: Vec<TargetInfo>,
    /// Nodes that replicate the log and do not vote.
    pub observers: Vec<ReplicaInfo>,
}

/// The identity and replication progress of a voter or observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaInfo {
    /// The replica's node id.
    pub id: NodeId,
    /// The id of the replica's data directory, or undefined if unknown.
    pub directory_id: DirectoryId,
    /// The replica's log end offset (exclusive), if known.
    pub log_end_offset: Option<Offset>,
    /// The time of the replica's last fetch, in Unix milliseconds.
    pub last_fetch_ms: Option<i64>,
    /// The last time the replica was caught up with the leader, in Unix milliseconds.
    pub last_caught_up_ms: Option<i64>,
}

/// A member of a reassignment's target voter set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TargetInfo {
    /// The replica's node id.
    pub id: NodeId,
    /// The id of the replica's data directory.
    pub directory_id: DirectoryId,
    /// The reason the replica cannot become a voter yet, or `None` if it is ready or already votes.
    pub waits_for: Option<TargetWait>,
    /// The replica's log end offset (exclusive), if known.
    pub log_end_offset: Option<Offset>,
    /// The time of the replica's last fetch, in Unix milliseconds.
    pub last_fetch_ms: Option<i64>,
    /// The last time the replica was caught up with the leader, in Unix milliseconds.
    pub last_caught_up_ms: Option<i64>,
}

/// The reason a reassignment cannot promote a replica to voter yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TargetWait {
    /// The replica is not fetching from the leader.
    Silent,
    /// The replica is behind by the given number of records.
    Lagging(u64),
    /// The replica runs a release that does not support voter changes.
    Unsupported,
    /// The leader cannot reach the replica, or itself, at the advertised peer address.
    Unreachable,
}

impl QuorumInfo {
    pub(crate) fn from_response(partition: &DescribeQuorumPartitionResponse) -> Self {
        Self {
            leader_id: partition.leader_id,
            leader_epoch: partition.leader_epoch,
            high_watermark: offset_if_known(partition.high_watermark),
            voters: partition
                .current_voters
                .iter()
                .map(to_replica_info)
                .collect(),
            target_voters: TargetInfo::all_from_response(partition),
            observers: partition.observers.iter().map(to_replica_info).collect(),
        }
    }
}

impl TargetInfo {
    /// Returns the target voters in a response, each with its replication progress.
    pub(crate) fn all_from_response(partition: &DescribeQuorumPartitionResponse) -> Vec<Self> {
        let with_progress = |target: Self| {
            let replicas = partition.current_voters.iter().chain(&partition.observers);
            let key = (target.id, target.directory_id);
            let found = replicas
                .map(to_replica_info)
                .find(|one| (one.id, one.directory_id) == key);
            found.map_or(target, |found| Self {
                log_end_offset: found.log_end_offset,
                last_fetch_ms: found.last_fetch_ms,
                last_caught_up_ms: found.last_caught_up_ms,
                ..target
            })
        };
        partition
            .targets
            .iter()
            .map(Self::from)
            .map(with_progress)
            .collect()
    }
}

fn offset_if_known(offset: Offset) -> Option<Offset> {
    (offset >= Offset(0)).then_some(offset)
}

fn to_replica_info(replica: &DescribedReplica) -> ReplicaInfo {
    let known_ms = |ms: i64| (ms >= 0).then_some(ms);
    ReplicaInfo {
        id: replica.replica_id,
        directory_id: replica.replica_directory_id,
        log_end_offset: offset_if_known(replica.log_end_offset),
        last_fetch_ms: known_ms(replica.last_fetch_timestamp),
        last_caught_up_ms: known_ms(replica.last_caught_up_timestamp),
    }
}

impl From<&DescribedTarget> for TargetInfo {
    fn from(target: &DescribedTarget) -> Self {
        let waits_for = match target.error_code {
            ErrorCode::NONE => None,
            ErrorCode::UNSUPPORTED_VERSION => Some(TargetWait::Unsupported),
            ErrorCode::NETWORK_EXCEPTION => Some(TargetWait::Unreachable),
            ErrorCode::REPLICA_NOT_AVAILABLE => {
                Some(TargetWait::Lagging(u64::try_from(target.lag).unwrap_or(0)))
            }
            _ => Some(TargetWait::Silent),
        };
        Self {
            id: target.replica_id,
            directory_id: target.replica_directory_id,
            waits_for,
            log_end_offset: None,
            last_fetch_ms: None,
            last_caught_up_ms: None,
        }
    }
}
