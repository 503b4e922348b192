//! Work on snapshots that blocks: whoever drives the replica carries it out on a thread of its own.

use bytes::Bytes;
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_storage::{
    DerivedState, Disk, Download, DownloadError, Pace, ProducerLimits, ReadError, SnapshotError,
    SnapshotInfo, SnapshotPlan, TimeIndex, TimeSearch, TimedRecord, copy_over_gap,
    keep_snapshot_room, remove_older_snapshots, remove_snapshot, snapshot_producers,
};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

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
    /// Store a piece of one that the leader sends, or do another short step with a file.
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

/// A short step with the file of a snapshot.
#[derive(Debug)]
pub struct Piece(pub(crate) FileWork);

#[derive(Debug)]
pub(crate) enum FileWork {
    Store(Box<Store>),
    /// Remove the unfinished download in this directory.
    RemoveDownload(PathBuf),
    /// Remove this snapshot, which is damaged or of no use.
    Discard(PathBuf),
    /// Copy the snapshot of a backup to the end of the gap after it.
    CopyOverGap {
        dir: PathBuf,
        from: Box<SnapshotInfo>,
        to: OffsetAndEpoch,
        limits: ProducerLimits,
    },
    /// Keep room for the next snapshot.
    KeepRoom {
        dir: PathBuf,
        held: u64,
        wanted: RangeInclusive<u64>,
        /// Gets the bytes that are kept. It stays empty if the disk fails.
        kept: Arc<OnceLock<u64>>,
    },
}

/// A piece of a snapshot, and what is stored before it.
#[derive(Debug)]
pub(crate) struct Store {
    /// Which download.
    pub(crate) number: u64,
    pub(crate) download: Download,
    pub(crate) bytes: Bytes,
    /// Of the whole snapshot.
    pub(crate) size: u64,
    pub(crate) dir: PathBuf,
    pub(crate) limits: ProducerLimits,
}

/// A snapshot on the disk, with what it says of producers.
#[derive(Clone, Debug)]
pub struct WholeSnapshot {
    /// The snapshot.
    pub info: SnapshotInfo,
    /// The producers at its end.
    pub producers: DerivedState,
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
    /// Files are removed or room is kept, as far as that was possible.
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

impl FileWork {
    fn run<D: Disk>(self, disk: &D) -> SnapshotDone {
        let done = match self {
            Self::Store(store) => return store.store(disk),
            Self::CopyOverGap {
                dir,
                from,
                to,
                limits,
            } => {
                let copied = copy_over_gap(disk, &dir, &from, to);
                let made = copied.and_then(|info| Ok(whole(disk, &dir, info, limits)?));
                return SnapshotDone::Made(made.map(Some));
            }
            Self::RemoveDownload(dir) => Download::remove_unfinished(disk, &dir),
            Self::Discard(path) => remove_snapshot(disk, &path),
            Self::KeepRoom {
                dir,
                held,
                wanted,
                kept,
            } => keep_snapshot_room(disk, &dir, held, wanted).map(|bytes| {
                kept.get_or_init(|| bytes);
            }),
        };
        if let Err(error) = done {
            tracing::warn!(%error, "cannot free or reserve disk space for snapshots");
        }
        SnapshotDone::Removed
    }
}

impl Store {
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
