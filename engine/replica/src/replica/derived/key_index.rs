//! An in-memory index from each live key's hash to the offset of its latest record.
//!
//! Every replica maintains the index, so that a new leader can check conditions immediately. It
//! stores keyed 128-bit hashes rather than keys or values, so that each entry has a fixed size.
//!
//! A tombstone removes the key's entry, so lookups do not depend on when compaction runs. An undo
//! log covers the most recent changes. It rolls them back after a truncation, or when a batch fails
//! its conditions.

use super::needed_ranges::NeededRanges;
use crate::work::batch_keys::{KeyChange, KeyHash};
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
    /// The offset ranges with live values or tombstones. It covers only changes that have left the
    /// undo log, so it never needs a rollback.
    needed: NeededRanges,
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
            needed: NeededRanges::new(),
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

    /// Returns the memory allocated for the hash tables, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.shards.iter().map(HashTable::allocation_size).sum()
    }

    pub(crate) fn get(&self, key: KeyHash) -> Option<Offset> {
        let found = self.shards[shard_of(key)].find(key.1, |(known, _)| *known == key);
        found.map(|(_, offset)| *offset)
    }

    /// Returns the offset at or after `from` where a key listing should continue, skipping values
    /// that were overwritten below `committed`.
    pub(crate) fn skip_replaced(&self, from: Offset, committed: Offset) -> Offset {
        // After a large batch, `needed` may have changes that are not committed.
        if self.undo_from > committed {
            return from;
        }
        let counted_end = self.undo.front().map_or(self.end, |undo| undo.offset);
        let next = self.needed.first_from(from).unwrap_or(counted_end);
        next.min(counted_end).max(from)
    }

    /// Applies key changes from the batch whose base offset is `base`.
    pub(crate) fn apply(&mut self, base: Offset, changes: &[KeyChange]) {
        for &KeyChange {
            key,
            record,
            has_value,
        } in changes
        {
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
            self.forget_undo(Offset(self.undo[last].offset.0 + 1));
            self.undo.shrink_to(2 * UNDO_MAX);
        }
    }

    /// Discards the undo entries for offsets below `committed`.
    pub(crate) fn forget_undo(&mut self, committed: Offset) {
        while let Some(undo) = self.undo.pop_front_if(|undo| undo.offset < committed) {
            self.undo_from = Offset(undo.offset.0 + 1);
            self.needed.add(undo.offset, undo.before);
        }
    }

    /// Rolls back the records from `end` on. Returns `false` if the undo log does not reach that
    /// far, in which case the index must be rebuilt.
    #[must_use]
    pub(crate) fn truncate(&mut self, end: Offset) -> bool {
        while let Some(undo) = self.undo.pop_back_if(|undo| undo.offset >= end) {
            self.set(undo.key, undo.before);
        }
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
mod tests {
    use super::*;
    use crate::work::batch_keys::KeyHasher;

    fn write(index: &mut KeyIndex, key: KeyHash, has_value: bool) {
        index.apply(
            index.end(),
            &[KeyChange {
                key,
                record: 0,
                has_value,
            }],
        );
        index.advance(index.end());
    }

    #[test]
    fn key_takes_at_most_64_bytes_while_keys_come_and_go() {
        let (mut index, hasher) = (KeyIndex::new(Offset(0)), KeyHasher::default());
        for step in 0..500_000_i32 {
            if step < 300_000 {
                write(&mut index, hasher.hash(&step.to_be_bytes()), true);
            }
            write(
                &mut index,
                hasher.hash(&(step - 200_000).to_be_bytes()),
                false,
            );
            if step % 1000 == 0 {
                let spare = if index.count() < 30_000 {
                    SHARDS * SHARD_BYTES_MIN
                } else {
                    0
                };
                assert!(index.bytes() <= 64 * index.count() + spare, "at {step}");
            }
        }
        assert_eq!(index.count(), 0);
        assert!(!index.truncate(Offset(5)), "that is too far back");
    }

    #[test]
    fn only_committed_records_let_a_list_skip_a_value() {
        let mut index = KeyIndex::new(Offset(0));
        (0..4).for_each(|_| write(&mut index, (1, 1), true));
        assert_eq!(index.skip_replaced(Offset(0), Offset(0)), Offset(0));
        index.forget_undo(Offset(2));
        assert_eq!(index.skip_replaced(Offset(0), Offset(2)), Offset(1));
        assert_eq!(index.skip_replaced(Offset(2), Offset(4)), Offset(2));
        (0..UNDO_MAX).for_each(|_| write(&mut index, (1, 1), true));
        assert_eq!(index.skip_replaced(Offset(0), Offset(2)), Offset(0));
        assert_eq!(index.skip_replaced(Offset(0), Offset(4)), Offset(3));
    }

    #[test]
    fn truncation_brings_replaced_and_deleted_keys_back() {
        let (mut index, keys) = (KeyIndex::new(Offset(0)), [(1, 1), (2, 2), (3, 3)]);
        for (key, has_value) in [(0, true), (1, true), (0, true), (1, false), (2, true)] {
            write(&mut index, keys[key], has_value);
        }
        let offsets = |index: &KeyIndex| keys.map(|key| index.get(key).map(|offset| offset.0));
        assert_eq!(offsets(&index), [Some(2), None, Some(4)]);
        index.forget_undo(Offset(2));
        assert!(index.truncate(Offset(2)));
        assert_eq!(
            (offsets(&index), index.count()),
            ([Some(0), Some(1), None], 2)
        );
    }
}
