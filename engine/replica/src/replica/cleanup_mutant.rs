//! Deliberate bugs in `cleanup.rs`, `index_cache.rs`, `visible_end.rs` and `renewals.rs`, used to
//! show that the simulator detects them.
//!
//! They take effect only with the `mutants` feature, which only the simulator enables.

/// A deliberate bug in retention, compaction, reads or renewals, for mutation testing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InjectedCleanupBug {
    /// Each node expires tombstones by the age of its own snapshots, ignoring the other voters.
    DeletionsExpireAlone,
    /// A lagging node compacts under a policy that has since been replaced.
    ReplacedPolicyUsed,
    /// A follower deletes old records based on its own policy and clock.
    FollowerExpires,
    /// The leader trusts its wall clock without comparing it with the other voters'.
    ClockUnchecked,
    /// A node loads a saved key index without checking that it still matches the log.
    StaleKeyIndexTrusted,
    /// A follower or an observer lets consumers read up to its log end.
    ReplicaServesUncommitted,
    /// A leader acknowledges renewals without confirming that it still leads.
    DeposedLeaderRenews,
}

#[cfg(feature = "mutants")]
impl super::Replica {
    /// Enables a deliberate cleanup bug for mutation testing.
    pub fn inject_cleanup_bug(&mut self, mutant: InjectedCleanupBug) {
        self.cleaner.injected_bug = Some(mutant);
    }
}
