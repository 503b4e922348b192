//! Checks snapshots and compaction against a record-level model of the committed log.
//!
//! A log represents a state: the latest record of each key. A snapshot of a compacted log must
//! represent the same state as all the records before its end offset.

use super::{DeterministicHashMap, LogCopy, Violation};
use quorate_format::{BatchHeader, CommittedOffset, Decompressor, batches, group_offset_in};
use quorate_raft::{Epoch, Instant, NodeId, Offset, OffsetAndEpoch};
use quorate_storage::{DerivedState, GroupOffsets, ProducerBatch, SequenceCheck};
use std::collections::BTreeMap;

/// A record's key and the hash of its value, or `None` for a tombstone.
pub(super) type KeyAndValueHash = (Vec<u8>, Option<u64>);

/// The offset and value hash of the latest record of each key.
pub type State = BTreeMap<Vec<u8>, (Offset, Option<u64>)>;

/// A record-level model of the committed log, used to check snapshots and compacted reads.
#[derive(Debug, Default)]
pub struct States {
    /// The records of each client batch, by content hash.
    sent_records_by_batch: DeterministicHashMap<u64, Vec<KeyAndValueHash>>,
    /// The producer id, epoch and sequence numbers of each idempotent batch, by content hash.
    producer_sequences_by_batch: DeterministicHashMap<u64, ProducerBatch>,
    /// The committed idempotent batches, with their end offsets.
    idempotent_batches: Vec<(Offset, ProducerBatch)>,
    /// The committed records, indexed by offset. Control records are `None`.
    committed_records: Vec<Option<KeyAndValueHash>>,
    /// The offset of the next record with the same key, for each committed record.
    superseding_offsets: Vec<Option<Offset>>,
    /// The offsets of each key's committed records.
    offsets_by_key: BTreeMap<Vec<u8>, Vec<Offset>>,
    /// The end offset of each snapshot and its true creation time in ms.
    snapshot_times: Vec<(Offset, i64)>,
    /// The hash of each snapshot file, by node and snapshot id.
    snapshot_file_hashes: BTreeMap<(NodeId, Offset, Epoch), u64>,
    /// The consumer group offsets that any node has appended, by the content hash of their batch.
    group_offsets: BTreeMap<u64, (String, Option<CommittedOffset>)>,
}

fn hash_bytes(bytes: &[u8]) -> u64 {
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, mix)
}

fn offset_to_index(offset: Offset) -> usize {
    usize::try_from(offset.0).expect("an offset of a committed record")
}

/// Returns the records of a batch with their offsets.
pub(super) fn decode_records(batch: &[u8]) -> Vec<(Offset, KeyAndValueHash)> {
    let mut decompressor = Decompressor::new();
    let records = decompressor.records(batch).expect("checked batches");
    records
        .map(|record| {
            let record = record.expect("checked records");
            let key = record.key.unwrap_or_default().to_vec();
            (record.offset, (key, record.value.map(hash_bytes)))
        })
        .collect()
}

impl States {
    /// Records the contents of a batch that a client has sent.
    pub fn on_sent(&mut self, content: u64, batch: &[u8]) {
        let header = BatchHeader::parse(batch).expect("a checked batch");
        if let Some(numbers) = ProducerBatch::of(&header) {
            self.producer_sequences_by_batch.insert(content, numbers);
        }
        let records = decode_records(batch).into_iter();
        self.sent_records_by_batch
            .insert(content, records.map(|(_, record)| record).collect());
    }

    /// Records the consumer group offset in an appended control batch, if it has one.
    pub fn on_control(&mut self, content: u64, batch: &[u8]) {
        self.group_offsets
            .extend(group_offset_in(batch).map(|change| (content, change)));
    }

    /// Returns the consumer group offsets as of the end of `log`.
    #[must_use]
    pub fn groups_of(&self, log: &LogCopy) -> GroupOffsets {
        let mut groups = GroupOffsets::default();
        for entry in log.entries() {
            if let Some((group, offset)) = self.group_offsets.get(&entry.content) {
                groups.set(group.clone(), offset.clone());
            }
        }
        groups
    }

    /// Processes the batches committed since the last call.
    pub fn follow(&mut self, log: &LogCopy) {
        let known = Offset(i64::try_from(self.committed_records.len()).expect("small logs"));
        for entry in log.from(known) {
            let sent = self
                .sent_records_by_batch
                .get(&entry.content)
                .filter(|_| !entry.is_control);
            if let Some(numbers) = self.producer_sequences_by_batch.get(&entry.content) {
                self.idempotent_batches.push((entry.end, *numbers));
            }
            for (index, offset) in (entry.base.0..entry.end.0).enumerate() {
                let record = sent.map(|records| records[index].clone());
                if let Some((key, _)) = &record {
                    let offsets = self.offsets_by_key.entry(key.clone()).or_default();
                    if let Some(before) = offsets.last() {
                        self.superseding_offsets[offset_to_index(*before)] = Some(Offset(offset));
                    }
                    offsets.push(Offset(offset));
                }
                self.superseding_offsets.push(None);
                self.committed_records.push(record);
            }
        }
    }

    fn record_at_offset(&self, offset: Offset) -> Option<&KeyAndValueHash> {
        let index = usize::try_from(offset.0).ok()?;
        self.committed_records.get(index)?.as_ref()
    }

    /// Returns every key that a committed record has.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.offsets_by_key.keys().map(|key| &key[..])
    }

    /// Returns the offset of the value that `key` has as of log end offset `end`, or `None` if the
    /// key is absent or deleted.
    #[must_use]
    pub fn value_before(&self, key: &[u8], end: Offset) -> Option<Offset> {
        let offsets = self.offsets_by_key.get(key)?;
        let last = *offsets[..offsets.partition_point(|offset| *offset < end)].last()?;
        self.record_at_offset(last)?.1.map(|_| last)
    }

    /// Returns whether the record at `offset` has the given value.
    #[must_use]
    pub fn has_value(&self, offset: Offset, value: Option<&[u8]>) -> bool {
        self.record_at_offset(offset).and_then(|record| record.1) == value.map(hash_bytes)
    }

    /// Returns the latest committed record of each key in the offset range `start..end`.
    #[must_use]
    pub fn state_between(&self, start: Offset, end: Offset) -> State {
        let mut state = State::new();
        for offset in (start.0..end.0).map(Offset) {
            if let Some((key, value)) = self.record_at_offset(offset)
                && self.superseding_offsets[offset_to_index(offset)].is_none_or(|next| next >= end)
            {
                state.insert(key.clone(), (offset, *value));
            }
        }
        state
    }

    /// Returns the latest record of each key in the encoded batches `bytes`.
    #[must_use]
    pub fn state_in(bytes: &[u8]) -> State {
        let mut state = State::new();
        for (header, range) in batches(bytes).map_while(Result::ok) {
            if header.is_control() {
                continue;
            }
            for (offset, (key, value)) in decode_records(&bytes[range]) {
                state.insert(key, (offset, value));
            }
        }
        state
    }

    /// Records that `node` created the snapshot `id` at `now_ms`, with the file contents `bytes`.
    ///
    /// # Errors
    /// Fails if the node has already created a different snapshot with this id.
    pub fn on_made(
        &mut self,
        node: NodeId,
        id: OffsetAndEpoch,
        now_ms: i64,
        bytes: &[u8],
    ) -> Result<(), Violation> {
        self.snapshot_times.push((id.offset, now_ms));
        match self
            .snapshot_file_hashes
            .insert((node, id.offset, id.epoch), hash_bytes(bytes))
        {
            Some(before) if before != hash_bytes(bytes) => Err(Violation::SnapshotChanged {
                node,
                end: id.offset,
            }),
            _ => Ok(()),
        }
    }

    /// Forgets the snapshot files of a node that has lost its disk or is loading another snapshot.
    pub fn forget_files(&mut self, node: NodeId) {
        self.snapshot_file_hashes
            .retain(|(other, ..), _| *other != node);
    }

    /// Checks the state `found` in a snapshot that `node` created at `now_ms` for the offsets
    /// `first..end`. A tombstone may be missing once `tombstones_ms` have passed since the first
    /// snapshot that covered it.
    ///
    /// # Errors
    /// Fails if the committed records in that range yield a different state.
    pub fn check_snapshot(
        &self,
        node: NodeId,
        (first, end): (Offset, Offset),
        found: &State,
        now_ms: i64,
        tombstones_ms: i64,
    ) -> Result<(), Violation> {
        let expected = self.state_between(first, end);
        let may_lack = |(offset, value): &(Offset, Option<u64>)| {
            let has_expired =
                |(end, at): &(Offset, i64)| end > offset && at + tombstones_ms <= now_ms;
            value.is_none() && self.snapshot_times.iter().any(has_expired)
        };
        let differs = |(key, record): &(&Vec<u8>, &(Offset, Option<u64>))| match found.get(*key) {
            Some(found) => found != *record,
            None => !may_lack(record),
        };
        let unknown = found.keys().find(|key| !expected.contains_key(*key));
        let wrong = expected.iter().find(differs).map(|(key, _)| key);
        match unknown.or(wrong) {
            Some(key) => Err(Violation::WrongSnapshot {
                node,
                end,
                expected: expected.get(key).map(|(offset, _)| *offset),
                found: found.get(key).map(|(offset, _)| *offset),
            }),
            None => Ok(()),
        }
    }

    /// Checks the idempotent producer state in the snapshot of `node` that ends at `end`.
    ///
    /// # Errors
    /// Fails if the state lacks the last batch of any producer.
    pub fn check_producers(
        &self,
        node: NodeId,
        end: Offset,
        producers: &DerivedState,
    ) -> Result<(), Violation> {
        let mut producers = producers.producers.clone();
        let before = self.idempotent_batches.iter().filter(|(at, _)| *at <= end);
        let latest: BTreeMap<i64, (Offset, ProducerBatch)> = before
            .map(|(at, numbers)| (numbers.producer_id, (*at, *numbers)))
            .collect();
        for (producer_id, (at, numbers)) in latest {
            let known = producers.check(Instant(0), &numbers);
            if !matches!(known, Ok(SequenceCheck::Duplicate { end_offset, .. }) if end_offset == at)
            {
                return Err(Violation::ProducerForgotten {
                    node,
                    end,
                    producer_id,
                });
            }
        }
        Ok(())
    }

    /// Checks a compacted batch that `node` returned to a reader at offset `from`. Returns the
    /// batch's end offset.
    ///
    /// # Errors
    /// Fails if a record differs from the committed one, or if the latest value of a key was
    /// skipped.
    pub fn check_shown(
        &self,
        node: NodeId,
        from: Offset,
        header: &BatchHeader,
        batch: &[u8],
    ) -> Result<Offset, Violation> {
        let mut next = from;
        let wrong = |offset| Violation::WronglyCompacted { node, offset };
        for (offset, record) in decode_records(batch) {
            if self.record_at_offset(offset) != Some(&record) {
                return Err(wrong(offset));
            }
            self.check_gap(node, next, offset)?;
            next = next.max(Offset(offset.0 + 1));
        }
        self.check_gap(node, next, header.end_offset())?;
        Ok(header.end_offset())
    }

    /// Checks that compaction was allowed to remove all records in `from..to`.
    ///
    /// # Errors
    /// Fails if the range contains the latest value of a key.
    pub fn check_gap(&self, node: NodeId, from: Offset, to: Offset) -> Result<(), Violation> {
        let is_live = |offset: &Offset| match self.record_at_offset(*offset) {
            Some((_, Some(_))) => self.superseding_offsets[offset_to_index(*offset)].is_none(),
            _ => false,
        };
        match (from.0..to.0).map(Offset).find(is_live) {
            Some(offset) => Err(Violation::WronglyCompacted { node, offset }),
            None => Ok(()),
        }
    }
}
