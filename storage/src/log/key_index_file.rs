//! The file `quorate-keys.tmp`, which holds a saved key index, so that a start need not read the
//! whole log. The replica encodes the index as a series of chunks.
//!
//! The file is a cache, and is used only if it provably belongs to the log. It covers committed
//! records only, and names the last batch that it depends on. Two logs with the same history id
//! that have a batch with the same end offset and epoch are equal up to that batch, unless a
//! rollback has let them use that epoch twice. So the file also has the checksum of the epoch's
//! first batch, which holds the time of the election.
//! Releases up to 0.6.0 do not know the file, and delete `.tmp` files at startup.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | `QKEY` |
//! | 4 | version 1 |
//! | 16 | the history id: origin and id |
//! | 16 | the secret with which the keys were hashed |
//! | 24 | the start, replay and end offsets (see [`KeyIndexScope`]) |
//! | 8 | the epoch and the CRC of the batch before the end offset |
//! | 4 | the CRC of the first batch of that epoch, or 0 if the log no longer has it |
//! | 8 | the length of the file |
//! | 4 | a checksum over the checksums of all chunks |
//! | 4 | CRC-32C of all preceding bytes |
//! | rest | the chunks, each with its length (4) and its CRC-32C (4) before it |

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, read_full, write_all};
use crate::error::{Context, Operation, ReadError, StorageError};
use crate::log::deletion::delete_files;
use crate::log::read::ReadPlan;
use crate::segment::TEMPORARY_SUFFIX;
use bytes::{Buf, BufMut};
use quorate_format::{BatchHeader, crc32c};
use quorate_raft::{Epoch, HistoryId, Offset};
use std::io;
use std::path::{Path, PathBuf};

/// The name of the saved key index in the log's directory.
pub const KEY_INDEX_FILE_NAME: &str = "quorate-keys.tmp";
const MAGIC: u32 = u32::from_be_bytes(*b"QKEY");
const VERSION: u32 = 1;
const HEADER_BYTES: usize = 92;
const CHUNK_HEADER_BYTES: usize = 8;

/// The reason why a saved key index cannot be written or used.
#[derive(Debug, thiserror::Error)]
pub enum KeyIndexFileError {
    /// The file cannot be read or written.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log cannot be read.
    #[error("a batch that the index covers cannot be read: {0}")]
    Log(#[from] ReadError),
    /// The file is malformed, or fails its checksum.
    #[error("the file is damaged, or comes from a later release")]
    Damaged,
    /// The file describes a log with another history id.
    #[error("the file belongs to another history of the log")]
    OtherHistory,
    /// The file describes records that the log does not have.
    #[error("the log no longer has the records that the file was made from")]
    OtherRecords,
    /// The disk has too little free space for the file.
    #[error("the disk has too little free space for about {0} bytes")]
    NoSpace(u64),
}

/// The log and the records that a saved key index describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyIndexScope {
    /// The id of the log.
    pub history_id: HistoryId,
    /// The secret with which the keys were hashed.
    pub hash_secret: (u64, u64),
    /// The earliest offset of the log, from which the index was built.
    pub start_offset: Offset,
    /// The offset from which the log must be replayed onto the saved index.
    pub replay_offset: Offset,
    /// The offset that the replay must reach. All records below it are committed.
    pub end_offset: Offset,
}

/// The header of a complete key index file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyIndexFile {
    /// The log and the records that the file describes.
    pub scope: KeyIndexScope,
    log_fingerprint: LogFingerprint,
    /// The size of the file.
    pub bytes: u64,
    chunks_checksum: u32,
}

/// What identifies the records of a log up to some offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LogFingerprint {
    /// The epoch and the CRC of the batch that ends at the offset.
    last_batch: (Epoch, u32),
    /// The CRC of the first batch of that epoch, or 0 if the log no longer has that batch.
    epoch_start_crc: u32,
}

/// The reads of the batches that identify a log up to the end offset of a [`KeyIndexScope`].
#[derive(Debug)]
pub struct FingerprintReads {
    /// Reads the batch before the end offset.
    pub last_batch: ReadPlan,
    /// Reads the first batch of that batch's epoch, if the log still has it.
    pub epoch_start: Option<ReadPlan>,
}

fn unfinished_path(dir: &Path) -> PathBuf {
    dir.join(format!("{KEY_INDEX_FILE_NAME}{TEMPORARY_SUFFIX}"))
}

/// Extends the checksum over all chunks, which reveals a missing, moved or foreign chunk.
fn add_chunk_checksum(earlier: u32, chunk: u32) -> u32 {
    crc32c(&(u64::from(earlier) << 32 | u64::from(chunk)).to_be_bytes())
}

impl FingerprintReads {
    /// Runs the reads. The last batch must end at `end`.
    fn run<D: Disk>(&self, disk: &D, end: Offset) -> Result<LogFingerprint, KeyIndexFileError> {
        let header_of = |read: &ReadPlan| {
            BatchHeader::parse(&read.run(disk)?).map_err(|_| KeyIndexFileError::OtherRecords)
        };
        let last = header_of(&self.last_batch)?;
        if last.end_offset() != end {
            return Err(KeyIndexFileError::OtherRecords);
        }
        let epoch_start = self.epoch_start.as_ref().map(header_of).transpose()?;
        Ok(LogFingerprint {
            last_batch: (last.epoch, last.crc),
            epoch_start_crc: epoch_start.map_or(0, |header| header.crc),
        })
    }
}

impl KeyIndexFile {
    fn encode(&self) -> Vec<u8> {
        let scope = &self.scope;
        let mut out = Vec::with_capacity(HEADER_BYTES);
        out.put_u32(MAGIC);
        out.put_u32(VERSION);
        out.put_u64(scope.history_id.restore_origin_id);
        out.put_u64(scope.history_id.id);
        out.put_u64(scope.hash_secret.0);
        out.put_u64(scope.hash_secret.1);
        for offset in [scope.start_offset, scope.replay_offset, scope.end_offset] {
            out.put_i64(offset.0);
        }
        let (epoch, crc) = self.log_fingerprint.last_batch;
        out.put_i32(epoch.0);
        out.put_u32(crc);
        out.put_u32(self.log_fingerprint.epoch_start_crc);
        out.put_u64(self.bytes);
        out.put_u32(self.chunks_checksum);
        out.put_u32(crc32c(&out));
        out
    }

    fn decode(header: &[u8; HEADER_BYTES]) -> Option<Self> {
        // The magic, the version and the checksum are verified by encoding the header again.
        let mut rest = &header[8..];
        let file = Self {
            scope: KeyIndexScope {
                history_id: HistoryId {
                    restore_origin_id: rest.get_u64(),
                    id: rest.get_u64(),
                },
                hash_secret: (rest.get_u64(), rest.get_u64()),
                start_offset: Offset(rest.get_i64()),
                replay_offset: Offset(rest.get_i64()),
                end_offset: Offset(rest.get_i64()),
            },
            log_fingerprint: LogFingerprint {
                last_batch: (Epoch(rest.get_i32()), rest.get_u32()),
                epoch_start_crc: rest.get_u32(),
            },
            bytes: rest.get_u64(),
            chunks_checksum: rest.get_u32(),
        };
        (file.encode() == header).then_some(file)
    }

    /// Reads the header of the file in the log directory `dir`, if there is such a file.
    ///
    /// # Errors
    /// Fails if the header is unreadable or damaged.
    pub fn open<D: Disk>(disk: &D, dir: &Path) -> Result<Option<Self>, KeyIndexFileError> {
        let path = dir.join(KEY_INDEX_FILE_NAME);
        let file = none_if_not_found(disk.open(&path, OpenMode::Read));
        let Some(file) = file.during(Operation::Open, &path)? else {
            return Ok(None);
        };
        let mut header = [0; HEADER_BYTES];
        read_full(&file, &mut header, 0).during(Operation::Read, &path)?;
        let header = Self::decode(&header).ok_or(KeyIndexFileError::Damaged)?;
        Ok(Some(header))
    }

    /// Checks that the log has the records that the file was made from.
    ///
    /// # Errors
    /// Fails if a batch is unreadable or different.
    pub fn check_log<D: Disk>(
        &self,
        disk: &D,
        reads: &FingerprintReads,
    ) -> Result<(), KeyIndexFileError> {
        let (saved, found) = (
            self.log_fingerprint,
            reads.run(disk, self.scope.end_offset)?,
        );
        let epoch_starts = [saved.epoch_start_crc, found.epoch_start_crc];
        let is_same = saved.last_batch == found.last_batch
            && (epoch_starts[0] == epoch_starts[1] || epoch_starts.contains(&0));
        is_same.then_some(()).ok_or(KeyIndexFileError::OtherRecords)
    }

    /// Passes each chunk to `decode`, which returns `None` for a malformed one.
    ///
    /// # Errors
    /// Fails if the file is unreadable or damaged. The chunks so far must then be discarded.
    pub fn read_chunks<D: Disk>(
        &self,
        disk: &D,
        dir: &Path,
        mut decode: impl FnMut(&[u8]) -> Option<()>,
    ) -> Result<(), KeyIndexFileError> {
        let path = dir.join(KEY_INDEX_FILE_NAME);
        let file = disk.open(&path, OpenMode::Read);
        let file = file.during(Operation::Open, &path)?;
        if file.len().during(Operation::Read, &path)? != self.bytes {
            return Err(KeyIndexFileError::Damaged);
        }
        let mut position = HEADER_BYTES as u64;
        let mut checksum = 0;
        let mut chunk = Vec::new();
        while position < self.bytes {
            let mut chunk_header = [0; CHUNK_HEADER_BYTES];
            read_full(&file, &mut chunk_header, position).during(Operation::Read, &path)?;
            let mut fields = &chunk_header[..];
            let (length, chunk_checksum) = (fields.get_u32(), fields.get_u32());
            let start = position + CHUNK_HEADER_BYTES as u64;
            position = start + u64::from(length);
            if position > self.bytes {
                return Err(KeyIndexFileError::Damaged);
            }
            chunk.resize(length as usize, 0);
            read_full(&file, &mut chunk, start).during(Operation::Read, &path)?;
            if crc32c(&chunk) != chunk_checksum || decode(&chunk).is_none() {
                return Err(KeyIndexFileError::Damaged);
            }
            checksum = add_chunk_checksum(checksum, chunk_checksum);
        }
        let is_whole = checksum == self.chunks_checksum;
        is_whole.then_some(()).ok_or(KeyIndexFileError::Damaged)
    }

    /// Removes the file from `dir`.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn remove<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
        delete_files(disk, dir, [dir.join(KEY_INDEX_FILE_NAME)])
    }
}

/// Writes a new key index file beside the current one, which stays valid until the end.
#[derive(Debug)]
pub struct KeyIndexFileWriter {
    dir: PathBuf,
    expected_bytes: u64,
    written_bytes: u64,
    chunks_checksum: u32,
}

impl KeyIndexFileWriter {
    /// Prepares to write a file of about `expected_bytes` in the log directory `dir`.
    #[must_use]
    pub fn new(dir: &Path, expected_bytes: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            expected_bytes,
            written_bytes: HEADER_BYTES as u64,
            chunks_checksum: 0,
        }
    }

    fn open<D: Disk>(&self, disk: &D, path: &Path) -> Result<D::File, KeyIndexFileError> {
        if self.written_bytes > HEADER_BYTES as u64 {
            let file = disk.open(path, OpenMode::Update);
            return Ok(file.during(Operation::Open, path)?);
        }
        // The cache must not take the last free space from the log.
        let free_bytes = disk.free_bytes(&self.dir);
        if free_bytes.is_some_and(|free| free < 2 * self.expected_bytes) {
            return Err(KeyIndexFileError::NoSpace(self.expected_bytes));
        }
        let file = disk.open(path, OpenMode::Create);
        Ok(file.during(Operation::Open, path)?)
    }

    /// Appends a chunk.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the disk is nearly full. Call [`Self::discard`] then.
    pub fn append<D: Disk>(&mut self, disk: &D, chunk: &[u8]) -> Result<(), KeyIndexFileError> {
        let path = unfinished_path(&self.dir);
        let file = self.open(disk, &path)?;
        let checksum = crc32c(chunk);
        let mut framed = Vec::with_capacity(CHUNK_HEADER_BYTES + chunk.len());
        framed.put_u32(u32::try_from(chunk.len()).expect("a small chunk"));
        framed.put_u32(checksum);
        framed.put_slice(chunk);
        write_all(&file, &framed, self.written_bytes).during(Operation::WriteStateFile, &path)?;
        self.written_bytes += framed.len() as u64;
        self.chunks_checksum = add_chunk_checksum(self.chunks_checksum, checksum);
        Ok(())
    }

    /// Completes the file, and lets it replace the current one.
    ///
    /// # Errors
    /// See [`Self::append`].
    pub fn finish<D: Disk>(
        self,
        disk: &D,
        scope: KeyIndexScope,
        reads: &FingerprintReads,
    ) -> Result<KeyIndexFile, KeyIndexFileError> {
        let header = KeyIndexFile {
            scope,
            log_fingerprint: reads.run(disk, scope.end_offset)?,
            bytes: self.written_bytes,
            chunks_checksum: self.chunks_checksum,
        };
        let unfinished = unfinished_path(&self.dir);
        let file = self.open(disk, &unfinished)?;
        write_all(&file, &header.encode(), 0)
            .and_then(|()| file.sync_all())
            .during(Operation::WriteStateFile, &unfinished)?;
        drop(file);
        // A rename would free the blocks of the old file at once, which delays commits.
        let path = self.dir.join(KEY_INDEX_FILE_NAME);
        let replaced = match disk.exchange(&unfinished, &path) {
            Err(error)
                if [io::ErrorKind::NotFound, io::ErrorKind::Unsupported]
                    .contains(&error.kind()) =>
            {
                disk.rename(&unfinished, &path)
            }
            exchanged => exchanged,
        };
        replaced.during(Operation::WriteStateFile, &path)?;
        Self::discard(disk, &self.dir)?;
        Ok(header)
    }

    /// Removes an unfinished file from `dir`.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn discard<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
        delete_files(disk, dir, [unfinished_path(dir)])
    }
}
