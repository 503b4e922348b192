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
use crate::log::ages::RecordAges;
use crate::log::derived::DerivedState;
use crate::log::history_file::read_history;
use crate::log::outline::DerivedStateCheckpoints;
use crate::log::producers::ProducerLimits;
use crate::log::scan::{BatchScanner, ScanError};
use crate::log::segment_index::SegmentIndex;
use crate::snapshot::check::snapshot_data_end_offset;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, snapshot_path};
use crate::snapshot::key_map::KEYS_MAX;
use crate::snapshot::state::PendingStateSave;
use crate::snapshot::write::SnapshotWriter;
use quorate_format::{Cleanup, CleanupPolicy, SnapshotHeader, SnapshotLogRange, StateMachineBatch};
use quorate_raft::{Mutant, Offset, PlantedBug};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use summary::LogPrefixSummary;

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
    pub(crate) segment_index: SegmentIndex,
    pub(crate) previous_snapshot: Option<SnapshotInfo>,
    /// The end offset (exclusive) of the committed, flushed log.
    pub(crate) committed_end_offset: Offset,
    pub(crate) cleanup_policy: CleanupPolicy,
    pub(crate) cluster_id: Option<String>,
    pub(crate) producer_limits: ProducerLimits,
    pub(crate) now_ms: i64,
    pub(crate) compaction_keys_max: usize,
    buffered_bytes_max: usize,
    state_checkpoints: Option<DerivedStateCheckpoints>,
    is_overdue: bool,
    /// The offset below which records expire regardless of their timestamps.
    pub(super) expired_end_offset: Offset,
    /// The quorum's high watermark, which lies beyond `committed_end_offset` if the plan follows a
    /// leader.
    high_watermark: Offset,
    pub(super) tombstone_removal_limit: Option<Offset>,
    pub(super) record_ages: Option<RecordAges>,
    pub(super) cancel_flag: Arc<AtomicBool>,
    state_to_save: Option<Arc<PendingStateSave>>,
    planted_bug: PlantedBug,
}

impl SnapshotPlan {
    /// Creates a plan that covers the log up to `committed`. `previous` is the latest existing
    /// snapshot.
    #[must_use]
    pub fn new(
        index: &SegmentIndex,
        previous: Option<&SnapshotInfo>,
        committed: Offset,
        cleanup_policy: CleanupPolicy,
        cluster_id: Option<&str>,
        producer_limits: ProducerLimits,
        now_ms: i64,
    ) -> Self {
        Self {
            segment_index: index.clone(),
            previous_snapshot: previous.cloned(),
            committed_end_offset: committed.min(index.flushed_end()),
            cleanup_policy,
            cluster_id: cluster_id.map(str::to_owned),
            producer_limits,
            now_ms,
            compaction_keys_max: KEYS_MAX,
            buffered_bytes_max: compaction::BUFFERED_BYTES_MAX,
            state_checkpoints: None,
            is_overdue: false,
            expired_end_offset: Offset(0),
            high_watermark: committed,
            tombstone_removal_limit: None,
            record_ages: None,
            cancel_flag: Arc::default(),
            state_to_save: None,
            planted_bug: PlantedBug::default(),
        }
    }

    /// Sets the maximum number of keys held in memory during compaction.
    #[must_use]
    pub fn with_keys_max(mut self, keys: usize) -> Self {
        self.compaction_keys_max = keys;
        self
    }

    /// Sets the maximum number of log bytes buffered during compaction.
    #[must_use]
    pub fn with_buffered_bytes_max(mut self, bytes: usize) -> Self {
        self.buffered_bytes_max = bytes;
        self
    }

    /// Sets the offset up to which readers may have read before retention removes any record.
    #[must_use]
    pub fn with_high_watermark(mut self, offset: Offset) -> Self {
        self.high_watermark = offset;
        self
    }

    /// Supplies in-memory checkpoints, which let the `delete` policy skip reading most of the log.
    #[must_use]
    pub fn with_state_checkpoints(mut self, outline: &DerivedStateCheckpoints) -> Self {
        self.state_checkpoints =
            (self.cleanup_policy.cleanup == Cleanup::Delete).then(|| outline.clone());
        self
    }

    /// Attaches a state machine image. Under the `delete` policy it replaces all earlier records;
    /// under `keep` it is only hashed.
    #[must_use]
    pub fn with_state_to_save(mut self, save: Arc<PendingStateSave>) -> Self {
        assert_eq!(
            save.metadata.applied_end_offset, self.committed_end_offset,
            "the end of a saved state"
        );
        (self.expired_end_offset, self.cleanup_policy.retention_ms) =
            (self.committed_end_offset, -1);
        self.state_to_save = Some(save);
        self
    }

    /// Sets whether snapshotting has fallen behind the log.
    #[must_use]
    pub fn with_overdue_flag(mut self, is_late: bool) -> Self {
        self.is_overdue = is_late;
        self
    }

    /// Returns whether the snapshot job is overdue and expensive (it compacts or saves a state
    /// machine). Such a job needs a fair share of CPU time.
    #[must_use]
    pub fn is_overdue_and_expensive(&self) -> bool {
        self.is_overdue
            && (self.cleanup_policy.cleanup == Cleanup::Compact || self.state_to_save.is_some())
    }

    /// Plants `mutant` in this plan. Does nothing in a production build.
    pub fn plant_bug(&mut self, mutant: Option<Mutant>) {
        self.planted_bug = PlantedBug::new(mutant);
    }

    pub(super) fn has_planted_bug(&self, mutant: Mutant) -> bool {
        self.planted_bug.is(mutant)
    }

    /// Estimates the total bytes that [`Self::run`] reports to its [`Pace`].
    #[must_use]
    pub fn work_bytes(&self) -> u64 {
        let state = self
            .previous_snapshot
            .as_ref()
            .map_or(0, |previous| previous.bytes);
        let since = self.segment_index.bytes_from(self.start_offset());
        match self.cleanup_policy.cleanup {
            // Once for the keys, and once for the records.
            Cleanup::Compact => state + 2 * since,
            Cleanup::Keep | Cleanup::Delete => since,
        }
    }

    /// Returns how many bytes snapshotting must process per appended byte to keep up with the log.
    #[must_use]
    pub fn work_bytes_per_appended_byte(&self) -> u64 {
        match self.cleanup_policy.cleanup {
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
    fn start_offset(&self) -> Offset {
        let previous = self
            .previous_snapshot
            .as_ref()
            .map(|previous| previous.id.offset);
        previous.unwrap_or_else(|| self.segment_index.log_start())
    }

    fn tombstones_kept_from_offset(&self) -> Offset {
        self.previous_snapshot
            .as_ref()
            .map_or(Offset(0), |previous| previous.tombstones_kept_from_offset)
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
        if let Some(ages) = &self.record_ages {
            // With the older file, records only stay for longer.
            let _ = ages.write(disk, self.segment_index.dir());
        }
        let pace: Pace<'_> = &mut |bytes| pace(bytes) && !self.cancel_flag.load(Ordering::Relaxed);
        let limit = match self.cleanup_policy.cleanup {
            Cleanup::Keep => return self.write_state_image(pace, |_| Ok(())).map(|()| None),
            Cleanup::Compact => self.committed_end_offset,
            Cleanup::Delete => self.log_start_after_retention(disk)?,
        };
        let rewrites =
            self.has_planted_bug(Mutant::SnapshotRewritten) && self.previous_snapshot.is_some();
        let limit = if rewrites { self.start_offset() } else { limit };
        if limit <= self.start_offset() && !rewrites {
            return Ok(None);
        }
        let mut summary = self.summary_at_previous_snapshot(disk)?;
        let new_keys = if self.cleanup_policy.cleanup == Cleanup::Compact {
            Some(self.build_key_map(disk, &mut summary, limit, pace)?)
        } else {
            self.apply_expired_batches(disk, &mut summary, limit, pace)?;
            None
        };
        if summary.log_end.offset <= self.start_offset() && !rewrites {
            return Ok(None);
        }
        let path = snapshot_path(self.segment_index.dir(), summary.log_end);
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
        let header = self.build_header(disk, &summary);
        let dir = self.segment_index.dir();
        let path = SnapshotWriter::<D>::default_path(dir, summary.log_end);
        let mut writer = SnapshotWriter::create(disk, dir, path, header)?;
        let written = match new_keys {
            Some(new) => self.write_compacted_records(disk, &summary, new, &mut writer, pace),
            None => self.write_state_image(pace, |piece| writer.add_state_machine_batch(piece)),
        };
        if let Err(error) = written {
            writer.abort();
            return Err(error);
        }
        if self.has_planted_bug(Mutant::TrimmedTooEarly) {
            writer.skip_final_flush();
        }
        Ok(Some(writer.finish()?))
    }

    fn write_state_image(
        &self,
        pace: Pace<'_>,
        mut store: impl FnMut(StateMachineBatch<'_>) -> Result<(), StorageError>,
    ) -> Result<(), SnapshotError> {
        let Some(save) = &self.state_to_save else {
            return Ok(());
        };
        let saved = save.serialize_in_chunks(|piece| {
            if pace(piece.len() as u64) {
                Ok(store(StateMachineBatch::Piece(piece))?)
            } else {
                Err(SnapshotError::Stopped)
            }
        })?;
        let failed = |error| {
            std::io::Error::other(format!("the state machine cannot save its state: {error}"))
        };
        Ok(saved
            .map_err(failed)
            .during(Operation::Write, self.segment_index.dir())?)
    }

    fn build_header<D: Disk>(&self, disk: &D, summary: &LogPrefixSummary) -> SnapshotHeader {
        let previous = self.previous_snapshot.as_ref();
        let state_image = self.state_to_save.as_ref().map(|save| save.metadata);
        assert!(
            state_image
                .is_none_or(|state_image| state_image.applied_end_offset == summary.log_end.offset),
            "the log ends before {state_image:?}"
        );
        let is_deleted = self.cleanup_policy.cleanup == Cleanup::Delete;
        // A consumer loses nothing if only control records go after its offset.
        let first_readable_offset = match (
            summary.last_data_record_offset.filter(|_| is_deleted),
            previous,
        ) {
            _ if state_image.is_some() => summary.derived_state.data_end,
            (Some(last), _) => Offset(last.0 + 1),
            (None, Some(previous)) if is_deleted && previous.has_records() => {
                snapshot_data_end_offset(disk, self.segment_index.dir(), previous)
            }
            (None, Some(previous)) => previous.readable_from.unwrap_or(previous.id.offset),
            (None, None) => self.segment_index.log_start(),
        };
        let known = previous.and_then(|previous| previous.cluster_id.clone());
        SnapshotHeader {
            last_timestamp: summary.last_timestamp,
            log_range: Some(SnapshotLogRange {
                snapshot_id: summary.log_end,
                first_readable_offset,
            }),
            cluster_id: self.cluster_id.clone().or(known),
            encoded_derived_state: Some(if self.has_planted_bug(Mutant::ProducersForgotten) {
                DerivedState::new(self.producer_limits, summary.log_end.offset)
                    .encode_for_snapshot(summary.log_end.offset)
            } else {
                summary
                    .derived_state
                    .encode_for_snapshot(summary.log_end.offset)
            }),
            earlier_snapshots: self.snapshot_creation_times(summary.log_end.offset),
            first_tombstone_offset: Some(Offset(i64::MAX)),
            tombstones_kept_from_offset: Some(match self.cleanup_policy.cleanup {
                // Retention removes keys without tombstones, so every watch that has not read up
                // to this moment may have missed a deletion.
                Cleanup::Delete if self.state_to_save.is_none() => {
                    self.high_watermark.max(self.tombstones_kept_from_offset())
                }
                _ => self.tombstones_kept_from_offset(),
            }),
            voters: summary.voters.clone(),
            state_image,
            history_id: (read_history(disk, self.segment_index.dir()).ok())
                .map(|stored| stored.history_id)
                .filter(|history| history.id != 0),
            access_control_flags: 0,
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
    let path = snapshot_path(dir, snapshot.id);
    let file = disk.open(&path, OpenMode::Read);
    let file = file.during(Operation::Open, &path)?;
    let mut scanner =
        BatchScanner::new(&file, 0, snapshot.data_byte_range.0).during(Operation::Read, &path)?;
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
    let stored = header.and_then(|header| header.encoded_derived_state);
    let known = stored.and_then(|stored| DerivedState::decode(limits, end, &stored));
    Ok(known.unwrap_or_else(|| DerivedState::new(limits, end)))
}
