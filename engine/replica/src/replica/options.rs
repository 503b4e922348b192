//! What a replica starts with.

use crate::work::snapshot_tasks::WholeSnapshot;
use quorate_format::ConditionSettings;
use quorate_raft::Offset;
use quorate_storage::{DerivedState, LoggedSet, ProducerLimits, SegmentIndex};

/// The settings of a replica.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct ReplicaOptions {
    /// The newest part of the log that stays in memory.
    pub tail_bytes_max: usize,
    /// The name of the listener at which voters reach each other.
    pub listener: String,
    /// The id that the cluster gets if the log names none.
    pub cluster_id: Option<String>,
    /// What is remembered of producers.
    pub producer_limits: ProducerLimits,
    /// The log between two snapshots, at least.
    pub snapshot_interval_bytes: u64,
    /// The size of the log at which clients' appends are refused.
    pub log_bytes_max: Option<u64>,
    /// The rate for lagging replicas while clients append.
    pub catch_up_bytes_per_s: u64,
    /// The first leader of a log stores these with its voters. All voters must read them.
    pub first_conditions: Option<ConditionSettings>,
}

impl Default for ReplicaOptions {
    fn default() -> Self {
        Self {
            tail_bytes_max: 1 << 20,
            listener: String::new(),
            cluster_id: None,
            producer_limits: ProducerLimits::default(),
            // As in Kafka.
            snapshot_interval_bytes: 20 << 20,
            log_bytes_max: None,
            catch_up_bytes_per_s: quorate_raft::Pacer::BYTES_PER_S,
            first_conditions: None,
        }
    }
}

/// What recovery has found on the disk.
#[doc(hidden)]
pub struct StoredLog {
    /// The segments.
    pub index: SegmentIndex,
    /// The producers at the end of the log.
    pub producers: DerivedState,
    /// The same at an earlier offset, for a truncation.
    pub earlier_producers: Option<(Offset, DerivedState)>,
    /// The records that name the voters, ascending.
    pub voters: Vec<LoggedSet>,
    /// The newest snapshot.
    pub snapshot: Option<WholeSnapshot>,
}

impl StoredLog {
    /// A log with fixed voters and without a snapshot.
    #[must_use]
    pub fn plain(index: SegmentIndex, producers: DerivedState) -> Self {
        Self {
            index,
            producers,
            earlier_producers: None,
            voters: Vec::new(),
            snapshot: None,
        }
    }
}
