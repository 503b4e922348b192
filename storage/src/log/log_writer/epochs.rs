//! The writer's in-memory copy of the leader epoch checkpoint.

use quorate_raft::{Epoch, EpochStart, Offset, epochs_from};

#[derive(Debug)]
pub(super) struct Epochs {
    starts: Vec<EpochStart>,
    /// Whether the checkpoint on disk still lists removed epochs. It must be rewritten before the
    /// next batch, or recovery could mistake that batch's epoch for corruption.
    is_stale: bool,
}

impl Epochs {
    /// Creates the list from entries that are already on disk.
    pub(super) fn from_stored(starts: Vec<EpochStart>) -> Self {
        assert!(
            starts.is_sorted_by(|one, next| one.epoch < next.epoch),
            "{starts:?}"
        );
        Self {
            starts,
            is_stale: false,
        }
    }

    pub(super) fn to_vec(&self) -> Vec<EpochStart> {
        self.starts.clone()
    }

    pub(super) fn is_stale(&self) -> bool {
        self.is_stale
    }

    pub(super) fn last(&self) -> Option<Epoch> {
        self.starts.last().map(|last| last.epoch)
    }

    /// Returns whether the last recorded leader epoch is at least `epoch`.
    pub(super) fn has_reached(&self, epoch: Epoch) -> bool {
        self.last() >= Some(epoch)
    }

    /// Returns the epoch of the record before `end`.
    pub(super) fn before(&self, end: Offset) -> Option<Epoch> {
        Some(
            self.starts
                .iter()
                .rfind(|one| one.start_offset < end)?
                .epoch,
        )
    }

    pub(super) fn truncate(&mut self, end: Offset) {
        let known = self.starts.len();
        self.starts.retain(|one| one.start_offset < end);
        self.is_stale |= self.starts.len() < known;
    }

    /// Keeps only the epochs of the records in `start..end`.
    pub(super) fn trim(&mut self, start: Offset, end: Offset, must_rewrite: bool) {
        self.starts = epochs_from(&self.starts, start, end);
        self.is_stale |= must_rewrite;
    }
}
