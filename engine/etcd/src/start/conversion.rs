//! Prepares a data directory that etcd's tools have restored or wiped, before the engine opens it.
//!
//! Data is moved aside instead of deleted, and every step can be repeated after a crash. A
//! directory created by `etcdutl snapshot restore` goes through these states:
//!
//! 1. It contains etcdutl's `member` directory.
//! 2. It also contains the initial cluster settings, and then a backup in the engine's format.
//! 3. `member` has been moved aside. The first start continues as after `quorate-etcd restore`.

use super::directory::{
    self, COPY_DETECTION_FILE, FirstFlags, INITIAL_MEMBERS_FILE, RESTORE_BACKUP_FILE,
    RESTORE_IN_PROGRESS_MARKER, STORED_FLAGS_FILE, sync_dir,
};
use super::flat_layout;
use super::layout::{
    self, ENGINE_LOG_DIR, ENGINE_META_FILE, ETCD_DATABASE_PATH, MEMBER_DIR, MemberDirKind,
};
use super::wal::{self, InitialCluster};
use crate::state::backup::{self, Backup};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

const SCRATCH_DIR: &str = "conversion.unfinished";

/// The startup information found in a data directory.
pub struct StartupInfo {
    /// The stored cluster settings. On a first start, they exist only if the directory was restored
    /// by etcdutl.
    pub stored_flags: Option<FirstFlags>,
    pub is_first_start: bool,
}

/// Converts or resets the data directory if etcd's tools have restored or wiped it, and reads its
/// stored settings. `wal_dir` is the value of `--wal-dir`.
pub fn prepare_data_dir(dir: &Path, wal_dir: Option<&Path>) -> Result<StartupInfo, String> {
    layout::check_member_dir_nesting(dir)?;
    layout::check_readable(dir)?;
    if has_only_etcd_v2_data(dir, wal_dir)? {
        return Err(refusal_message(dir, "it uses the etcd 2 directory layout"));
    }
    if dir.join(RESTORE_IN_PROGRESS_MARKER).exists() {
        return Err(format!(
            "`quorate-etcd restore` has not finished in {}. Wait for it, or empty the directory \
             and run it again",
            dir.display()
        ));
    }
    if flat_layout::has_unfinished_move(dir) {
        let _locks = lock_data_dir(dir)?;
        flat_layout::finish_move(dir)?;
    }
    if layout::detect_member_dir_kind(dir)? == MemberDirKind::Quorate {
        layout::check_no_etcd_database(dir)?;
    }
    if layout::detect_member_dir_kind(dir)? == MemberDirKind::Etcd || flat_layout::is_flat(dir)? {
        convert_data_dir(dir, wal_dir)?;
    }
    let files = layout::engine_dir(dir);
    move_partial_log_aside(dir, &files)?;
    let (stored_flags, is_first_start) = match directory::read_stored_flags(&files)? {
        None => (
            directory::read_flags_file(&dir.join(INITIAL_MEMBERS_FILE))?,
            true,
        ),
        stored => (stored, false),
    };
    let is_converted = is_first_start && stored_flags.as_ref().is_some_and(|flags| !flags.joins);
    if is_converted
        && !dir.join(RESTORE_BACKUP_FILE).exists()
        && !files.join(ENGINE_META_FILE).exists()
    {
        return Err(format!(
            "{} has {INITIAL_MEMBERS_FILE}, but {RESTORE_BACKUP_FILE} is missing. Restore into an \
             empty directory again",
            dir.display()
        ));
    }
    Ok(StartupInfo {
        stored_flags,
        is_first_start,
    })
}

/// Brings a directory that etcdutl has restored, or one in the flat layout, into the form that the
/// engine opens. It inspects the directory under the lock, because another process may have been
/// faster.
fn convert_data_dir(dir: &Path, wal_dir: Option<&Path>) -> Result<(), String> {
    let _locks = lock_data_dir(dir)?;
    let restored = match layout::detect_member_dir_kind(dir)? {
        MemberDirKind::Etcd => Some(read_etcdutl_restore(dir, wal_dir)?),
        _ => None,
    };
    if flat_layout::is_wiped(dir)? {
        move_data_files_aside(dir)?;
    }
    if let Some((initial_members, backup)) = restored {
        convert_restored_dir(dir, &initial_members, &backup)?;
    }
    if flat_layout::is_flat(dir)? {
        flat_layout::move_into_member_dir(dir)?;
    }
    Ok(())
}

/// Returns whether the only data in `dir` is that of etcd 2, which has no `member` directory.
fn has_only_etcd_v2_data(dir: &Path, wal_dir: Option<&Path>) -> Result<bool, String> {
    let is_in_use = layout::detect_member_dir_kind(dir)? != MemberDirKind::Nobody
        || layout::has_data(dir)
        || [
            RESTORE_BACKUP_FILE,
            INITIAL_MEMBERS_FILE,
            COPY_DETECTION_FILE,
        ]
        .iter()
        .any(|name| dir.join(name).exists());
    if is_in_use {
        return Ok(false);
    }
    let has_files = |kind: &str| {
        let path = dir.join(kind);
        if !path.is_dir() {
            return Ok(false);
        }
        let entries = path
            .read_dir()
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        Ok::<_, String>(
            entries
                .flatten()
                .any(|entry| entry.path().extension().is_some_and(|end| end == kind)),
        )
    };
    let is_wal_of_flag = !dir.join("snap").exists()
        && wal_dir
            .is_some_and(|flag| flag.canonicalize().ok() == dir.join("wal").canonicalize().ok());
    Ok(has_files("snap")? || !is_wal_of_flag && has_files("wal")?)
}

/// Moves aside a partial log left by a crash while restoring a backup, so that the restore can
/// start over.
fn move_partial_log_aside(dir: &Path, files: &Path) -> Result<(), String> {
    let has = |name: &str| files.join(name).exists();
    let is_unfinished = || {
        dir.join(RESTORE_BACKUP_FILE).exists()
            && has(ENGINE_LOG_DIR)
            && !has(ENGINE_META_FILE)
            && !has(STORED_FLAGS_FILE)
    };
    if !is_unfinished() {
        return Ok(());
    }
    let _locks = lock_data_dir(dir)?;
    if is_unfinished() {
        let aside = move_aside(files, "unfinished", &[ENGINE_LOG_DIR.into()]);
        let aside = aside.map_err(|error| format!("cannot clear {}: {error}", dir.display()))?;
        tracing::warn!(
            "the first start was interrupted, so initialization starts over. Remove {} once the \
             cluster is serving requests",
            aside.display()
        );
    }
    Ok(())
}

fn refusal_message(dir: &Path, cause: &str) -> String {
    format!(
        "{} is a data directory of etcd, and stays untouched because {cause}. Start etcd on it, \
         and run `quorate-etcd import` or `etcdctl snapshot save`. Then restore that file into an \
         empty directory on each member. See \"Move in\" in docs/etcd-migration.md",
        dir.display()
    )
}

/// Locks the data directory against a concurrent conversion, a running member and a running etcd,
/// without creating any file.
pub fn lock_data_dir(dir: &Path) -> Result<Vec<File>, String> {
    let mut locks = Vec::new();
    for path in [
        dir.to_owned(),
        dir.join(".lock"),
        layout::engine_dir(dir).join(".lock"),
        dir.join(ETCD_DATABASE_PATH),
    ] {
        if !path.is_file() && path != dir {
            continue;
        }
        let cannot = |error: io::Error| format!("cannot lock {}: {error}", path.display());
        // On NFS, an exclusive lock requires the file to be open for writing.
        let file = File::options().read(true).write(true).open(&path);
        let file = file.or_else(|_| File::open(&path)).map_err(cannot)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => {
                return Err(format!(
                    "another process uses {}, and has locked {}. Stop it first",
                    dir.display(),
                    path.display()
                ));
            }
            Err(error) if path != dir => return Err(cannot(error.into())),
            _ => locks.push(file),
        }
    }
    Ok(locks)
}

/// Reads the cluster settings and the store from a `member` directory restored by etcdutl, without
/// modifying it.
fn read_etcdutl_restore(
    dir: &Path,
    wal_dir: Option<&Path>,
) -> Result<(FirstFlags, Backup), String> {
    let inner = dir.join("member/wal");
    let wal_dir = wal_dir.filter(|_| !inner.exists()).unwrap_or(&inner);
    let cluster =
        wal::read_initial_cluster(wal_dir).map_err(|cause| refusal_message(dir, &cause))?;
    let path = dir.join(ETCD_DATABASE_PATH);
    let unreadable = |error| format!("cannot restore {}: {error}", path.display());
    let open = || File::open(&path);
    let index = (open().and_then(backup::read_consistent_index)).map_err(unreadable)?;
    if index != Some(cluster.members.len() as u64) {
        return Err(refusal_message(
            dir,
            "its database does not belong to its WAL",
        ));
    }
    let is_begun = dir.join(INITIAL_MEMBERS_FILE).exists();
    let own = [STORED_FLAGS_FILE, ENGINE_META_FILE, RESTORE_BACKUP_FILE].into_iter();
    let mut own =
        own.filter(|name| dir.join(name).exists() && !(*name == RESTORE_BACKUP_FILE && is_begun));
    if let Some(name) = own.next()
        && !flat_layout::is_wiped(dir)?
    {
        return Err(format!(
            "{} contains both a `member` directory from etcdutl and {name} from quorate-etcd. Move \
             `member` into an empty directory, or remove it",
            dir.display()
        ));
    }
    let mut backup = (open().and_then(|file| backup::read(file, false))).map_err(unreadable)?;
    // Releases of etcdutl store different terms, but all initial voters need identical bytes.
    (backup.store.cluster.id, backup.store.cluster.earlier_terms) = (cluster.cluster_id, 0);
    Ok((flags_from_initial_cluster(&cluster), backup))
}

fn flags_from_initial_cluster(cluster: &InitialCluster) -> FirstFlags {
    let own = (cluster.members.iter()).find(|one| one.id == cluster.own_id);
    let listed = (cluster.members.iter()).map(|one| format!("{}={}", one.name, one.peer_urls[0]));
    FirstFlags {
        name: own.expect("the WAL has its member").name.clone(),
        cluster: listed.collect::<Vec<_>>().join(","),
        ..FirstFlags::default()
    }
}

fn convert_restored_dir(
    dir: &Path,
    initial_members: &FirstFlags,
    backup: &Backup,
) -> Result<(), String> {
    directory::write_initial_members(dir, initial_members)?;
    let steps = || {
        // A crash leaves a large partial file, which the next start removes with this directory.
        let scratch = dir.join(SCRATCH_DIR);
        if scratch.exists() {
            fs::remove_dir_all(&scratch)?;
        }
        fs::create_dir(&scratch)?;
        backup.write_in_engine_format(&scratch.join(RESTORE_BACKUP_FILE))?;
        fs::rename(
            scratch.join(RESTORE_BACKUP_FILE),
            dir.join(RESTORE_BACKUP_FILE),
        )?;
        fs::remove_dir(scratch)?;
        move_aside(dir, "etcdutl", &[MEMBER_DIR.into()])
    };
    let aside = steps().map_err(|error| format!("cannot convert {}: {error}", dir.display()))?;
    tracing::info!(
        keys = backup.store.keys.live_key_count(),
        revision = backup.store.keys.revision,
        members = initial_members.cluster,
        "converted the directory that etcdutl restored. Remove the original in {} once the cluster \
         is serving requests",
        aside.display()
    );
    Ok(())
}

/// Moves the data of a stopped member aside, so that its next start joins with `flags`.
pub fn reset_data_dir_for_rejoin(dir: &Path, flags: &FirstFlags) -> Result<(), String> {
    let _locks = lock_data_dir(dir)?;
    directory::write_initial_members(dir, flags)?;
    let names = Vec::from_iter(dir.join(MEMBER_DIR).exists().then(|| MEMBER_DIR.into()));
    let aside = move_aside(dir, "wiped", &names)
        .map_err(|error| format!("cannot clear {}: {error}", dir.display()))?;
    tracing::warn!(
        "this member is joining its cluster with an empty directory. Its old data is in {}. Keep \
         that directory until you know that the cluster has all of its keys",
        aside.display()
    );
    Ok(())
}

/// Moves the files of the flat layout into a `wiped-N` subdirectory. Unrelated files stay, because
/// the data directory may be the root of a volume.
fn move_data_files_aside(dir: &Path) -> Result<(), String> {
    let steps = || {
        let mut names = Vec::from_iter(
            dir.join(INITIAL_MEMBERS_FILE)
                .exists()
                .then(|| INITIAL_MEMBERS_FILE.into()),
        );
        names.extend(flat_layout::list_data_files(dir)?);
        move_aside(dir, "wiped", &names)
    };
    let aside = steps().map_err(|error| format!("cannot clear {}: {error}", dir.display()))?;
    tracing::warn!(
        "the `member` directory was removed or replaced, so the data next to it is not used. That \
         data was moved to {}. Keep that directory until you know that you need none of its keys",
        aside.display()
    );
    Ok(())
}

/// Moves the named files into the first `LABEL-N` subdirectory where no name collides, and returns
/// its path.
fn move_aside(dir: &Path, label: &str, names: &[OsString]) -> io::Result<PathBuf> {
    let mut folders = (1..).map(|number| dir.join(format!("{label}-{number}")));
    let aside = folders.find(|folder| names.iter().all(|name| !folder.join(name).exists()));
    let aside = aside.expect("the numbers have no end");
    fs::create_dir_all(&aside)?;
    sync_dir(dir)?;
    layout::rename_durably(dir, &aside, names)?;
    Ok(aside)
}
