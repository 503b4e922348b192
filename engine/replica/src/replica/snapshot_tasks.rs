//! Work on snapshots that blocks: whoever drives the replica carries it out on a thread of its own.

use bytes::Bytes;
use quorate_raft::Offset;
use quorate_storage::{
    Disk, Download, DownloadError, Pace, ProducerLimits, ProducerStates, ReadError, SnapshotError,
    SnapshotInfo, SnapshotPlan, TimeIndex, TimeSearch, TimedRecord, remove_older_snapshots,
    snapshot_producers,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Something to do with snapshots, in the order given.
#[derive(Debug)]
pub enum SnapshotTask {
    /// Make one.
    Make {
        /// Of what.
        plan: Box<SnapshotPlan>,
        /// Directory of the log.
        dir: PathBuf,
        /// How much is remembered of producers.
        limits: ProducerLimits,
        /// Counts the bytes that were read so far.
        progress: Arc<AtomicU64>,
    },
    /// Store a piece of one that the leader sends.
    Store(Piece),
    /// Search the newest one and the log after it for a timestamp.
    Search(Box<TimeSearch>, TimeIndex),
    /// Remove those that end before this offset.
    Remove {
        /// Directory of the log.
        dir: PathBuf,
        /// Exclusive.
        below: Offset,
    },
}

/// A piece of a snapshot, and what is stored before it.
#[derive(Debug)]
pub struct Piece {
    /// Which download.
    pub(super) number: u64,
    pub(super) download: Download,
    pub(super) bytes: Bytes,
    /// Of the whole snapshot.
    pub(super) size: u64,
    pub(super) dir: PathBuf,
    pub(super) limits: ProducerLimits,
}

/// A snapshot on the disk, with what it says of producers.
#[derive(Clone, Debug)]
pub struct WholeSnapshot {
    /// The snapshot.
    pub info: SnapshotInfo,
    /// The producers at its end.
    pub producers: ProducerStates,
}

/// What came of a [`SnapshotTask`].
#[derive(Debug)]
pub enum SnapshotDone {
    /// A snapshot was made. `None`: there was nothing new.
    Made(Result<Option<Box<WholeSnapshot>>, SnapshotError>),
    /// A piece was stored, and perhaps the snapshot is whole now.
    Stored {
        /// Which download.
        number: u64,
        /// What is stored by now.
        download: Download,
        /// The whole snapshot.
        result: Result<Option<Box<WholeSnapshot>>, DownloadError>,
    },
    /// A search is over.
    Searched(Result<Option<TimedRecord>, ReadError>, TimeIndex),
    /// Old snapshots are removed, as far as that was possible.
    Removed,
}

fn whole<D: Disk>(
    disk: &D,
    dir: &Path,
    info: SnapshotInfo,
    limits: ProducerLimits,
) -> Result<Box<WholeSnapshot>, quorate_storage::StorageError> {
    let producers = snapshot_producers(disk, dir, &info, limits)?;
    Ok(Box::new(WholeSnapshot { info, producers }))
}

impl SnapshotTask {
    /// Carries it out. `pace`: see [`Pace`].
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
                    Some(info) => Ok(Some(whole(disk, &dir, info, limits)?)),
                    None => Ok(None),
                });
                SnapshotDone::Made(made)
            }
            Self::Store(piece) => piece.store(disk),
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

impl Piece {
    fn store<D: Disk>(self, disk: &D) -> SnapshotDone {
        let mut download = self.download;
        let stored = download.store(disk, &self.bytes, self.size);
        let result = stored.and_then(|stored| match stored {
            Some(info) => Ok(Some(whole(disk, &self.dir, info, self.limits)?)),
            None => Ok(None),
        });
        SnapshotDone::Stored {
            number: self.number,
            download,
            result,
        }
    }
}
