//! The checks of a node's [`Protection`] against its log, at startup and while it replicates.

use super::guard::Guard;
use super::logged::marker::MARKER_NAME;
use super::logged::tables::{IN_USE, Tables};
use super::protection::{ENFORCED_NAME, Protection};
use crate::SecurityError;
use crate::settings::DOWNGRADE_KEY;
use quorate_storage::AccessTables;
use std::path::Path;
use std::{fs, io};

impl Guard {
    /// Returns flags for the kinds of access control that this node enforces, for a backup.
    #[doc(hidden)]
    #[must_use]
    pub fn protection_flags(&self) -> i8 {
        Protection::configured(&self.settings).flags().cast_signed()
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
    #[doc(hidden)]
    pub fn begin_enforcing(
        &self,
        tables: Option<&AccessTables>,
        has_records: bool,
    ) -> Result<(), SecurityError> {
        self.observations().is_established = has_records;
        let has_run_without_rules =
            has_records && self.observations().missing.has_run_without_rules;
        self.observations().missing.has_run_without_rules = has_run_without_rules;
        self.check_log(tables, has_run_without_rules)?;
        self.check_replicated(tables)?;
        if self.settings.allows_downgrade() {
            tracing::warn!(
                "{DOWNGRADE_KEY} is set, so this node starts even if it cannot enforce its users \
                 and ACLs. Remove the key when the change is done"
            );
        }
        // A full disk must not keep the node from starting.
        if let Some(dir) = &self.data_dir
            && let Err(error) = Protection::record(&self.settings, dir)
        {
            tracing::warn!(%error, "cannot write {ENFORCED_NAME}. The write will be retried at the \
                                    next start");
            // The old record must not vouch for a later start without the authorizer. Its copy in
            // the log's folder keeps the other protections.
            if self.settings.rules_file.is_some()
                && Protection::has_run_without_rules(&self.settings, dir)
            {
                let _ = fs::remove_file(dir.join(ENFORCED_NAME));
            }
        }
        Ok(())
    }

    /// Checks the settings against the log. ACL rules that have arrived while this node ran without
    /// an authorizer have never protected anything here, so a restart opens nothing.
    fn check_log(
        &self,
        tables: Option<&AccessTables>,
        has_run_without_rules: bool,
    ) -> Result<(), SecurityError> {
        let mut needed = Protection::of_log(tables);
        needed.has_authorizer &= !has_run_without_rules;
        needed.check(&self.settings, "the log has")
    }

    /// Checks the settings against the records of access control in the data directory.
    pub(super) fn check_directory(&self, dir: &Path) -> Result<(), SecurityError> {
        let marker = dir.join(MARKER_NAME);
        if self.has_users_or_rules()
            && let Err(error) = fs::File::open(&marker)
            && error.kind() != io::ErrorKind::NotFound
        {
            let path = marker.display();
            return Err(SecurityError::new(format!(
                "cannot read {path}: {error}. Check its owner"
            )));
        }
        Protection::check_recorded(&self.settings, dir)
    }

    /// Repeats the checks of a start against the current log and directory, with blocking I/O.
    ///
    /// # Errors
    /// Returns the error with which a start with unchanged settings would fail.
    #[doc(hidden)]
    pub fn check_next_start(&self) -> Result<(), SecurityError> {
        let Some(dir) = &self.data_dir else {
            return Ok(());
        };
        self.check_directory(dir)?;
        let has_run_without_rules = Protection::has_run_without_rules(&self.settings, dir);
        self.check_log(self.view.load_full().tables(), has_run_without_rules)
    }

    /// Describes the ACL rules of the quorum that this node ignores for lack of an authorizer.
    pub(super) fn unenforced_rules(&self) -> Option<String> {
        if self.settings.rules_file.is_some() || self.settings.allows_downgrade() {
            return None;
        }
        let cause = if Protection::of_log(self.view.load().tables()).has_authorizer {
            "the log has ACLs".to_owned()
        } else {
            let seen = self.observations();
            format!(
                "node {} has ACLs",
                seen.missing.voter_with_authorizer(&seen.voters)?
            )
        };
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
    #[doc(hidden)]
    pub fn check_replicated(&self, tables: Option<&AccessTables>) -> Result<(), SecurityError> {
        if self.is_locked() {
            self.check_required_authentication()?;
        }
        let Some(tables) = tables.filter(|_| !self.has_users_or_rules()) else {
            return Ok(());
        };
        let mut needed = Protection::of_log(Some(tables));
        // A quorum without any user can only have imported its files for an authorizer.
        needed.has_authorizer |= !needed.users && Tables(tables).has(IN_USE);
        needed.check(&self.settings, "the log has")
    }
}
