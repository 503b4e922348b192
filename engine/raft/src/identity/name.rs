//! The name that an operator gives a quorum. It keeps the empty nodes of one quorum out of
//! another one, whose address is left in their list.
//!
//! The first leader stores its configured name, and each follower takes that of its leader. A
//! quorum without a stored name takes one when all its voters have it in their configurations. The
//! stored name counts from then on. Older releases say no name, and nobody checks them.

use crate::identity::founding::Founding;
use crate::identity::stamp::Stamp;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;

/// Stands for the configuration of a node that has no name.
const UNNAMED: u64 = 1;

/// The names in a stamp, as hashes. Both are 0 for an older release.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// The name of its quorum; 0 if that has stored none.
    pub stored: u64,
    /// The name in its configuration.
    pub configured: u64,
    /// It is no settled member of a quorum yet, and it has a name or is listed as a first voter.
    pub is_new: bool,
}

impl Names {
    /// Whether two nodes surely belong to different quorums.
    pub(crate) fn contradict(self, other: Self) -> bool {
        let [own, its] = [self, other].map(|names| match names.stored {
            0 => names.configured,
            stored => stored,
        });
        let are_stored = self.stored != 0 && other.stored != 0;
        own != its && own != 0 && its != 0 && (self.is_new || other.is_new || are_stored)
    }
}

/// FNV-1a. It is stored, so it is the same in each release.
#[doc(hidden)]
#[must_use]
pub fn hash_of_name(name: &str) -> u64 {
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    name.bytes()
        .fold(0xcbf2_9ce4_8422_2325, step)
        .max(UNNAMED + 1)
}

impl Raft {
    pub(crate) fn names(&self) -> Names {
        if self.is_mutant(Mutant::NameIgnored) {
            return Names::default();
        }
        let is_listed = self.config.voters.get(self.local_id()).is_some();
        // A leader may count a node, and give it records, before it has stored the id and the name.
        let lacks_history = self.founders.rule != Founding::Ordered
            && self.history().id == 0
            && !self.began_under_older_release();
        Names {
            stored: self.history.current.name,
            configured: self.founders.name.unwrap_or(UNNAMED),
            is_new: (self.is_newcomer() || lacks_history)
                && (is_listed || self.founders.name.is_some()),
        }
    }

    /// Whether the sender of a message with this stamp belongs to a quorum with another name.
    #[inline]
    pub(crate) fn has_other_name(&self, stamp: Option<Stamp>) -> bool {
        stamp.is_some_and(|stamp| self.names().contradict(stamp.names))
            && self.history.is_active()
            && self.older_release().is_none()
    }

    /// A leader without a stored name takes one as soon as it may.
    #[inline]
    pub(crate) fn maybe_store_name(&mut self) {
        let (State::Leader(leader), Some(own), 0) =
            (&self.state, self.founders.name, self.history.current.name)
        else {
            return;
        };
        let names = |voter: &Progress| voter.stamp.unwrap_or_default().names;
        let mut voters = leader.voters.values().map(names);
        if let Some(known) = voters.clone().find(|names| names.stored != 0) {
            self.history.current.name = known.stored;
        } else if leader.high_watermark.is_some()
            && (self.history.has_founded() || voters.all(|names| names.configured == own))
        {
            self.history.current.name = own;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_a_new_first_voter_out_and_no_member() {
        let names = |stored, configured, is_new| Names {
            stored,
            configured,
            is_new,
        };
        let (production, older) = (names(5, 6, false), Names::default());
        for (one, other, contradict) in [
            (production, names(0, 5, true), false),
            (production, names(0, 6, true), true),
            (production, names(0, UNNAMED, true), true),
            (production, names(0, 7, false), false),
            (production, names(7, 5, false), true),
            (names(0, UNNAMED, false), names(0, 7, true), true),
            (names(0, 5, true), names(0, 7, true), true),
            (older, names(0, 7, true), false),
        ] {
            assert_eq!(one.contradict(other), contradict, "{one:?} {other:?}");
            assert_eq!(other.contradict(one), contradict, "{other:?} {one:?}");
        }
    }
}
