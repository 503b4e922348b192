//! Decides whether a request is allowed. The table of APIs names the usual right of each request,
//! and the exceptions are here.

use crate::node::rules::Rights;
use quorate_raft::NodeId;
use quorate_wire::describe_configs::TOPIC_RESOURCE;
use quorate_wire::right::{Operation, Resource, Right};
use quorate_wire::{ApiKey, ApiRequest, ListenerKind};

/// The right that a request to node `own` needs, if it needs one.
fn need_of(kind: ListenerKind, request: &ApiRequest, own: NodeId) -> Option<Right> {
    let cluster = |operation| Some((Resource::Cluster, operation));
    match request {
        // Replicas read from controller listeners.
        ApiRequest::Fetch(_) if kind == ListenerKind::Controller => {
            cluster(Operation::ClusterAction)
        }
        // Java's admin client begins with it, and Kafka's brokers ask for no right.
        ApiRequest::DescribeCluster(_) if kind == ListenerKind::Client => None,
        ApiRequest::DescribeUserScramCredentials(request)
            if request.wants_files && !request.wants_status =>
        {
            cluster(Operation::ClusterAction)
        }
        // With this right, a user can set any password anyway.
        ApiRequest::DescribeUserScramCredentials(request) if request.wants_tables => {
            cluster(Operation::Alter)
        }
        // A node passes the change of a client on, and that client's rights are checked too.
        ApiRequest::CreateAcls(_)
        | ApiRequest::DeleteAcls(_)
        | ApiRequest::AlterUserScramCredentials(_)
            if kind == ListenerKind::Controller && !request.sender().is_empty() =>
        {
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
        _ => request.api().right(),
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
) -> Option<Right> {
    let is_missing = |need: &Right| !is_enough(kind, request.api(), rights, *need);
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

fn is_enough(kind: ListenerKind, api: ApiKey, rights: Rights, need: Right) -> bool {
    let is_node = kind == ListenerKind::Controller
        && FROM_NODES.contains(&api)
        && rights.has(Resource::Cluster, Operation::ClusterAction);
    is_node || rights.has(need.0, need.1)
}
