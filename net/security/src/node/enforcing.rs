//! The checks of a node's [`Protection`] against its log, at startup and while it replicates.

use super::guard::Guard;
use super::logged::tables::{IN_USE, Tables};
use super::protection::{ENFORCED_NAME, Protection};
use crate::SecurityError;
use crate::settings::DOWNGRADE_KEY;
use quorate_storage::AccessTables;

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
        self.seen().is_established = has_records;
        Protection::of_log(tables).check(&self.settings, "the log has")?;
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
        }
        Ok(())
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
            self.check_demanded()?;
        }
        let Some(tables) = tables.filter(|_| !self.has_users_or_rules()) else {
            return Ok(());
        };
        let mut needed = Protection::of_log(Some(tables));
        // A quorum without any user can only have imported its files for an authorizer.
        needed.rules |= !needed.users && Tables(tables).has(IN_USE);
        needed.check(&self.settings, "the log has")
    }
}
