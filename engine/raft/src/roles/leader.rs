//! The Leader role: the replica assigns offsets to appends, serves Fetches and advances the high
//! watermark. The log writer in `storage` makes the appends durable.
//!
//! Only flushed offsets count towards a commit, including the leader's own, and the high watermark
//! advances only once it covers a record of the leader's epoch. Records are served as soon as they
//! are appended, so that the leader and its followers flush in parallel.
//!
//! A Fetch with nothing to return is *parked* until there are new records, the high watermark
//! advances, or its wait time expires. A leader that gets no Fetches from a majority for the
//! progress timeout resigns (check-quorum).

use crate::config::{Appended, NotLeader};
use crate::identity::gap::RestoreGapState;
use crate::identity::stamp::SenderMetadata;
use crate::membership::change_check::LivenessCheck;
use crate::message::{FetchRequest, FetchResponse, Lag};
use crate::mutant::Mutant;
use crate::node_map::NodeMap;
use crate::output::{Output, Outputs, RequestId, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::confirm::ConfirmationRounds;
use crate::replication::keep_alive::is_keep_alive;
use crate::replication::log_view::FetchPositionValidity;
use crate::replication::observer_share::ObserverShare;
use crate::replication::pipeline::LeaderSession;
use crate::replication::progress::{Observers, Progress};
use crate::replication::quorum::majority_offset;
use crate::transfer::LeaderTransferState;
use alloc::vec::Vec;
use quorate_types::{
    ElectionState, Epoch, ErrorCode, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey,
};

/// The number of [parked Fetches](crate#parked-fetch) at which observers' standalone Fetches are
/// answered immediately. The limit is global, because anonymous observers cannot be told apart.
const PARKED_FETCHES_MAX: usize = 16_384;

/// The longest delay of a new high watermark for a replica that serves readers. A client that
/// appends again at once still finds that replica's Fetch waiting.
const LINGER_FOR_READERS_MS: u64 = 1;

/// A Fetch request that is held until there are new records or a new high watermark.
#[derive(Clone, Debug)]
struct ParkedFetch {
    token: RequestToken,
    request: FetchRequest,
    /// Whether the Fetch counts towards the share of observers, because it comes from one.
    awaits_turn: bool,
    /// The time for which the response may be delayed if it has only a new high watermark.
    linger_ms: u64,
    deadline: Instant,
    /// The leader's high watermark when the Fetch was [parked](crate#parked-fetch). A higher one
    /// triggers a response.
    high_watermark: Option<Offset>,
}

/// The state specific to the Leader role.
#[derive(Clone, Debug)]
pub(crate) struct Leader {
    /// The log end offset when this epoch began. The high watermark must be above it (KIP-595,
    /// Fetch, step 3).
    pub(crate) epoch_start_offset: Offset,
    /// Whether the LeaderChange record has been appended. Until then, no records are accepted or
    /// served.
    pub(crate) has_appended_leader_change: bool,
    /// Voters that granted their vote, for the LeaderChange record.
    granting_voters: Vec<NodeId>,
    /// The high watermark, or `None` until a record of this epoch is committed. It is always above
    /// `epoch_start_offset`.
    pub(crate) high_watermark: Option<Offset>,
    /// The replication progress of the other voters.
    pub(crate) voters: NodeMap<Progress>,
    pub(crate) observers: Observers,
    /// A duplicate process that uses this leader's node id or an observer's directory. It is
    /// tracked only so that operators can see it.
    pub(crate) duplicate_replica: Option<Progress>,
    /// Whether any voter has reported a full disk in this epoch.
    pub(crate) has_seen_full_disk_voter: bool,
    pub(crate) confirmation_rounds: ConfirmationRounds,
    /// The voter changes that are waiting for a liveness check.
    pub(crate) voter_change_liveness_checks: Vec<LivenessCheck>,
    /// The time at which the leader resigns unless a majority fetches. `None` for a sole voter.
    pub(crate) check_quorum_deadline: Option<Instant>,
    /// The voters that have fetched since the check-quorum timer was last restarted.
    pub(crate) recently_fetched_voters: Vec<NodeId>,
    /// The next time to send BeginQuorumEpoch to voters that are not fetching. `None` for a sole
    /// voter.
    pub(crate) begin_quorum_epoch_deadline: Option<Instant>,
    pub(crate) transfer_state: LeaderTransferState,
    /// The first and the latest time at which a non-voter was seen in a newer epoch. The period
    /// restarts after a gap of two fetch timeouts.
    pub(crate) newer_epoch_seen_period: Option<(Instant, Instant)>,
    /// The Fetches that are waiting for new data, in arrival order. See [`PARKED_FETCHES_MAX`] for
    /// the limit.
    parked_fetches: Vec<ParkedFetch>,
    pub(crate) observer_share: ObserverShare,
    /// The earliest time at which records delayed by pipeline pacing must be sent.
    paced_send_deadline: Option<Instant>,
    pub(crate) leading_since: Instant,
    /// Whether observers receive uncommitted records.
    ///
    /// This is off when the voters can change. A voter that learned of its removal before the
    /// commit would stop taking part in elections, which could leave the quorum without a majority.
    pub(crate) sends_uncommitted_to_observers: bool,
    /// See [`Raft::set_withholding_records`].
    is_withholding_records: bool,
}

impl Leader {
    /// Returns the offset up to which `replica` may fetch records.
    fn fetchable_end_offset(&self, replica: ReplicaKey, log_end: Offset) -> Offset {
        let is_voter = || {
            let voter = self.voters.get(&replica.id);
            voter.is_some_and(|voter| voter.key == replica)
        };
        if self.sends_uncommitted_to_observers || is_voter() {
            log_end
        } else {
            self.high_watermark.unwrap_or_default()
        }
    }

    /// Returns whether records are available to `replica` at `offset`.
    fn has_records_for_replica(
        &self,
        log_end: Offset,
        replica: ReplicaKey,
        offset: Offset,
    ) -> bool {
        let is_held = self.is_withholding_records && Some(offset) >= self.high_watermark;
        self.has_appended_leader_change
            && !is_held
            && self.fetchable_end_offset(replica, log_end) > offset
    }

    /// Returns whether the leader's high watermark is above `known`.
    fn has_newer_high_watermark(&self, known: Option<Offset>) -> bool {
        self.has_appended_leader_change && self.high_watermark > known
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        // Deferred observers wait for the next iteration, whatever their deadlines.
        let has_deferred = self.observer_share.has_deferred();
        let parked = self
            .parked_fetches
            .iter()
            .filter(|parked| !(has_deferred && parked.awaits_turn))
            .map(|parked| parked.deadline)
            .min();
        let [trouble, transfer, review] = self.transfer_state.deadlines();
        Instant::earliest([
            self.check_quorum_deadline,
            self.begin_quorum_epoch_deadline,
            trouble,
            transfer,
            review,
            self.paced_send_deadline,
            parked,
        ])
    }

    /// Returns the offset at which the response to a Fetch starts. Returns `None` if its pipelining
    /// session has ended, or the session's previous response is still being built.
    fn response_start_offset(&mut self, request: &FetchRequest) -> Option<Offset> {
        match request.session {
            None => Some(request.fetch_offset),
            Some(_) => self.pipeline_session_mut(request)?.next_offset(),
        }
    }

    /// Returns the pipelining session of a Fetch, if it is still active.
    fn pipeline_session_mut(&mut self, request: &FetchRequest) -> Option<&mut LeaderSession> {
        let session = request.session?;
        let serving = self
            .replica_progress_mut(request.replica)?
            .pipeline_session
            .as_mut();
        serving.filter(|serving| serving.has_same_id(session))
    }

    /// Returns whether pacing allows sending new records to a [parked Fetch](crate#parked-fetch)
    /// now. If not, sets a timer for when it does.
    fn pacing_allows_send(&mut self, now: Instant, request: &FetchRequest) -> bool {
        let progress = self.replica_progress_mut(request.replica);
        let acknowledged = progress.and_then(|progress| progress.flushed_end_offset);
        let session = self.pipeline_session_mut(request);
        let due_at = session.map(|session| session.next_records_send_at(acknowledged));
        let later = due_at.filter(|due_at| *due_at > now);
        self.paced_send_deadline = Instant::earliest([self.paced_send_deadline, later]);
        later.is_none()
    }

    /// Shortens the wait of the Fetches that the leader is holding, so that they are answered after
    /// their linger time, if the high watermark has advanced. In a pipelining session, only the
    /// oldest Fetch is affected.
    fn shorten_parked_fetch_waits(&mut self, now: Instant) {
        let high_watermark = self.high_watermark;
        let mut all = core::mem::take(&mut self.parked_fetches);
        for parked in &mut all {
            let progress = parked
                .request
                .session
                .and_then(|_| self.replica_progress_mut(parked.request.replica));
            let session = progress.and_then(|progress| progress.pipeline_session.as_mut());
            let known = session.map_or(&mut parked.high_watermark, |session| {
                &mut session.sent_high_watermark
            });
            if high_watermark > *known {
                *known = high_watermark;
                parked.deadline = parked.deadline.min(now.plus_ms(parked.linger_ms));
            }
        }
        self.parked_fetches = all;
    }

    /// Returns the mutable replication progress of a voter or observer.
    pub(crate) fn replica_progress_mut(&mut self, replica: ReplicaKey) -> Option<&mut Progress> {
        match self.voters.get_mut(&replica.id) {
            Some(voter) if voter.key == replica => Some(voter),
            _ => self.observers.get_mut(replica),
        }
    }

    /// Drops a [parked Fetch](crate#parked-fetch) whose connection has closed. If that was a
    /// voter's current connection, the voter has probably died, and its id is returned.
    pub(crate) fn drop_parked_fetch(&mut self, token: RequestToken) -> Option<NodeId> {
        let is_it = |parked: &ParkedFetch| parked.token == token;
        let index = self.parked_fetches.iter().position(is_it)?;
        let request = self.parked_fetches.remove(index).request;
        let voter = self.voters.get_mut(&request.replica.id)?;
        voter.is_disconnected |= voter.uses_connection(request.connection);
        let is_latest = voter.key == request.replica && voter.uses_connection(request.connection);
        is_latest.then_some(request.replica.id)
    }

    /// Removes all [parked Fetches](crate#parked-fetch) when the leadership ends, and returns their
    /// tokens and size limits.
    pub(crate) fn take_parked_fetches(&mut self) -> Vec<(RequestToken, i32)> {
        let parked = self.parked_fetches.drain(..);
        parked
            .map(|parked| (parked.token, parked.request.max_bytes))
            .collect()
    }
}

impl Raft {
    /// Becomes the leader of the current epoch. The LeaderChange record and the announcements wait
    /// until the election state is durable.
    pub(crate) fn become_leader(
        &mut self,
        now: Instant,
        granting_voters: Vec<NodeId>,
        out: &mut Outputs,
    ) {
        let others = self.voters().voters().iter().map(|voter| voter.key);
        let others = others.filter(|key| key.id != self.local_id());
        let voters: NodeMap<_> = others.map(|key| (key.id, Progress::new(key))).collect();
        let has_peers = !voters.is_empty();
        let check_quorum_deadline = now.plus_ms(self.check_quorum_timeout_ms());
        let transfer_state = self.new_transfer_state(now, has_peers);
        let leader = Leader {
            epoch_start_offset: self.log.end(),
            has_appended_leader_change: false,
            granting_voters,
            high_watermark: None,
            voters,
            observers: Observers::default(),
            duplicate_replica: None,
            has_seen_full_disk_voter: false,
            confirmation_rounds: ConfirmationRounds::default(),
            voter_change_liveness_checks: Vec::new(),
            check_quorum_deadline: has_peers.then_some(check_quorum_deadline),
            recently_fetched_voters: Vec::new(),
            begin_quorum_epoch_deadline: has_peers.then_some(now),
            transfer_state,
            newer_epoch_seen_period: None,
            parked_fetches: Vec::new(),
            observer_share: ObserverShare::default(),
            paced_send_deadline: None,
            leading_since: now,
            is_withholding_records: false,
            sends_uncommitted_to_observers: !self.has_voters_in_log()
                || self.has_planted_bug(Mutant::RemovalToldEarly),
        };
        self.lost_elections = 0;
        self.record_leadership_start(now);
        self.check_transfer_outcome(now, None);
        let next = ElectionState {
            epoch: self.epoch(),
            leader_id: Some(self.local_id()),
            voted: None,
        };
        let reason = "a majority voted for this replica";
        self.enter_role(State::Leader(leader), next, None, reason, out);
    }

    /// Appends the LeaderChange record once the leadership is durable
    /// (KIP-595, "LeaderChangeMessage"). The first leader of a quorum also writes its voters.
    pub(crate) fn maybe_append_leader_change(&mut self, now: Instant, out: &mut Outputs) {
        let epoch = self.epoch();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if leader.has_appended_leader_change || !self.election.is_durable() {
            return;
        }
        leader.has_appended_leader_change = true;
        let voters = self.voters.current().voters().iter();
        let voters = voters.map(|voter| voter.key.id).collect();
        assert_eq!(
            self.log.end(),
            leader.epoch_start_offset,
            "appended before the epoch began"
        );
        let granting = core::mem::take(&mut leader.granting_voters);
        let base_offset = self
            .log
            .extend_to_offset(Offset(leader.epoch_start_offset.0 + 1), epoch);
        out.push(Output::AppendLeaderChange {
            base_offset,
            epoch,
            voters,
            granting,
        });
        if self.restore_gap() == RestoreGapState::Settled {
            self.maybe_append_initial_voters(now, out);
            self.maybe_write_bootstrap_voters(now, out);
        }
    }

    /// Assigns offsets to a client batch, if this leader accepts appends. See [`Raft::append`].
    pub(crate) fn append_records(&mut self, record_count: u32) -> Result<Appended, NotLeader> {
        assert!(record_count > 0, "append of nothing");
        let epoch = self.epoch();
        match &self.state {
            State::Leader(leader)
                if leader.has_appended_leader_change
                    && !leader.is_transferring_leadership()
                    && !self.has_storage_failed
                    && self.restore_gap() == RestoreGapState::Settled =>
            {
                let end = Offset(self.log.end().0 + i64::from(record_count));
                let base_offset = self.log.extend_to_offset(end, epoch);
                Ok(Appended { base_offset, epoch })
            }
            _ => Err(NotLeader {
                leader: self.leader_info(),
            }),
        }
    }

    /// Sets whether a leader withholds uncommitted records from the replicas that have reached the
    /// high watermark. The driver uses this to send several appends in one Fetch response.
    ///
    /// Their Fetches stay parked as if the log had not grown. Once withholding is switched off, the
    /// next [`Raft::finish_turn`] answers them.
    pub fn set_withholding_records(&mut self, should_withhold: bool) {
        if let State::Leader(leader) = &mut self.state {
            leader.is_withholding_records = should_withhold;
        }
    }

    /// Handles a Fetch request. The checks run in the same order as in Kafka
    /// (`KafkaRaftClient.handleFetchRequest`).
    pub(crate) fn on_fetch(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &FetchRequest,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        if request.current_leader_epoch < self.epoch()
            && self.has_planted_bug(Mutant::DeposedFetchCounts)
        {
            self.record_fetch_acknowledgement(now, request, stamp, out);
        }
        if request.current_leader_epoch > self.epoch() {
            self.on_non_voter_with_newer_epoch(now, request.current_leader_epoch, out);
        }
        self.note_duplicate_leader_id(now, request.replica);
        if let Some(error) = self.validate_fetch_request(request) {
            self.refuse_fetch(token, request.max_bytes, error, out);
            return;
        }
        if self.is_stale_pipelined_fetch(request) {
            let response = self.fetch_response(ErrorCode::NONE, None, None);
            self.respond_to_fetch(token, request, response, out);
            return;
        }
        let position = OffsetAndEpoch::new(request.fetch_offset, request.last_fetched_epoch);
        let Some(validity) = self.compare_fetched_log(position, stamp) else {
            let error = ErrorCode::REQUEST_TIMED_OUT;
            return self.refuse_fetch(token, request.max_bytes, error, out);
        };
        match validity {
            _ if is_keep_alive(request, stamp) => {
                if validity == FetchPositionValidity::Valid {
                    self.record_fetch_acknowledgement(now, request, stamp, out);
                } else {
                    self.on_contact_without_acknowledgement(
                        now,
                        request.replica,
                        request.connection,
                    );
                }
                let response = self.fetch_response(ErrorCode::NONE, None, None);
                self.respond_to_fetch(token, request, response, out);
            }
            FetchPositionValidity::NeedsSnapshot(Some(id)) => {
                self.end_leader_session(request.replica);
                let response = self.snapshot_response(id);
                self.respond_to_fetch(token, request, response, out);
            }
            FetchPositionValidity::NeedsSnapshot(None) => {
                let error = ErrorCode::OFFSET_OUT_OF_RANGE;
                self.refuse_fetch(token, request.max_bytes, error, out);
            }
            FetchPositionValidity::Diverging(end) => {
                self.end_leader_session(request.replica);
                let response = self.fetch_response(ErrorCode::NONE, Some(end), None);
                self.respond_to_fetch(token, request, response, out);
            }
            FetchPositionValidity::Valid => {
                self.record_fetch_acknowledgement(now, request, stamp, out);
                let mut linger_ms = self.config.fetch_hw_linger_ms;
                if stamp.is_some_and(|stamp| stamp.has_readers) {
                    linger_ms = linger_ms.min(LINGER_FOR_READERS_MS);
                }
                self.respond_to_or_park_fetch(now, token, request, linger_ms, out);
            }
        }
    }

    pub(crate) fn validate_fetch_request(&self, request: &FetchRequest) -> Option<ErrorCode> {
        let epoch = request.current_leader_epoch;
        let in_range = request.fetch_offset >= Offset(0)
            && request.last_fetched_epoch >= Epoch(0)
            && request.last_fetched_epoch <= epoch
            && request.max_wait_ms >= 0;
        if !in_range {
            Some(ErrorCode::INVALID_REQUEST)
        } else if epoch < self.epoch() {
            Some(ErrorCode::FENCED_LEADER_EPOCH)
        } else if epoch > self.epoch() {
            Some(ErrorCode::UNKNOWN_LEADER_EPOCH)
        } else if !matches!(self.state, State::Leader(_)) {
            Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        } else {
            None
        }
    }

    pub(crate) fn refuse_fetch(
        &mut self,
        token: RequestToken,
        max_bytes: i32,
        error: ErrorCode,
        out: &mut Outputs,
    ) {
        let output = Output::RespondFetch {
            token,
            response: self.fetch_response(error, None, None),
            max_bytes,
            records_end: Offset(0),
            tell_end: None,
        };
        self.election.respond_when_durable(token, output, out);
    }

    fn respond_to_fetch(
        &mut self,
        token: RequestToken,
        request: &FetchRequest,
        response: FetchResponse,
        out: &mut Outputs,
    ) {
        let has_records = response.records_from.is_some();
        // If the response were queued, its records could be truncated before it is sent.
        assert!(!has_records || self.election.is_durable());
        let is_in_session = response.next_offset.is_some();
        let log_end = self.log.end();
        let records_end = match &self.state {
            State::Leader(leader) => leader.fetchable_end_offset(request.replica, log_end),
            _ => log_end,
        };
        let output = Output::RespondFetch {
            token,
            response,
            max_bytes: request.max_bytes,
            records_end,
            tell_end: (has_records && is_in_session).then_some(request.replica),
        };
        self.election.respond_when_durable(token, output, out);
    }

    pub(crate) fn fetch_response(
        &self,
        error: ErrorCode,
        diverging: Option<OffsetAndEpoch>,
        records_from: Option<Offset>,
    ) -> FetchResponse {
        let high_watermark = match &self.state {
            State::Leader(leader) if error.is_none() => leader.high_watermark,
            _ => None,
        };
        FetchResponse {
            error,
            leader: self.leader_info(),
            high_watermark,
            log_start_offset: self.log.start(),
            diverging,
            records_from,
            cleanup: None,
            lag: None,
            next_offset: None,
            snapshot: None,
        }
    }

    /// Counts a Fetch as an acknowledgement of all records below its offset, and as contact for
    /// check-quorum. Its position must have been validated against this log.
    fn record_fetch_acknowledgement(
        &mut self,
        now: Instant,
        request: &FetchRequest,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let (log_end, local_id) = (self.log.end(), self.local_id());
        let hears_old_key = self.has_planted_bug(Mutant::OldKeyHeard);
        let is_voter = self.voters().contains(request.replica)
            || hears_old_key && self.voters().get(request.replica.id).is_some();
        let keeps_sent = self.has_planted_bug(Mutant::SentOffsetKept);
        let severity = self.disk_trouble().severity();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if request.replica.id == local_id || request.replica.id < 0 {
            return;
        }
        // A new leader serves observers nothing yet, which must not make an empty one caught up.
        // The first leader's own log is empty too, until its election is durable.
        let visible_end = if leader.high_watermark.is_some() {
            leader.fetchable_end_offset(request.replica, log_end)
        } else {
            log_end.max(Offset(1))
        };
        let opens = request.session.is_some_and(|session| session.is_first());
        let may_open = opens && (is_voter || leader.observers.may_pipeline(now));
        let progress = if is_voter {
            leader.voters.get_mut(&request.replica.id)
        } else {
            leader.observers.get_or_insert(now, request.replica)
        };
        if let Some(progress) = progress {
            progress.key = request.replica;
            progress.sender_metadata = stamp.copied();
            let before = if keeps_sent {
                progress.pipeline_session
            } else {
                None
            };
            progress.record_fetch_status(now, request, may_open);
            if let (Some(before), Some(session)) = (before, &mut progress.pipeline_session) {
                session.inherit_send_position(before);
            }
            progress.on_fetch(now, request.fetch_offset, visible_end);
        }
        if is_voter {
            leader.has_seen_full_disk_voter |= request.trouble.is_full;
            leader.advance_transfer(now, request.replica.id, request.fetch_offset, severity);
            self.on_voter_contact(now, request.replica.id);
            self.maybe_advance_high_watermark(now, out);
        }
    }

    /// Records contact with a voter, and restarts the check-quorum timer once a majority, including
    /// the leader, has made contact (KAFKA-15489; Kafka
    /// `LeaderState.updateCheckQuorumForFollowingVoter`).
    pub(crate) fn on_voter_contact(&mut self, now: Instant, voter: NodeId) {
        let others_needed = self.voters().majority() - 1;
        let restarted = now.plus_ms(self.check_quorum_timeout_ms());
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        // If this process was paused, voters that fetched before the pause may now follow another
        // leader.
        if leader.check_quorum_deadline.is_some_and(|due| due <= now) {
            leader.recently_fetched_voters.clear();
        }
        if !leader.recently_fetched_voters.contains(&voter) {
            leader.recently_fetched_voters.push(voter);
        }
        if leader.recently_fetched_voters.len() >= others_needed {
            leader.recently_fetched_voters.clear();
            leader.check_quorum_deadline = Some(restarted);
        }
    }

    /// Returns whether a majority has had contact with this leader within 90 % of the fetch
    /// timeout. The margin allows for clock drift.
    ///
    /// Such a majority normally cannot have elected another leader. Restarted voters and early
    /// elections (see `early`) are exceptions.
    pub(crate) fn has_lease(&self, now: Instant) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let lease_ms = self.config.fetch_timeout_ms * 9 / 10;
        let counts_removed = self.has_planted_bug(Mutant::LeaseCountsRemoved);
        let is_recent = |one: &&Progress| {
            one.last_contact_at
                .is_some_and(|at| now.ms_since(at) < lease_ms)
        };
        let mut lately = leader.voters.values().filter(is_recent).count();
        if counts_removed {
            lately += leader.observers.iter_active(now).filter(is_recent).count();
        }
        lately + 1 >= self.voters().majority() || self.has_planted_bug(Mutant::LeaseIgnored)
    }

    /// Advances the high watermark to the offset that a majority has flushed, provided that it
    /// covers a record of this epoch.
    ///
    /// If all configured voters must agree to create the quorum, the first commit waits for all of
    /// them. After a restore, nothing is committed until the log has skipped past the offsets that
    /// lost records may have used.
    pub(crate) fn maybe_advance_high_watermark(&mut self, now: Instant, out: &mut Outputs) {
        let commits_old_epoch = self.has_planted_bug(Mutant::CommitsOldEpoch);
        let flushed = if self.has_planted_bug(Mutant::LeaderCountsUnflushed) {
            self.log.end()
        } else {
            self.log.flushed_offset()
        };
        if self.awaits_bootstrap_flush(now) && self.restore_gap() == RestoreGapState::Settled {
            return;
        }
        let majority = self.voters().majority();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let others = leader
            .voters
            .values()
            .map(|progress| progress.flushed_end_offset);
        let ends = others.chain([Some(flushed)]);
        // Fast path: usually the high watermark cannot advance, which a single pass shows.
        let ahead = ends.clone().filter(|end| *end > leader.high_watermark);
        if ahead.count() < majority {
            return;
        }
        let Some(offset) = majority_offset(ends) else {
            return;
        };
        let is_of_this_epoch =
            offset > leader.epoch_start_offset || commits_old_epoch && offset > Offset(0);
        if is_of_this_epoch && Some(offset) > leader.high_watermark {
            match self.log_identity.current_identity.restore_gap {
                RestoreGapState::Settled => {}
                RestoreGapState::Open => return self.finalize_restore_offset(),
                RestoreGapState::Agreed => return,
            }
            leader.high_watermark = Some(offset);
            leader.transfer_state.on_commit(now, offset, flushed);
            self.advance_committed_offset(offset, out);
        }
    }

    fn respond_to_or_park_fetch(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &FetchRequest,
        linger_ms: u64,
        out: &mut Outputs,
    ) {
        let log_end = self.log.end();
        let is_voter = self.voters().contains(request.replica);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let mut request = request.clone();
        match leader.pipeline_session_mut(&request) {
            Some(session) => session.add_waiting_fetch(),
            // The request may have offered a session that was declined.
            None => request.session = None,
        }
        let mut wait_ms = u64::from(request.max_wait_ms.unsigned_abs());
        // In a session, the oldest Fetch must be answered first, at the end of the iteration.
        if request.session.is_none() {
            // A request that says nothing about the high watermark does not ask for a newer one.
            let known = match request.high_watermark {
                None => leader.high_watermark,
                Some(offset) => (offset >= Offset(0)).then_some(offset),
            };
            if leader.has_newer_high_watermark(known) {
                wait_ms = wait_ms.min(linger_ms);
            }
            let is_full = !is_voter && leader.parked_fetches.len() >= PARKED_FETCHES_MAX;
            if leader.has_records_for_replica(log_end, request.replica, request.fetch_offset)
                && (is_voter || leader.observer_share.has_turn_or_defer())
                || wait_ms == 0
                || is_full
            {
                if !is_voter {
                    leader.observer_share.use_turn();
                }
                self.respond_with_records(now, token, &request, out);
                return;
            }
        }
        leader.parked_fetches.push(ParkedFetch {
            token,
            request,
            awaits_turn: !is_voter,
            linger_ms,
            deadline: now.plus_ms(wait_ms),
            high_watermark: leader.high_watermark,
        });
    }

    /// Responds to a Fetch with the available records, if any.
    fn respond_with_records(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &FetchRequest,
        out: &mut Outputs,
    ) {
        let log_end = self.log.end();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let next_offset = leader.response_start_offset(request);
        let records_from = next_offset
            .filter(|offset| leader.has_records_for_replica(log_end, request.replica, *offset));
        if let Some(session) = leader.pipeline_session_mut(request) {
            session.on_fetch_answered(now, token, records_from.is_some());
        }
        if let Some(offset) = records_from
            && let Some(voter) = leader.voters.get_mut(&request.replica.id)
            && voter.key == request.replica
        {
            voter.flush_timer.on_write(now, offset);
        }
        let mut response = self.fetch_response(ErrorCode::NONE, None, records_from);
        response.next_offset = next_offset.filter(|_| request.session.is_some());
        if request.wants_lag {
            response.lag = self.observer_lag(now, request.replica);
        }
        self.respond_to_fetch(token, request, response, out);
    }

    fn observer_lag(&self, now: Instant, observer: ReplicaKey) -> Option<Lag> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let caught_up = leader.observers.get(observer)?.last_caught_up;
        Some(Lag {
            leader_end: self.log.end(),
            caught_up_ms_ago: caught_up.map(|at| now.ms_since(at)),
        })
    }

    /// Lets a leader answer another share of the observers.
    #[inline]
    pub(crate) fn renew_observer_share(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            let is_committing = leader.high_watermark < Some(self.log.end());
            let parked_count = leader.parked_fetches.len();
            leader.observer_share.renew(parked_count, is_committing);
        }
    }

    /// Responds to the parked Fetches for which there are new records.
    ///
    /// If only the high watermark has changed, the response is delayed briefly, because it would
    /// use up the Fetch that the next record needs.
    pub(crate) fn respond_to_ready_fetches(&mut self, now: Instant, out: &mut Outputs) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.paced_send_deadline = None;
        if leader.parked_fetches.is_empty() {
            return;
        }
        if leader.has_appended_leader_change {
            leader.shorten_parked_fetch_waits(now);
        }
        self.release_due_parked_fetches(now, out, |leader, log_end, parked| {
            let next_offset = leader.response_start_offset(&parked.request);
            let replica = parked.request.replica;
            let has_records = next_offset
                .is_some_and(|offset| leader.has_records_for_replica(log_end, replica, offset));
            let is_due = has_records && leader.pacing_allows_send(now, &parked.request);
            is_due || parked.deadline <= now
        });
    }

    /// Responds immediately to all [parked Fetches](crate#parked-fetch) of the given node.
    pub(crate) fn release_node_parked_fetches(
        &mut self,
        now: Instant,
        voter: NodeId,
        out: &mut Outputs,
    ) {
        let is_of_node = |parked: &ParkedFetch| parked.request.replica.id == voter;
        if let State::Leader(leader) = &mut self.state {
            for parked in &mut leader.parked_fetches {
                parked.awaits_turn &= !is_of_node(parked);
            }
        }
        self.release_due_parked_fetches(now, out, |_, _, parked| is_of_node(parked));
    }

    /// Responds to the [parked Fetches](crate#parked-fetch) for which `is_due` holds, but only to a
    /// share of those of observers. They are evaluated one by one, because a response affects the
    /// next Fetch of the same session.
    fn release_due_parked_fetches(
        &mut self,
        now: Instant,
        out: &mut Outputs,
        is_due: impl Fn(&mut Leader, Offset, &ParkedFetch) -> bool,
    ) {
        let log_end = self.log.end();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let mut parked = core::mem::take(&mut leader.parked_fetches);
        parked.retain(|parked| {
            let State::Leader(leader) = &mut self.state else {
                unreachable!("no answer ends a leadership");
            };
            let has_turn = !parked.awaits_turn || leader.observer_share.has_turn_or_defer();
            let is_due = has_turn && is_due(leader, log_end, parked);
            if is_due {
                if parked.awaits_turn {
                    leader.observer_share.use_turn();
                }
                self.respond_with_records(now, parked.token, &parked.request, out);
            }
            !is_due
        });
        if let State::Leader(leader) = &mut self.state {
            leader.parked_fetches = parked;
        }
    }

    /// Fires the leader's timers.
    pub(crate) fn on_leader_timers(&mut self, now: Instant, out: &mut Outputs) {
        self.release_due_parked_fetches(now, out, |_, _, parked| parked.deadline <= now);
        let half_fetch_timeout_ms = self.config.fetch_timeout_ms / 2;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if leader.check_quorum_deadline.is_some_and(|due| due <= now) {
            return self.on_check_quorum_timeout(now, out);
        }
        if leader
            .begin_quorum_epoch_deadline
            .is_some_and(|due| due <= now)
        {
            leader.begin_quorum_epoch_deadline = Some(now.plus_ms(half_fetch_timeout_ms.max(1)));
            for progress in leader.voters.values_mut() {
                progress.needs_begin_quorum_epoch =
                    !progress.has_fetched_within(now, half_fetch_timeout_ms);
            }
        }
        self.maybe_transfer_for_disk_problem(now, out);
        self.maybe_transfer_for_key_index(now, out);
        self.maybe_transfer_by_priority(now, out);
        self.transfer_if_disk_stalled(now, out);
    }

    /// Handles a successful BeginQuorumEpoch response.
    pub(crate) fn on_begin_epoch_acknowledged(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
    ) {
        self.requests.on_success(from);
        let is_observer = self.on_confirmation_accepted(id);
        if let State::Leader(leader) = &mut self.state
            && !is_observer
            && let Some(progress) = leader.voters.get_mut(&from)
        {
            progress.needs_begin_quorum_epoch = false;
            progress.stored_voter_table_version = progress.sent_voter_table_version;
            let timeout_ms = self.config.request_timeout_ms;
            progress.flush_timer.on_probe_answered(now, timeout_ms);
        }
    }

    /// Counts it as contact that a voter has accepted this leader of `epoch`, but is still waiting
    /// for its disk. The voter cannot fetch until then.
    pub(crate) fn on_voter_storing_epoch(&mut self, now: Instant, from: NodeId, epoch: Epoch) {
        if epoch == self.epoch() && self.voters().get(from).is_some() {
            self.on_voter_contact(now, from);
        }
    }
}
