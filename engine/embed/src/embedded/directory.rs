//! Prepares the data directory of an embedded node.

use super::recovery::{RecoveryOptions, recover};
use super::start_error::{StartError, StartErrorCause};
use quorate_config::ServerConfig;
use quorate_config::format::Meta;
use quorate_config::meta_properties::{DIVERGENCE_MARKER_FILE, write_durably};
use quorate_runtime::start::directory::format_if_empty;
use quorate_runtime::start::restore::{
    BackupWriter, RestoreSource, has_unconfirmed_restore, restore_from_source,
};
use quorate_state::driver::StateMachineSpec;
use quorate_storage::{derived_state_in_snapshot, open_backup};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The action to take at startup if the data directory has no log.
#[derive(Clone)]
pub(super) enum EmptyDirectoryAction {
    Refuse,
    Format,
    Restore(PathBuf),
    /// Restore tentatively, or format if another voter has a log.
    #[cfg_attr(not(feature = "internal"), expect(dead_code))]
    RestoreOnDemand(Arc<BackupWriter>),
}

pub(super) fn prepare_data_directory(
    config: &ServerConfig,
    if_empty: &EmptyDirectoryAction,
    recovers: Option<RecoveryOptions>,
    spec: &StateMachineSpec,
    next_offset: u64,
) -> Result<(), StartError> {
    let dir = &config.log_dir;
    if dir.join(DIVERGENCE_MARKER_FILE).symlink_metadata().is_ok() {
        let reason = fs::read_to_string(dir.join(DIVERGENCE_MARKER_FILE)).unwrap_or_default();
        let reason = match reason.trim() {
            "" => {
                "the state of this node differed from that of the quorum. See \
                 docs/state-machines.md"
            }
            reason => reason,
        };
        return Err(StartError::other(format!(
            "{} says: {reason}",
            dir.join(DIVERGENCE_MARKER_FILE).display()
        )));
    }
    let was_restoring = has_unconfirmed_restore(dir);
    let source = match if_empty {
        EmptyDirectoryAction::RestoreOnDemand(write) => Some(RestoreSource::OnDemand(write)),
        _ => None,
    };
    restore_from_source(config, source, Some(spec))?;
    if let Some(meta) = Meta::read(dir).map_err(StartError::other)? {
        return recovers.map_or(Ok(()), |options| recover(config, &meta, options));
    }
    let backup = match if_empty {
        EmptyDirectoryAction::Refuse if !was_restoring => {
            return Err(StartError {
                message: format!(
                    "{} has no log. If this node ran before, check that its volume is mounted. A \
                     new node needs Config::format_if_empty",
                    dir.display()
                ),
                cause: StartErrorCause::Unformatted(dir.clone()),
            });
        }
        _ if next_offset > 0 => {
            return Err(StartError::other(format!(
                "{} has no log, but next_offset of the state is {next_offset}. Mount the log's \
                 volume, or remove the state's own files",
                dir.display()
            )));
        }
        EmptyDirectoryAction::Restore(_) if !config.is_voter() => {
            return Err(StartError::other(
                "only the initial voters (Config::new) can restore a backup. A node that joins \
                 needs Config::format_if_empty",
            ));
        }
        EmptyDirectoryAction::Restore(path) => Some(path),
        _ => None,
    };
    if let Some(path) = backup {
        check_backup(path, spec).map_err(StartError::other)?;
    }
    Ok(format_if_empty(config, backup.map(PathBuf::as_path))?)
}

pub(super) fn write_divergence_marker(dir: &Path, reason: &str) {
    if let Err(error) = write_durably(dir, DIVERGENCE_MARKER_FILE, reason.as_bytes()) {
        tracing::error!(
            %error,
            "cannot write {DIVERGENCE_MARKER_FILE}. Do not start this node again"
        );
    }
}

/// Checks that a backup belongs to the state machine `spec`. The restore validates its batches.
fn check_backup(path: &Path, spec: &StateMachineSpec) -> Result<(), Box<dyn Error>> {
    let unusable = |cause: String| format!("cannot restore {}: {cause}", path.display());
    let info = open_backup(path)?;
    let log =
        derived_state_in_snapshot(path, info.id.offset)?.filter(|log| log.state_machine.is_some());
    let log = log.ok_or_else(|| unusable("it is not a backup of a state machine".to_owned()))?;
    Ok(StateMachineSpec::check_log_compatibility(Some(spec), &log).map_err(unusable)?)
}
