//! The parameters and results of log inspection, shared by recovery and `log verify`.

use crate::log::clean_shutdown::CleanShutdown;
use crate::log::derived::DerivedState;
use crate::log::index_file::IndexFiles;
use crate::log::producers::ProducerLimits;
use crate::log::segment_index::IndexedSegment;
use crate::log::unplaced::UnplacedBatches;
use crate::log::voter_sets::{LoggedSet, VoterSets};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::LogIdentity;
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};

/// The parameters of a log inspection.
#[derive(Clone, Debug)]
pub(crate) struct InspectionParams<'a> {
    pub dir: &'a Path,
    /// The expected topic ID, checked against `partition.metadata` if that file exists.
    pub topic_id: Option<[u8; 16]>,
    pub index_interval_bytes: u64,
    /// The epoch from `quorum-state`, which no batch may exceed.
    pub quorum_epoch: Epoch,
    /// Limits on the rebuilt producer state.
    pub producer_limits: ProducerLimits,
    /// If set, segments with a lower base offset are read through memory maps.
    pub mmap_below_offset: Option<Offset>,
    /// Whether a missing epoch checkpoint or log identity may be rebuilt from the segments.
    pub may_rebuild_missing_metadata: bool,
    /// Whether each segment ends at its first bad batch, whatever its marks promise. The caller
    /// must then judge the last segment's [`Torn`] itself.
    pub ignores_recovery_marks: bool,
}

/// A progress callback, invoked every few MiB with the current segment and the total bytes read.
pub(crate) type ProgressCallback<'a> = &'a mut dyn FnMut(&Path, u64);

/// The result of inspecting a log directory.
#[derive(Debug)]
pub(crate) struct InspectedLog {
    pub has_partition_metadata: bool,
    pub log_identity: Option<LogIdentity>,
    pub clean_shutdown: Option<CleanShutdown>,
    /// Base offsets of all segment files, ascending.
    pub segments: Vec<Offset>,
    /// The in-memory indexes of the non-empty segments.
    pub indexed_segments: Vec<IndexedSegment>,
    /// The end of the second-to-last segment, if it was not sealed.
    pub unsealed_segment: Option<UnsealedEnd>,
    pub last_segment_state: LastSegmentState,
    /// Where the log begins, and the epoch of the record before it.
    pub log_start: OffsetAndEpoch,
    /// The newest snapshot that ends within the log.
    pub snapshot: Option<SnapshotInfo>,
    pub log_end: Offset,
    pub end_epoch: Epoch,
    /// The epoch start offsets derived from the batches.
    pub epochs: Vec<EpochStart>,
    /// The entries of the epoch checkpoint file, if it exists.
    pub epoch_checkpoint: Option<Vec<EpochStart>>,
    /// Rebuilt contents for index files that are missing or incorrect.
    pub stale_indexes: Vec<IndexFiles>,
    /// Leftover files to delete.
    pub leftover_files: Vec<PathBuf>,
    /// The latest voter sets in the log.
    pub voter_sets: VoterSets,
    /// Whether `quorate-log` declares that the log stores its voter set.
    pub stores_voter_set: bool,
    /// The initial voter set, read from a snapshot.
    pub initial_voter_set: Option<LoggedSet>,
    pub derived_state: DerivedState,
    /// The base offset of the last non-empty segment, and the derived state at that offset.
    pub state_at_last_segment_start: Option<(Offset, DerivedState)>,
    /// The number of batches scanned, or `None` if the scan was skipped.
    pub scanned_batch_count: Option<u64>,
    /// The offset at which the scan started.
    pub scan_start_offset: Offset,
    pub log_bytes: u64,
}

/// The state in which recovery found the last segment.
#[derive(Clone, Debug)]
pub(crate) enum LastSegmentState {
    /// The log has no segments.
    Missing,
    /// The segment is intact and sealed: the file ends exactly after its last batch.
    Sealed { position: u64 },
    /// The segment still ends with recovery metadata, so it was active when the process stopped.
    Active {
        end: UnsealedEnd,
        torn: Option<Torn>,
    },
    /// The segment was written by Kafka.
    Foreign { position: u64, torn: Option<Torn> },
}

/// The end of a segment that still has its marks.
#[derive(Clone, Debug)]
pub(crate) struct UnsealedEnd {
    /// The file position where the last intact batch ends.
    pub position: u64,
    /// The batches before `position` that are not known to be durable in their place.
    pub unplaced: UnplacedBatches,
    /// The number of damaged sectors in the journal, none of which the log needs.
    pub damaged_journal_sectors: usize,
}

/// A torn write found after the last intact batch of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Torn {
    /// The segment file.
    pub segment: PathBuf,
    /// The file position where the intact data ends.
    pub position: u64,
    /// Why the bytes at `position` are not a valid batch.
    pub reason: String,
}
