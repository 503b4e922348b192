//! Read-ahead that lets recovery scan segments at the disk's full bandwidth.
//!
//! Reader threads prefetch chunks, across segment boundaries, while the caller validates batches.
//! Short reads use `BatchScanner` instead. The caller decides what a bad batch means.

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
const READER_THREAD_COUNT: usize = 2;

/// The number of prefetched chunks that each thread may queue.
const PREFETCHED_CHUNKS_PER_THREAD: usize = 2;

/// The minimum file size, in chunks, for which read-ahead is used.
const READ_AHEAD_FILE_CHUNKS_MIN: usize = 4;

/// The result of reading one chunk of a file.
type Chunk = io::Result<AlignedBuf>;

/// A file that is read ahead.
#[derive(Debug)]
struct PrefetchedFile {
    path: PathBuf,
    bytes: u64,
    /// The index of the file's first chunk, counted across all files.
    first_chunk_index: usize,
}

/// The channels to and from one reader thread.
struct ReaderChannels {
    chunk_receiver: Receiver<Chunk>,
    /// The channel that sends used buffers back to the reader thread. Allocating a new buffer would
    /// cost about a tenth of a read.
    used_buffer_sender: SyncSender<AlignedBuf>,
}

/// A prefetching batch reader over a sequence of files. Its threads exit after the last file, or
/// soon after it is dropped.
pub(crate) struct ReadAhead {
    files: Arc<[PrefetchedFile]>,
    readers: Vec<ReaderChannels>,
    /// The number of chunks received from the reader threads.
    chunks_received: usize,
    current_chunk: Option<AlignedBuf>,
    /// The unconsumed byte range of `current_chunk`.
    unconsumed_range: Range<usize>,
    /// The reassembly buffer for a batch that spans chunks.
    reassembly_buffer: Vec<u8>,
    position: u64,
    end_position: u64,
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
        let files = select_files_to_prefetch(disk, paths, chunk_bytes);
        if files.is_empty() {
            return Ok(None);
        }
        let mut readers = Vec::new();
        for index in 0..READER_THREAD_COUNT {
            let (chunks, receiver) = sync_channel(PREFETCHED_CHUNKS_PER_THREAD);
            let (used_buffer_sender, recycled) = sync_channel(PREFETCHED_CHUNKS_PER_THREAD + 2);
            let files = Arc::clone(&files);
            let read =
                move || run_reader_thread(disk, &files, index, chunk_bytes, &chunks, &recycled);
            let name = "read ahead".into();
            Builder::new().name(name).spawn_scoped(scope, read)?;
            readers.push(ReaderChannels {
                chunk_receiver: receiver,
                used_buffer_sender,
            });
        }
        Ok(Some(Self {
            files,
            readers,
            chunks_received: 0,
            current_chunk: None,
            unconsumed_range: 0..0,
            reassembly_buffer: Vec::new(),
            position: 0,
            end_position: 0,
            bytes_received: 0,
        }))
    }

    /// Switches to the file at `path`, which will be read up to byte `limit`. Returns `false` if
    /// that file is not being prefetched.
    ///
    /// Files must be opened in order, and `limit` must not exceed the file's length.
    pub(crate) fn switch_to_file(&mut self, path: &Path, limit: u64) -> bool {
        // Segment names are zero-padded offsets, so the paths are sorted.
        let found = self.files.binary_search_by(|file| (*file.path).cmp(path));
        let Ok(found) = found else {
            return false;
        };
        let file = &self.files[found];
        let first = file.first_chunk_index;
        assert!(self.chunks_received <= first, "{} was read", path.display());
        self.recycle_buffer();
        while self.chunks_received < first {
            // Discard the rest of the previous file, including any read errors.
            self.current_chunk = self.receive_chunk().ok();
            self.recycle_buffer();
        }
        self.unconsumed_range = 0..0;
        self.reassembly_buffer.clear();
        (self.position, self.end_position, self.bytes_received) = (0, limit, 0);
        true
    }

    /// Validates the next batch, passes it to `look` and returns its header. Returns `None` at the
    /// limit.
    ///
    /// # Errors
    /// Returns `Fault`, without advancing, if the batch is incomplete or corrupt.
    pub(crate) fn next_batch(
        &mut self,
        look: impl FnOnce(&BatchHeader, &[u8]),
    ) -> Result<Option<BatchHeader>, ScanError> {
        let left = self.end_position - self.position;
        if left == 0 {
            return Ok(None);
        }
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        let start = self.peek_contiguous_bytes(left.min(BATCH_HEADER_BYTES))?;
        let header = BatchHeader::parse(start).map_err(ScanError::Fault)?;
        let size = header.size;
        if size > left {
            let needed = size;
            let found = left;
            return Err(ScanError::Fault(BatchError::Cut { needed, found }));
        }
        let batch = self.peek_contiguous_bytes(size)?;
        header.check_whole(batch).map_err(ScanError::Fault)?;
        look(&header, batch);
        self.advance(size);
        Ok(Some(header))
    }

    /// Returns the next `count` bytes as a contiguous slice. The file must contain them.
    fn peek_contiguous_bytes(&mut self, count: usize) -> Result<&[u8], ScanError> {
        if self.reassembly_buffer.is_empty() {
            if self.current_chunk.is_none() {
                self.next_chunk()?;
            }
            if self.unconsumed_range.len() < count {
                self.buffer_rest_of_chunk();
            }
        }
        if self.reassembly_buffer.is_empty() {
            let chunk = self.current_chunk.as_deref().unwrap_or_default();
            return Ok(&chunk[self.unconsumed_range.start..self.unconsumed_range.start + count]);
        }
        while self.reassembly_buffer.len() < count {
            if self.unconsumed_range.is_empty() {
                self.next_chunk()?;
            }
            let wanted = (count - self.reassembly_buffer.len()).min(self.unconsumed_range.len());
            self.extend_reassembly_buffer(wanted);
        }
        Ok(&self.reassembly_buffer[..count])
    }

    /// Moves the rest of the current chunk into the reassembly buffer.
    fn buffer_rest_of_chunk(&mut self) {
        self.extend_reassembly_buffer(self.unconsumed_range.len());
    }

    fn extend_reassembly_buffer(&mut self, count: usize) {
        let chunk = self.current_chunk.as_deref().unwrap_or_default();
        let piece = &chunk[self.unconsumed_range.start..self.unconsumed_range.start + count];
        self.reassembly_buffer.extend_from_slice(piece);
        self.unconsumed_range.start += count;
    }

    fn advance(&mut self, size: usize) {
        self.position += size as u64;
        if self.reassembly_buffer.is_empty() {
            self.unconsumed_range.start += size;
        } else {
            // The reassembly buffer never holds bytes of the next batch.
            assert_eq!(self.reassembly_buffer.len(), size, "a batch in pieces");
            self.reassembly_buffer.clear();
        }
        if self.unconsumed_range.is_empty() {
            self.recycle_buffer();
        }
    }

    fn next_chunk(&mut self) -> Result<(), ScanError> {
        self.recycle_buffer();
        let chunk = self.receive_chunk().map_err(ScanError::Io)?;
        let there = usize::try_from(self.end_position - self.bytes_received).unwrap_or(usize::MAX);
        self.unconsumed_range = 0..there.min(chunk.len());
        self.bytes_received += self.unconsumed_range.len() as u64;
        self.current_chunk = Some(chunk);
        Ok(())
    }

    fn receive_chunk(&mut self) -> Chunk {
        let reader = &self.readers[self.chunks_received % READER_THREAD_COUNT];
        self.chunks_received += 1;
        let ended = |_| Err(io::Error::from(io::ErrorKind::UnexpectedEof));
        reader.chunk_receiver.recv().unwrap_or_else(ended)
    }

    /// Returns the current chunk's buffer to its reader thread.
    fn recycle_buffer(&mut self) {
        if let Some(chunk) = self.current_chunk.take() {
            let _ = self.readers[(self.chunks_received - 1) % READER_THREAD_COUNT]
                .used_buffer_sender
                .try_send(chunk);
        }
    }
}

fn select_files_to_prefetch<D: Disk>(
    disk: &D,
    paths: impl Iterator<Item = PathBuf>,
    chunk_bytes: usize,
) -> Arc<[PrefetchedFile]> {
    let mut first_chunk_index = 0;
    let mut files = Vec::new();
    for path in paths {
        // An unreadable file is left to the plain scanner, which reports the error.
        let bytes = disk.file_bytes(&path).unwrap_or(0);
        if bytes >= (READ_AHEAD_FILE_CHUNKS_MIN * chunk_bytes) as u64 {
            files.push(PrefetchedFile {
                path,
                bytes,
                first_chunk_index,
            });
            first_chunk_index += bytes.div_ceil(chunk_bytes as u64) as usize;
        }
    }
    files.into()
}

/// Runs reader thread `index`, which reads its round-robin share of the chunks.
fn run_reader_thread<D: Disk>(
    disk: &D,
    files: &[PrefetchedFile],
    index: usize,
    chunk_bytes: usize,
    chunks: &SyncSender<Chunk>,
    recycled: &Receiver<AlignedBuf>,
) {
    for file in files {
        let opened = disk.open(&file.path, OpenMode::ReadDirect);
        let numbered = (file.first_chunk_index..).zip((0..file.bytes).step_by(chunk_bytes));
        for (_, at) in numbered.filter(|(number, _)| number % READER_THREAD_COUNT == index) {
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
    use crate::log::scan::BatchScanner;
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

    /// Asserts that `ReadAhead` and `BatchScanner` agree on each pair of file content and limit.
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
                let mut scanner = BatchScanner::new(&file, 0, limit).unwrap();
                let alone = walk(|| Ok(scanner.next()?.map(|batch| batch.header.base_offset)));
                let is_long = contents[index].0.len() >= READ_AHEAD_FILE_CHUNKS_MIN * CHUNK;
                assert_eq!(ahead.switch_to_file(&path(index), limit), is_long);
                if is_long {
                    let found = walk(|| {
                        Ok(ahead
                            .next_batch(|_, _| {})?
                            .map(|header| header.base_offset))
                    });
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
            assert!(ahead.switch_to_file(path, whole.len() as u64));
            let found = walk(|| {
                Ok(ahead
                    .next_batch(|_, _| {})?
                    .map(|header| header.base_offset))
            });
            assert!(found.last().unwrap().starts_with("Io("), "{found:?}");
            assert!(found.len() > 10);
        });
    }
}
