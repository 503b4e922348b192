//! The writer's in-memory copy of the leader epoch checkpoint.

use quorate_raft::{Epoch, EpochStart, Offset, epochs_from};

#[derive(Debug)]
pub(super) struct Epochs {
    epoch_starts: Vec<EpochStart>,
    /// Whether the checkpoint on disk still lists removed epochs. It must be rewritten before the
    /// next batch, or recovery could mistake that batch's epoch for corruption.
    is_checkpoint_stale: bool,
}

impl Epochs {
    /// Creates the list from entries that are already on disk.
    pub(super) fn from_stored(epoch_starts: Vec<EpochStart>) -> Self {
        assert!(
            epoch_starts.is_sorted_by(|one, next| one.epoch < next.epoch),
            "{epoch_starts:?}"
        );
        Self {
            epoch_starts,
            is_checkpoint_stale: false,
        }
    }

    pub(super) fn to_vec(&self) -> Vec<EpochStart> {
        self.epoch_starts.clone()
    }

    pub(super) fn is_checkpoint_stale(&self) -> bool {
        self.is_checkpoint_stale
    }

    pub(super) fn last(&self) -> Option<Epoch> {
        self.epoch_starts.last().map(|last| last.epoch)
    }

    /// Returns whether the last recorded leader epoch is at least `epoch`.
    pub(super) fn has_reached_epoch(&self, epoch: Epoch) -> bool {
        self.last() >= Some(epoch)
    }

    /// Returns the epoch of the record before `end`.
    pub(super) fn epoch_before_offset(&self, end: Offset) -> Option<Epoch> {
        Some(
            self.epoch_starts
                .iter()
                .rfind(|one| one.start_offset < end)?
                .epoch,
        )
    }

    pub(super) fn truncate(&mut self, end: Offset) {
        let known = self.epoch_starts.len();
        self.epoch_starts.retain(|one| one.start_offset < end);
        self.is_checkpoint_stale |= self.epoch_starts.len() < known;
    }

    /// Keeps only the epochs of the records in `start..end`. The checkpoint file needs no rewrite,
    /// because recovery ignores its obsolete entries.
    pub(super) fn retain_offset_range(&mut self, start: Offset, end: Offset) {
        self.epoch_starts = epochs_from(&self.epoch_starts, start, end);
    }
}
