//! Prepares the data directory for a start with `--from BACKUP` or `--from-archive ARCHIVE`.
//!
//! The flag may stay in a unit file, so a node that has lost its disk must not replace a living
//! quorum with an old backup. The bootstrap protocol ensures that: a quorum begins only if all
//! listed voters have new directories with the same backup.
//!
//! Until then the restore is *tentative*, and a marker file says so. A tentative log has
//! acknowledged nothing, so discarding it is as safe as losing an empty disk. It is discarded when
//! the flag names another backup, or when a listed voter turns out to have a log. In the second
//! case the node starts empty, and joins that voter's quorum as an observer.
//!
//! A tentative log that meets an earlier restore of the same backup adopts that quorum's history
//! id, and waits for its leader. The id is no data. The next start asks the voters again, and
//! restores the backup afresh if none of them has a log any more.
//!
//! The backup from an archive is written only when a restore is due. So a node that has data, or
//! finds a voter with a log, starts even if the archive is unreachable or has pruned the moment.
//! A node that is reading the archive keeps asking the voters, and joins as soon as it finds one.

mod on_demand;

pub use on_demand::BackupWriter;

use super::directory;
use super::error::ServerError;
use super::other_quorum::find_bootstrapped_voter;
use super::security::security_error;
use crate::loops::raft_loop::LoopError;
use on_demand::ScratchDir;
use quorate_config::ServerConfig;
use quorate_config::format::{
    BackupSource, FormatError, Meta, is_written_by_restore, log_file_names,
};
use quorate_config::meta_properties::{FILE_NAME, FROM_QUORUM, sync_dir, write_durably};
use quorate_format::BatchHeader;
use quorate_raft::{DirectoryId, RestoreGapState};
use quorate_security::{load_node_client_security, remove_restore_markers};
use quorate_state::driver::StateMachineSpec;
use quorate_storage::{
    BackupError, FileDisk, SurvivingLog, derived_state_in_snapshot, inspect_snapshot, is_log_dir,
    lock_dir, open_backup, read_history,
};
use std::error::Error;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

/// The marker file. It holds the hash of a tentatively restored backup, or one of the words below.
const MARKER_FILE_NAME: &str = "quorate-restoring";
/// The log is being written or removed, so a crash may have left only a part of it. Further
/// lines identify the files to remove, so that a log which the operator moves back is kept.
const UNFINISHED_MARKER: &str = "unfinished";
/// The running node has met a voter with a log.
const ABANDONED_MARKER: &str = "abandoned";

/// The place from which a start gets its backup.
#[derive(Clone, Copy)]
pub enum RestoreSource<'a> {
    /// An existing backup file.
    File(&'a Path),
    /// A function that is called only if a restore is due.
    OnDemand(&'a Arc<BackupWriter>),
}

impl RestoreSource<'_> {
    /// Returns the flag that selects this kind of source, for messages.
    #[must_use]
    pub fn flag(self) -> &'static str {
        match self {
            Self::File(_) => "--from",
            Self::OnDemand(_) => "--from-archive",
        }
    }
}

/// Restores `source` if the directory has no data and no reachable voter has a log. Also cleans up
/// after an interrupted or abandoned restore, so each start must call this. `spec` is the node's
/// state machine, if it has one.
///
/// # Errors
/// Fails if a restore is due but the backup is unusable, or if the directory cannot be changed.
pub fn restore_from_source(
    config: &ServerConfig,
    source: Option<RestoreSource<'_>>,
    spec: Option<&StateMachineSpec>,
) -> Result<(), ServerError> {
    let dir = &config.log_dir;
    if source.is_none() && !has_unconfirmed_restore(dir) || is_log_dir(dir) {
        return Ok(());
    }
    directory::refuse_etcd_data(dir)?;
    directory::create(dir)?;
    let lock = lock_dir(dir)?;
    let scratch = ScratchDir::cleared(dir);
    let meta = Meta::read(dir).map_err(FormatError::from)?;
    let cannot_write = |source| FormatError::Io {
        operation: "prepare the restore in",
        path: dir.clone(),
        source,
    };
    let marker = match fs::read(dir.join(MARKER_FILE_NAME)) {
        Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        // The marker of a finished restore has no meaning.
        Err(_) if meta.is_some() && may_have_log_data(config, meta.as_ref(), Some("")) => None,
        Err(source) => {
            return Err(ServerError::Format(FormatError::Io {
                operation: "read",
                path: dir.join(MARKER_FILE_NAME),
                source,
            }));
        }
    };
    let marker = marker.as_deref();
    if may_have_log_data(config, meta.as_ref(), marker) {
        if let Some(source) = source {
            let flag = source.flag();
            tracing::info!("the data directory already has data, so the node ignores {flag}");
        }
        return Ok(remove_file(dir, MARKER_FILE_NAME).map_err(cannot_write)?);
    }
    let is_complete =
        meta.is_some() && marker.is_some_and(|state| !state.starts_with(UNFINISHED_MARKER));
    let mut joins = marker == Some(ABANDONED_MARKER) || has_running_quorum(config)?;
    let backup = match source.filter(|_| !joins) {
        None => None,
        Some(RestoreSource::File(path)) => Some(path.to_owned()),
        Some(RestoreSource::OnDemand(write)) => {
            let written = scratch.write_backup_unless(write, || has_running_quorum(config))?;
            joins = written.is_none();
            written
        }
    };
    let Some(backup) = &backup else {
        if marker.is_some() && (joins || !is_complete) {
            discard_log_and_identity(config).map_err(cannot_write)?;
            remove_file(dir, MARKER_FILE_NAME).map_err(cannot_write)?;
        }
        return Ok(());
    };
    let may_stay = is_complete && !has_seen_established_quorum(config);
    match check_backup(backup, spec, is_complete) {
        Ok(hash) if may_stay && marker == hash.as_deref() => return Ok(()),
        Ok(_) => {}
        Err(_) if is_complete && !backup.exists() => return Ok(()),
        Err(cause) => return Err(unusable_backup_error(backup, &*cause)),
    }
    discard_log_and_identity(config).map_err(cannot_write)?;
    drop(lock);
    tracing::info!(
        "restoring {}. The quorum begins when all listed voters have restored the same backup",
        backup.display()
    );
    let mut hash = BackupHash::default();
    let from = BackupSource {
        path: backup,
        progress: &mut |batch| hash.add(&batch),
    };
    directory::format_from_source(config, Some(from)).map_err(|error| match error {
        ServerError::Format(FormatError::Backup(cause @ BackupError::Damaged { .. })) => {
            unusable_backup_error(backup, &cause)
        }
        other => other,
    })?;
    Ok(write_durably(dir, MARKER_FILE_NAME, hash.finish().as_bytes()).map_err(cannot_write)?)
}

/// Returns whether the node in `dir` was started with a tentative restore.
#[must_use]
pub fn has_unconfirmed_restore(dir: &Path) -> bool {
    dir.join(MARKER_FILE_NAME).exists()
}

/// Returns whether `error` means that the tentative restore in `dir` has met a voter with a log.
#[must_use]
pub fn has_met_existing_quorum(dir: &Path, error: &ServerError) -> bool {
    matches!(error, ServerError::Loop(LoopError::WrongCluster { cluster_id, .. })
        if cluster_id == FROM_QUORUM && has_unconfirmed_restore(dir))
}

/// Returns whether the next start discards the tentative restore in `dir`.
#[must_use]
pub fn is_restore_abandoned(dir: &Path) -> bool {
    fs::read(dir.join(MARKER_FILE_NAME)).is_ok_and(|text| text == ABANDONED_MARKER.as_bytes())
}

/// Makes the next start discard the tentative restore in `dir`.
///
/// # Errors
/// Fails if the marker cannot be written.
pub fn mark_restore_abandoned(dir: &Path) -> io::Result<()> {
    tracing::warn!(
        "another voter still has a log, so this node discards the restored backup and joins as an \
         observer. That log may be newer than the backup, so keep it. See docs/backup.md"
    );
    write_durably(dir, MARKER_FILE_NAME, ABANDONED_MARKER.as_bytes())
}

/// Returns whether the directory may hold more than an empty log or a tentative restore. Unreadable
/// files count as data, and the rest of the start reports them.
fn may_have_log_data(config: &ServerConfig, meta: Option<&Meta>, marker: Option<&str>) -> bool {
    let log = config.topic_dir();
    let Some(meta) = meta else {
        let is_leftover =
            |name: &String| marker.is_some_and(|text| is_leftover_file(&log, name, text));
        return !log_file_names(config).is_ok_and(|names| names.iter().all(is_leftover));
    };
    let Ok(stored) = read_history(&FileDisk, &log) else {
        return true;
    };
    let is_at_origin = || {
        SurvivingLog::read(&log, DirectoryId(meta.directory_id))
            .is_ok_and(|found| found.summary.last_epoch <= stored.restore_epoch)
    };
    let was_restored_by_hand = stored.history_id.restore_origin_id != 0 && marker.is_none();
    meta.known_cluster_id().is_some()
        || meta.node_id != config.node_id
        || stored.history_id.id != 0 && !(stored.awaits_quorum_admission && marker.is_some())
        || was_restored_by_hand
        || stored.restore_gap == RestoreGapState::Settled && !is_at_origin()
}

/// Returns whether a tentative restore has met an established quorum, so that it can begin none.
fn has_seen_established_quorum(config: &ServerConfig) -> bool {
    read_history(&FileDisk, &config.topic_dir())
        .is_ok_and(|stored| stored.has_seen_existing_quorum || stored.history_id.id != 0)
}

/// Returns whether an interrupted restore or removal has left the file `name` in `log`.
fn is_leftover_file(log: &Path, name: &str, marker: &str) -> bool {
    let is_listed = |identity: String| marker.lines().any(|line| line == identity);
    marker.starts_with(UNFINISHED_MARKER)
        && (is_written_by_restore(name) || file_fingerprint(log, name).is_ok_and(is_listed))
}

/// Describes a file in one line that differs for another file of the same name.
fn file_fingerprint(log: &Path, name: &str) -> io::Result<String> {
    let file = fs::symlink_metadata(log.join(name))?;
    Ok(format!("{name:?} {} {}", file.ino(), file.mtime()))
}

fn has_running_quorum(config: &ServerConfig) -> Result<bool, ServerError> {
    let security = load_node_client_security(&config.security).map_err(security_error(config))?;
    let voter = find_bootstrapped_voter(config, &security);
    if let Some(id) = voter {
        tracing::warn!(
            "node {id} still has a log, so this node does not restore the backup and joins as an \
             observer. That log may be newer than the backup, so keep it. See docs/backup.md"
        );
    }
    Ok(voter.is_some())
}

/// A hash of a backup's content, computed from the checksums that its batches have anyway.
#[derive(Default)]
struct BackupHash(DefaultHasher);

impl BackupHash {
    fn add(&mut self, batch: &BatchHeader) {
        (batch.base_offset.0, batch.epoch.0, batch.crc).hash(&mut self.0);
    }

    fn finish(&self) -> String {
        format!("{:016x}", self.0.finish())
    }
}

/// Checks that a backup is complete and fits `spec`. With `reads_all`, also validates its batches
/// and returns their hash. A first restore leaves that to its copy, so that it reads the file once.
fn check_backup(
    path: &Path,
    spec: Option<&StateMachineSpec>,
    reads_all: bool,
) -> Result<Option<String>, Box<dyn Error>> {
    File::open(path)?;
    let info = open_backup(path)?;
    if let Some(state) = derived_state_in_snapshot(path, info.id.offset)? {
        StateMachineSpec::check_log_compatibility(spec, &state)?;
    }
    if !reads_all {
        return Ok(None);
    }
    let mut hash = BackupHash::default();
    inspect_snapshot(path, &mut |batch| hash.add(&batch))?;
    Ok(Some(hash.finish()))
}

fn unusable_backup_error(backup: &Path, cause: &dyn Error) -> ServerError {
    let source = io::Error::other(format!(
        "{cause}. The data directory is empty, and no other voter with a log responds. Correct \
         --from, or remove it if this node should join an existing quorum"
    ));
    ServerError::Format(FormatError::Io {
        operation: "restore",
        path: backup.to_owned(),
        source,
    })
}

/// Removes the log and the identity of a directory without data. The operator's files stay.
fn discard_log_and_identity(config: &ServerConfig) -> io::Result<()> {
    let dir = &config.log_dir;
    let log = config.topic_dir();
    let names = log_file_names(config).map_err(io::Error::other)?;
    let mut lines = vec![UNFINISHED_MARKER.to_owned()];
    for name in &names {
        lines.push(file_fingerprint(&log, name)?);
    }
    write_durably(dir, MARKER_FILE_NAME, lines.join("\n").as_bytes())?;
    remove_file(dir, FILE_NAME)?;
    for name in &names {
        remove_file(&log, name)?;
    }
    remove_restore_markers(dir)?;
    sync_dir(dir)
}

fn remove_file(dir: &Path, name: &str) -> io::Result<()> {
    match fs::remove_file(dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_dir(dir)),
    }
}
