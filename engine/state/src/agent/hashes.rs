//! Detects diverged state machines by comparing snapshot hashes with those of the voters.
//!
//! A control record tells all nodes to snapshot their state at the same offset. The hash is
//! computed from the snapshot's bytes, so it needs no second pass over the state. The nodes
//! exchange the hashes through the leader. Any mismatch raises an alarm. A mismatch can also come
//! from nondeterministic serialization, so a node stops itself only if all of the following hold:
//!
//! - A majority of the voters, running the same application version, agrees on a different hash.
//! - Each of them computed it from a starting state that this node shared. A node that loaded
//!   another node's snapshot would only repeat that node's error.
//! - Their bytes are not merely a reordering of this node's bytes.
//! - In a self-check, this node pauses applying and writes identical snapshots for a second.
//!
//! A second checksum that ignores the order of the bytes detects a reordering, so that equal hash
//! maps stop no node. The self-check alone would miss this case, because one map keeps its
//! iteration order. A trial restore is not used, because it could damage a correct state.
//!
//! The alarm clears when a majority agrees again without having loaded a snapshot in between.

use crate::order::state_hash_from_digest;
use quorate_raft::{Instant, Offset};
use quorate_storage::PendingStateSave;
use quorate_wire::propose::{NodeState, StateHash};
use std::sync::Arc;

const RETAINED_HASHES_MAX: usize = 16;
/// How long a node keeps snapshotting its unchanged state to test that its snapshots are
/// deterministic. This is long enough to expose a snapshot that contains the time in seconds.
const DETERMINISM_CHECK_DURATION_MS: u64 = 1_100;
/// The number of snapshots that may fail while a node tests its snapshots for determinism. One more
/// failure abandons the test.
const SNAPSHOT_FAILURES_MAX: u32 = 3;

/// A test of whether this node's snapshots are deterministic.
///
/// A node whose state hash differs from the majority's stops applying batches and snapshots the
/// same state repeatedly. It shuts down as diverged only if these snapshots are identical.
struct DeterminismCheck {
    /// The offset at which this node's state hash differs from that of a majority of the voters.
    divergence_offset: Offset,
    /// When the first snapshot of this determinism test was hashed.
    first_snapshot_at: Option<Instant>,
    is_complete: bool,
    /// When the snapshot in progress was requested.
    snapshot_requested_at: Option<Instant>,
    failed_snapshots: u32,
}

/// One voter's state hash at a given offset.
struct VoterHash {
    hash: i64,
    /// Whether the voter's hash is reliable evidence that the local state has diverged. The local
    /// node shuts down only if a majority of the voters provides such evidence.
    can_prove_divergence: bool,
    /// Whether the voter computed its state itself since the voters' hashes last agreed, rather
    /// than loading it from a snapshot. Only such voters count toward clearing a divergence alarm.
    is_independently_computed: bool,
}

#[derive(Default)]
pub(super) struct DivergenceDetector {
    /// This node's recent state hashes, in strictly ascending offset order.
    local_state_hashes: Vec<StateHash>,
    /// Captured states that the replica has not finished writing and hashing.
    pending_snapshots: Vec<Arc<PendingStateSave>>,
    loaded_snapshot_offset: Offset,
    /// Whether the loaded snapshot came without a state hash. This is taken to mean that it is a
    /// restored backup, from which all nodes start.
    is_state_from_backup: bool,
    /// The last offset at which a majority had the same hash as this node.
    pub last_majority_match_offset: Offset,
    /// The last offset at which the voters' state hashes ruled out a divergence. This is stricter
    /// than `last_majority_match_offset`, which it never exceeds: for example, no voter may have
    /// reported a different hash.
    last_divergence_free_offset: Offset,
    /// The latest offset at which a voter's state hash differed from this node's, or `None` if no
    /// divergence alarm is active.
    pub divergence_offset: Option<Offset>,
    /// The offset up to which state hash mismatches raise no alarm, because the operator has
    /// dismissed them.
    alarm_dismissed_offset: Offset,
    determinism_check: Option<DeterminismCheck>,
    /// The offset up to which a state hash mismatch does not shut this node down, because the node
    /// could not show that its own snapshots are deterministic.
    mismatch_tolerated_up_to_offset: Offset,
}

impl DivergenceDetector {
    /// Creates the hash tracker for a state machine that resumes at offset
    /// `loaded_snapshot_offset`. A state machine that resumes from its own storage is treated as if
    /// it had loaded a snapshot there.
    pub(super) fn new(loaded_snapshot_offset: Offset) -> Self {
        Self {
            loaded_snapshot_offset,
            ..Self::default()
        }
    }

    /// Returns whether this node is testing its snapshots for determinism. The test needs an
    /// unchanging state, so no batches may be applied meanwhile.
    pub(super) fn is_checking_determinism(&self) -> bool {
        self.determinism_check.is_some()
    }

    pub(super) fn is_writing_snapshot(&self) -> bool {
        !self.pending_snapshots.is_empty()
    }

    pub(super) fn on_state_captured(&mut self, view: Arc<PendingStateSave>) {
        self.pending_snapshots.push(view);
    }

    /// Resets the hash history after a snapshot has replaced the state.
    pub(super) fn on_snapshot_loaded(&mut self, end: Offset, hash: Option<StateHash>) {
        (self.loaded_snapshot_offset, self.is_state_from_backup) = (end, hash.is_none());
        self.pending_snapshots.clear();
        self.local_state_hashes = Vec::from_iter(hash);
        self.determinism_check = None;
    }

    /// Clears the divergence alarm at the operator's request.
    pub(super) fn dismiss_alarm(&mut self) {
        let last = self.local_state_hashes.last().map(|last| last.end);
        self.alarm_dismissed_offset = last.max(self.divergence_offset.take()).unwrap_or_default();
    }

    /// Records the hashes of the snapshots that have finished writing. Returns whether a hash for a
    /// new offset was added.
    ///
    /// `fed` is the offset up to which batches have been queued for the state machine.
    pub(super) fn collect_snapshot_hashes(&mut self, now: Instant, fed: Offset) -> bool {
        let mut is_new = false;
        // The replica drops its reference when the snapshot is written, fails or is superseded.
        let is_dropped = |view: &Arc<PendingStateSave>| Arc::strong_count(view) == 1;
        while let Some(place) = self.pending_snapshots.iter().position(is_dropped) {
            let view = self.pending_snapshots.remove(place);
            let end = view.metadata.applied_end_offset;
            let version = view.metadata.version;
            let hash = view
                .digest()
                .map(|digest| state_hash_from_digest(end, version, digest));
            if end == fed {
                self.on_determinism_check_snapshot(now, hash.is_some());
            }
            is_new |= hash.is_some_and(|hash| self.record_local_hash(hash));
        }
        is_new
    }

    /// Records the hash of a local snapshot. Returns whether its offset is higher than that of all
    /// earlier hashes.
    fn record_local_hash(&mut self, hash: StateHash) -> bool {
        match self
            .local_state_hashes
            .last()
            .filter(|last| last.end >= hash.end)
        {
            Some(last) if (last.end, last.version) == (hash.end, hash.version) && *last != hash => {
                tracing::error!(
                    offset = %hash.end,
                    "this node has written different snapshots of the same state. \
                     StateMachine::snapshot must be deterministic, so check it for HashMap \
                     iteration, clocks and random numbers"
                );
                (self.mismatch_tolerated_up_to_offset, self.determinism_check) =
                    (Offset(i64::MAX), None);
                false
            }
            Some(_) => false,
            None => {
                if self.local_state_hashes.len() == RETAINED_HASHES_MAX {
                    self.local_state_hashes.remove(0);
                }
                self.local_state_hashes.push(hash);
                true
            }
        }
    }

    /// Records the outcome of a snapshot taken while this node tests its snapshots for determinism.
    /// Does nothing if no such test is running.
    ///
    /// `has_hash` says whether the snapshot succeeded. The test completes once the successful
    /// snapshots span `DETERMINISM_CHECK_DURATION_MS`, and is abandoned after too many failures.
    pub(super) fn on_determinism_check_snapshot(&mut self, now: Instant, has_hash: bool) {
        let Some(check) = &mut self.determinism_check else {
            return;
        };
        let ordered_at = check.snapshot_requested_at.take();
        if has_hash {
            let first_at = *check.first_snapshot_at.get_or_insert(now);
            let is_late = |at: Instant| at >= first_at.plus_ms(DETERMINISM_CHECK_DURATION_MS);
            check.is_complete = ordered_at.is_some_and(is_late);
        } else if check.failed_snapshots < SNAPSHOT_FAILURES_MAX {
            check.failed_snapshots += 1;
        } else {
            self.mismatch_tolerated_up_to_offset = check.divergence_offset;
            self.determinism_check = None;
        }
    }

    /// Returns whether the caller must take another snapshot for the running test of snapshot
    /// determinism.
    ///
    /// Returns an error once the test has passed. The hash mismatch that triggered the test is then
    /// a real divergence, and the node must stop.
    pub(super) fn advance_determinism_check(&mut self, now: Instant) -> Result<bool, String> {
        match &mut self.determinism_check {
            Some(check) if check.is_complete => Err(format!(
                "the state of this node differs from that of a majority at offset {}. See \
                 \"Replicas that differ\" in docs/state-machines.md",
                check.divergence_offset
            )),
            Some(check) if check.snapshot_requested_at.is_none() => {
                check.snapshot_requested_at = Some(now);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Returns a status report for the leader that contains only this node's state hashes and the
    /// offset of its last loaded snapshot.
    pub(super) fn build_hash_report(&self) -> NodeState {
        NodeState {
            loaded: self.loaded_snapshot_offset,
            hashes: self.local_state_hashes.clone(),
            ..NodeState::default()
        }
    }

    /// Compares this node's state hashes with those that the voters reported in `states`, and
    /// raises or clears the divergence alarm.
    ///
    /// `voters` is the size of the voter set, and `program` is the local `StateMachine::VERSION`.
    pub(super) fn compare_with_voters(
        &mut self,
        program: u16,
        voters: usize,
        states: &[NodeState],
    ) {
        let majority = voters / 2 + 1;
        let alarm_before = self.divergence_offset;
        for place in self
            .local_state_hashes
            .partition_point(|own| own.end < self.last_divergence_free_offset)
            ..self.local_state_hashes.len()
        {
            let own = self.local_state_hashes[place].clone();
            let votes = states
                .iter()
                .filter_map(|state| self.comparable_voter_hash(&own, program, state));
            let (equal, others): (Vec<_>, Vec<_>) = votes.partition(|vote| vote.hash == own.hash);
            let witnesses = || others.iter().filter(|vote| vote.can_prove_divergence);
            let has_majority = |one: &VoterHash| {
                witnesses().filter(|other| other.hash == one.hash).count() >= majority
            };
            if own.end
                > self
                    .last_majority_match_offset
                    .max(self.mismatch_tolerated_up_to_offset)
                && witnesses().any(has_majority)
            {
                self.determinism_check.get_or_insert(DeterminismCheck {
                    divergence_offset: own.end,
                    first_snapshot_at: None,
                    is_complete: false,
                    snapshot_requested_at: None,
                    failed_snapshots: 0,
                });
            }
            if equal.len() >= majority {
                self.last_majority_match_offset = self.last_majority_match_offset.max(own.end);
            }
            if !others.is_empty() {
                let is_new = own.end > self.alarm_dismissed_offset;
                self.divergence_offset = self.divergence_offset.max(is_new.then_some(own.end));
                continue;
            }
            let independent = equal
                .iter()
                .filter(|vote| vote.is_independently_computed)
                .count();
            let is_unanimous = equal.len() == voters && self.divergence_offset.is_none();
            if independent >= majority || is_unanimous {
                self.last_divergence_free_offset = own.end;
                self.divergence_offset.take_if(|at| *at < own.end);
            }
        }
        if let Some(offset) = self
            .divergence_offset
            .filter(|_| self.divergence_offset != alarm_before)
        {
            tracing::error!(
                %offset,
                "the states of the voters differ, and this node keeps running. See \"Replicas \
                 that differ\" in docs/state-machines.md"
            );
        }
        self.assert_invariants();
    }

    /// Returns the voter's hash for the same offset and snapshot version as `own`, if it has one.
    fn comparable_voter_hash(
        &self,
        own: &StateHash,
        program: u16,
        voter: &NodeState,
    ) -> Option<VoterHash> {
        let found = voter.hashes.iter().find(|one| one.end == own.end)?;
        let version = Some(found.version).filter(|version| *version > 0);
        if version.unwrap_or(voter.version) != own.version {
            return None;
        }
        // A restored state may itself be wrong. It is trusted only after a later agreement, or if
        // this node restored the same bytes.
        let has_same_start = voter.loaded == self.loaded_snapshot_offset;
        let has_same_backup = has_same_start && self.is_state_from_backup;
        let is_own = voter.loaded < self.last_majority_match_offset.max(Offset(1))
            || has_same_start && self.loaded_snapshot_offset <= self.last_majority_match_offset
            || has_same_backup;
        let has_other_bytes = found.byte_sum != 0 && found.byte_sum != own.byte_sum;
        Some(VoterHash {
            hash: found.hash,
            can_prove_divergence: is_own && voter.version == program && has_other_bytes,
            is_independently_computed: voter.loaded
                < self.last_divergence_free_offset.max(Offset(1))
                || has_same_backup,
        })
    }

    pub(super) fn assert_invariants(&self) {
        assert!(self.local_state_hashes.len() <= RETAINED_HASHES_MAX);
        assert!(
            self.local_state_hashes
                .is_sorted_by(|one, next| one.end < next.end)
        );
        assert!(
            self.last_divergence_free_offset <= self.last_majority_match_offset,
            "an agreement needs a majority"
        );
        let suspected = self
            .determinism_check
            .as_ref()
            .map(|check| check.divergence_offset);
        assert!(suspected.is_none_or(|at| at > self.mismatch_tolerated_up_to_offset));
    }
}

#[cfg(test)]
mod tests;
