//! What a new link does for discovery: it recognises a client listener, and it asks the node behind
//! a probe where the voters are. The core decides which addresses count. A node without a
//! cluster id also keeps those of its peers.

use super::Peers;
use crate::raft_wire::{self, ENDPOINT_TYPE_CONTROLLER, Identity};
use quorate_raft::{Endpoint, Instant, NodeId, RequestFailure, is_probe};
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, QUORATE_PEER_FEATURE};
use std::sync::Arc;

/// A refusal names no cluster, and neither does a node that has not joined one.
pub(super) fn is_of_other_cluster(own: &Identity, response: &DescribeClusterResponse) -> bool {
    !response.cluster_id.is_empty() && own.is_other_cluster(&response.cluster_id)
}

impl Peers {
    /// Takes the addresses of voters that peers named since the last call.
    #[doc(hidden)]
    pub fn take_hints(&mut self) -> Vec<(NodeId, Endpoint)> {
        std::mem::take(&mut self.hints)
    }

    /// The cluster id that a peer named last. Known only while this node has none.
    #[doc(hidden)]
    #[must_use]
    pub fn cluster_of(&self, peer: NodeId) -> Option<&str> {
        self.clusters.get(&peer).map(String::as_str)
    }

    /// This node has taken the cluster id of its quorum.
    #[doc(hidden)]
    pub fn set_identity(&mut self, identity: Arc<Identity>) {
        self.identity = identity;
        self.last_request = Default::default();
        self.clusters.clear();
    }

    pub(super) fn note_cluster(&mut self, peer: NodeId, cluster_id: String) {
        // The id goes into meta.properties, which takes one line of visible characters.
        let is_valid = (1..=255).contains(&cluster_id.len())
            && cluster_id.bytes().all(|byte| byte.is_ascii_graphic())
            && cluster_id != raft_wire::CLUSTER_FROM_QUORUM;
        if is_valid && self.identity.known_cluster_id().is_none() {
            self.clusters.insert(peer, cluster_id);
        } else {
            self.clusters.remove(&peer);
        }
    }

    /// The peer has said what it serves. Whether the link is of use.
    pub(super) fn greet(&mut self, now: Instant, index: usize) -> bool {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let serves = |api| link.outbound.version_of(api).is_some();
        if serves(ApiKey::Produce) && !serves(ApiKey::Vote) {
            self.reach.on_client_listener(now, &link.peer);
            self.fail(index, RequestFailure::Disconnected);
            return false;
        }
        self.reach.on_controller_listener(link.peer.id);
        // Ahead of the probe, since the link ends with its response.
        if is_probe(link.peer.id) && link.outbound.peer_has_feature(QUORATE_PEER_FEATURE) {
            let correlation = link.next_correlation();
            let request = ApiRequest::DescribeCluster(DescribeClusterRequest {
                endpoint_type: ENDPOINT_TYPE_CONTROLLER,
                ..Default::default()
            });
            if link.outbound.enqueue(&request, correlation).is_ok() {
                link.hints_request = Some(correlation);
                self.traffic.requests.add(1);
            }
        }
        true
    }

    /// Whether this is the response that says where the voters are.
    pub(super) fn is_hint(
        &mut self,
        index: usize,
        correlation: i32,
        response: &ApiResponse,
    ) -> bool {
        let link = self.links[index].as_mut().expect("checked by the caller");
        if link
            .hints_request
            .take_if(|id| *id == correlation)
            .is_none()
        {
            return false;
        }
        if let ApiResponse::DescribeCluster(cluster) = response
            && !is_of_other_cluster(&self.identity, cluster)
        {
            self.hints.extend(raft_wire::client_endpoints(cluster));
        }
        true
    }
}
