//! Creates a backup file directly from a state machine, without a quorum.

use quorate_config::meta_properties::FROM_QUORUM;
use quorate_format::{LoggedVoters, StateImageMetadata, StateMachineBatch};
use quorate_raft::Offset;
use quorate_state::StateMachine;
use quorate_state::driver::StateMachineSpec;
use quorate_storage::{Backup, DerivedState, Disk, FileDisk, PendingStateSave, ProducerLimits};
use std::path::Path;
use std::{fs, io};

/// Writes `state` to a backup file for
/// [`Config::restore_if_empty`](crate::Config::restore_if_empty), so that a new quorum can start
/// with data from another system. Replaces `path` atomically and durably.
///
/// # Errors
/// Fails if the disk or the [`Save`](crate::Save) callback fails, or if the state machine is
/// compacted or has no snapshot.
pub fn write_backup<S: StateMachine>(state: &S, path: impl AsRef<Path>) -> io::Result<()> {
    let dir = std::path::absolute(&path)?.with_file_name(".");
    // Two calls for one path must not share an unfinished file.
    let scratch = tempfile::tempdir_in(&dir)?;
    write_file(state, &scratch.path().join("backup"))?;
    fs::rename(scratch.path().join("backup"), path)?;
    FileDisk.sync_dir(&dir)
}

fn write_file<S: StateMachine>(state: &S, path: &Path) -> io::Result<()> {
    let save = state.snapshot().filter(|_| !S::COMPACTED);
    let save = save.ok_or_else(|| {
        io::Error::other(
            "cannot write a backup, because the state machine is COMPACTED or has no snapshot. \
             Propose its records to the new quorum instead",
        )
    })?;
    let saved = StateImageMetadata {
        applied_end_offset: Offset(1),
        version: S::VERSION,
    };
    let mut log = DerivedState::new(ProducerLimits::default(), Offset(i64::MAX));
    log.state_machine = Some(
        StateMachineSpec::for_state_machine::<S>()
            .map_err(io::Error::other)?
            .to_descriptor_record(S::VERSION),
    );
    // A zero timestamp makes equal states produce identical files.
    let begun = Backup::begin_with_state(
        &FileDisk,
        path,
        saved.applied_end_offset,
        FROM_QUORUM,
        LoggedVoters::default(),
        (log, Some(saved)),
        0,
        0,
    );
    let mut backup = begun.map_err(io::Error::other)?;
    let written = PendingStateSave::new(saved, save)
        .serialize_in_chunks(|piece| backup.add(&StateMachineBatch::Piece(piece).encode()));
    written.map_err(io::Error::other)??;
    backup
        .finish(saved.applied_end_offset)
        .map(drop)
        .map_err(io::Error::other)
}
