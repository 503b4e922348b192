//! Drops what the links and access control know about nodes that have left.

use super::Peers;
use quorate_raft::NodeId;

impl Peers {
    /// Forgets all nodes except those that have a link, and those that `is_kept` selects.
    pub fn retain_nodes(&mut self, is_kept: impl Fn(NodeId) -> bool) {
        let links = &self.link_index_by_peer;
        let is_kept = |id: NodeId| is_kept(id) || links.contains_key(&id);
        self.connect_timeout_counts.retain(|id, _| is_kept(*id));
        self.voter_sources.retain(|id, _| is_kept(*id));
        self.plaintext_peers.retain(|id| is_kept(*id));
        self.peer_compatibility_stamps.retain(|id, _| is_kept(*id));
        self.peer_cluster_ids.retain(|id, _| is_kept(*id));
        self.reachability.retain_nodes(is_kept);
        if let Some(guard) = &self.guard {
            guard.retain_nodes(is_kept);
        }
    }
}
