//! Builds the edits of a log record while enforcing the size limits of the access tables.

use super::tables::{
    ALL_USERS, CHANGED_AT, DECOY_CREDENTIALS_ROW, DENY_BY_DEFAULT_ROW, FLAGS, GROUP_RESTRICTED_ROW,
    RETIRED_PASSWORDS, RETIRED_RULES, SET_NAMES, Tables, hash_key, resource_row, retired_key,
    rule_key,
};
use crate::SecurityError;
use crate::login::scram::{Credential, Hash};
use crate::login::users::Users;
use crate::node::principal::Principal;
use crate::node::rule_ref::{GROUP, RuleRef};
use crate::node::rules::Rule;
use quorate_format::{AccessEdit, AccessTable};
use quorate_storage::AccessTables;
use quorate_wire::right::Operation;

const USERS_MAX: usize = 20_000;
const RULES_MAX: usize = 200_000;

/// The maximum length of a user name, resource name or encoded credential.
const FIELD_BYTES_MAX: usize = 1024;

/// An upper bound on the size of one table entry.
const ENTRY_BYTES_MAX: usize = 8 * FIELD_BYTES_MAX;

/// A working copy of the log's users and ACL rules that records every edit made to it.
pub(super) struct Editor {
    pub tables: AccessTables,
    pub edits: Vec<u8>,
    /// The principals that may lose CLUSTER_ACTION through these edits.
    pub demoted: Vec<String>,
    /// The value of `allow.everyone.if.no.acl.found`.
    pub allows_without_rule: bool,
}

fn check_length(what: &str, text: &str) -> Result<(), SecurityError> {
    if text.len() <= FIELD_BYTES_MAX {
        Ok(())
    } else {
        Err(SecurityError::new(format!(
            "{what} has {} bytes, and the limit is {FIELD_BYTES_MAX}",
            text.len()
        )))
    }
}

fn user_name(principal: &str) -> &str {
    principal.strip_prefix("User:").unwrap_or(principal)
}

/// Checks that the users and rules fit into empty tables. This is much cheaper than importing them.
pub(super) fn check_files_fit(users: &Users, rules: &[Rule]) -> Result<(), SecurityError> {
    /// An upper bound on the encoding overhead of one entry.
    const FIXED_BYTES: usize = 48;
    let mut count = 0;
    let mut bytes = 2 * ENTRY_BYTES_MAX;
    for (name, credentials) in users.iter() {
        check_length("the name of a user", name)?;
        count += 1;
        for text in credentials.values().map(ToString::to_string) {
            check_length("the credential (salt and hashes)", &text)?;
            bytes += FIXED_BYTES + name.len() + text.len();
        }
    }
    for rule in rules.iter().map(RuleRef::from) {
        check_length("the name of a user", user_name(rule.principal))?;
        check_length("the name of a resource", rule.name)?;
        bytes += FIXED_BYTES + rule.principal.len() + rule.name.len();
    }
    if count <= USERS_MAX && rules.len() <= RULES_MAX && bytes <= AccessTables::BYTES_MAX {
        Ok(())
    } else {
        Err(SecurityError::new(format!(
            "its files exceed the limits of the log: {USERS_MAX} users and {RULES_MAX} ACLs, with \
             {} MiB in total. Remove some entries first",
            AccessTables::BYTES_MAX >> 20
        )))
    }
}

impl Editor {
    pub(super) fn of(tables: &AccessTables) -> Self {
        Self {
            tables: tables.clone(),
            edits: Vec::new(),
            demoted: Vec::new(),
            allows_without_rule: false,
        }
    }

    pub(super) fn read(&self) -> Tables<'_> {
        Tables(&self.tables)
    }

    pub(super) fn apply(&mut self, edit: AccessEdit<'_>) {
        self.tables.apply(edit);
        edit.put(&mut self.edits);
    }

    fn set(&mut self, table: AccessTable, row: &[u8], key: &[u8], value: Option<&[u8]>) {
        self.apply(AccessEdit::Set {
            table,
            row,
            key,
            value,
        });
    }

    pub(super) fn set_fact(&mut self, fact: &[u8], holds: bool) {
        assert!(FLAGS.contains(&fact), "the row is not a flag");
        self.set(AccessTable::Facts, fact, &[], holds.then_some(&[]));
    }

    /// Adds `key` to the stored set named `list` if `is_listed` is true, and removes it otherwise.
    fn set_listed(&mut self, list: &[u8], key: &[u8], is_listed: bool) {
        assert!(SET_NAMES.contains(&list), "the row is not a list");
        if key.len() <= ENTRY_BYTES_MAX && self.read().lists(list, key) != is_listed {
            self.set(AccessTable::Facts, list, key, is_listed.then_some(&[]));
        }
    }

    pub(super) fn retire_password(&mut self, credential: &Credential) {
        self.set_listed(RETIRED_PASSWORDS, credential.salt(), true);
    }

    /// Records that user `name` was changed at `at_ms`. From then on, a password in a users file is
    /// valid only if it was set after that time. An empty name stands for all users.
    pub(super) fn note_change(&mut self, name: &str, at_ms: i64) {
        if name.len() <= FIELD_BYTES_MAX && self.read().changed_at(name) < Some(at_ms) {
            let time = at_ms.to_be_bytes();
            self.set(AccessTable::Facts, CHANGED_AT, name.as_bytes(), Some(&time));
        }
    }

    /// Clears the recorded times of all password changes, in preparation for a backup. After a
    /// restore, these times could invalidate older passwords in the new nodes' users files.
    pub(super) fn clear_change_times(&mut self) {
        let row = self.tables.row(AccessTable::Facts, CHANGED_AT).cloned();
        for name in row.iter().flat_map(|row| row.keys()) {
            self.set(AccessTable::Facts, CHANGED_AT, name, None);
        }
    }

    fn check_capacity(&self, what: &str, count: usize, max: usize) -> Result<(), SecurityError> {
        let limit = match self.tables.bytes() + ENTRY_BYTES_MAX > AccessTables::BYTES_MAX {
            true => format!("{} MiB of users and ACLs", AccessTables::BYTES_MAX >> 20),
            false if count >= max => format!("{max} {what}"),
            false => return Ok(()),
        };
        Err(SecurityError::new(format!(
            "the log has reached its limit of {limit}. Remove some first"
        )))
    }

    /// Sets a user's credential, creating the user if needed. `offset` is the log offset of the
    /// record being built.
    pub(super) fn set_password(
        &mut self,
        (name, hash): (&str, Hash),
        credential: &Credential,
        offset: i64,
    ) -> Result<(), SecurityError> {
        // Forwarded requests use a negative creation offset to mean "not logged in".
        assert!(offset >= 0, "negative log offset {offset}");
        let text = credential.to_string();
        check_length("the name of the user", name)?;
        check_length("the credential (salt and hashes)", &text)?;
        let since = self.read().user_created_offset(name);
        let others = self.tables.row_count(AccessTable::Users) - usize::from(since.is_some());
        self.check_capacity("users", others, USERS_MAX)?;
        let key = hash_key(hash);
        if self
            .tables
            .get(AccessTable::Facts, DECOY_CREDENTIALS_ROW, &key)
            .is_none()
        {
            let decoy = credential.decoy(hash).to_string();
            self.set(
                AccessTable::Facts,
                DECOY_CREDENTIALS_ROW,
                &key,
                Some(decoy.as_bytes()),
            );
        }
        self.set_listed(RETIRED_PASSWORDS, credential.salt(), false);
        self.set_credential((name, hash), &text, since.unwrap_or(offset));
        Ok(())
    }

    /// Removes a user's credential for one SCRAM mechanism.
    ///
    /// If the user still has a credential for another mechanism, the user is treated as recreated
    /// at `offset`, so that its existing connections are closed.
    pub(super) fn remove_password(&mut self, (name, hash): (&str, Hash), offset: i64) {
        assert!(offset >= 0, "negative log offset {offset}");
        if !self.read().has_password(name, hash) {
            return;
        }
        self.set(AccessTable::Users, name.as_bytes(), &hash_key(hash), None);
        for other in Hash::ALL {
            if let Some(kept) = self.read().credential(name, other) {
                self.set_credential((name, other), &kept.to_string(), offset);
            }
        }
        self.forget_limit(&Principal::user(name).name);
    }

    fn set_credential(&mut self, (name, hash): (&str, Hash), text: &str, since: i64) {
        let value = [&since.to_be_bytes(), text.as_bytes()].concat();
        self.set(
            AccessTable::Users,
            name.as_bytes(),
            &hash_key(hash),
            Some(&value),
        );
    }

    pub(super) fn add_rule(&mut self, rule: &RuleRef<'_>) -> Result<(), SecurityError> {
        check_length("the name of the user", user_name(rule.principal))?;
        check_length("the name of the resource", rule.name)?;
        if !self.read().has_rule(rule) {
            let count = self.tables.entry_count(AccessTable::Rules);
            self.check_capacity("ACLs", count, RULES_MAX)?;
            self.set_rule(rule, true);
        }
        Ok(())
    }

    pub(super) fn remove_rule(&mut self, rule: &RuleRef<'_>) {
        if self.read().has_rule(rule) {
            self.set_rule(rule, false);
        }
    }

    /// Updates whether the rule's principal is restricted to certain consumer groups, after the
    /// rule was added or removed.
    ///
    /// By default, a principal may use any group that no rule denies. Adding a rule that allows
    /// READ on a group ends this default: the principal may then use only explicitly allowed
    /// groups.
    fn update_group_restriction(&mut self, rule: &RuleRef<'_>, is_added: bool) {
        let reads = [Operation::Read, Operation::All].contains(&rule.operation);
        if is_added && rule.resource == GROUP && !rule.is_deny && reads {
            self.set_listed(GROUP_RESTRICTED_ROW, rule.principal.as_bytes(), true);
        } else if !is_added {
            self.forget_limit(rule.principal);
        }
    }

    /// Forgets that a principal is restricted to certain consumer groups, if the principal is no
    /// longer in use.
    ///
    /// A principal is in use while it has a password or could get any permission. Lifting the
    /// restriction earlier would let the removal of a rule widen access.
    fn forget_limit(&mut self, principal: &str) {
        let has_rules = |name| self.read().rules_of(name).next().is_some();
        let is_in_use = self.allows_without_rule
            || principal == ALL_USERS
            || self
                .read()
                .user_created_offset(user_name(principal))
                .is_some()
            || has_rules(principal)
            || has_rules(ALL_USERS);
        if !is_in_use {
            self.set_listed(GROUP_RESTRICTED_ROW, principal.as_bytes(), false);
        }
    }

    /// Adds or removes an ACL rule, and updates derived data such as the rule counts. Panics if the
    /// rule is already in the requested state.
    fn set_rule(&mut self, rule: &RuleRef<'_>, is_added: bool) {
        let row = rule.principal.as_bytes();
        let key = rule_key(rule);
        let is_present = self.tables.get(AccessTable::Rules, row, &key).is_some();
        assert_ne!(is_present, is_added, "a no-op would corrupt the rule count");
        self.set(AccessTable::Rules, row, &key, is_added.then_some(&[]));
        if rule.covers_cluster_action() {
            let takes = rule.is_deny == is_added;
            self.demoted
                .extend(takes.then(|| rule.principal.to_owned()));
            self.set_listed(RETIRED_RULES, &retired_key(rule), !is_added);
        }
        self.update_group_restriction(rule, is_added);
        if rule.resource == GROUP {
            return;
        }
        let row = resource_row(rule.resource);
        // Otherwise the removal of the last rule would give its user all rights.
        if self.allows_without_rule && !is_added && !rule.is_deny {
            self.set_listed(DENY_BY_DEFAULT_ROW, &row, true);
        }
        let stored = self.tables.get(AccessTable::Resources, &row, &[]);
        let before = stored.and_then(<[u8]>::first_chunk).copied();
        let before = u32::from_be_bytes(before.unwrap_or_default());
        let count = before.saturating_add_signed(if is_added { 1 } else { -1 });
        let bytes = count.to_be_bytes();
        let value = (count > 0).then_some(&bytes[..]);
        self.set(AccessTable::Resources, &row, &[], value);
    }
}
