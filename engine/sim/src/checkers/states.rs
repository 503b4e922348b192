//! The state that a log stands for: the latest record of each key. A snapshot of a compacted log
//! has to say the same as all records before its end.

use super::{LogCopy, SameMap, Violation};
use quorate_format::{BatchHeader, CommittedOffset, Decompressor, batches, group_offset_in};
use quorate_raft::{Epoch, Instant, NodeId, Offset, OffsetAndEpoch};
use quorate_storage::{DerivedState, GroupOffsets, ProducerBatch, SequenceCheck};
use std::collections::BTreeMap;

/// A record without its place: its key, and a sum of its value. `None` deletes the key.
pub(super) type Record = (Vec<u8>, Option<u64>);

/// The latest record of each key, and where it stands.
pub type State = BTreeMap<Vec<u8>, (Offset, Option<u64>)>;

/// The records behind all batches.
#[derive(Debug, Default)]
pub struct States {
    /// Of each batch of a client, by its content.
    sent: SameMap<u64, Vec<Record>>,
    /// Its numbers, if its producer is idempotent.
    numbers: SameMap<u64, ProducerBatch>,
    /// The committed ones of those, and where they end.
    numbered: Vec<(Offset, ProducerBatch)>,
    /// The committed records by their offsets. `None`: a leader's.
    committed: Vec<Option<Record>>,
    /// For each of them, the offset of the next record with its key.
    replaced_at: Vec<Option<Offset>>,
    /// The records of each key among them.
    by_key: BTreeMap<Vec<u8>, Vec<Offset>>,
    /// Ends of snapshots, and the true times at which they were made, in ms.
    made: Vec<(Offset, i64)>,
    /// The bytes of each snapshot that a node made, as a sum.
    files: BTreeMap<(NodeId, Offset, Epoch), u64>,
    /// The offsets of consumer groups that any node has appended, by the content of their batch.
    group_offsets: BTreeMap<u64, (String, Option<CommittedOffset>)>,
}

fn sum(bytes: &[u8]) -> u64 {
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, mix)
}

fn place_of(offset: Offset) -> usize {
    usize::try_from(offset.0).expect("an offset of a committed record")
}

/// The records of a batch with their offsets.
pub(super) fn records_of(batch: &[u8]) -> Vec<(Offset, Record)> {
    let mut decompressor = Decompressor::new();
    let records = decompressor.records(batch).expect("checked batches");
    records
        .map(|record| {
            let record = record.expect("checked records");
            let key = record.key.unwrap_or_default().to_vec();
            (record.offset, (key, record.value.map(sum)))
        })
        .collect()
}

impl States {
    /// A client sends a batch.
    pub fn on_sent(&mut self, content: u64, batch: &[u8]) {
        let header = BatchHeader::parse(batch).expect("a checked batch");
        if let Some(numbers) = ProducerBatch::of(&header) {
            self.numbers.insert(content, numbers);
        }
        let records = records_of(batch).into_iter();
        self.sent
            .insert(content, records.map(|(_, record)| record).collect());
    }

    /// A node appends a control batch.
    pub fn on_control(&mut self, content: u64, batch: &[u8]) {
        self.group_offsets
            .extend(group_offset_in(batch).map(|change| (content, change)));
    }

    /// The offsets of consumer groups at the end of `log`.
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

    /// Takes what was committed since the last call.
    pub fn follow(&mut self, log: &LogCopy) {
        let known = Offset(i64::try_from(self.committed.len()).expect("small logs"));
        for entry in log.from(known) {
            let sent = self.sent.get(&entry.content).filter(|_| !entry.is_control);
            if let Some(numbers) = self.numbers.get(&entry.content) {
                self.numbered.push((entry.end, *numbers));
            }
            for (index, offset) in (entry.base.0..entry.end.0).enumerate() {
                let record = sent.map(|records| records[index].clone());
                if let Some((key, _)) = &record {
                    let offsets = self.by_key.entry(key.clone()).or_default();
                    if let Some(before) = offsets.last() {
                        self.replaced_at[place_of(*before)] = Some(Offset(offset));
                    }
                    offsets.push(Offset(offset));
                }
                self.replaced_at.push(None);
                self.committed.push(record);
            }
        }
    }

    fn at(&self, offset: Offset) -> Option<&Record> {
        let index = usize::try_from(offset.0).ok()?;
        self.committed.get(index)?.as_ref()
    }

    /// The offset of the value that `key` has after the records before `end`.
    #[must_use]
    pub fn value_before(&self, key: &[u8], end: Offset) -> Option<Offset> {
        let offsets = self.by_key.get(key)?;
        let last = *offsets[..offsets.partition_point(|offset| *offset < end)].last()?;
        self.at(last)?.1.map(|_| last)
    }

    /// Whether the record at `offset` has this value.
    #[must_use]
    pub fn has_value(&self, offset: Offset, value: Option<&[u8]>) -> bool {
        self.at(offset).and_then(|record| record.1) == value.map(sum)
    }

    /// What the committed records from `start` to `end` stand for.
    #[must_use]
    pub fn state_between(&self, start: Offset, end: Offset) -> State {
        let mut state = State::new();
        for offset in (start.0..end.0).map(Offset) {
            if let Some((key, value)) = self.at(offset)
                && self.replaced_at[place_of(offset)].is_none_or(|next| next >= end)
            {
                state.insert(key.clone(), (offset, *value));
            }
        }
        state
    }

    /// What a run of batches stands for.
    #[must_use]
    pub fn state_in(bytes: &[u8]) -> State {
        let mut state = State::new();
        for (header, range) in batches(bytes).map_while(Result::ok) {
            if header.is_control() {
                continue;
            }
            for (offset, (key, value)) in records_of(&bytes[range]) {
                state.insert(key, (offset, value));
            }
        }
        state
    }

    /// `node` made the snapshot `id` at `now_ms`. `bytes`: all of the file.
    ///
    /// # Errors
    /// If it had another one with this id.
    pub fn on_made(
        &mut self,
        node: NodeId,
        id: OffsetAndEpoch,
        now_ms: i64,
        bytes: &[u8],
    ) -> Result<(), Violation> {
        self.made.push((id.offset, now_ms));
        match self.files.insert((node, id.offset, id.epoch), sum(bytes)) {
            Some(before) if before != sum(bytes) => Err(Violation::SnapshotChanged {
                node,
                end: id.offset,
            }),
            _ => Ok(()),
        }
    }

    /// The snapshots of `node` are gone with its disk, or it loads another.
    pub fn forget_files(&mut self, node: NodeId) {
        self.files.retain(|(other, ..), _| *other != node);
    }

    /// `node` has a snapshot of the records from `first` to `end`. It stands for `found`, and was
    /// made at `now_ms`. Tombstones stay for `tombstones_ms`, from the first snapshot on that has
    /// them.
    ///
    /// # Errors
    /// If all records before `end` stand for something else.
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
            value.is_none() && self.made.iter().any(has_expired)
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

    /// The snapshot of `node` that ends at `end` says this of idempotent producers.
    ///
    /// # Errors
    /// If it does not know the last batch of one of them.
    pub fn check_producers(
        &self,
        node: NodeId,
        end: Offset,
        producers: &DerivedState,
    ) -> Result<(), Violation> {
        let mut producers = producers.clone();
        let before = self.numbered.iter().filter(|(at, _)| *at <= end);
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

    /// `node` shows a reader at `from` a batch of a compacted log: its records are committed, and
    /// those that it leaves out stand for nothing any more. Where it ends.
    ///
    /// # Errors
    /// If not.
    pub fn check_shown(
        &self,
        node: NodeId,
        from: Offset,
        header: &BatchHeader,
        batch: &[u8],
    ) -> Result<Offset, Violation> {
        let mut next = from;
        let wrong = |offset| Violation::WronglyCompacted { node, offset };
        for (offset, record) in records_of(batch) {
            if self.at(offset) != Some(&record) {
                return Err(wrong(offset));
            }
            self.check_gap(node, next, offset)?;
            next = next.max(Offset(offset.0 + 1));
        }
        self.check_gap(node, next, header.end_offset())?;
        Ok(header.end_offset())
    }

    /// The records from `from` to `to` stand for nothing any more.
    ///
    /// # Errors
    /// If not.
    pub fn check_gap(&self, node: NodeId, from: Offset, to: Offset) -> Result<(), Violation> {
        let is_live = |offset: &Offset| match self.at(*offset) {
            Some((_, Some(_))) => self.replaced_at[place_of(*offset)].is_none(),
            _ => false,
        };
        match (from.0..to.0).map(Offset).find(is_live) {
            Some(offset) => Err(Violation::WronglyCompacted { node, offset }),
            None => Ok(()),
        }
    }
}
