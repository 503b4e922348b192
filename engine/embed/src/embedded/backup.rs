//! Makes a backup of a state that no quorum has.

use quorate_config::meta_properties::FROM_QUORUM;
use quorate_format::{LoggedVoters, SavedState, StateBatch};
use quorate_raft::Offset;
use quorate_state::StateMachine;
use quorate_state::driver::Spec;
use quorate_storage::{Backup, DerivedState, Disk, FileDisk, ProducerLimits, StateSave};
use std::path::Path;
use std::{fs, io};

/// Writes `state` as a file for [`Config::restore_if_empty`](crate::Config::restore_if_empty). So a
/// new quorum can begin with the data of another system. It replaces `path` durably, or not at all.
///
/// # Errors
/// If the disk or the state's [`Save`](crate::Save) fails, or the state has none or is compacted.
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
    let save =
        save.ok_or_else(|| io::Error::other("the state has no snapshot. Propose its records"))?;
    let saved = SavedState {
        end: Offset(1),
        version: S::VERSION,
    };
    let mut log = DerivedState::new(ProducerLimits::default(), Offset(i64::MAX));
    log.machine = Some(
        Spec::of::<S>()
            .map_err(io::Error::other)?
            .logged(S::VERSION),
    );
    // It has no time, so that equal states give equal files.
    let begun = Backup::begin_with(
        &FileDisk,
        path,
        saved.end,
        FROM_QUORUM,
        LoggedVoters::default(),
        (log, Some(saved)),
        0,
    );
    let mut backup = begun.map_err(io::Error::other)?;
    let written =
        StateSave::new(saved, save).run(|piece| backup.add(&StateBatch::Piece(piece).encode()));
    written.map_err(io::Error::other)??;
    backup.finish(saved.end).map(drop).map_err(io::Error::other)
}
