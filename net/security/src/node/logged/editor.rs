//! Builds the edits of a log record while enforcing the size limits of the access tables.

use super::tables::{
    AccessTablesView, DECOY_CREDENTIALS_ROW, DENY_BY_DEFAULT_ROW, FLAG_ROW_NAMES,
    GROUP_RESTRICTED_USERS_ROW, REVOKED_PASSWORDS_ROW, REVOKED_RULES_ROW, SET_ROW_NAMES,
    USER_CHANGE_TIMES_ROW, WILDCARD_PRINCIPAL, encode_rule_key, resource_type_row_name,
    revoked_rule_key, scram_mechanism_key,
};
use crate::SecurityError;
use crate::login::scram::{Credential, Hash};
use crate::login::users::Users;
use crate::node::change::RESOURCE_TYPE_GROUP;
use crate::node::principal::Principal;
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::Rule;
use quorate_format::{AccessControlEdit, AccessControlTable};
use quorate_storage::AccessTables;
use quorate_wire::right::Operation;

const USERS_MAX: usize = 20_000;
const RULES_MAX: usize = 200_000;

/// The maximum length of a user name, resource name or encoded credential.
const FIELD_BYTES_MAX: usize = 1024;

/// An upper bound on the size of one table entry.
const ENTRY_BYTES_MAX: usize = 8 * FIELD_BYTES_MAX;

/// A working copy of the log's users and ACL rules that records every edit made to it.
pub(super) struct AccessTablesEditor {
    pub tables: AccessTables,
    pub encoded_edits: Vec<u8>,
    /// The principals that may lose CLUSTER_ACTION through these edits.
    pub possibly_demoted_principals: Vec<String>,
    /// The value of `allow.everyone.if.no.acl.found`.
    pub allow_if_no_acl_found: bool,
}

fn check_field_length(what: &str, text: &str) -> Result<(), SecurityError> {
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
pub(super) fn check_files_fit_in_tables(
    users: &Users,
    rules: &[Rule],
) -> Result<(), SecurityError> {
    /// An upper bound on the encoding overhead of one entry.
    const FIXED_BYTES: usize = 48;
    let mut count = 0;
    let mut bytes = 2 * ENTRY_BYTES_MAX;
    for (name, credentials) in users.iter() {
        check_field_length("the name of a user", name)?;
        count += 1;
        for text in credentials.values().map(ToString::to_string) {
            check_field_length("the credential (salt and hashes)", &text)?;
            bytes += FIXED_BYTES + name.len() + text.len();
        }
    }
    for rule in rules.iter().map(AclRuleRef::from) {
        check_field_length("the name of a user", user_name(rule.principal))?;
        check_field_length("the name of a resource", rule.resource_name)?;
        bytes += FIXED_BYTES + rule.principal.len() + rule.resource_name.len();
    }
    if count <= USERS_MAX && rules.len() <= RULES_MAX && bytes <= AccessTables::ENCODED_BYTES_MAX {
        Ok(())
    } else {
        Err(SecurityError::new(format!(
            "its files exceed the limits of the log: {USERS_MAX} users and {RULES_MAX} ACLs, with \
             {} MiB in total. Remove some entries first",
            AccessTables::ENCODED_BYTES_MAX >> 20
        )))
    }
}

impl AccessTablesEditor {
    pub(super) fn from_tables(tables: &AccessTables) -> Self {
        Self {
            tables: tables.clone(),
            encoded_edits: Vec::new(),
            possibly_demoted_principals: Vec::new(),
            allow_if_no_acl_found: false,
        }
    }

    pub(super) fn tables_view(&self) -> AccessTablesView<'_> {
        AccessTablesView(&self.tables)
    }

    pub(super) fn apply_edit(&mut self, edit: AccessControlEdit<'_>) {
        self.tables.apply(edit);
        edit.encode_into(&mut self.encoded_edits);
    }

    fn set_entry(
        &mut self,
        table: AccessControlTable,
        row: &[u8],
        key: &[u8],
        value: Option<&[u8]>,
    ) {
        self.apply_edit(AccessControlEdit::Set {
            table,
            row,
            key,
            value,
        });
    }

    pub(super) fn set_flag(&mut self, fact: &[u8], holds: bool) {
        assert!(FLAG_ROW_NAMES.contains(&fact), "the row is not a flag");
        self.set_entry(AccessControlTable::Facts, fact, &[], holds.then_some(&[]));
    }

    /// Adds `key` to the stored set named `list` if `is_listed` is true, and removes it otherwise.
    fn update_set_membership(&mut self, list: &[u8], key: &[u8], is_listed: bool) {
        assert!(SET_ROW_NAMES.contains(&list), "the row is not a list");
        if key.len() <= ENTRY_BYTES_MAX && self.tables_view().is_set_member(list, key) != is_listed
        {
            self.set_entry(
                AccessControlTable::Facts,
                list,
                key,
                is_listed.then_some(&[]),
            );
        }
    }

    pub(super) fn revoke_password(&mut self, credential: &Credential) {
        self.update_set_membership(REVOKED_PASSWORDS_ROW, credential.salt(), true);
    }

    /// Records that user `name` was changed at `at_ms`. From then on, a password in a users file is
    /// valid only if it was set after that time. An empty name stands for all users.
    pub(super) fn record_user_change_time(&mut self, name: &str, at_ms: i64) {
        if name.len() <= FIELD_BYTES_MAX
            && self.tables_view().user_changed_at_ms(name) < Some(at_ms)
        {
            let time = at_ms.to_be_bytes();
            self.set_entry(
                AccessControlTable::Facts,
                USER_CHANGE_TIMES_ROW,
                name.as_bytes(),
                Some(&time),
            );
        }
    }

    /// Clears the recorded times of all password changes, in preparation for a backup. After a
    /// restore, these times could invalidate older passwords in the new nodes' users files.
    pub(super) fn clear_user_change_times(&mut self) {
        let row = self
            .tables
            .row(AccessControlTable::Facts, USER_CHANGE_TIMES_ROW)
            .cloned();
        for name in row.iter().flat_map(|row| row.keys()) {
            self.set_entry(AccessControlTable::Facts, USER_CHANGE_TIMES_ROW, name, None);
        }
    }

    fn check_capacity(&self, what: &str, count: usize, max: usize) -> Result<(), SecurityError> {
        let limit =
            match self.tables.encoded_bytes() + ENTRY_BYTES_MAX > AccessTables::ENCODED_BYTES_MAX {
                true => format!(
                    "{} MiB of users and ACLs",
                    AccessTables::ENCODED_BYTES_MAX >> 20
                ),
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
        check_field_length("the name of the user", name)?;
        check_field_length("the credential (salt and hashes)", &text)?;
        let since = self.tables_view().user_created_offset(name);
        let others =
            self.tables.row_count(AccessControlTable::Users) - usize::from(since.is_some());
        self.check_capacity("users", others, USERS_MAX)?;
        let key = scram_mechanism_key(hash);
        if self
            .tables
            .get(AccessControlTable::Facts, DECOY_CREDENTIALS_ROW, &key)
            .is_none()
        {
            let decoy = credential.random_decoy(hash).to_string();
            self.set_entry(
                AccessControlTable::Facts,
                DECOY_CREDENTIALS_ROW,
                &key,
                Some(decoy.as_bytes()),
            );
        }
        self.update_set_membership(REVOKED_PASSWORDS_ROW, credential.salt(), false);
        self.set_credential((name, hash), &text, since.unwrap_or(offset));
        Ok(())
    }

    /// Removes a user's credential for one SCRAM mechanism.
    ///
    /// If the user still has a credential for another mechanism, the user is treated as recreated
    /// at `offset`, so that its existing connections are closed.
    pub(super) fn remove_password(&mut self, (name, hash): (&str, Hash), offset: i64) {
        assert!(offset >= 0, "negative log offset {offset}");
        if !self.tables_view().has_password(name, hash) {
            return;
        }
        self.set_entry(
            AccessControlTable::Users,
            name.as_bytes(),
            &scram_mechanism_key(hash),
            None,
        );
        for other in Hash::ALL {
            if let Some(kept) = self.tables_view().credential(name, other) {
                self.set_credential((name, other), &kept.to_string(), offset);
            }
        }
        self.drop_unused_group_restriction(&Principal::from_user_name(name).name);
    }

    fn set_credential(&mut self, (name, hash): (&str, Hash), text: &str, since: i64) {
        let value = [&since.to_be_bytes(), text.as_bytes()].concat();
        self.set_entry(
            AccessControlTable::Users,
            name.as_bytes(),
            &scram_mechanism_key(hash),
            Some(&value),
        );
    }

    pub(super) fn add_rule(&mut self, rule: &AclRuleRef<'_>) -> Result<(), SecurityError> {
        check_field_length("the name of the user", user_name(rule.principal))?;
        check_field_length("the name of the resource", rule.resource_name)?;
        if !self.tables_view().has_rule(rule) {
            let count = self.tables.entry_count(AccessControlTable::Rules);
            self.check_capacity("ACLs", count, RULES_MAX)?;
            self.add_or_remove_rule(rule, true);
        }
        Ok(())
    }

    pub(super) fn remove_rule(&mut self, rule: &AclRuleRef<'_>) {
        if self.tables_view().has_rule(rule) {
            self.add_or_remove_rule(rule, false);
        }
    }

    /// Makes every user need an ACL for each consumer group.
    pub(super) fn require_group_acls(&mut self) {
        let everyone = WILDCARD_PRINCIPAL.as_bytes();
        self.update_set_membership(GROUP_RESTRICTED_USERS_ROW, everyone, true);
    }

    /// Updates whether the rule's principal is restricted to certain consumer groups, after the
    /// rule was added or removed.
    ///
    /// By default, a principal may use any group that no rule denies. Adding a rule that allows
    /// READ on a group ends this default: the principal may then use only explicitly allowed
    /// groups.
    fn update_group_restriction(&mut self, rule: &AclRuleRef<'_>, is_added: bool) {
        let reads = [Operation::Read, Operation::All].contains(&rule.operation);
        if is_added && rule.resource_type == RESOURCE_TYPE_GROUP && !rule.is_deny && reads {
            self.update_set_membership(GROUP_RESTRICTED_USERS_ROW, rule.principal.as_bytes(), true);
        } else if !is_added {
            self.drop_unused_group_restriction(rule.principal);
        }
    }

    /// Forgets that a principal is restricted to certain consumer groups, if the principal is no
    /// longer in use.
    ///
    /// A principal is in use while it has a password or could get any permission. Lifting the
    /// restriction earlier would let the removal of a rule widen access.
    fn drop_unused_group_restriction(&mut self, principal: &str) {
        let has_rules = |name| self.tables_view().principal_rules(name).next().is_some();
        let is_in_use = self.allow_if_no_acl_found
            || principal == WILDCARD_PRINCIPAL
            || self
                .tables_view()
                .user_created_offset(user_name(principal))
                .is_some()
            || has_rules(principal)
            || has_rules(WILDCARD_PRINCIPAL);
        if !is_in_use {
            self.update_set_membership(GROUP_RESTRICTED_USERS_ROW, principal.as_bytes(), false);
        }
    }

    /// Adds or removes an ACL rule, and updates derived data such as the rule counts. Panics if the
    /// rule is already in the requested state.
    fn add_or_remove_rule(&mut self, rule: &AclRuleRef<'_>, is_added: bool) {
        let row = rule.principal.as_bytes();
        let key = encode_rule_key(rule);
        let is_present = self
            .tables
            .get(AccessControlTable::Rules, row, &key)
            .is_some();
        assert_ne!(is_present, is_added, "a no-op would corrupt the rule count");
        self.set_entry(
            AccessControlTable::Rules,
            row,
            &key,
            is_added.then_some(&[]),
        );
        if rule.applies_to_cluster_action() {
            let takes = rule.is_deny == is_added;
            self.possibly_demoted_principals
                .extend(takes.then(|| rule.principal.to_owned()));
            self.update_set_membership(REVOKED_RULES_ROW, &revoked_rule_key(rule), !is_added);
        }
        self.update_group_restriction(rule, is_added);
        let Some(row) = rule.closed_resource_type().map(resource_type_row_name) else {
            return;
        };
        // Otherwise the removal of the last rule would give its user all rights.
        if self.allow_if_no_acl_found && !is_added && !rule.is_deny {
            self.update_set_membership(DENY_BY_DEFAULT_ROW, &row, true);
        }
        let stored = self.tables.get(AccessControlTable::Resources, &row, &[]);
        let before = stored.and_then(<[u8]>::first_chunk).copied();
        let before = u32::from_be_bytes(before.unwrap_or_default());
        let count = before.saturating_add_signed(if is_added { 1 } else { -1 });
        let bytes = count.to_be_bytes();
        let value = (count > 0).then_some(&bytes[..]);
        self.set_entry(AccessControlTable::Resources, &row, &[], value);
    }
}

/// Returns how full `tables` are, in percent of the limit that they are closest to.
#[must_use]
pub fn access_tables_percent(tables: &AccessTables) -> usize {
    let users = 100 * tables.row_count(AccessControlTable::Users) / USERS_MAX;
    let rules = 100 * tables.entry_count(AccessControlTable::Rules) / RULES_MAX;
    let bytes = 100 * (tables.encoded_bytes() + ENTRY_BYTES_MAX) / AccessTables::ENCODED_BYTES_MAX;
    users.max(rules).max(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_as_full_as_their_nearest_limit() {
        let mut tables = AccessTables::default();
        assert_eq!(access_tables_percent(&tables), 0);
        for number in 0..USERS_MAX * 9 / 10 {
            tables.apply(AccessControlEdit::Set {
                table: AccessControlTable::Users,
                row: &number.to_be_bytes(),
                key: b"mechanism",
                value: Some(b"credential"),
            });
        }
        assert_eq!(access_tables_percent(&tables), 90);
    }
}
