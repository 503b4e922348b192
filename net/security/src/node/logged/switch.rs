//! Imports users and ACL rules from files into the log, after checking that it is safe to do so.

use super::editor::{AccessTablesEditor, check_files_fit_in_tables};
use super::tables::{AccessTablesView, IMPORT_COMPLETE_FLAG, OMITTED_FROM_BACKUP_FLAG};
use crate::SecurityError;
use crate::node::guard::Guard;
use crate::node::rule_ref::AclRuleRef;
use crate::node::state::{LoadedSecurityConfig, VoterPermissionInputs};
use quorate_format::AccessControlEdit;
use quorate_storage::AccessTables;
use std::mem;
use std::sync::Arc;

/// The approximate size of each log record written when users and ACL rules are imported from
/// files.
const IMPORT_RECORD_BYTES: usize = 64 << 10;

impl Guard {
    /// Returns a checksum that is equal on nodes with equivalent users, ACL rules and authorizer
    /// settings.
    #[must_use]
    pub fn migration_checksum(&self) -> i64 {
        self.loaded_config.load().users_and_rules_checksum ^ self.authorizer_checksum.rotate_left(1)
    }

    /// Checks that this node's files can be imported into the log.
    pub(super) fn check_can_migrate_to_log(&self) -> Result<(), SecurityError> {
        if !self.has_sasl_or_authorizer() {
            return Err(SecurityError::new(
                "it has no listener with a login and no authorizer.class.name, so it has no users \
                 or ACLs to import. Enable authentication or authorization first",
            ));
        }
        self.check_security_config_complete()?;
        let state = self.loaded_config();
        if state.file_snapshot.again() != state.file_snapshot {
            return Err(SecurityError::new(
                "it has not loaded a changed file yet. Wait 10 s, and try again",
            ));
        }
        check_files_fit_in_tables(&state.users(), state.rules().map_or(&[], |all| &all.rules))?;
        match self.reload_error() {
            Some(fault) => Err(SecurityError::new(fault)),
            None => self.check_voter_permissions(&AccessTables::default()),
        }
    }

    /// Checks that this node and all known voters would have CLUSTER_ACTION under `tables`.
    pub(super) fn check_voter_permissions(
        &self,
        tables: &AccessTables,
    ) -> Result<(), SecurityError> {
        let voter_identities = &self.voter_identities();
        let log_access_tables = Some(tables);
        (self.loaded_config()).check_voter_permissions(
            &self.settings,
            VoterPermissionInputs {
                voter_identities,
                log_access_tables,
            },
        )
    }

    /// Returns whether `tables` already holds the users and ACL rules, so that no import is
    /// allowed.
    #[must_use]
    pub fn are_files_imported(tables: &AccessTables) -> bool {
        AccessTablesView(tables).has_flag(IMPORT_COMPLETE_FLAG)
            && !AccessTablesView(tables).has_flag(OMITTED_FROM_BACKUP_FLAG)
    }

    /// Starts importing the files into the log. `migration_time_ms` is the current Unix time, or
    /// `None` for a new quorum.
    ///
    /// # Errors
    /// Fails if a file is missing, invalid or too large, or if a node would lose CLUSTER_ACTION.
    pub fn begin_file_import(
        &self,
        migration_time_ms: Option<i64>,
    ) -> Result<SecurityFileImport, SecurityError> {
        self.check_can_migrate_to_log()?;
        Ok(SecurityFileImport {
            source_files: self.loaded_config(),
            migration_time_ms,
            imported_user_count: 0,
            imported_rule_count: 0,
            has_begun: false,
        })
    }
}

/// An import of users and ACL rules in progress. It is split into small records to avoid stalling
/// an event loop.
pub struct SecurityFileImport {
    source_files: Arc<LoadedSecurityConfig>,
    migration_time_ms: Option<i64>,
    /// The number of users imported so far.
    imported_user_count: usize,
    imported_rule_count: usize,
    has_begun: bool,
}

impl SecurityFileImport {
    /// Returns the payload of the next log record that imports users and ACL rules. `tables` holds
    /// the users and rules that the log has so far.
    ///
    /// The last record puts the imported data into effect; see [`Guard::are_files_imported`]. The
    /// log may already have active users if they were created after restoring a backup that had
    /// none. Those users are preserved.
    ///
    /// # Errors
    /// Fails if a limit is exceeded or the files have changed.
    pub fn next_record(
        &mut self,
        guard: &Guard,
        tables: Option<&AccessTables>,
    ) -> Result<Vec<u8>, SecurityError> {
        if guard.loaded_config().users_and_rules_checksum
            != self.source_files.users_and_rules_checksum
        {
            return Err(SecurityError::new(
                "the files of the leader have changed meanwhile",
            ));
        }
        let mut editor =
            AccessTablesEditor::from_tables(tables.unwrap_or(&AccessTables::default()));
        if !mem::replace(&mut self.has_begun, true)
            && !editor.tables_view().has_flag(IMPORT_COMPLETE_FLAG)
        {
            editor.apply_edit(AccessControlEdit::Clear);
        }
        for (name, credentials) in self
            .source_files
            .users()
            .iter()
            .skip(self.imported_user_count)
        {
            if editor.encoded_edits.len() >= IMPORT_RECORD_BYTES {
                return Ok(editor.encoded_edits);
            }
            if editor.tables_view().user_created_offset(name).is_none() {
                for (hash, credential) in credentials {
                    editor.set_password((name, *hash), credential, 0)?;
                }
            }
            self.imported_user_count += 1;
        }
        let rules = self.source_files.rules().map_or(&[][..], |all| &all.rules);
        for rule in &rules[self.imported_rule_count..] {
            if editor.encoded_edits.len() >= IMPORT_RECORD_BYTES {
                return Ok(editor.encoded_edits);
            }
            editor.add_rule(&AclRuleRef::from(rule))?;
            self.imported_rule_count += 1;
        }
        if let Some(switch_ms) = self.migration_time_ms {
            editor.record_user_change_time("", switch_ms);
        }
        // The consumers of an existing quorum must keep their groups. One with a secret has none
        // that log in yet.
        let is_restored = editor.tables_view().has_flag(OMITTED_FROM_BACKUP_FLAG);
        let is_new = self.migration_time_ms.is_none() && !is_restored;
        if (is_new || guard.settings.secret_file.is_some()) && !guard.settings.allows_without_rule {
            editor.require_group_acls();
        }
        editor.set_flag(OMITTED_FROM_BACKUP_FLAG, false);
        editor.set_flag(IMPORT_COMPLETE_FLAG, true);
        Ok(editor.encoded_edits)
    }
}
