//! The switch from files to the log: the reasons against it, and the records that import the files.

use super::editor::Editor;
use super::tables::{IN_USE, Tables, WITHHELD};
use crate::SecurityError;
use crate::node::guard::Guard;
use crate::node::rule_ref::RuleRef;
use quorate_format::AccessEdit;
use quorate_storage::AccessTables;
use std::mem;

/// An import is cut into records of about this size.
const RECORD_BYTES: usize = 256 << 10;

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
        match self.file_fault() {
            Some(fault) => Err(SecurityError::new(fault)),
            None => (self.state()).check_node_rights(&self.settings, &self.known_voters()),
        }
    }

    /// Whether a log with these tables has its users and rules, so that it takes no import.
    #[doc(hidden)]
    #[must_use]
    pub fn is_imported(tables: &AccessTables) -> bool {
        Tables(tables).has(IN_USE) && !Tables(tables).has(WITHHELD)
    }

    /// The edits of the records that import the files into a log with these tables. Only the last
    /// record puts them to use. After a restore without users, those that were added since stay.
    ///
    /// # Errors
    /// A file is missing or wrong, a node would lose its right, or a limit is passed.
    #[doc(hidden)]
    pub fn import(&self, tables: Option<&AccessTables>) -> Result<Vec<Vec<u8>>, SecurityError> {
        self.check_switch()?;
        let mut editor = Editor::of(tables.unwrap_or(&AccessTables::default()));
        if !editor.read().has(IN_USE) {
            editor.apply(AccessEdit::Clear);
        }
        let mut records = Vec::new();
        let mut cut = |editor: &mut Editor| {
            if editor.edits.len() >= RECORD_BYTES {
                records.push(mem::take(&mut editor.edits));
            }
        };
        let state = self.state();
        for (name, credentials) in state.users().iter() {
            if editor.read().since(name).is_none() {
                for (hash, credential) in credentials {
                    editor.set_password((name, *hash), credential, 0)?;
                }
            }
            cut(&mut editor);
        }
        for rule in state.rules().into_iter().flat_map(|rules| &rules.rules) {
            editor.add_rule(&RuleRef::from(rule))?;
            cut(&mut editor);
        }
        editor.set_fact(WITHHELD, false);
        editor.set_fact(IN_USE, true);
        records.push(editor.edits);
        Ok(records)
    }
}
