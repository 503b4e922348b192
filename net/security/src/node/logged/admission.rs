//! Admits connections and computes their permissions, from the files or the log. Once users are
//! stored in the log, the normal path takes no lock.

use super::keys::UserRights;
use super::tables::AccessTablesView;
use super::view::{LogAccessView, ReplicatedAccessState};
use crate::SecurityError;
use crate::login::scram::{Credential, Hash};
use crate::login::users::CredentialStore;
use crate::node::change::{RESOURCE_TYPE_CLUSTER, RESOURCE_TYPE_TOPIC};
use crate::node::guard::Guard;
use crate::node::principal::{ANONYMOUS, Principal};
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::Rights;
use crate::node::state::{LoadedSecurityConfig, UNPROTECTED_CLUSTER_WARNING};
use crate::settings::ListenerSettings;
use quorate_wire::ListenerKind;
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) const STALE_ACLS_MESSAGE: &str = "this node has not caught up with a leader, so its \
    users and ACLs may be outdated. It admits only nodes and super users until then";

impl Guard {
    /// Starts using the given users and ACL rules from the log for authorization. Returns the new
    /// version number of the security state.
    pub fn apply_logged_access(&self, logged: &ReplicatedAccessState) -> u64 {
        let view = Arc::new(LogAccessView::new(logged, &self.settings));
        let before = self.log_access_view.swap(Arc::clone(&view));
        if view.is_migrated_to_log() != before.is_migrated_to_log() {
            self.update_missing_files();
            // Only warn, because the leader may have a newer rule.
            if let Some(Err(fault)) = view
                .tables()
                .map(|tables| self.check_voter_permissions(tables))
            {
                tracing::warn!("{fault}");
            }
        }
        if let Some(tables) = view.tables_for_listing().filter(|_| !view.may_be_stale)
            && (before.may_be_stale || !before.is_migrated_to_log())
        {
            tracing::info!(
                "the users and ACLs in the log are in effect: {}",
                tables.describe_contents()
            );
        } else if view.is_migrated_to_log() && view.may_be_stale && !before.may_be_stale {
            tracing::warn!("{STALE_ACLS_MESSAGE}");
        }
        if view.is_cluster_unprotected() && !before.is_cluster_unprotected() {
            tracing::warn!("{UNPROTECTED_CLUSTER_WARNING}");
        }
        for (code, name) in [
            (RESOURCE_TYPE_TOPIC, "topic"),
            (RESOURCE_TYPE_CLUSTER, "cluster"),
        ] {
            let is_new = view.denies_by_default(code) && !before.denies_by_default(code);
            if is_new && self.settings.allows_without_rule {
                tracing::warn!(
                    "the last ACL for the {name} was removed. Removing an ACL never grants a \
                     permission, so access stays denied despite allow.everyone.if.no.acl.found. To \
                     allow access, add: allow ALL {name} * User:*"
                );
            }
        }
        self.bump_security_generation()
    }

    pub(in crate::node) fn is_migrated_to_log(&self) -> bool {
        self.log_access_view.load().is_migrated_to_log()
    }

    /// Returns whether SASL or an authorizer is configured on this node.
    #[must_use]
    pub fn has_sasl_or_authorizer(&self) -> bool {
        self.settings.has_login() || self.settings.rules_file.is_some()
    }

    /// Returns the reason if this node currently admits only nodes and super users.
    #[must_use]
    pub fn restricted_access_reason(&self) -> Option<&'static str> {
        (self.log_access_view.load().may_be_stale && self.has_sasl_or_authorizer())
            .then_some(STALE_ACLS_MESSAGE)
    }

    /// Returns why this node currently disconnects ordinary users. The text names no other node,
    /// because a client gets it before it has logged in.
    #[must_use]
    pub fn client_rejection_notice(&self) -> Option<&'static str> {
        self.restricted_access_reason().map(|_| {
            "the node has not caught up with a leader, and admits only super users until then. \
             Check that a majority of the voters is running. The node's /readyz reports the cause"
        })
    }

    pub(super) fn is_super_user(&self, principal: &Principal) -> bool {
        (self.settings.super_users.iter()).any(|user| principal.matches_name(user))
    }

    /// Returns a connection's rights, or an error if the connection must be closed.
    ///
    /// `since` is the log offset at which the connection's SASL user was created, as recorded at
    /// login.
    pub(in crate::node) fn authorize_connection(
        &self,
        listener: &ListenerSettings,
        (principal, host): (&Principal, IpAddr),
        since: Option<i64>,
    ) -> Result<UserRights, SecurityError> {
        let is_client = listener.kind == ListenerKind::Client;
        let has_login = listener.protocol.has_login();
        if is_client && (self.is_locked_out() || !self.is_migrated_to_log()) {
            self.check_may_serve_clients(has_login)?;
        }
        if self.is_user_deleted(principal, since) {
            return Err(SecurityError::new(format!(
                "user {:?} was removed",
                principal.name
            )));
        }
        let rights = self.user_rights((principal, host));
        let is_node =
            !is_client && (rights.permissions).has(Resource::Cluster, Operation::ClusterAction);
        let is_guarded = has_login || self.settings.rules_file.is_some();
        let is_closed = is_guarded && self.log_access_view.load().may_be_stale;
        match is_closed && !is_node && !self.is_super_user(principal) {
            true if is_client => Err(SecurityError::new(STALE_ACLS_MESSAGE)),
            true if principal.name == ANONYMOUS => Err(SecurityError::new(format!(
                "{STALE_ACLS_MESSAGE}. If User:ANONYMOUS is a node, set ssl.client.auth=required \
                 or a login for the controller listener"
            ))),
            true => Err(SecurityError::new(format!(
                "{STALE_ACLS_MESSAGE}. If {:?} is a node, allow it CLUSTER_ACTION in this node's \
                 acls.txt",
                principal.name
            ))),
            false => Ok(rights),
        }
    }

    /// Returns whether the user has been deleted since it logged in. Always `false` while users are
    /// stored in files.
    fn is_user_deleted(&self, principal: &Principal, since: Option<i64>) -> bool {
        let view = self.log_access_view.load();
        let state = self.loaded_config.load();
        let name = principal.name.strip_prefix("User:").unwrap_or_default();
        let Some(tables) = view.latest_tables_view().filter(|_| since.is_some()) else {
            return false;
        };
        tables.user_created_offset(name) != since
            && state
                .node_and_super_user_entries
                .effective_credentials(tables, name)
                .is_none()
    }

    /// Returns the current rights of a client that authenticated earlier, possibly on another node.
    pub(in crate::node) fn sender_rights(
        &self,
        (principal, host): (&Principal, IpAddr),
        since: Option<i64>,
    ) -> UserRights {
        if self.is_user_deleted(principal, since) {
            UserRights::default()
        } else {
            self.user_rights((principal, host))
        }
    }

    /// Returns the permissions that the ACL rules for the cluster and the topic grant.
    pub(super) fn principal_permissions(
        &self,
        view: &LogAccessView,
        principal: &Principal,
        host: IpAddr,
    ) -> Rights {
        let state = self.loaded_config.load();
        let Some(newest) = &view.latest_snapshot else {
            return self.permissions_from_acl_file(principal, host);
        };
        if self.settings.rules_file.is_none() || self.is_super_user(principal) {
            return Rights::ALL;
        }
        let topic = &self.settings.topic;
        let committed = match &view.committed_snapshot {
            _ if view.may_be_stale => Rights::default(),
            Some(committed) => committed.permissions(principal, host, topic),
            None => self.permissions_from_acl_file(principal, host),
        };
        let of_nodes = Rights::for_operation(Resource::Cluster, Operation::ClusterAction);
        let rights = committed.intersection(newest.permissions(principal, host, topic));
        match state.node_and_super_user_entries.grants_cluster_action(
            newest.tables_view().0,
            (principal, host),
            &self.node_acls_at_migration.load(),
        ) {
            true => rights.union(of_nodes),
            false => rights.difference(of_nodes),
        }
    }

    /// Returns a snapshot of the credentials accepted on listeners of this kind.
    pub(in crate::node) fn credential_store(
        &self,
        listener_kind: ListenerKind,
    ) -> Arc<dyn CredentialStore> {
        let log_access_view = self.log_access_view.load_full();
        let loaded_config = self.loaded_config();
        if log_access_view.is_migrated_to_log() || log_access_view.may_be_stale {
            Arc::new(MergedCredentials {
                log_access_view,
                loaded_config,
                listener_kind,
            })
        } else {
            loaded_config.users()
        }
    }

    /// Returns whether `name` is a node or a super user, whose credentials are also kept in files.
    pub(super) fn is_node_or_super_user(&self, tables: AccessTablesView<'_>, name: &str) -> bool {
        let principal = Principal::from_user_name(name);
        let gives_right = |rule: AclRuleRef<'_>| rule.is_explicit_cluster_action() && !rule.is_deny;
        self.loaded_config
            .load()
            .node_and_super_user_entries
            .has_user(name)
            || name != "*" && tables.principal_rules(&principal.name).any(gives_right)
    }
}

/// A credential snapshot that combines the users in the log with those in the local file.
struct MergedCredentials {
    log_access_view: Arc<LogAccessView>,
    loaded_config: Arc<LoadedSecurityConfig>,
    listener_kind: ListenerKind,
}

impl CredentialStore for MergedCredentials {
    fn find_credential(&self, name: &str, hash: Hash) -> Option<Credential> {
        // On a controller listener, only its rights tell whether a user is a node.
        let may_try = !self.log_access_view.may_be_stale
            || self.listener_kind == ListenerKind::Controller
            || self
                .loaded_config
                .node_and_super_user_entries
                .has_user(name);
        let Some(newest) = self
            .log_access_view
            .latest_tables_view()
            .filter(|_| may_try)
        else {
            return self
                .loaded_config
                .users()
                .find_credential(name, hash)
                .filter(|_| may_try);
        };
        if let Some(own) = self
            .loaded_config
            .node_and_super_user_entries
            .effective_credentials(newest, name)
        {
            return own.get(&hash).cloned();
        }
        let is_committed = (self.log_access_view.tables_for_listing())
            .is_some_and(|shown| shown.has_password(name, hash));
        newest.credential(name, hash).filter(|_| is_committed)
    }

    fn decoy_credential(&self, name: &str, hash: Hash) -> Credential {
        match self
            .log_access_view
            .latest_tables_view()
            .and_then(|tables| tables.decoy_credential(hash))
        {
            Some(model) => Credential::decoy_for_unknown_user(
                &model.derive_decoy_seed(name).0,
                name,
                Some(&model),
            ),
            None => self.loaded_config.users().decoy_credential(name, hash),
        }
    }

    fn user_created_offset(&self, name: &str) -> i64 {
        let newest = self.log_access_view.latest_tables_view();
        newest
            .and_then(|tables| tables.user_created_offset(name))
            .unwrap_or(0)
    }

    fn may_be_stale(&self) -> bool {
        self.log_access_view.may_be_stale
    }
}
