//! Keeps restored records inaccessible until their ACL rules are back in place.

use super::logged::backups::BackupAccessSummary;
use super::logged::marker::MIGRATION_MARKER_FILE_NAME;
use super::protection::AccessControlLevel;
use super::rewrite::replace_file_atomically;
use super::unswitched::missing::{REQUIRED_FILES_MARKER_NAME, SecurityFileSet};
use crate::SecurityError;
use crate::settings::NodeSettings;
use std::path::Path;
use std::{fs, io};

/// The marker file that exists between a restore and the first start. It holds the flags of the
/// backup's [`AccessControlLevel`] as a decimal number, or is empty if there are none. Release
/// 0.4.0 wrote the word `rules` instead.
const RESTORE_MARKER_FILE_NAME: &str = "quorate-restored";

/// Makes a restored node refuse clients until it has an ACL file, which backups do not contain.
///
/// This applies only with an authorizer and `allow.everyone.if.no.acl.found`, where a missing file
/// would allow everyone. Returns the path of the ACL file in that case, and otherwise `None`.
///
/// # Errors
/// Fails if the directory cannot be written.
pub fn require_acl_file<'a>(
    settings: &'a NodeSettings,
    dir: &Path,
) -> io::Result<Option<&'a Path>> {
    let file = settings.rules_file.as_deref();
    let Some(file) = file.filter(|_| settings.allows_without_rule) else {
        return Ok(None);
    };
    let files = SecurityFileSet {
        has_acl_file: true,
        ..SecurityFileSet::read_from_data_dir(dir)
    };
    replace_file_atomically(&dir.join(REQUIRED_FILES_MARKER_NAME), &files.to_file_text())
        .map(|()| Some(file))
}

/// Records in `dir` that a backup was just restored.
///
/// The node then repeats [`require_acl_file`] at its first start, because it may start with other
/// security settings than the restore command had.
///
/// # Errors
/// Fails if the directory cannot be written.
pub fn write_restore_marker(dir: &Path, saved: &BackupAccessSummary) -> io::Result<()> {
    let mut needed = AccessControlLevel::from_flags(saved.access_control_flags);
    needed.has_authorizer |= saved.had_acls_or_authorizer;
    let text = match needed.to_flags() {
        0 => String::new(),
        flags => format!("{flags}\n"),
    };
    replace_file_atomically(&dir.join(RESTORE_MARKER_FILE_NAME), &text)
}

/// Records the protection that the records of a backup need. Call this before they are copied to
/// `dir`, so that no crash leaves them there unprotected.
///
/// # Errors
/// Fails if the directory cannot be written.
pub fn prepare_restore(
    settings: &NodeSettings,
    dir: &Path,
    saved: &BackupAccessSummary,
) -> io::Result<()> {
    write_restore_marker(dir, saved)?;
    require_acl_file(settings, dir)?;
    AccessControlLevel::persist_from_settings(settings, dir)?;
    // The node then takes its own right from the restored log, and needs no ACL file.
    if saved.is_stored_in_log
        && !saved.is_omitted_from_backup
        && !dir.join(MIGRATION_MARKER_FILE_NAME).exists()
    {
        replace_file_atomically(&dir.join(MIGRATION_MARKER_FILE_NAME), "")?;
    }
    Ok(())
}

/// Removes the markers of a restore whose records have been deleted. The recorded protection stays.
///
/// # Errors
/// Fails if the directory cannot be written.
pub fn remove_restore_markers(dir: &Path) -> io::Result<()> {
    let markers = [
        RESTORE_MARKER_FILE_NAME,
        MIGRATION_MARKER_FILE_NAME,
        REQUIRED_FILES_MARKER_NAME,
    ]
    .map(|name| dir.join(name));
    markers
        .iter()
        .filter(|path| path.exists())
        .try_for_each(fs::remove_file)
}

/// Runs the checks deferred by [`write_restore_marker`], if this is the first start after a
/// restore.
pub(super) fn finish_restore(settings: &NodeSettings, dir: &Path) -> Result<(), SecurityError> {
    let note = dir.join(RESTORE_MARKER_FILE_NAME);
    if note.symlink_metadata().is_err() {
        return Ok(());
    }
    let rules = AccessControlLevel {
        has_authorizer: true,
        ..AccessControlLevel::default()
    };
    let needed = match fs::read_to_string(&note).as_deref().map(str::trim) {
        Ok("") => AccessControlLevel::default(),
        Ok("rules") => rules,
        // An unreadable note demands every protection.
        text => AccessControlLevel::from_flags(text.unwrap_or_default().parse().unwrap_or(u8::MAX)),
    };
    needed.check_enforceable(settings, "the quorum of the restored backup had")?;
    let file = dir.join("acls.txt");
    if file.symlink_metadata().is_ok() {
        rules.check_enforceable(settings, &format!("{} has", file.display()))?;
    }
    // The lasting record must exist before the note is removed.
    AccessControlLevel::load_persisted(settings, dir)
        .check_enforceable(settings, "the backup was restored with")?;
    let finished = AccessControlLevel::persist_from_settings(settings, dir)
        .and_then(|()| require_acl_file(settings, dir))
        .and_then(|_| fs::remove_file(note));
    finished.map_err(|error| {
        let dir = dir.display();
        SecurityError::new(format!("cannot write to {dir}: {error}. Check its owner"))
    })
}
