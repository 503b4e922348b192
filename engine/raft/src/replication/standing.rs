//! Decides whether a replica follows its leader's log, and so what it may tell its clients.
//!
//! The Follower role says only that a replica knows who leads. The two can still refuse each other.
//! After a rollback of the voters, for example, a replica may have applied records that the leader
//! lacks. Its state is then ahead of every read index, and yet it is wrong. So everything that
//! claims a current state or names a leader asks [`Raft::standing`] instead of the role.
//!
//! A replica follows only on positive evidence: the leader has found its log to be a prefix of the
//! leader's own, and keeps responding. A refusal that this module does not know of therefore ends
//! the claim too, after a fetch timeout at most. The known ones end it at once:
//!
//! - The replica refuses the leader, because of its history, name or voter list, because it lacks
//!   committed records, because its records or its snapshot do not fit the local log, or because
//!   the bootstrap servers lead to another leader.
//! - The leader refuses the replica, as a clone, as another directory, or because of its history,
//!   name, voter list or release.
//! - The process at the leader's address denies the epoch, or names another leader for it.
//!
//! A refusal outlasts elections, because the next leader usually has the same log. It ends when the
//! replica accepts a response to a Fetch, or becomes the leader.
//!
//! The standing changes no decision of the protocol, and liveness probes must not use it, because a
//! restart does not end a refusal.

use crate::message::LeaderInfo;
use crate::raft::{Raft, State};
use quorate_types::{Instant, NodeId};

/// The relation of a replica's log to the log of its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The replica leads, or its log is a prefix of the log of a leader that responds. It may still
    /// lag. Only in this standing does a leader's offset say anything about the local state.
    Follows,
    /// The leader responds, but has not confirmed the local log yet, for example because the
    /// replica is truncating it. The replica may name its leader, but reads must wait.
    Aligning,
    /// No leader responds to Fetches with records, as during an election. Reads must wait.
    Seeking,
    /// The replica and its leader refuse each other. The replica must claim nothing.
    Refused,
}

impl Standing {
    /// Returns whether the replica leads, or exchanges Fetches with a leader that it does not
    /// refuse.
    #[must_use]
    #[inline]
    pub fn has_leader(self) -> bool {
        matches!(self, Self::Follows | Self::Aligning)
    }
}

impl Raft {
    /// Returns the relation of this replica's log to the log of its leader.
    #[must_use]
    #[inline]
    pub fn standing(&self, now: Instant) -> Standing {
        match &self.state {
            State::Leader(_) => Standing::Follows,
            _ if self.is_refused => Standing::Refused,
            // An observer keeps its role when the fetch timeout expires.
            State::Follower(follower)
                if follower.has_fetched
                    && (now <= follower.fetch_deadline || now <= follower.receiving_until) =>
            {
                match follower.is_log_confirmed {
                    true => Standing::Follows,
                    false => Standing::Aligning,
                }
            }
            _ => Standing::Seeking,
        }
    }

    /// Returns whether the standing is [`Standing::Follows`].
    #[must_use]
    #[inline]
    pub fn follows_leader(&self, now: Instant) -> bool {
        self.standing(now) == Standing::Follows
    }

    /// Returns a lower bound on the time for which this follower has lacked committed records, or
    /// `None` if it has never had them all. Unlike [`Raft::behind_ms`], it leaves out the time for
    /// which an idle leader holds a Fetch.
    #[must_use]
    pub fn lag_ms(&self, now: Instant) -> Option<u64> {
        let held_ms = u64::from(self.config.fetch_max_wait_ms.unsigned_abs());
        Some(self.behind_ms(now)?.saturating_sub(held_ms))
    }

    /// Returns whether this replica is an observer that has had no leader for longer than a fetch
    /// timeout. It holds no elections, so [`Raft::is_cut_off`] does not apply to it.
    #[must_use]
    pub fn is_stranded_observer(&self, now: Instant) -> bool {
        !self.is_voter()
            && !self.standing(now).has_leader()
            && self.behind_ms(now) > Some(self.config.fetch_timeout_ms)
    }

    /// Sets whether readers wait for this replica to learn of commits. Its leader then sends it a
    /// new high watermark sooner.
    pub fn set_has_readers(&mut self, has_readers: bool) {
        self.has_readers = has_readers && !matches!(self.state, State::Leader(_));
    }

    /// Returns whether the standing is [`Standing::Refused`], which does not depend on the time.
    #[must_use]
    #[inline]
    pub fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Returns the leader to name to clients and operators. Unlike [`Raft::leader_info`], it names
    /// none while the standing is [`Standing::Refused`].
    #[must_use]
    pub fn leader_for_clients(&self) -> LeaderInfo {
        let mut leader = self.leader_info();
        if self.is_refused {
            (leader.leader_id, leader.endpoint) = (None, None);
        }
        leader
    }

    /// Records that this replica and `peer` refuse each other, which matters if `peer` leads.
    #[cold]
    pub(crate) fn note_refusal(&mut self, peer: NodeId) {
        if self.leader_id() == Some(peer) {
            self.note_refusal_of_leader();
        }
    }

    /// Records that this replica and its leader refuse each other.
    #[cold]
    pub(crate) fn note_refusal_of_leader(&mut self) {
        self.is_refused = !matches!(self.state, State::Leader(_));
        self.forget_log_confirmation();
    }

    /// Makes this follower wait for the leader to confirm its log again.
    pub(crate) fn forget_log_confirmation(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.is_log_confirmed = false;
        }
    }
}
