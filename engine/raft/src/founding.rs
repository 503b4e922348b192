//! A voter that formats itself cannot tell its first start from a lost disk. So it begins no quorum
//! before it has listened for one, and none after it has heard of one.

use crate::raft::Raft;
use crate::stamp::Stamp;
use crate::types::{Instant, Offset};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Founding {
    /// An operator has formatted this voter.
    Ordered,
    Listening,
    /// A peer has a log. This holds until the next start.
    Barred,
}

impl Raft {
    fn has_empty_log(&self) -> bool {
        self.log.end() == Offset(0)
    }

    pub(crate) fn listens_first(&self) -> bool {
        self.founding != Founding::Ordered && self.has_empty_log()
    }

    /// A leader calls a silent voter within a fetch timeout.
    pub(crate) fn first_election_deadline(&mut self, now: Instant) -> Instant {
        match self.listens_first() {
            false => self.random_election_deadline(now),
            true => {
                let jitter_ms = self.rng.below(self.config.election_timeout_ms / 4 + 1);
                now.plus_ms(self.config.fetch_timeout_ms + jitter_ms)
            }
        }
    }

    /// A voter of its list has responded, or a node has called this one as its voter.
    pub(crate) fn on_peer_stamp(&mut self, stamp: Option<Stamp>) {
        if self.listens_first() && stamp.is_some_and(|stamp| stamp.history.is_known()) {
            self.founding = Founding::Barred;
        }
    }

    /// Whether this replica waits for the leader of a quorum that exists.
    #[doc(hidden)]
    pub fn awaits_existing_quorum(&self) -> bool {
        self.founding == Founding::Barred && self.has_empty_log()
    }
}
