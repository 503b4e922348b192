//! The state of a state machine in a snapshot: written in pieces, hashed, and read back.

use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::scan::ScanError;
use crate::snapshot::digest::{Digester, StateDigest};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::scan::SnapshotScanner;
use quorate_format::{StateImageMetadata, StateMachineBatch};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::{fmt, mem};

const STATE_CHUNK_BYTES: usize = 1024 * 1024;

/// The number of bytes that are hashed or loaded between two pauses.
const PAUSE_INTERVAL_BYTES: usize = 64 * 1024;

type SerializeStateFn = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A point-in-time view of a state machine, waiting to be serialized.
pub struct PendingStateSave {
    /// The description of the state that goes into the snapshot's header.
    pub metadata: StateImageMetadata,
    serialize_fn: Mutex<Option<SerializeStateFn>>,
    digest: OnceLock<StateDigest>,
}

impl fmt::Debug for PendingStateSave {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.metadata.fmt(f)
    }
}

impl PendingStateSave {
    /// Creates a save that calls `save` to serialize the state.
    pub fn new(metadata: StateImageMetadata, save: SerializeStateFn) -> Self {
        Self {
            metadata,
            serialize_fn: Mutex::new(Some(save)),
            digest: OnceLock::new(),
        }
    }

    /// Returns the hashes of the serialized state, once serialization has finished.
    pub fn digest(&self) -> Option<StateDigest> {
        self.digest.get().copied()
    }

    /// Serializes the state and passes each chunk to `store_callback`.
    ///
    /// # Errors
    /// The outer error comes from `store_callback`, even if the state machine ignored it. The inner
    /// one comes from the state machine.
    ///
    /// # Panics
    /// Panics if called twice.
    pub fn serialize_in_chunks<E>(
        &self,
        store_callback: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<io::Result<()>, E> {
        let save = self
            .serialize_fn
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let mut pieces = ChunkWriter {
            current_chunk: Vec::new(),
            digester: Digester::default(),
            store_callback,
            store_error: None,
        };
        let saved =
            save.expect("a view is written once")(&mut pieces).and_then(|()| pieces.store_chunk());
        pieces.store_error.map_or(Ok(()), Err)?;
        Ok(saved.map(|()| _ = self.digest.set(pieces.digester.finish())))
    }
}

struct ChunkWriter<F, E> {
    current_chunk: Vec<u8>,
    digester: Digester,
    store_callback: F,
    store_error: Option<E>,
}

impl<F: FnMut(&[u8]) -> Result<(), E>, E> ChunkWriter<F, E> {
    fn store_chunk(&mut self) -> io::Result<()> {
        self.store_error = self
            .store_error
            .take()
            .or_else(|| (self.store_callback)(&self.current_chunk).err());
        if self.store_error.is_some() {
            return Err(io::Error::other("the node has canceled this snapshot"));
        }
        self.digester.add(&self.current_chunk);
        self.current_chunk.clear();
        Ok(())
    }
}

impl<F: FnMut(&[u8]) -> Result<(), E>, E> Write for ChunkWriter<F, E> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.current_chunk.len() == STATE_CHUNK_BYTES {
            self.store_chunk()?;
        }
        let count = bytes
            .len()
            .min(STATE_CHUNK_BYTES - self.current_chunk.len());
        self.current_chunk.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Calls a function after every [`PAUSE_INTERVAL_BYTES`] of progress.
struct PeriodicPause<'a> {
    pause_callback: &'a mut dyn FnMut(),
    bytes_since_pause: usize,
}

impl PeriodicPause<'_> {
    fn record_progress(&mut self, bytes: usize) {
        self.bytes_since_pause += bytes;
        if self.bytes_since_pause >= PAUSE_INTERVAL_BYTES {
            self.bytes_since_pause = 0;
            (self.pause_callback)();
        }
    }
}

/// Reads a snapshot for a state machine: first the bytes of its state, then the batches.
pub struct StateReader<'a> {
    /// A callback that reads the next batch into the buffer, leaving it empty at the end.
    read_next_batch: &'a mut dyn FnMut(&mut Vec<u8>) -> io::Result<()>,
    periodic_pause: PeriodicPause<'a>,
    /// The hashes of the state.
    pub digest: StateDigest,
    current_chunk: io::Cursor<Vec<u8>>,
    batch: Vec<u8>,
    /// Whether `batch` holds a log batch that has been read but not yet returned to the caller.
    has_pending_batch: bool,
}

impl StateReader<'_> {
    /// Returns the next batch that follows the serialized state machine, or `None` at the end.
    ///
    /// # Errors
    /// Fails if the snapshot cannot be read.
    pub fn next_batch(&mut self) -> io::Result<Option<&[u8]>> {
        while self.load_next_chunk()? {}
        Ok(Some(&self.batch[..])
            .filter(|batch| mem::take(&mut self.has_pending_batch) && !batch.is_empty()))
    }

    fn load_next_chunk(&mut self) -> io::Result<bool> {
        if !self.has_pending_batch {
            (self.read_next_batch)(&mut self.batch)?;
            self.periodic_pause.record_progress(self.batch.len());
            match StateMachineBatch::decode(&self.batch) {
                Some(StateMachineBatch::Piece(bytes)) => {
                    bytes.clone_into(self.current_chunk.get_mut());
                    self.current_chunk.set_position(0);
                }
                _ => self.has_pending_batch = true,
            }
        }
        Ok(!self.has_pending_batch)
    }
}

impl Read for StateReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.current_chunk.read(out)?;
            self.periodic_pause.record_progress(count);
            if count > 0 || out.is_empty() || !self.load_next_chunk()? {
                return Ok(count);
            }
        }
    }
}

/// Validates the whole snapshot, then calls `load`, so that corrupt data never reaches a state
/// machine. Both passes call `pause_callback` after each small step.
///
/// # Errors
/// Fails without calling `load` if validation fails.
pub fn read_state_machine_image<D: Disk, T>(
    disk: &D,
    path: &Path,
    info: &SnapshotInfo,
    pause_callback: &mut dyn FnMut(),
    load: impl FnOnce(&mut StateReader<'_>) -> T,
) -> Result<T, StorageError> {
    let file = disk
        .open(path, OpenMode::Read)
        .during(Operation::Open, path)?;
    let begin = || SnapshotScanner::for_data_batches(&file, info).during(Operation::Read, path);
    let mut scanner = begin()?;
    let mut digester = Digester::default();
    let mut periodic_pause = PeriodicPause {
        pause_callback,
        bytes_since_pause: 0,
    };
    loop {
        let position = scanner.position();
        let failed = |error| {
            StorageError::new(
                Operation::Read,
                path,
                position,
                scan_error_to_io_error(error),
            )
        };
        let Some(batch) = scanner.next().map_err(failed)? else {
            break;
        };
        periodic_pause.record_progress(batch.bytes.len());
        if let Some(StateMachineBatch::Piece(bytes)) = StateMachineBatch::decode(batch.bytes) {
            for step in bytes.chunks(PAUSE_INTERVAL_BYTES) {
                digester.add(step);
                periodic_pause.record_progress(step.len());
            }
        }
    }
    let mut scanner = begin()?;
    Ok(load(&mut StateReader {
        read_next_batch: &mut |out| {
            out.clear();
            out.extend(
                scanner
                    .next()
                    .map_err(scan_error_to_io_error)?
                    .map_or(&[][..], |batch| batch.bytes),
            );
            Ok(())
        },
        periodic_pause,
        digest: digester.finish(),
        current_chunk: io::Cursor::default(),
        batch: Vec::new(),
        has_pending_batch: false,
    }))
}

fn scan_error_to_io_error(error: ScanError) -> io::Error {
    match error {
        ScanError::Io(error) => error,
        ScanError::Fault(fault) => io::Error::new(io::ErrorKind::InvalidData, fault),
    }
}
