//! A voter that formats itself cannot tell its first start from a lost disk. So it begins no quorum
//! before it has listened for one, and none after it has heard of one.

use crate::raft::Raft;
use crate::stamp::Stamp;
use crate::types::{Epoch, Instant, OffsetAndEpoch};

/// Whether a voter without records may begin a quorum.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Founding {
    /// An operator has formatted this voter.
    Ordered,
    /// Its program has formatted it.
    Listening,
    /// Its quorum exists already.
    Barred,
}

impl Raft {
    /// Whether its program has formatted it, and it has no record beyond a backup.
    pub(crate) fn listens_first(&self) -> bool {
        self.founding != Founding::Ordered
            && self.log.last_epoch() <= self.history.origin_epoch()
            && !self.has_voters_in_log()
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

    /// A restored voter heeds only the quorum of its own backup: the lost one must not stop it.
    pub(crate) fn on_peer_stamp(&mut self, stamp: Option<Stamp>) {
        if self.listens_first()
            && let Some(Stamp { history, .. }) = stamp
        {
            let exists = match self.history().origin {
                0 => history.is_known(),
                own => history.origin == own && history.id != 0,
            };
            if exists {
                self.founding = Founding::Barred;
            }
        }
    }

    /// Whether its quorum is older than this replica. The driver must store that.
    #[doc(hidden)]
    pub fn knows_of_quorum(&self) -> bool {
        self.founding == Founding::Barred
    }

    /// Whether this replica waits for the leader of a quorum that exists. The only voter of a list
    /// waits until it has read the real voters.
    #[doc(hidden)]
    pub fn awaits_existing_quorum(&self) -> bool {
        self.knows_of_quorum()
            && (self.listens_first() || self.is_only_voter() && !self.has_voters_in_log())
    }

    /// Whether the candidate of the present request would begin a second quorum.
    pub(crate) fn would_found_again(&self, last: OffsetAndEpoch) -> bool {
        let origin = self
            .history
            .incoming
            .and_then(|stamp| stamp.landmarks.origin_epoch);
        self.awaits_existing_quorum() && last.epoch <= origin.unwrap_or(Epoch(0))
    }
}
