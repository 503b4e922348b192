//! Writes a snapshot under a temporary name and renames it once durable.

use crate::disk::{Disk, DiskFile, write_all};
use crate::error::{Context, Operation, StorageError};
use crate::log::deletion::delete_files;
use crate::segment::{PART_SUFFIX, is_bootstrap_snapshot, parse_snapshot_name, snapshot_name};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::room::create_from_reserve;
use quorate_format::StateBatch;
use quorate_format::{
    BatchHeader, SnapshotFooter, SnapshotHeader, place_sum, snapshot_footer, snapshot_header,
};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::mem;
use std::path::{Path, PathBuf};

/// Bytes that are written at once.
const WRITE_BYTES: usize = 1024 * 1024;

/// The number of bytes written between flushes. One large final flush would stall the log's
/// flushes.
const FLUSH_BYTES: u64 = 8 * 1024 * 1024;

/// The maximum number of entries in a snapshot's offset index. When it is exceeded, every second
/// entry is dropped.
const ENTRIES_MAX: usize = 128 * 1024;

/// The initial distance in bytes between entries of a snapshot's offset index. It doubles whenever
/// the index exceeds [`ENTRIES_MAX`] entries.
const ENTRY_INTERVAL_BYTES: u64 = 16 * 1024;

/// An index entry, with the largest timestamp and running checksum of the preceding batches.
struct Entry {
    offset: Offset,
    position: u64,
    max_timestamp: i64,
    sum: u32,
}

/// A snapshot that is being written.
pub(crate) struct SnapshotWriter<'a, D: Disk> {
    disk: &'a D,
    dir: &'a Path,
    path: PathBuf,
    part: PathBuf,
    file: D::File,
    id: OffsetAndEpoch,
    header: SnapshotHeader,
    header_bytes: u64,
    buffer: Vec<u8>,
    /// The number of bytes written to the file.
    written: u64,
    flushed: u64,
    index: Vec<Entry>,
    max_timestamp: i64,
    /// The running checksum of batch offsets and epochs.
    sum: u32,
    entry_interval: u64,
    next_entry: u64,
    /// The base offset for the footer batch.
    end: Offset,
    last: Option<Offset>,
    is_unflushed: bool,
}

impl<'a, D: Disk> SnapshotWriter<'a, D> {
    /// Creates the temporary file for the snapshot that `header` describes.
    ///
    /// # Panics
    /// Panics if `header.place` is `None`.
    pub(crate) fn create(
        disk: &'a D,
        dir: &'a Path,
        path: PathBuf,
        header: SnapshotHeader,
    ) -> Result<Self, StorageError> {
        let place = header.place.expect("a header with its place");
        let mut part = path.clone().into_os_string();
        part.push(PART_SUFFIX);
        let part = PathBuf::from(part);
        let file = create_from_reserve(disk, &part).during(Operation::Open, &part)?;
        let first = snapshot_header(&header, place.id.epoch);
        let count = BatchHeader::parse(&first).expect("a whole batch").count;
        Ok(Self {
            disk,
            dir,
            path,
            part,
            file,
            id: place.id,
            header,
            header_bytes: first.len() as u64,
            buffer: first,
            written: 0,
            flushed: 0,
            index: Vec::new(),
            max_timestamp: -1,
            sum: 0,
            entry_interval: ENTRY_INTERVAL_BYTES,
            next_entry: 0,
            end: Offset(count.into()),
            last: None,
            is_unflushed: false,
        })
    }

    /// Skips the final flush, to inject
    /// [`SnapshotMutant::NotFlushed`](super::mutant::SnapshotMutant).
    pub(crate) fn leave_unflushed(&mut self) {
        self.is_unflushed = true;
    }

    /// Returns the standard path for the snapshot `id` in the log directory `dir`.
    pub(crate) fn default_path(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
        dir.join(snapshot_name(id.offset, id.epoch))
    }

    fn position(&self) -> u64 {
        self.written + self.buffer.len() as u64
    }

    /// Adds a batch of the log.
    ///
    /// # Panics
    /// Panics if it does not follow the one before, or is not covered by the snapshot.
    pub(crate) fn add(&mut self, batch: &[u8]) -> Result<(), StorageError> {
        let header = BatchHeader::parse(batch).expect("a batch that was checked");
        assert!(
            self.last < Some(header.base_offset) && header.end_offset() <= self.id.offset,
            "{} after {:?} in a snapshot of {:?}",
            header.base_offset,
            self.last,
            self.id
        );
        self.last = Some(header.last_offset());
        self.end = Offset(header.base_offset.0 + i64::from(header.count));
        self.push(&header, batch, true)
    }

    /// Adds a batch that only the state machine reads, such as a chunk of its serialized state.
    pub(crate) fn add_for_state(&mut self, batch: StateBatch<'_>) -> Result<(), StorageError> {
        let batch = batch.encode();
        let header = BatchHeader::parse(&batch).expect("a whole batch");
        // Its offset is 0, and the index must ascend.
        self.push(&header, &batch, self.last.is_none())
    }

    /// Adds a batch from another snapshot or log. Control batches are skipped, unless they are a
    /// [`StateBatch`].
    pub(crate) fn copy(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), StorageError> {
        if header.is_control() {
            StateBatch::decode(batch).map_or(Ok(()), |batch| self.add_for_state(batch))
        } else {
            self.add(batch)
        }
    }

    fn push(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        may_index: bool,
    ) -> Result<(), StorageError> {
        let position = self.position();
        if may_index && position >= self.next_entry {
            self.index.push(Entry {
                offset: header.base_offset,
                position,
                max_timestamp: self.max_timestamp,
                sum: self.sum,
            });
            if self.index.len() > ENTRIES_MAX {
                let mut number = 0;
                self.index.retain(|_| {
                    number += 1;
                    number % 2 == 1
                });
                self.entry_interval *= 2;
            }
            self.next_entry = position + self.entry_interval;
        }
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        let sum = place_sum(header.base_offset, header.epoch);
        self.sum = self.sum.wrapping_add(sum);
        self.buffer.extend_from_slice(batch);
        if self.buffer.len() >= WRITE_BYTES {
            self.write()?;
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), StorageError> {
        write_all(&self.file, &self.buffer, self.written).during(Operation::Write, &self.part)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        if self.written - self.flushed >= FLUSH_BYTES {
            self.flushed = self.written;
            self.file.sync_data().during(Operation::Flush, &self.part)?;
        }
        Ok(())
    }

    /// Rewrites the header with the final end offset and state, after all batches have been added.
    pub(crate) fn finalize_header(
        &mut self,
        id: OffsetAndEpoch,
        last_timestamp: i64,
        made_ms: i64,
        producers: Vec<u8>,
    ) -> Result<(), StorageError> {
        self.write()?;
        let place = self.header.place.as_mut().expect("a header with its place");
        place.id = id;
        self.id = id;
        self.header.last_timestamp = last_timestamp;
        self.header.producers = Some(producers);
        self.header.earlier = vec![(id.offset, made_ms)];
        let first = snapshot_header(&self.header, id.epoch);
        assert_eq!(first.len() as u64, self.header_bytes, "size of the header");
        write_all(&self.file, &first, 0).during(Operation::Write, &self.part)
    }

    /// Rewrites the header's tombstone offsets after all batches have been added. `first` is the
    /// first tombstone that can expire, and no tombstone from `kept_from` on was removed.
    pub(crate) fn set_tombstones(
        &mut self,
        first: Offset,
        kept_from: Offset,
    ) -> Result<(), StorageError> {
        self.write()?;
        self.header.first_tombstone = Some(first);
        self.header.tombstones_from = Some(kept_from);
        let first = snapshot_header(&self.header, self.id.epoch);
        assert_eq!(first.len() as u64, self.header_bytes, "size of the header");
        write_all(&self.file, &first, 0).during(Operation::Write, &self.part)
    }

    fn footer(&self) -> SnapshotFooter {
        let entries = || self.index.iter();
        let times = entries().map(|entry| (entry.offset, entry.max_timestamp));
        let ends = entries().skip(1).map(|next| next.sum).chain([self.sum]);
        let parts = entries().zip(ends);
        let mut sums = vec![place_sum(Offset(0), self.id.epoch)];
        sums.extend(parts.map(|(entry, end)| end.wrapping_sub(entry.sum)));
        sums.push(place_sum(self.end, self.id.epoch));
        SnapshotFooter {
            index: entries().map(|one| (one.offset, one.position)).collect(),
            times: times
                .chain([(self.id.offset, self.max_timestamp)])
                .collect(),
            sums,
        }
    }

    /// Writes the footer, flushes the file and renames it into place.
    pub(crate) fn finish(mut self) -> Result<SnapshotInfo, StorageError> {
        self.end_file().inspect_err(|_| self.abort())
    }

    fn end_file(&mut self) -> Result<SnapshotInfo, StorageError> {
        let data_end = self.position();
        let footer = self.footer();
        let timestamp = self.header.last_timestamp;
        let last = snapshot_footer(&footer, self.end, self.id.epoch, timestamp);
        self.buffer.extend_from_slice(&last);
        self.write()?;
        let cut = self.file.set_len(self.written);
        cut.during(Operation::SetLen, &self.part)?;
        if !self.is_unflushed {
            self.file.sync_all().during(Operation::Flush, &self.part)?;
        }
        let renamed = self.disk.rename(&self.part, &self.path);
        renamed.during(Operation::Rename, &self.path)?;
        let synced = self.disk.sync_dir(self.dir);
        synced.during(Operation::FlushDir, self.dir)?;
        let data = (self.header_bytes, data_end);
        let header = mem::take(&mut self.header);
        Ok(SnapshotInfo::new(
            header,
            self.id,
            self.written,
            footer,
            data,
        ))
    }

    /// Deletes the partial snapshot.
    pub(crate) fn abort(&self) {
        // What stays is removed by the next start.
        let _ = self.disk.remove(&self.part);
    }
}

/// Removes the snapshots that end before `oldest`, except the bootstrap snapshot.
///
/// # Errors
/// Returns any I/O error.
pub fn remove_older_snapshots<D: Disk>(
    disk: &D,
    dir: &Path,
    oldest: Offset,
) -> Result<(), StorageError> {
    let names = disk.list(dir).during(Operation::List, dir)?;
    let is_older = |name: &&String| {
        !is_bootstrap_snapshot(name) && parse_snapshot_name(name).is_some_and(|end| end < oldest)
    };
    let paths = names.iter().filter(is_older).map(|name| dir.join(name));
    delete_files(disk, dir, paths)
}

/// Removes the snapshot at `path`, durably.
///
/// # Errors
/// Returns any I/O error.
#[doc(hidden)]
pub fn remove_snapshot<D: Disk>(disk: &D, path: &Path) -> Result<(), StorageError> {
    delete_files(disk, path.parent().unwrap_or(path), [path.to_owned()])
}
