//! Replays a backup file into a state machine, without a quorum.

use crate::applier::apply_batch;
use crate::machine::{Snapshot, StateMachine};
use quorate_format::{BatchHeader, Decompressor, StateMachineBatch};
use quorate_storage::{
    FileDisk, SnapshotInfo, StateReader, open_snapshot, read_state_machine_image,
};
use std::io;
use std::path::Path;

/// Loads the backup at `path` into a new `state`. Stops early as soon as `is_done` accepts the
/// state, which it sees after the saved state and after each batch.
///
/// # Errors
/// Fails if the file is damaged, or the state machine fails.
pub fn replay_backup<S: StateMachine>(
    state: &mut S,
    path: &Path,
    is_done: impl FnMut(&S) -> bool,
) -> io::Result<()> {
    let info = open_snapshot(&FileDisk, path).map_err(io::Error::other)?;
    let replay = |reader: &mut StateReader<'_>| replay_batches(state, &info, reader, is_done);
    read_state_machine_image(&FileDisk, path, &info, &mut || (), replay)
        .map_err(io::Error::other)?
}

fn replay_batches<S: StateMachine>(
    state: &mut S,
    info: &SnapshotInfo,
    reader: &mut StateReader<'_>,
    mut is_done: impl FnMut(&S) -> bool,
) -> io::Result<()> {
    let applied_end = info.state.map(|image| image.applied_end_offset);
    if let Some(image) = info.state {
        if image.version > S::VERSION {
            let text = "the state was saved by a later release. Use that release";
            return Err(io::Error::other(text));
        }
        state.restore(&mut Snapshot {
            end: image.applied_end_offset.0.cast_unsigned(),
            version: image.version,
            reader,
        })?;
    }
    let mut decompressor = Decompressor::new();
    while !is_done(state)
        && let Some(batch) = reader.next_batch()?
    {
        let header = BatchHeader::parse(batch).map_err(io::Error::other)?;
        match StateMachineBatch::decode(batch) {
            Some(StateMachineBatch::Restore(at)) => {
                state.on_backup_restored(at.0.cast_unsigned())?
            }
            None if Some(header.end_offset()) > applied_end => {
                apply_batch(state, &mut decompressor, &header, batch)?;
            }
            _ => {}
        }
    }
    Ok(())
}
