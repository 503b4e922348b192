//! Asks one node for the leader, using Metadata on client listeners and DescribeCluster (KIP-919)
//! on controller listeners. The response also lists the nodes to try after a failover.

use crate::error::{Address, ClientError, WrongClusterError};
use crate::transport::Transport;
use quorate_types::{Epoch, ErrorCode, NodeId};
use quorate_wire::describe_cluster::{
    DescribeClusterRequest, DescribeClusterResponse, ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER,
};
use quorate_wire::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use quorate_wire::metadata::{MetadataRequest, MetadataResponse, MetadataTopicRequest};
use quorate_wire::{ApiKey, ListenerKind, Uuid};
use std::io;
use std::time::Duration;

/// One node's view of the cluster.
pub(crate) struct ClusterView {
    pub(crate) log_id: LogId,
    /// Whether the leader must prove its identity. A server need not have a cluster id, and an
    /// administrator may have to inspect a quorum that cannot agree on one.
    pub(crate) requires_cluster_id: bool,
    pub(crate) leader_id: NodeId,
    /// The partition's Metadata error, which explains a missing leader.
    partition_error: ErrorCode,
    /// The leader epoch, which controller listeners do not report.
    pub(crate) epoch: Option<Epoch>,
    pub(crate) nodes: Vec<(NodeId, Address)>,
    /// The racks of the nodes that have one. Controller listeners report none.
    pub(crate) racks: Vec<(NodeId, String)>,
    /// The topic id, or zero on controller listeners, which do not report it.
    pub(crate) topic_id: Uuid,
}

/// The identity of a quorum's log. An unknown cluster id is empty, and an unknown history id is 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogId {
    pub(crate) cluster_id: String,
    pub(crate) history_id: i64,
    is_restored: bool,
}

impl LogId {
    fn from_response(response: &DescribeClusterResponse) -> Self {
        Self {
            cluster_id: response.cluster_id.clone(),
            history_id: response.history_id,
            is_restored: response.is_restored,
        }
    }

    /// Returns whether both ids are complete, and name the same history of the same cluster.
    pub(crate) fn is_same_log(&self, other: &Self) -> bool {
        self.history_id != 0
            && (&self.cluster_id, self.history_id) == (&other.cluster_id, other.history_id)
    }

    /// Checks that `found` identifies the same log, and fills in ids that were unknown. A restored
    /// log is accepted as a replacement only at a bootstrap address (`is_named`).
    pub(crate) fn check_and_merge(
        &mut self,
        found: &Self,
        address: &Address,
        is_named: bool,
    ) -> Result<(), ClientError> {
        if is_named && found.is_restored && found.history_id != 0 {
            self.clone_from(found);
        }
        let refuse = |text: String| {
            let cause = WrongClusterError(text);
            // A restore may be in progress, which the client follows once it is complete.
            let error = if found.is_restored || found.history_id == 0 {
                io::Error::other(cause.to_string())
            } else {
                io::Error::other(cause)
            };
            let address = address.clone();
            ClientError::Connect { address, error }
        };
        let own = &self.cluster_id;
        let its = &found.cluster_id;
        if its.is_empty() && !own.is_empty() {
            return Err(unknown_log_id_error(address));
        }
        if own != its && !own.is_empty() {
            return Err(refuse(format!("it belongs to cluster {its}, not {own}")));
        }
        if found.history_id != 0 && ![0, found.history_id].contains(&self.history_id) {
            return Err(refuse("its log has another history".to_owned()));
        }
        if own.is_empty() {
            self.cluster_id.clone_from(its);
        }
        if found.history_id != 0 {
            self.history_id = found.history_id;
        }
        Ok(())
    }
}

/// Returns the error for a node of a new quorum that cannot prove yet which log it has.
pub(crate) fn unknown_log_id_error(address: &Address) -> ClientError {
    ClientError::Connect {
        address: address.clone(),
        error: io::Error::other("the node does not know the id of its cluster or its log yet"),
    }
}

impl ClusterView {
    pub(crate) fn check_partition_error(&self, address: &Address) -> Result<(), ClientError> {
        check_error_code(address, ApiKey::Metadata, self.partition_error, None)
    }

    pub(crate) fn addresses(&self) -> Vec<Address> {
        self.nodes
            .iter()
            .map(|(_, address)| address.clone())
            .collect()
    }

    pub(crate) fn leader(&self) -> Option<&Address> {
        let leader = self.nodes.iter().find(|(id, _)| *id == self.leader_id);
        leader.map(|(_, address)| address)
    }
}

/// Requests the connected node's view of the cluster.
pub(crate) async fn fetch_cluster_view(
    transport: &mut Transport,
    kind: ListenerKind,
    topic: &str,
    limit: Duration,
) -> Result<ClusterView, ClientError> {
    match kind {
        ListenerKind::Client => {
            let response = transport.call(metadata_request(topic), limit).await?;
            let mut cluster = view_from_metadata(transport.address(), response)?;
            // Nodes with this API also name their history.
            if cluster.partition_error.is_none()
                && transport.supports_api(ApiKey::GetKey)
                && !cluster.log_id.cluster_id.is_empty()
            {
                let request = describe_cluster_request(kind);
                let described: DescribeClusterResponse = transport.call(request, limit).await?;
                cluster.log_id = LogId::from_response(&described);
            }
            Ok(cluster)
        }
        ListenerKind::Controller => {
            let response = transport
                .call(describe_cluster_request(kind), limit)
                .await?;
            view_from_describe_cluster(transport.address(), response)
        }
    }
}

/// Asks a node that knows no leader for the causes. Returns `None` if it names none in time, or if
/// the user may not describe the quorum.
pub(crate) async fn query_no_leader_causes(
    transport: &mut Transport,
    topic: &str,
) -> Option<String> {
    const LIMIT: Duration = Duration::from_millis(200);
    let response: DescribeQuorumResponse = transport
        .call(DescribeQuorumRequest::for_topic(topic), LIMIT)
        .await
        .ok()?;
    let partition = response.topics.first()?.partitions.first()?;
    let (_, causes) = partition.error_message.as_ref()?.split_once(": ")?;
    (partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER).then(|| causes.to_owned())
}

/// Returns the topic name if the node reports exactly one. Returns `None` on controller listeners,
/// or if ACLs hide the topic.
pub(crate) async fn discover_topic_name(
    transport: &mut Transport,
    kind: ListenerKind,
    limit: Duration,
) -> Result<Option<String>, ClientError> {
    if kind == ListenerKind::Controller {
        return Ok(None);
    }
    let all = MetadataRequest {
        topics: None,
        ..metadata_request("")
    };
    let response: MetadataResponse = transport.call(all, limit).await?;
    let only = <[_; 1]>::try_from(response.topics).ok();
    Ok(only.and_then(|[topic]| topic.name))
}

/// Builds a DescribeCluster request for endpoints of the given listener kind.
pub(crate) fn describe_cluster_request(kind: ListenerKind) -> DescribeClusterRequest {
    let endpoint_type = match kind {
        ListenerKind::Client => ENDPOINT_TYPE_BROKER,
        ListenerKind::Controller => ENDPOINT_TYPE_CONTROLLER,
    };
    DescribeClusterRequest {
        endpoint_type,
        ..Default::default()
    }
}

fn metadata_request(topic: &str) -> MetadataRequest {
    let by_name = MetadataTopicRequest {
        name: Some(topic.to_owned()),
        ..Default::default()
    };
    MetadataRequest {
        topics: Some(vec![by_name]),
        allow_auto_topic_creation: false,
        ..Default::default()
    }
}

fn view_from_metadata(
    address: &Address,
    response: MetadataResponse,
) -> Result<ClusterView, ClientError> {
    let api = ApiKey::Metadata;
    let incomplete = || ClientError::Incomplete {
        address: address.clone(),
        api,
    };
    check_error_code(address, api, response.error_code, None)?;
    let topic = response.topics.first().ok_or_else(incomplete)?;
    let (leader_id, partition_error) = if topic.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED
    {
        // Administrators need no topic permission, because the leader is also the controller.
        (response.controller_id, ErrorCode::NONE)
    } else {
        check_error_code(address, api, topic.error_code, None)?;
        let mut partitions = topic.partitions.iter();
        let partition = partitions
            .find(|p| p.partition_index == 0)
            .ok_or_else(incomplete)?;
        (partition.leader_id, partition.error_code)
    };
    let racks = (response.brokers.iter())
        .filter_map(|node| Some((node.node_id, node.rack.clone()?)))
        .collect();
    let nodes = response.brokers.into_iter();
    Ok(ClusterView {
        racks,
        requires_cluster_id: response.cluster_id.is_some(),
        log_id: LogId {
            cluster_id: response.cluster_id.unwrap_or_default(),
            ..LogId::default()
        },
        leader_id,
        partition_error,
        epoch: topic.partitions.first().map(|one| one.leader_epoch),
        nodes: nodes
            .filter_map(|node| node_address(node.node_id, node.host, node.port))
            .collect(),
        topic_id: topic.topic_id,
    })
}

fn view_from_describe_cluster(
    address: &Address,
    response: DescribeClusterResponse,
) -> Result<ClusterView, ClientError> {
    let log_id = LogId::from_response(&response);
    let message = response.error_message;
    check_error_code(
        address,
        ApiKey::DescribeCluster,
        response.error_code,
        message,
    )?;
    let nodes = response.brokers.into_iter();
    Ok(ClusterView {
        requires_cluster_id: !log_id.cluster_id.is_empty(),
        log_id,
        leader_id: response.controller_id,
        partition_error: ErrorCode::NONE,
        epoch: None,
        racks: Vec::new(),
        nodes: nodes
            .filter_map(|node| node_address(node.broker_id, node.host, node.port))
            .collect(),
        topic_id: Uuid::ZERO,
    })
}

fn node_address(id: NodeId, host: String, port: i32) -> Option<(NodeId, Address)> {
    let port = u16::try_from(port).ok()?;
    Some((id, Address { host, port }))
}

/// Turns an error code of a response into an error.
pub(crate) fn check_error_code(
    address: &Address,
    api: ApiKey,
    error: ErrorCode,
    message: Option<String>,
) -> Result<(), ClientError> {
    if error.is_none() {
        return Ok(());
    }
    // Metadata hides the id of the topic from such a user.
    let is_hidden = error == ErrorCode::UNKNOWN_TOPIC_ID;
    let hint =
        || is_hidden.then(|| "an ACL may deny DESCRIBE on the topic to this user".to_owned());
    Err(ClientError::Server {
        address: address.clone(),
        api,
        error,
        message: message.or_else(hint),
    })
}
