//! Blocking snapshot tasks, which the driver runs on a worker thread.

use super::key_index_file::KeyIndexFileTask;
use bytes::Bytes;
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_storage::{
    DerivedState, Disk, Download, DownloadError, Pace, ProducerLimits, ReadError, ScrubPosition,
    SnapshotError, SnapshotInfo, SnapshotPlan, TimeIndex, TimeSearch, TimedRecord,
    extend_snapshot_over_gap, remove_older_snapshots, remove_snapshot, reserve_snapshot_space,
    snapshot_producers,
};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// A blocking operation on snapshots. Tasks must run in the order they are emitted.
#[derive(Debug)]
pub enum SnapshotTask {
    /// Create a snapshot.
    Make {
        /// The inputs and cleanup rules for the snapshot.
        plan: Box<SnapshotPlan>,
        /// Directory of the log.
        dir: PathBuf,
        /// Limits on the state kept for idempotent producers.
        limits: ProducerLimits,
        /// A shared counter of the bytes read so far.
        progress: Arc<AtomicU64>,
    },
    /// Store a downloaded snapshot chunk, or perform another operation on a snapshot file.
    Store(Piece),
    /// Search the newest snapshot and the log for a timestamp.
    Search(Box<TimeSearch>, TimeIndex),
    /// Remove the snapshots that end before `below`.
    Remove {
        /// Directory of the log.
        dir: PathBuf,
        /// The lowest end offset of the snapshots to keep.
        below: Offset,
    },
}

/// An opaque operation on a snapshot file, or on another file beside the log.
#[derive(Debug)]
pub struct Piece(pub(crate) FileOperation);

#[derive(Debug)]
pub(crate) enum FileOperation {
    Store(Box<ChunkWrite>),
    /// Remove the unfinished download in this directory.
    RemoveDownload(PathBuf),
    /// Remove this damaged or obsolete snapshot.
    Discard(PathBuf),
    /// Copy a restored snapshot so that it ends at `to`, after the offset gap.
    CopyOverGap {
        dir: PathBuf,
        from: Box<SnapshotInfo>,
        to: OffsetAndEpoch,
        limits: ProducerLimits,
    },
    /// Reserve disk space for the next snapshot.
    ReserveSpace {
        dir: PathBuf,
        held: u64,
        wanted: RangeInclusive<u64>,
        /// Receives the number of bytes reserved. It stays unset after a disk error.
        kept: Arc<OnceLock<u64>>,
    },
    KeyIndex(Box<KeyIndexFileTask>),
    /// Store the scrubber's position in this directory.
    SaveScrubPosition(PathBuf, ScrubPosition),
}

/// A snapshot chunk to write, together with the download that it belongs to.
#[derive(Debug)]
pub(crate) struct ChunkWrite {
    /// The chunk's sequence number, used to detect stale results.
    pub(crate) chunk_sequence: u64,
    pub(crate) download: Download,
    pub(crate) bytes: Bytes,
    /// The size of the complete snapshot, in bytes.
    pub(crate) snapshot_size_bytes: u64,
    pub(crate) dir: PathBuf,
    pub(crate) producer_limits: ProducerLimits,
}

/// A complete snapshot on disk, with the derived state stored in it.
#[derive(Clone, Debug)]
pub struct WholeSnapshot {
    /// The snapshot's metadata.
    pub info: SnapshotInfo,
    /// The derived state, including producers, at the snapshot's end offset.
    pub producers: DerivedState,
}

/// The result of a [`SnapshotTask`].
#[derive(Debug)]
pub enum SnapshotDone {
    /// Snapshot creation has finished. `Ok(None)` means that no new snapshot was needed.
    Made(Result<Option<Box<WholeSnapshot>>, SnapshotError>),
    /// The write of a downloaded chunk has finished.
    Stored {
        /// The chunk's sequence number, used to detect stale results.
        number: u64,
        /// The state of the download after this chunk.
        download: Download,
        /// The complete snapshot if this was the last chunk, or `Ok(None)` if more must follow.
        result: Result<Option<Box<WholeSnapshot>>, DownloadError>,
    },
    /// A timestamp search has finished, and returns the timestamp index for reuse.
    Searched(Result<Option<TimedRecord>, ReadError>, TimeIndex),
    /// A best-effort operation on a file, such as a removal or a space reservation, has finished.
    Removed,
}

fn load_snapshot_with_state<D: Disk>(
    disk: &D,
    dir: &Path,
    info: SnapshotInfo,
    limits: ProducerLimits,
) -> Result<Box<WholeSnapshot>, quorate_storage::StorageError> {
    let producers = snapshot_producers(disk, dir, &info, limits)?;
    Ok(Box::new(WholeSnapshot { info, producers }))
}

impl SnapshotTask {
    /// Runs the task, blocking until it is done. `pace` throttles snapshot creation, see [`Pace`].
    pub fn run<D: Disk>(self, disk: &D, pace: Pace<'_>) -> SnapshotDone {
        match self {
            Self::Make {
                plan,
                dir,
                limits,
                progress,
            } => {
                let mut counted = |bytes| {
                    progress.fetch_add(bytes, Ordering::Relaxed);
                    pace(bytes)
                };
                let made = plan.run(disk, &mut counted).and_then(|made| match made {
                    Some(info) => Ok(Some(load_snapshot_with_state(disk, &dir, info, limits)?)),
                    None => Ok(None),
                });
                SnapshotDone::Made(made)
            }
            Self::Store(Piece(work)) => work.run(disk),
            Self::Search(search, mut known) => {
                SnapshotDone::Searched(search.run(disk, &mut known), known)
            }
            Self::Remove { dir, below } => {
                if let Err(error) = remove_older_snapshots(disk, &dir, below) {
                    tracing::warn!(
                        %error,
                        "cannot remove an old snapshot. The node tries again after the next one"
                    );
                }
                SnapshotDone::Removed
            }
        }
    }
}

impl FileOperation {
    fn run<D: Disk>(self, disk: &D) -> SnapshotDone {
        let done = match self {
            Self::Store(store) => return store.write_to_disk(disk),
            Self::CopyOverGap {
                dir,
                from,
                to,
                limits,
            } => {
                let copied = extend_snapshot_over_gap(disk, &dir, &from, to);
                let made =
                    copied.and_then(|info| Ok(load_snapshot_with_state(disk, &dir, info, limits)?));
                return SnapshotDone::Made(made.map(Some));
            }
            Self::KeyIndex(task) => {
                task.run(disk);
                Ok(())
            }
            Self::SaveScrubPosition(dir, position) => {
                // Without the file, the next start only repeats some checks.
                let _ = position.write(disk, &dir);
                Ok(())
            }
            Self::RemoveDownload(dir) => Download::remove_unfinished(disk, &dir),
            Self::Discard(path) => remove_snapshot(disk, &path),
            Self::ReserveSpace {
                dir,
                held,
                wanted,
                kept,
            } => reserve_snapshot_space(disk, &dir, held, wanted).map(|bytes| {
                kept.get_or_init(|| bytes);
            }),
        };
        if let Err(error) = done {
            tracing::warn!(%error, "cannot free or reserve disk space for snapshots");
        }
        SnapshotDone::Removed
    }
}

impl ChunkWrite {
    fn write_to_disk<D: Disk>(self, disk: &D) -> SnapshotDone {
        let mut download = self.download;
        let stored = download.store(disk, &self.bytes, self.snapshot_size_bytes);
        let result = stored.and_then(|stored| match stored {
            Some(info) => Ok(Some(load_snapshot_with_state(
                disk,
                &self.dir,
                info,
                self.producer_limits,
            )?)),
            None => Ok(None),
        });
        SnapshotDone::Stored {
            number: self.chunk_sequence,
            download,
            result,
        }
    }
}
