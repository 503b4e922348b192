//! Checks that a reader of a compacted log ends up with the same keys and values as a reader that
//! saw every record.
//!
//! The reader may miss a tombstone only if it read the deleted value at least `delete.retention.ms`
//! ago.

use super::states::decode_records;
use super::{States, Violation};
use crate::world::queue::{MS, Nanos};
use quorate_raft::Offset;
use std::collections::BTreeMap;

/// The keys and values that one reader has collected.
#[derive(Debug, Default)]
pub struct ReaderMap {
    /// The offset at which the reader began.
    start_offset: Offset,
    /// The offset of each key's value, and the time at which the reader requested it.
    value_offsets_by_key: BTreeMap<Vec<u8>, (Offset, Nanos)>,
}

impl ReaderMap {
    /// Creates an empty map for a reader that starts at offset `start_offset`.
    #[must_use]
    pub fn new(start_offset: Offset) -> Self {
        Self {
            start_offset,
            value_offsets_by_key: BTreeMap::new(),
        }
    }

    /// Applies the records of a data batch, skipping those below `from`. `asked_at` is the time at
    /// which the reader sent its request.
    pub fn on_batch(&mut self, asked_at: Nanos, from: Offset, batch: &[u8]) {
        let records = decode_records(batch).into_iter();
        for (offset, (key, value)) in records.filter(|(offset, _)| *offset >= from) {
            match value {
                Some(_) => self.value_offsets_by_key.insert(key, (offset, asked_at)),
                None => self.value_offsets_by_key.remove(&key),
            };
        }
    }

    /// Checks the map once the reader has reached `end`. After a value is read, its tombstone is
    /// guaranteed to be available for the duration `promised`.
    ///
    /// # Errors
    /// Fails if a value is missing or stale, or if the reader missed a guaranteed tombstone.
    pub fn on_finished(
        &self,
        now: Nanos,
        end: Offset,
        states: &States,
        promised: Nanos,
    ) -> Result<(), Violation> {
        for (key, (latest, value)) in states.state_between(self.start_offset, end) {
            match (self.value_offsets_by_key.get(&key).copied(), value) {
                (None, None) => {}
                (Some((found, _)), Some(_)) if found == latest => {}
                (Some((_, read_at)), None) if now - read_at >= promised => {}
                (Some((found, read_at)), None) => {
                    return Err(Violation::MissedTombstone {
                        value: found,
                        tombstone: latest,
                        read_ms: (now - read_at) / MS,
                    });
                }
                (found, Some(_)) => {
                    let found = found.map(|(offset, _)| offset);
                    return Err(Violation::WrongMap { end, latest, found });
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::{entry, log};
    use super::*;
    use quorate_format::{BatchBuilder, NewRecord, stamp};
    use quorate_raft::Epoch;

    /// Checks a reader that saw only the offsets in `read`. The log has two values of one key at
    /// offsets 0 and 1, and the key's tombstone at offset 2.
    fn finish(read: &[usize], end: i64, now: Nanos) -> Result<(), Violation> {
        let mut states = States::default();
        let mut map = ReaderMap::default();
        let mut entries = Vec::new();
        for (index, value) in [Some(&b"a"[..]), Some(b"b"), None].into_iter().enumerate() {
            let mut builder = BatchBuilder::produced();
            builder.push(NewRecord {
                key: Some(b"k"),
                value,
                ..NewRecord::value(0, b"")
            });
            let mut batch = builder.build();
            let base = i64::try_from(index).unwrap();
            stamp(&mut batch, Offset(base), Epoch(1));
            states.on_sent(index as u64, &batch);
            entries.push(entry(base, base + 1, 1, index as u64));
            if read.contains(&index) {
                map.on_batch(10, Offset(0), &batch);
            }
        }
        states.follow(&log(&entries));
        map.on_finished(now, Offset(end), &states, 100)
    }

    #[test]
    fn missed_tombstone_is_a_violation_only_within_tombstone_retention() {
        assert_eq!(finish(&[0, 2], 3, 20), Ok(()));
        assert_eq!(finish(&[], 3, 20), Ok(()));
        assert!(finish(&[0], 3, 109).is_err());
        assert_eq!(finish(&[0], 3, 110), Ok(()));
    }

    #[test]
    fn missing_or_stale_value_is_always_a_violation() {
        assert_eq!(finish(&[1], 2, 500), Ok(()));
        assert!(finish(&[0], 2, 500).is_err());
        assert!(finish(&[], 2, 500).is_err());
    }
}
