//! Writes the log with which one survivor continues alone: a snapshot with all its records and
//! itself as the only voter. `swap.rs` puts that log in the place of the old one.

use crate::disk::Disk;
use crate::disk::file_disk::FileDisk;
use crate::disk::reserve::write_file_atomically;
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::state_file::{PARTITION_METADATA_FILE_NAME, read_partition_metadata};
use crate::recovery::resume::newest_voters;
use crate::snapshot::check::{check_batches, scan_for_data_end_offset};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::write::SnapshotWriter;
use crate::tools::fresh_start::{NewLogParams, write_new_log_state_files};
use crate::tools::remains::{RECOVERED_MARKER_FILE_NAME, SurvivingLog};
use crate::tools::swap::{abort_swap, next_archive_dir_name, prepare_swap, swap_log_files};
use quorate_format::StateMachineBatch;
use quorate_format::{
    BatchHeader, LoggedVoter, LoggedVoters, SnapshotHeader, SnapshotLogRange,
    encode_partition_metadata, stamp,
};
use quorate_raft::{Offset, OffsetAndEpoch, RestoreGapState};
use std::io;
use std::path::{Path, PathBuf};

/// The single-voter log that `quorate recover` builds from a surviving node's log.
#[derive(Debug)]
pub struct ReplacementLog<'a> {
    /// The log's directory in the data directory.
    pub dir: &'a Path,
    /// The surviving log to copy.
    pub surviving_log: &'a SurvivingLog,
    /// The new log's start offset, and an epoch above any that the old quorum used.
    pub log_start: OffsetAndEpoch,
    /// The only voter of the new quorum.
    pub voter: LoggedVoter,
    /// The id of the cluster, if the node knows it.
    pub cluster_id: Option<&'a str>,
    /// The topic ID to use if `partition.metadata` is unreadable.
    pub topic_id: [u8; 16],
}

impl ReplacementLog<'_> {
    /// Returns the directory that holds the survivor's old log after [`Self::write`].
    #[must_use]
    pub fn old_log_archive_dir(&self) -> PathBuf {
        match self.surviving_log.previous_recovery_log_start {
            Some(_) => self.surviving_log.summary.dir.clone(),
            None => self.dir.join(next_archive_dir_name(self.dir)),
        }
    }

    /// Writes the new log and swaps it with the old one. `progress` is called with the number of
    /// bytes copied since the previous call.
    ///
    /// # Errors
    /// Fails on an I/O error or if the old log is corrupt. The old files are preserved.
    pub fn write(&self, progress: &mut dyn FnMut(u64)) -> Result<(), RecoveryError> {
        let new = prepare_swap(self.dir)?;
        if let Err(error) = self.write_files(&new, progress) {
            // The first error matters, and the next run removes what stays.
            let _ = abort_swap(self.dir);
            return Err(error);
        }
        Ok(swap_log_files(self.dir)?)
    }

    fn write_files(&self, new: &Path, progress: &mut dyn FnMut(u64)) -> Result<(), RecoveryError> {
        let path = SnapshotWriter::<FileDisk>::default_path(new, self.log_start);
        let mut writer =
            SnapshotWriter::create(&FileDisk, new, path, self.build_snapshot_header()?)?;
        let mut add = |header: &BatchHeader, batch: &[u8]| {
            progress(header.size as u64);
            writer.copy_batch(header, batch)
        };
        let copied = self.copy_snapshot(&mut add)?;
        self.surviving_log.for_each_batch(|header, batch| {
            if header.base_offset >= copied {
                add(header, batch)?;
            }
            Ok(true)
        })?;
        if self
            .surviving_log
            .inspection
            .derived_state
            .state_machine
            .is_some()
        {
            writer.add_state_machine_batch(StateMachineBatch::Restore(self.log_start.offset))?;
        }
        writer.finish()?;
        let random = FileDisk.unique_id().during(Operation::Read, new)?;
        let beginning = NewLogParams {
            snapshot_id: self.log_start,
            origin_id: u128::from_be_bytes(random) as u64,
            offset_gap: RestoreGapState::Settled,
            static_voters: None,
            log_version: self
                .surviving_log
                .inspection
                .derived_state
                .required_log_version(),
        };
        write_new_log_state_files(&FileDisk, new, &beginning)?;
        let kept = self.old_log_archive_dir();
        let folder = kept.file_name().unwrap_or_default().display();
        let line = format!("{} {folder}\n", self.log_start.offset);
        let topic_id = read_partition_metadata(&FileDisk, self.dir).ok().flatten();
        let topic_id = topic_id.unwrap_or(self.topic_id);
        for (name, content) in [
            (RECOVERED_MARKER_FILE_NAME, line.into_bytes()),
            (
                PARTITION_METADATA_FILE_NAME,
                encode_partition_metadata(topic_id),
            ),
        ] {
            write_file_atomically(&FileDisk, new, name, &content)
                .during(Operation::WriteStateFile, &new.join(name))?;
        }
        Ok(())
    }

    /// Returns the end offset of the last data record. Snapshots from release 0.2.0 only yield an
    /// estimate, which is corrected here.
    fn data_end_offset(&self) -> Result<Offset, RecoveryError> {
        let known = self.surviving_log.inspection.derived_state.data_end;
        let is_before = |one: &&SnapshotInfo| {
            one.readable_from.is_some() && known.0.checked_sub(1) == Some(one.id.offset.0)
        };
        let Some(snapshot) = self.source_snapshot().filter(is_before) else {
            return Ok(known);
        };
        let mut is_data = false;
        self.surviving_log.for_each_batch(|header, _| {
            is_data = !header.is_control() && header.end_offset() == known;
            Ok(header.end_offset() < known)
        })?;
        if is_data {
            Ok(known)
        } else {
            scan_for_data_end_offset(&FileDisk, &snapshot.path(&self.surviving_log.summary.dir))
        }
    }

    fn build_snapshot_header(&self) -> Result<SnapshotHeader, RecoveryError> {
        let found = &self.surviving_log.inspection;
        let mut producers = found.derived_state.clone();
        producers.data_end = self.data_end_offset()?;
        let snapshot = self.source_snapshot();
        let readable = snapshot.map(|one| one.readable_from.unwrap_or(one.id.offset));
        let mut sets = newest_voters(found);
        sets.extend(snapshot.and_then(|snapshot| snapshot.voters.clone()));
        sets.sort_by_key(|set| set.offset);
        let mut sets = sets.into_iter().rev();
        let named = sets.clone().find_map(|set| set.voters.cluster_id);
        let cluster_id = self.cluster_id.map(str::to_owned).or(named);
        Ok(SnapshotHeader {
            last_timestamp: snapshot.map_or(0, |snapshot| snapshot.last_timestamp_ms),
            log_range: Some(SnapshotLogRange {
                snapshot_id: self.log_start,
                first_readable_offset: readable.unwrap_or(found.log_start.offset),
            }),
            cluster_id: cluster_id.clone(),
            state_image: snapshot.and_then(|snapshot| snapshot.state),
            encoded_derived_state: Some(producers.encode_for_snapshot(self.log_start.offset)),
            voters: Some(LoggedVoters {
                voters: vec![self.voter.clone()],
                cluster_id,
                policy: sets.find_map(|set| set.voters.policy),
                ..LoggedVoters::default()
            }),
            ..SnapshotHeader::default()
        })
    }

    /// Returns the snapshot to copy early records from. A Kafka snapshot is used only if the log
    /// was trimmed.
    fn source_snapshot(&self) -> Option<&SnapshotInfo> {
        let found = &self.surviving_log.inspection;
        let is_shortened = found.log_start.offset > Offset(0);
        let snapshot = found.snapshot.as_ref();
        snapshot.filter(|snapshot| snapshot.readable_from.is_some() || is_shortened)
    }

    /// Passes the batches of the old log's snapshot to `add`. Returns the snapshot's end offset, or
    /// 0 if there is no snapshot to copy.
    fn copy_snapshot(
        &self,
        add: &mut impl FnMut(&BatchHeader, &[u8]) -> Result<(), StorageError>,
    ) -> Result<Offset, RecoveryError> {
        let Some(snapshot) = self.source_snapshot() else {
            return Ok(Offset(0));
        };
        let path = snapshot.path(&self.surviving_log.summary.dir);
        let mut next = Offset(0);
        check_batches(&FileDisk, &path, |header, batch| {
            if snapshot.readable_from.is_some() || header.is_control() {
                return add(header, batch);
            }
            // Kafka's snapshots number their records anew. Consumers never get them.
            let mut batch = batch.to_vec();
            stamp(&mut batch, next, header.epoch);
            next = Offset(next.0 + i64::from(header.last_offset_delta) + 1);
            if next > snapshot.id.offset {
                let text = "Kafka's snapshot has more records than there are offsets before the \
                            log. Recover another directory";
                let source = io::Error::other(text);
                return Err(StorageError::new(Operation::Read, &path, 0, source));
            }
            add(header, &batch)
        })?;
        Ok(snapshot.id.offset)
    }
}
