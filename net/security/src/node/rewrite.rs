//! Atomic, durable updates of the users and ACL files. A directory lock serializes concurrent
//! processes.

use super::change::Change;
use super::logged::marker::check_file_change_has_effect;
use super::text::decode_access_file;
use super::unswitched::missing::SecurityFileSet;
use crate::SecurityError;
use crate::login::users::{UserChange, Users, apply_user_changes, format_timestamp_comments};
use crate::node::rules::{apply_rule_changes, parse_rules};
use quorate_format::wall_clock::unix_ms;
use quorate_storage::{FileDisk, replace_file};
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;
use std::time::Duration;

/// The maximum number of attempts to lock the directory.
const LOCK_ATTEMPTS_MAX: usize = 2_000;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Applies `change` to a file's text and validates the result.
pub(super) fn apply_change(text: &str, change: &Change) -> Result<String, SecurityError> {
    match change {
        Change::Users(changes) => {
            let new = apply_user_changes(text, changes);
            Users::parse(&new).map(|_| new)
        }
        Change::Rules(added, removed) => {
            let new = apply_rule_changes(text, added, removed);
            parse_rules(&new).map(|_| new)
        }
    }
}

/// Returns the first user or rule that `change` removes but `text` does not contain.
fn find_removal_of_missing_entry(
    text: &str,
    change: &Change,
) -> Result<Option<String>, SecurityError> {
    Ok(match change {
        Change::Users(changes) => {
            let users = Users::parse(text)?;
            changes.iter().find_map(|change| match change {
                UserChange::Remove(name, _) if !users.iter().any(|(user, _)| user == name) => {
                    Some(format!("user {name:?}"))
                }
                _ => None,
            })
        }
        Change::Rules(_, removed) if removed.is_empty() => None,
        Change::Rules(_, removed) => {
            let rules = parse_rules(text)?;
            let unknown = removed.iter().find(|rule| !rules.contains(rule));
            unknown.map(|rule| format!("ACL `{rule}`"))
        }
    })
}

/// Applies a change to a users or ACL file, creating the file if needed.
///
/// # Errors
/// Fails on an I/O error, an invalid line, or the removal of an unknown entry. Also fails if a
/// previously loaded file is missing, or if the node would ignore the change because its log holds
/// the users and rules.
pub fn change_file(path: &Path, change: &Change) -> Result<(), SecurityError> {
    check_file_change_has_effect(parent_directory(path), change)
        .map_err(|error| error.at(path.display()))?;
    let loaded = SecurityFileSet::read_from_data_dir(parent_directory(path));
    // A node compares this time with that of the user's last change in the log.
    let times = match change {
        Change::Users(changes) => format_timestamp_comments(changes, unix_ms()),
        Change::Rules(..) => String::new(),
    };
    rewrite_file(
        path,
        change.affects_files(loaded),
        |text| match find_removal_of_missing_entry(text, change)? {
            Some(entry) => Err(SecurityError::new(format!(
                "it has no {entry}, so nothing was changed"
            ))),
            None => Ok(apply_change(text, change)? + &times),
        },
    )
}

/// Writes `text` to a users or ACL file, creating it if needed. Returns whether the file changed.
///
/// # Errors
/// Fails on an I/O error, or if the file has other contents and `may_replace` is not set.
pub fn install_security_file(
    path: &Path,
    text: &str,
    may_replace: bool,
) -> Result<bool, SecurityError> {
    let mut is_new = !path.exists();
    rewrite_file(path, false, |old| {
        is_new |= old != text;
        if may_replace || old.is_empty() || old == text {
            Ok(text.to_owned())
        } else {
            Err(SecurityError::new(
                "the file already exists and differs. Add --replace to overwrite it",
            ))
        }
    })?;
    Ok(is_new)
}

/// Atomically and durably replaces a file's text with the result of `change`.
pub(super) fn rewrite_file(
    path: &Path,
    must_exist: bool,
    change: impl FnOnce(&str) -> Result<String, SecurityError>,
) -> Result<(), SecurityError> {
    // Follow symlinks, so that the target is replaced rather than the link.
    let place = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let failed = |error: io::Error| SecurityError::new(error.to_string());
    let rewritten = lock_directory(parent_directory(&place))
        .map_err(failed)
        .and_then(|_lock| {
            let text = match fs::read(&place) {
                Ok(bytes) => decode_access_file(&bytes)?,
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
                Err(_) if must_exist => {
                    return Err(SecurityError::new(
                        "the file is missing, and a new one would lack all its entries. Restore \
                         it, or run `quorate security copy`. To start without entries, create an \
                         empty file",
                    ));
                }
                Err(_) => String::new(),
            };
            replace_file_atomically(&place, &change(&text)?).map_err(failed)
        });
    rewritten.map_err(|error| error.at(path.display()))
}

fn parent_directory(path: &Path) -> &Path {
    let parent = path.parent().filter(|one| !one.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Locks a directory. Locking the file would not work, because each update replaces it.
#[allow(clippy::disallowed_methods)] // a command, or the reloader's own thread
fn lock_directory(folder: &Path) -> io::Result<File> {
    let opened = File::open(folder)?;
    for _ in 0..LOCK_ATTEMPTS_MAX {
        match opened.try_lock() {
            Ok(()) => return Ok(opened),
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_INTERVAL),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Err(io::Error::other(
        "another process holds a lock on the file's directory. Keep the file outside the log \
         directory",
    ))
}

/// Atomically replaces a file, keeping its mode and, if possible, its owner. A new file gets
/// mode 0600.
pub(super) fn replace_file_atomically(path: &Path, text: &str) -> io::Result<()> {
    let rights = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        rights => Some(rights?),
    };
    replace_file(&FileDisk, path, |new| {
        // A temporary file left by a killed process may be world-readable or a symlink.
        let _ = fs::remove_file(new);
        let mut options = File::options();
        let mut file = options.write(true).create_new(true).mode(0o600).open(new)?;
        file.write_all(text.as_bytes())?;
        if let Some(rights) = &rights {
            file.set_permissions(fs::Permissions::from_mode(rights.mode()))?;
        }
        // A new file belongs to the owner of its folder. Only root may give a file away.
        let owner = rights.map_or_else(|| fs::metadata(parent_directory(path)), Ok)?;
        let _ = fchown(&file, None, Some(owner.gid()));
        let _ = fchown(&file, Some(owner.uid()), None);
        file.sync_all()
    })
}
