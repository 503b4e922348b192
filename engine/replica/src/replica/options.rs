//! The settings and recovered log from which a replica is created.

use crate::ttl::TtlRules;
use crate::work::snapshot_tasks::WholeSnapshot;
use quorate_format::ConditionSettings;
use quorate_raft::Offset;
use quorate_storage::{
    DerivedState, Disk, KeyIndexFile, LoggedSet, ProducerLimits, ScrubPosition, SegmentIndex,
};
use std::path::Path;

/// The settings of a replica.
#[derive(Clone, Debug)]
pub struct ReplicaOptions {
    /// Size limit for the in-memory cache of the most recent batches.
    pub tail_bytes_max: usize,
    /// The name of the listener at which voters reach each other.
    pub listener: String,
    /// The cluster id to use if the log does not contain one.
    pub cluster_id: Option<String>,
    /// Limits on the state kept for idempotent producers.
    pub producer_limits: ProducerLimits,
    /// Minimum log growth between regular snapshots, in bytes.
    pub snapshot_interval_bytes: u64,
    /// The log size at which client appends are rejected.
    pub log_bytes_max: Option<u64>,
    /// The base rate limit for lagging replicas while clients are appending.
    pub catch_up_bytes_per_s: u64,
    /// The condition settings that the first leader writes to a new log. All voters must support
    /// them.
    pub initial_condition_settings: Option<ConditionSettings>,
    /// Whether all initial voters run this release, so that the first leader need not ask them.
    pub has_voters_of_this_release: bool,
    /// The least growth of the log after which the key index is saved, or `None` to never save it.
    pub key_index_save_bytes_min: Option<u64>,
    /// The secret with which keys are hashed, unless a saved index has one. `None` picks a random
    /// secret, which a reproducible run must avoid.
    pub key_hash_secret: Option<(u64, u64)>,
    /// The limit between short and long TTLs.
    pub ttl_rules: TtlRules,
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
            catch_up_bytes_per_s: quorate_raft::Pacer::DEFAULT_BYTES_PER_S,
            initial_condition_settings: None,
            has_voters_of_this_release: false,
            key_index_save_bytes_min: None,
            key_hash_secret: None,
            ttl_rules: TtlRules::default(),
        }
    }
}

/// The log state that recovery found on disk.
pub struct StoredLog {
    /// The index of the log's segments.
    pub index: SegmentIndex,
    /// The derived state, including producers, at the end of the log.
    pub derived_state: DerivedState,
    /// A checkpoint of the derived state at an earlier offset, to replay from after a truncation.
    pub earlier_state_checkpoint: Option<(Offset, DerivedState)>,
    /// The voter set records, in offset order.
    pub voters: Vec<LoggedSet>,
    /// The newest snapshot.
    pub snapshot: Option<WholeSnapshot>,
    /// The files that spare the node a scan of the log.
    pub caches: StoredCaches,
}

/// The files beside the log that only spare a restarted node some work.
#[derive(Default)]
pub struct StoredCaches {
    pub(super) key_index: Option<KeyIndexFile>,
    pub(super) scrub_position: ScrubPosition,
}

impl StoredCaches {
    /// Reads what a start needs of these files from the log directory `dir`. The key index itself
    /// is loaded later, in the background.
    pub fn read<D: Disk>(disk: &D, dir: &Path) -> Self {
        let key_index = KeyIndexFile::open(disk, dir).unwrap_or_else(|reason| {
            tracing::info!(
                %reason,
                "the saved key index cannot be used, so the node builds the index from its log"
            );
            None
        });
        Self {
            key_index,
            scrub_position: ScrubPosition::read(disk, dir),
        }
    }
}

impl StoredLog {
    /// Describes a log with statically configured voters and no snapshot.
    #[must_use]
    pub fn plain(index: SegmentIndex, derived_state: DerivedState) -> Self {
        Self {
            index,
            derived_state,
            earlier_state_checkpoint: None,
            voters: Vec::new(),
            snapshot: None,
            caches: StoredCaches::default(),
        }
    }
}
