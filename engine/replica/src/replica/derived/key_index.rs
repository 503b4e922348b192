//! An in-memory index from each live key's hash to the offset of its latest record.
//!
//! Every replica maintains the index, so that a new leader can check conditions immediately. It
//! stores keyed 128-bit hashes rather than keys or values, so that each entry has a fixed size.
//!
//! A tombstone removes the key's entry, so lookups do not depend on when compaction runs. An undo
//! log covers the most recent changes. It rolls them back after a truncation, or when a batch fails
//! its conditions.

use super::log_parts::{FIXED_BYTES, LogParts, NeededSlice};
use crate::work::batch_keys::{BatchKeys, KeyChange, KeyHash};
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use quorate_raft::Offset;
use std::collections::VecDeque;

/// Number of hash table shards. Each resizes separately, so that rehashing never stalls the loop
/// for long.
const SHARDS: usize = 1024;

/// Memory per key above which a shard is shrunk. A shard that has just grown uses 58 bytes per key.
const KEY_BYTES_MAX: usize = 64;

/// Allocation size up to which a shard is never shrunk.
const SHARD_BYTES_MIN: usize = 256;

/// Maximum length of the undo log. Truncating more changes than this forces a rebuild of the index.
const UNDO_MAX: usize = 32_768;

struct Undo {
    key: KeyHash,
    offset: Offset,
    before: Option<Offset>,
}

pub(crate) struct KeyIndex {
    shards: Vec<HashTable<(KeyHash, Offset)>>,
    count: usize,
    /// The offset below which all records are indexed.
    end: Offset,
    /// An exclusive upper bound on the offsets of the tombstones applied so far.
    tombstones_end: Offset,
    /// The undo log, which holds the changes from offset `undo_from` on in order.
    undo: VecDeque<Undo>,
    undo_from: Offset,
    /// The parts of the log with live values or tombstones. A value counts there until the change
    /// that overwrites it has left the undo log.
    parts: LogParts,
}

impl KeyIndex {
    /// Creates an empty index for a log that begins at `start`.
    pub(crate) fn new(start: Offset) -> Self {
        Self {
            shards: vec![HashTable::new(); SHARDS],
            count: 0,
            end: start,
            tombstones_end: start,
            undo: VecDeque::new(),
            undo_from: start,
            parts: LogParts::new(FIXED_BYTES),
        }
    }

    pub(crate) fn end(&self) -> Offset {
        self.end
    }

    pub(crate) fn tombstones_end(&self) -> Offset {
        self.tombstones_end
    }

    /// Returns the number of live keys.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns the memory allocated for the hash tables and the summaries, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.table_bytes() + self.parts.memory()
    }

    fn table_bytes(&self) -> usize {
        self.shards.iter().map(HashTable::allocation_size).sum()
    }

    pub(crate) fn get(&self, key: KeyHash) -> Option<Offset> {
        let found = self.shards[shard_of(key)].find(key.1, |(known, _)| *known == key);
        found.map(|(_, offset)| *offset)
    }

    /// Returns whether a list may use [`Self::next_slice`]. After a large batch, values may have
    /// been discounted for changes that are not committed.
    pub(crate) fn may_skip(&self, committed: Offset) -> bool {
        self.undo_from <= committed
    }

    /// Returns the next slice at or after `from` that a list of `prefix` has to read.
    pub(crate) fn next_slice(&self, from: Offset, prefix: &[u8], bytes_max: usize) -> NeededSlice {
        let unindexed = NeededSlice {
            start: self.end.max(from),
            bytes: bytes_max,
        };
        let found = self.parts.next_slice(from, prefix, bytes_max);
        found.unwrap_or(unindexed)
    }

    /// Applies some `changes` of `batch`, whose base offset is `base`.
    pub(crate) fn apply(&mut self, base: Offset, batch: &BatchKeys, changes: &[KeyChange]) {
        for change in changes {
            let KeyChange {
                key,
                record,
                has_value,
                ..
            } = *change;
            let offset = Offset(base.0 + i64::from(record));
            // A snapshot may have had the first part of this batch as a batch of its own.
            if offset < self.end {
                continue;
            }
            let before = self.set(key, has_value.then_some(offset));
            self.undo.push_back(Undo {
                key,
                offset,
                before,
            });
            let stem = batch.stem_of(change);
            self.parts.push(offset, stem, has_value, batch.record_bytes);
            self.end = Offset(offset.0 + 1);
            if !has_value {
                self.tombstones_end = self.end;
            }
        }
    }

    /// Marks all records below `end` as indexed, and trims the undo log to its limit.
    pub(crate) fn advance(&mut self, end: Offset) {
        self.end = self.end.max(end);
        if let Some(last) = self.undo.len().checked_sub(UNDO_MAX + 1) {
            self.trim_undo_log(Offset(self.undo[last].offset.0 + 1));
            self.undo.shrink_to(2 * UNDO_MAX);
        }
    }

    /// Discards the undo entries for offsets below `committed`.
    pub(crate) fn trim_undo_log(&mut self, committed: Offset) {
        while let Some(undo) = self.undo.pop_front_if(|undo| undo.offset < committed) {
            self.undo_from = Offset(undo.offset.0 + 1);
            if let Some(replaced) = undo.before {
                self.parts.remove_record(replaced, true);
            }
        }
        self.parts.limit_memory();
    }

    /// Rolls back the records from `end` on. Returns `false` if the undo log does not reach that
    /// far, in which case the index must be rebuilt.
    #[must_use]
    pub(crate) fn truncate(&mut self, end: Offset) -> bool {
        while let Some(undo) = self.undo.pop_back_if(|undo| undo.offset >= end) {
            let undone = self.set(undo.key, undo.before);
            self.parts.remove_record(undo.offset, undone.is_some());
        }
        self.parts.truncate(end);
        self.end = self.end.min(end);
        self.tombstones_end = self.tombstones_end.min(end);
        self.undo_from <= end
    }

    /// Sets or removes a key's offset, and returns the previous one.
    fn set(&mut self, key: KeyHash, offset: Option<Offset>) -> Option<Offset> {
        let shard = &mut self.shards[shard_of(key)];
        let hash = |(key, _): &(KeyHash, Offset)| key.1;
        let before = match (shard.entry(key.1, |(known, _)| *known == key, hash), offset) {
            (Entry::Occupied(mut entry), Some(offset)) => {
                Some(std::mem::replace(&mut entry.get_mut().1, offset))
            }
            (Entry::Occupied(entry), None) => Some(entry.remove().0.1),
            (Entry::Vacant(entry), Some(offset)) => {
                entry.insert((key, offset));
                None
            }
            (Entry::Vacant(_), None) => None,
        };
        if shard.allocation_size() > (shard.len() * KEY_BYTES_MAX).max(SHARD_BYTES_MIN) {
            shard.shrink_to_fit(hash);
        }
        self.count = self.count + usize::from(offset.is_some()) - usize::from(before.is_some());
        before
    }
}

fn shard_of(key: KeyHash) -> usize {
    key.0 as usize % SHARDS
}

#[cfg(test)]
mod tests;
