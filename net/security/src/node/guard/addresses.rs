//! Where clients find each node. A client that came by one listener is sent to the listeners of the
//! same name.

use super::Guard;
use crate::settings::ListenerSettings;
use quorate_raft::{Endpoint, NodeId};
use quorate_wire::{LeaderEndpoint, ListenerKind};

impl Guard {
    /// The client listeners of this node.
    #[must_use]
    pub fn own_listeners(&self) -> Vec<LeaderEndpoint> {
        let clients = self.settings.listeners.iter();
        let clients = clients.filter(|listener| listener.kind == ListenerKind::Client);
        let endpoint = |listener: &ListenerSettings| LeaderEndpoint {
            name: listener.name.clone(),
            host: listener.advertised.host.to_string(),
            port: listener.advertised.port,
        };
        clients.map(endpoint).collect()
    }

    /// The client listeners of a node, as far as they are known.
    #[must_use]
    pub fn listeners_of(&self, node: NodeId) -> Vec<LeaderEndpoint> {
        if node == self.settings.node_id {
            return self.own_listeners();
        }
        self.seen()
            .addresses
            .get(&node)
            .cloned()
            .unwrap_or_default()
    }

    /// Takes the client listeners of a node. `knows_best`: that node or the leader has named them.
    pub fn learn(&self, node: NodeId, listeners: &[LeaderEndpoint], knows_best: bool) {
        let addresses = &mut self.seen().addresses;
        if !listeners.is_empty() && (knows_best || !addresses.contains_key(&node)) {
            addresses.insert(node, listeners.to_vec());
        }
    }

    /// Takes the client listeners that a node has named as its own, also if it names none.
    #[doc(hidden)]
    pub fn replace_listeners(&self, node: NodeId, listeners: &[LeaderEndpoint]) {
        self.seen().addresses.insert(node, listeners.to_vec());
    }

    /// Where `node` has the listener with the name of this node's listener number `listener`.
    /// `None` stands for the first listener for clients.
    #[doc(hidden)]
    #[must_use]
    pub fn address_of(&self, node: NodeId, listener: Option<u16>) -> Option<Endpoint> {
        let mut own = self.settings.listeners.iter();
        let own = match listener {
            Some(number) => own.nth(number.into()),
            None => own.find(|one| one.kind == ListenerKind::Client),
        }?;
        // The directory has the newest address of a first listener.
        let mut others = self
            .listeners_of(node)
            .into_iter()
            .skip(listener.is_none().into());
        let found = others.find(|one| one.name.eq_ignore_ascii_case(&own.name))?;
        Some(Endpoint::new(&found.host, found.port))
    }
}
