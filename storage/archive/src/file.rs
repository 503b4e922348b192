//! Writes and reads one file of an archive.
//!
//! ```text
//! record batches, as in the log
//! the metadata of a backup, unless an earlier file has the same
//! the manifest, in JSON
//! uint32 size of the manifest, uint32 its CRC-32C, and the 8 bytes "QRTARC01"
//! ```

use crate::error::ArchiveError;
use crate::manifest::{FileLink, Manifest};
use crc32c::{crc32c, crc32c_append};
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader};
use quorate_storage::BackupMetadata;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

const MAGIC: &[u8; 8] = b"QRTARC01";
const TRAILER_BYTES: u64 = 16;
const MANIFEST_BYTES_MAX: u64 = 1 << 20;
const BUFFER_BYTES: usize = 1 << 20;

/// The mode of a backup file, which the umask reduces.
pub(crate) const FILE_MODE: u32 = 0o660;

/// A file that is being written under a temporary name. Dropping it removes the file.
#[derive(Debug)]
pub struct NewFile {
    path: PathBuf,
    writer: BufWriter<File>,
    bytes: u64,
    checksum: u32,
}

impl NewFile {
    pub(crate) fn create(path: PathBuf) -> Result<Self, ArchiveError> {
        let mut options = File::options();
        let file = options.write(true).create_new(true).mode(FILE_MODE);
        let file = file
            .open(&path)
            .map_err(ArchiveError::io("create", &path))?;
        Ok(Self {
            path,
            writer: BufWriter::with_capacity(BUFFER_BYTES, file),
            bytes: 0,
            checksum: 0,
        })
    }

    /// Adds the next batch.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn add(&mut self, batch: &[u8]) -> Result<(), ArchiveError> {
        self.bytes += batch.len() as u64;
        self.checksum = crc32c_append(self.checksum, batch);
        let written = self.writer.write_all(batch);
        written.map_err(ArchiveError::io("write", &self.path))
    }

    /// Completes the manifest and the file, makes the file durable, and returns its path.
    pub(crate) fn finish(
        &mut self,
        metadata: &[u8],
        manifest: &mut Manifest,
    ) -> Result<&Path, ArchiveError> {
        (manifest.batch_bytes, manifest.metadata_bytes) = (self.bytes, metadata.len() as u64);
        manifest.content_checksum = crc32c_append(self.checksum, metadata);
        let json = serde_json::to_vec(manifest).expect("a manifest is valid JSON");
        manifest.checksum = crc32c(&json);
        let size = u32::try_from(json.len()).expect("a manifest is small");
        let numbers = [size, manifest.checksum].map(u32::to_be_bytes).concat();
        let end = [metadata, &json, &numbers, MAGIC].concat();
        (self.writer.write_all(&end))
            .and_then(|()| self.writer.flush())
            .and_then(|()| self.writer.get_ref().sync_all())
            .map_err(ArchiveError::io("write", &self.path))?;
        Ok(&self.path)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // A finished file has another name by now, and the next run removes what stays.
        let _ = fs::remove_file(&self.path);
    }
}

/// A file of the archive whose manifest is intact and fits its name.
pub(crate) struct StoredFile {
    path: PathBuf,
    file: File,
    pub(crate) manifest: Manifest,
}

impl StoredFile {
    pub(crate) fn open(root: &Path, name: &str) -> Result<Self, ArchiveError> {
        let path = root.join(name);
        let file = File::open(&path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => ArchiveError::bad_file(&path, "is missing"),
            _ => ArchiveError::io("open", &path)(error),
        })?;
        let manifest = read_manifest(&file).map_err(ArchiveError::io("read", &path))?;
        let fault = "is damaged or incomplete, or comes from a later release";
        let manifest = manifest.ok_or_else(|| ArchiveError::bad_file(&path, fault))?;
        if manifest.path() != name {
            let fault = format!("has the content of {}", manifest.path());
            return Err(ArchiveError::bad_file(&path, fault));
        }
        Ok(Self {
            path,
            file,
            manifest,
        })
    }

    pub(crate) fn open_linked(root: &Path, link: &FileLink) -> Result<Self, ArchiveError> {
        let file = Self::open(root, &link.path)?;
        if file.manifest.checksum != link.checksum {
            return Err(ArchiveError::bad_file(
                &file.path,
                "is from another archive",
            ));
        }
        Ok(file)
    }

    fn damage_error(&self) -> ArchiveError {
        ArchiveError::bad_file(&self.path, "is damaged: its checksum does not match")
    }

    /// Returns a reader of the first `bytes` of the file.
    fn reader(&self, bytes: u64) -> Result<impl BufRead, ArchiveError> {
        io::Seek::rewind(&mut &self.file).map_err(ArchiveError::io("read", &self.path))?;
        let capacity = bytes.min(BUFFER_BYTES as u64) as usize;
        Ok(BufReader::with_capacity(capacity, (&self.file).take(bytes)))
    }

    pub(crate) fn check_content(&self) -> Result<(), ArchiveError> {
        let mut reader = self.reader(self.manifest.batch_bytes + self.manifest.metadata_bytes)?;
        let mut checksum = 0;
        loop {
            let bytes = reader.fill_buf();
            let bytes = bytes.map_err(ArchiveError::io("read", &self.path))?;
            if bytes.is_empty() {
                let is_intact = checksum == self.manifest.content_checksum;
                return is_intact.then_some(()).ok_or_else(|| self.damage_error());
            }
            checksum = crc32c_append(checksum, bytes);
            let count = bytes.len();
            reader.consume(count);
        }
    }

    pub(crate) fn read_metadata(&self) -> Result<BackupMetadata, ArchiveError> {
        let mut bytes = vec![0; self.manifest.metadata_bytes as usize];
        (self
            .file
            .read_exact_at(&mut bytes, self.manifest.batch_bytes))
        .map_err(ArchiveError::io("read", &self.path))?;
        let intact = Some(&bytes).filter(|bytes| crc32c(bytes) == self.manifest.metadata_checksum);
        let metadata = intact.and_then(|bytes| BackupMetadata::decode(bytes));
        metadata.ok_or_else(|| self.damage_error())
    }

    /// Checks the file's content, and then calls `visit` for each batch.
    pub(crate) fn for_each_batch(
        &self,
        mut visit: impl FnMut(&BatchHeader, &[u8]) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        self.check_content()?;
        let failed = ArchiveError::io("read", &self.path);
        let mut reader = self.reader(self.manifest.batch_bytes)?;
        let mut batch = Vec::new();
        while !reader.fill_buf().map_err(&failed)?.is_empty() {
            batch.resize(BATCH_HEADER_BYTES, 0);
            reader.read_exact(&mut batch).map_err(&failed)?;
            let header = BatchHeader::parse(&batch).map_err(|_| self.damage_error())?;
            batch.resize(header.size, 0);
            let records = &mut batch[BATCH_HEADER_BYTES..];
            reader.read_exact(records).map_err(&failed)?;
            visit(&header, &batch)?;
        }
        Ok(())
    }
}

/// Reads the manifest at the end of `file`. Returns `None` unless it is intact and fits the size.
fn read_manifest(file: &File) -> io::Result<Option<Manifest>> {
    let Some(trailer_at) = file.metadata()?.len().checked_sub(TRAILER_BYTES) else {
        return Ok(None);
    };
    let mut trailer = [0; TRAILER_BYTES as usize];
    file.read_exact_at(&mut trailer, trailer_at)?;
    let (numbers, _) = trailer.as_chunks();
    let size = u64::from(u32::from_be_bytes(numbers[0]));
    let checksum = u32::from_be_bytes(numbers[1]);
    if !trailer.ends_with(MAGIC) || size > trailer_at.min(MANIFEST_BYTES_MAX) {
        return Ok(None);
    }
    let mut json = vec![0; size as usize];
    file.read_exact_at(&mut json, trailer_at - size)?;
    let is_intact = |manifest: &Manifest| {
        let content_bytes = manifest.batch_bytes.checked_add(manifest.metadata_bytes);
        crc32c(&json) == checksum && content_bytes == Some(trailer_at - size)
    };
    let manifest = serde_json::from_slice(&json).ok().filter(is_intact);
    Ok(manifest.map(|manifest| Manifest {
        checksum,
        ..manifest
    }))
}
