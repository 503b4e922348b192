//! The state of a state machine in a snapshot: written in pieces, hashed, and read back.

use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::scan::ScanError;
use crate::snapshot::digest::{Digester, StateDigest};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::scan::SnapshotScanner;
use quorate_format::{SavedState, StateBatch};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::{fmt, mem};

const PIECE_BYTES: usize = 1024 * 1024;

/// The number of bytes that are hashed or loaded between two pauses.
const STEP_BYTES: usize = 64 * 1024;

type Save = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A point-in-time view of a state machine, waiting to be serialized.
#[doc(hidden)]
pub struct StateSave {
    pub state: SavedState,
    save: Mutex<Option<Save>>,
    digest: OnceLock<StateDigest>,
}

impl fmt::Debug for StateSave {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

impl StateSave {
    pub fn new(state: SavedState, save: Save) -> Self {
        Self {
            state,
            save: Mutex::new(Some(save)),
            digest: OnceLock::new(),
        }
    }

    /// Returns the hashes of the serialized state, once serialization has finished.
    pub fn digest(&self) -> Option<StateDigest> {
        self.digest.get().copied()
    }

    /// Serializes the state and passes each chunk to `store`.
    ///
    /// # Errors
    /// The outer error comes from `store`, even if the state machine ignored it. The inner one
    /// comes from the state machine.
    ///
    /// # Panics
    /// Panics if called twice.
    pub fn run<E>(&self, store: impl FnMut(&[u8]) -> Result<(), E>) -> Result<io::Result<()>, E> {
        let save = self
            .save
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let mut pieces = ChunkWriter {
            piece: Vec::new(),
            digester: Digester::default(),
            store,
            failure: None,
        };
        let saved =
            save.expect("a view is written once")(&mut pieces).and_then(|()| pieces.store_chunk());
        pieces.failure.map_or(Ok(()), Err)?;
        Ok(saved.map(|()| _ = self.digest.set(pieces.digester.finish())))
    }
}

struct ChunkWriter<F, E> {
    piece: Vec<u8>,
    digester: Digester,
    store: F,
    failure: Option<E>,
}

impl<F: FnMut(&[u8]) -> Result<(), E>, E> ChunkWriter<F, E> {
    fn store_chunk(&mut self) -> io::Result<()> {
        self.failure = self
            .failure
            .take()
            .or_else(|| (self.store)(&self.piece).err());
        if self.failure.is_some() {
            return Err(io::Error::other("the node has canceled this snapshot"));
        }
        self.digester.add(&self.piece);
        self.piece.clear();
        Ok(())
    }
}

impl<F: FnMut(&[u8]) -> Result<(), E>, E> Write for ChunkWriter<F, E> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.piece.len() == PIECE_BYTES {
            self.store_chunk()?;
        }
        let count = bytes.len().min(PIECE_BYTES - self.piece.len());
        self.piece.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Calls a function after every [`STEP_BYTES`] of progress.
struct Steps<'a> {
    pause: &'a mut dyn FnMut(),
    bytes: usize,
}

impl Steps<'_> {
    fn advance(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= STEP_BYTES {
            self.bytes = 0;
            (self.pause)();
        }
    }
}

/// Reads a snapshot for a state machine: first the bytes of its state, then the batches.
#[doc(hidden)]
pub struct StateReader<'a> {
    /// A callback that reads the next batch into the buffer, leaving it empty at the end.
    scan: &'a mut dyn FnMut(&mut Vec<u8>) -> io::Result<()>,
    steps: Steps<'a>,
    /// The hashes of the state.
    pub digest: StateDigest,
    piece: io::Cursor<Vec<u8>>,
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
        while self.next_piece()? {}
        Ok(Some(&self.batch[..])
            .filter(|batch| mem::take(&mut self.has_pending_batch) && !batch.is_empty()))
    }

    fn next_piece(&mut self) -> io::Result<bool> {
        if !self.has_pending_batch {
            (self.scan)(&mut self.batch)?;
            self.steps.advance(self.batch.len());
            match StateBatch::decode(&self.batch) {
                Some(StateBatch::Piece(bytes)) => {
                    bytes.clone_into(self.piece.get_mut());
                    self.piece.set_position(0);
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
            let count = self.piece.read(out)?;
            self.steps.advance(count);
            if count > 0 || out.is_empty() || !self.next_piece()? {
                return Ok(count);
            }
        }
    }
}

/// Validates the whole snapshot, then calls `load`, so that corrupt data never reaches a state
/// machine. Both passes call `pause` after each small step.
///
/// # Errors
/// Fails without calling `load` if validation fails.
#[doc(hidden)]
pub fn read_state<D: Disk, T>(
    disk: &D,
    path: &Path,
    info: &SnapshotInfo,
    pause: &mut dyn FnMut(),
    load: impl FnOnce(&mut StateReader<'_>) -> T,
) -> Result<T, StorageError> {
    let file = disk
        .open(path, OpenMode::Read)
        .during(Operation::Open, path)?;
    let begin = || SnapshotScanner::of_records(&file, info).during(Operation::Read, path);
    let mut scanner = begin()?;
    let mut digester = Digester::default();
    let mut steps = Steps { pause, bytes: 0 };
    loop {
        let position = scanner.position();
        let failed = |error| StorageError::new(Operation::Read, path, position, cause(error));
        let Some(batch) = scanner.next().map_err(failed)? else {
            break;
        };
        steps.advance(batch.bytes.len());
        if let Some(StateBatch::Piece(bytes)) = StateBatch::decode(batch.bytes) {
            for step in bytes.chunks(STEP_BYTES) {
                digester.add(step);
                steps.advance(step.len());
            }
        }
    }
    let mut scanner = begin()?;
    Ok(load(&mut StateReader {
        scan: &mut |out| {
            out.clear();
            out.extend(
                scanner
                    .next()
                    .map_err(cause)?
                    .map_or(&[][..], |batch| batch.bytes),
            );
            Ok(())
        },
        steps,
        digest: digester.finish(),
        piece: io::Cursor::default(),
        batch: Vec::new(),
        has_pending_batch: false,
    }))
}

fn cause(error: ScanError) -> io::Error {
    match error {
        ScanError::Io(error) => error,
        ScanError::Fault(fault) => io::Error::new(io::ErrorKind::InvalidData, fault),
    }
}
