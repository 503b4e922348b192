//! The state of a replica, its main inputs and its accessors.
//!
//! Inputs are only dispatched here. Each role and message type has its own module, and `settle` has
//! the work that follows each input.

use crate::config::{Appended, Config, Following, NotLeader, QuorumDescription, RequestFailure};
use crate::election::failure_detector::ResponseDelayStats;
use crate::election::patience::ElectionWriteWait;
use crate::election::persistence::ElectionStateWriter;
use crate::election::save_time::VotePersistLatency;
use crate::identity::bootstrap::Bootstrap;
use crate::identity::history::LogIdentityTracker;
use crate::identity::joined::JoinCheck;
use crate::identity::rollback::RollbackGuard;
use crate::identity::stamp::{RejectedPeer, SenderMetadata};
use crate::identity::unlisted::EarlyContacts;
use crate::identity::{Introduction, VoterProcessTable};
use crate::membership::addresses::LearnedAddresses;
use crate::membership::discovery::Discovery;
use crate::membership::formats::LogFormatVersions;
use crate::membership::voters::VoterSetHistory;
use crate::message::{LeaderInfo, Request};
use crate::mutant::{Mutant, PlantedBug};
use crate::output::{ElectionSeq, Generation, Outputs, RequestId, RequestToken, Role};
use crate::replication::arrival::TransferRateMeter;
use crate::replication::fetch_size::FetchSizeLimit;
use crate::replication::log_view::LogView;
use crate::replication::snapshot::StoredSnapshot;
use crate::requests::RequestManager;
use crate::rng::Rng;
use crate::roles::candidate::Candidate;
use crate::roles::follower::Follower;
use crate::roles::leader::Leader;
use crate::roles::prospective::Prospective;
use crate::roles::resigned::Resigned;
use crate::roles::unattached::Unattached;
use crate::transfer::eligibility::LeaderEligibility;
use crate::transfer::fastest::SpeedState;
use alloc::boxed::Box;
use alloc::vec::Vec;
use quorate_types::{
    Endpoint, Epoch, EpochStart, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, VoterSet,
};

/// The lowest epoch that is rejected, which leaves room to increment an epoch within an `i32`.
/// Elections never get this far, so a peer that sends it is faulty or malicious.
pub(crate) const EPOCH_LIMIT: Epoch = Epoch(i32::MAX - 1);

/// The role of a replica, with the state specific to that role.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub(crate) enum State {
    Unattached(Unattached),
    Prospective(Prospective),
    Candidate(Candidate),
    Leader(Leader),
    Follower(Follower),
    Resigned(Resigned),
}

impl State {
    pub(crate) fn role(&self) -> Role {
        match self {
            Self::Unattached(_) => Role::Unattached,
            Self::Prospective(_) => Role::Prospective,
            Self::Candidate(_) => Role::Candidate,
            Self::Leader(_) => Role::Leader,
            Self::Follower(_) => Role::Follower,
            Self::Resigned(_) => Role::Resigned,
        }
    }
}

/// The progress of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shutdown {
    NotAsked,
    /// Shutdown was requested, but the replica is still waiting, for example for a successor.
    Waiting,
    Complete,
}

/// The Raft state machine of one replica.
///
/// Each input method takes an event and the current time, updates the state, and pushes the actions
/// that the caller must perform in order. Nothing is considered durable until the caller reports
/// it.
#[derive(Debug)]
pub struct Raft {
    pub(crate) config: Config,
    pub(crate) rng: Rng,
    pub(crate) log: LogView,
    /// The snapshots on disk, oldest first.
    pub(crate) snapshots: Vec<StoredSnapshot>,
    /// The minimum end offset of a snapshot that a peer has requested to replace its damaged one.
    pub(crate) requested_snapshot_end: Option<Offset>,
    pub(crate) voters: VoterSetHistory,
    pub(crate) state: State,
    /// The epoch, leader and vote, and the responses that wait for them to be persisted.
    pub(crate) election: ElectionStateWriter,
    /// The leader's address. It is kept during a pre-vote, because the replica may resume
    /// following.
    pub(crate) leader_endpoint: Option<Endpoint>,
    /// The largest high watermark seen since startup, under any leader. The log is never truncated
    /// below it.
    pub(crate) committed_offset: Option<Offset>,
    pub(crate) requests: RequestManager,
    /// The voters presumed down, because they refused a connection or went silent as leader. A
    /// voter is removed when it responds. The list is cleared when this replica becomes leader or
    /// follower, or resigns.
    pub(crate) unreachable_voters: Vec<NodeId>,
    /// The voter addresses that differ from those in the voter set.
    pub(crate) learned_addresses: LearnedAddresses,
    pub(crate) discovery: Discovery,
    /// The last time at which this replica's log reached the leader's high watermark.
    pub(crate) caught_up_at: Option<Instant>,
    /// See [`Raft::set_has_readers`].
    pub(crate) has_readers: bool,
    /// The only nodes that a reassignment may promote, or `None` if it may promote any.
    pub(crate) promotable_nodes: Option<Vec<NodeId>>,
    /// A voter that does not support pre-votes, if any. While there is one, this replica waits for
    /// the full fetch timeout before an election, even if the leader appears dead.
    pub(crate) voter_without_pre_vote: Option<NodeId>,
    /// Whether this replica abandoned a pre-vote in this epoch because the leader is alive, and has
    /// had no successful Fetch since.
    pub(crate) has_abandoned_pre_vote: bool,
    /// Whether this replica failed to reach a majority, as leader or in a pre-vote, and has not
    /// found a leader since.
    pub(crate) is_isolated: bool,
    /// Whether this replica and its last leader refuse each other (see `standing`).
    pub(crate) is_refused: bool,
    pub(crate) join_check: JoinCheck,
    /// The transfer rate measurement for the Fetch response being received.
    pub(crate) fetch_receive_rate: TransferRateMeter,
    pub(crate) fetch_size_limit: FetchSizeLimit,
    /// The time until which this replica keeps leading on links below the minimum rate, because a
    /// resignation has not found a better leader.
    pub(crate) thin_links_accepted_until: Instant,
    /// The leader's recent response delays, or `None` if fast failure detection is disabled.
    pub(crate) leader_response_delays: Option<ResponseDelayStats>,
    /// The estimated time to persist a vote.
    pub(crate) vote_persist_latency: VotePersistLatency,
    pub(crate) election_write_wait: ElectionWriteWait,
    /// Elections lost since a leader was last known.
    pub(crate) lost_elections: u32,
    pub(crate) shutdown: Shutdown,
    /// Whether a flush has failed. If so, the replica no longer acknowledges, appends or starts
    /// elections.
    pub(crate) has_storage_failed: bool,
    pub(crate) leader_eligibility: LeaderEligibility,
    /// The measured speed of the voters, or `None` if the driver sends no probes.
    pub(crate) speed: Option<Box<SpeedState>>,
    pub(crate) bootstrap: Bootstrap,
    /// The record of which process acts as each voter.
    pub(crate) voter_process_table: VoterProcessTable,
    pub(crate) log_identity: LogIdentityTracker,
    pub(crate) log_versions: LogFormatVersions,
    /// The processes rejected because they belong to another quorum, run too old a release, or lead
    /// without having all committed records.
    pub(crate) rejected_peers: Vec<RejectedPeer>,
    /// The checks against a rollback of all voters.
    pub(crate) rollback_guard: RollbackGuard,
    /// What this node has learned from its peers before it had a history id.
    pub(crate) early_contacts: EarlyContacts,
    /// The evidence that this process runs on a copy of a directory, and must stop.
    pub(crate) clone_evidence: Option<&'static str>,
    /// The other directory that a leader was calling when it last reached this process instead.
    pub(crate) called_as: Option<ReplicaKey>,
    /// The replica that the last probe has found at the address of the voter with this node's id.
    pub(crate) responding_predecessor: Option<ReplicaKey>,
    /// The time at which this process first fetched from a leader.
    pub(crate) first_fetched_at: Option<Instant>,
    /// The bug that a test has planted. It has no size in production builds.
    pub(crate) planted_bug: PlantedBug,
    /// The flushed offset before the last truncation, for [`Mutant::StaleFlushed`].
    #[cfg(feature = "mutants")]
    pub(crate) flushed_before_truncation: Offset,
}

impl Raft {
    pub(crate) fn dispatch_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &Request,
        sender: Option<&Introduction>,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        match request {
            Request::Vote(request) => {
                let sender_start = sender.map_or(0, |sender| sender.start);
                self.on_vote_request(now, token, request, sender_start, stamp, out);
            }
            Request::BeginQuorumEpoch(request) => {
                self.on_begin_quorum_epoch(now, token, request, stamp, out)
            }
            Request::EndQuorumEpoch(request) => self.on_end_quorum_epoch(now, token, request, out),
            Request::Fetch(request) => self.on_fetch(now, token, request, stamp, out),
            Request::FetchSnapshot(request) => self.on_fetch_snapshot(now, token, request, out),
        }
        self.run_after_input(now, out);
    }

    /// Drops a pending incoming request because its connection has closed.
    pub fn forget_request(&mut self, token: RequestToken) {
        self.election.drop_response(token);
        if let State::Leader(leader) = &mut self.state
            && let Some(voter) = leader.drop_parked_fetch(token)
        {
            self.on_voter_disconnected(voter);
        }
    }

    /// Reports that an outgoing request failed. The report is ignored unless request `id` to `from`
    /// is outstanding.
    pub fn on_request_failed(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        failure: RequestFailure,
        out: &mut Outputs,
    ) {
        self.dispatch_failure(now, from, id, failure, out);
        self.run_after_input(now, out);
    }

    /// Reports that the log is durable up to `end_offset` (exclusive). The report is ignored if
    /// `generation` predates a truncation.
    ///
    /// # Panics
    /// Panics if `end_offset` is beyond the log end.
    pub fn on_flushed(
        &mut self,
        now: Instant,
        generation: Generation,
        end_offset: Offset,
        out: &mut Outputs,
    ) {
        if self.has_storage_failed {
            return;
        }
        if self.log.on_flushed(generation, end_offset) {
            self.maybe_advance_high_watermark(now, out);
            self.on_write_group_flushed(now, end_offset, out);
        }
        self.run_after_input(now, out);
    }

    /// Reports that election state write `seq` and all earlier ones are durable.
    ///
    /// # Panics
    /// Panics if the write was never requested.
    pub fn on_election_persisted(&mut self, now: Instant, seq: ElectionSeq, out: &mut Outputs) {
        self.election.on_persisted(seq);
        self.vote_persist_latency.on_write_completed(now, seq);
        self.end_election_write_wait(now);
        self.run_after_input(now, out);
    }

    /// Fires the timers that have expired.
    pub fn on_tick(&mut self, now: Instant, out: &mut Outputs) {
        self.run_after_input(now, out);
    }

    /// Returns the latest time at which [`Raft::on_tick`] must be called. Any input may change it.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.earliest_deadline(self.discovery.next_check_at)
    }

    /// Works like [`Raft::next_deadline`], but ignores the periodic check whether to probe
    /// addresses.
    #[must_use]
    pub fn next_protocol_deadline(&self) -> Option<Instant> {
        self.earliest_deadline(None)
    }

    #[inline(always)]
    fn earliest_deadline(&self, discovery: Option<Instant>) -> Option<Instant> {
        // This runs several times for each commit, so it skips the timers of the other roles.
        let common = Instant::earliest([self.requests.next_deadline(), discovery]);
        let others = match &self.state {
            State::Follower(follower) => {
                let others = Instant::earliest([
                    common,
                    self.session_deadline(),
                    self.silence_deadline(),
                    self.keep_alive_deadline(),
                ]);
                // The election timer takes many checks, and is rarely the first to expire.
                if others.is_some_and(|first| first <= follower.next_deadline()) {
                    return others;
                }
                others
            }
            State::Resigned(_) => Instant::earliest([common, self.head_start_deadline()]),
            State::Leader(leader) if leader.observer_share.has_deferred() => Some(Instant(0)),
            _ => common,
        };
        Instant::earliest([others, self.role_deadline()])
    }

    /// Assigns offsets at the end of the leader's log to a batch of `record_count` records. The
    /// batch is not yet durable or replicated.
    ///
    /// # Errors
    /// Fails if this replica is not a leader that is ready for appends, for example because its
    /// election is not durable yet or its disk has failed.
    ///
    /// # Panics
    /// Panics if `record_count` is 0.
    pub fn append(&mut self, now: Instant, record_count: u32) -> Result<Appended, NotLeader> {
        let appended = self.append_records(record_count)?;
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.on_append(now, appended.base_offset);
        }
        Ok(appended)
    }

    /// Responds to [parked Fetches](crate#parked-fetch) that have new data, and sends pending
    /// leadership confirmation requests. Call this once per event loop iteration, after all inputs.
    /// If many observers wait, it answers only some of them, and [`Self::next_deadline`] is then in
    /// the past.
    pub fn finish_turn(&mut self, now: Instant, out: &mut Outputs) {
        self.renew_observer_share();
        self.continue_turn(now, out);
    }

    /// Repeats [`Self::finish_turn`] within one iteration, after its outputs were executed.
    pub fn continue_turn(&mut self, now: Instant, out: &mut Outputs) {
        self.respond_to_ready_fetches(now, out);
        self.request_leadership_confirmation(now, out);
    }

    /// Reports that a flush failed. The replica stops acknowledging and appending, and a leader
    /// resigns.
    pub fn on_storage_failed(&mut self, now: Instant, out: &mut Outputs) {
        self.has_storage_failed = true;
        if let State::Leader(_) = self.state {
            self.resign(now, "the disk failed", out);
        }
        self.run_after_input(now, out);
    }

    /// Starts a graceful shutdown, which ends with
    /// [`ShutdownComplete`](crate::Output::ShutdownComplete).
    ///
    /// A leader resigns and waits for a successor. That wait is unbounded, so the caller must apply
    /// a timeout. The replica starts no further elections.
    pub fn shutdown(&mut self, now: Instant, out: &mut Outputs) {
        if self.shutdown == Shutdown::NotAsked {
            self.shutdown = Shutdown::Waiting;
        }
        match self.state {
            State::Leader(_) => self.resign(now, "shutting down", out),
            State::Candidate(_) => self.withdraw_candidacy(),
            _ => {}
        }
        self.run_after_input(now, out);
    }

    /// Returns the replica's current role.
    #[must_use]
    pub fn role(&self) -> Role {
        self.state.role()
    }

    /// Returns the latest epoch that this replica has seen.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.election_state().epoch
    }

    /// Returns the leader of the current epoch, if known. A resigned leader still returns its own
    /// id.
    #[must_use]
    pub fn leader_id(&self) -> Option<NodeId> {
        self.election_state().leader_id
    }

    /// Returns whether this voter cannot reach a majority. The others may have elected a leader
    /// without its knowledge.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.is_isolated
    }

    /// Returns the current epoch, and the leader's id and endpoint if known.
    #[must_use]
    pub fn leader_info(&self) -> LeaderInfo {
        let endpoint = match self.state {
            State::Leader(_) | State::Resigned(_) => Some(self.own_address().clone()),
            _ => self.leader_endpoint.clone(),
        };
        let leader_id = self.leader_id();
        LeaderInfo {
            epoch: self.epoch(),
            leader_id,
            endpoint: endpoint.filter(|_| leader_id.is_some()),
        }
    }

    /// Returns the highest offset known to be committed, which a new leader keeps from before its
    /// election.
    #[must_use]
    pub fn committed_offset(&self) -> Option<Offset> {
        self.committed_offset
    }

    /// Returns the offset below which all records are known to be committed.
    ///
    /// Returns `None` until a leader has reported it or, on a leader, until a record of its own
    /// epoch is committed.
    #[must_use]
    pub fn high_watermark(&self) -> Option<Offset> {
        match &self.state {
            State::Leader(leader) => leader.high_watermark,
            _ => self.committed_offset,
        }
    }

    /// Returns the first offset in the log.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        self.log.start()
    }

    /// Returns the offset after the last appended record.
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        self.log.end()
    }

    /// Returns the offset after the last durable record.
    #[must_use]
    pub fn flushed_offset(&self) -> Offset {
        self.log.flushed_offset()
    }

    /// Returns the epoch of the last record, or 0 if there has never been one.
    #[must_use]
    pub fn last_epoch(&self) -> Epoch {
        self.log.last_epoch()
    }

    /// Returns how many times the log was truncated or replaced since startup.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.log.generation()
    }

    /// Returns the start offset of each epoch in the log, ascending.
    #[must_use]
    pub fn epochs(&self) -> &[EpochStart] {
        self.log.epochs()
    }

    /// Returns whether this replica is a voter.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        if self.has_planted_bug(Mutant::VotersCountLate) {
            self.voters().contains(self.config.local)
        } else {
            self.voters.is_local_voter()
        }
    }

    /// Returns the node id of this replica.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.local_id()
    }

    /// Returns the current voter set: the newest one in the log, or else the configured one.
    #[must_use]
    pub fn voters(&self) -> &VoterSet {
        if self.has_planted_bug(Mutant::VotersCountLate) {
            return self.voters.committed_voters(self.committed_offset);
        }
        self.voters.current()
    }

    /// Returns the largest epoch in the log that is not above `epoch`, and its end offset.
    #[must_use]
    pub fn end_offset_for_epoch(&self, epoch: Epoch) -> OffsetAndEpoch {
        self.log.end_offset_for_epoch(epoch)
    }

    /// Returns the time in ms since this follower last had all committed records, or `None` if it
    /// has not caught up since startup.
    #[must_use]
    pub fn behind_ms(&self, now: Instant) -> Option<u64> {
        self.caught_up_at.map(|at| now.ms_since(at))
    }

    /// Returns the status of the quorum, or `None` unless this replica is an established leader.
    #[must_use]
    pub fn describe(&self, now: Instant) -> Option<QuorumDescription> {
        self.describe_quorum(now)
    }

    /// Returns the end offset that voter `id` has acknowledged to this leader.
    #[must_use]
    pub fn acknowledged_by(&self, id: NodeId) -> Option<Offset> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        leader.voters.get(&id)?.flushed_end_offset
    }

    /// Returns whether this replica is the leader and holds a lease from a majority.
    ///
    /// This alone does not make a read linearizable, because followers that consider the leader
    /// dead can elect another one before the lease expires.
    #[must_use]
    pub fn leads_for_sure(&self, now: Instant) -> bool {
        self.has_lease(now)
    }

    /// Returns the replication status of this follower, or `None` in any other role.
    #[must_use]
    pub fn following(&self) -> Option<Following> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        Some(Following {
            leader_high_watermark: follower.leader_high_watermark,
            has_fetched: follower.has_fetched,
            fetch_deadline: follower.fetch_deadline,
            lag: follower.lag,
            is_pipelining: follower.pipeline_session.is_some(),
        })
    }

    /// Returns the node that this replica voted for in the current epoch, if any.
    #[must_use]
    pub fn voted(&self) -> Option<NodeId> {
        self.election_state().voted.map(|key| key.id)
    }

    /// Checks the invariants that must hold between any two calls. Takes time linear in the number
    /// of epochs in the log.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn check_invariants(&self) {
        self.assert_invariants();
    }
}
