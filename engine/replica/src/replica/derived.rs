//! The state that a replica derives from its log: producers, consumer groups, voters, cleanup
//! policy and keys.
//!
//! Every append, truncation and log replacement passes through here, on leaders, followers and
//! observers alike. State that snapshots must preserve belongs in [`DerivedState`]. Voters and the
//! policy take effect when they are appended, so a truncation reverts them immediately.

mod control_runs;
mod index_lag;
mod keys;
mod policies;
mod replay;
mod voter_details;

use crate::now::Now;
use keys::KeyIndexer;
use policies::CleanupPolicyHistory;
use quorate_format::{AgeRange, AgesRecord, BatchHeader};
use quorate_raft::{Epoch, Offset};
use quorate_storage::{DerivedState, LoggedSet, voters_in};
pub(super) use replay::REPLAY_BYTES_PER_ITERATION;
use replay::StateReplay;
use voter_details::VoterDetails;

pub(crate) struct LogDerivedState {
    pub replay: StateReplay,
    pub voters: VoterDetails,
    pub cleanup_policies: CleanupPolicyHistory,
    pub key_indexer: KeyIndexer,
    /// The ages of keys that this process has seen a leader hand over, with that leader's epoch.
    pub handover: Option<(Epoch, Vec<AgeRange>)>,
}

impl LogDerivedState {
    /// Initializes from `state`, the derived state at log offset `end`. An in-memory checkpoint is
    /// taken about every `copy_interval` bytes.
    pub(super) fn new(now: Now, state: DerivedState, end: Offset, copy_interval: usize) -> Self {
        Self {
            replay: StateReplay::new(now, state, end, copy_interval),
            voters: VoterDetails::default(),
            cleanup_policies: CleanupPolicyHistory::default(),
            key_indexer: KeyIndexer::default(),
            handover: None,
        }
    }

    /// Applies a voter set record, including any cleanup policy that it carries.
    pub(crate) fn note_set(&mut self, set: &LoggedSet) {
        self.cleanup_policies.apply_voter_set(set);
        self.voters.apply_voter_set(set);
    }

    pub(super) fn on_append(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if header.is_control() {
            self.on_control_batch(header.epoch, batch);
        }
        self.replay.on_append(now, header, batch);
        self.key_indexer.on_append(header, batch);
    }

    #[inline(never)]
    fn on_control_batch(&mut self, epoch: Epoch, batch: &[u8]) {
        if let Some(set) = voters_in(batch) {
            self.note_set(&set);
        } else if let Some(AgesRecord::Handover(ranges)) = AgesRecord::from_control_batch(batch) {
            self.handover = (!ranges.is_empty()).then_some((epoch, ranges));
        }
    }

    pub(super) fn on_truncate(&mut self, log_start: Offset, end: Offset) {
        self.handover = None;
        self.cleanup_policies.on_truncate(end);
        self.key_indexer.on_truncate(end);
        self.replay.on_truncate(log_start, end);
    }

    /// Resets the derived state after a snapshot ending at `end` has replaced the log.
    pub(super) fn on_log_replaced(
        &mut self,
        now: Now,
        end: Offset,
        state: DerivedState,
        voters: Option<&LoggedSet>,
    ) {
        self.replay.reset_to_snapshot(now, end, state);
        self.key_indexer.clear();
        self.handover = None;
        self.cleanup_policies = CleanupPolicyHistory::default();
        if let Some(set) = voters {
            self.note_set(set);
        }
    }
}
