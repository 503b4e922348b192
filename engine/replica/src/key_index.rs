//! An in-memory index from each live key's hash to the offset of its latest record.
//!
//! Every replica maintains the index, so that a new leader can check conditions immediately. It
//! stores keyed 128-bit hashes rather than keys or values, so that each entry has a fixed size.
//!
//! A tombstone removes the key's entry, so lookups do not depend on when compaction runs. An undo
//! log covers the most recent changes. It rolls them back after a truncation.

pub(crate) mod batch_keys;
mod expiring;
mod key_summary;
mod log_parts;
pub(crate) mod preview;
pub(crate) mod saved;
pub(crate) mod wanted_keys;

use batch_keys::{BatchKeys, KeyChange, KeyHash};
use expiring::{ExpiringValue, ExpiringValues};
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
pub(crate) use log_parts::SliceToScan;
use log_parts::{BASE_MEMORY_BUDGET_BYTES, LogPartIndex};
use quorate_raft::Offset;
use std::collections::VecDeque;
use std::ops::Range;
use wanted_keys::WantedKeys;

/// Number of hash table shards. Each resizes separately, so that rehashing never stalls the loop
/// for long.
const SHARD_COUNT: usize = 1024;

/// Memory per key above which a shard is shrunk. A shard that has just grown uses 58 bytes per key.
const SHRINK_ABOVE_BYTES_PER_KEY: usize = 64;

/// Allocation size up to which a shard is never shrunk.
const SHARD_BYTES_MIN: usize = 256;

/// Maximum length of the undo log. Truncating more changes than this forces a rebuild of the index.
const UNDO_LOG_ENTRIES_MAX: usize = 32_768;

struct UndoEntry {
    key: KeyHash,
    offset: Offset,
    previous_offset: Option<Offset>,
}

pub(crate) struct KeyIndex {
    shards: Vec<HashTable<(KeyHash, Offset)>>,
    key_count: usize,
    /// The offset below which all records are indexed.
    indexed_end_offset: Offset,
    /// An exclusive upper bound on the offsets of the tombstones applied so far.
    tombstones_end_offset: Offset,
    /// The undo log, which holds the changes from offset `undo_log_start_offset` on in order.
    undo_log: VecDeque<UndoEntry>,
    undo_log_start_offset: Offset,
    /// The parts of the log with live values. A value counts as live there until the change that
    /// overwrites or deletes it has left the undo log.
    log_part_index: LogPartIndex,
    /// The values with a TTL header, including those from before expiry was switched on.
    pub expiring: ExpiringValues,
    /// The number of values that were overwritten or deleted for good since the index was created.
    pub overwritten_value_count: u64,
}

impl KeyIndex {
    /// Creates an empty index for a log that begins at `start`.
    pub(crate) fn new(start: Offset) -> Self {
        Self {
            shards: vec![HashTable::new(); SHARD_COUNT],
            key_count: 0,
            indexed_end_offset: start,
            tombstones_end_offset: start,
            undo_log: VecDeque::new(),
            undo_log_start_offset: start,
            log_part_index: LogPartIndex::new(BASE_MEMORY_BUDGET_BYTES),
            expiring: ExpiringValues::default(),
            overwritten_value_count: 0,
        }
    }

    pub(crate) fn indexed_end_offset(&self) -> Offset {
        self.indexed_end_offset
    }

    pub(crate) fn tombstones_end_offset(&self) -> Offset {
        self.tombstones_end_offset
    }

    /// Returns the number of live keys.
    pub(crate) fn key_count(&self) -> usize {
        self.key_count
    }

    /// Returns the memory allocated for the hash tables, the summaries and the TTLs, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.hash_table_bytes() + self.log_part_index.memory_bytes() + self.expiring.memory_bytes()
    }

    fn hash_table_bytes(&self) -> usize {
        self.shards.iter().map(HashTable::allocation_size).sum()
    }

    pub(crate) fn get(&self, key: KeyHash) -> Option<Offset> {
        let found = self.shards[shard_index(key)].find(key.1, |(known, _)| *known == key);
        found.map(|(_, offset)| *offset)
    }

    /// Returns an offset below which lie all changes that hide a value from lists. After a large
    /// batch, the offset may not be committed yet.
    pub(crate) fn hiding_changes_end_offset(&self) -> Offset {
        self.undo_log_start_offset
    }

    /// Returns whether each value that a record below `end` has replaced is hidden from lists.
    pub(crate) fn hides_values_replaced_below(&self, end: Offset) -> bool {
        let first_unsettled = self.undo_log.front().map(|undo| undo.offset);
        end <= first_unsettled.unwrap_or(self.indexed_end_offset)
    }

    /// Returns the ascending offsets, from `from` on, of the values that lists must see.
    pub(crate) fn live_offsets_from(&self, from: Offset) -> impl Iterator<Item = Offset> {
        self.log_part_index.live_offsets_from(from)
    }

    /// Returns the next slice at or after `from` that may have a wanted live value.
    pub(crate) fn next_slice_to_scan(
        &self,
        from: Offset,
        wanted: WantedKeys<'_>,
        bytes_max: usize,
    ) -> SliceToScan {
        let unindexed = SliceToScan {
            start_offset: self.indexed_end_offset.max(from),
            estimated_bytes: bytes_max,
        };
        let found = self
            .log_part_index
            .next_slice_to_scan(from, wanted, bytes_max);
        found.unwrap_or(unindexed)
    }

    /// Returns the first ranges within `offsets` that may have a wanted live value, about
    /// `bytes_max` in all. There is no such value before or between them.
    pub(crate) fn next_ranges_to_scan(
        &self,
        offsets: Range<Offset>,
        wanted: WantedKeys<'_>,
        bytes_max: usize,
    ) -> Vec<Range<Offset>> {
        self.log_part_index
            .next_ranges_to_scan(offsets, wanted, bytes_max)
    }

    /// Applies some `changes` of `batch`, whose base offset is `base`.
    pub(crate) fn apply_key_changes(
        &mut self,
        base: Offset,
        batch: &BatchKeys,
        changes: &[KeyChange],
    ) {
        for change in changes {
            let KeyChange {
                key,
                offset_delta,
                has_value,
                ttl_ms,
                ..
            } = *change;
            let offset = Offset(base.0 + i64::from(offset_delta));
            // A snapshot may have had the first part of this batch as a batch of its own.
            if offset < self.indexed_end_offset {
                continue;
            }
            let previous_offset = self.set(key, has_value.then_some(offset));
            self.undo_log.push_back(UndoEntry {
                key,
                offset,
                previous_offset,
            });
            self.indexed_end_offset = Offset(offset.0 + 1);
            if let Some(replaced) = previous_offset {
                self.expiring.on_replaced(replaced);
            }
            if let Some(ttl_ms) = ttl_ms {
                let value = ExpiringValue::new(batch.expiring_key(change), ttl_ms.get());
                self.expiring.insert(offset, value);
            }
            if has_value {
                let stem = batch.key_prefix(change);
                self.log_part_index
                    .add_value(offset, stem, batch.average_record_bytes);
            } else {
                self.tombstones_end_offset = self.indexed_end_offset;
            }
        }
    }

    /// Marks all records below `end` as indexed, and trims the undo log to its limit.
    pub(crate) fn advance_indexed_end(&mut self, end: Offset) {
        self.indexed_end_offset = self.indexed_end_offset.max(end);
        if let Some(last) = self.undo_log.len().checked_sub(UNDO_LOG_ENTRIES_MAX + 1) {
            self.trim_undo_log(Offset(self.undo_log[last].offset.0 + 1));
            self.undo_log.shrink_to(2 * UNDO_LOG_ENTRIES_MAX);
        }
    }

    /// Discards the undo entries for offsets below `committed`.
    pub(crate) fn trim_undo_log(&mut self, committed: Offset) {
        while let Some(undo) = self.undo_log.pop_front_if(|undo| undo.offset < committed) {
            self.undo_log_start_offset = self.undo_log_start_offset.max(undo.offset + 1);
            if let Some(replaced) = undo.previous_offset {
                self.log_part_index.remove_value(replaced);
                self.expiring.on_replacement_settled(replaced);
                self.overwritten_value_count += 1;
            }
        }
        self.log_part_index.enforce_memory_budget();
    }

    /// Rolls back the records from `end` on. Returns `false` if the undo log does not reach that
    /// far, in which case the index must be rebuilt.
    #[must_use]
    pub(crate) fn truncate(&mut self, end: Offset) -> bool {
        while let Some(undo) = self.undo_log.pop_back_if(|undo| undo.offset >= end) {
            if let Some(undone) = self.set(undo.key, undo.previous_offset) {
                self.log_part_index.remove_value(undone);
                self.expiring.remove(undone);
            }
            if let Some(restored) = undo.previous_offset {
                self.expiring.on_replacement_undone(restored);
            }
        }
        self.log_part_index.truncate(end);
        self.indexed_end_offset = self.indexed_end_offset.min(end);
        self.tombstones_end_offset = self.tombstones_end_offset.min(end);
        self.undo_log_start_offset <= end
    }

    /// Sets or removes a key's offset, and returns the previous one.
    fn set(&mut self, key: KeyHash, offset: Option<Offset>) -> Option<Offset> {
        let shard = &mut self.shards[shard_index(key)];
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
        if shard.allocation_size() > (shard.len() * SHRINK_ABOVE_BYTES_PER_KEY).max(SHARD_BYTES_MIN)
        {
            shard.shrink_to_fit(hash);
        }
        self.key_count =
            self.key_count + usize::from(offset.is_some()) - usize::from(before.is_some());
        before
    }
}

fn shard_index(key: KeyHash) -> usize {
    key.0 as usize % SHARD_COUNT
}

#[cfg(test)]
mod tests;
