//! The entries of a node's files that still count when the log has the users and rules: the logins
//! of nodes and super users, and the rules for CLUSTER_ACTION.
//!
//! The log has them too, for a node with a new disk. An entry of a file counts beside those, until
//! a record retires that very entry. So a node that has missed a removal obeys it once it has the
//! record, and a new entry in a file works without a leader.
//!
//! The leader cannot know the passwords in the files of other nodes. So a password of a file also
//! stops counting if it was set before the switch, or before the log's last change of its user.

use super::tables::{
    ALL_USERS, RETIRED_PASSWORDS, RETIRED_RULES, Tables, gives_node_right, names_of, retired_key,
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

/// The passwords of one user in the file, and when they were set.
type Entry = (Credentials, i64);

pub(in crate::node) struct Local {
    /// By name, without `User:`. The file need not have a password for each.
    users: BTreeMap<String, Option<Entry>>,
    /// The rules that give or take the right of nodes, each with its [`retired_key`].
    rules: Vec<(Rule, Vec<u8>)>,
}

impl Local {
    /// `login`: the user as which this node logs in at others.
    pub(in crate::node) fn of(
        super_users: &[String],
        (users, rules): (&Users, &[Rule]),
        login: Option<&str>,
    ) -> Self {
        let rules = rules
            .iter()
            .filter(|it| RuleRef::from(*it).concerns_nodes());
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

    /// The passwords of the file that count for a user, in the place of those in the log.
    pub(super) fn passwords(&self, tables: Tables<'_>, name: &str) -> Option<&Credentials> {
        let is_retired = |one: &Credential| tables.lists(RETIRED_PASSWORDS, one.salt());
        let (own, set_at) = self.users.get(name)?.as_ref()?;
        let is_outdated = tables.changed_at(name) >= Some(*set_at);
        (!is_outdated && !own.values().any(is_retired)).then_some(own)
    }

    /// The rules of the file that count.
    pub(super) fn rules(&self, tables: Tables<'_>) -> impl Iterator<Item = &Rule> {
        let rules = self.rules.iter();
        let rules = rules.filter(move |(_, key)| !tables.lists(RETIRED_RULES, key));
        rules.map(|(rule, _)| rule)
    }

    /// Whether the rules of the file and of the log give a client the right of nodes. A rule that
    /// the file had `at_switch` and the log lacks was removed before, while this node was away.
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
        gives_node_right(own.map(RuleRef::from).chain(logged))
    }
}

/// The addresses that the log's rules for a principal name.
pub(in crate::node) fn hosts_of(tables: &AccessTables, principal: &Principal) -> Vec<IpAddr> {
    let rules = names_of(principal).flat_map(|name| Tables(tables).rules_of(name));
    rules.filter_map(|rule| rule.host).collect()
}
