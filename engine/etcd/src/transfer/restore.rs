//! The `restore` subcommand, which prepares a data directory from a backup, and the store summaries
//! that subcommands print.

use crate::start::directory::{
    self, COPY_DETECTION_FILE, RESTORE_BACKUP_FILE, RESTORE_IN_PROGRESS_MARKER, sync_dir,
};
use crate::state::backup::{self, Backup};
use crate::state::store::{GUESSED_REVISION_BUMP_RANGE, Store};
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;

/// The default of `--quota-backend-bytes`.
pub const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

pub fn describe_store(store: &Store) -> String {
    format!(
        "{} keys and {} leases of revision {}",
        store.keys.live_key_count(),
        store.leases.len(),
        store.keys.revision
    )
}

/// Returns a summary of the users and roles, prefixed with `. ` for appending to a message. Returns
/// an empty string if there are none.
pub fn describe_auth(store: &Store) -> String {
    let switch = if store.auth.is_enabled { "on" } else { "off" };
    match (store.auth.users().count(), store.auth.roles().count()) {
        (0, 0) => String::new(),
        (users, roles) => {
            format!(". It has {users} users and {roles} roles, and authentication is {switch}")
        }
    }
}

/// Prints a warning if the store reaches `quota`. This can happen to data that fitted in etcd,
/// because Quorate charges more per key.
pub fn warn_if_over_quota(store: &Store, quota: i64) {
    let bytes = store.used_quota_bytes();
    if bytes >= quota {
        eprintln!(
            "warning: the store takes {bytes} bytes of the quota, so a member with a quota of \
             {quota} refuses writes. Start the members with --quota-backend-bytes={}",
            (2 * bytes).unsigned_abs().next_multiple_of(1 << 30)
        );
    }
}

/// Reads a snapshot file, and notes in its store how far the revision jumps.
pub fn read_backup(file: &Path, bump: Option<i64>, checks_hash: bool) -> Result<Backup, String> {
    let mut backup = File::open(file)
        .and_then(|file| backup::read(file, checks_hash))
        .map_err(|error| format!("cannot restore {}: {error}", file.display()))?;
    backup.store.cluster.bump = bump
        .or(backup.store.cluster.bump)
        .filter(|bump| !GUESSED_REVISION_BUMP_RANGE.contains(bump));
    Ok(backup)
}

pub fn restore(
    file: &Path,
    dir: &Path,
    bump: Option<i64>,
    checks_hash: bool,
) -> Result<(), String> {
    let mut names = dir.read_dir().into_iter().flatten().flatten();
    if names.any(|entry| {
        ![
            "lost+found",
            RESTORE_IN_PROGRESS_MARKER,
            COPY_DETECTION_FILE,
        ]
        .map(OsString::from)
        .contains(&entry.file_name())
    }) {
        return Err(format!(
            "{} is not empty. Move it away, or choose another directory",
            dir.display()
        ));
    }
    // This marker survives a crash, so that no member mistakes the data directory for a new one.
    let scratch = dir.join(RESTORE_IN_PROGRESS_MARKER);
    let unwritable = |error| format!("cannot write to {}: {error}", dir.display());
    directory::create_private_dir(&scratch)?;
    sync_dir(dir).map_err(unwritable)?;
    let steps = || {
        let backup = read_backup(file, bump, checks_hash)?;
        (backup.write_in_engine_format(&scratch.join(RESTORE_BACKUP_FILE)))
            .and_then(|()| {
                fs::rename(
                    scratch.join(RESTORE_BACKUP_FILE),
                    dir.join(RESTORE_BACKUP_FILE),
                )
            })
            .and_then(|()| sync_dir(dir))
            .map_err(unwritable)?;
        Ok::<_, String>(backup)
    };
    let result = steps();
    let removed = fs::remove_dir_all(&scratch);
    let backup = result?;
    removed.and_then(|()| sync_dir(dir)).map_err(unwritable)?;
    let store = &backup.store;
    let begin = match store.cluster.bump {
        Some(bump) => format!("revision {}", store.keys.revision + bump),
        None => "a revision that follows the clock at its first start".to_owned(),
    };
    println!(
        "{} has {}{}. The new cluster begins at {begin}. Start all its members with the same \
         --initial-cluster: without that flag, each one is a cluster of its own",
        dir.display(),
        describe_store(store),
        describe_auth(store)
    );
    warn_if_over_quota(store, DEFAULT_QUOTA_BYTES);
    Ok(())
}
