//! Deliberate bugs that verify the simulator's checks. Only the simulator enables the `mutants`
//! feature.
#![cfg_attr(not(feature = "mutants"), allow(dead_code))]

/// A deliberate bug in snapshot creation, for mutation testing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotMutant {
    /// The file is renamed into place without being flushed.
    NotFlushed,
    /// A record past the snapshot's end supersedes a record in the snapshot.
    HiddenByLater,
    /// Tombstones are dropped immediately.
    DeletionsForgotten,
    /// The snapshot omits producer state.
    ProducersForgotten,
    /// The newest snapshot is written again, with other bytes.
    Rewritten,
}
