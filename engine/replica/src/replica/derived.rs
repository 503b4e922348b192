//! The state that a replica derives from its log: producers, consumer groups, voters, cleanup
//! policy and keys.
//!
//! Every append, truncation and log replacement passes through here, on leaders, followers and
//! observers alike. State that snapshots must preserve belongs in [`DerivedState`]. Voters and the
//! policy take effect when they are appended, so a truncation reverts them immediately.

mod control_runs;
mod key_index;
mod key_summary;
mod keys;
mod log_parts;
mod policies;
mod replay;
mod voter_details;

use crate::now::Now;
pub(super) use key_index::KeyIndex;
use keys::Keys;
pub(super) use log_parts::NeededSlice;
use policies::Policies;
use quorate_format::BatchHeader;
use quorate_raft::Offset;
use quorate_storage::{DerivedState, LoggedSet, voters_in};
use replay::Replay;
pub(super) use replay::STEP_BYTES;
use voter_details::VoterDetails;

pub(crate) struct Derived {
    pub replay: Replay,
    pub voters: VoterDetails,
    pub policies: Policies,
    pub keys: Keys,
}

impl Derived {
    /// Initializes from `state`, the derived state at log offset `end`. An in-memory checkpoint is
    /// taken about every `copy_interval` bytes.
    pub(super) fn new(now: Now, state: DerivedState, end: Offset, copy_interval: usize) -> Self {
        Self {
            replay: Replay::new(now, state, end, copy_interval),
            voters: VoterDetails::default(),
            policies: Policies::default(),
            keys: Keys::default(),
        }
    }

    /// Applies a voter set record, including any cleanup policy that it carries.
    pub(crate) fn note_set(&mut self, set: &LoggedSet) {
        self.policies.apply_voter_set(set);
        self.voters.apply_voter_set(set);
    }

    pub(super) fn on_append(&mut self, now: Now, header: &BatchHeader, batch: &[u8]) {
        if header.is_control()
            && let Some(set) = voters_in(batch)
        {
            self.note_set(&set);
        }
        self.replay.on_append(now, header, batch);
        self.keys.on_append(header, batch);
    }

    pub(super) fn on_truncate(&mut self, log_start: Offset, end: Offset) {
        self.policies.on_truncate(end);
        self.keys.on_truncate(end);
        self.replay.on_truncate(log_start, end);
    }

    /// Resets the derived state after a snapshot ending at `end` has replaced the log.
    pub(super) fn on_replace(
        &mut self,
        now: Now,
        end: Offset,
        state: DerivedState,
        voters: Option<&LoggedSet>,
    ) {
        self.replay.restart(now, end, state);
        self.keys.clear();
        self.policies = Policies::default();
        if let Some(set) = voters {
            self.note_set(set);
        }
    }
}
