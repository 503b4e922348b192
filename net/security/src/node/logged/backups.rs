//! Prepares users and ACL rules for a backup, and summarizes and compares those of backups.

use super::editor::AccessTablesEditor;
use super::tables::{
    AccessTablesView, HAD_AUTHORIZER_FLAG, IMPORT_COMPLETE_FLAG, OMITTED_FROM_BACKUP_FLAG,
    SET_ROW_NAMES,
};
use crate::SecurityError;
use crate::login::scram::Hash;
use crate::node::protection::AccessControlLevel;
use crate::node::rules::Rights;
use quorate_format::AccessControlTable;
use quorate_storage::{
    AccessTables, FileDisk, derived_state_in_snapshot, open_snapshot, read_backup_access_flags,
};
use quorate_wire::describe_user_scram_credentials::AccessStatus;
use std::fmt::Display;
use std::path::Path;

impl AccessTablesView<'_> {
    pub(super) fn describe_contents(self) -> String {
        let users = self.0.row_count(AccessControlTable::Users);
        let rules = self.0.entry_count(AccessControlTable::Rules);
        format!("{users} users, {rules} rules")
    }
}

/// Returns the users and ACL rules to store in a backup, or `None` if the quorum keeps them in
/// files.
///
/// If `status` does not include the users and rules, the result is marked as incomplete. It then
/// grants no permission, even with `allow.everyone.if.no.acl.found`.
///
/// # Errors
/// Fails if the tables in `status` are malformed.
pub fn access_tables_for_backup(
    status: &AccessStatus,
) -> Result<Option<AccessTables>, SecurityError> {
    if !status.is_in_log {
        return Ok(None);
    }
    let tables = AccessTables::decode(status.tables.as_deref().unwrap_or_default());
    let tables = tables.ok_or_else(|| SecurityError::new("the leader has sent malformed users"))?;
    let mut editor = AccessTablesEditor::from_tables(&tables);
    editor.clear_user_change_times();
    editor.set_flag(IMPORT_COMPLETE_FLAG, true);
    editor.set_flag(HAD_AUTHORIZER_FLAG, status.has_authorizer);
    editor.set_flag(
        OMITTED_FROM_BACKUP_FLAG,
        status.is_withheld || status.tables.is_none(),
    );
    Ok(Some(editor.tables))
}

/// Returns the flags with which a backup records the access control of its quorum.
///
/// `reported` is the leader's `security_files` in DescribeCluster. Releases before 0.5.0 report
/// nothing there, so the leader's status and the command's own login count too.
#[must_use]
pub fn backup_access_control_flags(reported: i8, status: &AccessStatus, has_logged_in: bool) -> u8 {
    let mut protection = AccessControlLevel::from_flags(reported.cast_unsigned());
    protection.has_authorizer |= status.has_authorizer;
    protection.identifies_clients |= has_logged_in;
    protection.to_flags()
}

/// Returns whether a quorum with these [`backup_access_control_flags`] has users or ACL rules. One
/// that only requires certificates has neither.
#[must_use]
pub fn has_users_or_acls(access_control_flags: u8) -> bool {
    let protection = AccessControlLevel::from_flags(access_control_flags);
    protection.has_authorizer || protection.identifies_clients
}

/// Describes each difference through which the tables `after` may admit more than `before`.
#[must_use]
pub fn describe_added_access(before: &AccessTables, after: &AccessTables) -> Vec<String> {
    let (before, after) = (AccessTablesView(before), AccessTablesView(after));
    let has_new_password = |name: &&str| {
        Hash::ALL.into_iter().any(|hash| {
            let text =
                |tables: AccessTablesView<'_>| Some(tables.credential(name, hash)?.to_string());
            after.has_password(name, hash) && text(after) != text(before)
        })
    };
    let logins = after.user_names().filter(has_new_password);
    let mut added = Vec::from_iter(logins.map(|name| format!("a password of {name:?}")));
    let allowed = after
        .all_rules()
        .filter(|rule| !rule.is_deny && !before.has_rule(rule));
    added.extend(allowed.map(|rule| format!("the rule `{rule}`")));
    let undenied = before
        .all_rules()
        .filter(|rule| rule.is_deny && !after.has_rule(rule));
    added.extend(undenied.map(|rule| format!("the removal of the rule `{rule}`")));
    let defaults = after.default_permissions();
    if defaults.difference(before.default_permissions()) != Rights::default() {
        added.push("the permissions for a resource without rules".to_owned());
    }
    // Each of these sets only takes access away.
    for set in SET_ROW_NAMES {
        let row = before.0.row(AccessControlTable::Facts, set);
        let mut members = row.into_iter().flat_map(|row| row.keys());
        if members.any(|member| !after.is_set_member(set, member)) {
            let name = String::from_utf8_lossy(set);
            added.push(format!("a shorter list of {name:?}"));
        }
    }
    added
}

/// A summary of the users and ACL rules in a snapshot or backup.
#[derive(Clone, Debug, Default)]
pub struct BackupAccessSummary {
    /// Whether the quorum stored users and ACL rules in its log.
    pub is_stored_in_log: bool,
    /// Whether the log's users and ACL rules were left out of the backup.
    pub is_omitted_from_backup: bool,
    /// Whether the quorum had ACL rules or an authorizer.
    pub had_acls_or_authorizer: bool,
    /// The user names, sorted.
    pub user_names: Vec<String>,
    /// The number of ACL rules.
    pub rule_count: usize,
    /// The result of [`backup_access_control_flags`], or 0 for any other snapshot.
    pub access_control_flags: u8,
}

impl BackupAccessSummary {
    /// Summarizes the tables. Those of an incomplete import count as absent.
    #[must_use]
    pub fn from_tables(tables: Option<&AccessTables>) -> Self {
        let Some(tables) = tables
            .map(AccessTablesView)
            .filter(|tables| tables.has_flag(IMPORT_COMPLETE_FLAG))
        else {
            return Self::default();
        };
        let rule_count = tables.0.entry_count(AccessControlTable::Rules);
        Self {
            is_stored_in_log: true,
            is_omitted_from_backup: tables.has_flag(OMITTED_FROM_BACKUP_FLAG),
            had_acls_or_authorizer: tables.has_flag(HAD_AUTHORIZER_FLAG) || rule_count > 0,
            user_names: tables.user_names().map(str::to_owned).collect(),
            rule_count,
            access_control_flags: 0,
        }
    }

    /// Reads the summary from a backup file.
    ///
    /// # Errors
    /// Fails if the file is not a complete backup.
    pub fn from_backup_file(path: &Path) -> Result<Self, SecurityError> {
        let fault = |error: &dyn Display| SecurityError::new(error.to_string());
        let info = open_snapshot(&FileDisk, path).map_err(|error| fault(&error))?;
        let state =
            derived_state_in_snapshot(path, info.id.offset).map_err(|error| fault(&error))?;
        Ok(Self {
            access_control_flags: read_backup_access_flags(path).map_err(|error| fault(&error))?,
            ..Self::from_tables(state.and_then(|state| state.access_tables).as_deref())
        })
    }

    /// Returns a message for the operator that lists the restored users and the number of rules.
    #[must_use]
    pub fn restore_message(&self) -> String {
        let count = self.user_names.len();
        let rules = self.rule_count;
        let names: Vec<String> = self
            .user_names
            .iter()
            .map(|name| format!("{name:?}"))
            .collect();
        let brought = match count {
            0 => format!("restored {rules} rules and no user"),
            _ => format!(
                "restored {rules} rules and {count} users, also those that were removed after the \
                 backup: {}",
                names.join(", ")
            ),
        };
        if self.is_omitted_from_backup {
            format!(
                "{brought}. The backup was saved without its users and rules, so no right is given \
                 by default. As a super user, add them again, or import files with `quorate \
                 security switch`"
            )
        } else {
            brought
        }
    }
}
