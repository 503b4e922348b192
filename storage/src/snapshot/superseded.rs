//! Finds the records that a later record with the same key supersedes, in a sequence of batches
//! that can be read several times.
//!
//! The result takes one bit for each record. Records are identified by their index in the sequence,
//! because offsets can have large gaps. If the keys do not fit in memory, the search takes several
//! rounds, each of which reads the sequence again.

use crate::snapshot::key_map::{KEYS_MAX, KeyMap};
use crate::snapshot::latest::RecordOffsetSet;
use quorate_format::{BatchError, BatchHeader, BatchRecordFilter, KeyedRecord};
use quorate_raft::Offset;
use std::borrow::Cow;
use std::ops::RangeInclusive;

/// The initial capacity of the key map, if the number of keys is not known.
const INITIAL_KEYS: usize = 1024;

/// A callback that receives each data batch of a sequence, and returns whether it needs more.
pub type BatchVisitor<'a> = &'a mut dyn FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>;

/// A filter that removes the superseded records from one sequence of batches.
#[derive(Debug)]
pub struct SupersededRecords {
    indexes: RecordOffsetSet,
    /// The index of the next record that the filter receives.
    next_index: Offset,
    filter: BatchRecordFilter,
}

impl SupersededRecords {
    /// Finds the superseded records. Each call of `scan` must visit the same data batches.
    ///
    /// # Errors
    /// Fails if `scan` does.
    pub fn find<E>(scan: impl FnMut(BatchVisitor<'_>) -> Result<(), E>) -> Result<Self, E> {
        Self::find_with_capacity(INITIAL_KEYS..=KEYS_MAX, scan)
    }

    /// Works like [`Self::find`], with a key map that grows through the range `capacity`.
    pub(crate) fn find_with_capacity<E>(
        capacity: RangeInclusive<usize>,
        mut scan: impl FnMut(BatchVisitor<'_>) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut indexes = RecordOffsetSet::new(Offset(0));
        let mut filter = BatchRecordFilter::default();
        let mut next_round = Some(Offset(0));
        // Each round takes as many keys as fit, and compares the records before them too.
        while let Some(from) = next_round.take() {
            let mut key_capacity = *capacity.start();
            let mut keys = KeyMap::new(from, key_capacity);
            let mut index = Offset(0);
            scan(&mut |header, batch| {
                filter.for_each_record(header, batch, |record| {
                    if !keys.has_capacity(1) && key_capacity < *capacity.end() {
                        key_capacity = (2 * key_capacity).min(*capacity.end());
                        keys.grow(key_capacity);
                    }
                    match record.key.filter(|_| index >= from && next_round.is_none()) {
                        Some(key) if keys.has_capacity(1) && index < keys.offset_limit() => {
                            if let Some(older) = keys.get(key) {
                                indexes.add(older);
                            }
                            keys.insert(key, index);
                        }
                        Some(_) => next_round = Some(index),
                        None => {}
                    }
                    index.0 += 1;
                })?;
                Ok(next_round.is_none())
            })?;
            if from == Offset(0) {
                continue;
            }
            index = Offset(0);
            scan(&mut |header, batch| {
                filter.for_each_record(header, batch, |record| {
                    if index < from && record.key.is_some_and(|key| keys.get(key).is_some()) {
                        indexes.add(index);
                    }
                    index.0 += 1;
                })?;
                Ok(index < from)
            })?;
        }
        Ok(Self {
            indexes,
            next_index: Offset(0),
            filter,
        })
    }

    /// Returns the records of the sequence's next batch that are not superseded and satisfy
    /// `stays`. The result has no batch if none is left, and several if recompression splits it.
    ///
    /// # Errors
    /// Fails if a record is malformed.
    pub fn remove_from<'b>(
        &mut self,
        header: &BatchHeader,
        batch: &'b [u8],
        stays: impl Fn(KeyedRecord<'_>) -> bool,
    ) -> Result<Cow<'b, [u8]>, BatchError> {
        let retained = self.filter.retain(header, batch, |record| {
            let is_superseded = self.indexes.has(self.next_index);
            self.next_index.0 += 1;
            !is_superseded && stays(record)
        })?;
        Ok(retained.unwrap_or_default())
    }
}
