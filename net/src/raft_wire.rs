//! Converts between Kafka protocol messages and the Raft core's messages.
//!
//! A Raft request must address the quorum's single log. Its cluster ID, topic and partition are
//! validated here, in the same order as in Kafka. The core validates everything else.

mod requests;
mod responses;
mod speed;
mod stamps;
mod templates;
#[cfg(test)]
mod tests;

pub use quorate_wire::describe_cluster::{ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER};
pub use requests::to_raft_request;
pub use requests::{
    FromWire, repair_request, repairs, request_from_wire, request_to_wire, say_worked, worked_us,
};
pub use responses::take_raft_response;
pub use responses::{response_from_wire, response_to_wire};
pub use speed::{
    speed_probe_from_wire, speed_probe_to_wire, speed_report_from_wire, speed_report_to_wire,
};
pub(crate) use stamps::stampless_responder_metadata;
pub use stamps::{
    request_compatibility_stamp, response_compatibility_stamp, set_request_compatibility_stamp,
    set_response_compatibility_stamp, stampless_caller_metadata,
};
pub use templates::FetchTemplate;

use quorate_raft::{DirectoryId, Endpoint, ErrorCode, Introduction, NodeId, ReplicaKey, VoterSet};
use quorate_wire::api_versions::PeerProcess;
use quorate_wire::describe_cluster::DescribeClusterResponse;

/// The placeholder cluster ID of a node that will adopt its quorum's ID. Until then, the node
/// accepts any cluster.
pub const CLUSTER_FROM_QUORUM: &str = "from-quorum";

/// The identifiers of this node, its cluster and its log.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The ID of this node (`node.id`).
    pub node_id: NodeId,
    /// `directory.id` of meta.properties.
    pub directory_id: DirectoryId,
    /// `cluster.id` of meta.properties.
    pub cluster_id: String,
    /// Whether a request without a cluster id is refused (Kafka accepts it).
    pub cluster_id_strict: bool,
    /// The name of the log's topic (`quorum.topic.name`).
    pub topic_name: String,
    /// The ID of the log's topic (`quorum.topic.id`).
    pub topic_id: [u8; 16],
    /// The default controller listener's name.
    pub listener_name: String,
    /// The configured voters.
    pub voters: VoterSet,
}

/// Converts a process's identity to the form sent in ApiVersions.
#[must_use]
pub fn process_to_wire(process: &Introduction) -> PeerProcess {
    let client = process.client_endpoint.as_ref();
    PeerProcess {
        client_host: client.map_or_else(String::new, |client| client.host.to_string()),
        client_port: client.map_or(0, |client| client.port),
        node_id: process.replica.id,
        directory_id: process.replica.directory_id,
        start_id: process.start.cast_signed(),
        voters: process.voters.clone(),
        host: process.endpoint.host.to_string(),
        port: process.endpoint.port,
        // Release 0.8.0 uses these two features only if its peers announce them.
        kraft_version: *quorate_wire::KRAFT_VERSIONS.end(),
        loads_snapshots: true,
        ..PeerProcess::default()
    }
}

/// Extracts a peer's identity from its ApiVersions field, if present.
#[must_use]
pub fn process_from_wire(process: &[PeerProcess]) -> Option<Introduction> {
    let process = process.first()?;
    let client_endpoint = (!process.client_host.is_empty())
        .then(|| Endpoint::new(&process.client_host, process.client_port));
    Some(Introduction {
        replica: ReplicaKey::new(process.node_id, process.directory_id),
        start: process.start_id.cast_unsigned(),
        voters: process.voters.clone(),
        endpoint: Endpoint::new(&process.host, process.port),
        client_endpoint,
    })
}

impl Identity {
    /// Returns the cluster ID, unless this node has yet to adopt one.
    #[must_use]
    pub fn known_cluster_id(&self) -> Option<&str> {
        Some(&*self.cluster_id).filter(|id| *id != CLUSTER_FROM_QUORUM)
    }

    /// Returns whether this node has a cluster ID that differs from `cluster_id`.
    #[must_use]
    pub fn is_other_cluster(&self, cluster_id: &str) -> bool {
        self.known_cluster_id().is_some_and(|own| own != cluster_id)
    }

    /// Returns whether a request with this cluster id, or without any, must be refused.
    #[must_use]
    pub fn rejects_cluster_id(&self, cluster_id: Option<&str>) -> bool {
        match cluster_id {
            Some(id) => self.is_other_cluster(id),
            None => self.cluster_id_strict,
        }
    }

    /// Checks that a request addresses exactly this cluster's log, and returns its single partition
    /// entry.
    fn validate_single_partition<'a, P>(
        &self,
        cluster_id: Option<&str>,
        mut topics: impl ExactSizeIterator<Item = (&'a str, &'a [P])>,
        index: impl Fn(&P) -> i32,
    ) -> Result<&'a P, ErrorCode> {
        if self.rejects_cluster_id(cluster_id) {
            return Err(ErrorCode::INCONSISTENT_CLUSTER_ID);
        }
        match (topics.len(), topics.next()) {
            (1, Some((name, [partition]))) if name == self.topic_name && index(partition) == 0 => {
                Ok(partition)
            }
            _ => Err(ErrorCode::INVALID_REQUEST),
        }
    }
}

/// Extracts the node endpoints from a DescribeCluster response.
#[must_use]
pub fn client_endpoints(response: &DescribeClusterResponse) -> Vec<(NodeId, Endpoint)> {
    if !response.error_code.is_none() {
        return Vec::new();
    }
    let brokers = response.brokers.iter();
    brokers
        .filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.broker_id, Endpoint::new(&broker.host, port)))
        })
        .collect()
}
