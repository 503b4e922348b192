//! Early pre-vote: a leader at whose address nobody listens is dead, and its followers need not
//! wait for the fetch timeout to find that out.
//!
//! When a process dies, the kernel closes its connections and refuses new ones at once. A follower
//! whose connection breaks connects again; a refusal counts at once, and silence after the
//! time that `silence.rs` allows. From then on it grants pre-votes, and after a short
//! pause at random it asks for them itself. Nothing else changes: an election still needs the
//! pre-votes of a majority, and whoever still hears the leader refuses. The follower then goes back
//! to what it was, with what is left of its fetch timer.

use crate::election::silence::Watch;
use crate::raft::{Raft, State};
use crate::requests::backoff_ms;
use crate::types::{Instant, NodeId};

const NANOS_PER_MS: u64 = 1_000_000;

/// What a follower makes of a leader that may be dead.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Early {
    /// The leader was silent or its port was closed, and it has given no sign of life since.
    pub(crate) is_leader_gone: bool,
    /// When to ask for pre-votes although the fetch timer still runs.
    pub(crate) deadline: Option<Instant>,
    /// How often that was in vain since the leader's last sign of life.
    attempts: u32,
}

/// What a prospective that stands early goes back to if others still hear the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WayBack {
    /// The fetch timer of the follower that it was. Once it is over nothing is early any more.
    fetch_deadline: Instant,
    attempts: u32,
    watch: Watch,
}

impl WayBack {
    pub(crate) fn is_open(&self, now: Instant) -> bool {
        self.fetch_deadline > now
    }
}

impl Raft {
    /// The leader is silent or its port is closed. That says something only of a leader that was
    /// there before; and if it had resigned, its successors have an order.
    pub(crate) fn on_leader_gone(&mut self, now: Instant) {
        let may_ask = self.may_stand() && self.voter_without_pre_vote.is_none();
        let State::Follower(follower) = &mut self.state else {
            return;
        };
        if !follower.has_fetched || follower.leader_resigned {
            return;
        }
        let early = &mut follower.early;
        early.is_leader_gone = true;
        if may_ask && early.deadline.is_none() {
            // A replica with a full disk leaves the first turn to the others.
            let pauses = early.attempts + u32::from(self.is_disk_full);
            self.ask_early_after(now, pauses);
        }
    }

    /// Asks for pre-votes after the retry backoff for so many failures, and the jitter.
    fn ask_early_after(&mut self, now: Instant, failures: u32) {
        let (base_ms, max_ms) = (
            self.config.retry_backoff_ms,
            self.config.retry_backoff_max_ms,
        );
        let pause_ms = match failures {
            0 => 0,
            _ => backoff_ms(base_ms, max_ms, failures, &mut self.rng),
        };
        let jitter = self.config.election_early_jitter_ms * NANOS_PER_MS;
        let due = Instant(now.plus_ms(pause_ms).0 + self.rng.below(jitter + 1));
        if let State::Follower(follower) = &mut self.state {
            follower.early.deadline = Some(due);
        }
    }

    /// This follower has promised its vote. To stand as well now would split the votes.
    pub(crate) fn make_way(&mut self, now: Instant) {
        if matches!(&self.state, State::Follower(follower) if follower.early.deadline.is_some()) {
            self.ask_early_after(now, 1);
        }
    }

    /// What there is to go back to for a follower that stands now.
    pub(crate) fn way_back(&self, now: Instant) -> Option<WayBack> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let is_early = follower.fetch_deadline > now && !follower.leader_resigned;
        is_early.then_some(WayBack {
            fetch_deadline: follower.fetch_deadline,
            attempts: follower.early.attempts,
            watch: follower.watch,
        })
    }

    /// Whether a prospective stands in vain: the leader itself responds, or, if it stands early,
    /// too many of the voters that are there still hear it. A leader whose responses to Fetches are
    /// lost sends it back only once.
    pub(crate) fn must_go_back(&self, now: Instant) -> bool {
        let State::Prospective(state) = &self.state else {
            return false;
        };
        let refuses = |id: NodeId| state.tally.answer(id) == Some(false);
        let is_early = state.way_back.is_some_and(|back| back.is_open(now));
        let has_response = !state.leader_resigned && self.leader_id().is_some_and(refuses);
        (has_response && (is_early || !self.was_sent_back))
            || (is_early && state.tally.is_lost_without(&self.gone))
    }

    /// Goes on with the fetch timer as it was. The next pause is longer.
    pub(crate) fn resume_following(&mut self, now: Instant, way_back: Option<WayBack>) {
        let Some(back) = way_back.filter(|back| back.is_open(now)) else {
            return;
        };
        if let State::Follower(follower) = &mut self.state {
            follower.fetch_deadline = back.fetch_deadline;
            follower.has_fetched = true;
            follower.watch = back.watch;
            follower.watch.deadline = None;
            follower.early = Early {
                is_leader_gone: true,
                deadline: None,
                attempts: back.attempts.saturating_add(1),
            };
        }
    }
}
