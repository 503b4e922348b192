//! Rounds of confirmation: the leader learns which replicas have responded to something that it
//! sent after a given moment. Reads that must be current wait for a round, and so do changes of
//! the voters (`change_check`).
//!
//! The arrival of a Fetch proves nothing, because the Fetch may be older than the round. A replica
//! has responded once it has done one of these in this epoch:
//!
//! - It accepted a BeginQuorumEpoch that was sent in the round or later. Kafka's nodes and all
//!   releases do that, also as observers.
//! - It acknowledged a record that was appended after the round began.
//! - It fetched again after the response to a Fetch that arrived in the round. This is slow, but
//!   works for a replica that the leader cannot connect to.
//!
//! Each replica has one BeginQuorumEpoch in flight at most. All rounds that begin meanwhile share
//! the next one.

use crate::message::{BeginQuorumEpochRequest, Request};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestId};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::requests::RequestKind;
use crate::types::{Epoch, Instant, Offset, Peer, ReplicaKey, Voter};
use alloc::vec::Vec;

/// The moment from which responses count. It is valid for one leadership.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    epoch: Epoch,
    number: u64,
    log_end: Offset,
    pub(crate) began: Instant,
}

/// A BeginQuorumEpoch of a round, until its response arrives or the next one replaces it.
#[derive(Clone, Copy, Debug)]
struct Question {
    id: RequestId,
    replica: ReplicaKey,
    round: u64,
}

/// A leader's rounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rounds {
    newest: Option<Round>,
    /// One for each node id at most.
    questions: Vec<Question>,
    /// Observers that are asked too, each for one round.
    guests: Vec<(Voter, Round)>,
}

impl Progress {
    fn has_responded_in(&self, round: Round) -> bool {
        // Kafka's nodes introduce no start. They may queue a Fetch before the last response comes.
        let has_fetched_again = self.start != 0 && self.heard_at > Some(round.began);
        self.accepted_round >= round.number || self.end > Some(round.log_end) || has_fetched_again
    }

    /// A BeginQuorumEpoch ends a pre-vote. A replica that has lost its connection to this leader
    /// must be free to elect another one, however many reads arrive here.
    fn may_be_asked(&self) -> bool {
        self.last_fetch.is_some() && !self.has_left
    }
}

impl Raft {
    /// Begins a round, if this replica leads. Its requests leave at the end of the turn at the
    /// latest.
    #[doc(hidden)]
    pub fn begin_round(&mut self, now: Instant) -> Option<Round> {
        let (epoch, log_end) = (self.epoch(), self.log.end());
        let State::Leader(leader) = &mut self.state else {
            return None;
        };
        let before = leader.rounds.newest.map_or(0, |round| round.number);
        leader.rounds.newest = Some(Round {
            epoch,
            number: before + 1,
            log_end,
            began: now,
        });
        leader.rounds.newest
    }

    /// Whether a majority of the voters has responded in `round`. Then no later leader had
    /// committed anything when the round began. So this leader's high watermark, once it is known,
    /// covers every record that was acknowledged before the round.
    #[doc(hidden)]
    #[must_use]
    pub fn is_confirmed(&self, round: Round) -> bool {
        let voters = self.voters().voters().iter();
        let responded = voters.filter(|voter| self.has_responded(voter.key, round));
        responded.count() >= self.voters().majority() || self.is_mutant(Mutant::ReadNotConfirmed)
    }

    /// Whether a voter, an observer or this leader itself has responded in `round`.
    pub(crate) fn has_responded(&self, replica: ReplicaKey, round: Round) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        // A fixed voter has no directory id in the set, but it has one in its progress.
        let voter = leader.voters.get(&replica.id);
        let voter = voter.filter(|voter| replica.matches(voter.key));
        let progress = voter.or_else(|| leader.observers.get(replica));
        round.epoch == self.epoch()
            && (replica.matches(self.config.local)
                || progress.is_some_and(|progress| progress.has_responded_in(round)))
    }

    /// Asks an observer in `round` too, at this address and for one fetch timeout at most.
    pub(crate) fn invite(&mut self, guest: Voter, round: Round) {
        if let State::Leader(leader) = &mut self.state {
            self.requests.end_pause(guest.key.id);
            let guests = &mut leader.rounds.guests;
            guests.retain(|(known, _)| known.key != guest.key);
            guests.push((guest, round));
        }
    }

    /// Sends BeginQuorumEpoch to each replica that owes a response and has no request in flight.
    #[inline]
    pub(crate) fn ask_for_confirmation(&mut self, now: Instant, out: &mut Outputs) {
        if matches!(&self.state, State::Leader(leader) if leader.rounds.newest.is_some()) {
            self.ask_in_newest_round(now, out);
        }
    }

    #[inline(never)]
    fn ask_in_newest_round(&mut self, now: Instant, out: &mut Outputs) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(round) = leader.rounds.newest.filter(|_| self.election.is_durable()) else {
            return;
        };
        let timeout_ms = self.config.fetch_timeout_ms;
        let guests = &mut leader.rounds.guests;
        guests.retain(|(_, round)| now.ms_since(round.began) < timeout_ms);
        while let Some(replica) = self.next_to_ask(round) {
            self.ask(now, replica, round, out);
        }
    }

    fn next_to_ask(&self, newest: Round) -> Option<Voter> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let is_free = |progress: &Progress| {
            progress.may_be_asked() && self.requests.is_ready(progress.key.id)
        };
        // Guests go first, because a guest may have the node id of a voter that never responds.
        let guest = leader.rounds.guests.iter().find(|(guest, round)| {
            let progress = leader.observers.get(guest.key);
            progress.is_some_and(|progress| !progress.has_responded_in(*round) && is_free(progress))
        });
        if let Some((guest, _)) = guest {
            return Some(guest.clone());
        }
        let owes = |voter: &&Progress| !voter.has_responded_in(newest) && is_free(voter);
        let key = leader.voters.values().find(owes)?.key;
        let endpoint = self.voter_endpoint(key.id)?;
        Some(Voter { key, endpoint })
    }

    /// The request names the directory that fetches, so an emptied node at its address refuses.
    fn ask(&mut self, now: Instant, replica: Voter, round: Round, out: &mut Outputs) {
        let Voter { key, endpoint } = replica;
        // It serves as an announcement too. Steady reads would leave no room for another one.
        let mut holders = Vec::new();
        if self.voters().contains(key) {
            self.on_telling(key.id, self.holders_version());
            holders = self.told_holders();
        }
        let request = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
            voter: Some(key),
            leader_id: self.local_id(),
            epoch: self.epoch(),
            endpoint: Some(self.own_address().clone()),
            holders,
        });
        let kind = RequestKind::BeginQuorumEpoch;
        let id = self.requests.start(now, key.id, kind);
        if let State::Leader(leader) = &mut self.state {
            let questions = &mut leader.rounds.questions;
            questions.retain(|question| question.replica.id != key.id);
            questions.push(Question {
                id,
                replica: key,
                round: round.number,
            });
        }
        let to = Peer {
            id: key.id,
            endpoint,
        };
        out.push(Output::Send { to, id, request });
    }

    /// A replica accepted the BeginQuorumEpoch `id`. Returns whether that was an observer.
    pub(crate) fn on_round_accepted(&mut self, id: RequestId) -> bool {
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        let mut questions = leader.rounds.questions.iter();
        let Some(&Question { replica, round, .. }) = questions.find(|one| one.id == id) else {
            return false;
        };
        if let Some(progress) = leader.progress_of(replica) {
            progress.accepted_round = round;
        }
        !self.voters().contains(replica)
    }
}
