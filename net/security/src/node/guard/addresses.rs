//! Tracks each node's client listeners, so that a client is directed to listeners with the same
//! name as the one it used.
//!
//! A node's rack is the last entry in its list of listeners, under a name that no listener can
//! have. It therefore reaches the other nodes together with the addresses, and changes with them.
//! Releases that know no racks store the entry and pass it on, but never look it up.

use super::Guard;
use crate::settings::ListenerSettings;
use quorate_types::{Endpoint, NodeId};
use quorate_wire::{LeaderEndpoint, ListenerKind};

/// The name of the entry whose host is the node's rack. Commas separate the listeners in the
/// configuration, so no listener has this name.
const RACK_ENTRY_NAME: &str = ",rack";

fn rack_in(listeners: &[LeaderEndpoint]) -> Option<&str> {
    let last = listeners.last()?;
    (last.name == RACK_ENTRY_NAME).then_some(&last.host)
}

impl Guard {
    /// Sets the rack of this node. Call this once, before the node contacts its peers.
    pub fn set_own_rack(&self, rack: &str) {
        self.own_rack.get_or_init(|| rack.to_owned());
    }

    /// Returns the rack of this node, without taking a lock.
    #[must_use]
    pub fn own_rack(&self) -> Option<&str> {
        self.own_rack.get().map(String::as_str)
    }

    /// Returns the rack of `node`, if it is known to have one.
    #[must_use]
    pub fn rack_of(&self, node: NodeId) -> Option<String> {
        if node == self.settings.node_id {
            return self.own_rack.get().cloned();
        }
        let status = self.peer_and_file_status();
        rack_in(status.peer_client_listeners.get(&node)?).map(str::to_owned)
    }

    /// Returns the other nodes that are in `rack`.
    #[must_use]
    pub fn peers_in_rack(&self, rack: &str) -> Vec<NodeId> {
        let status = self.peer_and_file_status();
        let peers = status.peer_client_listeners.iter();
        peers
            .filter(|(id, all)| **id != self.settings.node_id && rack_in(all) == Some(rack))
            .map(|(id, _)| *id)
            .collect()
    }

    /// Returns the advertised client listeners of this node, followed by the entry for its rack.
    #[must_use]
    pub fn own_listeners(&self) -> Vec<LeaderEndpoint> {
        let clients = self.settings.listeners.iter();
        let clients = clients.filter(|listener| listener.kind == ListenerKind::Client);
        let endpoint = |listener: &ListenerSettings| LeaderEndpoint {
            name: listener.name.clone(),
            host: listener.advertised.host.to_string(),
            port: listener.advertised.port,
        };
        let rack = self.own_rack().map(|rack| LeaderEndpoint {
            name: RACK_ENTRY_NAME.to_owned(),
            host: rack.to_owned(),
            port: 0,
        });
        clients.map(endpoint).chain(rack).collect()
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
    pub fn replace_client_listeners(&self, node: NodeId, listeners: &[LeaderEndpoint]) {
        self.peer_and_file_status()
            .peer_client_listeners
            .insert(node, listeners.to_vec());
    }

    /// Forgets all nodes except the voters and those that `is_kept` selects.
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
