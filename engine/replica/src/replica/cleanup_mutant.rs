//! Mistakes in the decisions of `cleanup.rs`, so that the simulator can show that it finds them.
//!
//! They work only with the feature `mutants`, which no package but the simulator asks for.

/// A mistake.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CleanupMutant {
    /// Each node removes tombstones by the age of its own snapshots.
    DeletionsExpireAlone,
    /// A node that catches up compacts by the policy that it has reached.
    ReplacedPolicyUsed,
    /// A follower removes old records by its own policy and clock.
    FollowerExpires,
    /// A leader trusts its own clock.
    ClockUnchecked,
}

#[cfg(feature = "mutants")]
impl super::Replica {
    /// Makes this mistake from now on.
    #[doc(hidden)]
    pub fn make_cleanup_mistake(&mut self, mutant: CleanupMutant) {
        self.cleaner.mutant = Some(mutant);
    }
}
