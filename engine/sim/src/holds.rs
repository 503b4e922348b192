//! The mode of a run, and its counters for expiry and for the group hold, in which a leader waits
//! for more appends.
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
    /// The mutant `DeposedLeaderRenews`: a leader acknowledges renewals without a confirmation.
    pub renews_unconfirmed: bool,
}

impl From<WriteGroupHoldMode> for RunMode {
    fn from(group_hold: WriteGroupHoldMode) -> Self {
        Self {
            group_hold,
            trusts_stale_key_index: false,
            has_impatient_candidates: false,
            has_flapping_leaders: false,
            replicas_serve_uncommitted: false,
            renews_unconfirmed: false,
        }
    }
}

/// The counters of one run that `Stats` lacks, or their sum over several runs.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct ExtraStats {
    /// Holds that began.
    pub holds_started: u64,
    /// Holds that lasted until their deadline.
    pub holds_timed_out: u64,
    /// Faults that fired while the leader held a group.
    pub faults_during_hold: u64,
    /// Keys that a leader has deleted after their TTL.
    pub expired_keys: u64,
    /// Keys whose renewal was acknowledged.
    pub renewals: u64,
    /// Acknowledged renewals of values that an earlier leader had written.
    pub renewals_under_later_leader: u64,
    /// Keys whose renewal was refused.
    pub refused_renewals: u64,
    /// Keys that a worker has taken over because of their age.
    pub takeovers: u64,
    /// Values that already had a TTL header when expiry was turned on.
    pub headers_before_switch: u64,
}

impl AddAssign for ExtraStats {
    fn add_assign(&mut self, other: Self) {
        self.holds_started += other.holds_started;
        self.holds_timed_out += other.holds_timed_out;
        self.faults_during_hold += other.faults_during_hold;
        self.expired_keys += other.expired_keys;
        self.renewals += other.renewals;
        self.renewals_under_later_leader += other.renewals_under_later_leader;
        self.refused_renewals += other.refused_renewals;
        self.takeovers += other.takeovers;
        self.headers_before_switch += other.headers_before_switch;
    }
}

impl fmt::Display for ExtraStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} held groups, {} expired holds, {} faults during a hold, {} expired keys, \
             {} renewals, {} renewals under a later leader, {} refused renewals, \
             {} takeovers by age, {} TTL headers before the switch",
            self.holds_started,
            self.holds_timed_out,
            self.faults_during_hold,
            self.expired_keys,
            self.renewals,
            self.renewals_under_later_leader,
            self.refused_renewals,
            self.takeovers,
            self.headers_before_switch
        )
    }
}
