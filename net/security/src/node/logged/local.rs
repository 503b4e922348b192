//! The file entries that stay in effect after users and ACL rules move to the log: the credentials
//! of nodes and super users, and CLUSTER_ACTION rules.
//!
//! The log also has these entries, for nodes with a new disk. A file entry applies until a record
//! retires that exact entry. So a node that missed a removal honours it once it has the record, and
//! a new file entry works without a leader.
//!
//! The leader cannot see other nodes' files. A file password is therefore also ignored if it was
//! set before the import, or before the last change to its user in the log.

use super::tables::{
    AccessTablesView, REVOKED_PASSWORDS_ROW, REVOKED_RULES_ROW, WILDCARD_PRINCIPAL,
    allows_cluster_action, matching_principal_names, revoked_rule_key,
};
use crate::login::scram::{Credential, Hash};
use crate::login::users::Users;
use crate::node::principal::Principal;
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::Rule;
use quorate_storage::AccessTables;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The passwords of one user.
type Credentials = BTreeMap<Hash, Credential>;

/// A user's credentials from the users file, and the time at which they were set.
type FileUserEntry = (Credentials, i64);

pub(in crate::node) struct LocalFileEntries {
    /// Nodes and super users by name, without `User:`. The value is `None` if the file has no
    /// password for the user.
    node_and_super_users: BTreeMap<String, Option<FileUserEntry>>,
    /// The ACL file's rules that allow or deny CLUSTER_ACTION. Each is paired with the key under
    /// which the log would record its removal (see [`revoked_rule_key`]).
    cluster_action_rules: Vec<(Rule, Vec<u8>)>,
}

impl LocalFileEntries {
    /// Selects the file entries of nodes and super users. `login` is this node's own SASL user.
    pub(in crate::node) fn from_files(
        super_users: &[String],
        (users, rules): (&Users, &[Rule]),
        login: Option<&str>,
    ) -> Self {
        let rules = rules
            .iter()
            .filter(|it| AclRuleRef::from(*it).applies_to_cluster_action());
        let nodes = rules.clone().filter(|rule| !rule.is_deny);
        let principals = nodes.map(|rule| &rule.principal).chain(super_users);
        let principals = principals.filter(|name| *name != WILDCARD_PRINCIPAL);
        let names = principals.filter_map(|name| name.strip_prefix("User:"));
        let with_passwords = |name: &str| {
            let entry = users
                .user_credentials(name)
                .map(|own| (own.clone(), users.password_set_at_ms(name)));
            (name.to_owned(), entry)
        };
        let with_key = |rule: &Rule| (rule.clone(), revoked_rule_key(&rule.into()));
        Self {
            node_and_super_users: names.chain(login).map(with_passwords).collect(),
            cluster_action_rules: rules.map(with_key).collect(),
        }
    }

    pub(super) fn user_names(&self) -> impl Iterator<Item = &String> {
        self.node_and_super_users.keys()
    }

    pub(super) fn has_user(&self, name: &str) -> bool {
        self.node_and_super_users.contains_key(name)
    }

    /// Returns a user's credentials from the local users file, unless the log has revoked or
    /// superseded them. The returned credentials take precedence over those in the log.
    pub(super) fn effective_credentials(
        &self,
        tables: AccessTablesView<'_>,
        name: &str,
    ) -> Option<&Credentials> {
        let is_retired = |one: &Credential| tables.is_set_member(REVOKED_PASSWORDS_ROW, one.salt());
        let (own, set_at) = self.node_and_super_users.get(name)?.as_ref()?;
        let is_outdated = tables.user_changed_at_ms(name) >= Some(*set_at);
        (!is_outdated && !own.values().any(is_retired)).then_some(own)
    }

    /// Returns the ACL file's CLUSTER_ACTION rules, except those that the log records as removed.
    pub(super) fn effective_rules(
        &self,
        tables: AccessTablesView<'_>,
    ) -> impl Iterator<Item = &Rule> {
        let rules = self.cluster_action_rules.iter();
        let rules = rules.filter(move |(_, key)| !tables.is_set_member(REVOKED_RULES_ROW, key));
        rules.map(|(rule, _)| rule)
    }

    /// Returns whether the rules in the ACL file and in the log together grant CLUSTER_ACTION to a
    /// principal.
    ///
    /// `at_switch` holds the rules that the file had when ACL rules moved to the log. Such a rule
    /// is ignored if the log lacks it, because it was then removed while this node was offline.
    pub(in crate::node) fn grants_cluster_action(
        &self,
        tables: &AccessTables,
        (principal, host): (&Principal, IpAddr),
        at_switch: &BTreeSet<Rule>,
    ) -> bool {
        let has_switched = AccessTablesView(tables).user_changed_at_ms("").is_some();
        let own = self.effective_rules(AccessTablesView(tables));
        let own = own.filter(|rule| rule.applies_to_client(principal, host));
        let own = own.filter(|rule| !has_switched || !at_switch.contains(*rule));
        let logged = AccessTablesView(tables).applicable_rules(principal, host);
        allows_cluster_action(own.map(AclRuleRef::from).chain(logged))
    }
}

/// Returns the host addresses in the log's ACL rules for a principal.
pub(in crate::node) fn principal_acl_hosts(
    tables: &AccessTables,
    principal: &Principal,
) -> Vec<IpAddr> {
    let rules = matching_principal_names(principal)
        .flat_map(|name| AccessTablesView(tables).principal_rules(name));
    rules.filter_map(|rule| rule.host).collect()
}
