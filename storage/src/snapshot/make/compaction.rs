//! Finds the latest record of each key, and writes those.
//!
//! The keys of the whole log must be known before the first record is written. So the newest part
//! of the log stays in memory between both steps, and an older part stays in the page cache.

use super::pieces::{LogChunk, for_each_batch, for_each_snapshot_batch};
use super::summary::LogPrefixSummary;
use super::{Pace, SnapshotError, SnapshotPlan, uncompacted};
use crate::disk::Disk;
use crate::snapshot::info::snapshot_path;
use crate::snapshot::key_map::KeyMap;
use crate::snapshot::latest::RecordOffsetSet;
use crate::snapshot::write::SnapshotWriter;
use quorate_format::{BatchHeader, BatchRecordFilter, KeyedRecord};
use quorate_raft::{Mutant, Offset};
use std::cell::Cell;
use std::collections::VecDeque;

/// The maximum number of log bytes kept in memory between compaction's read and write passes. It
/// equals the default segment size, because rereading the active segment cannot use the page cache.
pub(super) const BUFFERED_BYTES_MAX: usize = 64 << 20;

/// The keys written since the previous snapshot.
pub(super) struct KeysSinceSnapshot {
    keys: KeyMap,
    /// The offsets of records that no later record supersedes.
    latest_record_offsets: RecordOffsetSet,
    first_tombstone_offset: Offset,
    /// The newest log chunks, buffered for the write pass.
    buffered_chunks: VecDeque<LogChunk>,
}

impl SnapshotPlan {
    /// Runs compaction's first pass, which finds the latest offset of each key and applies each
    /// batch to `summary`. Stops at offset `limit`, or earlier if the key map is full.
    pub(super) fn build_key_map<D: Disk>(
        &self,
        disk: &D,
        summary: &mut LogPrefixSummary,
        limit: Offset,
        pace: Pace<'_>,
    ) -> Result<KeysSinceSnapshot, SnapshotError> {
        let start = self.start_offset();
        let records = usize::try_from(limit.0 - start.0).unwrap_or(usize::MAX);
        let mut new = KeysSinceSnapshot {
            keys: KeyMap::new(start, records.min(self.compaction_keys_max).max(1)),
            latest_record_offsets: RecordOffsetSet::new(start),
            first_tombstone_offset: Offset(i64::MAX),
            buffered_chunks: VecDeque::new(),
        };
        let mut retainer = BatchRecordFilter::default();
        let mut take = |header: &BatchHeader, batch: &[u8]| {
            if !header.is_control() {
                let is_first = summary.log_end.offset == start;
                let count = usize::try_from(header.count).unwrap_or_default();
                if !new.keys.has_capacity(count) || header.end_offset() > new.keys.offset_limit() {
                    if !is_first {
                        return Ok(false);
                    }
                    // One batch has to fit.
                    new.keys = KeyMap::new(start, count);
                }
                retainer.for_each_record(header, batch, |record| {
                    if !record.has_value {
                        new.first_tombstone_offset = new.first_tombstone_offset.min(record.offset);
                    }
                    match record.key {
                        Some(key) => new.keys.insert(key, record.offset),
                        None => new.latest_record_offsets.add(record.offset),
                    }
                })?;
                let is_last = header.end_offset() == limit;
                if self.has_planted_bug(Mutant::HiddenByLater) && is_last && !is_first {
                    return Ok(false);
                }
            }
            summary.apply_batch(header, batch);
            Ok(true)
        };
        let mut held_bytes = 0;
        self.for_each_log_chunk(disk, start..limit, pace, |piece| {
            let goes_on = for_each_batch(&piece, &mut take)?;
            held_bytes += piece.bytes.len();
            new.buffered_chunks.push_back(piece);
            while let Some(oldest) = new
                .buffered_chunks
                .pop_front_if(|_| held_bytes > self.buffered_bytes_max)
            {
                held_bytes -= oldest.bytes.len();
            }
            Ok(goes_on)
        })?;
        new.keys
            .collect_latest_offsets(&mut new.latest_record_offsets);
        Ok(new)
    }

    /// Writes the surviving records of the previous snapshot, then those of the log.
    pub(super) fn write_compacted_records<D: Disk>(
        &self,
        disk: &D,
        summary: &LogPrefixSummary,
        new: KeysSinceSnapshot,
        writer: &mut SnapshotWriter<'_, D>,
        pace: Pace<'_>,
    ) -> Result<(), SnapshotError> {
        let last_record = match summary.last_data_record_offset {
            None => self.previous_snapshot_last_offset(disk, pace)?,
            last => last,
        };
        // Readers wait for the last record, so it stays even as a tombstone.
        let last_record = last_record.unwrap_or_default();
        let tombstones_end = self.expired_tombstones_end_offset().min(last_record);
        let first_tombstone = Cell::new(Offset(i64::MAX));
        let kept_from = Cell::new(self.tombstones_kept_from_offset());
        let mut retainer = BatchRecordFilter::default();
        let mut failed = None;
        let mut keep = |header: &BatchHeader, batch: &[u8], is_new: bool| {
            let stays = |record: KeyedRecord<'_>| {
                let Some(key) = record.key else {
                    return true;
                };
                let is_newest = if is_new {
                    new.latest_record_offsets.has(record.offset)
                } else {
                    new.keys.get(key).is_none()
                };
                let stays = is_newest && (record.has_value || record.offset >= tombstones_end);
                if stays && !record.has_value && record.offset < last_record {
                    first_tombstone.set(first_tombstone.get().min(record.offset));
                }
                if is_newest && !stays {
                    // It rises with each removal, also where it was only assumed.
                    // Readers notice that.
                    kept_from.set(Offset(
                        record.offset.max(self.tombstones_kept_from_offset()).0 + 1,
                    ));
                }
                stays
            };
            // Most batches stay or go as a whole.
            let base = header.base_offset;
            let end = header.end_offset();
            let may_have_first = new.first_tombstone_offset < end && base < first_tombstone.get();
            let count = if is_new && base >= tombstones_end && !may_have_first {
                Some(new.latest_record_offsets.count(base, end))
            } else {
                None
            };
            let kept = match count {
                Some(0) => None,
                Some(count) if count == end.0 - base.0 => Some(batch.into()),
                _ => retainer.retain(header, batch, stays)?,
            };
            let mut rest = kept.as_deref().unwrap_or_default();
            while !rest.is_empty() {
                let (batch, after) = rest.split_at(BatchHeader::parse(rest)?.size);
                if let Err(error) = writer.add_batch(batch) {
                    failed = Some(error);
                    return Ok(false);
                }
                rest = after;
            }
            Ok(true)
        };
        if let Some(previous) = &self.previous_snapshot {
            let path = snapshot_path(self.segment_index.dir(), previous.id);
            uncompacted::read_latest_record_per_key(
                disk,
                &path,
                previous,
                self.compaction_keys_max,
                pace,
                |header, batch| keep(header, batch, false),
            )?;
        }
        let end = summary.log_end.offset;
        let mut write = |piece: LogChunk| {
            for_each_batch(&piece, |header, batch| {
                let is_left_out = header.is_control() || header.end_offset() > end;
                Ok(is_left_out || keep(header, batch, true)?)
            })
        };
        let held_from = new
            .buffered_chunks
            .front()
            .map_or(end, |piece| piece.offsets.start);
        self.for_each_log_chunk(disk, self.start_offset()..held_from, pace, &mut write)?;
        for piece in new.buffered_chunks {
            if !pace(piece.bytes.len() as u64) {
                return Err(SnapshotError::Stopped);
            }
            if !write(piece)? {
                break;
            }
        }
        failed.map_or(Ok(()), Err)?;
        Ok(writer.set_tombstone_offsets(first_tombstone.get(), kept_from.get())?)
    }

    /// Returns the offset of the previous snapshot's last data record.
    fn previous_snapshot_last_offset<D: Disk>(
        &self,
        disk: &D,
        pace: Pace<'_>,
    ) -> Result<Option<Offset>, SnapshotError> {
        let Some(previous) = &self.previous_snapshot else {
            return Ok(None);
        };
        let path = snapshot_path(self.segment_index.dir(), previous.id);
        let mut retainer = BatchRecordFilter::default();
        let mut last = None;
        for_each_snapshot_batch(disk, &path, previous, pace, |header, batch| {
            retainer.for_each_record(header, batch, |record| last = Some(record.offset))?;
            Ok(true)
        })?;
        Ok(last)
    }
}
