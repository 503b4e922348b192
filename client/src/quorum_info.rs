//! The quorum as its leader sees it, in types that outlive versions of the protocol.

use quorate_raft::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};
use quorate_wire::describe_quorum::{
    DescribeQuorumPartitionResponse, DescribedReplica, DescribedTarget,
};

/// State of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumInfo {
    /// The leader.
    pub leader_id: NodeId,
    /// Its epoch.
    pub leader_epoch: Epoch,
    /// First offset that is not committed, if known.
    pub high_watermark: Option<Offset>,
    /// The voters.
    pub voters: Vec<ReplicaInfo>,
    /// The voters at the end of the reassignment that is under way; none if there is none.
    pub target_voters: Vec<TargetInfo>,
    /// Nodes that replicate the log and do not vote.
    pub observers: Vec<ReplicaInfo>,
}

/// One replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaInfo {
    /// Its node id.
    pub id: NodeId,
    /// Its data directory; undefined if it is not known.
    pub directory_id: DirectoryId,
    /// End of its log (exclusive), if known.
    pub log_end_offset: Option<Offset>,
    /// When it last fetched, in ms since 1970.
    pub last_fetch_ms: Option<i64>,
    /// When it last had all records of the leader, in ms since 1970.
    pub last_caught_up_ms: Option<i64>,
}

/// A voter that a reassignment is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TargetInfo {
    /// Its node id.
    pub id: NodeId,
    /// Its data directory.
    pub directory_id: DirectoryId,
    /// What keeps it from being a voter. `None`: it is one, or can be one now.
    pub waits_for: Option<TargetWait>,
    /// End of its log (exclusive), if known.
    pub log_end_offset: Option<Offset>,
    /// When it last fetched, in ms since 1970.
    pub last_fetch_ms: Option<i64>,
    /// When it last had all records of the leader, in ms since 1970.
    pub last_caught_up_ms: Option<i64>,
}

/// What a target of a reassignment waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TargetWait {
    /// It does not fetch from the leader.
    Silent,
    /// It lacks so many records.
    Lagging(u64),
    /// Its release does not support changes of voters.
    Unsupported,
}

impl QuorumInfo {
    pub(crate) fn of(partition: &DescribeQuorumPartitionResponse) -> Self {
        Self {
            leader_id: partition.leader_id,
            leader_epoch: partition.leader_epoch,
            high_watermark: known(partition.high_watermark),
            voters: partition.current_voters.iter().map(replica).collect(),
            target_voters: TargetInfo::all_of(partition),
            observers: partition.observers.iter().map(replica).collect(),
        }
    }
}

impl TargetInfo {
    /// The targets of a response, each with the progress that it has as a voter or an observer.
    #[doc(hidden)]
    #[must_use]
    pub fn all_of(partition: &DescribeQuorumPartitionResponse) -> Vec<Self> {
        let with_progress = |target: Self| {
            let replicas = partition.current_voters.iter().chain(&partition.observers);
            let key = (target.id, target.directory_id);
            let found = replicas
                .map(replica)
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

fn known(offset: Offset) -> Option<Offset> {
    (offset >= Offset(0)).then_some(offset)
}

fn replica(replica: &DescribedReplica) -> ReplicaInfo {
    let known_ms = |ms: i64| (ms >= 0).then_some(ms);
    ReplicaInfo {
        id: replica.replica_id,
        directory_id: replica.replica_directory_id,
        log_end_offset: known(replica.log_end_offset),
        last_fetch_ms: known_ms(replica.last_fetch_timestamp),
        last_caught_up_ms: known_ms(replica.last_caught_up_timestamp),
    }
}

impl From<&DescribedTarget> for TargetInfo {
    fn from(target: &DescribedTarget) -> Self {
        let waits_for = match target.error_code {
            ErrorCode::NONE => None,
            ErrorCode::UNSUPPORTED_VERSION => Some(TargetWait::Unsupported),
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
