//! Planted bugs (mutants), which prove that the simulator and the tests detect real ones.
//!
//! Every hook, in this crate and in the others, has the form `has_planted_bug(Mutant::X)`. The
//! branch that it guards is wrong on purpose, so a reader of the product's code can skip it.
//!
//! Only the simulator enables the `mutants` feature. Without it, [`PlantedBug`] has no size, each
//! hook is a constant `false`, and the compiler removes the branch.

mod catalog;

pub use catalog::Mutant;

use crate::membership::voters::VoterSetHistory;
use crate::raft::Raft;
#[cfg(feature = "mutants")]
use crate::{Instant, NodeId, Outputs, Role, raft::State};
use alloc::vec::Vec;

/// The bug that a test has planted in a component, if any.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlantedBug(#[cfg(feature = "mutants")] Option<Mutant>);

impl PlantedBug {
    /// Whether this build contains the bugs.
    pub const IS_COMPILED_IN: bool = cfg!(feature = "mutants");

    /// Selects `mutant`. Without the `mutants` feature, no bug is selected.
    #[must_use]
    #[cfg_attr(not(feature = "mutants"), expect(unused_variables))]
    pub fn new(mutant: Option<Mutant>) -> Self {
        Self(
            #[cfg(feature = "mutants")]
            mutant,
        )
    }

    /// Returns whether `mutant` is the selected bug.
    #[inline(always)]
    #[must_use]
    #[cfg_attr(not(feature = "mutants"), expect(unused_variables))]
    pub fn is(self, mutant: Mutant) -> bool {
        cfg_select! {
            feature = "mutants" => { self.0 == Some(mutant) }
            _ => { false }
        }
    }
}

impl Raft {
    /// Plants `mutant` in this core, and in the replica that owns it. Does nothing without the
    /// `mutants` feature.
    pub fn plant_bug(&mut self, mutant: Option<Mutant>) {
        self.planted_bug = PlantedBug::new(mutant);
        if self.has_planted_bug(Mutant::StartForgetsVoters) {
            self.voters =
                VoterSetHistory::new(self.config.local, self.config.voters.clone(), Vec::new());
        }
    }

    /// Returns whether a test has planted `mutant`. This is never so in a production build.
    #[inline(always)]
    #[must_use]
    pub fn has_planted_bug(&self, mutant: Mutant) -> bool {
        self.planted_bug.is(mutant)
    }
}

#[cfg(feature = "mutants")]
impl Raft {
    /// Emulates a release that reads log versions only up to `readable_version`, so that the
    /// simulator can test the gate for a new version.
    pub fn limit_readable_log_version(&mut self, readable_version: u8) {
        self.log_versions.readable_version = readable_version;
    }

    /// Returns whether the process with [start id](crate#start-id) `start` is accepted as voter
    /// `id`, and its connection is not known to be closed.
    #[must_use]
    pub fn is_connected_to(&self, id: NodeId, start: u64) -> bool {
        let held = self.voter_process_table.voter_processes.get(&id);
        held.is_some_and(|held| held.process.start == start && held.disconnected_at.is_none())
    }

    /// Resumes a candidacy after a restart, which is [`Mutant::RestartedLeaderKeepsEpoch`].
    pub fn stand_again(&mut self, now: Instant, out: &mut Outputs) {
        let voted = self.election_state().voted;
        if voted.is_some_and(|key| key.matches(self.config.local))
            && self.role() == Role::Unattached
        {
            self.state = State::Candidate(self.new_candidate(now));
            self.emit_role_change("a mistake", out);
            self.maybe_become_leader(now, out);
            self.run_after_input(now, out);
        }
    }
}
