//! Keeps restored records inaccessible until their ACL rules are back in place.

use super::logged::backups::SavedAccess;
use super::logged::marker::MARKER_NAME;
use super::protection::Protection;
use super::rewrite::replace;
use super::unswitched::missing::{FileSet, LOADED_NAME};
use crate::SecurityError;
use crate::settings::NodeSettings;
use std::path::Path;
use std::{fs, io};

/// The marker file that exists between a restore and the first start. It holds the flags of the
/// backup's [`Protection`] as a decimal number, or is empty if there are none. Release 0.4.0 wrote
/// the word `rules` instead.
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
    let mut needed = Protection::from_flags(saved.protection);
    needed.has_authorizer |= saved.is_guarded;
    let text = match needed.flags() {
        0 => String::new(),
        flags => format!("{flags}\n"),
    };
    replace(&dir.join(RESTORED_NAME), &text)
}

/// Records the protection that the records of a backup need. Call this before they are copied to
/// `dir`, so that no crash leaves them there unprotected.
///
/// # Errors
/// Fails if the directory cannot be written.
#[doc(hidden)]
pub fn prepare_restore(settings: &NodeSettings, dir: &Path, saved: &SavedAccess) -> io::Result<()> {
    note_restore(dir, saved)?;
    demand_rules(settings, dir)?;
    Protection::record(settings, dir)?;
    // The node then takes its own right from the restored log, and needs no ACL file.
    if saved.is_in_log && !saved.is_withheld && !dir.join(MARKER_NAME).exists() {
        replace(&dir.join(MARKER_NAME), "")?;
    }
    Ok(())
}

/// Removes the markers of a restore whose records have been deleted. The recorded protection stays.
///
/// # Errors
/// Fails if the directory cannot be written.
#[doc(hidden)]
pub fn forget_restore(dir: &Path) -> io::Result<()> {
    let markers = [RESTORED_NAME, MARKER_NAME, LOADED_NAME].map(|name| dir.join(name));
    markers
        .iter()
        .filter(|path| path.exists())
        .try_for_each(fs::remove_file)
}

/// Runs the checks deferred by [`note_restore`], if this is the first start after a restore.
pub(super) fn finish_restore(settings: &NodeSettings, dir: &Path) -> Result<(), SecurityError> {
    let note = dir.join(RESTORED_NAME);
    if note.symlink_metadata().is_err() {
        return Ok(());
    }
    let rules = Protection {
        has_authorizer: true,
        ..Protection::default()
    };
    let needed = match fs::read_to_string(&note).as_deref().map(str::trim) {
        Ok("") => Protection::default(),
        Ok("rules") => rules,
        // An unreadable note demands every protection.
        text => Protection::from_flags(text.unwrap_or_default().parse().unwrap_or(u8::MAX)),
    };
    needed.check(settings, "the quorum of the restored backup had")?;
    let file = dir.join("acls.txt");
    if file.symlink_metadata().is_ok() {
        rules.check(settings, &format!("{} has", file.display()))?;
    }
    // The lasting record must exist before the note is removed.
    Protection::recorded(settings, dir).check(settings, "the backup was restored with")?;
    let finished = Protection::record(settings, dir)
        .and_then(|()| demand_rules(settings, dir))
        .and_then(|_| fs::remove_file(note));
    finished.map_err(|error| {
        let dir = dir.display();
        SecurityError::new(format!("cannot write to {dir}: {error}. Check its owner"))
    })
}
