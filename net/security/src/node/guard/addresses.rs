//! Tracks each node's client listeners, so that a client is directed to listeners with the same
//! name as the one it used.

use super::Guard;
use crate::settings::ListenerSettings;
use quorate_raft::{Endpoint, NodeId};
use quorate_wire::{LeaderEndpoint, ListenerKind};

impl Guard {
    /// Returns the advertised client listeners of this node.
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

    /// Returns the known client listeners of `node`.
    #[must_use]
    pub fn listeners_of(&self, node: NodeId) -> Vec<LeaderEndpoint> {
        if node == self.settings.node_id {
            return self.own_listeners();
        }
        self.peer_and_file_status()
            .peer_client_listeners
            .get(&node)
            .cloned()
            .unwrap_or_default()
    }

    /// Records the client listeners of `node`.
    ///
    /// An existing entry is replaced only if `knows_best` is set. Set it when the information comes
    /// from `node` itself or from the leader.
    pub fn learn(&self, node: NodeId, listeners: &[LeaderEndpoint], knows_best: bool) {
        let addresses = &mut self.peer_and_file_status().peer_client_listeners;
        if !listeners.is_empty() && (knows_best || !addresses.contains_key(&node)) {
            addresses.insert(node, listeners.to_vec());
        }
    }

    /// Stores the client listeners that a node reported for itself, even if the list is empty.
    #[doc(hidden)]
    pub fn replace_client_listeners(&self, node: NodeId, listeners: &[LeaderEndpoint]) {
        self.peer_and_file_status()
            .peer_client_listeners
            .insert(node, listeners.to_vec());
    }

    /// Forgets all nodes except the voters and those that `is_kept` selects.
    #[doc(hidden)]
    pub fn retain_nodes(&self, is_kept: impl Fn(NodeId) -> bool) {
        let status = &mut *self.peer_and_file_status();
        let voters = &status.voters;
        let is_kept = |id: NodeId| is_kept(id) || voters.contains(&id);
        status.peer_client_listeners.retain(|id, _| is_kept(*id));
        status.peer_identities.retain(|id, _| is_kept(*id));
        status.config_mismatch_since.retain(|id, _| is_kept(*id));
        status.peer_config_checksums.retain(|id, _| is_kept(*id));
        status.lockout_tracker.retain_nodes(is_kept);
    }

    /// Returns the address of the listener on `node` that has the same name as a local listener.
    /// `listener` is the local index, or `None` for the first client listener.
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
