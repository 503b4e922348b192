//! The work that follows every input, and role changes.
//!
//! `run_after_input` fires expired timers, requests a write of a changed election state, releases
//! the responses that have become durable, and sends pending requests. Role changes go through
//! `enter_role`, which checks them against the transition table.

use crate::identity::gap::RestoreGapState;
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, Role};
use crate::raft::{EPOCH_LIMIT, Raft, Shutdown, State};
use crate::replication::progress::Progress;
use crate::roles::transitions::is_legal_transition;
use crate::roles::unattached::Unattached;
use alloc::vec::Vec;
use quorate_types::{
    ElectionState, Endpoint, Epoch, ErrorCode, Instant, NodeId, Offset, ReplicaKey,
};

impl Raft {
    /// Runs after every input to release durable responses, fire timers and send requests. Queued
    /// responses are released first, so that responses caused by a timer cannot overtake them.
    pub(crate) fn run_after_input(&mut self, now: Instant, out: &mut Outputs) {
        self.election.release_held_responses(out);
        if self.restore_gap() != RestoreGapState::Settled {
            self.toggle_elections_for_restore(now, out);
        }
        self.requests.process_timeouts(now, &mut self.rng);
        self.expire_session(now);
        if self.silence_deadline().is_some_and(|due| due <= now) {
            self.poll_failure_detector(now);
        }
        let is_early = matches!(&self.state, State::Follower(state) if state.next_deadline() > now);
        if !is_early && self.role_deadline().is_some_and(|due| due <= now) {
            self.on_timer(now, out);
        }
        if !self.leader_eligibility.may_lead() && matches!(self.state, State::Leader(_)) {
            self.resign(now, "this node cannot serve clients", out);
        }
        if matches!(self.state, State::Leader(_)) {
            self.maybe_update_voter_address(now, out);
            self.maybe_advance_reassignment(now, out);
            self.maybe_finish_transfer(now, out);
            self.maybe_assign_history_id(now);
        }
        let is_write_deferred =
            self.election.has_optional_write() && self.log.durable_position().epoch < self.epoch();
        if !is_write_deferred && let Some(seq) = self.election.request_write(out) {
            self.vote_persist_latency.on_write_requested(now, seq);
            self.begin_election_write_wait(now);
        }
        self.maybe_append_leader_change(now, out);
        self.election.release_held_responses(out);
        self.request_leadership_confirmation(now, out);
        self.advance_head_start(now);
        self.send_requests(now, out);
        self.poll_failure_detector(now);
        if self.discovery.next_check_at.is_some_and(|due| due <= now) {
            self.on_discovery_timer(now, out);
        }
        self.maybe_complete_shutdown(out);
    }

    /// Returns the next deadline of the current role.
    pub(crate) fn role_deadline(&self) -> Option<Instant> {
        match &self.state {
            _ if self.is_waiting_for_election_write() => None,
            State::Leader(leader) => leader.next_deadline(),
            State::Resigned(state) => {
                let may_leave = self.shutdown == Shutdown::NotAsked && !self.has_storage_failed;
                may_leave.then_some(state.election_deadline)
            }
            _ if !self.may_campaign() => None,
            State::Unattached(state) => state.election_deadline,
            State::Prospective(state) => Some(state.election_deadline),
            State::Candidate(state) => Some(state.election_deadline),
            State::Follower(state) => Some(state.next_deadline()),
        }
    }

    #[inline(never)]
    fn on_timer(&mut self, now: Instant, out: &mut Outputs) {
        if self.postpone_election(now) || self.extend_candidacy(now) {
            return;
        }
        if matches!(self.state, State::Unattached(_)) && self.delay_election_for_wall_clock(now) {
            return;
        }
        match &self.state {
            State::Unattached(_)
                if self.has_conflicting_voter_list(now) || self.is_near_unlisted_quorum(now) =>
            {
                let election_deadline = Some(self.random_election_deadline(now));
                self.state = State::Unattached(Unattached { election_deadline });
            }
            State::Unattached(_) => self.become_prospective(now, "no leader was found", out),
            State::Prospective(_) if self.may_win_without_pre_votes(true) => {
                self.become_candidate(now, "a voter does not know pre-votes", out);
            }
            State::Prospective(_) => {
                self.is_isolated = true;
                self.abandon_pre_vote(now, "no majority answered in time", out);
            }
            State::Candidate(_) => self.become_prospective(now, "the election was not won", out),
            State::Leader(_) => self.on_leader_timers(now, out),
            State::Follower(follower) => {
                let reason = if follower.leader_resigned {
                    "the leader resigned"
                } else if follower.fetch_deadline <= now || follower.silence_timer.is_silent {
                    "the leader is silent"
                } else {
                    "nobody listens at the leader's address"
                };
                if let Some(id) = self.leader_id().filter(|_| !follower.leader_resigned) {
                    self.leader_eligibility.on_leader_silent(now, id);
                }
                self.become_prospective(now, reason, out);
            }
            State::Resigned(_) => self.advance_epoch_after_resigning(now, out),
        }
    }

    /// Completes a requested shutdown once there is nothing left to wait for.
    ///
    /// A resigned leader waits for a newer epoch while another voter may be alive. A candidate
    /// waits until it has announced its withdrawal. Queued responses are always sent first. Unlike
    /// in Kafka, a replica without a leader does not stay to vote, because the others need a
    /// majority without it anyway.
    fn maybe_complete_shutdown(&mut self, out: &mut Outputs) {
        let has_to_tell = self.may_have_live_successor() || self.is_withdrawing();
        let is_over = !has_to_tell && !self.election.has_held_responses();
        if self.shutdown == Shutdown::Waiting && is_over {
            self.shutdown = Shutdown::Complete;
            out.push(Output::ShutdownComplete);
        }
    }

    /// Switches to a new role. Discards outstanding requests, updates the election state, reports
    /// the change and rejects parked Fetches.
    pub(crate) fn enter_role(
        &mut self,
        state: State,
        next: ElectionState,
        leader_endpoint: Option<Endpoint>,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        let from = (self.role(), self.epoch());
        let to = (state.role(), next.epoch);
        assert!(
            is_legal_transition(from, to, self.restore_gap()),
            "{from:?} to {to:?}"
        );
        let (parked, transfer) = match &mut self.state {
            State::Leader(leader) => (
                leader.take_parked_fetches(),
                leader.transfer_state.take_active_transfer(),
            ),
            _ => (Vec::new(), None),
        };
        self.has_abandoned_pre_vote &= to.1 == from.1;
        self.is_isolated &= to.0 != Role::Leader;
        self.is_refused &= to.0 != Role::Leader;
        self.state = state;
        self.leader_endpoint = leader_endpoint;
        self.requests.reset();
        if matches!(self.role(), Role::Leader | Role::Follower | Role::Resigned) {
            self.unreachable_voters.clear();
        }
        self.election.set(next);
        self.emit_role_change(reason, out);
        for (token, max_bytes) in parked {
            let error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            self.refuse_fetch(token, max_bytes, error, out);
        }
        self.respond_to_transfer_request(transfer, out);
    }

    pub(crate) fn emit_role_change(&self, reason: &'static str, out: &mut Outputs) {
        out.push(Output::Become {
            role: self.role(),
            epoch: self.epoch(),
            leader_id: self.leader_id(),
            reason,
        });
    }

    pub(crate) fn report_conflict(
        &self,
        what: &'static str,
        from: Option<NodeId>,
        out: &mut Outputs,
    ) {
        out.push(Output::Conflict { what, from });
    }

    /// Advances the committed offset to `high_watermark`, if that is higher.
    ///
    /// # Panics
    /// Panics if `high_watermark` is beyond the log end.
    pub(crate) fn advance_committed_offset(&mut self, high_watermark: Offset, out: &mut Outputs) {
        let end = self.log.end();
        assert!(
            high_watermark <= end,
            "{high_watermark} committed of a log to {end}"
        );
        if Some(high_watermark) > self.committed_offset {
            self.committed_offset = Some(high_watermark);
            self.voters.on_committed(high_watermark);
            out.push(Output::Commit { high_watermark });
        }
    }

    /// Marks a voter as unreachable, so that elections do not wait for its response.
    pub(crate) fn on_voter_unreachable(&mut self, id: NodeId) {
        if self.voters().get(id).is_some() && !self.unreachable_voters.contains(&id) {
            self.unreachable_voters.push(id);
        }
    }

    /// Marks a voter as reachable again.
    pub(crate) fn on_voter_reachable(&mut self, id: NodeId) {
        self.unreachable_voters.retain(|gone| *gone != id);
    }

    pub(crate) fn election_state(&self) -> &ElectionState {
        self.election.current_state()
    }

    pub(crate) fn local_id(&self) -> NodeId {
        self.config.local.id
    }

    pub(crate) fn other_voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        let ids = self.voters().voters().iter().map(|voter| voter.key.id);
        ids.filter(|id| *id != self.local_id())
    }

    pub(crate) fn voter_endpoint(&self, id: NodeId) -> Option<Endpoint> {
        self.voter_address(id).cloned()
    }

    /// Sets whether this replica is allowed to lead. If not, it resigns on its next input and
    /// starts no elections, but still votes and follows.
    pub fn set_may_lead(&mut self, may_lead: bool) {
        self.leader_eligibility.set_may_lead(may_lead);
    }

    /// Returns whether replica `key` has told this leader that it is not allowed to lead. Such a
    /// replica is not promoted, because a quorum of them could elect no leader.
    #[must_use]
    pub fn is_ineligible_to_lead(&self, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        leader
            .replica_progress(key)
            .is_some_and(Progress::is_ineligible_to_lead)
    }

    /// Returns the live replicas that have told this leader that they are not allowed to lead.
    #[must_use]
    pub fn replicas_ineligible_to_lead(&self, now: Instant) -> Vec<ReplicaKey> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let all = leader
            .voters
            .values()
            .chain(leader.observers.iter_active(now));
        let there = all.filter(|one| one.is_live(now, self.config.fetch_timeout_ms));
        let locked = there.filter(|one| one.is_ineligible_to_lead());
        locked.map(|one| one.key).collect()
    }

    /// Returns whether this replica is allowed to lead. See [`Raft::set_may_lead`].
    #[must_use]
    pub fn may_lead(&self) -> bool {
        self.leader_eligibility.may_lead()
    }

    /// Returns whether this replica may start an election.
    pub(crate) fn may_campaign(&self) -> bool {
        self.is_voter()
            && self.shutdown == Shutdown::NotAsked
            && !self.has_storage_failed
            && self.leader_eligibility.may_lead()
            && !self.is_sole_voter_in_stale_set()
            && !self.awaits_existing_quorum()
            && !self.must_store_not_admitted_marker()
            && self.restore_gap_allows_election()
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.voters().len() == 1 && self.is_voter()
    }

    /// Returns the next epoch, or `None` if the epochs are exhausted.
    pub(crate) fn next_epoch(&self) -> Option<Epoch> {
        let next = Epoch(self.epoch().0.checked_add(1)?);
        (next < EPOCH_LIMIT).then_some(next)
    }

    /// Returns a random deadline between one and two election timeouts from now. A replica that
    /// [campaigns late](Self::campaigns_late) adds another timeout.
    pub(crate) fn random_election_deadline(&mut self, now: Instant) -> Instant {
        let timeout_ms = self.adapted_election_timeout_ms();
        let later_ms = if self.campaigns_late() { timeout_ms } else { 0 };
        now.plus_ms(timeout_ms + later_ms + self.rng.next_below(timeout_ms))
    }

    /// Returns how long a leader waits without contact from a majority before it resigns.
    pub(crate) fn check_quorum_timeout_ms(&self) -> u64 {
        if self.has_planted_bug(Mutant::NoCheckQuorum) {
            return u64::from(u32::MAX);
        }
        self.config.progress_timeout_ms
    }
}
