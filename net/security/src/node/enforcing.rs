//! The checks of a node's [`AccessControlLevel`] against its log, at startup and while it
//! replicates.

use super::guard::Guard;
use super::logged::marker::MIGRATION_MARKER_FILE_NAME;
use super::logged::tables::{AccessTablesView, IMPORT_COMPLETE_FLAG};
use super::protection::{AccessControlLevel, ENFORCED_ACCESS_FILE_NAME};
use crate::SecurityError;
use crate::settings::ALLOW_DOWNGRADE_CONFIG_KEY;
use quorate_storage::AccessTables;
use std::path::Path;
use std::{fs, io};

impl Guard {
    /// Returns flags for the kinds of access control that this node enforces, for a backup.
    #[must_use]
    pub fn access_control_flags(&self) -> i8 {
        AccessControlLevel::from_settings(&self.settings)
            .to_flags()
            .cast_signed()
    }

    /// Checks that this node can enforce the users and ACL rules of its log, and records its
    /// protection in the data directory. Call this after recovery and before the node listens.
    ///
    /// Only a node that starts without records must match the authentication of the voters. Any
    /// other node is bound by what its own directory has enforced, so that it can restart unchanged
    /// while the operator secures one node after another.
    ///
    /// # Errors
    /// Fails if the node lacks logins or an authorizer that the log needs.
    pub fn begin_enforcing_access_control(
        &self,
        tables: Option<&AccessTables>,
        has_records: bool,
    ) -> Result<(), SecurityError> {
        self.peer_and_file_status().had_records_at_startup = has_records;
        let has_run_without_rules = has_records
            && self
                .peer_and_file_status()
                .lockout_tracker
                .has_run_without_authorizer;
        self.peer_and_file_status()
            .lockout_tracker
            .has_run_without_authorizer = has_run_without_rules;
        self.check_settings_against_log(tables, has_run_without_rules)?;
        self.check_can_enforce_tables(tables)?;
        if self.settings.allows_downgrade() {
            tracing::warn!(
                "{ALLOW_DOWNGRADE_CONFIG_KEY} is set, so this node starts even if it cannot \
                 enforce its users and ACLs. Remove the key when the change is done"
            );
        }
        // A full disk must not keep the node from starting.
        if let Some(dir) = &self.data_dir
            && let Err(error) = AccessControlLevel::persist_from_settings(&self.settings, dir)
        {
            tracing::warn!(%error, "cannot write {ENFORCED_ACCESS_FILE_NAME}. The write will be \
                retried at the next start");
            // The old record must not vouch for a later start without the authorizer. Its copy in
            // the log's folder keeps the other protections.
            if self.settings.rules_file.is_some()
                && AccessControlLevel::has_run_without_authorizer(&self.settings, dir)
            {
                let _ = fs::remove_file(dir.join(ENFORCED_ACCESS_FILE_NAME));
            }
        }
        Ok(())
    }

    /// Checks the settings against the log. ACL rules that have arrived while this node ran without
    /// an authorizer have never protected anything here, so a restart opens nothing.
    fn check_settings_against_log(
        &self,
        tables: Option<&AccessTables>,
        has_run_without_rules: bool,
    ) -> Result<(), SecurityError> {
        let mut needed = AccessControlLevel::required_by_log(tables);
        needed.has_authorizer &= !has_run_without_rules;
        needed.check_enforceable(&self.settings, "the log has")
    }

    /// Checks the settings against the records of access control in the data directory.
    pub(super) fn check_settings_against_data_dir(&self, dir: &Path) -> Result<(), SecurityError> {
        let marker = dir.join(MIGRATION_MARKER_FILE_NAME);
        if self.has_sasl_or_authorizer()
            && let Err(error) = fs::File::open(&marker)
            && error.kind() != io::ErrorKind::NotFound
        {
            let path = marker.display();
            return Err(SecurityError::new(format!(
                "cannot read {path}: {error}. Check its owner"
            )));
        }
        AccessControlLevel::check_not_downgraded(&self.settings, dir)
    }

    /// Repeats the checks of a start against the current log and directory, with blocking I/O.
    ///
    /// # Errors
    /// Returns the error with which a start with unchanged settings would fail.
    pub fn check_restart_would_succeed(&self) -> Result<(), SecurityError> {
        let Some(dir) = &self.data_dir else {
            return Ok(());
        };
        self.check_settings_against_data_dir(dir)?;
        let has_run_without_rules =
            AccessControlLevel::has_run_without_authorizer(&self.settings, dir);
        self.check_settings_against_log(
            self.log_access_view.load_full().tables(),
            has_run_without_rules,
        )
    }

    /// Describes the ACL rules of the quorum that this node ignores for lack of an authorizer.
    pub(super) fn describe_unenforced_acls(&self) -> Option<String> {
        if self.settings.rules_file.is_some() || self.settings.allows_downgrade() {
            return None;
        }
        let cause = if AccessControlLevel::required_by_log(self.log_access_view.load().tables())
            .has_authorizer
        {
            "the log has ACLs".to_owned()
        } else {
            let seen = self.peer_and_file_status();
            format!(
                "node {} has ACLs",
                seen.lockout_tracker.voter_with_authorizer(&seen.voters)?
            )
        };
        if self.settings.secret_file.is_some() {
            return Some(format!(
                "{cause}, but this node does not enforce them until it restarts without \
                 quorate.plaintext.peers, and with a listener for logins"
            ));
        }
        let deadline = if self.settings.has_login() {
            ""
        } else {
            " before its next start"
        };
        Some(format!(
            "{cause}, but this node does not enforce them, so its clients have all permissions. \
             Set authorizer.class.name and super.users{deadline}"
        ))
    }

    /// Checks that a running node may keep serving after it has replicated `tables`.
    ///
    /// A node with logins may run without an authorizer, because ACL rules are turned on by adding
    /// them first and then restarting each node.
    ///
    /// # Errors
    /// Fails if the log has access control, and this node has none. Also fails if a voter requires
    /// more authentication.
    pub fn check_can_enforce_tables(
        &self,
        tables: Option<&AccessTables>,
    ) -> Result<(), SecurityError> {
        if self.is_locked_out() {
            self.check_required_authentication()?;
        }
        let Some(tables) = tables.filter(|_| !self.has_sasl_or_authorizer()) else {
            return Ok(());
        };
        let mut needed = AccessControlLevel::required_by_log(Some(tables));
        // A quorum without any user can only have imported its files for an authorizer.
        needed.has_authorizer |=
            !needed.identifies_users && AccessTablesView(tables).has_flag(IMPORT_COMPLETE_FLAG);
        needed.check_enforceable(&self.settings, "the log has")
    }
}
