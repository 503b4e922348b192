//! Checks the conditions of a batch on keys, and predicts the size of the index after that batch.
//!
//! The index stays unchanged. That costs a fraction of applying the batch, so the leader can decide
//! about even the largest batch in one loop iteration, and index it in steps afterwards.

use super::KeyIndex;
use super::batch_keys::{BatchKeys, KeyChange, KeyHash};
use super::expiring::memory_bytes_of_key;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use quorate_format::{Condition, FailedCondition};
use quorate_raft::Offset;
use std::ops::Range;

/// The number of keys for which [`EarlierChanges`] keeps its memory between batches.
const RETAINED_KEYS_MAX: usize = 1024;

/// The size that the index would have after a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexSize {
    pub key_count: usize,
    /// The memory of the keys with a TTL. It is an upper bound if the batch has no TTL.
    pub expiring_memory_bytes: usize,
}

/// A reusable table with the position of each key's latest change so far in a batch.
#[derive(Default)]
pub(crate) struct EarlierChanges(HashTable<u32>);

/// The index as it would be after the first changes of a batch.
struct Preview<'a> {
    index: &'a KeyIndex,
    batch: &'a BatchKeys,
    earlier: &'a mut HashTable<u32>,
    size: IndexSize,
}

impl KeyIndex {
    /// Checks the key conditions of `batch` as the next one in the log. Each record sees the
    /// earlier records of the batch, because client libraries merge unrelated sends.
    ///
    /// The result may be an upper bound if it is within `limits`.
    pub(crate) fn preview(
        &self,
        batch: &BatchKeys,
        limits: IndexSize,
        EarlierChanges(earlier): &mut EarlierChanges,
    ) -> Result<IndexSize, FailedCondition> {
        let changes = &batch.key_changes;
        if batch.conditions.is_empty() {
            let added_bytes = changes.iter().map(|change| expiring_bytes(batch, change));
            let bound = IndexSize {
                key_count: self.key_count + changes.len(),
                expiring_memory_bytes: self.expiring.memory_bytes() + added_bytes.sum::<usize>(),
            };
            // Most batches end here, without a single lookup.
            if bound.key_count <= limits.key_count
                && bound.expiring_memory_bytes <= limits.expiring_memory_bytes
            {
                return Ok(bound);
            }
        }
        let rehash = |_: &u32| unreachable!("the table is empty");
        earlier.clear();
        earlier.shrink_to(changes.len().max(RETAINED_KEYS_MAX), rehash);
        earlier.reserve(changes.len(), rehash);
        let mut preview = Preview {
            index: self,
            batch,
            earlier,
            size: IndexSize {
                key_count: self.key_count,
                expiring_memory_bytes: self.expiring.memory_bytes(),
            },
        };
        let mut next = 0;
        for &(record, condition) in &batch.conditions {
            let unseen = changes[next..].iter();
            let end = next + unseen.take_while(|one| one.offset_delta < record).count();
            preview.add_changes(next..end);
            next = end;
            let (key, expected) = match condition {
                Condition::Offset(offset) => (changes[next].key, Some(offset)),
                Condition::Absent => (changes[next].key, None),
                Condition::Other(key, offset) => (key, Some(offset)),
                _ => continue,
            };
            if preview.get(key) != expected {
                let actual = self.get(key);
                return Err(FailedCondition::new(record, condition.name(), actual));
            }
        }
        preview.add_changes(next..changes.len());
        Ok(preview.size)
    }
}

impl Preview<'_> {
    fn get(&self, key: KeyHash) -> Option<Offset> {
        let changes = &self.batch.key_changes;
        let is_same = |at: &u32| changes[*at as usize].key == key;
        let Some(&at) = self.earlier.find(key.1, is_same) else {
            return self.index.get(key);
        };
        let change = &changes[at as usize];
        let offset = self.index.indexed_end_offset + i64::from(change.offset_delta);
        change.has_value.then_some(offset)
    }

    fn add_changes(&mut self, positions: Range<usize>) {
        let (index, batch) = (self.index, self.batch);
        let change_at = |at: &u32| &batch.key_changes[*at as usize];
        for position in positions {
            let position = position as u32;
            let change = change_at(&position);
            let is_same = |at: &u32| change_at(at).key == change.key;
            let hash = |at: &u32| change_at(at).key.1;
            let (had_value, freed_bytes) = match self.earlier.entry(change.key.1, is_same, hash) {
                Entry::Occupied(mut entry) => {
                    let replaced = change_at(&std::mem::replace(entry.get_mut(), position));
                    (replaced.has_value, expiring_bytes(batch, replaced))
                }
                Entry::Vacant(entry) => {
                    entry.insert(position);
                    let replaced = index.get(change.key);
                    let bytes = (replaced.filter(|_| batch.has_ttls))
                        .map_or(0, |offset| index.expiring.memory_bytes_at(offset));
                    (replaced.is_some(), bytes)
                }
            };
            self.size.key_count += usize::from(change.has_value);
            self.size.key_count -= usize::from(had_value);
            self.size.expiring_memory_bytes += expiring_bytes(batch, change);
            self.size.expiring_memory_bytes -= freed_bytes;
        }
    }
}

fn expiring_bytes(batch: &BatchKeys, change: &KeyChange) -> usize {
    let bytes = |_| memory_bytes_of_key(batch.expiring_key(change));
    change.ttl_ms.map_or(0, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_index::batch_keys::KeyHasher;
    use fastrand::Rng;

    #[test]
    fn preview_of_a_random_batch_agrees_with_applying_it() {
        let mut rng = Rng::with_seed(1);
        let hasher = KeyHasher(1, 2);
        let mut index = KeyIndex::new(Offset(0));
        let mut earlier = EarlierChanges::default();
        let mut failures = 0;
        for _ in 0..500 {
            let mut batch = BatchKeys::default();
            let base = index.indexed_end_offset();
            let count = rng.u32(1..8);
            for record in 0..count {
                let ttl_ms = rng.bool().then_some(1_000);
                batch.push(hasher, &vec![7; rng.usize(..6)], record, rng.bool(), ttl_ms);
            }
            let record = rng.u32(..count);
            let (before, after) = batch.key_changes.split_at(record as usize);
            let other = hasher.hash(&vec![7; rng.usize(..6)]);
            let (own_before, other_before) = (index.get(after[0].key), index.get(other));
            index.apply_key_changes(base, &batch, before);
            let (condition, holds, actual) = match index.get(other).filter(|_| rng.bool()) {
                Some(offset) => (Condition::Other(other, offset), true, other_before),
                None => (
                    Condition::Absent,
                    index.get(after[0].key).is_none(),
                    own_before,
                ),
            };
            assert!(index.truncate(base));
            batch.conditions.push((record, condition));

            let limits = IndexSize {
                key_count: 0,
                expiring_memory_bytes: 0,
            };
            let result = index.preview(&batch, limits, &mut earlier);
            if !holds {
                let failed = FailedCondition::new(record, condition.name(), actual);
                assert_eq!(result, Err(failed));
                failures += 1;
                continue;
            }
            let size = result.unwrap();
            index.apply_key_changes(base, &batch, &batch.key_changes);
            assert_eq!(size.key_count, index.key_count());
            let bytes = index.expiring.memory_bytes();
            assert!(size.expiring_memory_bytes >= bytes);
            assert!(size.expiring_memory_bytes == bytes || !batch.has_ttls);
        }
        assert!((100..400).contains(&failures), "{failures}");
    }
}
