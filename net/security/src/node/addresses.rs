//! Where clients find each node. A client that came by one listener is sent to the listeners of the
//! same name.

use quorate_raft::{Endpoint, NodeId};
use quorate_wire::LeaderEndpoint;
use std::collections::BTreeMap;

/// The client listeners of the nodes.
#[derive(Debug, Default)]
pub(super) struct Addresses(BTreeMap<NodeId, Vec<LeaderEndpoint>>);

impl Addresses {
    /// A node said which listeners it has.
    pub(super) fn learn(&mut self, node: NodeId, listeners: &[LeaderEndpoint]) {
        if !listeners.is_empty() {
            self.0.insert(node, listeners.to_vec());
        }
    }

    /// Another node said it of `node`, which may know better.
    pub(super) fn hear(&mut self, node: NodeId, listeners: &[LeaderEndpoint]) {
        if !listeners.is_empty() {
            self.0.entry(node).or_insert_with(|| listeners.to_vec());
        }
    }

    pub(super) fn get(&self, node: NodeId) -> &[LeaderEndpoint] {
        self.0.get(&node).map_or(&[], Vec::as_slice)
    }

    pub(super) fn find(&self, node: NodeId, listener: &str) -> Option<Endpoint> {
        find(self.get(node), listener)
    }

    /// Looks behind the first listener of `node` for the name of the first listener of `own`.
    pub(super) fn find_further(&self, node: NodeId, own: NodeId) -> Option<Endpoint> {
        find(self.get(node).get(1..)?, &self.get(own).first()?.name)
    }
}

fn find(listeners: &[LeaderEndpoint], name: &str) -> Option<Endpoint> {
    let found = (listeners.iter()).find(|one| one.name.eq_ignore_ascii_case(name))?;
    Some(Endpoint::new(&found.host, found.port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_sent_to_listeners_like_its_own() {
        let listener = |name: &str, port| LeaderEndpoint {
            name: name.to_owned(),
            host: "h".to_owned(),
            port,
        };
        let mut addresses = Addresses::default();
        addresses.learn(1, &[listener("CLIENT", 1), listener("SECURE", 2)]);
        addresses.hear(1, &[listener("SECURE", 9)]);
        let port = |node| addresses.find(node, "secure").map(|found| found.port);
        assert_eq!((port(1), port(2)), (Some(2), None));
        addresses.learn(3, &[listener("SECURE", 3)]);
        let port = |node, own| addresses.find_further(node, own).map(|found| found.port);
        assert_eq!((port(1, 3), port(3, 1)), (Some(2), None));
    }
}
