//! Early pre-vote: replaces a dead leader without waiting for the fetch timeout.
//!
//! When a process dies, the kernel closes its connections and refuses new ones. A follower whose
//! connection breaks reconnects. It suspects the leader immediately if the connection is refused,
//! or after the timeout of `failure_detector` if the leader is silent. From then on it grants
//! pre-votes, and after a short random delay it asks for them itself.
//!
//! The election rules are unchanged: a majority must grant the pre-vote, and voters that are still
//! in contact with the leader refuse. In that case the replica resumes following with the remainder
//! of its fetch timer. No early election starts if a voter is known to lack support for pre-votes.

use crate::election::failure_detector::LeaderSilenceTimer;
use crate::raft::{Raft, State};
use crate::requests::backoff_ms;
use quorate_types::{Instant, NodeId};

const NANOS_PER_MS: u64 = 1_000_000;

/// A follower's state for starting an early pre-vote against a leader that may be dead.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EarlyPreVote {
    /// Whether the leader went silent or refused a connection, and has made no contact since.
    pub(crate) is_leader_presumed_dead: bool,
    /// The time at which to start a pre-vote, ahead of the fetch timeout.
    pub(crate) deadline: Option<Instant>,
    /// The number of failed [early pre-votes](crate#early-pre-vote) since the last contact with the
    /// leader.
    failed_attempts: u32,
}

/// The follower state that is restored if an [early pre-vote](crate#early-pre-vote) fails.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SavedFollowerState {
    /// The time at which the follower's fetch timeout would have expired. A pre-vote that started
    /// before this time is treated as an ordinary pre-vote from then on.
    fetch_deadline: Instant,
    failed_pre_votes: u32,
    silence_timer: LeaderSilenceTimer,
}

impl SavedFollowerState {
    pub(crate) fn is_before_fetch_deadline(&self, now: Instant) -> bool {
        self.fetch_deadline > now
    }
}

impl Raft {
    /// Marks the leader as presumed dead, because it is silent or refuses connections. Also
    /// schedules an early pre-vote, provided that this replica may start elections and no voter is
    /// known to lack pre-vote support.
    ///
    /// Does nothing if the leader was never reached, or if it resigned and so has already ranked
    /// its successors.
    pub(crate) fn on_leader_presumed_dead(&mut self, now: Instant) {
        let may_ask = self.may_campaign() && self.voter_without_pre_vote.is_none();
        let (Some(leader_id), State::Follower(follower)) = (self.leader_id(), &mut self.state)
        else {
            return;
        };
        if !follower.has_fetched || follower.leader_resigned {
            return;
        }
        self.leader_eligibility.on_leader_silent(now, leader_id);
        let early = &mut follower.early_pre_vote;
        early.is_leader_presumed_dead = true;
        if may_ask && early.deadline.is_none() {
            // A replica with a full disk lets the others go first.
            let pauses = early.failed_attempts + u32::from(self.is_disk_full());
            self.schedule_early_pre_vote(now, pauses);
        }
    }

    /// Schedules a pre-vote after the retry backoff for `failures` failures, plus jitter.
    fn schedule_early_pre_vote(&mut self, now: Instant, failures: u32) {
        let base_ms = self.config.retry_backoff_ms;
        let max_ms = self.config.retry_backoff_max_ms;
        let pause_ms = match failures {
            0 => 0,
            _ => backoff_ms(base_ms, max_ms, failures, &mut self.rng),
        };
        let jitter = self.config.election_early_jitter_ms * NANOS_PER_MS;
        let due = Instant(now.plus_ms(pause_ms).0 + self.rng.next_below(jitter + 1));
        if let State::Follower(follower) = &mut self.state {
            follower.early_pre_vote.deadline = Some(due);
        }
    }

    /// Postpones this follower's [early pre-vote](crate#early-pre-vote) after it granted one to
    /// another replica, to avoid a split vote. An election that is already postponed stays so.
    pub(crate) fn postpone_early_pre_vote(&mut self, now: Instant) {
        if matches!(&self.state, State::Follower(follower)
            if follower.early_pre_vote.deadline.is_some() && !follower.has_postponed_election)
        {
            self.schedule_early_pre_vote(now, 1);
        }
    }

    /// Returns the follower state to restore if a pre-vote that starts now fails, or `None` if the
    /// pre-vote is not [early](crate#early-pre-vote).
    pub(crate) fn follower_state_to_restore(&self, now: Instant) -> Option<SavedFollowerState> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let is_early = follower.fetch_deadline > now && !follower.leader_resigned;
        is_early.then_some(SavedFollowerState {
            fetch_deadline: follower.fetch_deadline,
            failed_pre_votes: follower.early_pre_vote.failed_attempts,
            silence_timer: follower.silence_timer,
        })
    }

    /// Returns whether to abandon the pre-vote because the leader is alive. This is the case if
    /// either:
    ///
    /// - The leader itself refused the pre-vote and has not resigned. After a fetch timeout this
    ///   counts only once, because the leader's Fetch responses may be getting lost.
    /// - The pre-vote started before the fetch timeout, and cannot be won with the reachable
    ///   voters.
    pub(crate) fn should_abandon_pre_vote(&self, now: Instant) -> bool {
        let State::Prospective(state) = &self.state else {
            return false;
        };
        let refuses = |id: NodeId| state.tally.recorded_vote(id) == Some(false);
        let is_early = state
            .saved_follower_state
            .is_some_and(|back| back.is_before_fetch_deadline(now));
        let has_response = !state.leader_resigned && self.leader_id().is_some_and(refuses);
        (has_response && (is_early || !self.has_abandoned_pre_vote))
            || (is_early && state.tally.is_lost_without_voters(&self.unreachable_voters))
    }

    /// Restores the fetch timer after a failed [early pre-vote](crate#early-pre-vote), and
    /// increases the backoff for the next one.
    pub(crate) fn resume_following(
        &mut self,
        now: Instant,
        saved_follower: Option<SavedFollowerState>,
    ) {
        let Some(back) = saved_follower.filter(|back| back.is_before_fetch_deadline(now)) else {
            return;
        };
        if let State::Follower(follower) = &mut self.state {
            follower.fetch_deadline = back.fetch_deadline;
            follower.has_fetched = true;
            follower.silence_timer = back.silence_timer;
            follower.silence_timer.deadline = None;
            follower.early_pre_vote = EarlyPreVote {
                is_leader_presumed_dead: true,
                deadline: None,
                failed_attempts: back.failed_pre_votes.saturating_add(1),
            };
        }
    }
}
