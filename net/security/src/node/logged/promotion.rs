//! Tells the leader what other voters need in order to admit a node that is to become a voter.

use super::tables::{AccessTablesView, allows_cluster_action};
use crate::node::guard::Guard;
use quorate_types::NodeId;

/// The source from which a restarted voter would take the right and the password of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeAuthSource {
    /// Nothing new is needed. Nodes are not told apart, or a voter has the same identity.
    Everyone,
    /// The setting `super.users`.
    Settings,
    /// The users file and the ACL file.
    Files,
    /// The users and ACL rules in the log.
    Log,
    /// The setting `super.users` for the right, and the log for the password.
    SettingsAndLog,
    /// Only this node's own files, although the quorum keeps users and ACL rules in the log.
    OwnFiles,
}

impl Guard {
    /// Returns whether a voter could refuse another node for lack of a password or a right.
    #[must_use]
    pub fn has_peer_access_control(&self) -> bool {
        self.settings.rules_file.is_some() || self.peers_use_sasl()
    }

    fn peers_use_sasl(&self) -> bool {
        self.settings
            .raft_listener()
            .is_some_and(|listener| listener.protocol.has_login())
    }

    /// Returns what other voters need in order to admit `node`, judged by the identity with which
    /// it has authenticated here.
    #[must_use]
    pub fn node_auth_source(&self, node: NodeId) -> NodeAuthSource {
        let view = self.log_access_view.load();
        let stored = if view.is_migrated_to_log() {
            NodeAuthSource::Log
        } else {
            NodeAuthSource::Files
        };
        let Some((principal, host)) = self.peer_identity(node) else {
            // Kafka's nodes do not introduce themselves.
            return if view.is_migrated_to_log() {
                stored
            } else {
                NodeAuthSource::Settings
            };
        };
        let needs_rule = self.settings.rules_file.is_some() && !self.is_super_user(&principal);
        // A rule may be limited to one address.
        let is_shared = self.voter_identities().iter().any(|(voter, known, from)| {
            *voter != node && *known == principal && (*from == host || !needs_rule)
        });
        let is_own = !needs_rule && self.loaded_config().listeners.own_principal == principal;
        if is_shared || is_own {
            return NodeAuthSource::Everyone;
        }
        let name = principal.name.strip_prefix("User:").unwrap_or_default();
        let lacks_entry = |tables: AccessTablesView<'_>| {
            (needs_rule && !allows_cluster_action(tables.applicable_rules(&principal, host)))
                || (self.peers_use_sasl() && tables.user_created_offset(name).is_none())
        };
        match needs_rule {
            _ if view.latest_tables_view().is_some_and(lacks_entry) => NodeAuthSource::OwnFiles,
            false if self.peers_use_sasl() && view.is_migrated_to_log() => {
                NodeAuthSource::SettingsAndLog
            }
            false if !self.peers_use_sasl() => NodeAuthSource::Settings,
            _ => stored,
        }
    }
}
