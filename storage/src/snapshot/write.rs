//! Writes a snapshot under a temporary name and renames it once durable.

use crate::disk::{Disk, DiskFile, write_all};
use crate::error::{Context, Operation, StorageError};
use crate::log::deletion::delete_files;
use crate::segment::{
    PARTIAL_SNAPSHOT_SUFFIX, is_bootstrap_snapshot, parse_snapshot_name, snapshot_name,
};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::room::create_file_in_reserved_space;
use quorate_format::StateMachineBatch;
use quorate_format::{
    BatchHeader, SnapshotFooter, SnapshotHeader, encode_snapshot_footer, encode_snapshot_header,
    offset_and_epoch_checksum,
};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::mem;
use std::path::{Path, PathBuf};

/// Bytes that are written at once.
const WRITE_CHUNK_BYTES: usize = 1024 * 1024;

/// The number of bytes written between flushes. One large final flush would stall the log's
/// flushes.
const FLUSH_INTERVAL_BYTES: u64 = 8 * 1024 * 1024;

/// The maximum number of entries in a snapshot's offset index. When it is exceeded, every second
/// entry is dropped.
const INDEX_ENTRIES_MAX: usize = 128 * 1024;

/// The initial distance in bytes between entries of a snapshot's offset index. It doubles whenever
/// the index exceeds [`INDEX_ENTRIES_MAX`] entries.
const INDEX_INTERVAL_BYTES: u64 = 16 * 1024;

/// An index entry, with the largest timestamp and running checksum of the preceding batches.
struct SnapshotIndexEntry {
    offset: Offset,
    position: u64,
    max_timestamp: i64,
    running_checksum: u32,
}

/// A snapshot that is being written.
pub(crate) struct SnapshotWriter<'a, D: Disk> {
    disk: &'a D,
    dir: &'a Path,
    path: PathBuf,
    temporary_path: PathBuf,
    file: D::File,
    id: OffsetAndEpoch,
    header: SnapshotHeader,
    header_bytes: u64,
    buffer: Vec<u8>,
    /// The number of bytes written to the file.
    written_bytes: u64,
    flushed_bytes: u64,
    index: Vec<SnapshotIndexEntry>,
    max_timestamp: i64,
    /// The running checksum of batch offsets and epochs.
    running_checksum: u32,
    index_interval_bytes: u64,
    next_index_entry_position: u64,
    /// The base offset for the footer batch.
    footer_base_offset: Offset,
    first_batch: Option<BatchHeader>,
    last_record_offset: Option<Offset>,
    should_skip_final_flush: bool,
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
        let place = header.log_range.expect("a header with its place");
        let mut part = path.clone().into_os_string();
        part.push(PARTIAL_SNAPSHOT_SUFFIX);
        let temporary_path = PathBuf::from(part);
        let file = create_file_in_reserved_space(disk, &temporary_path)
            .during(Operation::Open, &temporary_path)?;
        let first = encode_snapshot_header(&header, place.snapshot_id.epoch);
        let count = BatchHeader::parse(&first).expect("a whole batch").count;
        Ok(Self {
            disk,
            dir,
            path,
            temporary_path,
            file,
            id: place.snapshot_id,
            header,
            header_bytes: first.len() as u64,
            buffer: first,
            written_bytes: 0,
            flushed_bytes: 0,
            index: Vec::new(),
            max_timestamp: -1,
            running_checksum: 0,
            index_interval_bytes: INDEX_INTERVAL_BYTES,
            next_index_entry_position: 0,
            footer_base_offset: Offset(count.into()),
            first_batch: None,
            last_record_offset: None,
            should_skip_final_flush: false,
        })
    }

    /// Skips the final flush, to inject
    /// [`Mutant::TrimmedTooEarly`](quorate_raft::Mutant::TrimmedTooEarly).
    pub(crate) fn skip_final_flush(&mut self) {
        self.should_skip_final_flush = true;
    }

    /// Returns the standard path for the snapshot `id` in the log directory `dir`.
    pub(crate) fn default_path(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
        dir.join(snapshot_name(id.offset, id.epoch))
    }

    fn position(&self) -> u64 {
        self.written_bytes + self.buffer.len() as u64
    }

    /// Adds a batch of the log.
    ///
    /// # Panics
    /// Panics if it does not follow the one before, or is not covered by the snapshot.
    pub(crate) fn add_batch(&mut self, batch: &[u8]) -> Result<(), StorageError> {
        let header = BatchHeader::parse(batch).expect("a batch that was checked");
        assert!(
            self.last_record_offset < Some(header.base_offset)
                && header.end_offset() <= self.id.offset,
            "{} after {:?} in a snapshot of {:?}",
            header.base_offset,
            self.last_record_offset,
            self.id
        );
        self.last_record_offset = Some(header.last_offset());
        self.footer_base_offset = Offset(header.base_offset.0 + i64::from(header.count));
        self.buffer_and_index_batch(&header, batch, true)
    }

    /// Adds a batch that only the state machine reads, such as a chunk of its serialized state.
    pub(crate) fn add_state_machine_batch(
        &mut self,
        batch: StateMachineBatch<'_>,
    ) -> Result<(), StorageError> {
        let batch = batch.encode();
        let header = BatchHeader::parse(&batch).expect("a whole batch");
        // Its offset is 0, and the index must ascend.
        self.buffer_and_index_batch(&header, &batch, self.last_record_offset.is_none())
    }

    /// Adds a batch from another snapshot or log. Control batches are skipped, unless they are a
    /// [`StateMachineBatch`].
    pub(crate) fn copy_batch(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
    ) -> Result<(), StorageError> {
        if header.is_control() {
            StateMachineBatch::decode(batch)
                .map_or(Ok(()), |batch| self.add_state_machine_batch(batch))
        } else {
            self.add_batch(batch)
        }
    }

    fn buffer_and_index_batch(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        may_index: bool,
    ) -> Result<(), StorageError> {
        let position = self.position();
        self.first_batch.get_or_insert(*header);
        if may_index && position >= self.next_index_entry_position {
            self.index.push(SnapshotIndexEntry {
                offset: header.base_offset,
                position,
                max_timestamp: self.max_timestamp,
                running_checksum: self.running_checksum,
            });
            if self.index.len() > INDEX_ENTRIES_MAX {
                let mut number = 0;
                self.index.retain(|_| {
                    number += 1;
                    number % 2 == 1
                });
                self.index_interval_bytes *= 2;
            }
            self.next_index_entry_position = position + self.index_interval_bytes;
        }
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        let sum = offset_and_epoch_checksum(header.base_offset, header.epoch);
        self.running_checksum = self.running_checksum.wrapping_add(sum);
        self.buffer.extend_from_slice(batch);
        if self.buffer.len() >= WRITE_CHUNK_BYTES {
            self.write_buffered_bytes()?;
        }
        Ok(())
    }

    fn write_buffered_bytes(&mut self) -> Result<(), StorageError> {
        write_all(&self.file, &self.buffer, self.written_bytes)
            .during(Operation::Write, &self.temporary_path)?;
        self.written_bytes += self.buffer.len() as u64;
        self.buffer.clear();
        if self.written_bytes - self.flushed_bytes >= FLUSH_INTERVAL_BYTES {
            self.flushed_bytes = self.written_bytes;
            self.file
                .sync_data()
                .during(Operation::Flush, &self.temporary_path)?;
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
        self.write_buffered_bytes()?;
        let place = self
            .header
            .log_range
            .as_mut()
            .expect("a header with its place");
        place.snapshot_id = id;
        self.id = id;
        self.header.last_timestamp = last_timestamp;
        self.header.encoded_derived_state = Some(producers);
        self.header.earlier_snapshots = vec![(id.offset, made_ms)];
        let first = encode_snapshot_header(&self.header, id.epoch);
        assert_eq!(first.len() as u64, self.header_bytes, "size of the header");
        write_all(&self.file, &first, 0).during(Operation::Write, &self.temporary_path)
    }

    /// Rewrites the header's tombstone offsets after all batches have been added. `first` is the
    /// first tombstone that can expire, and no tombstone from `kept_from` on was removed.
    pub(crate) fn set_tombstone_offsets(
        &mut self,
        first: Offset,
        kept_from: Offset,
    ) -> Result<(), StorageError> {
        self.write_buffered_bytes()?;
        self.header.first_tombstone_offset = Some(first);
        self.header.tombstones_kept_from_offset = Some(kept_from);
        let first = encode_snapshot_header(&self.header, self.id.epoch);
        assert_eq!(first.len() as u64, self.header_bytes, "size of the header");
        write_all(&self.file, &first, 0).during(Operation::Write, &self.temporary_path)
    }

    fn footer(&self) -> SnapshotFooter {
        let entries = || self.index.iter();
        let times = entries().map(|entry| (entry.offset, entry.max_timestamp));
        let ends = entries()
            .skip(1)
            .map(|next| next.running_checksum)
            .chain([self.running_checksum]);
        let parts = entries().zip(ends);
        let mut region_checksums = vec![offset_and_epoch_checksum(Offset(0), self.id.epoch)];
        region_checksums.extend(parts.map(|(entry, end)| end.wrapping_sub(entry.running_checksum)));
        region_checksums.push(offset_and_epoch_checksum(
            self.footer_base_offset,
            self.id.epoch,
        ));
        SnapshotFooter {
            offset_index: entries().map(|one| (one.offset, one.position)).collect(),
            time_index: times
                .chain([(self.id.offset, self.max_timestamp)])
                .collect(),
            region_checksums,
        }
    }

    /// Writes the footer, flushes the file and renames it into place.
    pub(crate) fn finish(mut self) -> Result<SnapshotInfo, StorageError> {
        self.finalize_file().inspect_err(|_| self.abort())
    }

    fn finalize_file(&mut self) -> Result<SnapshotInfo, StorageError> {
        let data_end = self.position();
        let footer = self.footer();
        let timestamp = self.header.last_timestamp;
        let last =
            encode_snapshot_footer(&footer, self.footer_base_offset, self.id.epoch, timestamp);
        self.buffer.extend_from_slice(&last);
        self.write_buffered_bytes()?;
        let cut = self.file.set_len(self.written_bytes);
        cut.during(Operation::SetLen, &self.temporary_path)?;
        if !self.should_skip_final_flush {
            self.file
                .sync_all()
                .during(Operation::Flush, &self.temporary_path)?;
        }
        let renamed = self.disk.rename(&self.temporary_path, &self.path);
        renamed.during(Operation::Rename, &self.path)?;
        let synced = self.disk.sync_dir(self.dir);
        synced.during(Operation::FlushDir, self.dir)?;
        let data = (self.header_bytes, data_end);
        let header = mem::take(&mut self.header);
        Ok(SnapshotInfo::new(
            header,
            self.id,
            self.written_bytes,
            footer,
            data,
            self.first_batch,
        ))
    }

    /// Deletes the partial snapshot.
    pub(crate) fn abort(&self) {
        // What stays is removed by the next start.
        let _ = self.disk.remove(&self.temporary_path);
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
pub fn remove_snapshot<D: Disk>(disk: &D, path: &Path) -> Result<(), StorageError> {
    delete_files(disk, path.parent().unwrap_or(path), [path.to_owned()])
}
