//! Builds a snapshot from the previous snapshot and the committed log after it.
//!
//! With `cleanup.policy=compact`, the snapshot holds the latest record of each key. If the keys do
//! not fit in memory, it ends earlier. Records past its end never supersede records in it, or a
//! replica would load a state that never existed. With `delete`, it holds no records, only voters,
//! derived state and any state machine image.
//!
//! The work blocks and does not modify the log.

mod compaction;
mod pieces;
mod summary;
mod uncompacted;

use crate::disk::{Disk, OpenMode, none_if_not_found};
use crate::error::{Context, Operation, ReadError, StorageError};
use crate::log::ages::Ages;
use crate::log::derived::DerivedState;
use crate::log::history_file::read_history;
use crate::log::outline::Outline;
use crate::log::producers::ProducerLimits;
use crate::log::scan::{ScanError, Scanner};
use crate::log::segment_index::SegmentIndex;
use crate::snapshot::check::records_end;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, path_of};
use crate::snapshot::key_map::KEYS_MAX;
use crate::snapshot::mutant::SnapshotMutant;
use crate::snapshot::state::StateSave;
use crate::snapshot::write::SnapshotWriter;
use quorate_format::{Cleanup, CleanupPolicy, SnapshotHeader, SnapshotPlace, StateBatch};
use quorate_raft::Offset;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use summary::Summary;

/// A throttling callback, invoked about once per MiB with the bytes processed since the last call.
/// It may sleep, and returns `false` to cancel.
pub type Pace<'a> = &'a mut dyn FnMut(u64) -> bool;

/// An error from building a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The disk failed, or is full.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// An input of the new snapshot, such as the previous snapshot, is corrupt.
    #[error("{} is corrupt at byte {position}: {fault}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The byte position of the corruption.
        position: u64,
        /// A description of the corruption.
        fault: String,
    },
    /// The caller cancelled the snapshot.
    #[error("the snapshot was canceled")]
    Stopped,
}

/// The inputs and settings for building a snapshot.
#[derive(Clone, Debug)]
pub struct SnapshotPlan {
    /// The log as it was when the plan was made.
    pub(crate) index: SegmentIndex,
    pub(crate) previous: Option<SnapshotInfo>,
    /// The end offset (exclusive) of the committed, flushed log.
    pub(crate) committed: Offset,
    pub(crate) policy: CleanupPolicy,
    pub(crate) cluster_id: Option<String>,
    pub(crate) producers: ProducerLimits,
    pub(crate) now_ms: i64,
    pub(crate) keys_max: usize,
    held_bytes_max: usize,
    outline: Option<Outline>,
    is_late: bool,
    /// The offset below which records expire regardless of their timestamps.
    pub(super) expired_end: Offset,
    /// The quorum's high watermark, which lies beyond `committed` if the plan follows a leader.
    high_watermark: Offset,
    pub(super) tombstones_end: Option<Offset>,
    pub(super) ages: Option<Ages>,
    pub(super) stop: Arc<AtomicBool>,
    save: Option<Arc<StateSave>>,
    #[cfg(feature = "mutants")]
    pub(crate) mutant: Option<SnapshotMutant>,
}

impl SnapshotPlan {
    /// Creates a plan that covers the log up to `committed`. `previous` is the latest existing
    /// snapshot.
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
            held_bytes_max: compaction::BUFFERED_BYTES_MAX,
            outline: None,
            is_late: false,
            expired_end: Offset(0),
            high_watermark: committed,
            tombstones_end: None,
            ages: None,
            stop: Arc::default(),
            save: None,
            #[cfg(feature = "mutants")]
            mutant: None,
        }
    }

    /// Sets the maximum number of keys held in memory during compaction.
    #[must_use]
    pub fn with_keys_max(mut self, keys: usize) -> Self {
        self.keys_max = keys;
        self
    }

    /// Sets the maximum number of log bytes buffered during compaction.
    #[doc(hidden)]
    #[must_use]
    pub fn with_held_bytes_max(mut self, bytes: usize) -> Self {
        self.held_bytes_max = bytes;
        self
    }

    /// Sets the offset up to which readers may have read before retention removes any record.
    #[doc(hidden)]
    #[must_use]
    pub fn with_high_watermark(mut self, offset: Offset) -> Self {
        self.high_watermark = offset;
        self
    }

    /// Supplies in-memory checkpoints, which let the `delete` policy skip reading most of the log.
    #[doc(hidden)]
    #[must_use]
    pub fn with_outline(mut self, outline: &Outline) -> Self {
        self.outline = (self.policy.cleanup == Cleanup::Delete).then(|| outline.clone());
        self
    }

    /// Attaches a state machine image. Under the `delete` policy it replaces all earlier records;
    /// under `keep` it is only hashed.
    #[doc(hidden)]
    #[must_use]
    pub fn saving(mut self, save: Arc<StateSave>) -> Self {
        assert_eq!(save.state.end, self.committed, "the end of a saved state");
        (self.expired_end, self.policy.retention_ms) = (self.committed, -1);
        self.save = Some(save);
        self
    }

    /// Sets whether snapshotting has fallen behind the log.
    #[doc(hidden)]
    #[must_use]
    pub fn late(mut self, is_late: bool) -> Self {
        self.is_late = is_late;
        self
    }

    /// Returns whether the snapshot job is overdue and expensive (it compacts or saves a state
    /// machine). Such a job needs a fair share of CPU time.
    #[doc(hidden)]
    #[must_use]
    pub fn is_late(&self) -> bool {
        self.is_late && (self.policy.cleanup == Cleanup::Compact || self.save.is_some())
    }

    /// Injects a deliberate bug for mutation testing.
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

    /// Estimates the total bytes that [`Self::run`] reports to its [`Pace`].
    #[must_use]
    pub fn work_bytes(&self) -> u64 {
        let state = self.previous.as_ref().map_or(0, |previous| previous.bytes);
        let since = self.index.bytes_from(self.start());
        match self.policy.cleanup {
            // Once for the keys, and once for the records.
            Cleanup::Compact => state + 2 * since,
            Cleanup::Keep | Cleanup::Delete => since,
        }
    }

    /// Returns how many bytes snapshotting must process per appended byte to keep up with the log.
    #[doc(hidden)]
    #[must_use]
    pub fn work_per_appended(&self) -> u64 {
        match self.policy.cleanup {
            Cleanup::Compact => 5,
            Cleanup::Keep | Cleanup::Delete => 2,
        }
    }

    /// Returns the snapshot's creation time in Unix milliseconds.
    #[must_use]
    pub fn made_ms(&self) -> i64 {
        self.now_ms
    }

    /// Returns the offset at which reading starts: the previous snapshot's end, or the log start.
    fn start(&self) -> Offset {
        let previous = self.previous.as_ref().map(|previous| previous.id.offset);
        previous.unwrap_or_else(|| self.index.log_start())
    }

    fn tombstones_from(&self) -> Offset {
        self.previous
            .as_ref()
            .map_or(Offset(0), |previous| previous.tombstones_from)
    }

    /// Builds a durable snapshot. Returns `None` if it would cover nothing new.
    ///
    /// # Errors
    /// See [`SnapshotError`]. The partial file is removed.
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
        let mut summary = self.first_summary(disk)?;
        let new_keys = if self.policy.cleanup == Cleanup::Compact {
            Some(self.read_keys(disk, &mut summary, limit, pace)?)
        } else {
            self.apply_expired_batches(disk, &mut summary, limit, pace)?;
            None
        };
        if summary.end.offset <= self.start() && !rewrites {
            return Ok(None);
        }
        let path = path_of(self.index.dir(), summary.end);
        // Never overwrite an existing snapshot, because peers may be downloading it.
        if !rewrites
            && none_if_not_found(disk.file_bytes(&path))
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
        let header = self.header(disk, &summary);
        let dir = self.index.dir();
        let path = SnapshotWriter::<D>::default_path(dir, summary.end);
        let mut writer = SnapshotWriter::create(disk, dir, path, header)?;
        let written = match new_keys {
            Some(new) => self.write_records(disk, &summary, new, &mut writer, pace),
            None => self.write_state(pace, |piece| writer.add_for_state(piece)),
        };
        if let Err(error) = written {
            writer.abort();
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
        let saved = save.run(|piece| {
            if pace(piece.len() as u64) {
                Ok(store(StateBatch::Piece(piece))?)
            } else {
                Err(SnapshotError::Stopped)
            }
        })?;
        let failed = |error| {
            std::io::Error::other(format!("the state machine cannot save its state: {error}"))
        };
        Ok(saved
            .map_err(failed)
            .during(Operation::Write, self.index.dir())?)
    }

    fn header<D: Disk>(&self, disk: &D, summary: &Summary) -> SnapshotHeader {
        let previous = self.previous.as_ref();
        let state = self.save.as_ref().map(|save| save.state);
        assert!(
            state.is_none_or(|state| state.end == summary.end.offset),
            "the log ends before {state:?}"
        );
        let is_deleted = self.policy.cleanup == Cleanup::Delete;
        // A consumer loses nothing if only control records go after its offset.
        let readable_from = match (summary.last_record.filter(|_| is_deleted), previous) {
            _ if state.is_some() => summary.state.data_end,
            (Some(last), _) => Offset(last.0 + 1),
            (None, Some(previous)) if is_deleted && previous.has_records() => {
                records_end(disk, self.index.dir(), previous)
            }
            (None, Some(previous)) => previous.readable_from.unwrap_or(previous.id.offset),
            (None, None) => self.index.log_start(),
        };
        let known = previous.and_then(|previous| previous.cluster_id.clone());
        SnapshotHeader {
            last_timestamp: summary.last_timestamp,
            place: Some(SnapshotPlace {
                id: summary.end,
                readable_from,
            }),
            cluster_id: self.cluster_id.clone().or(known),
            producers: Some(if self.is_mutant(SnapshotMutant::ProducersForgotten) {
                DerivedState::new(self.producers, summary.end.offset)
                    .snapshot_newest(summary.end.offset)
            } else {
                summary.state.snapshot_newest(summary.end.offset)
            }),
            earlier: self.snapshot_times(summary.end.offset),
            first_tombstone: Some(Offset(i64::MAX)),
            tombstones_from: Some(match self.policy.cleanup {
                // Retention removes keys without tombstones, so every watch that has not read up
                // to this moment may have missed a deletion.
                Cleanup::Delete if self.save.is_none() => {
                    self.high_watermark.max(self.tombstones_from())
                }
                _ => self.tombstones_from(),
            }),
            voters: summary.voters.clone(),
            state,
            history: (read_history(disk, self.index.dir()).ok())
                .map(|stored| stored.history)
                .filter(|history| history.id != 0),
            protection: 0,
        }
    }
}

/// Reads the derived state from a snapshot's header. Kafka's snapshots yield an empty state.
///
/// # Errors
/// Fails if the header cannot be read.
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
