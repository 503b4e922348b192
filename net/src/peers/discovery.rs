//! Discovery on new links: detects an address that leads to a client listener, and asks probed
//! nodes for the voters' addresses. The Raft core decides which ones to use. A node without a
//! cluster ID also records those of its peers.

use super::Peers;
use crate::raft_wire::{self, ENDPOINT_TYPE_CONTROLLER, Identity};
use quorate_raft::{Endpoint, Instant, NodeId, RequestFailure, is_probe_peer_id};
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, QUORATE_PEER_FEATURE};
use std::sync::Arc;

/// Returns whether the response comes from a different cluster. An empty cluster ID does not count
/// as different: it occurs in error responses and on nodes that have not joined a cluster.
pub(super) fn is_from_other_cluster(own: &Identity, response: &DescribeClusterResponse) -> bool {
    !response.cluster_id.is_empty() && own.is_other_cluster(&response.cluster_id)
}

impl Peers {
    /// Takes the addresses of voters that peers named since the last call.
    pub fn take_voter_address_hints(&mut self) -> Vec<(NodeId, Endpoint)> {
        std::mem::take(&mut self.voter_address_hints)
    }

    /// Returns the cluster ID last reported by a peer. It is tracked only while this node has none.
    #[must_use]
    pub fn peer_cluster_id(&self, peer: NodeId) -> Option<&str> {
        self.peer_cluster_ids.get(&peer).map(String::as_str)
    }

    /// Replaces this node's identity after it has adopted its quorum's cluster ID.
    pub fn set_identity(&mut self, identity: Arc<Identity>) {
        self.identity = identity;
        self.fetch_request_template = Default::default();
        self.peer_cluster_ids.clear();
    }

    pub(super) fn record_peer_cluster_id(&mut self, peer: NodeId, cluster_id: String) {
        // The id goes into meta.properties, which takes one line of visible characters.
        let is_valid = (1..=255).contains(&cluster_id.len())
            && cluster_id.bytes().all(|byte| byte.is_ascii_graphic())
            && cluster_id != raft_wire::CLUSTER_FROM_QUORUM;
        if is_valid && self.identity.known_cluster_id().is_none() {
            self.peer_cluster_ids.insert(peer, cluster_id);
        } else {
            self.peer_cluster_ids.remove(&peer);
        }
    }

    /// Handles the ApiVersions response on a new peer connection. Closes the connection and returns
    /// `false` if it reached a client listener instead of a controller listener.
    ///
    /// If the connection was opened only to probe an address, this also asks the peer for the
    /// voters' addresses.
    pub(super) fn on_api_versions(&mut self, now: Instant, index: usize) -> bool {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let serves = |api| link.protocol_state.version_of(api).is_some();
        if serves(ApiKey::Produce) && !serves(ApiKey::Vote) {
            self.reachability.report_wrong_listener(now, &link.peer);
            self.fail_link(index, RequestFailure::Disconnected);
            return false;
        }
        self.reachability.clear_wrong_listener(link.peer.id);
        // Ahead of the probe, since the link ends with its response.
        if is_probe_peer_id(link.peer.id)
            && link.protocol_state.peer_has_feature(QUORATE_PEER_FEATURE)
        {
            let correlation = link.next_correlation_id();
            let request = ApiRequest::DescribeCluster(DescribeClusterRequest {
                endpoint_type: ENDPOINT_TYPE_CONTROLLER,
                ..Default::default()
            });
            if link.protocol_state.enqueue(&request, correlation).is_ok() {
                link.address_hints_correlation_id = Some(correlation);
                self.traffic.requests.add(1);
            }
        }
        true
    }

    /// Handles the response if it belongs to the request for voter addresses, and returns whether
    /// it did.
    pub(super) fn handle_voter_address_response(
        &mut self,
        index: usize,
        correlation: i32,
        response: &ApiResponse,
    ) -> bool {
        let link = self.links[index].as_mut().expect("checked by the caller");
        if link
            .address_hints_correlation_id
            .take_if(|id| *id == correlation)
            .is_none()
        {
            return false;
        }
        if let ApiResponse::DescribeCluster(cluster) = response
            && !is_from_other_cluster(&self.identity, cluster)
        {
            link.address_hints = raft_wire::client_endpoints(cluster);
        }
        true
    }
}
