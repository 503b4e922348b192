//! The schema of the access tables, and ACL evaluation over them.
//!
//! Storage replicates the tables as opaque bytes, addressed by table, row and key. This module
//! interprets them, and skips entries that it cannot decode.
//!
//! | table | row | key | value |
//! |---|---|---|---|
//! | users | name | mechanism code | 8 bytes `user_created_offset`, credential text |
//! | rules | principal | resource, pattern, deny, operation, host length, host, name | |
//! | resources | resource type (cluster or topic) | | 4 bytes: the number of such rules |
//! | facts | one of the constants below | depends on the row | depends on the row |

use crate::login::scram::{Credential, Hash};
use crate::node::change::{
    RESOURCE_TYPE_CLUSTER, RESOURCE_TYPE_GROUP, RESOURCE_TYPE_KEYS, RESOURCE_TYPE_TOPIC,
};
use crate::node::principal::Principal;
use crate::node::rule_ref::{AclFilter, AclRuleRef};
use crate::node::rules::Rights;
use quorate_format::AccessControlTable;
use quorate_storage::{AccessRow, AccessTables};
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;

/// The name of the flag that is set once users and ACL rules are fully imported into the log and in
/// effect.
pub(in crate::node) const IMPORT_COMPLETE_FLAG: &[u8] = b"in use";
/// The flag for a log restored from a backup that omitted users and ACL rules.
pub(super) const OMITTED_FROM_BACKUP_FLAG: &[u8] = b"withheld";
/// The flag for a backup taken from a quorum with an authorizer.
pub(super) const HAD_AUTHORIZER_FLAG: &[u8] = b"guarded";
/// The name of the table row that holds one fake credential per SCRAM mechanism. Login challenges
/// for unknown users are derived from it, so that they look like those for real users.
pub(super) const DECOY_CREDENTIALS_ROW: &[u8] = b"decoy";

/// The name of the table row that lists revoked passwords by their salts. A node ignores these
/// passwords if its users file still has them.
pub(super) const REVOKED_PASSWORDS_ROW: &[u8] = b"retired passwords";
/// The name of the table row that lists removed CLUSTER_ACTION rules, keyed by
/// [`revoked_rule_key`]. A node ignores these rules if its ACL file still has them.
pub(super) const REVOKED_RULES_ROW: &[u8] = b"retired rules";

/// The name of the table row that maps a user name to the time of the user's last change (8 bytes,
/// Unix milliseconds).
///
/// Only users that may also appear in a users file are tracked. The entry with the empty name
/// applies to all users, and holds the time at which the files were imported into the log.
pub(super) const USER_CHANGE_TIMES_ROW: &[u8] = b"changed at";

/// The name of the table row that lists the principals that may use only explicitly allowed
/// consumer groups.
pub(super) const GROUP_RESTRICTED_USERS_ROW: &[u8] = b"limited to groups";

/// The name of the table row that lists the resource types to which
/// `allow.everyone.if.no.acl.found` no longer applies. This keeps the removal of the last ACL rule
/// from opening a resource to everyone. The keys come from [`resource_type_row_name`].
pub(super) const DENY_BY_DEFAULT_ROW: &[u8] = b"kept closed";

/// The names of the boolean flags stored in [`AccessControlTable::Facts`]. A flag is set if its row
/// exists.
pub(super) const FLAG_ROW_NAMES: [&[u8]; 3] = [
    IMPORT_COMPLETE_FLAG,
    OMITTED_FROM_BACKUP_FLAG,
    HAD_AUTHORIZER_FLAG,
];

/// The names of the sets stored in [`AccessControlTable::Facts`]. Each set is a row whose keys are
/// the members.
pub(super) const SET_ROW_NAMES: [&[u8]; 4] = [
    REVOKED_PASSWORDS_ROW,
    REVOKED_RULES_ROW,
    GROUP_RESTRICTED_USERS_ROW,
    DENY_BY_DEFAULT_ROW,
];

/// The wildcard principal, which matches all users.
pub(super) const WILDCARD_PRINCIPAL: &str = "User:*";

/// A typed, read-only view of the users and ACL rules stored in the log.
#[derive(Clone, Copy)]
pub(in crate::node) struct AccessTablesView<'a>(pub &'a AccessTables);

pub(super) fn scram_mechanism_key(hash: Hash) -> [u8; 1] {
    [hash.code().cast_unsigned()]
}

pub(super) fn resource_type_row_name(resource: i8) -> [u8; 1] {
    [resource.cast_unsigned()]
}

pub(super) fn encode_rule_key(rule: &AclRuleRef<'_>) -> Vec<u8> {
    let host = match rule.host {
        None => Vec::new(),
        Some(IpAddr::V4(address)) => address.octets().to_vec(),
        Some(IpAddr::V6(address)) => address.octets().to_vec(),
    };
    let numbers = [
        rule.resource_type.cast_unsigned(),
        rule.pattern_type.cast_unsigned(),
        rule.is_deny.into(),
        rule.operation as u8,
        host.len() as u8,
    ];
    [&numbers[..], &host, rule.resource_name.as_bytes()].concat()
}

pub(super) fn revoked_rule_key(rule: &AclRuleRef<'_>) -> Vec<u8> {
    [encode_rule_key(rule), rule.principal.into()].concat()
}

fn decode_rule_key<'a>(principal: &'a str, key: &'a [u8]) -> Option<AclRuleRef<'a>> {
    let (&[resource, pattern, is_deny, operation, length], rest) = key.split_first_chunk()?;
    let (host, name) = rest.split_at_checked(length.into())?;
    Some(AclRuleRef {
        principal,
        resource_type: resource.cast_signed(),
        pattern_type: pattern.cast_signed(),
        resource_name: str::from_utf8(name).ok()?,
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
pub(super) fn matching_principal_names(principal: &Principal) -> impl Iterator<Item = &str> {
    let names = [WILDCARD_PRINCIPAL, &principal.name].into_iter();
    names.chain(principal.legacy_name.as_deref())
}

fn rules_in_row<'a>(
    principal: &'a str,
    row: &'a AccessRow,
) -> impl Iterator<Item = AclRuleRef<'a>> {
    row.keys()
        .filter_map(move |key| decode_rule_key(principal, key))
}

/// Returns whether at least one rule allows CLUSTER_ACTION and none denies it.
pub(super) fn allows_cluster_action<'a>(rules: impl Iterator<Item = AclRuleRef<'a>>) -> bool {
    let rules = rules.filter(AclRuleRef::applies_to_cluster_action);
    let denied = rules
        .map(|rule| rule.is_deny)
        .reduce(|one, next| one | next);
    denied == Some(false)
}

impl<'a> AccessTablesView<'a> {
    pub(in crate::node) fn has_flag(self, fact: &[u8]) -> bool {
        self.0.row(AccessControlTable::Facts, fact).is_some()
    }

    /// Returns whether the stored set named `list` contains `key`.
    pub(super) fn is_set_member(self, list: &[u8], key: &[u8]) -> bool {
        self.0.get(AccessControlTable::Facts, list, key).is_some()
    }

    /// Returns the cutoff time for a user's passwords in users files, in Unix milliseconds. A
    /// password set at or before the cutoff is stale.
    ///
    /// The cutoff is the user's last change in the log or the import of the files, whichever is
    /// later.
    pub(super) fn user_changed_at_ms(self, name: &str) -> Option<i64> {
        let of = |name: &str| {
            self.0.get(
                AccessControlTable::Facts,
                USER_CHANGE_TIMES_ROW,
                name.as_bytes(),
            )
        };
        let times = [name, ""].map(|name| Some(i64::from_be_bytes(*of(name)?.first_chunk()?)));
        times.into_iter().max().flatten()
    }

    fn encoded_credential(self, name: &str, hash: Hash) -> Option<&'a [u8]> {
        (self.0).get(
            AccessControlTable::Users,
            name.as_bytes(),
            &scram_mechanism_key(hash),
        )
    }

    pub(super) fn has_password(self, name: &str, hash: Hash) -> bool {
        self.encoded_credential(name, hash).is_some()
    }

    pub(super) fn credential(self, name: &str, hash: Hash) -> Option<Credential> {
        Credential::parse(str::from_utf8(self.encoded_credential(name, hash)?.get(8..)?).ok()?)
    }

    pub(super) fn decoy_credential(self, hash: Hash) -> Option<Credential> {
        let text = self.0.get(
            AccessControlTable::Facts,
            DECOY_CREDENTIALS_ROW,
            &scram_mechanism_key(hash),
        )?;
        Credential::parse(str::from_utf8(text).ok()?)
    }

    /// Returns the log offset at which the user was created, or 0 if the user was imported from a
    /// file. A deleted and recreated user gets a new offset.
    pub(super) fn user_created_offset(self, name: &str) -> Option<i64> {
        let row = self.0.row(AccessControlTable::Users, name.as_bytes())?;
        Some(i64::from_be_bytes(*row.values().next()?.first_chunk()?))
    }

    /// Returns the user names in sorted order.
    pub(super) fn user_names(self) -> impl Iterator<Item = &'a str> {
        let rows = self.0.rows(AccessControlTable::Users).into_iter();
        rows.filter_map(|(name, _)| str::from_utf8(name).ok())
    }

    pub(super) fn has_rule(self, rule: &AclRuleRef<'_>) -> bool {
        let row = rule.principal.as_bytes();
        let key = encode_rule_key(rule);
        self.0.get(AccessControlTable::Rules, row, &key).is_some()
    }

    pub(super) fn principal_rules(
        self,
        principal: &'a str,
    ) -> impl Iterator<Item = AclRuleRef<'a>> {
        let row = self.0.row(AccessControlTable::Rules, principal.as_bytes());
        row.into_iter().flat_map(|row| rules_in_row(principal, row))
    }

    pub(super) fn all_rules(self) -> impl Iterator<Item = AclRuleRef<'a>> {
        let rows = self.0.rows(AccessControlTable::Rules).into_iter();
        let rows = rows.filter_map(|(name, row)| Some((str::from_utf8(name).ok()?, row)));
        rows.flat_map(|(principal, row)| rules_in_row(principal, row))
    }

    /// Returns the number of rules that [`Self::matching_rules`] would scan.
    pub(super) fn count_rules_to_scan(self, filter: &AclFilter<'_>) -> usize {
        let row = |name: &str| self.0.row(AccessControlTable::Rules, name.as_bytes());
        match (filter.as_exact_rule(), filter.principal) {
            (Some(_), _) => 1,
            (None, Some(name)) => row(name).map_or(0, AccessRow::len),
            (None, None) => self.0.entry_count(AccessControlTable::Rules),
        }
    }

    pub(super) fn matching_rules(self, filter: &AclFilter<'a>) -> Vec<AclRuleRef<'a>> {
        let covered = |rule: &AclRuleRef<'_>| filter.matches_rule(rule);
        match (filter.as_exact_rule(), filter.principal) {
            (Some(rule), _) => self.has_rule(&rule).then_some(rule).into_iter().collect(),
            (None, Some(name)) => self.principal_rules(name).filter(covered).collect(),
            (None, None) => self.all_rules().filter(covered).collect(),
        }
    }

    /// Returns the rules that apply to a principal at `host`, without scanning other users' rules.
    pub(super) fn applicable_rules(
        self,
        principal: &'a Principal,
        host: IpAddr,
    ) -> impl Iterator<Item = AclRuleRef<'a>> {
        let rules =
            matching_principal_names(principal).flat_map(move |name| self.principal_rules(name));
        rules.filter(move |rule| rule.applies_to_host(host))
    }

    /// Returns whether any rule exists for this resource type. Topic names are ignored, so that
    /// renaming the log's topic cannot open it to everyone.
    fn has_rule_for_resource_type(self, resource: i8) -> bool {
        assert!(
            matches!(resource, RESOURCE_TYPE_CLUSTER | RESOURCE_TYPE_TOPIC),
            "only cluster and topic rules are counted"
        );
        (self.0.row(
            AccessControlTable::Resources,
            &resource_type_row_name(resource),
        ))
        .is_some()
    }

    /// Returns whether this resource type has no rules left but still denies access by default.
    pub(super) fn denies_by_default(self, resource: i8) -> bool {
        self.is_set_member(DENY_BY_DEFAULT_ROW, &resource_type_row_name(resource))
            && !self.has_rule_for_resource_type(resource)
    }

    /// Returns the permissions that `allow.everyone.if.no.acl.found` would grant on resources
    /// without rules.
    pub(super) fn default_permissions(self) -> Rights {
        let of = |code, resource| {
            if self.has_rule_for_resource_type(code)
                || self.denies_by_default(code)
                || self.has_flag(OMITTED_FROM_BACKUP_FLAG)
            {
                Rights::default()
            } else {
                Rights::for_operation(resource, Operation::All)
            }
        };
        of(RESOURCE_TYPE_TOPIC, Resource::Topic).union(of(RESOURCE_TYPE_CLUSTER, Resource::Cluster))
    }

    /// Returns the permissions that the rules grant to a principal. As in Kafka, deny overrides
    /// allow. `keys.rs` then takes READ and WRITE from a principal with a denied prefix.
    pub(super) fn permissions(self, principal: &'a Principal, host: IpAddr, topic: &str) -> Rights {
        let mut allowed = Rights::default();
        let mut denied = Rights::default();
        for rule in self.applicable_rules(principal, host) {
            let resource = match rule.resource_type {
                RESOURCE_TYPE_CLUSTER => Resource::Cluster,
                // The leader accepts deny rules only for the log's topic, which may have been
                // renamed since.
                RESOURCE_TYPE_TOPIC
                    if rule.is_deny || rule.matches_resource(RESOURCE_TYPE_TOPIC, topic) =>
                {
                    Resource::Topic
                }
                // The clients of a user with some keys must be able to find the leader.
                RESOURCE_TYPE_KEYS if !rule.is_deny => {
                    let describe = Rights::for_operation(Resource::Topic, Operation::Describe);
                    allowed = allowed.union(describe);
                    continue;
                }
                _ => continue,
            };
            if rule.is_deny {
                denied = denied.union(Rights::for_operation(resource, rule.operation));
            } else {
                allowed = allowed.union(Rights::with_implied_operations(resource, rule.operation));
            }
        }
        allowed.difference(denied)
    }

    /// Returns whether a principal may perform `operation` on a consumer group.
    ///
    /// A matching deny rule always wins. An allow rule is required only for the principals listed
    /// in [`GROUP_RESTRICTED_USERS_ROW`].
    pub(super) fn allows_group(
        self,
        (principal, host): (&'a Principal, IpAddr),
        group: &str,
        operation: Operation,
    ) -> bool {
        let is_limited = matching_principal_names(principal)
            .any(|name| self.is_set_member(GROUP_RESTRICTED_USERS_ROW, name.as_bytes()));
        let mut is_allowed = false;
        let rules = self.applicable_rules(principal, host);
        for rule in rules.filter(|rule| rule.resource_type == RESOURCE_TYPE_GROUP) {
            let is_it = [Operation::All, operation].contains(&rule.operation);
            let is_implied = operation.implied_by().contains(&rule.operation);
            let is_covered = rule.matches_resource(RESOURCE_TYPE_GROUP, group);
            if rule.is_deny && is_covered && is_it {
                return false;
            }
            is_allowed |= !rule.is_deny && is_covered && (is_it || is_implied);
        }
        is_allowed || !is_limited
    }
}
