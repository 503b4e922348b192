//! Keeps the records of a backup closed until their access rules are back.

use super::logged::backups::SavedAccess;
use super::rewrite::replace;
use super::unswitched::missing::{FileSet, LOADED_NAME};
use crate::SecurityError;
use crate::settings::NodeSettings;
use std::path::Path;
use std::{fs, io};

/// A file in a data directory, from a restore until the first start. It is empty, unless the log
/// has the rules of a quorum with an authorizer.
const RESTORED_NAME: &str = "quorate-restored";

/// Has the node of a restored data directory wait for its file of rules, if it would be open
/// without one. A backup has the records, but not the rules that guarded them. Returns that file.
///
/// # Errors
/// The directory cannot be written.
#[doc(hidden)]
pub fn demand_rules<'a>(settings: &'a NodeSettings, dir: &Path) -> io::Result<Option<&'a Path>> {
    let file = settings.rules_file.as_deref();
    let Some(file) = file.filter(|_| settings.allows_without_rule) else {
        return Ok(None);
    };
    let files = FileSet {
        rules: true,
        ..FileSet::loaded_in(dir)
    };
    replace(&dir.join(LOADED_NAME), &files.lines()).map(|()| Some(file))
}

/// Has the first start repeat [`demand_rules`]. Its security settings may be others than those of
/// the restore.
///
/// # Errors
/// The directory cannot be written.
#[doc(hidden)]
pub fn note_restore(dir: &Path, saved: &SavedAccess) -> io::Result<()> {
    let text = if saved.is_guarded { "rules\n" } else { "" };
    replace(&dir.join(RESTORED_NAME), text)
}

/// Carries out [`note_restore`], if this is the first start after it.
pub(super) fn finish_restore(settings: &NodeSettings, dir: &Path) -> Result<(), SecurityError> {
    let note = dir.join(RESTORED_NAME);
    if !note.exists() {
        return Ok(());
    }
    if settings.rules_file.is_none() && !fs::read(&note).is_ok_and(|text| text.is_empty()) {
        return Err(SecurityError::new(format!(
            "authorizer.class.name is not set, so no rule would protect the restored records. \
             Start with the security settings of the old quorum, or remove {}",
            note.display()
        )));
    }
    let rules = dir.join("acls.txt");
    if settings.rules_file.is_none() && rules.exists() {
        return Err(SecurityError::new(format!(
            "authorizer.class.name is not set, so {} would not protect the restored records. \
             Start with the security settings of the old quorum, or remove that file",
            rules.display()
        )));
    }
    let finished = demand_rules(settings, dir).and_then(|_| fs::remove_file(note));
    finished.map_err(|error| {
        let dir = dir.display();
        SecurityError::new(format!("cannot write to {dir}: {error}. Check its owner"))
    })
}
