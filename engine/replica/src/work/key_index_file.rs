//! The blocking steps of saving and loading the key index, which run on a worker thread.

use crate::key_index::KeyIndex;
use crate::key_index::saved::IndexDecoder;
use quorate_storage::{
    Disk, FingerprintReads, KeyIndexFile, KeyIndexFileError, KeyIndexFileWriter, KeyIndexScope,
};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// A step on the key index file.
#[derive(Debug)]
pub(crate) enum KeyIndexFileStep {
    Append(KeyIndexFileWriter, Vec<u8>),
    Finish(KeyIndexFileWriter, KeyIndexScope, FingerprintReads),
    /// Remove the file of a save that was abandoned.
    Discard,
    /// Load the index. Only an injected bug omits the reads.
    Load(KeyIndexFile, Option<FingerprintReads>),
    Remove,
}

/// The result of a [`KeyIndexFileStep`].
pub(crate) enum KeyIndexFileOutcome {
    Appended(KeyIndexFileWriter),
    Saved(KeyIndexFile),
    NotSaved(KeyIndexFileError),
    Loaded(Result<Box<KeyIndex>, KeyIndexFileError>),
    Removed,
}

/// The place in which a worker leaves the outcome of a step for the replica.
#[derive(Clone, Default)]
pub(crate) struct OutcomeSlot(Arc<Mutex<Option<KeyIndexFileOutcome>>>);

impl OutcomeSlot {
    /// Stores `outcome`, and returns the previous content.
    pub(crate) fn replace(
        &self,
        outcome: Option<KeyIndexFileOutcome>,
    ) -> Option<KeyIndexFileOutcome> {
        let mut content = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut content, outcome)
    }
}

pub(crate) struct KeyIndexFileTask {
    pub dir: PathBuf,
    pub step: KeyIndexFileStep,
    pub outcome: OutcomeSlot,
}

impl fmt::Debug for KeyIndexFileTask {
    /// Leaves out the step, which can hold the hash secret and parts of keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyIndexFileTask").finish_non_exhaustive()
    }
}

impl KeyIndexFileTask {
    pub(super) fn run<D: Disk>(self, disk: &D) {
        let dir = &self.dir;
        let saved = |result: Result<KeyIndexFileOutcome, KeyIndexFileError>| {
            result.unwrap_or_else(|error| {
                // The next save or the next start removes the file if this fails too.
                let _ = KeyIndexFileWriter::discard(disk, dir);
                KeyIndexFileOutcome::NotSaved(error)
            })
        };
        let outcome = match self.step {
            KeyIndexFileStep::Append(mut writer, chunk) => {
                let appended = writer.append(disk, &chunk);
                saved(appended.map(|()| KeyIndexFileOutcome::Appended(writer)))
            }
            KeyIndexFileStep::Finish(writer, scope, reads) => {
                let file = writer.finish(disk, scope, &reads);
                saved(file.map(KeyIndexFileOutcome::Saved))
            }
            KeyIndexFileStep::Load(file, reads) => {
                KeyIndexFileOutcome::Loaded(load(disk, dir, &file, reads.as_ref()))
            }
            // A file that stays behind only takes space, because each load checks it.
            KeyIndexFileStep::Discard => {
                let _ = KeyIndexFileWriter::discard(disk, dir);
                KeyIndexFileOutcome::Removed
            }
            KeyIndexFileStep::Remove => {
                let _ = KeyIndexFile::remove(disk, dir);
                KeyIndexFileOutcome::Removed
            }
        };
        self.outcome.replace(Some(outcome));
    }
}

fn load<D: Disk>(
    disk: &D,
    dir: &Path,
    file: &KeyIndexFile,
    reads: Option<&FingerprintReads>,
) -> Result<Box<KeyIndex>, KeyIndexFileError> {
    if let Some(reads) = reads {
        file.check_log(disk, reads)?;
    }
    let mut decoder = IndexDecoder::new(file.scope.replay_offset, file.scope.end_offset);
    file.read_chunks(disk, dir, |chunk| decoder.add_chunk(chunk))?;
    let index = decoder.finish().ok_or(KeyIndexFileError::Damaged)?;
    Ok(Box::new(index))
}
