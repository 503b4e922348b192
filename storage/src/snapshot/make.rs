//! Makes a snapshot from the one before and the log since.
//!
//! With `cleanup.policy=compact` it holds the latest record of each key before its end. The log is
//! read twice: first for the newest offset of each key, then for the records. If there are more
//! keys than fit into memory, the snapshot ends earlier. A newer record behind the end of the
//! snapshot does not count, or a replica would load a state that never was. With `delete` the
//! snapshot holds no records, only what is known of voters and producers.
//!
//! Blocks for as long as it takes to read the log since the last snapshot and to write the whole
//! state. It changes nothing but its own file.

mod uncompacted;

use crate::disk::{Disk, OpenMode, found};
use crate::error::{Context, Operation, ReadError, StorageError};
use crate::log::ages::Ages;
use crate::log::derived::DerivedState;
use crate::log::history_file::read_history;
use crate::log::producers::ProducerLimits;
use crate::log::scan::{ScanError, Scanner};
use crate::log::segment_index::SegmentIndex;
use crate::log::voter_sets::voters_in;
use crate::snapshot::check::records_end;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, path_of};
use crate::snapshot::key_map::{KEYS_MAX, KeyMap};
use crate::snapshot::latest::Latest;
use crate::snapshot::mutant::SnapshotMutant;
use crate::snapshot::scan::SnapshotScanner;
use crate::snapshot::state::StateSave;
use crate::snapshot::write::SnapshotWriter;
use quorate_format::StateBatch;
use quorate_format::{
    BatchError, BatchHeader, Cleanup, CleanupPolicy, KeyedRecord, LoggedVoters, Retainer,
    SnapshotHeader, SnapshotPlace, batches,
};
use quorate_raft::{Instant, Offset, OffsetAndEpoch};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Bytes of the log that are read at once.
const READ_BYTES: usize = 1024 * 1024;

/// Called with the bytes that were read or written since the last call, about every mebibyte. It
/// may wait, so that others get to the disk. False: stop.
pub type Pace<'a> = &'a mut dyn FnMut(u64) -> bool;

/// Why there is no snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The disk failed, or is full.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The snapshot before is damaged.
    #[error("{} is corrupt at byte {position}: {fault}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Where.
        position: u64,
        /// What is wrong.
        fault: String,
    },
    /// Whoever asked for it wants it no more.
    #[error("the snapshot was given up")]
    Stopped,
}

/// What a snapshot is to be made of.
#[derive(Clone, Debug)]
pub struct SnapshotPlan {
    /// The log as it was when the plan was made.
    pub(crate) index: SegmentIndex,
    pub(crate) previous: Option<SnapshotInfo>,
    /// All before is committed (exclusive).
    pub(crate) committed: Offset,
    pub(crate) policy: CleanupPolicy,
    pub(crate) cluster_id: Option<String>,
    pub(crate) producers: ProducerLimits,
    pub(crate) now_ms: i64,
    pub(crate) keys_max: usize,
    /// `expiry.rs` sets and explains these four.
    pub(super) expired_end: Offset,
    pub(super) tombstones_end: Option<Offset>,
    pub(super) ages: Option<Ages>,
    pub(super) stop: Arc<AtomicBool>,
    save: Option<Arc<StateSave>>,
    #[cfg(feature = "mutants")]
    pub(crate) mutant: Option<SnapshotMutant>,
}

/// What the log since the last snapshot says.
struct Since {
    /// End of what was read, and the epoch of its last batch.
    end: OffsetAndEpoch,
    last_timestamp: i64,
    producers: DerivedState,
    voters: Option<LoggedVoters>,
    keys: KeyMap,
    /// Its records that stay.
    latest: Latest,
    /// Its last data record.
    last_record: Option<Offset>,
    /// Its first tombstone.
    first_tombstone: Offset,
}

impl SnapshotPlan {
    /// A plan for the committed part of the log of `index`. `previous`: the newest snapshot.
    #[must_use]
    pub fn new(
        index: &SegmentIndex,
        previous: Option<&SnapshotInfo>,
        committed: Offset,
        policy: CleanupPolicy,
        cluster_id: Option<&str>,
        producers: ProducerLimits,
        now_ms: i64,
    ) -> Self {
        Self {
            index: index.clone(),
            previous: previous.cloned(),
            committed: committed.min(index.flushed_end()),
            policy,
            cluster_id: cluster_id.map(str::to_owned),
            producers,
            now_ms,
            keys_max: KEYS_MAX,
            expired_end: Offset(0),
            tombstones_end: None,
            ages: None,
            stop: Arc::default(),
            save: None,
            #[cfg(feature = "mutants")]
            mutant: None,
        }
    }

    /// Remembers fewer keys at once.
    #[must_use]
    pub fn with_keys_max(mut self, keys: usize) -> Self {
        self.keys_max = keys;
        self
    }

    /// With `delete`, this state takes the place of all records before its end. With `keep`, it is
    /// only hashed.
    #[doc(hidden)]
    #[must_use]
    pub fn saving(mut self, save: Arc<StateSave>) -> Self {
        assert_eq!(save.state.end, self.committed, "the end of a saved state");
        (self.expired_end, self.policy.retention_ms) = (self.committed, -1);
        self.save = Some(save);
        self
    }

    /// Makes this mistake.
    #[cfg(feature = "mutants")]
    pub fn make_mistake(&mut self, mutant: SnapshotMutant) {
        self.mutant = Some(mutant);
    }

    #[cfg(feature = "mutants")]
    pub(super) fn is_mutant(&self, mutant: SnapshotMutant) -> bool {
        self.mutant == Some(mutant)
    }

    #[cfg(not(feature = "mutants"))]
    #[allow(clippy::unused_self)]
    pub(super) fn is_mutant(&self, _: SnapshotMutant) -> bool {
        false
    }

    /// About how many bytes [`Self::run`] reads.
    #[must_use]
    pub fn work_bytes(&self) -> u64 {
        let state = self.previous.as_ref().map_or(0, |previous| previous.bytes);
        // The log is read twice.
        let since = 2 * self.index.bytes_from(self.start());
        match self.policy.cleanup {
            Cleanup::Compact => state + since,
            Cleanup::Keep | Cleanup::Delete => since / 2,
        }
    }

    /// When the snapshot is made, in ms since 1970.
    #[must_use]
    pub fn made_ms(&self) -> i64 {
        self.now_ms
    }

    /// Where the snapshot before ends, and with it the log that is read.
    fn start(&self) -> Offset {
        let previous = self.previous.as_ref().map(|previous| previous.id.offset);
        previous.unwrap_or_else(|| self.index.log_start())
    }

    fn tombstones_from(&self) -> Offset {
        self.previous
            .as_ref()
            .map_or(Offset(0), |previous| previous.tombstones_from)
    }

    /// Makes the snapshot, durably. `None` if it would cover nothing new.
    ///
    /// # Errors
    /// See [`SnapshotError`]. Nothing stays of a snapshot that was begun.
    pub fn run<D: Disk>(
        &self,
        disk: &D,
        pace: Pace<'_>,
    ) -> Result<Option<SnapshotInfo>, SnapshotError> {
        if let Some(ages) = &self.ages {
            // With the older file, records only stay for longer.
            let _ = ages.write(disk, self.index.dir());
        }
        let pace: Pace<'_> = &mut |bytes| pace(bytes) && !self.stop.load(Ordering::Relaxed);
        let limit = match self.policy.cleanup {
            Cleanup::Keep => return self.write_state(pace, |_| Ok(())).map(|()| None),
            Cleanup::Compact => self.committed,
            Cleanup::Delete => self.retained_from(disk)?,
        };
        let rewrites = self.is_mutant(SnapshotMutant::Rewritten) && self.previous.is_some();
        let limit = if rewrites { self.start() } else { limit };
        if limit <= self.start() && !rewrites {
            return Ok(None);
        }
        let since = self.read_since(disk, limit, pace)?;
        if since.end.offset <= self.start() && !rewrites {
            return Ok(None);
        }
        let path = path_of(self.index.dir(), since.end);
        // Nodes that load this snapshot rely on its bytes.
        if !rewrites
            && found(disk.file_bytes(&path))
                .during(Operation::Read, &path)?
                .is_some()
        {
            let there = open_snapshot(disk, &path);
            let corrupt = |error| SnapshotError::Corrupt {
                path,
                position: 0,
                fault: format!("{error}"),
            };
            return there.map(Some).map_err(corrupt);
        }
        let header = self.header(disk, &since);
        let dir = self.index.dir();
        let path = SnapshotWriter::<D>::usual_path(dir, since.end);
        let mut writer = SnapshotWriter::create(disk, dir, path, header)?;
        let written = match self.policy.cleanup {
            Cleanup::Compact => self.write_records(disk, &since, &mut writer, pace),
            Cleanup::Keep | Cleanup::Delete => {
                self.write_state(pace, |piece| writer.add_for_state(piece))
            }
        };
        if let Err(error) = written {
            writer.give_up();
            return Err(error);
        }
        if self.is_mutant(SnapshotMutant::NotFlushed) {
            writer.leave_unflushed();
        }
        Ok(Some(writer.finish()?))
    }

    fn write_state(
        &self,
        pace: Pace<'_>,
        mut store: impl FnMut(StateBatch<'_>) -> Result<(), StorageError>,
    ) -> Result<(), SnapshotError> {
        let Some(save) = &self.save else {
            return Ok(());
        };
        let saved = save.run(|piece| match pace(piece.len() as u64) {
            true => Ok(store(StateBatch::Piece(piece))?),
            false => Err(SnapshotError::Stopped),
        })?;
        let failed =
            |error| std::io::Error::other(format!("the state cannot save itself: {error}"));
        Ok(saved
            .map_err(failed)
            .during(Operation::Write, self.index.dir())?)
    }

    fn header<D: Disk>(&self, disk: &D, since: &Since) -> SnapshotHeader {
        let previous = self.previous.as_ref();
        let state = self.save.as_ref().map(|save| save.state);
        assert!(
            state.is_none_or(|state| state.end == since.end.offset),
            "the log ends before {state:?}"
        );
        let is_deleted = self.policy.cleanup == Cleanup::Delete;
        // A consumer loses nothing if only control records go after its offset.
        let readable_from = match (since.last_record.filter(|_| is_deleted), previous) {
            _ if state.is_some() => since.producers.data_end,
            (Some(last), _) => Offset(last.0 + 1),
            (None, Some(previous)) if is_deleted && previous.has_records() => {
                records_end(disk, self.index.dir(), previous)
            }
            (None, Some(previous)) => previous.readable_from.unwrap_or(previous.id.offset),
            (None, None) => self.index.log_start(),
        };
        let known = previous.and_then(|previous| previous.cluster_id.clone());
        SnapshotHeader {
            last_timestamp: since.last_timestamp,
            place: Some(SnapshotPlace {
                id: since.end,
                readable_from,
            }),
            cluster_id: self.cluster_id.clone().or(known),
            producers: Some(match self.is_mutant(SnapshotMutant::ProducersForgotten) {
                true => DerivedState::new(self.producers, since.end.offset)
                    .snapshot_newest(since.end.offset),
                false => since.producers.snapshot_newest(since.end.offset),
            }),
            earlier: self.earlier(since.end.offset),
            first_tombstone: Some(Offset(i64::MAX)),
            tombstones_from: Some(self.tombstones_from()),
            voters: since.voters.clone(),
            state,
            history: (read_history(disk, self.index.dir()).ok())
                .map(|stored| stored.history)
                .filter(|history| history.id != 0),
        }
    }

    /// Reads the log from the last snapshot on, up to `limit` or to as many keys as fit.
    fn read_since<D: Disk>(
        &self,
        disk: &D,
        limit: Offset,
        pace: Pace<'_>,
    ) -> Result<Since, SnapshotError> {
        let start = self.start();
        let is_compacted = self.policy.cleanup == Cleanup::Compact;
        let records = usize::try_from(limit.0 - start.0).unwrap_or(usize::MAX);
        let keys = if is_compacted {
            records.min(self.keys_max)
        } else {
            0
        };
        let previous = self.previous.as_ref();
        let producers = match previous {
            Some(previous) => snapshot_producers(disk, self.index.dir(), previous, self.producers)?,
            None => DerivedState::new(self.producers, start),
        };
        let voters = previous.and_then(|previous| previous.voters.as_ref());
        let mut since = Since {
            end: previous.map_or_else(OffsetAndEpoch::default, |previous| previous.id),
            last_timestamp: previous.map_or(0, |previous| previous.last_timestamp_ms),
            producers,
            voters: voters.map(|set| set.voters.clone()),
            keys: KeyMap::new(start, keys.max(1)),
            latest: Latest::new(start),
            last_record: None,
            first_tombstone: Offset(i64::MAX),
        };
        let mut retainer = Retainer::default();
        let surplus_end = self.surplus_end();
        self.walk(disk, start, limit, pace, |header, batch| {
            // The timestamps of its segment say nothing about a batch without one.
            if !is_compacted && header.max_timestamp < 0 && header.end_offset() > surplus_end {
                return Ok(false);
            }
            let count = usize::try_from(header.count).unwrap_or_default();
            let is_full = !since.keys.has_room(count) || header.end_offset() > since.keys.end();
            if is_compacted && !header.is_control() {
                if is_full && since.end.offset > start {
                    return Ok(false);
                }
                if is_full {
                    // One batch has to fit.
                    since.keys = KeyMap::new(start, count);
                }
                let (keys, latest) = (&mut since.keys, &mut since.latest);
                retainer.look_at(header, batch, |record| {
                    if !record.has_value {
                        since.first_tombstone = since.first_tombstone.min(record.offset);
                    }
                    match record.key {
                        Some(key) => keys.insert(key, record.offset),
                        None => latest.add(record.offset),
                    }
                })?;
                if self.is_mutant(SnapshotMutant::HiddenByLater)
                    && header.end_offset() == limit
                    && since.end.offset > start
                {
                    return Ok(false);
                }
            }
            if !header.is_control() {
                since.last_record = Some(header.last_offset());
            }
            since.producers.follow(Instant(0), header, batch);
            if header.is_control()
                && let Some(named) = voters_in(batch)
            {
                let before = since.voters.take().unwrap_or_default();
                since.voters = Some(LoggedVoters {
                    cluster_id: named.voters.cluster_id.clone().or(before.cluster_id),
                    policy: named.voters.policy.or(before.policy),
                    ..named.voters
                });
            }
            since.last_timestamp = header.max_timestamp;
            since.end = OffsetAndEpoch::new(header.end_offset(), header.epoch);
            Ok(true)
        })?;
        since.keys.add_to(&mut since.latest);
        Ok(since)
    }

    /// Calls `see` for each batch of the log from `from` to `to`, until it returns false.
    fn walk<D: Disk>(
        &self,
        disk: &D,
        from: Offset,
        to: Offset,
        pace: Pace<'_>,
        mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
    ) -> Result<(), SnapshotError> {
        let mut next = from;
        while next < to
            && let Some(plan) = self.index.plan(next, READ_BYTES, to)
        {
            let bytes = plan.run(disk)?;
            if !pace(bytes.len() as u64) {
                return Err(SnapshotError::Stopped);
            }
            let before = next;
            for found in batches(&bytes) {
                let seen = found.and_then(|(header, range)| {
                    next = header.end_offset();
                    see(&header, &bytes[range])
                });
                let corrupt = |fault: BatchError| SnapshotError::Corrupt {
                    path: plan.segment(),
                    position: 0,
                    fault: fault.to_string(),
                };
                if !seen.map_err(corrupt)? {
                    return Ok(());
                }
            }
            // A batch that ends behind `to`.
            if next == before {
                break;
            }
        }
        Ok(())
    }

    /// Writes the records that stay: those of the last snapshot, then those of the log.
    fn write_records<D: Disk>(
        &self,
        disk: &D,
        since: &Since,
        writer: &mut SnapshotWriter<'_, D>,
        pace: Pace<'_>,
    ) -> Result<(), SnapshotError> {
        let last_record = match since.last_record {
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
                let is_newest = match is_new {
                    true => since.latest.has(record.offset),
                    false => since.keys.get(key).is_none(),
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
            let (base, end) = (header.base_offset, header.end_offset());
            let may_have_first = since.first_tombstone < end && base < first_tombstone.get();
            let count = match is_new && base >= tombstones_end && !may_have_first {
                true => Some(since.latest.count(base, end)),
                false => None,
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
        self.walk(
            disk,
            self.start(),
            since.end.offset,
            pace,
            |header, batch| {
                if header.is_control() {
                    return Ok(true);
                }
                keep(header, batch, true)
            },
        )?;
        failed.map_or(Ok(()), Err)?;
        Ok(writer.set_tombstones(first_tombstone.get(), kept_from.get())?)
    }

    /// The last data record of the snapshot before.
    fn last_record_of_previous<D: Disk>(
        &self,
        disk: &D,
        pace: Pace<'_>,
    ) -> Result<Option<Offset>, SnapshotError> {
        let Some(previous) = &self.previous else {
            return Ok(None);
        };
        let path = path_of(self.index.dir(), previous.id);
        let (mut retainer, mut last) = (Retainer::default(), None);
        read_batches(disk, &path, previous, pace, |header, batch| {
            retainer.look_at(header, batch, |record| last = Some(record.offset))?;
            Ok(true)
        })?;
        Ok(last)
    }
}

/// Calls `see` for each batch with records of a snapshot, until it returns false.
fn read_batches<D: Disk>(
    disk: &D,
    path: &Path,
    snapshot: &SnapshotInfo,
    pace: Pace<'_>,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<(), SnapshotError> {
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let mut scanner = SnapshotScanner::of_records(&file, snapshot).during(Operation::Read, path)?;
    let mut paced = scanner.position();
    loop {
        let position = scanner.position();
        if position - paced >= READ_BYTES as u64 {
            if !pace(position - paced) {
                return Err(SnapshotError::Stopped);
            }
            paced = position;
        }
        let seen = match scanner.next() {
            Ok(None) => return Ok(()),
            Ok(Some(batch)) if batch.header.is_control() => Ok(true),
            Ok(Some(batch)) => see(&batch.header, batch.bytes),
            Err(ScanError::Fault(fault)) => Err(fault),
            Err(ScanError::Io(source)) => {
                return Err(StorageError::new(Operation::Read, path, position, source).into());
            }
        };
        match seen {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(fault) => {
                return Err(SnapshotError::Corrupt {
                    path: path.to_path_buf(),
                    position,
                    fault: fault.to_string(),
                });
            }
        }
    }
}

/// What the snapshot in `dir` says of idempotent producers. Kafka's says nothing.
///
/// # Errors
/// What the file system says.
pub fn snapshot_producers<D: Disk>(
    disk: &D,
    dir: &Path,
    snapshot: &SnapshotInfo,
    limits: ProducerLimits,
) -> Result<DerivedState, StorageError> {
    let path = path_of(dir, snapshot.id);
    let file = disk.open(&path, OpenMode::Read);
    let file = file.during(Operation::Open, &path)?;
    let mut scanner = Scanner::new(&file, 0, snapshot.data.0).during(Operation::Read, &path)?;
    let end = snapshot.id.offset;
    let header = match scanner.next() {
        Ok(batch) => batch.and_then(|batch| SnapshotHeader::decode(batch.bytes)),
        Err(ScanError::Io(source)) => {
            return Err(StorageError::new(Operation::Read, &path, 0, source));
        }
        Err(ScanError::Fault(fault)) => {
            let source = std::io::Error::new(std::io::ErrorKind::InvalidData, fault);
            return Err(StorageError::new(Operation::Read, &path, 0, source));
        }
    };
    let stored = header.and_then(|header| header.producers);
    let known = stored.and_then(|stored| DerivedState::restore(limits, end, &stored));
    Ok(known.unwrap_or_else(|| DerivedState::new(limits, end)))
}
