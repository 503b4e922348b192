//! Reads committed records for consumers from the in-memory tail, the segments or the compacted
//! snapshot.

use super::{PendingRead, ReadId, Replica, batches_end_offset};
use crate::work::{Emitted, Work};
use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Offset, Role};
use quorate_storage::{ReadError, SnapshotInfo, SnapshotRead};
use std::ops::Range;

/// The result of trying to read committed records.
#[derive(Debug, PartialEq, Eq)]
pub enum CommittedRead {
    /// Complete committed batches, available immediately.
    Records(Vec<Bytes>),
    /// No committed records exist at this offset yet.
    AtEnd,
    /// A disk read has started. Its result is delivered later under this id.
    Pending(ReadId),
    /// Too many disk reads are in flight, or the log is being truncated. Retry later.
    Busy,
    /// The offset is not in the log.
    OutOfRange,
    /// The high watermark is not known yet, or the range must be compacted before it is served.
    NotAvailable,
    /// This replica is neither the leader nor following one.
    NotLeader,
}

impl Replica {
    /// Returns the earliest offset that consumers can read, including records in the snapshot.
    #[must_use]
    pub fn earliest_offset(&self) -> Offset {
        let start = self.raft.log_start_offset();
        let snapshot = self.snapshots.newest();
        let readable = snapshot.and_then(SnapshotInfo::earliest_offset);
        readable.unwrap_or(start)
    }

    /// Returns the offset at which consumer reads switch from the snapshot to the segments. The
    /// last batch comes from a segment, so that consumers reach the end offset.
    pub(crate) fn first_offset_from_segments(&self) -> Offset {
        let last = Offset(self.consumer_high_watermark().unwrap_or_default().0 - 1);
        let start = self.raft.log_start_offset();
        self.compacted_end_offset().min(last).max(start)
    }

    /// Returns the epoch that belongs to a consumer's position at `offset`, if it is known.
    ///
    /// The result never exceeds the epoch of a record that the consumer will read, because some
    /// clients would take that record for older than their position. And the epoch never ends
    /// before `offset`, because a client would take that for a truncation. Within the log, it is
    /// the epoch of the record at `offset`, or of the last committed record. Before the log, it is
    /// the epoch of the first record that compaction has kept.
    pub(crate) fn epoch_of_position(&self, offset: Offset) -> Option<Epoch> {
        let start = self.raft.log_start_offset();
        let snapshot = self.snapshots.newest();
        if let Some(snapshot) = snapshot.filter(|info| offset < start && info.has_records()) {
            return snapshot.first_batch_epoch;
        }
        let last_committed = Offset(self.raft.high_watermark()?.0 - 1);
        if last_committed < start {
            return snapshot.map(|info| info.id.epoch);
        }
        let offset = offset.clamp(start, last_committed);
        let epochs = self.raft.epochs();
        let started = epochs.partition_point(|entry| entry.start_offset <= offset);
        epochs[..started].last().map(|entry| entry.epoch)
    }

    /// Reads batches for a consumer, starting with the one that contains or follows `from` and
    /// stopping at `end`. `end` must not exceed the high watermark.
    pub(crate) fn read_below(
        &mut self,
        from: Offset,
        bytes_max: usize,
        end: Option<Offset>,
    ) -> CommittedRead {
        let leads = match self.raft.role() {
            Role::Leader => true,
            Role::Follower => false,
            _ => return CommittedRead::NotLeader,
        };
        // A consumer that has read all removed records continues at the start of the log.
        if from < self.lowest_valid_fetch_offset() {
            return CommittedRead::OutOfRange;
        }
        let from = from.max(self.earliest_offset());
        let Some(high_watermark) = end else {
            return CommittedRead::NotAvailable;
        };
        // This check must follow the one above: a leader without a high watermark may have been
        // replaced by one with a longer log.
        if leads && from > self.raft.log_end_offset() {
            return CommittedRead::OutOfRange;
        }
        if from >= high_watermark {
            return CommittedRead::AtEnd;
        }
        if self.awaits_compaction(from) {
            return CommittedRead::NotAvailable;
        }
        if from < self.first_offset_from_segments() {
            return if self.may_read_segment_files() && self.disk_reads.has_free_consumer_slot() {
                let id = self.register_pending_read(PendingRead::Consumer);
                self.read_snapshot(id, from, bytes_max);
                CommittedRead::Pending(id)
            } else {
                CommittedRead::Busy
            };
        }
        self.read_uncompacted(from, bytes_max, high_watermark)
    }

    /// Reads the batches that overlap the first of the ascending, committed `ranges`, and as many
    /// of the others as fit in `bytes_max`. No such batch is missing before the last one returned.
    ///
    /// Returns `None` if the caller must use [`Self::read_below`] instead, which also reports all
    /// errors. That includes ranges in the segments, where each costs a separate disk request.
    pub(crate) fn read_ranges(
        &mut self,
        ranges: &[Range<Offset>],
        bytes_max: usize,
    ) -> Option<CommittedRead> {
        let from = ranges.first()?.start;
        let is_serving = matches!(self.raft.role(), Role::Leader | Role::Follower);
        if !is_serving || from < self.earliest_offset() || self.awaits_compaction(from) {
            return None;
        }
        let compacted_end = self.first_offset_from_segments();
        if from >= compacted_end {
            let batches = self.read_ranges_from_tail(ranges, bytes_max)?;
            return (!batches.is_empty()).then_some(CommittedRead::Records(batches));
        }
        if !self.may_read_segment_files() || !self.disk_reads.has_free_consumer_slot() {
            return None;
        }
        let compacted = &ranges[..ranges.partition_point(|range| range.start < compacted_end)];
        let below = compacted.last()?.end.min(compacted_end);
        let compacted = compacted.iter().map(|one| one.start..one.end.min(below));
        let (dir, snapshot) = (self.segment_index.dir(), self.snapshots.newest()?);
        let read = SnapshotRead::record_ranges(dir, snapshot, compacted, bytes_max);
        let id = self.register_pending_read(PendingRead::Compacted { below, bytes_max });
        self.emit_work(Work::ReadSnapshot(id, read));
        Some(CommittedRead::Pending(id))
    }

    fn read_ranges_from_tail(
        &self,
        ranges: &[Range<Offset>],
        bytes_max: usize,
    ) -> Option<Vec<Bytes>> {
        let committed = self.raft.high_watermark()?;
        let mut batches: Vec<Bytes> = Vec::new();
        let (mut next, mut room) = (Offset(0), bytes_max);
        for range in ranges {
            next = next.max(range.start);
            while next < range.end {
                let mut parts = self.log_tail.read(next, room, range.end)?;
                if parts.is_empty() {
                    // The batch at `next` reaches beyond the range.
                    parts = self.log_tail.read(next, 1, committed)?;
                }
                let bytes: usize = parts.iter().map(Bytes::len).sum();
                if bytes > room && !batches.is_empty() {
                    return Some(batches);
                }
                next = batches_end_offset(parts.last()?)?;
                room = room.saturating_sub(bytes);
                batches.append(&mut parts);
            }
        }
        Some(batches)
    }

    /// Reads like [`Self::read_below`], but returns the batches that compaction has hidden, as long
    /// as a segment or the in-memory tail still has them. A small log is compacted more often than
    /// an archive reads it.
    pub(crate) fn read_preferring_uncompacted(
        &mut self,
        from: Offset,
        bytes_max: usize,
        end: Option<Offset>,
    ) -> CommittedRead {
        let is_available = self.serves_uncompacted(from);
        match end {
            Some(end) if is_available && from < end => self.read_uncompacted(from, bytes_max, end),
            _ => self.read_below(from, bytes_max, end),
        }
    }

    /// Returns whether [`Self::read_preferring_uncompacted`] has the original batches at `from`.
    pub(crate) fn serves_uncompacted(&self, from: Offset) -> bool {
        self.raft.role() == Role::Leader
            && from >= self.lowest_valid_fetch_offset()
            && from >= self.uncompacted_start_offset()
    }

    /// Returns the offset below which a consumer has missed records that retention has removed.
    fn lowest_valid_fetch_offset(&self) -> Offset {
        let earliest = self.earliest_offset();
        let readable_from = self.snapshots.newest().and_then(|info| info.readable_from);
        readable_from.unwrap_or(earliest).min(earliest)
    }

    /// Returns the first offset that [`Self::read_uncompacted`] can read. The in-memory tail can
    /// outlast the segments.
    pub(crate) fn uncompacted_start_offset(&self) -> Offset {
        let on_disk = self
            .log_start_after_trim()
            .max(self.raft.log_start_offset());
        on_disk.min(self.log_tail.start())
    }

    /// Reads batches as they were appended, from the in-memory tail or the segments. `end` must not
    /// exceed the high watermark.
    pub(crate) fn read_uncompacted(
        &mut self,
        from: Offset,
        bytes_max: usize,
        end: Offset,
    ) -> CommittedRead {
        match self.log_tail.lend(from, bytes_max, end) {
            Some(parts) if parts.is_empty() => CommittedRead::AtEnd,
            Some(parts) => CommittedRead::Records(parts),
            None if !self.may_read_segment_files() || !self.disk_reads.has_free_consumer_slot() => {
                CommittedRead::Busy
            }
            None => match self.segment_index.plan_for_consumer(from, bytes_max, end) {
                Some(plan) => {
                    CommittedRead::Pending(self.start_disk_read(plan, PendingRead::Consumer))
                }
                None => CommittedRead::AtEnd,
            },
        }
    }

    /// Reads batches as they were appended, if the in-memory tail has them. `end` must not exceed
    /// the high watermark.
    pub(crate) fn read_from_memory(
        &mut self,
        from: Offset,
        bytes_max: usize,
        end: Offset,
    ) -> Option<Vec<Bytes>> {
        self.log_tail.lend(from, bytes_max, end)
    }

    /// Returns whether a consumer can get the record at `offset` without a disk read.
    pub(crate) fn serves_from_memory(&self, offset: Offset) -> bool {
        offset >= self.first_offset_from_segments()
            && self.log_tail.read(offset, 0, offset).is_some()
    }

    /// Reads the batch that contains the committed record at `offset`. The record may be missing if
    /// it was overwritten and compacted away.
    pub(crate) fn read_batch_at_offset(&mut self, offset: Offset) -> CommittedRead {
        match self.log_tail.read(offset, 1, self.raft.log_end_offset()) {
            Some(batch) => CommittedRead::Records(batch),
            None => self.read_below(offset, 1, self.raft.high_watermark()),
        }
    }

    /// Starts reading the snapshot's records from `from` up to where the segments take over.
    fn read_snapshot(&mut self, id: ReadId, from: Offset, bytes_max: usize) {
        let snapshot = self.snapshots.newest().expect("it has what is asked for");
        let below = self.first_offset_from_segments();
        let read = PendingRead::Compacted { below, bytes_max };
        self.disk_reads
            .register_follow_up_read(id, self.raft.generation(), read);
        let read =
            SnapshotRead::records(self.segment_index.dir(), snapshot, from, below, bytes_max);
        self.emit_work(Work::ReadSnapshot(id, read));
    }

    /// Completes a consumer's snapshot read. If it found no records, continues with the segments.
    pub(super) fn on_compacted_read(
        &mut self,
        id: ReadId,
        below: Offset,
        bytes_max: usize,
        result: Result<Bytes, ReadError>,
    ) {
        let records = match result {
            // Retention has overtaken the reader, whose retry will get the precise error.
            Ok(records) if records.is_empty() && below < self.earliest_offset() => {
                Err(ErrorCode::KAFKA_STORAGE_ERROR)
            }
            Ok(records) if !records.is_empty() => Ok(records),
            // A newer snapshot covers more of the log by now.
            Ok(_) if below < self.first_offset_from_segments() => {
                return self.read_snapshot(id, below, bytes_max);
            }
            Ok(_) => {
                let start = below;
                let end = self.consumer_high_watermark().unwrap_or_default();
                match self.log_tail.read(start, bytes_max, end) {
                    Some(parts) => Ok(parts.concat().into()),
                    None if !self.may_read_segment_files() => Err(ErrorCode::KAFKA_STORAGE_ERROR),
                    None => match self.segment_index.plan_for_consumer(start, bytes_max, end) {
                        Some(plan) => {
                            self.disk_reads.register_follow_up_read(
                                id,
                                self.raft.generation(),
                                PendingRead::Consumer,
                            );
                            return self.emit_work(Work::Read(id, plan));
                        }
                        None => Ok(Bytes::new()),
                    },
                }
            }
            Err(error) => Err(self.on_snapshot_unreadable(error)),
        };
        self.emitted.push_back(Emitted::ConsumerRead(id, records));
    }
}
