//! Reads and compares the logs of surviving nodes for `quorate recover`.
//!
//! An already recovered directory has the highest epoch and offset but no additional records. So
//! until the recovered log is used, the original log is compared instead.

use crate::disk::file_disk::FileDisk;
use crate::disk::none_if_not_found;
use crate::error::{Context, Operation, ReadError, RecoveryError, StorageError};
use crate::log::history_file::read_history;
use crate::log::segment_index::SegmentIndex;
use crate::log::state_file::{PARTITION_METADATA_FILE_NAME, read_voter_holders};
use crate::log::voter_sets::LoggedSet;
use crate::recovery::found::InspectedLog;
use crate::recovery::resume::newest_voters;
use crate::snapshot::check::check_batches;
use crate::tools::live_copy::read_live_copy;
use crate::tools::recover::{Survivor, Tolerance, read_survivor};
use crate::tools::salvage::FileHidingDisk;
use quorate_format::{BatchHeader, batches};
use quorate_raft::{
    BOOTSTRAP_RECORDS_END_MAX, DirectoryId, Epoch, Holder, Offset, OffsetAndEpoch, StoredHistory,
};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The file that records a recovered log's start offset and the directory of the original log.
pub(super) const RECOVERED_MARKER_FILE_NAME: &str = "quorate-recovered";

/// Bytes of the log that are read at once.
const READ_CHUNK_BYTES: usize = 1024 * 1024;

/// The log of a stopped node.
#[derive(Debug)]
pub struct SurvivingLog {
    /// A summary of the log, for comparison with other nodes. If `previous_recovery_log_start` is
    /// set, it describes the original log that the earlier `quorate recover` preserved.
    pub summary: Survivor,
    /// The start of the log that an earlier `quorate recover` created here. `None` if there is no
    /// such log, or if it has been used since.
    pub previous_recovery_log_start: Option<OffsetAndEpoch>,
    /// The data directory of each fixed voter, as this node knew it.
    pub voter_directories: Vec<Holder>,
    /// The log's history ID (which distinguishes it from unrelated logs) and last known committed
    /// offset.
    pub history: StoredHistory,
    /// The corrupt state files that were ignored.
    pub damaged_state_files: Vec<PathBuf>,
    /// Whether the log looks like a copy of a running node, and was read up to its first unwritten
    /// part. Its node may have acknowledged more records.
    pub is_copy_of_running_node: bool,
    pub(super) inspection: InspectedLog,
}

impl SurvivingLog {
    /// Reads the log in `dir` without modifying it. `own` is its data directory's ID.
    ///
    /// # Errors
    /// Returns the error that startup would report.
    pub fn read(dir: &Path, own: DirectoryId) -> Result<Self, RecoveryError> {
        Self::read_current_or_archived_log(dir, own, false)
    }

    /// Like [`Self::read`], but also accepts files that were copied while their node was writing.
    ///
    /// # Errors
    /// Returns the error that startup would report, if such a copy does not explain it.
    pub fn read_allowing_live_copy(dir: &Path, own: DirectoryId) -> Result<Self, RecoveryError> {
        Self::read_current_or_archived_log(dir, own, true)
    }

    fn read_current_or_archived_log(
        dir: &Path,
        own: DirectoryId,
        accepts_live_copy: bool,
    ) -> Result<Self, RecoveryError> {
        let newest = Self::read_log_dir(dir, own, accepts_live_copy)?;
        let path = dir.join(RECOVERED_MARKER_FILE_NAME);
        let line = none_if_not_found(fs::read_to_string(&path)).during(Operation::Read, &path)?;
        let line = line.unwrap_or_default();
        let Some((start, folder)) = line.trim_end().split_once(' ') else {
            return Ok(newest);
        };
        let kept = dir.join(folder);
        let begun = newest.inspection.log_start;
        if start.parse() != Ok(begun.offset.0)
            || !kept.is_dir()
            || newest.is_copy_of_running_node
            || newest.has_writes_since_recovery()?
        {
            return Ok(newest);
        }
        Ok(Self {
            previous_recovery_log_start: Some(begun),
            ..Self::read_log_dir(&kept, own, true)?
        })
    }

    fn read_log_dir(
        dir: &Path,
        own: DirectoryId,
        accepts_live_copy: bool,
    ) -> Result<Self, RecoveryError> {
        let mut disk = FileHidingDisk::default();
        let whole =
            disk.read_hiding_corrupt_files(|disk| read_survivor(disk, dir, Tolerance::Salvage));
        let is_copy_of_running_node = whole.is_err();
        let (mut summary, inspection) = match whole {
            Err(fault) if accepts_live_copy => read_live_copy(dir, &fault).ok_or(fault)?,
            whole => whole?,
        };
        let history = disk.read_hiding_corrupt_files(|disk| Ok(read_history(disk, dir)?))?;
        exclude_forced_voter_sets(&mut summary, &inspection);
        Ok(Self {
            summary,
            previous_recovery_log_start: None,
            // A damaged list proves nothing, like a missing one.
            voter_directories: read_voter_holders(&FileDisk, dir, own).unwrap_or_default(),
            history,
            damaged_state_files: disk.0,
            is_copy_of_running_node,
            inspection,
        })
    }

    /// Returns whether this log lacks records that `other` knows to be committed.
    #[must_use]
    pub fn lacks_committed_records(&self, other: &Self) -> bool {
        let committed = other.history.committed_offset;
        let epoch_before = |log: &InspectedLog| {
            let mut epochs = log.epochs.iter();
            let last = epochs.rfind(|epoch| epoch.start_offset < committed);
            let is_kept = committed > log.log_start.offset && committed <= log.log_end;
            last.filter(|_| is_kept).map(|last| last.epoch)
        };
        let epochs = epoch_before(&self.inspection).zip(epoch_before(&other.inspection));
        committed > self.inspection.log_end || epochs.is_some_and(|(own, its)| own != its)
    }

    /// Returns whether the two logs may be replicas of the same log, so that comparing them makes
    /// sense.
    #[must_use]
    pub fn may_share_history(&self, other: &Self) -> bool {
        let ours = self.history.history_id;
        let theirs = other.history.history_id;
        let ids_agree = ours.id == theirs.id || ours.id == 0 || theirs.id == 0;
        let may_agree = ours.restore_origin_id == theirs.restore_origin_id && ids_agree
            || self.may_be_replica_lacking_history(other)
            || other.may_be_replica_lacking_history(self);
        let firsts = self
            .first_committed_epoch_and_crc()
            .zip(other.first_committed_epoch_and_crc());
        may_agree
            && firsts.is_none_or(|(own, its)| own == its)
            && !self.was_bootstrapped_independently(other)
            && !other.was_bootstrapped_independently(self)
    }

    /// Returns the epoch and CRC of the batch at offset 0, if it is known to be committed.
    ///
    /// Kafka and release 0.2.0 store no committed offset. In their logs, the batch is assumed to be
    /// committed once clients have appended records.
    fn first_committed_epoch_and_crc(&self) -> Option<(Epoch, u32)> {
        let lacks_history = self.history == StoredHistory::default();
        let is_committed = self.history.committed_offset > Offset(0)
            || self.history.history_id.id != 0
            || lacks_history && self.summary.log_end > BOOTSTRAP_RECORDS_END_MAX;
        let mut first = None;
        if is_committed && self.inspection.log_start.offset == Offset(0) {
            // Damage is reported when the records are checked.
            let _ = self.for_each_batch(|header, _| {
                first = Some((header.epoch, header.crc));
                Ok(false)
            });
        }
        first
    }

    /// Returns whether this log was bootstrapped by a single voter, independently of `other`.
    ///
    /// The evidence is that this log has a history ID and never had a second voter. In contrast,
    /// `other` has records and several voters, but no history ID.
    fn was_bootstrapped_independently(&self, other: &Self) -> bool {
        let has_several = |log: &Self| {
            let sets = newest_voters(&log.inspection);
            sets.iter().any(|set| set.voters.voters.len() > 1)
        };
        let is_whole = self.inspection.log_start.offset == Offset(0);
        let is_alone =
            is_whole && !newest_voters(&self.inspection).is_empty() && !has_several(self);
        let has_only_id = self.history.history_id.id != 0 && !other.history.history_id.is_known();
        has_only_id && is_alone && other.summary.log_end > Offset(0) && has_several(other)
    }

    /// Returns whether this log lacks a history ID but could still be a replica of `other`. For
    /// that, it must be empty or have reached the epoch at which the history of `other` began.
    fn may_be_replica_lacking_history(&self, other: &Self) -> bool {
        let log = &self.summary;
        let is_later = log.log_end.0 == 0 || log.last_epoch >= other.history.restore_epoch;
        !self.history.history_id.is_known() && is_later
    }

    /// Returns whether the node has stored a record since it was formatted or loaded a snapshot.
    #[must_use]
    pub fn has_records(&self) -> bool {
        self.summary.log_end > self.inspection.log_start.offset
    }

    /// Returns whether a node has ever opened the directory, or `quorate format` has made it.
    #[must_use]
    pub fn is_initialized(&self) -> bool {
        let is_damaged = |path: &PathBuf| path.ends_with(PARTITION_METADATA_FILE_NAME);
        self.inspection.has_partition_metadata
            || self.estimated_copy_bytes() > 0
            || self.damaged_state_files.iter().any(is_damaged)
    }

    /// Estimates the space needed to copy the records.
    #[must_use]
    pub fn estimated_copy_bytes(&self) -> u64 {
        let snapshot = self.inspection.snapshot.as_ref();
        self.inspection.log_bytes + snapshot.map_or(0, |snapshot| snapshot.bytes)
    }

    /// Validates all records that recovery would copy.
    ///
    /// # Errors
    /// Returns the first corruption found.
    pub fn check_records(&self) -> Result<(), RecoveryError> {
        if let Some(snapshot) = &self.inspection.snapshot {
            check_batches(&FileDisk, &snapshot.path(&self.summary.dir), |_, _| Ok(()))?;
        }
        Ok(self.for_each_batch(|_, _| Ok(true))?)
    }

    /// Returns whether a recovered log has received client records, group commits, or a voter or
    /// policy change.
    fn has_writes_since_recovery(&self) -> Result<bool, StorageError> {
        let sets = newest_voters(&self.inspection);
        let snapshot = self.inspection.snapshot.as_ref();
        let first = snapshot.and_then(|snapshot| snapshot.voters.as_ref()?.voters.policy);
        let is_changed = |LoggedSet { voters, .. }: &LoggedSet| {
            let is_other = |policy| policy != first.unwrap_or_default();
            voters.voters.len() != 1 || voters.policy.is_some_and(is_other)
        };
        let mut is_used = sets.iter().any(is_changed);
        self.for_each_batch(|header, batch| {
            is_used |= !header.is_control() || quorate_format::group_offset_in(batch).is_some();
            Ok(!is_used)
        })?;
        Ok(is_used)
    }

    /// Calls `see` for each batch of the segments, until it returns false.
    pub(super) fn for_each_batch(
        &self,
        mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, StorageError>,
    ) -> Result<(), StorageError> {
        let dir = &self.summary.dir;
        let found = &self.inspection;
        let mut next = found.log_start.offset;
        let end = found.log_end;
        let segments = found.indexed_segments.clone();
        let epochs = found.epochs.clone();
        let index = SegmentIndex::new(dir.clone(), next, end, segments, epochs);
        let damaged =
            |text: String| StorageError::new(Operation::Read, dir, 0, io::Error::other(text));
        while next < end {
            let before = next;
            let read = index.plan(next, READ_CHUNK_BYTES, end);
            let bytes = match read.map(|plan| plan.run(&FileDisk)).transpose() {
                Ok(bytes) => bytes.unwrap_or_default(),
                Err(ReadError::Storage(error)) => return Err(error),
                Err(error) => return Err(damaged(error.to_string())),
            };
            for batch in batches(&bytes) {
                let (header, range) = batch.map_err(|error| damaged(error.to_string()))?;
                next = header.end_offset();
                if !see(&header, &bytes[range])? {
                    return Ok(());
                }
            }
            if next == before {
                return Err(damaged(format!("no segment holds offset {next}")));
            }
        }
        Ok(())
    }
}

/// Excludes from `survivor` the voter set batches that release 0.2.0's `quorate recover` appended
/// to the log. No leader wrote them, so they must not make the log look more recent.
fn exclude_forced_voter_sets(survivor: &mut Survivor, found: &InspectedLog) {
    let named = found.voter_sets.encode();
    let headers = batches(&named).flatten().map(|(header, _)| header);
    let mut forced: Vec<BatchHeader> = headers.collect();
    let mut epochs = found.epochs.clone();
    // Kafka's leaders add their LeaderChange to the batch, as a third record.
    while let Some(header) = forced.pop().filter(|header| header.count <= 2)
        && header.end_offset() == survivor.log_end
        && epochs.pop().map(|last| last.start_offset) == Some(header.base_offset)
    {
        let before = epochs.last().map(|last| last.epoch);
        survivor.last_epoch = before.unwrap_or(found.log_start.epoch);
        survivor.log_end = header.base_offset;
        let mut sets = newest_voters(found).into_iter();
        survivor.voters = sets.rfind(|set| set.offset < header.base_offset);
    }
}
