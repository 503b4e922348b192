//! The newest offset of each key, in bounded memory: 16 bytes for a key, however long it is.
//!
//! A key is known by 96 bits of two keyed hashes. Their random keys are new in each process, so
//! nobody can choose keys that collide. Among ten million keys, two have the same 96 bits with a
//! chance of less than one in 10^14.

use crate::snapshot::latest::{OFFSETS_MAX, RecordOffsetSet};
use quorate_raft::Offset;
use std::hash::{BuildHasher, RandomState};

/// The maximum number of keys per compaction pass, which takes about 256 MiB.
pub(crate) const KEYS_MAX: usize = 12_000_000;

/// A hash table entry. The first three words are a 96-bit hash of the key. The last is the key's
/// relative offset plus 1, or 0 if the entry is empty.
type Slot = [u32; 4];

fn empty_slots(keys: usize) -> Vec<Slot> {
    // A quarter stays free, so that searches are short.
    vec![[0; 4]; keys + keys / 3 + 1]
}

#[derive(Debug)]
pub(crate) struct KeyMap {
    slots: Vec<Slot>,
    key_count: usize,
    hashers: [RandomState; 2],
    base_offset: Offset,
}

impl KeyMap {
    /// Creates a map for up to `keys` keys, with offsets starting at `base_offset`.
    pub(crate) fn new(base_offset: Offset, keys: usize) -> Self {
        Self {
            slots: empty_slots(keys),
            key_count: 0,
            hashers: [RandomState::new(), RandomState::new()],
            base_offset,
        }
    }

    /// Raises the map's capacity to `keys` keys.
    pub(crate) fn grow(&mut self, keys: usize) {
        assert!(keys >= self.key_count, "a key map cannot shrink");
        let old_slots = std::mem::replace(&mut self.slots, empty_slots(keys));
        for slot @ [a, b, c, _] in old_slots.into_iter().filter(|slot| slot[3] != 0) {
            let (at, _) = self.find_slot_of_hash((u64::from(a) << 32) | u64::from(b), c);
            self.slots[at] = slot;
        }
    }

    /// Returns whether the map has capacity for `keys` additional keys.
    pub(crate) fn has_capacity(&self, keys: usize) -> bool {
        // A search for a missing key ends only at a free slot.
        self.key_count + keys <= self.slots.len() - (self.slots.len() / 4).max(1)
    }

    /// Returns the highest offset that the map can hold (exclusive).
    pub(crate) fn offset_limit(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(OFFSETS_MAX))
    }

    /// Adds the offset of each key's newest record to the set `latest`.
    pub(crate) fn collect_latest_offsets(&self, latest: &mut RecordOffsetSet) {
        let used = self.slots.iter().filter(|slot| slot[3] != 0);
        used.for_each(|slot| latest.add(Offset(self.base_offset.0 + i64::from(slot[3]) - 1)));
    }

    fn hash(&self, key: &[u8]) -> (u64, u32) {
        let [first, second] = &self.hashers;
        (first.hash_one(key), (second.hash_one(key) >> 32) as u32)
    }

    /// Returns the slot of a key, or the empty one where it belongs.
    fn find_slot(&self, key: &[u8]) -> (usize, Slot) {
        let (first, second) = self.hash(key);
        self.find_slot_of_hash(first, second)
    }

    #[inline]
    fn find_slot_of_hash(&self, first: u64, second: u32) -> (usize, Slot) {
        let hash = [(first >> 32) as u32, first as u32, second];
        let slots = self.slots.len();
        let mut at = ((u128::from(first) * slots as u128) >> 64) as usize;
        loop {
            let [a, b, c, offset] = self.slots[at];
            if offset == 0 || [a, b, c] == hash {
                let [a, b, c] = hash;
                return (at, [a, b, c, offset]);
            }
            at = if at + 1 == slots { 0 } else { at + 1 };
        }
    }

    /// Records `offset` as the latest offset of `key`.
    ///
    /// # Panics
    /// Panics if the map is full or the offset is out of range.
    pub(crate) fn insert(&mut self, key: &[u8], offset: Offset) {
        let (at, mut slot) = self.find_slot(key);
        if slot[3] == 0 {
            assert!(self.has_capacity(1), "more keys than were allowed for");
            self.key_count += 1;
        }
        let relative = u32::try_from(offset.0 - self.base_offset.0 + 1);
        slot[3] = relative.expect("an offset in the range of the map");
        self.slots[at] = slot;
    }

    /// Returns the offset of the newest record with this key, if there is one.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Offset> {
        match self.find_slot(key).1[3] {
            0 => None,
            relative => Some(Offset(self.base_offset.0 + i64::from(relative) - 1)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn map_returns_the_newest_offset_of_each_key() {
        let mut map = KeyMap::new(Offset(1000), 500);
        for offset in 1000..3000_i64 {
            map.insert(&(offset % 500).to_be_bytes(), Offset(offset));
        }
        for key in 0..500_i64 {
            assert_eq!(map.get(&key.to_be_bytes()), Some(Offset(2500 + key)));
        }
        assert_eq!(map.get(b"another"), None);
        assert!(!map.has_capacity(2));

        map.grow(1000);
        assert!(map.has_capacity(500));
        for key in 0..500_i64 {
            assert_eq!(map.get(&key.to_be_bytes()), Some(Offset(2500 + key)));
        }
    }
}
