//! Exports records as a Kafka snapshot (KIP-630, `<end>-<epoch>.checkpoint`).
//!
//! The caller supplies committed batches in order. Their offsets are renumbered from 0, and all
//! receive the last batch's epoch.

use crate::disk::Disk;
use crate::disk::file_disk::{FILE_MODE, FileDisk};
use crate::segment::{TEMPORARY_SUFFIX, snapshot_name};
use quorate_format::{
    BATCH_HEADER_BYTES, BatchHeader, LoggedVoters, snapshot_footer_batch, snapshot_header_batch,
    stamp, voters_batch,
};
use quorate_raft::{Epoch, Offset};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// A writer of Kafka-format snapshots. Dropping it unfinished deletes the file.
#[derive(Debug)]
pub struct CheckpointWriter {
    path: PathBuf,
    /// The file's path until it is finished.
    temporary_path: PathBuf,
    file_writer: BufWriter<File>,
    epoch: Epoch,
    last_timestamp: i64,
    /// The base offset for the next batch.
    next_offset: Offset,
}

impl CheckpointWriter {
    /// Starts a snapshot in `dir` that covers the log below offset `end`. `epoch` and
    /// `last_timestamp` (in milliseconds) describe the last covered batch.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn create(dir: &Path, end: Offset, epoch: Epoch, last_timestamp: i64) -> io::Result<Self> {
        let name = snapshot_name(end, epoch);
        let temporary_path = dir.join(format!("{name}{TEMPORARY_SUFFIX}"));
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        let mut writer = Self {
            path: dir.join(name),
            file_writer: BufWriter::new(options.mode(FILE_MODE).open(&temporary_path)?),
            temporary_path,
            epoch,
            last_timestamp,
            next_offset: Offset(0),
        };
        writer.write(&mut snapshot_header_batch(last_timestamp))?;
        Ok(writer)
    }

    /// Adds a log batch, skipping control batches.
    ///
    /// # Errors
    /// Returns any I/O error.
    ///
    /// # Panics
    /// Panics unless `batch` is exactly one batch.
    pub fn add(&mut self, batch: &[u8]) -> io::Result<()> {
        let header = BatchHeader::parse(batch).expect("a batch that was checked");
        assert_eq!(header.size, batch.len(), "size of the batch");
        if header.is_control() {
            Ok(())
        } else {
            self.write(&mut batch.to_vec())
        }
    }

    /// Adds a control batch with the voter set.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn add_voters(&mut self, voters: &LoggedVoters) -> io::Result<()> {
        let at = (self.next_offset, self.epoch);
        self.write(&mut voters_batch(
            at.0,
            at.1,
            self.last_timestamp,
            true,
            voters,
        ))
    }

    fn write(&mut self, batch: &mut [u8]) -> io::Result<()> {
        stamp(batch, self.next_offset, self.epoch);
        let header = BatchHeader::parse(batch).expect("a whole batch");
        self.next_offset = header.end_offset();
        self.file_writer.write_all(batch)
    }

    /// Replaces the values passed to [`Self::create`], after all batches have been added.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn set_final_end_and_timestamp(
        &mut self,
        end: Offset,
        epoch: Epoch,
        last_timestamp: i64,
    ) -> io::Result<()> {
        self.file_writer.flush()?;
        let file = self.file_writer.get_ref();
        let written = File::open(&self.temporary_path)?;
        let mut first = snapshot_header_batch(last_timestamp);
        stamp(&mut first, Offset(0), epoch);
        file.write_all_at(&first, 0)?;
        let mut position = first.len() as u64;
        let bytes = written.metadata()?.len();
        while epoch != self.epoch && position < bytes {
            let mut front = [0; BATCH_HEADER_BYTES];
            written.read_exact_at(&mut front, position)?;
            let header = BatchHeader::parse(&front).map_err(io::Error::other)?;
            stamp(&mut front, header.base_offset, epoch);
            file.write_all_at(&front, position)?;
            position += header.size as u64;
        }
        self.path.set_file_name(snapshot_name(end, epoch));
        (self.epoch, self.last_timestamp) = (epoch, last_timestamp);
        Ok(())
    }

    /// Writes the footer, flushes and renames the file, and returns its path.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn finish(mut self) -> io::Result<PathBuf> {
        self.write(&mut snapshot_footer_batch(self.last_timestamp))?;
        self.file_writer.flush()?;
        self.file_writer.get_ref().sync_all()?;
        FileDisk.rename(&self.temporary_path, &self.path)?;
        FileDisk.sync_dir(self.path.parent().expect("it is in a directory"))?;
        Ok(self.path.clone())
    }
}

impl Drop for CheckpointWriter {
    fn drop(&mut self) {
        // This is a no-op after `finish`. If it fails, only a `.tmp` file remains.
        let _ = FileDisk.remove(&self.temporary_path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::{
        BatchBuilder, ControlRecord, LeaderChange, NewRecord, batches, decode_control_record,
        leader_change_batch, records,
    };

    fn data(offset: i64, count: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Offset(offset), Epoch(2));
        (0..count).for_each(|_| builder.push(NewRecord::value(77, b"v")));
        builder.build()
    }

    #[test]
    fn a_checkpoint_has_all_records_between_header_and_footer() {
        let dir = tempfile::tempdir().unwrap();
        let end = Offset(6);
        let mut writer = CheckpointWriter::create(dir.path(), end, Epoch(4), 77).unwrap();
        let change = LeaderChange {
            leader_id: 1,
            voters: vec![1],
            granting_voters: vec![1],
        };
        writer
            .add(&leader_change_batch(Offset(0), Epoch(2), 5, &change))
            .unwrap();
        writer.add(&data(1, 3)).unwrap();
        writer.add(&data(4, 2)).unwrap();
        let path = writer.finish().unwrap();
        assert!(path.ends_with("00000000000000000006-0000000004.checkpoint"));
        let bytes = std::fs::read(&path).unwrap();
        let mut next = Offset(0);
        let mut values = 0;
        let mut control = Vec::new();
        for batch in batches(&bytes) {
            let (header, range) = batch.unwrap();
            assert_eq!((header.base_offset, header.epoch), (next, Epoch(4)));
            next = header.end_offset();
            for record in records(&bytes[range]).unwrap() {
                let record = record.unwrap();
                if header.is_control() {
                    control.push(decode_control_record(&record).unwrap());
                } else {
                    values += 1;
                }
            }
        }
        let begins = ControlRecord::SnapshotHeader {
            last_contained_log_timestamp: 77,
        };
        assert_eq!(control, [begins, ControlRecord::SnapshotFooter]);
        assert_eq!((values, next), (5, Offset(7)));
    }

    #[test]
    fn aborted_checkpoint_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = CheckpointWriter::create(dir.path(), Offset(1), Epoch(1), 0).unwrap();
        writer.add(&data(0, 1)).unwrap();
        drop(writer);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
