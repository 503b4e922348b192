//! Prepares users and ACL rules for a backup, and summarizes those that a backup contains.

use super::editor::Editor;
use super::tables::{ACCESS_OMITTED_FLAG, HAD_AUTHORIZER_FLAG, IN_USE, Tables};
use crate::SecurityError;
use crate::node::protection::Protection;
use quorate_format::AccessTable;
use quorate_storage::{
    AccessTables, FileDisk, open_snapshot, protection_of_backup, state_in_snapshot,
};
use quorate_wire::describe_user_scram_credentials::AccessStatus;
use std::fmt::Display;
use std::path::Path;

impl Tables<'_> {
    pub(super) fn summary(self) -> String {
        let users = self.0.row_count(AccessTable::Users);
        let rules = self.0.entry_count(AccessTable::Rules);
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
#[doc(hidden)]
pub fn tables_for_backup(status: &AccessStatus) -> Result<Option<AccessTables>, SecurityError> {
    if !status.is_in_log {
        return Ok(None);
    }
    let tables = AccessTables::decode(status.tables.as_deref().unwrap_or_default());
    let tables = tables.ok_or_else(|| SecurityError::new("the leader has sent malformed users"))?;
    let mut editor = Editor::of(&tables);
    editor.clear_change_times();
    editor.set_fact(IN_USE, true);
    editor.set_fact(HAD_AUTHORIZER_FLAG, status.has_authorizer);
    editor.set_fact(
        ACCESS_OMITTED_FLAG,
        status.is_withheld || status.tables.is_none(),
    );
    Ok(Some(editor.tables))
}

/// Returns the flags with which a backup records the access control of its quorum.
///
/// `reported` is the leader's `security_files` in DescribeCluster. Releases before 0.5.0 report
/// nothing there, so the leader's status and the command's own login count too.
#[doc(hidden)]
#[must_use]
pub fn protection_for_backup(reported: i8, status: &AccessStatus, has_logged_in: bool) -> u8 {
    let mut protection = Protection::from_flags(reported.cast_unsigned());
    protection.has_authorizer |= status.has_authorizer;
    protection.client_users |= has_logged_in;
    protection.flags()
}

/// A summary of the users and ACL rules in a snapshot or backup.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct SavedAccess {
    /// Whether the quorum stored users and ACL rules in its log.
    pub is_in_log: bool,
    /// Whether the log's users and ACL rules were left out of the backup.
    pub is_withheld: bool,
    /// Whether the quorum had ACL rules or an authorizer.
    pub is_guarded: bool,
    /// The user names, sorted.
    pub users: Vec<String>,
    pub rules: usize,
    /// The result of [`protection_for_backup`], or 0 for any other snapshot.
    pub protection: u8,
}

impl SavedAccess {
    #[must_use]
    pub fn of(tables: Option<&AccessTables>) -> Self {
        let Some(tables) = tables.map(Tables).filter(|tables| tables.has(IN_USE)) else {
            return Self::default();
        };
        let rules = tables.0.entry_count(AccessTable::Rules);
        Self {
            is_in_log: true,
            is_withheld: tables.has(ACCESS_OMITTED_FLAG),
            is_guarded: tables.has(HAD_AUTHORIZER_FLAG) || rules > 0,
            users: tables.user_names().map(str::to_owned).collect(),
            rules,
            protection: 0,
        }
    }

    /// Reads the summary from a backup file.
    ///
    /// # Errors
    /// Fails if the file is not a complete backup.
    pub fn in_file(path: &Path) -> Result<Self, SecurityError> {
        let fault = |error: &dyn Display| SecurityError::new(error.to_string());
        let info = open_snapshot(&FileDisk, path).map_err(|error| fault(&error))?;
        let state = state_in_snapshot(path, info.id.offset).map_err(|error| fault(&error))?;
        Ok(Self {
            protection: protection_of_backup(path).map_err(|error| fault(&error))?,
            ..Self::of(state.and_then(|state| state.access).as_deref())
        })
    }

    /// Returns a message for the operator that lists the restored users and the number of rules.
    #[must_use]
    pub fn restored(&self) -> String {
        let count = self.users.len();
        let rules = self.rules;
        let names: Vec<String> = self.users.iter().map(|name| format!("{name:?}")).collect();
        let brought = match count {
            0 => format!("restored {rules} rules and no user"),
            _ => format!(
                "restored {rules} rules and {count} users, also those that were removed after the \
                 backup: {}",
                names.join(", ")
            ),
        };
        if self.is_withheld {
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
