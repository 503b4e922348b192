//! What recovery is asked to read, and what it finds: the types that `inspect.rs` and `walk.rs`
//! fill and that `repair.rs` and `log verify` use.

use crate::log::clean_shutdown::CleanShutdown;
use crate::log::derived::DerivedState;
use crate::log::index_file::IndexFiles;
use crate::log::producers::ProducerLimits;
use crate::log::segment_index::IndexedSegment;
use crate::log::voter_sets::{LoggedSet, VoterSets};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::LogIdentity;
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};

/// What to inspect.
#[derive(Clone, Debug)]
pub(crate) struct Inspection<'a> {
    pub dir: &'a Path,
    /// The topic that the directory must belong to, if it says.
    pub topic_id: Option<[u8; 16]>,
    pub index_interval_bytes: u64,
    /// No batch may have a later epoch.
    pub quorum_epoch: Epoch,
    /// How much is remembered of idempotent producers.
    pub producers: ProducerLimits,
    /// Segments before this one are read through memory maps.
    pub mapped_below: Option<Offset>,
    /// The batches may stand in for the file of the epochs, and the marks for that of the identity.
    pub is_salvage: bool,
}

/// Called with the segment that is read and the bytes of the log that were read so far, every few
/// mebibytes.
pub(crate) type Progress<'a> = &'a mut dyn FnMut(&Path, u64);

/// What is in the directory.
#[derive(Debug)]
pub(crate) struct Found {
    pub has_partition_metadata: bool,
    pub identity: Option<LogIdentity>,
    pub clean: Option<CleanShutdown>,
    /// Base offsets of all segment files, ascending.
    pub segments: Vec<Offset>,
    /// Of the segments that hold batches.
    pub indexed: Vec<IndexedSegment>,
    /// The last segment but one, if it still has its marks, and where its last batch ends.
    pub unsealed: Option<(Offset, u64)>,
    pub tail: Tail,
    /// Where the log begins, and the epoch of the record before it.
    pub log_start: OffsetAndEpoch,
    /// The newest one.
    pub snapshot: Option<SnapshotInfo>,
    pub log_end: Offset,
    pub end_epoch: Epoch,
    /// Where each epoch begins, as the batches have it.
    pub epochs: Vec<EpochStart>,
    /// As the checkpoint has it, if it is there.
    pub checkpoint: Option<Vec<EpochStart>>,
    /// Index files that are missing or not what they should be.
    pub stale_indexes: Vec<IndexFiles>,
    /// Files that belong to nothing.
    pub strays: Vec<PathBuf>,
    /// The newest batches that name the voters.
    pub voter_sets: VoterSets,
    /// Whether the identity says that the log names the voters.
    pub names_voters: bool,
    /// The voters before all those.
    pub first_voters: Option<LoggedSet>,
    pub producers: DerivedState,
    /// The same as it was where the last segment with batches begins, and where that is.
    pub earlier_producers: Option<(Offset, DerivedState)>,
    /// `None` if they were not counted.
    pub batches: Option<u64>,
    /// Where reading began.
    pub read_from: Offset,
    pub bytes: u64,
}

/// The last segment.
#[derive(Clone, Debug)]
pub(crate) enum Tail {
    /// There is none.
    Missing,
    /// Whole, without marks.
    Sealed { position: u64 },
    /// With marks: it was written to when the process walk.
    Active {
        /// All before it is certainly durable.
        durable_position: u64,
        /// Where the last whole batch ends.
        position: u64,
        torn: Option<Torn>,
    },
    /// Written by Kafka.
    Foreign { position: u64, torn: Option<Torn> },
}

/// Bytes behind the end of the log that are no batch: of a write that did not finish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Torn {
    /// The segment file.
    pub segment: PathBuf,
    /// Where the log ends in it.
    pub position: u64,
    /// What is wrong with what stands there.
    pub reason: String,
}
