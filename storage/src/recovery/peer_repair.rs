//! Repairs corruption that prevents startup, using data from other voters.
//!
//! The log is opened only afterwards, so the node never votes or acknowledges with fewer records
//! than it had.
//!
//! - A batch is replaced by a peer's batch with the same offset and epoch. Within one history, that
//!   pair identifies a batch.
//! - A snapshot is replaced by any snapshot that reaches the log start.
//! - A segment whose records the peers have trimmed is replaced by a snapshot that covers it.
//!
//! A repair is safe only if the end of the damaged range is known from the next segment, the marks
//! or the clean-shutdown marker. Otherwise the node does not start.

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, read_full, write_all};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::clean_shutdown::read_clean_shutdown;
use crate::log::log_start::LogStart;
use crate::log::marks::{SegmentMarks, has_nonzero_byte, read_recovery_marks};
use crate::log::recovery_point::RecoveryPoint;
use crate::log::scan::BatchScanner;
use crate::log::segment_index::{IndexedSegment, SegmentIndex};
use crate::log::state_file::{
    QUORUM_STATE_NAME, log_stores_voter_set, read_epoch_checkpoint, read_log_identity,
    read_quorum_state, write_quorum_state, write_quorum_state_without_voters,
};
use crate::log::voter_sets::{LoggedSet, VoterSets, read_voter_sets, voters_in};
use crate::recovery::inspect::segment_base_offsets;
use crate::recovery::snapshot::begin_replace_with_snapshot;
use crate::segment::{
    BLOCK_BYTES, SegmentFile, TEMPORARY_SUFFIX, is_bootstrap_snapshot, is_kafka_producer_snapshot,
    parse_segment_name, parse_snapshot_id, segment_path,
};
use crate::snapshot::check::check_snapshot;
use crate::snapshot::download::{Download, DownloadError};
use crate::snapshot::info::{SnapshotInfo, open_snapshot};
use bytes::Bytes;
use quorate_format::LogIdentity;
use quorate_raft::{ElectionState, Epoch, EpochStart, Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};

/// The upper bound on a segment's size.
const SEGMENT_BYTES_LIMIT: u64 = i32::MAX as u64;

/// A source of records and snapshots from other voters, used for repair.
pub trait PeerRepairSource {
    /// Fetches complete batches starting at offset `from`.
    fn fetch_records(&mut self, from: Offset) -> Option<Bytes>;

    /// Returns whether a voter reported that it no longer has the records last requested.
    fn has_peer_removed_records(&self) -> bool;

    /// Fetches the chunk of a snapshot at byte `position`, along with the snapshot's ID and size.
    ///
    /// For the first chunk, any snapshot that ends at or after `end` may be chosen. For later
    /// chunks, `end` is the exact end offset of the chosen snapshot.
    fn fetch_snapshot_chunk(
        &mut self,
        end: Offset,
        position: u64,
    ) -> Option<(OffsetAndEpoch, u64, Bytes)>;
}

/// The outcome of a repair attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerRepairOutcome {
    /// The reported damage was repaired. The log may still be damaged elsewhere.
    Done,
    /// No voter supplied the missing data. A retry may succeed.
    Lacking,
    /// No repair is guaranteed to restore everything that the node acknowledged.
    Unsafe,
}

/// Repairs the `damage` that `open_log` reported for `dir`. This may raise the stored epoch, so the
/// caller must reread `quorum-state`.
///
/// # Errors
/// Fails if a state file is also corrupt, or on an I/O error.
pub fn repair_log_from_peers<D: Disk>(
    disk: &D,
    dir: &Path,
    damage: &RecoveryError,
    others: &mut dyn PeerRepairSource,
) -> Result<PeerRepairOutcome, RecoveryError> {
    let Some(place) = locate_damaged_file(damage) else {
        return Ok(PeerRepairOutcome::Unsafe);
    };
    let file_names = disk.list(dir).during(Operation::List, dir)?;
    let identity = read_log_identity(disk, dir)?;
    let epochs = read_epoch_checkpoint(disk, dir)?;
    // A Kafka log does not record how much was durable.
    let is_ours = !file_names
        .iter()
        .any(|name| is_kafka_producer_snapshot(name));
    let (Some(log_identity), Some(epochs), true) = (identity, epochs, is_ours) else {
        return Ok(PeerRepairOutcome::Unsafe);
    };
    let log = DamagedLog {
        disk,
        dir,
        log_identity,
        epochs,
        segments: segment_base_offsets(&file_names),
        file_names,
    };
    match place {
        DamagedFile::Segment(base) => log.repair_segment(base, others),
        DamagedFile::Snapshot => {
            let start = LogStart::read(disk, dir)?.map(|start| start.offset_and_epoch.offset);
            let start = start.or(log.segments.first().copied()).unwrap_or_default();
            let loaded = log.download_snapshot(start, others)?;
            Ok(loaded.map_or(PeerRepairOutcome::Lacking, |_| PeerRepairOutcome::Done))
        }
    }
}

/// Returns the voter sets in the readable parts of a damaged log, in no particular order.
pub fn voters_of_damaged_log<D: Disk>(disk: &D, dir: &Path) -> Vec<LoggedSet> {
    let names = disk.list(dir).unwrap_or_default();
    let point = RecoveryPoint::read(disk, dir);
    let recovery_point = point
        .as_ref()
        .map_or(0, |point| point.segment_lengths.len());
    let stored = [
        read_voter_sets(disk, dir).ok(),
        point.map(|one| one.voter_set_batches),
    ];
    let stored = stored.into_iter().flatten();
    let stored = stored.filter_map(|content| VoterSets::decode(&content));
    let mut sets: Vec<LoggedSet> = stored.flat_map(|sets| sets.decoded_sets()).collect();
    let segments = segment_base_offsets(&names);
    let newest = segments
        .iter()
        .skip(recovery_point.min(segments.len().saturating_sub(2)));
    let segments = newest.map(|base| (segment_path(dir, *base, SegmentFile::Log), usize::MAX));
    let snapshots = names
        .iter()
        .filter(|name| parse_snapshot_id(name).is_some());
    let identity = read_log_identity(disk, dir).ok().flatten();
    // Kafka's snapshots name the voters after their header.
    for (path, count) in snapshots.map(|name| (dir.join(name), 3)).chain(segments) {
        let Ok(file) = disk.open(&path, OpenMode::Read) else {
            continue;
        };
        let Ok(mut scanner) = BatchScanner::new(&file, 0, u64::MAX) else {
            continue;
        };
        let name = path.file_name().and_then(|name| name.to_str());
        if let (Some(identity), Some((base, _))) = (identity, name.and_then(parse_segment_name))
            && let Ok(Some(marks)) = read_recovery_marks(&file, identity, base)
        {
            scanner.overlay(marks.unplaced, marks.layout.data_capacity_bytes());
        }
        for _ in 0..count {
            match scanner.next() {
                Ok(Some(batch)) => sets.extend(voters_in(batch.bytes)),
                _ => break,
            }
        }
    }
    sets
}

/// The file in which recovery found damage.
enum DamagedFile {
    /// The corrupt or missing segment with this base offset.
    Segment(Offset),
    Snapshot,
}

fn locate_damaged_file(damage: &RecoveryError) -> Option<DamagedFile> {
    let in_file = |path: &Path| {
        let name = path.file_name()?.to_str()?;
        match parse_segment_name(name) {
            Some((base, SegmentFile::Log)) => Some(DamagedFile::Segment(base)),
            _ => parse_snapshot_id(name)
                .filter(|_| !is_bootstrap_snapshot(name))
                .map(|_| DamagedFile::Snapshot),
        }
    };
    match damage {
        RecoveryError::Corrupt { segment, .. } => in_file(segment),
        RecoveryError::Storage(error) if error.is_corruption() => in_file(&error.path),
        RecoveryError::MissingSnapshot { .. } => Some(DamagedFile::Snapshot),
        RecoveryError::MissingSegment { from, .. } => Some(DamagedFile::Segment(*from)),
        RecoveryError::EndMismatch {
            closed_end,
            found_end,
            ..
        } if found_end < closed_end => Some(DamagedFile::Segment(*found_end)),
        _ => None,
    }
}

/// A log written by Quorate that is too damaged to open.
struct DamagedLog<'a, D> {
    disk: &'a D,
    dir: &'a Path,
    log_identity: LogIdentity,
    epochs: Vec<EpochStart>,
    file_names: Vec<String>,
    segments: Vec<Offset>,
}

impl<D: Disk> DamagedLog<'_, D> {
    fn repair_segment(
        &self,
        base: Offset,
        others: &mut dyn PeerRepairSource,
    ) -> Result<PeerRepairOutcome, RecoveryError> {
        let path = segment_path(self.dir, base, SegmentFile::Log);
        let file = none_if_not_found(self.disk.open(&path, OpenMode::Read))
            .during(Operation::Open, &path)?;
        let read_marks = |file| read_recovery_marks(file, self.log_identity, base);
        let marks = file.as_ref().map_or(Ok(None), read_marks);
        let marks = marks.during(Operation::Read, &path)?;
        let next = self.segments.iter().find(|next| **next > base).copied();
        let closed = read_clean_shutdown(self.disk, self.dir)?.map(|clean| clean.log_end_offset);
        let marked_end = || marks.as_ref()?.acknowledged_end_max();
        let Some(end) = next.or(closed).or_else(marked_end) else {
            return Ok(PeerRepairOutcome::Unsafe);
        };
        let active = marks.as_ref().filter(|_| next.is_none());
        // The newest groups may be torn, in which case no peer may have them. Repair older damage
        // first and let the next recovery classify them.
        let mut mended = PeerRepairOutcome::Unsafe;
        if let Some(active) = active {
            let durable = base..active.newest.durable_offset;
            mended = self.rebuild_segment(file.as_ref(), durable, marks.as_ref(), others)?;
        }
        if mended == PeerRepairOutcome::Unsafe {
            mended = self.rebuild_segment(file.as_ref(), base..end, marks.as_ref(), others)?;
        }
        if mended != PeerRepairOutcome::Lacking {
            return Ok(mended);
        }
        if let (Some(marks), Some(file)) = (active, &file) {
            let capacity = marks.layout.data_capacity_bytes();
            let more = has_nonzero_byte(file, marks.newest.end_position, capacity);
            // Perhaps only the mark of these batches is lost.
            if end <= marks.newest.end_offset && more.during(Operation::Read, &path)? {
                return Ok(PeerRepairOutcome::Lacking);
            }
        }
        self.replace_by_snapshot(end, next.is_none(), others)
    }

    /// Rebuilds the segment for `offsets` in a temporary file, and renames it into place when
    /// complete.
    ///
    /// An unsealed segment has `marks`. The bytes after the rebuilt batches, including the journal,
    /// are then copied unchanged. A damaged entry no longer matters once its batches are in place.
    fn rebuild_segment(
        &self,
        old: Option<&D::File>,
        offsets: std::ops::Range<Offset>,
        marks: Option<&SegmentMarks>,
        others: &mut dyn PeerRepairSource,
    ) -> Result<PeerRepairOutcome, StorageError> {
        let base = offsets.start;
        let end = offsets.end;
        let data_bytes = marks.map(|marks| marks.layout.data_capacity_bytes());
        let unplaced = marks
            .map(|marks| marks.unplaced.clone())
            .unwrap_or_default();
        let segment = IndexedSegment::new_sealed(base, data_bytes.unwrap_or(SEGMENT_BYTES_LIMIT));
        let dir = self.dir.to_path_buf();
        let index = SegmentIndex::new(dir, base, end, vec![segment], self.epochs.clone());
        let knows_epochs = (self.epochs.first()).is_some_and(|first| first.start_offset <= base);
        let Some(repair) = index.repair(base, end).filter(|_| knows_epochs) else {
            return Ok(PeerRepairOutcome::Unsafe);
        };
        let path = segment_path(self.dir, base, SegmentFile::Log);
        let mut part = path.clone().into_os_string();
        part.push(TEMPORARY_SUFFIX);
        let part = PathBuf::from(part);
        let new = self.disk.open(&part, OpenMode::Create);
        let new = new.during(Operation::Open, &part)?;
        let mut write = || {
            let old = old.unwrap_or(&new);
            let walked = repair.emit_local_or_fetched_batches(
                old,
                &unplaced,
                &path,
                &mut |from| others.fetch_records(from),
                &mut |batch, at, _| write_all(&new, batch, at).during(Operation::Write, &part),
            )?;
            let old_bytes = old.len().during(Operation::Read, &path)?;
            let has_surplus = data_bytes.is_none() && old_bytes > walked.position;
            if walked.next_offset != end {
                return Ok(PeerRepairOutcome::Lacking);
            } else if walked.fetched_batch_count == 0 && !has_surplus {
                return Ok(PeerRepairOutcome::Unsafe);
            }
            if let Some(capacity) = data_bytes {
                copy_rest_of_segment((old, &path), (&new, &part), walked.position, capacity)?;
            }
            new.sync_all().during(Operation::Flush, &part)?;
            let renamed = self.disk.rename(&part, &path);
            renamed.during(Operation::Rename, &path)?;
            let synced = self.disk.sync_dir(self.dir);
            synced.during(Operation::FlushDir, self.dir)?;
            Ok(PeerRepairOutcome::Done)
        };
        let mended = write();
        if !matches!(mended, Ok(PeerRepairOutcome::Done)) {
            // If this fails, the next startup removes the file.
            let _ = self.disk.remove(&part);
        }
        mended
    }

    /// Discards the log before `end`, if a local or downloaded snapshot covers it.
    fn replace_by_snapshot(
        &self,
        end: Offset,
        is_log_end: bool,
        others: &mut dyn PeerRepairSource,
    ) -> Result<PeerRepairOutcome, RecoveryError> {
        let reaches = |name: &&String| parse_snapshot_id(name).is_some_and(|id| id.offset >= end);
        let own = self
            .file_names
            .iter()
            .rev()
            .filter(reaches)
            .find_map(|name| {
                let path = self.dir.join(name);
                check_snapshot(self.disk, &path).ok()?;
                open_snapshot(self.disk, &path).ok()
            });
        let snapshot = match own {
            None if others.has_peer_removed_records() => self.download_snapshot(end, others)?,
            own => own,
        };
        let Some(snapshot) = snapshot else {
            return Ok(PeerRepairOutcome::Lacking);
        };
        let last = self.epochs.iter().rfind(|entry| entry.start_offset < end);
        match last.filter(|_| !is_log_end) {
            Some(last) => {
                let offset = end;
                let epoch = last.epoch;
                let start = LogStart {
                    offset_and_epoch: OffsetAndEpoch { offset, epoch },
                    is_snapshot_replacing_log: false,
                };
                start.write(self.disk, self.dir)?;
            }
            None => begin_replace_with_snapshot(self.disk, self.dir, self.log_identity, &snapshot)?,
        }
        Ok(PeerRepairOutcome::Done)
    }

    /// Downloads a snapshot that ends at or after `end` from another voter.
    fn download_snapshot(
        &self,
        end: Offset,
        others: &mut dyn PeerRepairSource,
    ) -> Result<Option<SnapshotInfo>, RecoveryError> {
        let first = others.fetch_snapshot_chunk(end, 0);
        let Some((id, size, mut piece)) = first.filter(|(id, ..)| id.offset >= end) else {
            return Ok(None);
        };
        self.raise_quorum_state_epoch(id.epoch)?;
        let mut download = Download::new(self.dir, id);
        let loaded = loop {
            match download.store(self.disk, &piece, size) {
                Ok(Some(snapshot)) => return Ok(Some(snapshot)),
                Ok(None) => {}
                Err(DownloadError::Damaged(_)) => break Ok(None),
                Err(DownloadError::Storage(error)) => break Err(error.into()),
            }
            match others.fetch_snapshot_chunk(id.offset, download.stored()) {
                Some(next) if (next.0, next.1) == (id, size) && !next.2.is_empty() => {
                    piece = next.2
                }
                _ => break Ok(None),
            }
        };
        Download::remove_unfinished(self.disk, self.dir)?;
        loaded
    }

    /// Raises the epoch in `quorum-state` to `epoch`, because the log must never be ahead of it.
    fn raise_quorum_state_epoch(&self, epoch: Epoch) -> Result<(), RecoveryError> {
        let disk = self.disk;
        let dir = self.dir;
        if read_quorum_state(disk, dir)?.is_none_or(|stored| stored.epoch >= epoch) {
            return Ok(());
        }
        let election = ElectionState {
            epoch,
            ..ElectionState::default()
        };
        let written = if log_stores_voter_set(disk, dir)? {
            write_quorum_state_without_voters(disk, dir, &election)
        } else {
            write_quorum_state(disk, dir, &election, &[])
        };
        Ok(written.during(Operation::WriteStateFile, &dir.join(QUORUM_STATE_NAME))?)
    }
}

/// Copies the bytes from `position` on. The journal begins at `capacity`.
fn copy_rest_of_segment<F: DiskFile>(
    (old, old_path): (&F, &Path),
    (new, new_path): (&F, &Path),
    mut position: u64,
    capacity: u64,
) -> Result<(), StorageError> {
    let mut buffer = vec![0; 1024 * 1024];
    let end = old.len().during(Operation::Read, old_path)?;
    while position < end {
        let is_journal = position >= capacity;
        let bytes = if is_journal {
            BLOCK_BYTES
        } else {
            (capacity - position) as usize
        };
        let bytes = bytes.min(buffer.len());
        let piece = &mut buffer[..bytes];
        match read_full(old, piece, position) {
            // Recovery has judged an unreadable block of the journal as if it had only zeros.
            Err(_) if is_journal => piece.fill(0),
            read => drop(read.during(Operation::Read, old_path)?),
        }
        write_all(new, piece, position).during(Operation::Write, new_path)?;
        position += bytes as u64;
    }
    Ok(())
}
