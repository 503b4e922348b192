//! Keeps restored records inaccessible until their ACL rules are back in place.

use super::logged::backups::SavedAccess;
use super::rewrite::replace;
use super::unswitched::missing::{FileSet, LOADED_NAME};
use crate::SecurityError;
use crate::settings::NodeSettings;
use std::path::Path;
use std::{fs, io};

/// The marker file that exists between a restore and the first start. It is non-empty if the
/// restored log came with ACL rules or requires an authorizer.
const RESTORED_NAME: &str = "quorate-restored";

/// Makes a restored node refuse clients until it has an ACL file, which backups do not contain.
///
/// This applies only with an authorizer and `allow.everyone.if.no.acl.found`, where a missing file
/// would allow everyone. Returns the path of the ACL file in that case, and otherwise `None`.
///
/// # Errors
/// Fails if the directory cannot be written.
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

/// Records in `dir` that a backup was just restored.
///
/// The node then repeats [`demand_rules`] at its first start, because it may start with other
/// security settings than the restore command had.
///
/// # Errors
/// Fails if the directory cannot be written.
#[doc(hidden)]
pub fn note_restore(dir: &Path, saved: &SavedAccess) -> io::Result<()> {
    let text = if saved.is_guarded { "rules\n" } else { "" };
    replace(&dir.join(RESTORED_NAME), text)
}

/// Runs the checks deferred by [`note_restore`], if this is the first start after a restore.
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
