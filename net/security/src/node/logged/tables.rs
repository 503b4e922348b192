//! The meaning of the log's tables, and the rights that they give.
//!
//! | table | row | key | value |
//! |---|---|---|---|
//! | users | name | number of the mechanism | 8 bytes [`Tables::since`], the credential as text |
//! | rules | principal | resource, pattern, deny, operation, length of the host, host, name | |
//! | resources | the cluster's or a topic's code | | 4 bytes: the number of such rules |
//! | facts | a name below | | |

use crate::login::scram::{Credential, Hash};
use crate::node::change::{CLUSTER, TOPIC};
use crate::node::principal::Principal;
use crate::node::rule_ref::{Filter, GROUP, RuleRef};
use crate::node::rules::Rights;
use quorate_format::AccessTable;
use quorate_storage::{AccessRow, AccessTables};
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;

/// The import is complete, so the tables count.
pub(super) const IN_USE: &[u8] = b"in use";
/// The log began with a backup that lacked its users and rules.
pub(super) const WITHHELD: &[u8] = b"withheld";
/// The quorum of a backup had an authorizer.
pub(super) const GUARDED: &[u8] = b"guarded";
/// For each mechanism, a credential that no password fits. Unknown users look like it.
pub(super) const DECOY: &[u8] = b"decoy";

/// The salts of passwords that a record has replaced or removed, and that files may still have.
pub(super) const RETIRED_PASSWORDS: &[u8] = b"retired passwords";
/// The same for the rules that concern nodes, each as its [`retired_key`].
pub(super) const RETIRED_RULES: &[u8] = b"retired rules";

/// When a user that files may have was changed last: 8 bytes, in ms since 1970. The empty name
/// stands for the switch, which holds for all users.
pub(super) const CHANGED_AT: &[u8] = b"changed at";

/// The principals that may use only the groups that their rules allow.
pub(super) const LIMITED: &[u8] = b"limited to groups";

/// The resources that stay closed without a rule, each as its [`resource_row`].
pub(super) const KEPT_CLOSED: &[u8] = b"kept closed";

/// A rule for it counts for all users.
pub(super) const ALL_USERS: &str = "User:*";

/// Reads tables.
#[derive(Clone, Copy)]
pub(super) struct Tables<'a>(pub &'a AccessTables);

pub(super) fn hash_key(hash: Hash) -> [u8; 1] {
    [hash.code().cast_unsigned()]
}

pub(super) fn resource_row(resource: i8) -> [u8; 1] {
    [resource.cast_unsigned()]
}

pub(super) fn rule_key(rule: &RuleRef<'_>) -> Vec<u8> {
    let host = match rule.host {
        None => Vec::new(),
        Some(IpAddr::V4(address)) => address.octets().to_vec(),
        Some(IpAddr::V6(address)) => address.octets().to_vec(),
    };
    let numbers = [
        rule.resource.cast_unsigned(),
        rule.pattern.cast_unsigned(),
        rule.is_deny.into(),
        rule.operation as u8,
        host.len() as u8,
    ];
    [&numbers[..], &host, rule.name.as_bytes()].concat()
}

pub(super) fn retired_key(rule: &RuleRef<'_>) -> Vec<u8> {
    [rule_key(rule), rule.principal.into()].concat()
}

fn rule_of<'a>(principal: &'a str, key: &'a [u8]) -> Option<RuleRef<'a>> {
    let (&[resource, pattern, is_deny, operation, length], rest) = key.split_first_chunk()?;
    let (host, name) = rest.split_at_checked(length.into())?;
    Some(RuleRef {
        principal,
        resource: resource.cast_signed(),
        pattern: pattern.cast_signed(),
        name: str::from_utf8(name).ok()?,
        is_deny: is_deny != 0,
        operation: Operation::of_code(operation.cast_signed())?,
        host: match length {
            0 => None,
            4 => Some(<[u8; 4]>::try_from(host).ok()?.into()),
            _ => Some(<[u8; 16]>::try_from(host).ok()?.into()),
        },
    })
}

/// The names under which rules count for a principal.
pub(super) fn names_of(principal: &Principal) -> impl Iterator<Item = &str> {
    let names = [ALL_USERS, &principal.name].into_iter();
    names.chain(principal.former.as_deref())
}

fn rules_in<'a>(principal: &'a str, row: &'a AccessRow) -> impl Iterator<Item = RuleRef<'a>> {
    row.keys().filter_map(move |key| rule_of(principal, key))
}

/// Whether one of these rules allows a node's right, and none denies it.
pub(super) fn gives_node_right<'a>(rules: impl Iterator<Item = RuleRef<'a>>) -> bool {
    let rules = rules.filter(RuleRef::concerns_nodes);
    let denied = rules
        .map(|rule| rule.is_deny)
        .reduce(|one, next| one | next);
    denied == Some(false)
}

impl<'a> Tables<'a> {
    pub(super) fn has(self, fact: &[u8]) -> bool {
        self.0.row(AccessTable::Facts, fact).is_some()
    }

    /// Whether a fact that is a list has this key.
    pub(super) fn lists(self, list: &[u8], key: &[u8]) -> bool {
        self.0.get(AccessTable::Facts, list, key).is_some()
    }

    /// A password that was set in a file up to this time is outdated.
    pub(super) fn changed_at(self, name: &str) -> Option<i64> {
        let of = |name: &str| self.0.get(AccessTable::Facts, CHANGED_AT, name.as_bytes());
        let times = [name, ""].map(|name| Some(i64::from_be_bytes(*of(name)?.first_chunk()?)));
        times.into_iter().max().flatten()
    }

    fn user_entry(self, name: &str, hash: Hash) -> Option<&'a [u8]> {
        (self.0).get(AccessTable::Users, name.as_bytes(), &hash_key(hash))
    }

    pub(super) fn has_password(self, name: &str, hash: Hash) -> bool {
        self.user_entry(name, hash).is_some()
    }

    pub(super) fn credential(self, name: &str, hash: Hash) -> Option<Credential> {
        Credential::parse(str::from_utf8(self.user_entry(name, hash)?.get(8..)?).ok()?)
    }

    pub(super) fn decoy(self, hash: Hash) -> Option<Credential> {
        let text = self.0.get(AccessTable::Facts, DECOY, &hash_key(hash))?;
        Credential::parse(str::from_utf8(text).ok()?)
    }

    /// The offset at which the user was added; 0 if it was imported. A user that is removed and
    /// added again is another one.
    pub(super) fn since(self, name: &str) -> Option<i64> {
        let row = self.0.row(AccessTable::Users, name.as_bytes())?;
        Some(i64::from_be_bytes(*row.values().next()?.first_chunk()?))
    }

    /// Sorted.
    pub(super) fn user_names(self) -> impl Iterator<Item = &'a str> {
        let rows = self.0.rows(AccessTable::Users).into_iter();
        rows.filter_map(|(name, _)| str::from_utf8(name).ok())
    }

    pub(super) fn has_rule(self, rule: &RuleRef<'_>) -> bool {
        let (row, key) = (rule.principal.as_bytes(), rule_key(rule));
        self.0.get(AccessTable::Rules, row, &key).is_some()
    }

    pub(super) fn rules_of(self, principal: &'a str) -> impl Iterator<Item = RuleRef<'a>> {
        let row = self.0.row(AccessTable::Rules, principal.as_bytes());
        row.into_iter().flat_map(|row| rules_in(principal, row))
    }

    pub(super) fn all_rules(self) -> impl Iterator<Item = RuleRef<'a>> {
        let rows = self.0.rows(AccessTable::Rules).into_iter();
        let rows = rows.filter_map(|(name, row)| Some((str::from_utf8(name).ok()?, row)));
        rows.flat_map(|(principal, row)| rules_in(principal, row))
    }

    /// The number of rules that [`Self::matching`] looks at.
    pub(super) fn cost_of(self, filter: &Filter<'_>) -> usize {
        let row = |name: &str| self.0.row(AccessTable::Rules, name.as_bytes());
        match (filter.exact(), filter.principal) {
            (Some(_), _) => 1,
            (None, Some(name)) => row(name).map_or(0, AccessRow::len),
            (None, None) => self.0.entry_count(AccessTable::Rules),
        }
    }

    pub(super) fn matching(self, filter: &Filter<'a>) -> Vec<RuleRef<'a>> {
        let covered = |rule: &RuleRef<'_>| filter.covers(rule);
        match (filter.exact(), filter.principal) {
            (Some(rule), _) => self.has_rule(&rule).then_some(rule).into_iter().collect(),
            (None, Some(name)) => self.rules_of(name).filter(covered).collect(),
            (None, None) => self.all_rules().filter(covered).collect(),
        }
    }

    /// The rules that count for a client. Those of other users are not looked at.
    pub(super) fn rules_for(
        self,
        principal: &'a Principal,
        host: IpAddr,
    ) -> impl Iterator<Item = RuleRef<'a>> {
        let rules = names_of(principal).flat_map(move |name| self.rules_of(name));
        rules.filter(move |rule| rule.is_for_host(host))
    }

    /// Any rule for a topic counts as one that names the log, so a node with another name for it
    /// does not open it.
    fn is_named(self, resource: i8) -> bool {
        (self.0.row(AccessTable::Resources, &resource_row(resource))).is_some()
    }

    /// Whether only the removal of a rule keeps this resource closed.
    pub(super) fn is_kept_closed(self, resource: i8) -> bool {
        self.lists(KEPT_CLOSED, &resource_row(resource)) && !self.is_named(resource)
    }

    /// The rights on the resources that no rule names.
    pub(super) fn unnamed(self) -> Rights {
        let of = |code, resource| match self.is_named(code)
            || self.is_kept_closed(code)
            || self.has(WITHHELD)
        {
            true => Rights::default(),
            false => Rights::of(resource, Operation::All),
        };
        of(TOPIC, Resource::Topic).or(of(CLUSTER, Resource::Cluster))
    }

    /// The rights that the rules give, as in Kafka: a rule that denies wins.
    pub(super) fn rights(self, principal: &'a Principal, host: IpAddr, topic: &str) -> Rights {
        let (mut allowed, mut denied) = (Rights::default(), Rights::default());
        for rule in self.rules_for(principal, host) {
            let resource = match rule.resource {
                CLUSTER => Resource::Cluster,
                // A leader takes such a deny rule only for the log, which may have a new name now.
                TOPIC if rule.is_deny || rule.covers(TOPIC, topic) => Resource::Topic,
                _ => continue,
            };
            match rule.is_deny {
                true => denied = denied.or(Rights::of(resource, rule.operation)),
                false => allowed = allowed.or(Rights::implied(resource, rule.operation)),
            }
        }
        allowed.without(denied)
    }

    /// A user that is not [`LIMITED`] may use all groups that no rule denies it.
    pub(super) fn allows_group(
        self,
        (principal, host): (&'a Principal, IpAddr),
        group: &str,
        operation: Operation,
    ) -> bool {
        let is_limited = names_of(principal).any(|name| self.lists(LIMITED, name.as_bytes()));
        let mut is_allowed = false;
        let rules = self.rules_for(principal, host);
        for rule in rules.filter(|rule| rule.resource == GROUP) {
            let is_it = [Operation::All, operation].contains(&rule.operation);
            let is_implied = operation.implied_by().contains(&rule.operation);
            let is_covered = rule.covers(GROUP, group);
            if rule.is_deny && is_covered && is_it {
                return false;
            }
            is_allowed |= !rule.is_deny && is_covered && (is_it || is_implied);
        }
        is_allowed || !is_limited
    }
}
