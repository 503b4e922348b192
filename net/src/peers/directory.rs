//! The client endpoints of the quorum's nodes.
//!
//! The voter configuration contains only controller endpoints. Client endpoints are learned by
//! sending DescribeCluster to each peer's controller listener. Otherwise every node's configuration
//! would have to repeat the client endpoints of all the others.

use quorate_raft::{Endpoint, NodeId, VoterSet};
use std::collections::{BTreeMap, BTreeSet};

/// Client endpoints by node id.
#[derive(Clone, Debug)]
pub struct Directory {
    own_id: NodeId,
    own_endpoint: Option<Endpoint>,
    /// The client endpoint of each peer, or `None` if the peer reported that it has none.
    peer_endpoints: BTreeMap<NodeId, Option<Endpoint>>,
    /// The peers that are Apache Kafka controllers or Raft servers, and therefore serve no
    /// producers or consumers.
    peers_serving_no_clients: BTreeSet<NodeId>,
    /// The nodes that the leader last reported no contact with.
    absent_nodes: BTreeSet<NodeId>,
}

impl Directory {
    /// Creates a table of client endpoints that contains only this node's endpoint, if it has one.
    #[must_use]
    pub fn new(own_id: NodeId, own_endpoint: Option<Endpoint>) -> Self {
        Self {
            own_id,
            own_endpoint,
            peer_endpoints: BTreeMap::new(),
            peers_serving_no_clients: BTreeSet::new(),
            absent_nodes: BTreeSet::new(),
        }
    }

    /// Records whether a peer is able to serve clients.
    pub fn meet(&mut self, id: NodeId, may_serve_clients: bool) {
        if may_serve_clients {
            self.peers_serving_no_clients.remove(&id);
        } else if id != self.own_id && id >= 0 {
            self.peers_serving_no_clients.insert(id);
            self.peer_endpoints.remove(&id);
        }
    }

    /// Returns whether a peer is an Apache Kafka node.
    #[must_use]
    pub fn is_kafka(&self, id: NodeId) -> bool {
        self.peers_serving_no_clients.contains(&id)
    }

    /// Returns the node to direct clients to: `leader`, or this node if the leader serves no
    /// clients. Returns `None` if the endpoint is unknown.
    #[must_use]
    pub fn host_of(&self, leader: NodeId) -> Option<NodeId> {
        let host = if self.peers_serving_no_clients.contains(&leader) {
            self.own_id
        } else {
            leader
        };
        self.get(host).map(|_| host)
    }

    /// Merges the client endpoints reported by peer `from`.
    ///
    /// The endpoint of `from` itself is always replaced. Those of other peers are added only if
    /// unknown. This node's own endpoint is never changed.
    pub fn learn(&mut self, from: NodeId, endpoints: Vec<(NodeId, Endpoint)>) {
        if from >= 0 {
            self.peer_endpoints.insert(from, None);
        }
        let others = |(id, _): &(NodeId, Endpoint)| *id != self.own_id && *id >= 0;
        for (id, endpoint) in endpoints.into_iter().filter(others) {
            if id == from {
                self.peer_endpoints.insert(id, Some(endpoint));
            } else {
                self.peer_endpoints.entry(id).or_insert(Some(endpoint));
            }
        }
    }

    /// Updates known endpoints from the leader's node list and marks unlisted nodes as absent.
    /// Followers do not talk to each other, so only the leader knows when one has moved.
    pub fn learn_presence(&mut self, leader: NodeId, listed: &[(NodeId, Endpoint)]) {
        for (id, endpoint) in listed {
            if let Some(known) = self.peer_endpoints.get_mut(id) {
                *known = Some(endpoint.clone());
            }
        }
        let is_listed = |id: &NodeId| listed.iter().any(|(listed, _)| listed == id);
        let absent = self
            .peer_endpoints
            .keys()
            .filter(|id| !is_listed(id) && **id != leader);
        self.absent_nodes = absent.copied().collect();
    }

    /// Forgets all peers except those that `is_kept` selects.
    pub fn retain_nodes(&mut self, is_kept: impl Fn(NodeId) -> bool) {
        self.peer_endpoints.retain(|id, _| is_kept(*id));
        self.peers_serving_no_clients.retain(|id| is_kept(*id));
        self.absent_nodes.retain(|id| is_kept(*id));
    }

    /// Returns whether a node was missing from the leader's latest node list.
    #[must_use]
    pub fn is_absent(&self, id: NodeId) -> bool {
        self.absent_nodes.contains(&id)
    }

    /// Returns the client endpoint of a node.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<&Endpoint> {
        if id == self.own_id {
            self.own_endpoint.as_ref()
        } else {
            self.peer_endpoints.get(&id)?.as_ref()
        }
    }

    /// Iterates over all known client endpoints, including this node's.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &Endpoint)> {
        let own = self
            .own_endpoint
            .as_ref()
            .map(|endpoint| (self.own_id, endpoint));
        own.into_iter().chain(
            self.peer_endpoints
                .iter()
                .filter_map(|(id, one)| Some((*id, one.as_ref()?))),
        )
    }

    /// Returns whether, for every voter, this node knows where to send clients if that voter
    /// becomes leader.
    #[must_use]
    pub fn is_complete(&self, voters: &VoterSet) -> bool {
        voters
            .voters()
            .iter()
            .all(|voter| self.host_of(voter.key.id).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(port: u16) -> Endpoint {
        Endpoint {
            host: "127.0.0.1".into(),
            port,
        }
    }

    #[test]
    fn peer_report_cannot_overwrite_the_local_client_endpoint() {
        let mut directory = Directory::new(1, Some(endpoint(9092)));
        let told = vec![(1, endpoint(666)), (2, endpoint(9093)), (-2, endpoint(1))];
        directory.learn(3, told);
        assert_eq!(directory.get(1), Some(&endpoint(9092)));
        assert_eq!(directory.get(2), Some(&endpoint(9093)));
        assert_eq!(directory.iter().count(), 2);
    }

    #[test]
    fn self_reported_endpoint_overrides_reports_from_other_followers() {
        let mut directory = Directory::new(1, Some(endpoint(9092)));
        directory.learn(2, vec![(2, endpoint(9093)), (3, endpoint(9094))]);
        directory.learn(3, vec![(2, endpoint(9093)), (3, endpoint(9999))]);
        assert_eq!(directory.get(3), Some(&endpoint(9999)));
        directory.learn(2, vec![(2, endpoint(9093)), (3, endpoint(9094))]);
        assert_eq!(
            directory.get(3),
            Some(&endpoint(9999)),
            "2 knows it from before"
        );
        directory.learn_presence(2, &[(3, endpoint(7777))]);
        assert_eq!(directory.get(3), Some(&endpoint(7777)), "2 leads");
        directory.learn(3, Vec::new());
        directory.learn(2, vec![(3, endpoint(7777))]);
        assert_eq!(directory.get(3), None, "3 has no listener any more");
    }

    #[test]
    fn forgotten_node_is_not_advertised_until_it_returns() {
        let mut directory = Directory::new(1, None);
        directory.learn(2, vec![(2, endpoint(9093)), (7, endpoint(9097))]);
        directory.learn_presence(2, &[]);
        directory.retain_nodes(|id| id == 2);
        assert_eq!(Vec::from_iter(directory.iter().map(|(id, _)| id)), [2]);
        directory.learn(7, vec![(7, endpoint(9098))]);
        assert!(directory.get(7).is_some() && !directory.is_absent(7));
    }

    #[test]
    fn local_node_is_advertised_while_the_leader_has_no_client_listener() {
        let mut directory = Directory::new(1, Some(endpoint(9092)));
        assert_eq!(directory.host_of(1), Some(1));
        assert_eq!(directory.host_of(2), None, "it is not known yet");
        directory.meet(2, false);
        assert_eq!(directory.host_of(2), Some(1));
        // A Quorate node replaces the Kafka node.
        directory.meet(2, true);
        directory.learn(2, vec![(2, endpoint(9093))]);
        assert_eq!(directory.host_of(2), Some(2));
        directory.meet(1, false);
        assert_eq!(directory.host_of(1), Some(1));
    }
}
