//! Writes a snapshot file as Kafka has them (KIP-630, `<end>-<epoch>.checkpoint`): a header, all
//! records up to an offset, a footer. Who reads it has what the log said up to there.
//!
//! It asks nobody what is committed: its caller hands it committed batches, in order. Offsets in it
//! count from 0, and every batch is of the epoch of the last.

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

/// A snapshot file that is being written. Unless it is finished, nothing of it stays.
#[derive(Debug)]
pub struct CheckpointWriter {
    path: PathBuf,
    /// Where it is until it is finished.
    temporary: PathBuf,
    out: BufWriter<File>,
    epoch: Epoch,
    last_timestamp: i64,
    /// Offset in the file of what comes next.
    next: Offset,
}

impl CheckpointWriter {
    /// Begins the snapshot of the log up to `end` (exclusive) in `dir`. `epoch` and
    /// `last_timestamp`, in ms, are those of the last batch before it.
    ///
    /// # Errors
    /// What the file system says.
    pub fn create(dir: &Path, end: Offset, epoch: Epoch, last_timestamp: i64) -> io::Result<Self> {
        let name = snapshot_name(end, epoch);
        let temporary = dir.join(format!("{name}{TEMPORARY_SUFFIX}"));
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        let mut writer = Self {
            path: dir.join(name),
            out: BufWriter::new(options.mode(FILE_MODE).open(&temporary)?),
            temporary,
            epoch,
            last_timestamp,
            next: Offset(0),
        };
        writer.write(&mut snapshot_header_batch(last_timestamp))?;
        Ok(writer)
    }

    /// Adds a whole batch of the log. One of control records is left out: they are the log's own.
    ///
    /// # Errors
    /// What the file system says.
    /// # Panics
    /// If it is not one whole batch.
    pub fn add(&mut self, batch: &[u8]) -> io::Result<()> {
        let header = BatchHeader::parse(batch).expect("a batch that was checked");
        assert_eq!(header.size, batch.len(), "size of the batch");
        match header.is_control() {
            true => Ok(()),
            false => self.write(&mut batch.to_vec()),
        }
    }

    /// Adds the voters, which the records before did not name.
    ///
    /// # Errors
    /// What the file system says.
    pub fn add_voters(&mut self, voters: &LoggedVoters) -> io::Result<()> {
        let at = (self.next, self.epoch);
        self.write(&mut voters_batch(
            at.0,
            at.1,
            self.last_timestamp,
            true,
            voters,
        ))
    }

    fn write(&mut self, batch: &mut [u8]) -> io::Result<()> {
        stamp(batch, self.next, self.epoch);
        let header = BatchHeader::parse(batch).expect("a whole batch");
        self.next = header.end_offset();
        self.out.write_all(batch)
    }

    /// Says what the snapshot covers after all, once everything was added. The arguments are those
    /// of [`Self::create`].
    ///
    /// # Errors
    /// What the file system says.
    #[doc(hidden)]
    pub fn settle(&mut self, end: Offset, epoch: Epoch, last_timestamp: i64) -> io::Result<()> {
        self.out.flush()?;
        let (file, written) = (self.out.get_ref(), File::open(&self.temporary)?);
        let mut first = snapshot_header_batch(last_timestamp);
        stamp(&mut first, Offset(0), epoch);
        file.write_all_at(&first, 0)?;
        let (mut position, bytes) = (first.len() as u64, written.metadata()?.len());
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

    /// Ends the file, makes it durable and gives it its name. Returns its path.
    ///
    /// # Errors
    /// What the file system says.
    pub fn finish(mut self) -> io::Result<PathBuf> {
        self.write(&mut snapshot_footer_batch(self.last_timestamp))?;
        self.out.flush()?;
        self.out.get_ref().sync_all()?;
        FileDisk.rename(&self.temporary, &self.path)?;
        FileDisk.sync_dir(self.path.parent().expect("it is in a directory"))?;
        Ok(self.path.clone())
    }
}

impl Drop for CheckpointWriter {
    fn drop(&mut self) {
        // A finished one has another name, and what else may be left has one that says so.
        let _ = FileDisk.remove(&self.temporary);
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
                match header.is_control() {
                    true => control.push(decode_control_record(&record).unwrap()),
                    false => values += 1,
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
    fn nothing_stays_of_one_that_was_given_up() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = CheckpointWriter::create(dir.path(), Offset(1), Epoch(1), 0).unwrap();
        writer.add(&data(0, 1)).unwrap();
        drop(writer);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
