//! Admits connections and computes their permissions, from the files or the log. Once users are
//! stored in the log, the normal path takes no lock.

use super::tables::Tables;
use super::view::{LoggedAccess, View};
use crate::SecurityError;
use crate::login::scram::{Credential, Hash};
use crate::login::users::Passwords;
use crate::node::change::{CLUSTER, TOPIC};
use crate::node::guard::Guard;
use crate::node::principal::{ANONYMOUS, Principal};
use crate::node::rule_ref::RuleRef;
use crate::node::rules::Rights;
use crate::node::state::{OPEN_CLUSTER, State};
use crate::settings::ListenerSettings;
use quorate_wire::ListenerKind;
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) const UNSURE: &str = "this node has not caught up with a leader, so its users and ACLs \
                                 may be outdated. It admits only nodes and super users until then";

impl Guard {
    /// Starts using the given users and ACL rules from the log for authorization. Returns the new
    /// version number of the security state.
    #[doc(hidden)]
    pub fn follow_log(&self, logged: &LoggedAccess) -> u64 {
        let view = Arc::new(View::of(logged, &self.settings));
        let before = self.view.swap(Arc::clone(&view));
        if view.is_switched() != before.is_switched() {
            self.update_missing_files();
            // Only warn, because the leader may have a newer rule.
            if let Some(Err(fault)) = view.tables().map(|tables| self.check_node_rights(tables)) {
                tracing::warn!("{fault}");
            }
        }
        if let Some(tables) = view.tables_for_listing().filter(|_| !view.is_unsure)
            && (before.is_unsure || !before.is_switched())
        {
            tracing::info!(
                "the users and ACLs in the log are in effect: {}",
                tables.summary()
            );
        } else if view.is_switched() && view.is_unsure && !before.is_unsure {
            tracing::warn!("{UNSURE}");
        }
        if view.leaves_cluster_open() && !before.leaves_cluster_open() {
            tracing::warn!("{OPEN_CLUSTER}");
        }
        for (code, name) in [(TOPIC, "topic"), (CLUSTER, "cluster")] {
            let is_new = view.denies_by_default(code) && !before.denies_by_default(code);
            if is_new && self.settings.allows_without_rule {
                tracing::warn!(
                    "the last ACL for the {name} was removed. Removing an ACL never grants a \
                     permission, so access stays denied despite allow.everyone.if.no.acl.found. To \
                     allow access, add: allow ALL {name} * User:*"
                );
            }
        }
        self.raise_generation()
    }

    pub(in crate::node) fn is_switched(&self) -> bool {
        self.view.load().is_switched()
    }

    /// Returns whether SASL or an authorizer is configured on this node.
    #[doc(hidden)]
    #[must_use]
    pub fn has_users_or_rules(&self) -> bool {
        self.settings.has_login() || self.settings.rules_file.is_some()
    }

    /// Returns the reason if this node currently admits only nodes and super users.
    #[doc(hidden)]
    #[must_use]
    pub fn closed_reason(&self) -> Option<&'static str> {
        (self.view.load().is_unsure && self.has_users_or_rules()).then_some(UNSURE)
    }

    /// Returns why this node currently disconnects ordinary users. The text names no other node,
    /// because a client gets it before it has logged in.
    #[doc(hidden)]
    #[must_use]
    pub fn client_notice(&self) -> Option<&'static str> {
        self.closed_reason().map(|_| {
            "the node has not caught up with a leader, and admits only super users until then. \
             Check that a majority of the voters is running. The node's /readyz reports the cause"
        })
    }

    pub(super) fn is_super_user(&self, principal: &Principal) -> bool {
        (self.settings.super_users.iter()).any(|user| principal.is(user))
    }

    /// Returns a connection's permissions, or an error if the connection must be closed.
    ///
    /// `since` is the log offset at which the connection's SASL user was created, as recorded at
    /// login.
    pub(in crate::node) fn admit(
        &self,
        listener: &ListenerSettings,
        (principal, host): (&Principal, IpAddr),
        since: Option<i64>,
    ) -> Result<Rights, SecurityError> {
        let is_client = listener.kind == ListenerKind::Client;
        let has_login = listener.protocol.has_login();
        if is_client && (self.is_locked() || !self.is_switched()) {
            self.check_serving(has_login)?;
        }
        if self.is_removed(principal, since) {
            return Err(SecurityError::new(format!(
                "user {:?} was removed",
                principal.name
            )));
        }
        let rights = self.rights_of(principal, host);
        let is_node = !is_client && rights.has(Resource::Cluster, Operation::ClusterAction);
        let is_guarded = has_login || self.settings.rules_file.is_some();
        let is_closed = is_guarded && self.view.load().is_unsure;
        match is_closed && !is_node && !self.is_super_user(principal) {
            true if is_client => Err(SecurityError::new(UNSURE)),
            true if principal.name == ANONYMOUS => Err(SecurityError::new(format!(
                "{UNSURE}. If User:ANONYMOUS is a node, set ssl.client.auth=required or a login \
                 for the controller listener"
            ))),
            true => Err(SecurityError::new(format!(
                "{UNSURE}. If {:?} is a node, allow it CLUSTER_ACTION in this node's acls.txt",
                principal.name
            ))),
            false => Ok(rights),
        }
    }

    /// Returns whether the user has been deleted since it logged in. Always `false` while users are
    /// stored in files.
    fn is_removed(&self, principal: &Principal, since: Option<i64>) -> bool {
        let view = self.view.load();
        let state = self.state.load();
        let name = principal.name.strip_prefix("User:").unwrap_or_default();
        let Some(tables) = view.newest().filter(|_| since.is_some()) else {
            return false;
        };
        tables.user_created_offset(name) != since && state.local.passwords(tables, name).is_none()
    }

    /// Returns the current permissions of a client that authenticated earlier, possibly on another
    /// node.
    pub(in crate::node) fn rights_of_sender(
        &self,
        (principal, host): (&Principal, IpAddr),
        since: Option<i64>,
    ) -> Rights {
        if self.is_removed(principal, since) {
            Rights::default()
        } else {
            self.rights_of(principal, host)
        }
    }

    /// Returns the permissions that the current ACL rules grant to a principal.
    fn rights_of(&self, principal: &Principal, host: IpAddr) -> Rights {
        let view = self.view.load();
        let state = self.state.load();
        let Some(newest) = &view.newest else {
            return self.rights_by_files(principal, host);
        };
        if self.settings.rules_file.is_none() || self.is_super_user(principal) {
            return Rights::ALL;
        }
        let topic = &self.settings.topic;
        let committed = match &view.committed {
            _ if view.is_unsure => Rights::default(),
            Some(committed) => committed.rights(principal, host, topic),
            None => self.rights_by_files(principal, host),
        };
        let of_nodes = Rights::of(Resource::Cluster, Operation::ClusterAction);
        let rights = committed.and(newest.rights(principal, host, topic));
        match state.local.is_node(
            newest.read().0,
            (principal, host),
            &self.rules_at_switch.load(),
        ) {
            true => rights.or(of_nodes),
            false => rights.without(of_nodes),
        }
    }

    /// Returns a snapshot of the credentials accepted on listeners of this kind.
    pub(in crate::node) fn passwords(&self, kind: ListenerKind) -> Arc<dyn Passwords> {
        let view = self.view.load_full();
        let state = self.state();
        if view.is_switched() || view.is_unsure {
            Arc::new(Logins { view, state, kind })
        } else {
            state.users()
        }
    }

    /// Returns whether `name` is a node or a super user, whose credentials are also kept in files.
    pub(super) fn is_file_user(&self, tables: Tables<'_>, name: &str) -> bool {
        let principal = Principal::user(name);
        let gives_right = |rule: RuleRef<'_>| rule.is_for_nodes() && !rule.is_deny;
        self.state.load().local.has_user(name)
            || name != "*" && tables.rules_of(&principal.name).any(gives_right)
    }
}

/// A credential snapshot that combines the users in the log with those in the local file.
struct Logins {
    view: Arc<View>,
    state: Arc<State>,
    kind: ListenerKind,
}

impl Passwords for Logins {
    fn find(&self, name: &str, hash: Hash) -> Option<Credential> {
        // On a controller listener, only its rights tell whether a user is a node.
        let may_try = !self.view.is_unsure
            || self.kind == ListenerKind::Controller
            || self.state.local.has_user(name);
        let Some(newest) = self.view.newest().filter(|_| may_try) else {
            return self.state.users().find(name, hash).filter(|_| may_try);
        };
        if let Some(own) = self.state.local.passwords(newest, name) {
            return own.get(&hash).cloned();
        }
        let is_committed =
            (self.view.tables_for_listing()).is_some_and(|shown| shown.has_password(name, hash));
        newest.credential(name, hash).filter(|_| is_committed)
    }

    fn decoy(&self, name: &str, hash: Hash) -> Credential {
        match self.view.newest().and_then(|tables| tables.decoy(hash)) {
            Some(model) => {
                Credential::for_unknown_user(&model.secret_for(name).0, name, Some(&model))
            }
            None => self.state.users().decoy(name, hash),
        }
    }

    fn since(&self, name: &str) -> i64 {
        let newest = self.view.newest();
        newest
            .and_then(|tables| tables.user_created_offset(name))
            .unwrap_or(0)
    }

    fn is_unsure(&self) -> bool {
        self.view.is_unsure
    }
}
