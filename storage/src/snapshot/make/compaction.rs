//! Finds the latest record of each key, and writes those.
//!
//! The keys of the whole log must be known before the first record is written. So the newest part
//! of the log stays in memory between both steps, and an older part stays in the page cache.

use super::pieces::{Piece, each_batch, read_batches};
use super::summary::Summary;
use super::{Pace, SnapshotError, SnapshotPlan, uncompacted};
use crate::disk::Disk;
use crate::snapshot::info::path_of;
use crate::snapshot::key_map::KeyMap;
use crate::snapshot::latest::Latest;
use crate::snapshot::mutant::SnapshotMutant;
use crate::snapshot::write::SnapshotWriter;
use quorate_format::{BatchHeader, KeyedRecord, Retainer};
use quorate_raft::Offset;
use std::cell::Cell;
use std::collections::VecDeque;

/// The maximum number of log bytes kept in memory between compaction's read and write passes. It
/// equals the default segment size, because rereading the active segment cannot use the page cache.
pub(super) const BUFFERED_BYTES_MAX: usize = 64 << 20;

/// The keys written since the previous snapshot.
pub(super) struct NewKeys {
    keys: KeyMap,
    /// The offsets of records that no later record supersedes.
    latest: Latest,
    first_tombstone: Offset,
    /// The newest log chunks, buffered for the write pass.
    buffered_chunks: VecDeque<Piece>,
}

impl SnapshotPlan {
    /// Runs compaction's first pass, which finds the latest offset of each key and applies each
    /// batch to `summary`. Stops at offset `limit`, or earlier if the key map is full.
    pub(super) fn read_keys<D: Disk>(
        &self,
        disk: &D,
        summary: &mut Summary,
        limit: Offset,
        pace: Pace<'_>,
    ) -> Result<NewKeys, SnapshotError> {
        let start = self.start();
        let records = usize::try_from(limit.0 - start.0).unwrap_or(usize::MAX);
        let mut new = NewKeys {
            keys: KeyMap::new(start, records.min(self.keys_max).max(1)),
            latest: Latest::new(start),
            first_tombstone: Offset(i64::MAX),
            buffered_chunks: VecDeque::new(),
        };
        let mut retainer = Retainer::default();
        let mut take = |header: &BatchHeader, batch: &[u8]| {
            if !header.is_control() {
                let is_first = summary.end.offset == start;
                let count = usize::try_from(header.count).unwrap_or_default();
                if !new.keys.has_capacity(count) || header.end_offset() > new.keys.end() {
                    if !is_first {
                        return Ok(false);
                    }
                    // One batch has to fit.
                    new.keys = KeyMap::new(start, count);
                }
                retainer.look_at(header, batch, |record| {
                    if !record.has_value {
                        new.first_tombstone = new.first_tombstone.min(record.offset);
                    }
                    match record.key {
                        Some(key) => new.keys.insert(key, record.offset),
                        None => new.latest.add(record.offset),
                    }
                })?;
                let is_last = header.end_offset() == limit;
                if self.is_mutant(SnapshotMutant::HiddenByLater) && is_last && !is_first {
                    return Ok(false);
                }
            }
            summary.apply_batch(header, batch);
            Ok(true)
        };
        let mut held_bytes = 0;
        self.each_piece(disk, start..limit, pace, |piece| {
            let goes_on = each_batch(&piece, &mut take)?;
            held_bytes += piece.bytes.len();
            new.buffered_chunks.push_back(piece);
            while let Some(oldest) = new
                .buffered_chunks
                .pop_front_if(|_| held_bytes > self.held_bytes_max)
            {
                held_bytes -= oldest.bytes.len();
            }
            Ok(goes_on)
        })?;
        new.keys.add_to(&mut new.latest);
        Ok(new)
    }

    /// Writes the surviving records of the previous snapshot, then those of the log.
    pub(super) fn write_records<D: Disk>(
        &self,
        disk: &D,
        summary: &Summary,
        new: NewKeys,
        writer: &mut SnapshotWriter<'_, D>,
        pace: Pace<'_>,
    ) -> Result<(), SnapshotError> {
        let last_record = match summary.last_record {
            None => self.last_record_of_previous(disk, pace)?,
            last => last,
        };
        // Readers wait for the last record, so it stays even as a tombstone.
        let last_record = last_record.unwrap_or_default();
        let tombstones_end = self.tombstones_end().min(last_record);
        let first_tombstone = Cell::new(Offset(i64::MAX));
        let kept_from = Cell::new(self.tombstones_from());
        let mut retainer = Retainer::default();
        let mut failed = None;
        let mut keep = |header: &BatchHeader, batch: &[u8], is_new: bool| {
            let stays = |record: KeyedRecord<'_>| {
                let Some(key) = record.key else {
                    return true;
                };
                let is_newest = if is_new {
                    new.latest.has(record.offset)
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
                    kept_from.set(Offset(record.offset.max(self.tombstones_from()).0 + 1));
                }
                stays
            };
            // Most batches stay or go as a whole.
            let base = header.base_offset;
            let end = header.end_offset();
            let may_have_first = new.first_tombstone < end && base < first_tombstone.get();
            let count = if is_new && base >= tombstones_end && !may_have_first {
                Some(new.latest.count(base, end))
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
                if let Err(error) = writer.add(batch) {
                    failed = Some(error);
                    return Ok(false);
                }
                rest = after;
            }
            Ok(true)
        };
        if let Some(previous) = &self.previous {
            let path = path_of(self.index.dir(), previous.id);
            uncompacted::read_latest(
                disk,
                &path,
                previous,
                self.keys_max,
                pace,
                |header, batch| keep(header, batch, false),
            )?;
        }
        let end = summary.end.offset;
        let mut write = |piece: Piece| {
            each_batch(&piece, |header, batch| {
                let is_left_out = header.is_control() || header.end_offset() > end;
                Ok(is_left_out || keep(header, batch, true)?)
            })
        };
        let held_from = new
            .buffered_chunks
            .front()
            .map_or(end, |piece| piece.offsets.start);
        self.each_piece(disk, self.start()..held_from, pace, &mut write)?;
        for piece in new.buffered_chunks {
            if !pace(piece.bytes.len() as u64) {
                return Err(SnapshotError::Stopped);
            }
            if !write(piece)? {
                break;
            }
        }
        failed.map_or(Ok(()), Err)?;
        Ok(writer.set_tombstones(first_tombstone.get(), kept_from.get())?)
    }

    /// Returns the offset of the previous snapshot's last data record.
    fn last_record_of_previous<D: Disk>(
        &self,
        disk: &D,
        pace: Pace<'_>,
    ) -> Result<Option<Offset>, SnapshotError> {
        let Some(previous) = &self.previous else {
            return Ok(None);
        };
        let path = path_of(self.index.dir(), previous.id);
        let mut retainer = Retainer::default();
        let mut last = None;
        read_batches(disk, &path, previous, pace, |header, batch| {
            retainer.look_at(header, batch, |record| last = Some(record.offset))?;
            Ok(true)
        })?;
        Ok(last)
    }
}
