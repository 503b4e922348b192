//! Which right each request needs. Every API that a listener serves has a row.

use super::rules::{Operation, Resource, Rights};
use crate::apis::{ApiRequest, ListenerKind};
use crate::wire::describe_configs::TOPIC_RESOURCE;
use crate::wire::{ApiKey, RequestSender};
use quorate_raft::NodeId;

/// A right.
pub type Need = (Resource, Operation);

const NOTHING: Option<Need> = None;

const fn cluster(operation: Operation) -> Option<Need> {
    Some((Resource::Cluster, operation))
}

const fn topic(operation: Operation) -> Option<Need> {
    Some((Resource::Topic, operation))
}

/// What a request needs.
const NEEDS: &[(ApiKey, Option<Need>)] = &[
    (ApiKey::Produce, topic(Operation::Write)),
    (ApiKey::Fetch, topic(Operation::Read)),
    (ApiKey::ListOffsets, topic(Operation::Describe)),
    (ApiKey::Metadata, topic(Operation::Describe)),
    (ApiKey::OffsetCommit, topic(Operation::Read)),
    (ApiKey::OffsetFetch, topic(Operation::Describe)),
    (ApiKey::FindCoordinator, topic(Operation::Describe)),
    (ApiKey::JoinGroup, topic(Operation::Read)),
    (ApiKey::Heartbeat, topic(Operation::Read)),
    (ApiKey::LeaveGroup, topic(Operation::Read)),
    (ApiKey::SyncGroup, topic(Operation::Read)),
    (ApiKey::DescribeGroups, topic(Operation::Describe)),
    (ApiKey::ListGroups, topic(Operation::Describe)),
    (ApiKey::CreateTopics, topic(Operation::Describe)),
    (ApiKey::DeleteTopics, topic(Operation::Delete)),
    (ApiKey::DeleteRecords, topic(Operation::Delete)),
    (ApiKey::AlterConfigs, topic(Operation::AlterConfigs)),
    (ApiKey::CreatePartitions, topic(Operation::Alter)),
    (ApiKey::DeleteGroups, topic(Operation::Delete)),
    (ApiKey::ElectLeaders, cluster(Operation::Alter)),
    (ApiKey::OffsetDelete, topic(Operation::Delete)),
    (ApiKey::DescribeTopicPartitions, topic(Operation::Describe)),
    (ApiKey::SaslHandshake, NOTHING),
    (ApiKey::ApiVersions, NOTHING),
    (ApiKey::InitProducerId, topic(Operation::Write)),
    (ApiKey::OffsetForLeaderEpoch, topic(Operation::Describe)),
    (ApiKey::DescribeAcls, cluster(Operation::Describe)),
    (ApiKey::CreateAcls, cluster(Operation::Alter)),
    (ApiKey::DeleteAcls, cluster(Operation::Alter)),
    (ApiKey::DescribeConfigs, topic(Operation::DescribeConfigs)),
    (ApiKey::DescribeLogDirs, cluster(Operation::Describe)),
    (ApiKey::SaslAuthenticate, NOTHING),
    (
        ApiKey::IncrementalAlterConfigs,
        topic(Operation::AlterConfigs),
    ),
    (
        ApiKey::AlterPartitionReassignments,
        cluster(Operation::Alter),
    ),
    (
        ApiKey::ListPartitionReassignments,
        cluster(Operation::Describe),
    ),
    (
        ApiKey::DescribeUserScramCredentials,
        cluster(Operation::Describe),
    ),
    (ApiKey::AlterUserScramCredentials, cluster(Operation::Alter)),
    (ApiKey::Vote, cluster(Operation::ClusterAction)),
    (ApiKey::BeginQuorumEpoch, cluster(Operation::ClusterAction)),
    (ApiKey::EndQuorumEpoch, cluster(Operation::ClusterAction)),
    (ApiKey::DescribeQuorum, cluster(Operation::Describe)),
    (ApiKey::UpdateFeatures, cluster(Operation::Alter)),
    (ApiKey::FetchSnapshot, cluster(Operation::ClusterAction)),
    (ApiKey::DescribeCluster, cluster(Operation::Describe)),
    (ApiKey::AddRaftVoter, cluster(Operation::Alter)),
    (ApiKey::RemoveRaftVoter, cluster(Operation::Alter)),
    (ApiKey::UpdateRaftVoter, cluster(Operation::ClusterAction)),
];

/// The right that a request to node `own` needs, if it needs one.
fn need_of(kind: ListenerKind, request: &ApiRequest, own: NodeId) -> Option<Need> {
    match request {
        // Replicas read from controller listeners.
        ApiRequest::Fetch(_) if kind == ListenerKind::Controller => {
            cluster(Operation::ClusterAction)
        }
        // Java's admin client begins with it, and Kafka's brokers ask for no right.
        ApiRequest::DescribeCluster(_) if kind == ListenerKind::Client => NOTHING,
        ApiRequest::DescribeUserScramCredentials(request) if request.wants_files => {
            cluster(Operation::ClusterAction)
        }
        // A leader that is told to resign. Other voters speak of themselves.
        ApiRequest::EndQuorumEpoch(request)
            if (request.topics.iter())
                .flat_map(|topic| &topic.partitions)
                .any(|partition| partition.leader_id == own) =>
        {
            cluster(Operation::Alter)
        }
        _ => {
            let row = NEEDS.iter().find(|(api, _)| *api == request.api());
            row.expect("every API has a row").1
        }
    }
}

/// Nodes send these requests for their clients and for themselves. A request that names its sender
/// also needs the rights of that sender.
const FROM_NODES: [ApiKey; 5] = [
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::DescribeQuorum,
    ApiKey::DescribeCluster,
];

/// The right that a request to node `own` needs, if it is not among `rights`.
pub(super) fn missing_right(
    kind: ListenerKind,
    request: &ApiRequest,
    own: NodeId,
    rights: Rights,
) -> Option<Need> {
    let is_missing = |need: &Need| !is_enough(kind, request.api(), rights, *need);
    match request {
        // The configuration of a node belongs to the cluster.
        ApiRequest::DescribeConfigs(request) if !request.resources.is_empty() => {
            let resources = request.resources.iter().map(|one| match one.resource_type {
                TOPIC_RESOURCE => Resource::Topic,
                _ => Resource::Cluster,
            });
            let mut needs = resources.map(|resource| (resource, Operation::DescribeConfigs));
            needs.find(is_missing)
        }
        _ => need_of(kind, request, own).filter(is_missing),
    }
}

/// The sender's place in a request that nodes pass on to the leader.
pub(super) fn sender_in(request: &mut ApiRequest) -> Option<&mut Vec<RequestSender>> {
    match request {
        ApiRequest::AddRaftVoter(request) => Some(&mut request.sender),
        ApiRequest::RemoveRaftVoter(request) => Some(&mut request.sender),
        ApiRequest::IncrementalAlterConfigs(request) => Some(&mut request.sender),
        _ => None,
    }
}

fn is_enough(kind: ListenerKind, api: ApiKey, rights: Rights, need: Need) -> bool {
    let is_node = kind == ListenerKind::Controller
        && FROM_NODES.contains(&api)
        && rights.has(Resource::Cluster, Operation::ClusterAction);
    is_node || rights.has(need.0, need.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_served_request_has_one_row() {
        for kind in [ListenerKind::Client, ListenerKind::Controller] {
            for (api, _) in kind.apis() {
                let rows = NEEDS.iter().filter(|(of, _)| of == api);
                assert_eq!(rows.count(), 1, "{api}");
            }
        }
    }
}
