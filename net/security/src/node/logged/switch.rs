//! The switch from files to the log: the reasons against it, and the records that import the files.

use super::editor::{Editor, check_files_fit};
use super::tables::{IN_USE, Tables, WITHHELD};
use crate::SecurityError;
use crate::node::guard::Guard;
use crate::node::rule_ref::RuleRef;
use crate::node::state::{State, Voters};
use quorate_format::AccessEdit;
use quorate_storage::AccessTables;
use std::mem;
use std::sync::Arc;

/// An import is cut into records of about this size.
const RECORD_BYTES: usize = 64 << 10;

impl Guard {
    /// The same on nodes whose files and settings give the same users the same rights.
    #[doc(hidden)]
    #[must_use]
    pub fn switch_checksum(&self) -> i64 {
        self.state.load().checksum ^ self.authorizer_checksum.rotate_left(1)
    }

    /// Refuses if the files of this node cannot be imported.
    pub(super) fn check_switch(&self) -> Result<(), SecurityError> {
        if !self.has_users_or_rules() {
            return Err(SecurityError::new(
                "it has no listener with a login and no authorizer.class.name, so it has no users \
                 and no rules to import. Secure it first",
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
        match self.file_fault() {
            Some(fault) => Err(SecurityError::new(fault)),
            None => self.check_node_rights(&AccessTables::default()),
        }
    }

    /// Refuses tables with which this node or a voter would lack its right.
    pub(super) fn check_node_rights(&self, tables: &AccessTables) -> Result<(), SecurityError> {
        let (known, logged) = (&self.known_voters(), Some(tables));
        (self.state()).check_node_rights(&self.settings, Voters { known, logged })
    }

    /// Whether a log with these tables has its users and rules, so that it takes no import.
    #[doc(hidden)]
    #[must_use]
    pub fn is_imported(tables: &AccessTables) -> bool {
        Tables(tables).has(IN_USE) && !Tables(tables).has(WITHHELD)
    }

    /// Begins to import the files. `switch_ms` is the time since 1970, unless the quorum is new.
    ///
    /// # Errors
    /// A file is missing, wrong or too long, or a node would lose its right.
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

/// An import that is under way. It takes many small records, so that no loop stalls.
#[doc(hidden)]
pub struct Import {
    files: Arc<State>,
    switch_ms: Option<i64>,
    /// The entries that are done.
    users: usize,
    rules: usize,
    has_begun: bool,
}

impl Import {
    /// The edits of the next record for a log with these tables. The last record puts them to use,
    /// see [`Guard::is_imported`]. After a restore without users, those that were added since stay.
    ///
    /// # Errors
    /// A limit is passed, or the files have changed.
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
            if editor.read().since(name).is_none() {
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
        editor.set_fact(WITHHELD, false);
        editor.set_fact(IN_USE, true);
        Ok(editor.edits)
    }
}
