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
    ALL_USERS, RETIRED_PASSWORDS, RETIRED_RULES, Tables, allows_cluster_action, names_of,
    retired_key,
};
use crate::login::scram::{Credential, Hash};
use crate::login::users::Users;
use crate::node::principal::Principal;
use crate::node::rule_ref::RuleRef;
use crate::node::rules::Rule;
use quorate_storage::AccessTables;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The passwords of one user.
type Credentials = BTreeMap<Hash, Credential>;

/// A user's credentials from the users file, and the time at which they were set.
type Entry = (Credentials, i64);

pub(in crate::node) struct Local {
    /// Nodes and super users by name, without `User:`. The value is `None` if the file has no
    /// password for the user.
    users: BTreeMap<String, Option<Entry>>,
    /// The ACL file's rules that allow or deny CLUSTER_ACTION. Each is paired with the key under
    /// which the log would record its removal (see [`retired_key`]).
    rules: Vec<(Rule, Vec<u8>)>,
}

impl Local {
    /// Selects the file entries of nodes and super users. `login` is this node's own SASL user.
    pub(in crate::node) fn of(
        super_users: &[String],
        (users, rules): (&Users, &[Rule]),
        login: Option<&str>,
    ) -> Self {
        let rules = rules
            .iter()
            .filter(|it| RuleRef::from(*it).covers_cluster_action());
        let nodes = rules.clone().filter(|rule| !rule.is_deny);
        let principals = nodes.map(|rule| &rule.principal).chain(super_users);
        let principals = principals.filter(|name| *name != ALL_USERS);
        let names = principals.filter_map(|name| name.strip_prefix("User:"));
        let with_passwords = |name: &str| {
            let entry = users
                .of_user(name)
                .map(|own| (own.clone(), users.set_at(name)));
            (name.to_owned(), entry)
        };
        let with_key = |rule: &Rule| (rule.clone(), retired_key(&rule.into()));
        Self {
            users: names.chain(login).map(with_passwords).collect(),
            rules: rules.map(with_key).collect(),
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.users.keys()
    }

    pub(super) fn has_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    /// Returns a user's credentials from the local users file, unless the log has revoked or
    /// superseded them. The returned credentials take precedence over those in the log.
    pub(super) fn passwords(&self, tables: Tables<'_>, name: &str) -> Option<&Credentials> {
        let is_retired = |one: &Credential| tables.lists(RETIRED_PASSWORDS, one.salt());
        let (own, set_at) = self.users.get(name)?.as_ref()?;
        let is_outdated = tables.changed_at(name) >= Some(*set_at);
        (!is_outdated && !own.values().any(is_retired)).then_some(own)
    }

    /// Returns the ACL file's CLUSTER_ACTION rules, except those that the log records as removed.
    pub(super) fn rules(&self, tables: Tables<'_>) -> impl Iterator<Item = &Rule> {
        let rules = self.rules.iter();
        let rules = rules.filter(move |(_, key)| !tables.lists(RETIRED_RULES, key));
        rules.map(|(rule, _)| rule)
    }

    /// Returns whether the rules in the ACL file and in the log together grant CLUSTER_ACTION to a
    /// principal.
    ///
    /// `at_switch` holds the rules that the file had when ACL rules moved to the log. Such a rule
    /// is ignored if the log lacks it, because it was then removed while this node was offline.
    pub(in crate::node) fn is_node(
        &self,
        tables: &AccessTables,
        (principal, host): (&Principal, IpAddr),
        at_switch: &BTreeSet<Rule>,
    ) -> bool {
        let has_switched = Tables(tables).changed_at("").is_some();
        let own = self.rules(Tables(tables));
        let own = own.filter(|rule| rule.is_for(principal, host));
        let own = own.filter(|rule| !has_switched || !at_switch.contains(*rule));
        let logged = Tables(tables).rules_for(principal, host);
        allows_cluster_action(own.map(RuleRef::from).chain(logged))
    }
}

/// Returns the host addresses in the log's ACL rules for a principal.
pub(in crate::node) fn hosts_of(tables: &AccessTables, principal: &Principal) -> Vec<IpAddr> {
    let rules = names_of(principal).flat_map(|name| Tables(tables).rules_of(name));
    rules.filter_map(|rule| rule.host).collect()
}
