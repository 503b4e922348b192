//! The setting and the counters for the group hold, in which a leader waits for more appends.
//!
//! They are separate from `Scenario`, `Mutant` and `Stats`, because a new field or variant would
//! break the users of those released types.

use std::fmt;
use std::ops::AddAssign;

/// Whether and how the leaders of a run hold write groups.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// No group is held.
    Off,
    /// Groups are held as on a real node.
    On,
    /// The mutant `HoldNeverEnds`: a hold lasts as long as the leadership.
    NeverEnds,
}

/// The counters of the group hold in one run, or their sum over several runs.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct HoldStats {
    /// Holds that began.
    pub begun: u64,
    /// Holds that lasted until their deadline.
    pub expired: u64,
    /// Faults that fired while the leader held a group.
    pub faults: u64,
}

impl AddAssign for HoldStats {
    fn add_assign(&mut self, other: Self) {
        self.begun += other.begun;
        self.expired += other.expired;
        self.faults += other.faults;
    }
}

impl fmt::Display for HoldStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} held groups, {} expired holds, {} faults during a hold",
            self.begun, self.expired, self.faults
        )
    }
}
