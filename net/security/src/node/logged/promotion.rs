//! Tells the leader what other voters need in order to admit a node that is to become a voter.

use super::tables::{Tables, allows_cluster_action};
use crate::node::guard::Guard;
use quorate_raft::NodeId;

/// The source from which a restarted voter would take the right and the password of a node.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmittedBy {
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
    #[doc(hidden)]
    #[must_use]
    pub fn restricts_nodes(&self) -> bool {
        self.settings.rules_file.is_some() || self.nodes_log_in()
    }

    fn nodes_log_in(&self) -> bool {
        self.settings
            .raft_listener()
            .is_some_and(|listener| listener.protocol.has_login())
    }

    /// Returns what other voters need in order to admit `node`, judged by the identity with which
    /// it has authenticated here.
    #[doc(hidden)]
    #[must_use]
    pub fn admitted_by(&self, node: NodeId) -> AdmittedBy {
        let view = self.view.load();
        let stored = if view.is_switched() {
            AdmittedBy::Log
        } else {
            AdmittedBy::Files
        };
        let Some((principal, host)) = self.identity_of(node) else {
            // Kafka's nodes do not introduce themselves.
            return if view.is_switched() {
                stored
            } else {
                AdmittedBy::Settings
            };
        };
        let needs_rule = self.settings.rules_file.is_some() && !self.is_super_user(&principal);
        // A rule may be limited to one address.
        let is_shared = self.known_voters().iter().any(|(voter, known, from)| {
            *voter != node && *known == principal && (*from == host || !needs_rule)
        });
        let is_own = !needs_rule && self.state().listeners.own_principal == principal;
        if is_shared || is_own {
            return AdmittedBy::Everyone;
        }
        let name = principal.name.strip_prefix("User:").unwrap_or_default();
        let lacks_entry = |tables: Tables<'_>| {
            (needs_rule && !allows_cluster_action(tables.rules_for(&principal, host)))
                || (self.nodes_log_in() && tables.user_created_offset(name).is_none())
        };
        match needs_rule {
            _ if view.newest().is_some_and(lacks_entry) => AdmittedBy::OwnFiles,
            false if self.nodes_log_in() && view.is_switched() => AdmittedBy::SettingsAndLog,
            false if !self.nodes_log_in() => AdmittedBy::Settings,
            _ => stored,
        }
    }
}
