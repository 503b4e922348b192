//! Writes and reads one file of an archive.
//!
//! ```text
//! record batches, as in the log
//! the metadata of a backup, unless an earlier file has the same
//! the manifest, in JSON
//! uint32 size of the manifest, uint32 its CRC-32C, and the 8 bytes "QRTARC01"
//! ```

use crate::archive::Archive;
use crate::error::{ArchiveError, MISSING};
use crate::manifest::{FileLink, Manifest};
use crate::progress::Meter;
use crate::store::{Tail, Upload};
use crc32c::{crc32c, crc32c_append};
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader};
use quorate_storage::BackupMetadata;
use std::io::{self, BufReader, Read};
use std::ops::Range;
use std::{panic, thread};

const MAGIC: &[u8; 8] = b"QRTARC01";
const TRAILER_BYTES: usize = 16;
const MANIFEST_BYTES_MAX: usize = 1 << 20;
const BUFFER_BYTES: u64 = 1 << 20;

/// How much is read when a file is opened. Most pieces are smaller, and need no other request.
const TAIL_BYTES: usize = 64 << 10;

/// The number of files that are opened concurrently, to hide the latency of a bucket.
const READ_AHEAD_FILES: usize = 16;

/// The size above which reading a file shows its progress on a terminal.
const SILENT_BYTES_MAX: u64 = 32 << 20;

/// A file that is being written. Dropping it discards the file.
#[derive(Debug)]
pub struct NewFile<'a> {
    upload: Box<dyn Upload + 'a>,
    bytes: u64,
    checksum: u32,
}

impl<'a> NewFile<'a> {
    pub(crate) fn create(root: &'a Archive) -> Result<Self, ArchiveError> {
        Ok(Self {
            upload: root.store.create()?,
            bytes: 0,
            checksum: 0,
        })
    }

    /// Adds the next batch.
    ///
    /// # Errors
    /// Fails if the disk or the bucket does.
    pub fn add(&mut self, batch: &[u8]) -> Result<(), ArchiveError> {
        self.bytes += batch.len() as u64;
        self.checksum = crc32c_append(self.checksum, batch);
        self.upload.write(batch)
    }

    /// Returns the size of the batches so far.
    #[must_use]
    pub fn batch_bytes(&self) -> u64 {
        self.bytes
    }

    /// Completes the manifest and the file, and adds the file to the archive.
    pub(crate) fn publish(
        mut self,
        metadata: &[u8],
        mut manifest: Manifest,
    ) -> Result<Manifest, ArchiveError> {
        (manifest.batch_bytes, manifest.metadata_bytes) = (self.bytes, metadata.len() as u64);
        manifest.content_checksum = crc32c_append(self.checksum, metadata);
        let json = serde_json::to_vec(&manifest).expect("a manifest is valid JSON");
        manifest.checksum = crc32c(&json);
        let size = u32::try_from(json.len()).expect("a manifest is small");
        let numbers = [size, manifest.checksum].map(u32::to_be_bytes).concat();
        (self.upload).write(&[metadata, &json, &numbers, MAGIC].concat())?;
        self.upload.publish(&manifest.path())?;
        Ok(manifest)
    }
}

/// Maps `items` in order, but calls `open` for several of them concurrently.
pub(crate) fn read_ahead<Item: Sync, Opened: Send>(
    items: &[Item],
    open: impl Fn(&Item) -> Opened + Sync,
) -> impl Iterator<Item = Opened> {
    items.chunks(READ_AHEAD_FILES).flat_map(move |chunk| {
        thread::scope(|scope| {
            let threads = Vec::from_iter(chunk.iter().map(|item| scope.spawn(|| open(item))));
            let results = threads.into_iter().map(|thread| thread.join());
            Vec::from_iter(results.map(|one| one.unwrap_or_else(|why| panic::resume_unwind(why))))
        })
    })
}

/// A file of the archive whose manifest is intact and fits its name.
pub(crate) struct StoredFile {
    root: Archive,
    name: String,
    tail: Tail,
    pub(crate) manifest: Manifest,
}

impl StoredFile {
    pub(crate) fn open(root: &Archive, name: &str) -> Result<Self, ArchiveError> {
        let bad_file = |fault: &str| ArchiveError::bad_file(&root.join(name), fault);
        let read_tail = |count: usize| {
            let tail = root.read_tail(name, count as u64)?;
            tail.ok_or_else(|| bad_file(MISSING))
        };
        let kept = root.small_files.as_ref().and_then(|files| files.get(name));
        let is_kept = kept.is_some();
        let mut tail = kept.map_or_else(|| read_tail(TAIL_BYTES), Ok)?;
        let mut manifest = parse_manifest(&tail);
        if manifest.is_none() {
            // The manifest may be longer. And a second read confirms any damage.
            tail = read_tail(MANIFEST_BYTES_MAX + TRAILER_BYTES)?;
            manifest = parse_manifest(&tail);
        }
        let fault = "is damaged or incomplete, or comes from a later release";
        let manifest = manifest.ok_or_else(|| bad_file(fault))?;
        if manifest.path() != name {
            return Err(bad_file(&format!("has the content of {}", manifest.path())));
        }
        if let Some(files) = root.small_files.as_ref().filter(|_| !is_kept) {
            files.keep(name, &tail);
        }
        Ok(Self {
            root: root.clone(),
            name: name.to_owned(),
            tail,
            manifest,
        })
    }

    pub(crate) fn open_linked(root: &Archive, link: &FileLink) -> Result<Self, ArchiveError> {
        let file = Self::open(root, &link.path)?;
        if file.manifest.checksum != link.checksum {
            return Err(file.bad_file("is from another archive"));
        }
        Ok(file)
    }

    /// Opens the files of `runs`, in order.
    pub(crate) fn open_each(
        root: &Archive,
        runs: &[Manifest],
    ) -> impl Iterator<Item = Result<Self, ArchiveError>> {
        read_ahead(runs, move |run| Self::open_linked(root, &run.link()))
    }

    fn bad_file(&self, fault: &str) -> ArchiveError {
        ArchiveError::bad_file(&self.root.join(&self.name), fault)
    }

    fn damage_error(&self) -> ArchiveError {
        self.bad_file("is damaged: its checksum does not match")
    }

    /// Returns a reader of a part of the content. `checksum` is that of the bytes before the part.
    fn reader(&self, range: Range<u64>, checksum: u32) -> Result<Reader<'_>, ArchiveError> {
        let size = range.end - range.start;
        let source: Box<dyn Read + '_> = match range.start.checked_sub(self.tail.offset) {
            Some(start) => Box::new(&self.tail.bytes[start as usize..]),
            None if size == 0 => Box::new(io::empty()),
            None => {
                let stream = self.root.read(&self.name, range)?;
                let capacity = size.min(BUFFER_BYTES) as usize;
                Box::new(BufReader::with_capacity(capacity, stream))
            }
        };
        Ok(Reader {
            file: self,
            source,
            size,
            done: 0,
            checksum,
            meter: (size > SILENT_BYTES_MAX).then(|| Meter::new("read", false)),
        })
    }

    /// Continues `checksum` over a part of the content.
    pub(crate) fn checksum(&self, range: Range<u64>, checksum: u32) -> Result<u32, ArchiveError> {
        self.reader(range, checksum)?.finish()
    }

    pub(crate) fn check_content(&self) -> Result<(), ArchiveError> {
        self.compare_checksum(self.checksum(0..self.manifest.content_bytes(), 0)?)
    }

    fn compare_checksum(&self, checksum: u32) -> Result<(), ArchiveError> {
        let is_intact = checksum == self.manifest.content_checksum;
        is_intact.then_some(()).ok_or_else(|| self.damage_error())
    }

    pub(crate) fn read_metadata(&self) -> Result<BackupMetadata, ArchiveError> {
        let manifest = &self.manifest;
        let mut bytes = vec![0; manifest.metadata_bytes as usize];
        let mut reader = self.reader(manifest.batch_bytes..manifest.content_bytes(), 0)?;
        reader.fill(&mut bytes)?;
        let intact = (reader.checksum == manifest.metadata_checksum).then_some(&bytes);
        let metadata = intact.and_then(|bytes| BackupMetadata::decode(bytes));
        metadata.ok_or_else(|| self.damage_error())
    }

    /// Calls `visit` for each batch. The file is read only once, so damage shows at its end, and
    /// the caller must then discard what it has visited.
    pub(crate) fn for_each_batch(
        &self,
        mut visit: impl FnMut(&BatchHeader, &[u8]) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        let mut reader = self.reader(0..self.manifest.content_bytes(), 0)?;
        let (mut batch, mut visited) = (Vec::new(), Ok(()));
        while visited.is_ok() && reader.done < self.manifest.batch_bytes {
            let left = self.manifest.batch_bytes - reader.done;
            batch.resize(BATCH_HEADER_BYTES.min(left as usize), 0);
            reader.fill(&mut batch)?;
            let header = BatchHeader::parse(&batch).ok();
            let header = header.filter(|header| header.size as u64 <= left);
            let header = header.ok_or_else(|| self.damage_error())?;
            batch.resize(header.size, 0);
            reader.fill(&mut batch[BATCH_HEADER_BYTES..])?;
            header
                .check_whole(&batch)
                .map_err(|_| self.damage_error())?;
            visited = visit(&header, &batch);
        }
        // Damage to an offset, which a batch's checksum does not cover, may have failed the visit.
        self.compare_checksum(reader.finish()?)?;
        visited
    }
}

/// Reads a part of a file, and computes its checksum.
struct Reader<'a> {
    file: &'a StoredFile,
    source: Box<dyn Read + 'a>,
    size: u64,
    done: u64,
    checksum: u32,
    meter: Option<Meter>,
}

impl Reader<'_> {
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), ArchiveError> {
        let failed = |error| ArchiveError::io("read", &self.file.root.join(&self.file.name))(error);
        self.source.read_exact(buffer).map_err(failed)?;
        self.checksum = crc32c_append(self.checksum, buffer);
        self.done += buffer.len() as u64;
        if let Some(meter) = &mut self.meter {
            meter.tell(self.done, self.size);
        }
        Ok(())
    }

    /// Reads the rest, and returns the checksum.
    fn finish(mut self) -> Result<u32, ArchiveError> {
        let mut buffer = Vec::new();
        while self.done < self.size {
            buffer.resize((self.size - self.done).min(BUFFER_BYTES) as usize, 0);
            self.fill(&mut buffer)?;
        }
        Ok(self.checksum)
    }
}

/// Returns the manifest at the end of a file, if it is intact and fits the size of the file.
fn parse_manifest(tail: &Tail) -> Option<Manifest> {
    let (rest, trailer) = tail.bytes.split_last_chunk::<TRAILER_BYTES>()?;
    let (numbers, _) = trailer.as_chunks();
    let start = (rest.len()).checked_sub(u32::from_be_bytes(numbers[0]) as usize)?;
    let (json, checksum) = (&rest[start..], u32::from_be_bytes(numbers[1]));
    if !trailer.ends_with(MAGIC) || crc32c(json) != checksum {
        return None;
    }
    let manifest: Manifest = serde_json::from_slice(json).ok()?;
    let content_bytes = manifest.batch_bytes.checked_add(manifest.metadata_bytes)?;
    (content_bytes == tail.offset + start as u64).then_some(Manifest {
        checksum,
        ..manifest
    })
}
