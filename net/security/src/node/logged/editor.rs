//! Makes the edits of a record, and keeps the tables within their limits.

use super::tables::{
    ALL_USERS, CHANGED_AT, DECOY, KEPT_CLOSED, LIMITED, RETIRED_PASSWORDS, RETIRED_RULES, Tables,
    hash_key, resource_row, retired_key, rule_key,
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

/// The longest name of a user or a resource, and the longest text of a credential.
const FIELD_BYTES_MAX: usize = 1024;

/// An entry takes less.
const ENTRY_BYTES_MAX: usize = 8 * FIELD_BYTES_MAX;

/// The tables, and the edits that have led to them.
pub(super) struct Editor {
    pub tables: AccessTables,
    pub edits: Vec<u8>,
    /// The principals from which they take the right of nodes.
    pub demoted: Vec<String>,
    /// A user can have rights without any rule.
    pub allows_without_rule: bool,
}

fn check_length(what: &str, text: &str) -> Result<(), SecurityError> {
    match text.len() <= FIELD_BYTES_MAX {
        true => Ok(()),
        false => Err(SecurityError::new(format!(
            "{what} has {} bytes, and the limit is {FIELD_BYTES_MAX}",
            text.len()
        ))),
    }
}

fn user_name(principal: &str) -> &str {
    principal.strip_prefix("User:").unwrap_or(principal)
}

/// Refuses files that empty tables have no room for. It takes far less time than their import.
pub(super) fn check_files_fit(users: &Users, rules: &[Rule]) -> Result<(), SecurityError> {
    /// More than the numbers and lengths of an entry take.
    const FIXED_BYTES: usize = 48;
    let (mut count, mut bytes) = (0, 2 * ENTRY_BYTES_MAX);
    for (name, credentials) in users.iter() {
        check_length("the name of a user", name)?;
        count += 1;
        for text in credentials.values().map(ToString::to_string) {
            check_length("the salt with the hashes", &text)?;
            bytes += FIXED_BYTES + name.len() + text.len();
        }
    }
    for rule in rules.iter().map(RuleRef::from) {
        check_length("the name of a user", user_name(rule.principal))?;
        check_length("the name of a resource", rule.name)?;
        bytes += FIXED_BYTES + rule.principal.len() + rule.name.len();
    }
    match count <= USERS_MAX && rules.len() <= RULES_MAX && bytes <= AccessTables::BYTES_MAX {
        true => Ok(()),
        false => Err(SecurityError::new(format!(
            "its files have more than the log takes: {USERS_MAX} users and {RULES_MAX} rules, with \
             {} MiB in all. Remove some first",
            AccessTables::BYTES_MAX >> 20
        ))),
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
        self.set(AccessTable::Facts, fact, &[], holds.then_some(&[]));
    }

    /// Changes a fact that is a list.
    fn set_listed(&mut self, list: &[u8], key: &[u8], is_listed: bool) {
        if key.len() <= ENTRY_BYTES_MAX && self.read().lists(list, key) != is_listed {
            self.set(AccessTable::Facts, list, key, is_listed.then_some(&[]));
        }
    }

    pub(super) fn retire_password(&mut self, credential: &Credential) {
        self.set_listed(RETIRED_PASSWORDS, credential.salt(), true);
    }

    /// Outdates the passwords that files got up to this time; those of all users for no name.
    pub(super) fn note_change(&mut self, name: &str, at_ms: i64) {
        if name.len() <= FIELD_BYTES_MAX && self.read().changed_at(name) < Some(at_ms) {
            let time = at_ms.to_be_bytes();
            self.set(AccessTable::Facts, CHANGED_AT, name.as_bytes(), Some(&time));
        }
    }

    /// A backup may be restored on nodes with other files, whatever their age.
    pub(super) fn forget_changes(&mut self) {
        let row = self.tables.row(AccessTable::Facts, CHANGED_AT).cloned();
        for name in row.iter().flat_map(|row| row.keys()) {
            self.set(AccessTable::Facts, CHANGED_AT, name, None);
        }
    }

    fn check_room(&self, what: &str, count: usize, max: usize) -> Result<(), SecurityError> {
        let limit = match self.tables.bytes() + ENTRY_BYTES_MAX > AccessTables::BYTES_MAX {
            true => format!("{} MiB of users and rules", AccessTables::BYTES_MAX >> 20),
            false if count >= max => format!("{max} {what}"),
            false => return Ok(()),
        };
        Err(SecurityError::new(format!(
            "the log has reached its limit of {limit}. Remove some first"
        )))
    }

    /// `offset`: where the record will stand.
    pub(super) fn set_password(
        &mut self,
        (name, hash): (&str, Hash),
        credential: &Credential,
        offset: i64,
    ) -> Result<(), SecurityError> {
        let text = credential.to_string();
        check_length("the name of the user", name)?;
        check_length("the salt with the hashes", &text)?;
        let since = self.read().since(name);
        let others = self.tables.row_count(AccessTable::Users) - usize::from(since.is_some());
        self.check_room("users", others, USERS_MAX)?;
        let key = hash_key(hash);
        if self.tables.get(AccessTable::Facts, DECOY, &key).is_none() {
            let decoy = credential.decoy(hash).to_string();
            self.set(AccessTable::Facts, DECOY, &key, Some(decoy.as_bytes()));
        }
        self.set_listed(RETIRED_PASSWORDS, credential.salt(), false);
        self.set_credential((name, hash), &text, since.unwrap_or(offset));
        Ok(())
    }

    /// A user that keeps its other password counts as added at `offset`, so that the connections
    /// of the removed one end.
    pub(super) fn remove_password(&mut self, (name, hash): (&str, Hash), offset: i64) {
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
            self.check_room("rules", count, RULES_MAX)?;
            self.set_rule(rule, true);
        }
        Ok(())
    }

    pub(super) fn remove_rule(&mut self, rule: &RuleRef<'_>) {
        if self.read().has_rule(rule) {
            self.set_rule(rule, false);
        }
    }

    /// The first rule that lets a principal read a group limits it to the groups of its rules.
    fn note_limit(&mut self, rule: &RuleRef<'_>, is_added: bool) {
        let reads = [Operation::Read, Operation::All].contains(&rule.operation);
        if is_added && rule.resource == GROUP && !rule.is_deny && reads {
            self.set_listed(LIMITED, rule.principal.as_bytes(), true);
        } else if !is_added {
            self.forget_limit(rule.principal);
        }
    }

    /// The limit lasts while the principal has a password or can have any right, so that no removal
    /// gives it more groups.
    fn forget_limit(&mut self, principal: &str) {
        let has_rules = |name| self.read().rules_of(name).next().is_some();
        let is_in_use = self.allows_without_rule
            || principal == ALL_USERS
            || self.read().since(user_name(principal)).is_some()
            || has_rules(principal)
            || has_rules(ALL_USERS);
        if !is_in_use {
            self.set_listed(LIMITED, principal.as_bytes(), false);
        }
    }

    fn set_rule(&mut self, rule: &RuleRef<'_>, is_added: bool) {
        let (row, key) = (rule.principal.as_bytes(), rule_key(rule));
        self.set(AccessTable::Rules, row, &key, is_added.then_some(&[]));
        if rule.concerns_nodes() {
            let takes = rule.is_deny == is_added;
            self.demoted
                .extend(takes.then(|| rule.principal.to_owned()));
            self.set_listed(RETIRED_RULES, &retired_key(rule), !is_added);
        }
        self.note_limit(rule, is_added);
        if rule.resource == GROUP {
            return;
        }
        let row = resource_row(rule.resource);
        // Otherwise the removal of the last rule would give its user all rights.
        if self.allows_without_rule && !is_added && !rule.is_deny {
            self.set_listed(KEPT_CLOSED, &row, true);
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
