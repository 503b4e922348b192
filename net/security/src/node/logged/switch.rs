//! Imports users and ACL rules from files into the log, after checking that it is safe to do so.

use super::editor::{Editor, check_files_fit};
use super::tables::{ACCESS_OMITTED_FLAG, IN_USE, Tables};
use crate::SecurityError;
use crate::node::guard::Guard;
use crate::node::rule_ref::RuleRef;
use crate::node::state::{State, Voters};
use quorate_format::AccessEdit;
use quorate_storage::AccessTables;
use std::mem;
use std::sync::Arc;

/// The approximate size of each log record written when users and ACL rules are imported from
/// files.
const RECORD_BYTES: usize = 64 << 10;

impl Guard {
    /// Returns a checksum that is equal on nodes with equivalent users, ACL rules and authorizer
    /// settings.
    #[doc(hidden)]
    #[must_use]
    pub fn switch_checksum(&self) -> i64 {
        self.state.load().checksum ^ self.authorizer_checksum.rotate_left(1)
    }

    /// Checks that this node's files can be imported into the log.
    pub(super) fn check_switch(&self) -> Result<(), SecurityError> {
        if !self.has_users_or_rules() {
            return Err(SecurityError::new(
                "it has no listener with a login and no authorizer.class.name, so it has no users \
                 or ACLs to import. Enable authentication or authorization first",
            ));
        }
        self.check_complete()?;
        let state = self.state();
        if state.files.again() != state.files {
            return Err(SecurityError::new(
                "it has not loaded a changed file yet. Wait 10 s, and try again",
            ));
        }
        check_files_fit(&state.users(), state.rules().map_or(&[], |all| &all.rules))?;
        match self.reload_error() {
            Some(fault) => Err(SecurityError::new(fault)),
            None => self.check_node_rights(&AccessTables::default()),
        }
    }

    /// Checks that this node and all known voters would have CLUSTER_ACTION under `tables`.
    pub(super) fn check_node_rights(&self, tables: &AccessTables) -> Result<(), SecurityError> {
        let known = &self.known_voters();
        let logged_access = Some(tables);
        (self.state()).check_node_rights(
            &self.settings,
            Voters {
                known,
                logged_access,
            },
        )
    }

    /// Returns whether `tables` already holds the users and ACL rules, so that no import is
    /// allowed.
    #[doc(hidden)]
    #[must_use]
    pub fn is_imported(tables: &AccessTables) -> bool {
        Tables(tables).has(IN_USE) && !Tables(tables).has(ACCESS_OMITTED_FLAG)
    }

    /// Starts importing the files into the log. `switch_ms` is the current Unix time, or `None` for
    /// a new quorum.
    ///
    /// # Errors
    /// Fails if a file is missing, invalid or too large, or if a node would lose CLUSTER_ACTION.
    #[doc(hidden)]
    pub fn begin_import(&self, switch_ms: Option<i64>) -> Result<Import, SecurityError> {
        self.check_switch()?;
        Ok(Import {
            files: self.state(),
            switch_ms,
            users: 0,
            rules: 0,
            has_begun: false,
        })
    }
}

/// An import of users and ACL rules in progress. It is split into small records to avoid stalling
/// an event loop.
#[doc(hidden)]
pub struct Import {
    files: Arc<State>,
    switch_ms: Option<i64>,
    /// The number of users imported so far.
    users: usize,
    rules: usize,
    has_begun: bool,
}

impl Import {
    /// Returns the payload of the next log record that imports users and ACL rules. `tables` holds
    /// the users and rules that the log has so far.
    ///
    /// The last record puts the imported data into effect; see [`Guard::is_imported`]. The log may
    /// already have active users if they were created after restoring a backup that had none. Those
    /// users are preserved.
    ///
    /// # Errors
    /// Fails if a limit is exceeded or the files have changed.
    pub fn next_record(
        &mut self,
        guard: &Guard,
        tables: Option<&AccessTables>,
    ) -> Result<Vec<u8>, SecurityError> {
        if guard.state().checksum != self.files.checksum {
            return Err(SecurityError::new(
                "the files of the leader have changed meanwhile",
            ));
        }
        let mut editor = Editor::of(tables.unwrap_or(&AccessTables::default()));
        if !mem::replace(&mut self.has_begun, true) && !editor.read().has(IN_USE) {
            editor.apply(AccessEdit::Clear);
        }
        for (name, credentials) in self.files.users().iter().skip(self.users) {
            if editor.edits.len() >= RECORD_BYTES {
                return Ok(editor.edits);
            }
            if editor.read().user_created_offset(name).is_none() {
                for (hash, credential) in credentials {
                    editor.set_password((name, *hash), credential, 0)?;
                }
            }
            self.users += 1;
        }
        let rules = self.files.rules().map_or(&[][..], |all| &all.rules);
        for rule in &rules[self.rules..] {
            if editor.edits.len() >= RECORD_BYTES {
                return Ok(editor.edits);
            }
            editor.add_rule(&RuleRef::from(rule))?;
            self.rules += 1;
        }
        if let Some(switch_ms) = self.switch_ms {
            editor.note_change("", switch_ms);
        }
        editor.set_fact(ACCESS_OMITTED_FLAG, false);
        editor.set_fact(IN_USE, true);
        Ok(editor.edits)
    }
}
