//! The FIFO queue of pending appends, truncations and replacements.

use bytes::Bytes;
use quorate_raft::{Epoch, Generation, Offset, OffsetAndEpoch};
use std::collections::VecDeque;

/// A batch in the queue.
#[derive(Debug)]
pub(super) struct QueuedBatch {
    pub bytes: Bytes,
    pub base_offset: Offset,
    pub end_offset: Offset,
    pub max_timestamp: i64,
    pub epoch: Epoch,
    pub has_voter_set: bool,
}

#[derive(Debug)]
pub(super) enum Entry {
    Batch(QueuedBatch),
    Truncate {
        end_offset: Offset,
        generation: Generation,
    },
    /// Replaces the whole log with a snapshot.
    Replace {
        at: OffsetAndEpoch,
        generation: Generation,
        names_voters: bool,
    },
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    entries: VecDeque<Entry>,
    /// The total size of the queued batches.
    bytes: usize,
}

impl Entry {
    fn bytes(&self) -> usize {
        match self {
            Self::Batch(batch) => batch.bytes.len(),
            Self::Truncate { .. } | Self::Replace { .. } => 0,
        }
    }
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, index: usize) -> Option<&Entry> {
        self.entries.get(index)
    }

    pub(super) fn front(&self) -> Option<&Entry> {
        self.entries.front()
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
    }

    pub(super) fn pop_front(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front()?;
        self.bytes -= entry.bytes();
        Some(entry)
    }

    /// Removes the first `count` entries, which must be batches, after passing each to `visit`.
    pub(super) fn remove_batches(&mut self, count: usize, mut visit: impl FnMut(&QueuedBatch)) {
        for entry in self.entries.range(..count) {
            let Entry::Batch(batch) = entry else {
                unreachable!("only batches were copied")
            };
            self.bytes -= batch.bytes.len();
            visit(batch);
        }
        self.entries.drain(..count);
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// Drops queued batches past `end`, and queued truncations that a truncation to `end`
    /// supersedes.
    pub(super) fn truncate_to_offset(&mut self, end: Offset) {
        let is_after = |entry: &mut Entry| match entry {
            Entry::Batch(batch) => batch.end_offset > end,
            Entry::Truncate { end_offset, .. } => *end_offset >= end,
            Entry::Replace { .. } => false,
        };
        while let Some(entry) = self.entries.pop_back_if(is_after) {
            self.bytes -= entry.bytes();
        }
        assert!(
            self.bytes == 0 || !self.entries.is_empty(),
            "bytes without a batch"
        );
    }

    /// Returns the epoch of the last queued batch or snapshot, if any.
    pub(super) fn last_epoch(&self) -> Option<Epoch> {
        self.entries.iter().rev().find_map(|entry| match entry {
            Entry::Batch(batch) => Some(batch.epoch),
            Entry::Truncate { .. } => None,
            Entry::Replace { at, .. } => Some(at.epoch),
        })
    }
}
