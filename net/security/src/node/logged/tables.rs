//! The schema of the access tables, and ACL evaluation over them.
//!
//! Storage replicates the tables as opaque bytes, addressed by table, row and key. This module
//! interprets them, and skips entries that it cannot decode.
//!
//! | table | row | key | value |
//! |---|---|---|---|
//! | users | name | mechanism code | 8 bytes [`Tables::user_created_offset`], credential text |
//! | rules | principal | resource, pattern, deny, operation, host length, host, name | |
//! | resources | resource type (cluster or topic) | | 4 bytes: the number of such rules |
//! | facts | one of the constants below | depends on the row | depends on the row |

use crate::login::scram::{Credential, Hash};
use crate::node::change::{CLUSTER, TOPIC};
use crate::node::principal::Principal;
use crate::node::rule_ref::{Filter, GROUP, RuleRef};
use crate::node::rules::Rights;
use quorate_format::AccessTable;
use quorate_storage::{AccessRow, AccessTables};
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;

/// The name of the flag that is set once users and ACL rules are fully imported into the log and in
/// effect.
pub(in crate::node) const IN_USE: &[u8] = b"in use";
/// The flag for a log restored from a backup that omitted users and ACL rules.
pub(super) const ACCESS_OMITTED_FLAG: &[u8] = b"withheld";
/// The flag for a backup taken from a quorum with an authorizer.
pub(super) const HAD_AUTHORIZER_FLAG: &[u8] = b"guarded";
/// The name of the table row that holds one fake credential per SCRAM mechanism. Login challenges
/// for unknown users are derived from it, so that they look like those for real users.
pub(super) const DECOY_CREDENTIALS_ROW: &[u8] = b"decoy";

/// The name of the table row that lists revoked passwords by their salts. A node ignores these
/// passwords if its users file still has them.
pub(super) const RETIRED_PASSWORDS: &[u8] = b"retired passwords";
/// The name of the table row that lists removed CLUSTER_ACTION rules, keyed by [`retired_key`]. A
/// node ignores these rules if its ACL file still has them.
pub(super) const RETIRED_RULES: &[u8] = b"retired rules";

/// The name of the table row that maps a user name to the time of the user's last change (8 bytes,
/// Unix milliseconds).
///
/// Only users that may also appear in a users file are tracked. The entry with the empty name
/// applies to all users, and holds the time at which the files were imported into the log.
pub(super) const CHANGED_AT: &[u8] = b"changed at";

/// The name of the table row that lists the principals that may use only explicitly allowed
/// consumer groups.
pub(super) const GROUP_RESTRICTED_ROW: &[u8] = b"limited to groups";

/// The name of the table row that lists the resource types to which
/// `allow.everyone.if.no.acl.found` no longer applies. This keeps the removal of the last ACL rule
/// from opening a resource to everyone. The keys come from [`resource_row`].
pub(super) const DENY_BY_DEFAULT_ROW: &[u8] = b"kept closed";

/// The names of the boolean flags stored in [`AccessTable::Facts`]. A flag is set if its row
/// exists.
pub(super) const FLAGS: [&[u8]; 3] = [IN_USE, ACCESS_OMITTED_FLAG, HAD_AUTHORIZER_FLAG];

/// The names of the sets stored in [`AccessTable::Facts`]. Each set is a row whose keys are the
/// members.
pub(super) const SET_NAMES: [&[u8]; 4] = [
    RETIRED_PASSWORDS,
    RETIRED_RULES,
    GROUP_RESTRICTED_ROW,
    DENY_BY_DEFAULT_ROW,
];

/// The wildcard principal, which matches all users.
pub(super) const ALL_USERS: &str = "User:*";

/// A typed, read-only view of the users and ACL rules stored in the log.
#[derive(Clone, Copy)]
pub(in crate::node) struct Tables<'a>(pub &'a AccessTables);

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

/// Returns the names that match a principal in ACL rules: the wildcard, its name and any legacy
/// name.
pub(super) fn names_of(principal: &Principal) -> impl Iterator<Item = &str> {
    let names = [ALL_USERS, &principal.name].into_iter();
    names.chain(principal.former.as_deref())
}

fn rules_in<'a>(principal: &'a str, row: &'a AccessRow) -> impl Iterator<Item = RuleRef<'a>> {
    row.keys().filter_map(move |key| rule_of(principal, key))
}

/// Returns whether at least one rule allows CLUSTER_ACTION and none denies it.
pub(super) fn allows_cluster_action<'a>(rules: impl Iterator<Item = RuleRef<'a>>) -> bool {
    let rules = rules.filter(RuleRef::covers_cluster_action);
    let denied = rules
        .map(|rule| rule.is_deny)
        .reduce(|one, next| one | next);
    denied == Some(false)
}

impl<'a> Tables<'a> {
    pub(in crate::node) fn has(self, fact: &[u8]) -> bool {
        self.0.row(AccessTable::Facts, fact).is_some()
    }

    /// Returns whether the stored set named `list` contains `key`.
    pub(super) fn lists(self, list: &[u8], key: &[u8]) -> bool {
        self.0.get(AccessTable::Facts, list, key).is_some()
    }

    /// Returns the cutoff time for a user's passwords in users files, in Unix milliseconds. A
    /// password set at or before the cutoff is stale.
    ///
    /// The cutoff is the user's last change in the log or the import of the files, whichever is
    /// later.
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
        let text = self
            .0
            .get(AccessTable::Facts, DECOY_CREDENTIALS_ROW, &hash_key(hash))?;
        Credential::parse(str::from_utf8(text).ok()?)
    }

    /// Returns the log offset at which the user was created, or 0 if the user was imported from a
    /// file. A deleted and recreated user gets a new offset.
    pub(super) fn user_created_offset(self, name: &str) -> Option<i64> {
        let row = self.0.row(AccessTable::Users, name.as_bytes())?;
        Some(i64::from_be_bytes(*row.values().next()?.first_chunk()?))
    }

    /// Returns the user names in sorted order.
    pub(super) fn user_names(self) -> impl Iterator<Item = &'a str> {
        let rows = self.0.rows(AccessTable::Users).into_iter();
        rows.filter_map(|(name, _)| str::from_utf8(name).ok())
    }

    pub(super) fn has_rule(self, rule: &RuleRef<'_>) -> bool {
        let row = rule.principal.as_bytes();
        let key = rule_key(rule);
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

    /// Returns the number of rules that [`Self::matching`] would scan.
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

    /// Returns the rules that apply to a principal at `host`, without scanning other users' rules.
    pub(super) fn rules_for(
        self,
        principal: &'a Principal,
        host: IpAddr,
    ) -> impl Iterator<Item = RuleRef<'a>> {
        let rules = names_of(principal).flat_map(move |name| self.rules_of(name));
        rules.filter(move |rule| rule.is_for_host(host))
    }

    /// Returns whether any rule exists for this resource type. Topic names are ignored, so that
    /// renaming the log's topic cannot open it to everyone.
    fn has_rule_for(self, resource: i8) -> bool {
        assert!(
            matches!(resource, CLUSTER | TOPIC),
            "only cluster and topic rules are counted"
        );
        (self.0.row(AccessTable::Resources, &resource_row(resource))).is_some()
    }

    /// Returns whether this resource type has no rules left but still denies access by default.
    pub(super) fn denies_by_default(self, resource: i8) -> bool {
        self.lists(DENY_BY_DEFAULT_ROW, &resource_row(resource)) && !self.has_rule_for(resource)
    }

    /// Returns the permissions that `allow.everyone.if.no.acl.found` would grant on resources
    /// without rules.
    pub(super) fn default_permissions(self) -> Rights {
        let of = |code, resource| {
            if self.has_rule_for(code)
                || self.denies_by_default(code)
                || self.has(ACCESS_OMITTED_FLAG)
            {
                Rights::default()
            } else {
                Rights::of(resource, Operation::All)
            }
        };
        of(TOPIC, Resource::Topic).or(of(CLUSTER, Resource::Cluster))
    }

    /// Returns the permissions that the rules grant to a principal. As in Kafka, deny overrides
    /// allow.
    pub(super) fn rights(self, principal: &'a Principal, host: IpAddr, topic: &str) -> Rights {
        let mut allowed = Rights::default();
        let mut denied = Rights::default();
        for rule in self.rules_for(principal, host) {
            let resource = match rule.resource {
                CLUSTER => Resource::Cluster,
                // The leader accepts deny rules only for the log's topic, which may have been
                // renamed since.
                TOPIC if rule.is_deny || rule.covers(TOPIC, topic) => Resource::Topic,
                _ => continue,
            };
            if rule.is_deny {
                denied = denied.or(Rights::of(resource, rule.operation));
            } else {
                allowed = allowed.or(Rights::implied(resource, rule.operation));
            }
        }
        allowed.without(denied)
    }

    /// Returns whether a principal may perform `operation` on a consumer group.
    ///
    /// A matching deny rule always wins. An allow rule is required only for the principals listed
    /// in [`GROUP_RESTRICTED_ROW`].
    pub(super) fn allows_group(
        self,
        (principal, host): (&'a Principal, IpAddr),
        group: &str,
        operation: Operation,
    ) -> bool {
        let is_limited =
            names_of(principal).any(|name| self.lists(GROUP_RESTRICTED_ROW, name.as_bytes()));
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
