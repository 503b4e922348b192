//! The bootstrap state machine of a data directory.
//!
//! The phase is loaded from the marker files at startup, and determines what is written to them.
//! It changes only through [`Phase::transition`]:
//!
//! | Phase      | Markers            | `EmptyStart` | `QuorumSeen` | `Accepted` | `Admitted` |
//! |------------|--------------------|--------------|--------------|------------|------------|
//! | `Forming`  | unadmitted         | -            | `Joining`    | `Listed`   | `Formed`   |
//! | `Listed`   | unadmitted         | illegal      | `Joined`     | -          | `Formed`   |
//! | `Joining`  | unadmitted, joined | -            | -            | `Joined`   | `Joined`   |
//! | `Formed`   | none               | illegal      | `Joined`     | -          | -          |
//! | `Member`   | none               | `Forming`    | `Joined`     | -          | -          |
//! | `Joined`   | joined             | `Joining`    | -            | -          | -          |
//!
//! A dash means no change. No transition leads from `Joining` or `Joined` to any other phase, so a
//! directory that has seen an existing quorum never forgets it. A directory that an operator has
//! formatted stays in `Preformatted`.
//!
//! The contents of the log are not part of the phase, because a truncation can undo them.

use crate::identity::bootstrap::BootstrapPolicy;
use crate::identity::history::StoredHistory;

/// A data directory's progress in creating or joining a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)] // An explicit tag is faster to test than a niche.
pub(super) enum Phase {
    /// The data directory belongs to no quorum yet and the node has seen none, so it may help to
    /// create one.
    Forming,
    /// A leader has listed this data directory as one of its statically configured voters, but may
    /// still be creating the quorum. The directory becomes a member as soon as the quorum is known
    /// to exist.
    Listed,
    /// The data directory is waiting for an existing quorum to accept it as a member.
    Joining,
    /// An existing quorum has accepted the data directory as a member.
    Joined,
    /// This process helped to create the quorum, and has recorded its membership on disk.
    Formed,
    /// The data directory helped to create its quorum before this process started.
    Member,
    /// An operator formats the voters, so the bootstrap rules do not apply. The fields preserve any
    /// marker files from an earlier run in which the node formatted its own directory.
    Preformatted {
        has_unadmitted_marker: bool,
        has_joined_marker: bool,
    },
}

/// An input of the bootstrap state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The process started with a log that defines no voters, and that is empty or holds only a
    /// restored backup.
    EmptyStart,
    /// A peer's message, or starting as a non-voter, showed that the quorum already exists.
    QuorumSeen,
    /// A leader of static voters listed this directory as a voter.
    Accepted,
    /// A write has completed after which the data directory is no longer marked as waiting to
    /// become a member of a quorum.
    Admitted,
}

impl Phase {
    /// Returns the phase that the [marker files](crate#marker-files) describe. Every combination of
    /// them is valid.
    pub(super) fn load(rule: BootstrapPolicy, stored: &StoredHistory) -> Self {
        match (
            rule,
            stored.awaits_quorum_admission,
            stored.has_seen_existing_quorum,
        ) {
            (BootstrapPolicy::Ordered, has_unadmitted_marker, has_joined_marker) => {
                Self::Preformatted {
                    has_unadmitted_marker,
                    has_joined_marker,
                }
            }
            (_, true, false) => Self::Forming,
            (_, true, true) => Self::Joining,
            (_, false, true) => Self::Joined,
            (_, false, false) => Self::Member,
        }
    }

    /// Returns the phase that follows `event`.
    ///
    /// # Panics
    /// Panics if a startup event occurs in a phase that only exists after startup, or if a
    /// preformatted directory takes part in a bootstrap. Both are bugs in the caller.
    pub(super) fn transition(self, event: Event) -> Self {
        use Event::{Accepted, Admitted, EmptyStart, QuorumSeen};
        use Phase::{Formed, Forming, Joined, Joining, Listed, Member, Preformatted};
        match (self, event) {
            (Member | Forming, EmptyStart) => Forming,
            (Joined | Joining, EmptyStart) => Joining,
            (Forming | Joining, QuorumSeen) => Joining,
            (Listed | Formed | Member | Joined, QuorumSeen) => Joined,
            (Forming | Listed, Accepted) => Listed,
            (Forming | Listed, Admitted) => Formed,
            (Joining, Accepted | Admitted) => Joined,
            (Formed | Member | Joined, Accepted | Admitted) => self,
            (Preformatted { .. }, Accepted) => self,
            (
                Preformatted {
                    has_joined_marker, ..
                },
                Admitted,
            ) => Preformatted {
                has_unadmitted_marker: false,
                has_joined_marker,
            },
            (Listed | Formed, EmptyStart) | (Preformatted { .. }, EmptyStart | QuorumSeen) => {
                unreachable!("bootstrap event {event:?} in phase {self:?}")
            }
        }
    }

    /// Returns whether the data directory needs the marker file which says that no quorum has
    /// accepted it as a member yet.
    pub(super) fn needs_not_admitted_marker_file(self) -> bool {
        match self {
            Self::Preformatted {
                has_unadmitted_marker,
                ..
            } => has_unadmitted_marker,
            _ => self.awaits_quorum_admission(),
        }
    }

    /// Returns whether the data directory needs the marker file which says that the node has seen
    /// an existing quorum.
    pub(super) fn needs_joined_marker_file(self) -> bool {
        match self {
            Self::Preformatted {
                has_joined_marker, ..
            } => has_joined_marker,
            _ => self.has_seen_existing_quorum(),
        }
    }

    /// Returns whether the directory may still help to create a quorum.
    pub(super) fn may_bootstrap_quorum(self) -> bool {
        matches!(self, Self::Forming | Self::Listed)
    }

    pub(super) fn awaits_quorum_admission(self) -> bool {
        matches!(self, Self::Forming | Self::Listed | Self::Joining)
    }

    pub(super) fn has_seen_existing_quorum(self) -> bool {
        matches!(self, Self::Joining | Self::Joined)
    }
}
