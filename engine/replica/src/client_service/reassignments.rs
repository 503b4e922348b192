//! Serves ListPartitionReassignments, which reports the voter reassignment in progress.

use super::broker::Broker;
use crate::now::Now;
use crate::replica::Replica;
use quorate_raft::{ErrorCode, NodeId, Obstacle, ReplicaKey, TargetDescription};
use quorate_wire::TargetError;
use quorate_wire::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, MovingPartition,
    MovingTopic,
};

/// Returns the error code that describes why a reassignment target is not ready to be a voter.
pub(super) fn target_error_code(replica: &Replica, target: &TargetDescription) -> ErrorCode {
    match target.obstacle {
        None if replica
            .raft()
            .is_promotion_blocked_by_address(target.replica) =>
        {
            ErrorCode::NETWORK_EXCEPTION
        }
        None => ErrorCode::NONE,
        Some(Obstacle::Silent) => ErrorCode::BROKER_NOT_AVAILABLE,
        Some(Obstacle::Lagging(_)) => ErrorCode::REPLICA_NOT_AVAILABLE,
        Some(Obstacle::Unsupported) => ErrorCode::UNSUPPORTED_VERSION,
    }
}

impl Broker {
    pub(super) fn list_reassignments(
        &self,
        now: Now,
        replica: &Replica,
        request: &ListPartitionReassignmentsRequest,
    ) -> ListPartitionReassignmentsResponse {
        let name = &self.identity.topic_name;
        let is_asked = request.topics.as_ref().is_none_or(|topics| {
            let mut topics = topics.iter();
            topics.any(|topic| topic.name == *name && topic.partition_indexes.contains(&0))
        });
        let moving = ongoing_reassignment(now, replica).filter(|_| is_asked);
        ListPartitionReassignmentsResponse {
            topics: moving
                .map(|partition| MovingTopic {
                    name: name.clone(),
                    partitions: vec![partition],
                })
                .into_iter()
                .collect(),
            ..Default::default()
        }
    }

    /// Returns the voter ids in the order in which they are reported to clients.
    pub(super) fn reported_voter_ids(replica: &Replica) -> Vec<NodeId> {
        match replica.raft().voters_record() {
            Some(record) => record.order.clone(),
            None => {
                let voters = replica.raft().voters().voters().iter();
                voters.map(|voter| voter.key.id).collect()
            }
        }
    }
}

fn ongoing_reassignment(now: Now, replica: &Replica) -> Option<MovingPartition> {
    let record = replica.raft().voters_record()?;
    let target = &record.reassignment.as_ref()?.target;
    let is_voter = |key: &&ReplicaKey| {
        record
            .voters
            .voters()
            .iter()
            .any(|voter| voter.key == **key)
    };
    let adding = target.iter().filter(|key| !is_voter(key));
    let voters = record.voters.voters().iter().map(|voter| voter.key);
    let removing = voters.filter(|key| !target.contains(key));
    let description = replica.raft().describe(now.instant);
    let targets = description.map_or_else(Vec::new, |quorum| quorum.targets);
    let waits = targets.iter().filter(|target| target.obstacle.is_some());
    Some(MovingPartition {
        partition_index: 0,
        replicas: Broker::reported_voter_ids(replica),
        adding_replicas: adding.map(|key| key.id).collect(),
        removing_replicas: removing.map(|key| key.id).collect(),
        target_errors: waits
            .map(|target| TargetError {
                voter_id: target.replica.id,
                error_code: target_error_code(replica, target),
            })
            .collect(),
    })
}
