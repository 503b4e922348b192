//! The entries of a node's files that still count when the log has the users and rules: the logins
//! of nodes and super users, and the rules for CLUSTER_ACTION.
//!
//! The log has a copy of them, for a node with a new disk. A file wins over that copy.

use super::tables::{ALL_USERS, gives_node_right};
use crate::node::principal::Principal;
use crate::node::rule_ref::RuleRef;
use crate::node::rules::Rule;
use std::collections::BTreeSet;
use std::net::IpAddr;

#[derive(Default)]
pub(in crate::node) struct Local {
    /// The names, without `User:`.
    pub users: BTreeSet<String>,
    /// The rules that give or take the right of nodes.
    pub rules: Vec<Rule>,
}

impl Local {
    /// `login`: the user as which this node logs in at others.
    pub(in crate::node) fn of(super_users: &[String], rules: &[Rule], login: Option<&str>) -> Self {
        let concerns_nodes = |rule: &&Rule| RuleRef::from(*rule).concerns_nodes();
        let rules: Vec<Rule> = rules.iter().filter(concerns_nodes).cloned().collect();
        let nodes = rules.iter().filter(|rule| !rule.is_deny);
        let principals = nodes.map(|rule| &rule.principal).chain(super_users);
        let principals = principals.filter(|name| *name != ALL_USERS);
        let names = principals.filter_map(|name| name.strip_prefix("User:"));
        Self {
            users: names.chain(login).map(str::to_owned).collect(),
            rules,
        }
    }

    pub(in crate::node) fn is_node(&self, principal: &Principal, host: IpAddr) -> bool {
        let own = self
            .rules
            .iter()
            .filter(|rule| rule.is_for(principal, host));
        gives_node_right(own.map(RuleRef::from))
    }
}
