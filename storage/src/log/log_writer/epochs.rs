//! Where each epoch begins, as the checkpoint on the disk says it.

use quorate_raft::{Epoch, EpochStart, Offset, epochs_from};

#[derive(Debug)]
pub(super) struct Epochs {
    starts: Vec<EpochStart>,
    /// The checkpoint on disk has epochs that were cut off. It is to be written before any batch:
    /// after a crash, a batch at an offset where another epoch began would look corrupt.
    is_stale: bool,
}

impl Epochs {
    /// The checkpoint has these.
    pub(super) fn stored(starts: Vec<EpochStart>) -> Self {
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

    /// Whether the checkpoint says where `epoch` begins.
    pub(super) fn knows(&self, epoch: Epoch) -> bool {
        self.last() >= Some(epoch)
    }

    /// The epoch of the record before `end`.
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

    /// The log has only the records in `start..end`.
    pub(super) fn trim(&mut self, start: Offset, end: Offset, must_rewrite: bool) {
        self.starts = epochs_from(&self.starts, start, end);
        self.is_stale |= must_rewrite;
    }
}
