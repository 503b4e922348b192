//! The mode of a run, and the counters for the group hold, in which a leader waits for more
//! appends.
//!
//! They are separate from `Scenario`, `Mutant` and `Stats`, because a new field or variant would
//! break the users of those released types.

use std::fmt;
use std::ops::AddAssign;

/// Whether and how the leaders of a run hold write groups.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteGroupHoldMode {
    /// No group is held.
    Off,
    /// Groups are held as on a real node.
    On,
    /// The mutant `HoldNeverEnds`: a hold lasts as long as the leadership.
    NeverEnds,
}

/// The settings of a run that are not part of its `Scenario`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunMode {
    pub group_hold: WriteGroupHoldMode,
    /// The mutant `StaleKeyIndexTrusted`: a node loads a saved key index without checking it.
    pub trusts_stale_key_index: bool,
    /// The mutant `CandidateImpatient`: a candidate does not wait for a slow vote that it needs.
    pub has_impatient_candidates: bool,
    /// The mutant `LeaderFlaps`: a leader yields to any voter that is faster at the moment.
    pub has_flapping_leaders: bool,
    /// The mutant `ReplicaServesUncommitted`: followers and observers serve their whole log.
    pub replicas_serve_uncommitted: bool,
}

impl From<WriteGroupHoldMode> for RunMode {
    fn from(group_hold: WriteGroupHoldMode) -> Self {
        Self {
            group_hold,
            trusts_stale_key_index: false,
            has_impatient_candidates: false,
            has_flapping_leaders: false,
            replicas_serve_uncommitted: false,
        }
    }
}

/// The counters of the group hold in one run, or their sum over several runs.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteGroupHoldStats {
    /// Holds that began.
    pub holds_started: u64,
    /// Holds that lasted until their deadline.
    pub holds_timed_out: u64,
    /// Faults that fired while the leader held a group.
    pub faults_during_hold: u64,
}

impl AddAssign for WriteGroupHoldStats {
    fn add_assign(&mut self, other: Self) {
        self.holds_started += other.holds_started;
        self.holds_timed_out += other.holds_timed_out;
        self.faults_during_hold += other.faults_during_hold;
    }
}

impl fmt::Display for WriteGroupHoldStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} held groups, {} expired holds, {} faults during a hold",
            self.holds_started, self.holds_timed_out, self.faults_during_hold
        )
    }
}
