//! Maps requests to required permissions. The API table gives the defaults, and this module adds
//! the exceptions.

use crate::node::rules::Rights;
use quorate_types::NodeId;
use quorate_wire::describe_configs::TOPIC_RESOURCE;
use quorate_wire::right::{Operation, Resource, Right};
use quorate_wire::{ApiKey, ApiRequest, ListenerKind};

/// Returns the permission that a request requires, if any. `own` is the receiving node.
fn required_permission(kind: ListenerKind, request: &ApiRequest, own: NodeId) -> Option<Right> {
    let cluster = |operation| Some((Resource::Cluster, operation));
    match request {
        // Replicas read from controller listeners.
        ApiRequest::Fetch(_) if kind == ListenerKind::Controller => {
            cluster(Operation::ClusterAction)
        }
        // Java's admin client sends this first, and Kafka brokers require no permission for it.
        ApiRequest::DescribeCluster(_) if kind == ListenerKind::Client => None,
        ApiRequest::DescribeUserScramCredentials(request)
            if request.wants_files && !request.wants_status =>
        {
            cluster(Operation::ClusterAction)
        }
        // This exposes credentials, but a user with ALTER can set any password anyway.
        ApiRequest::DescribeUserScramCredentials(request) if request.wants_tables => {
            cluster(Operation::Alter)
        }
        // A change forwarded by a node. The original client is authorized separately.
        ApiRequest::CreateAcls(_)
        | ApiRequest::DeleteAcls(_)
        | ApiRequest::AlterUserScramCredentials(_)
            if kind == ListenerKind::Controller && !request.original_sender().is_empty() =>
        {
            cluster(Operation::ClusterAction)
        }
        // Naming the receiver as leader asks it to resign. A resigning peer names itself.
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

/// APIs that nodes may call with CLUSTER_ACTION alone. If a request is forwarded for a client, that
/// client is authorized too.
const APIS_ALLOWED_FOR_NODES: [ApiKey; 5] = [
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::DescribeQuorum,
    ApiKey::DescribeCluster,
];

/// Returns a permission that the request requires and `rights` lacks. `own` is the receiving node.
pub(super) fn missing_permission(
    kind: ListenerKind,
    request: &ApiRequest,
    own: NodeId,
    rights: Rights,
) -> Option<Right> {
    let is_missing = |need: &Right| !has_required_permission(kind, request.api(), rights, *need);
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
        _ => required_permission(kind, request, own).filter(is_missing),
    }
}

fn has_required_permission(kind: ListenerKind, api: ApiKey, rights: Rights, need: Right) -> bool {
    let is_node = kind == ListenerKind::Controller
        && APIS_ALLOWED_FOR_NODES.contains(&api)
        && rights.has(Resource::Cluster, Operation::ClusterAction);
    is_node || rights.has(need.0, need.1)
}
