//! Lets an election take as long as the disks that it needs.
//!
//! A replica sends nothing while it stores its election state, which takes about four flushes. On a
//! slow disk that outlasts any timeout, and each new epoch would make the disk start again. Four
//! rules prevent this. They need no estimate of another node's disk, and leave no trace once a
//! leader is known, so they cannot delay a later failover.
//!
//! - A candidate stays in its epoch until enough voters have responded to elect it in a new one.
//!   If the slow voter is not needed, that is the case at the first timeout.
//! - The timers of a role stand still while the replica waits for its own write.
//! - After a vote, a replica gives its candidate twice the time of that write to take office.
//!   Meanwhile it does not campaign, and refuses pre-votes to other replicas.
//! - A replica tells a leader that it is still storing, so that the leader does not resign.
//!
//! Each wait ends after [`Raft::disk_patience_ms`], when the disk counts as dead. The first commit
//! also needs slow flushes of the log, which `replication::keep_alive` covers.

use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use quorate_types::{Instant, NodeId};

/// The longest wait for a slow disk, in election timeouts.
const ELECTION_TIMEOUTS_OF_PATIENCE: u64 = 60;

/// The time that a candidate gets to store its leadership, as a multiple of the time that storing
/// the vote took. A candidate with a much slower disk is not worth waiting for.
const WRITES_TO_TAKE_OFFICE: u64 = 2;

/// The times of a replica's wait for its own election state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ElectionWriteWait {
    /// The time since which messages wait for a write, if they do.
    blocked_since: Option<Instant>,
    /// The time until which the candidate that has this replica's vote may take office.
    candidate_favoured_until: Instant,
}

impl Raft {
    /// Returns the longest time for which a replica waits for a slow disk, in ms.
    pub(crate) fn disk_patience_ms(&self) -> u64 {
        if self.has_planted_bug(Mutant::SlowVotesIgnored) {
            return 0;
        }
        let timeout_ms = self.config.election_timeout_ms;
        timeout_ms.saturating_mul(ELECTION_TIMEOUTS_OF_PATIENCE)
    }

    /// Returns whether the timers of the role stand still. No peer can respond to a replica that is
    /// waiting for its election state, because that replica has sent nothing.
    pub(crate) fn is_waiting_for_election_write(&self) -> bool {
        !self.election.is_durable() && !self.has_planted_bug(Mutant::SlowVotesIgnored)
    }

    /// Records that a write of the election state was requested.
    pub(crate) fn begin_election_write_wait(&mut self, now: Instant) {
        if self.is_waiting_for_election_write() {
            self.election_write_wait.blocked_since.get_or_insert(now);
        }
    }

    /// Resumes the timers of the role, if the replica no longer waits for its election state.
    pub(crate) fn end_election_write_wait(&mut self, now: Instant) {
        let is_durable = self.election.is_durable();
        let wait = &mut self.election_write_wait;
        let Some(since) = wait.blocked_since.take_if(|_| is_durable) else {
            return;
        };
        let waited_ms = now.ms_since(since);
        let has_voted = self.election_state().voted.is_some() && self.leader_id().is_none();
        let favour_ms =
            (u64::from(has_voted) * WRITES_TO_TAKE_OFFICE * waited_ms).min(self.disk_patience_ms());
        self.election_write_wait.candidate_favoured_until = now.plus_ms(favour_ms);

        // A timer that was started late in the wait has not stood still for all of it.
        let timeout_ms = (2 * self.adapted_election_timeout_ms())
            .max(self.config.fetch_timeout_ms)
            .max(self.config.progress_timeout_ms);
        let resume = |deadline: &mut Instant| {
            let latest = now.plus_ms(timeout_ms).max(*deadline);
            *deadline = deadline.plus_ms(waited_ms).min(latest).plus_ms(favour_ms);
        };
        match &mut self.state {
            State::Unattached(state) => state.election_deadline.iter_mut().for_each(resume),
            State::Prospective(state) => resume(&mut state.election_deadline),
            State::Candidate(state) => resume(&mut state.election_deadline),
            State::Leader(state) => state.check_quorum_deadline.iter_mut().for_each(resume),
            State::Follower(state) => resume(&mut state.fetch_deadline),
            State::Resigned(state) => resume(&mut state.election_deadline),
        }
    }

    /// Returns whether this replica has voted for another candidate than `replica`, which may still
    /// be about to take office.
    pub(crate) fn favours_other_candidate(&self, now: Instant, replica: NodeId) -> bool {
        let voted = self.election_state().voted;
        let is_early = self.is_waiting_for_election_write()
            || now < self.election_write_wait.candidate_favoured_until;
        is_early
            && self.leader_id().is_none()
            && voted.is_some_and(|key| key.id != replica && key.id != self.local_id())
    }

    /// Returns whether this replica has waited so long for its election state that a leader could
    /// take it for dead.
    pub(crate) fn is_election_write_slow(&self, now: Instant) -> bool {
        let slow_ms = self.config.election_timeout_ms / 4;
        let since = self.election_write_wait.blocked_since;
        since.is_some_and(|at| (slow_ms..self.disk_patience_ms()).contains(&now.ms_since(at)))
    }

    /// Keeps a candidate in its epoch after a timeout, if it can still win and could win no newer
    /// epoch without the voters that have not responded. Returns whether the candidacy continues.
    pub(crate) fn extend_candidacy(&mut self, now: Instant) -> bool {
        let State::Candidate(candidate) = &self.state else {
            return false;
        };
        let is_patient = now.ms_since(candidate.started_at) < self.disk_patience_ms()
            && !candidate
                .tally
                .is_lost_without_voters(&self.unreachable_voters)
            && !candidate
                .tally
                .could_win_with_responders(&candidate.pre_vote_refusers)
            && !self.has_planted_bug(Mutant::CandidateImpatient);
        if !is_patient {
            return false;
        }
        self.is_isolated = true;
        let deadline = self.random_election_deadline(now);
        if let State::Candidate(candidate) = &mut self.state {
            candidate.election_deadline = deadline;
        }
        true
    }

    /// Records that `rival` is a candidate in the same epoch. It has lost the former leader too, so
    /// its earlier refusal of a pre-vote says nothing about the next one.
    pub(crate) fn on_rival_candidate(&mut self, rival: NodeId) {
        let has_lower_id = rival < self.local_id();
        if let State::Candidate(candidate) = &mut self.state {
            candidate.pre_vote_refusers.retain(|id| *id != rival);
            candidate.has_rival_with_lower_id |= has_lower_id;
        }
    }
}
