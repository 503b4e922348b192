//! Read-ahead that lets recovery scan segments at the disk's full bandwidth.
//!
//! Reader threads prefetch chunks, across segment boundaries, while the caller validates batches.
//! Short reads use `Scanner` instead. The caller decides what a bad batch means.

use crate::disk::{Disk, OpenMode};
use crate::log::scan::{ScanError, read_blocks};
use crate::segment::BLOCK_BYTES;
use quorate_format::{BATCH_HEADER_BYTES, BatchError, BatchHeader};
use quorate_ring::AlignedBuf;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{Builder, Scope};

/// The size of each read. Smaller direct reads do not saturate the disk.
pub(crate) const CHUNK_BYTES: usize = 1024 * 1024;

/// The number of reader threads, which take chunks round-robin. With only one, the disk would idle
/// between reads.
const READERS: usize = 2;

/// The number of prefetched chunks that each thread may queue.
const CHUNKS_AHEAD: usize = 2;

/// The minimum file size, in chunks, for which read-ahead is used.
const CHUNKS_MIN: usize = 4;

/// The result of reading one chunk of a file.
type Chunk = io::Result<AlignedBuf>;

/// A file that is read ahead.
#[derive(Debug)]
struct PrefetchedFile {
    path: PathBuf,
    bytes: u64,
    /// The index of the file's first chunk, counted across all files.
    first_chunk: usize,
}

/// The channels to and from one reader thread.
struct Reader {
    chunks: Receiver<Chunk>,
    /// The channel that sends used buffers back to the reader thread. Allocating a new buffer would
    /// cost about a tenth of a read.
    used: SyncSender<AlignedBuf>,
}

/// A prefetching batch reader over a sequence of files. Its threads exit after the last file, or
/// soon after it is dropped.
pub(crate) struct ReadAhead {
    files: Arc<[PrefetchedFile]>,
    readers: Vec<Reader>,
    /// The number of chunks received from the reader threads.
    chunks_received: usize,
    chunk: Option<AlignedBuf>,
    /// The unconsumed byte range of `chunk`.
    unconsumed: Range<usize>,
    /// The reassembly buffer for a batch that spans chunks.
    reassembly_buffer: Vec<u8>,
    position: u64,
    limit: u64,
    /// The number of bytes received from the current file.
    bytes_received: u64,
}

impl ReadAhead {
    /// Starts prefetching the large files among `paths`. Returns `None` if there are none.
    pub(crate) fn start<'scope, D: Disk>(
        scope: &'scope Scope<'scope, '_>,
        disk: &'scope D,
        paths: impl Iterator<Item = PathBuf>,
        chunk_bytes: usize,
    ) -> io::Result<Option<Self>> {
        assert!(chunk_bytes.is_multiple_of(BLOCK_BYTES), "{chunk_bytes}");
        let files = long_files(disk, paths, chunk_bytes);
        if files.is_empty() {
            return Ok(None);
        }
        let mut readers = Vec::new();
        for index in 0..READERS {
            let (chunks, receiver) = sync_channel(CHUNKS_AHEAD);
            let (used, recycled) = sync_channel(CHUNKS_AHEAD + 2);
            let files = Arc::clone(&files);
            let read = move || read_files(disk, &files, index, chunk_bytes, &chunks, &recycled);
            let name = "read ahead".into();
            Builder::new().name(name).spawn_scoped(scope, read)?;
            readers.push(Reader {
                chunks: receiver,
                used,
            });
        }
        Ok(Some(Self {
            files,
            readers,
            chunks_received: 0,
            chunk: None,
            unconsumed: 0..0,
            reassembly_buffer: Vec::new(),
            position: 0,
            limit: 0,
            bytes_received: 0,
        }))
    }

    /// Switches to the file at `path`, which will be read up to byte `limit`. Returns `false` if
    /// that file is not being prefetched.
    ///
    /// Files must be opened in order, and `limit` must not exceed the file's length.
    pub(crate) fn open(&mut self, path: &Path, limit: u64) -> bool {
        // Segment names are zero-padded offsets, so the paths are sorted.
        let found = self.files.binary_search_by(|file| (*file.path).cmp(path));
        let Ok(found) = found else {
            return false;
        };
        let file = &self.files[found];
        let first = file.first_chunk;
        assert!(self.chunks_received <= first, "{} was read", path.display());
        self.recycle_buffer();
        while self.chunks_received < first {
            // Discard the rest of the previous file, including any read errors.
            self.chunk = self.receive().ok();
            self.recycle_buffer();
        }
        self.unconsumed = 0..0;
        self.reassembly_buffer.clear();
        (self.position, self.limit, self.bytes_received) = (0, limit, 0);
        true
    }

    /// Validates the next batch, passes it to `look` and returns its header. Returns `None` at the
    /// limit.
    ///
    /// # Errors
    /// Returns `Fault`, without advancing, if the batch is incomplete or corrupt.
    pub(crate) fn next(
        &mut self,
        look: impl FnOnce(&BatchHeader, &[u8]),
    ) -> Result<Option<BatchHeader>, ScanError> {
        let left = self.limit - self.position;
        if left == 0 {
            return Ok(None);
        }
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        let start = self.bytes(left.min(BATCH_HEADER_BYTES))?;
        let header = BatchHeader::parse(start).map_err(ScanError::Fault)?;
        let size = header.size;
        if size > left {
            let needed = size;
            let found = left;
            return Err(ScanError::Fault(BatchError::Cut { needed, found }));
        }
        let batch = self.bytes(size)?;
        header.check_whole(batch).map_err(ScanError::Fault)?;
        look(&header, batch);
        self.advance(size);
        Ok(Some(header))
    }

    /// Returns the next `count` bytes as a contiguous slice. The file must contain them.
    fn bytes(&mut self, count: usize) -> Result<&[u8], ScanError> {
        if self.reassembly_buffer.is_empty() {
            if self.chunk.is_none() {
                self.next_chunk()?;
            }
            if self.unconsumed.len() < count {
                self.buffer_remainder();
            }
        }
        if self.reassembly_buffer.is_empty() {
            let chunk = self.chunk.as_deref().unwrap_or_default();
            return Ok(&chunk[self.unconsumed.start..self.unconsumed.start + count]);
        }
        while self.reassembly_buffer.len() < count {
            if self.unconsumed.is_empty() {
                self.next_chunk()?;
            }
            let wanted = (count - self.reassembly_buffer.len()).min(self.unconsumed.len());
            self.buffer_bytes(wanted);
        }
        Ok(&self.reassembly_buffer[..count])
    }

    /// Moves the rest of the current chunk into the reassembly buffer.
    fn buffer_remainder(&mut self) {
        self.buffer_bytes(self.unconsumed.len());
    }

    fn buffer_bytes(&mut self, count: usize) {
        let chunk = self.chunk.as_deref().unwrap_or_default();
        let piece = &chunk[self.unconsumed.start..self.unconsumed.start + count];
        self.reassembly_buffer.extend_from_slice(piece);
        self.unconsumed.start += count;
    }

    fn advance(&mut self, size: usize) {
        self.position += size as u64;
        if self.reassembly_buffer.is_empty() {
            self.unconsumed.start += size;
        } else {
            // The reassembly buffer never holds bytes of the next batch.
            assert_eq!(self.reassembly_buffer.len(), size, "a batch in pieces");
            self.reassembly_buffer.clear();
        }
        if self.unconsumed.is_empty() {
            self.recycle_buffer();
        }
    }

    fn next_chunk(&mut self) -> Result<(), ScanError> {
        self.recycle_buffer();
        let chunk = self.receive().map_err(ScanError::Io)?;
        let there = usize::try_from(self.limit - self.bytes_received).unwrap_or(usize::MAX);
        self.unconsumed = 0..there.min(chunk.len());
        self.bytes_received += self.unconsumed.len() as u64;
        self.chunk = Some(chunk);
        Ok(())
    }

    fn receive(&mut self) -> Chunk {
        let reader = &self.readers[self.chunks_received % READERS];
        self.chunks_received += 1;
        let ended = |_| Err(io::Error::from(io::ErrorKind::UnexpectedEof));
        reader.chunks.recv().unwrap_or_else(ended)
    }

    /// Returns the current chunk's buffer to its reader thread.
    fn recycle_buffer(&mut self) {
        if let Some(chunk) = self.chunk.take() {
            let _ = self.readers[(self.chunks_received - 1) % READERS]
                .used
                .try_send(chunk);
        }
    }
}

fn long_files<D: Disk>(
    disk: &D,
    paths: impl Iterator<Item = PathBuf>,
    chunk_bytes: usize,
) -> Arc<[PrefetchedFile]> {
    let mut first_chunk = 0;
    let mut files = Vec::new();
    for path in paths {
        // An unreadable file is left to the plain scanner, which reports the error.
        let bytes = disk.file_bytes(&path).unwrap_or(0);
        if bytes >= (CHUNKS_MIN * chunk_bytes) as u64 {
            files.push(PrefetchedFile {
                path,
                bytes,
                first_chunk,
            });
            first_chunk += bytes.div_ceil(chunk_bytes as u64) as usize;
        }
    }
    files.into()
}

/// Runs reader thread `index`, which reads its round-robin share of the chunks.
fn read_files<D: Disk>(
    disk: &D,
    files: &[PrefetchedFile],
    index: usize,
    chunk_bytes: usize,
    chunks: &SyncSender<Chunk>,
    recycled: &Receiver<AlignedBuf>,
) {
    for file in files {
        let opened = disk.open(&file.path, OpenMode::ReadDirect);
        let numbered = (file.first_chunk..).zip((0..file.bytes).step_by(chunk_bytes));
        for (_, at) in numbered.filter(|(number, _)| number % READERS == index) {
            let buf = recycled.try_recv();
            let mut buf = buf.unwrap_or_else(|_| AlignedBuf::zeroed(chunk_bytes));
            let there = usize::try_from(file.bytes - at).unwrap_or(usize::MAX);
            let chunk = match &opened {
                Ok(file) => read_blocks(file, &mut buf, at, there.min(chunk_bytes)).map(|()| buf),
                Err(error) => Err(io::Error::from(error.kind())),
            };
            if chunks.send(chunk).is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim_disk::SimDisk;
    use crate::log::scan::Scanner;
    use quorate_format::{BatchBuilder, NewRecord};
    use quorate_raft::{Epoch, Offset};

    /// Builds a segment with batches of many sizes, some larger than a read chunk.
    fn segment() -> Vec<u8> {
        let mut bytes = Vec::new();
        for number in 0..120_usize {
            let value = vec![number as u8; number * number * 37 % 19_000];
            let mut batch = BatchBuilder::new(Offset(number as i64), Epoch(1));
            batch.push(NewRecord::value(0, &value));
            bytes.extend_from_slice(&batch.build());
        }
        bytes
    }

    /// Collects each batch's offset, followed by the error that ended the scan, if any.
    fn walk(mut next: impl FnMut() -> Result<Option<Offset>, ScanError>) -> Vec<String> {
        let mut seen = Vec::new();
        loop {
            match next() {
                Ok(Some(offset)) => seen.push(offset.to_string()),
                Ok(None) => break,
                Err(error) => {
                    seen.push(format!("{error:?}"));
                    break;
                }
            }
        }
        seen
    }

    /// Asserts that `ReadAhead` and `Scanner` agree on each pair of file content and limit.
    fn assert_same(contents: &[(&[u8], u64)]) {
        let disk = SimDisk::new();
        let path = |index: usize| PathBuf::from(format!("/d/{index}"));
        for (index, (bytes, _)) in contents.iter().enumerate() {
            disk.put(&path(index), bytes);
        }
        std::thread::scope(|scope| {
            let paths = (0..contents.len()).map(path);
            let mut ahead = ReadAhead::start(scope, &disk, paths, CHUNK)
                .unwrap()
                .unwrap();
            for (index, &(_, limit)) in contents.iter().enumerate() {
                let file = disk.open(&path(index), OpenMode::Direct).unwrap();
                let mut scanner = Scanner::new(&file, 0, limit).unwrap();
                let alone = walk(|| Ok(scanner.next()?.map(|batch| batch.header.base_offset)));
                let is_long = contents[index].0.len() >= CHUNKS_MIN * CHUNK;
                assert_eq!(ahead.open(&path(index), limit), is_long);
                if is_long {
                    let found =
                        walk(|| Ok(ahead.next(|_, _| {})?.map(|header| header.base_offset)));
                    assert_eq!(found, alone, "file {index}, to {limit}");
                }
            }
        });
    }

    const CHUNK: usize = 8192;

    #[test]
    fn read_ahead_returns_the_same_batches_as_a_scanner() {
        let whole = segment();
        assert!(whole.len() > 500_000);
        let all = whole.len() as u64;
        for at in (0..whole.len()).step_by(12_011) {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert_same(&[
                (&whole, all),
                // This file is abandoned before its end.
                (&whole, at as u64),
                (&damaged, all),
                (&whole[..at], at as u64),
                (&whole, all),
            ]);
        }
    }

    #[test]
    fn unreadable_block_is_reported_at_its_position() {
        let whole = segment();
        let disk = SimDisk::new();
        let path = Path::new("/d/0");
        disk.put(path, &whole);
        disk.make_unreadable(path, 100 * 4096);
        std::thread::scope(|scope| {
            let paths = std::iter::once(path.to_path_buf());
            let mut ahead = ReadAhead::start(scope, &disk, paths, CHUNK)
                .unwrap()
                .unwrap();
            assert!(ahead.open(path, whole.len() as u64));
            let found = walk(|| Ok(ahead.next(|_, _| {})?.map(|header| header.base_offset)));
            assert!(found.last().unwrap().starts_with("Io("), "{found:?}");
            assert!(found.len() > 10);
        });
    }
}
