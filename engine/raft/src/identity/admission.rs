//! Decides which processes are accepted as voters, and when a new data directory may replace a lost
//! one. The parent module describes the rules and the state.

use crate::identity::stamp::SenderMetadata;
use crate::identity::{
    Introduction, RefusalReason, VoterProcessEntry, are_on_different_disks, contains_disk_id,
};
use crate::message::{FetchSnapshotResponse, Request, Response, VoteResponse};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use alloc::vec::Vec;
use quorate_types::{
    DirectoryId, Endpoint, ErrorCode, Holder, Instant, NodeId, Offset, ReplicaKey,
};

/// The number of fetch timeouts for which a voter must be silent before another directory may
/// replace it.
const FETCH_TIMEOUTS_BEFORE_REPLACEMENT: u64 = 3;

/// The message with which a process claims to be a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claim {
    /// An announcement or a request for a snapshot.
    Call,
    PreVote,
    Vote,
    /// A Fetch from this offset that this leader would serve.
    Fetch(Offset),
    /// A response at the voter's own address.
    Response,
}

/// The relation of a process to the holder of the voter id that it claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claimant {
    Holder,
    /// No holder is known with which the process could be compared.
    Unknown,
    /// The process has the holder's directory, and the holder is gone.
    Restarted,
    /// The process has the holder's directory, and the holder seems to be alive.
    Rival,
    /// The process lacks the holder's records and votes, or the voter id is vacant.
    OtherDisk,
}

impl Raft {
    pub(crate) fn refuse_process(
        &mut self,
        now: Instant,
        reason: RefusalReason,
        replica: ReplicaKey,
        process: Option<&Introduction>,
        out: &mut Outputs,
    ) {
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let identities = &mut self.voter_process_table;
        if identities.record_refusal(now, reason, replica, process, fetch_timeout_ms) {
            self.report_conflict(reason.description(), Some(replica.id), out);
        }
    }

    pub(crate) fn refuse_request(
        &mut self,
        token: RequestToken,
        request: &Request,
        error: ErrorCode,
        out: &mut Outputs,
    ) {
        let mut response = match request {
            Request::Vote(_) => Response::Vote(VoteResponse {
                error,
                leader: self.leader_info(),
                granted: false,
            }),
            Request::BeginQuorumEpoch(_) => {
                Response::BeginQuorumEpoch(self.quorum_epoch_response(Some(error)))
            }
            Request::EndQuorumEpoch(_) => {
                Response::EndQuorumEpoch(self.quorum_epoch_response(Some(error)))
            }
            Request::Fetch(_) => Response::Fetch(self.fetch_response(error, None, None)),
            Request::FetchSnapshot(request) => Response::FetchSnapshot(FetchSnapshotResponse {
                error,
                leader: self.leader_info(),
                id: request.id,
                size: 0,
                position: request.position,
                bytes: 0,
            }),
        };
        if error == ErrorCode::INCONSISTENT_VOTER_SET {
            // Hide the leader, so that the sender does not follow it.
            match &mut response {
                Response::Vote(answer) => answer.leader = Default::default(),
                Response::BeginQuorumEpoch(answer) | Response::EndQuorumEpoch(answer) => {
                    answer.leader = Default::default();
                }
                Response::Fetch(answer) => answer.leader = Default::default(),
                Response::FetchSnapshot(answer) => answer.leader = Default::default(),
            }
        }
        self.election
            .respond_when_durable(token, Output::Respond { token, response }, out);
    }

    /// Checks the identity of a request's sender. If it is refused, returns the reason and the
    /// identity that it claims.
    pub(crate) fn refusal_reason(
        &mut self,
        now: Instant,
        sender: Option<&Introduction>,
        request: &Request,
        stamp: Option<&SenderMetadata>,
    ) -> Option<(RefusalReason, ReplicaKey)> {
        // The start id of a delayed Fetch would mask this bug.
        if self.has_planted_bug(Mutant::EndedSessionCounts) {
            return None;
        }
        let is_copy = |one: &&Introduction| {
            self.is_proven_clone(one.replica, one.start) || self.is_superseded(now, one)
        };
        if let Some(clone) = sender.filter(is_copy) {
            return Some((RefusalReason::CopiedDirectory, clone.replica));
        }
        // A process keeps sending its configured list even after its log defines the voters.
        if let Some(sender) = sender
            && self.has_conflicting_voters(sender)
            && !stamp.is_some_and(|stamp| stamp.has_voters_in_log)
        {
            return Some((RefusalReason::OtherVoters, sender.replica));
        }
        let is_logged = self.has_voters_in_log();
        let replica = match request {
            _ if is_logged => sender?.replica,
            Request::Vote(vote) => vote.replica,
            Request::Fetch(fetch) => fetch.replica,
            Request::FetchSnapshot(fetch) => fetch.replica,
            Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_) => sender?.replica,
        };
        if !self.claims_voter_id(replica) || !replica.directory_id.is_defined() {
            return None;
        }
        let start = sender
            .filter(|sender| sender.replica == replica)
            .map_or(0, |sender| sender.start);
        let own = self.introduction();
        if replica == own.replica {
            // A replica may ask itself when it looks for the leader.
            let is_copy =
                start != own.start && start != 0 && !self.has_planted_bug(Mutant::CopyHeard);
            return is_copy.then_some((RefusalReason::CopiedDirectory, replica));
        }
        let claim = match request {
            _ if replica.id == own.replica.id && !is_logged => {
                return Some((RefusalReason::OtherDirectory, replica));
            }
            Request::Vote(_) if self.awaits_unanimous_bootstrap() => return None,
            Request::Vote(vote) if vote.pre_vote => Claim::PreVote,
            Request::Vote(_) => Claim::Vote,
            Request::Fetch(fetch) if self.validate_fetch_request(fetch).is_some() => return None,
            Request::Fetch(fetch) => Claim::Fetch(fetch.fetch_offset),
            _ if is_logged => Claim::Call,
            _ => return None,
        };
        let endpoint = sender.map(|sender| &sender.endpoint);
        let reason = self.check_claim(now, replica, start, endpoint, claim)?;
        Some((reason, replica))
    }

    /// Returns whether `replica` would count as a voter. If the log lists the directories, another
    /// directory with a voter's node id is simply an observer.
    fn claims_voter_id(&self, replica: ReplicaKey) -> bool {
        let voter = self.voters().get(replica.id);
        voter.is_some_and(|voter| voter.key.matches(replica) || !self.has_voters_in_log())
    }

    /// Compares a process with the holder of its voter id. A `start` id of 0, as of a Kafka node,
    /// is never taken for a second process.
    fn classify_claimant(&self, now: Instant, replica: ReplicaKey, start: u64) -> Claimant {
        let table = &self.voter_process_table;
        let Some(held) = table.voter_processes.get(&replica.id) else {
            return Claimant::Unknown;
        };
        let is_same_directory = held.process.directory_id == replica.directory_id;
        let is_wiped = held.has_no_accepted_process()
            || is_same_directory && are_on_different_disks(held.process.start, start);
        // A log that defines the voters lists this directory, so the holder is outdated instead.
        let is_stray = !is_same_directory && !self.has_voters_in_log();
        if is_stray || is_wiped && !self.has_planted_bug(Mutant::EmptiedVoterHeard) {
            Claimant::OtherDisk
        } else if is_same_directory && [0, held.process.start].contains(&start) {
            Claimant::Holder
        } else if !is_same_directory
            || held.process.start == 0
            || self.has_planted_bug(Mutant::CopyHeard)
        {
            Claimant::Unknown
        } else if table.is_voter_alive(replica.id, now, self.config.fetch_timeout_ms) {
            Claimant::Rival
        } else {
            Claimant::Restarted
        }
    }

    /// Returns the reason to refuse a process that claims to be another voter. If there is none,
    /// a claim that counts towards a majority makes the process the holder.
    fn check_claim(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        start: u64,
        endpoint: Option<&Endpoint>,
        claim: Claim,
    ) -> Option<RefusalReason> {
        let id = replica.id;
        let is_new_holder = match (self.classify_claimant(now, replica, start), claim) {
            (Claimant::Holder, _) => false,
            (Claimant::OtherDisk, Claim::Call) => return None,
            (Claimant::OtherDisk, _) if self.has_planted_bug(Mutant::StrayHeard) => return None,
            (Claimant::OtherDisk, Claim::Fetch(_))
                if self.try_replace_voter_directory(now, replica, start) =>
            {
                false
            }
            (Claimant::OtherDisk, Claim::Response) if self.is_other_of_two_lost(now, id) => true,
            (Claimant::OtherDisk, _) => return Some(RefusalReason::OtherDirectory),
            // Reaching the process directly overrides what other nodes have reported.
            (Claimant::Rival, Claim::Response) => true,
            (Claimant::Rival, _) => return Some(RefusalReason::CopiedDirectory),
            // Somebody may have restored an old copy of the directory.
            (Claimant::Restarted, Claim::Fetch(offset))
                if Some(offset) < self.acknowledged_by(id)
                    && !self.may_replace_voter_directory(now, id) =>
            {
                return Some(RefusalReason::LostRecords);
            }
            (Claimant::Restarted | Claimant::Unknown, _) => true,
        };
        // Copies send these to every node.
        if matches!(claim, Claim::Call | Claim::PreVote) {
            return None;
        }
        let is_logged = self.has_voters_in_log();
        let keeps_table = self.is_voter() || !is_logged;
        let table = &mut self.voter_process_table;
        if is_new_holder && keeps_table {
            table.set_voter_process(id, now, replica.directory_id, start);
        }
        match (claim, is_logged) {
            (Claim::Fetch(_), _) => table.mark_voter_fetching(id, now, endpoint),
            (Claim::Vote, true) | (Claim::Response, false) => {
                table.mark_voter_seen(id, now, endpoint)
            }
            _ => return None,
        }
        if claim != Claim::Response && !table.refused_peers.is_empty() {
            table.clear_refusal(replica, start);
        }
        None
    }

    /// Returns whether voter `id` is the only other voter, and has been silent for long enough to
    /// be replaced. This replica is then the only one left, and is trivially in sync.
    fn is_other_of_two_lost(&self, now: Instant, id: NodeId) -> bool {
        let replacement_ms = FETCH_TIMEOUTS_BEFORE_REPLACEMENT * self.config.fetch_timeout_ms;
        let held = self.voter_process_table.voter_processes.get(&id);
        self.voters().len() == 2
            && held.is_some_and(|held| now.ms_since(held.last_seen_at) >= replacement_ms)
    }

    /// Returns whether a process's static voter list conflicts with the local one.
    ///
    /// The lists are not compared if either is empty, if the process is an observer in both, or if
    /// the local log defines the voters.
    pub(crate) fn has_conflicting_voters(&self, process: &Introduction) -> bool {
        let id = process.replica.id;
        let own = self.voters().voters().iter().map(|voter| voter.key.id);
        let counts = || process.voters.contains(&id) || self.voters().get(id).is_some();
        let knows = !process.voters.is_empty() && !self.voters().is_empty();
        knows
            && !self.has_voters_in_log()
            && !own.eq(process.voters.iter().copied())
            && counts()
            && !self.has_planted_bug(Mutant::OtherVotersHeard)
    }

    /// Advances the replacement of a voter's lost data directory, and returns whether `replica` is
    /// now accepted as that voter.
    ///
    /// The voter id is first marked vacant, so that no process may use it. It is assigned to
    /// `replica` once the leader and all other voters have persisted that mark. The leader does not
    /// wait for voters that await replacement themselves.
    fn try_replace_voter_directory(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        start: u64,
    ) -> bool {
        let id = replica.id;
        self.note_replacement_request(now, id);
        let Some(voter) = self
            .voters()
            .get(id)
            .filter(|_| self.may_replace_voter_directory(now, id))
        else {
            return false;
        };
        let vacant = Progress::new(voter.key);
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        let identities = &mut self.voter_process_table;
        let held = identities.voter_processes.get(&id);
        if !held.is_some_and(VoterProcessEntry::has_no_accepted_process) {
            identities.set_voter_process(id, now, DirectoryId::UNDEFINED, 0);
            leader.voters.insert(id, vacant);
            return false;
        }
        let vacant_since = held.map_or(0, |held| held.vacant_since_version);
        let is_stored = identities.stored_version >= vacant_since
            && leader.voters.iter().all(|(other, progress)| {
                *other == id
                    || progress.stored_voter_table_version >= vacant_since
                    || identities.is_replacement_requested(*other, now)
            });
        if is_stored {
            identities.set_voter_process(id, now, replica.directory_id, start);
            leader.voters.insert(id, Progress::new(replica));
        }
        is_stored
    }

    /// Records that a new directory waits to replace that of voter `id`.
    pub(crate) fn note_replacement_request(&mut self, now: Instant, id: NodeId) {
        if let Some(held) = self.voter_process_table.voter_processes.get_mut(&id) {
            held.replacement_requested_at = Some(now);
        }
    }

    /// Returns whether this replica is the leader and may replace the data directory of voter `id`.
    /// All of the following must hold:
    ///
    /// - The old process has been silent for long enough, or has already lost the voter id.
    /// - All other voters are in sync, except those that await replacement themselves.
    /// - The voters that are in sync form a majority.
    ///
    /// A voter is in sync if it is fetching, and has flushed both the committed records and those
    /// that the old process acknowledged.
    pub(crate) fn may_replace_voter_directory(&self, now: Instant, id: NodeId) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let identities = &self.voter_process_table;
        let (Some(held), Some(high_watermark)) =
            (identities.voter_processes.get(&id), leader.high_watermark)
        else {
            return false;
        };
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let silent_ms = now.ms_since(held.last_seen_at.max(identities.became_leader_at));
        if !held.has_no_accepted_process()
            && silent_ms < FETCH_TIMEOUTS_BEFORE_REPLACEMENT * fetch_timeout_ms
        {
            return false;
        }
        let acknowledged = leader
            .voters
            .get(&id)
            .and_then(|progress| progress.flushed_end_offset);
        let needed = acknowledged.unwrap_or_default().max(high_watermark);
        let mut in_sync = usize::from(self.log.flushed_offset() >= needed);
        for (other, progress) in leader.voters.iter().filter(|(other, _)| **other != id) {
            let has_all = progress.flushed_end_offset >= Some(needed);
            if has_all && progress.has_fetched_within(now, fetch_timeout_ms) {
                in_sync += 1;
            } else if !identities.is_replacement_requested(*other, now) {
                return false;
            }
        }
        in_sync >= self.voters().majority()
    }

    /// Returns whether the disk of voter `id` may have been wiped without this replica noticing.
    ///
    /// This is possible only if this replica has lost its table of which process acts as each
    /// voter, and has not learned that voter's entry again.
    ///
    /// A vote that carries a history id (the id shared by all replicas of a log) rules out a wipe,
    /// whereas the connection handshake proves nothing. Votes from Kafka nodes cannot carry that
    /// id, and are trusted without it.
    fn may_have_wiped_disk(
        &self,
        id: NodeId,
        is_vote: bool,
        stamp: Option<&SenderMetadata>,
    ) -> bool {
        let table = &self.voter_process_table;
        let is_unknown = table.has_lost_voter_table && !table.voter_processes.contains_key(&id);
        is_unknown && (!is_vote || stamp.is_some_and(|stamp| stamp.history_id.id == 0))
    }

    /// Returns whether to ignore a vote because the voter's log is empty.
    ///
    /// A node whose directory comes from Kafka or release 0.2.0 may not know the other voters'
    /// disks. Its quorum is not new, so an empty voter was probably wiped. A quorum of two is safe,
    /// because each voter has all committed records.
    fn is_vote_of_empty_log_unsafe(&self, stamp: Option<&SenderMetadata>) -> bool {
        stamp.is_some_and(|stamp| stamp.has_empty_log())
            && self.is_log_without_joined_epoch()
            && self.voters().len() > 2
    }

    /// Returns the node id and known directory id to put in a Vote request to the statically
    /// configured voter `id`.
    ///
    /// A process with a different directory then rejects the request itself. This matters because a
    /// Kafka node that has taken the voter's address does not report its directory.
    ///
    /// Returns `None` if:
    ///
    /// - The voter is not known to be a Quorate node.
    /// - There are fewer than three voters, or the log defines the voters.
    /// - This replica is waiting to create a new quorum together with all configured voters.
    pub(crate) fn known_replica_key(&self, id: NodeId) -> Option<ReplicaKey> {
        let Holder {
            directory_id,
            start,
            ..
        } = self.voter_process_table.voter_processes.get(&id)?.process;
        let is_fixed = !self.has_voters_in_log()
            && self.voters().len() > 2
            && !self.awaits_unanimous_bootstrap();
        let is_named =
            is_fixed && contains_disk_id(start) && !self.has_planted_bug(Mutant::StrayHeard);
        is_named.then_some(ReplicaKey { id, directory_id })
    }

    /// Returns whether the process at the address of `voter` has a different directory id than the
    /// log lists.
    #[must_use]
    pub fn has_wrong_directory_id(&self, voter: NodeId) -> bool {
        self.has_voters_in_log()
            && self.process_at_address(voter).is_some_and(|process| {
                process.replica.id == voter && !self.voters().contains(process.replica)
            })
    }

    /// Returns whether the process that sent a response passes the identity checks, and records a
    /// refusal otherwise.
    pub(crate) fn verify_responder_identity(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &Response,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) -> bool {
        let responding = self
            .voter_process_table
            .processes_at_peer_addresses
            .get(&from);
        let is_vote = match response {
            Response::Vote(vote) => vote.granted || vote.error == ErrorCode::INVALID_VOTER_KEY,
            Response::BeginQuorumEpoch(response) => response.error.is_none(),
            _ => false,
        };
        // An identity check is needed only for a response that supports a leader or rejects the
        // voter key, and for a differing voter list.
        let Some((responding, has_other_voters)) =
            responding.filter(|(_, has_other_voters)| is_vote || *has_other_voters)
        else {
            return true;
        };
        let responding = responding.clone();
        let has_other_voters = *has_other_voters;
        let reason = if has_other_voters && !stamp.is_some_and(|stamp| stamp.has_voters_in_log) {
            Some(RefusalReason::OtherVoters)
        } else if is_vote {
            self.check_responding_voter(now, from, &responding, true, stamp)
        } else {
            None
        };
        if let Some(reason) = reason {
            self.refuse_process(now, reason, responding.replica, Some(&responding), out);
        }
        reason.is_none()
    }

    /// Checks the process that responds at the address of voter `from`, and returns the reason to
    /// refuse its vote, if any.
    ///
    /// A process that has a live successor is refused, because the address may be a stale name.
    pub(crate) fn check_responding_voter(
        &mut self,
        now: Instant,
        from: NodeId,
        responding: &Introduction,
        is_vote: bool,
        stamp: Option<&SenderMetadata>,
    ) -> Option<RefusalReason> {
        let Introduction { replica, start, .. } = *responding;
        let id = replica.id;
        // If the log lists the directory, so does the Vote request, and a different directory
        // rejects it. During a unanimous bootstrap, no directory holds an id yet.
        if id != from
            || self.voters().get(id).is_none()
            || self.awaits_unanimous_bootstrap()
            || self.has_planted_bug(Mutant::EndedSessionCounts)
        {
            return None;
        }
        if self.may_have_wiped_disk(id, is_vote, stamp)
            || is_vote && self.is_vote_of_empty_log_unsafe(stamp)
        {
            return is_vote.then_some(RefusalReason::OtherDirectory);
        }
        if self.has_live_successor(now, responding) {
            return is_vote.then_some(RefusalReason::CopiedDirectory);
        }
        if id == self.local_id() || !self.claims_voter_id(replica) {
            return None;
        }
        let reason = self.check_claim(
            now,
            replica,
            start,
            Some(&responding.endpoint),
            Claim::Response,
        );
        reason.filter(|_| is_vote)
    }

    /// Adopts the leader's table of which process acts as each voter. Returns whether the resulting
    /// local table is already durable.
    pub(crate) fn adopt_voter_table(&mut self, now: Instant, holders: &[Holder]) -> bool {
        let identities = &mut self.voter_process_table;
        for holder in holders {
            let is_voter = self.voters.current().get(holder.id).is_some();
            let known = identities
                .voter_processes
                .get(&holder.id)
                .map(|held| held.process);
            if is_voter && holder.id != identities.own_identity.replica.id && known != Some(*holder)
            {
                identities.set_voter_process(holder.id, now, holder.directory_id, holder.start);
            }
            if let Some(held) = identities.voter_processes.get_mut(&holder.id) {
                held.mark_accepted_by_leader();
            }
        }
        identities.stored_version >= identities.version
    }

    /// Returns the table of which process acts as each voter, as the leader sends it to the other
    /// voters. It includes the leader's own entry.
    pub(crate) fn announced_voter_table(&self) -> Vec<Holder> {
        let Introduction { replica, start, .. } = *self.introduction();
        let own = Holder {
            id: replica.id,
            directory_id: replica.directory_id,
            start,
        };
        [own].into_iter().chain(self.holders()).collect()
    }

    /// Records that the leader is sending `voter` the given version of its table of which process
    /// acts as each voter.
    pub(crate) fn on_voter_table_sent(&mut self, voter: NodeId, version: u64) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.voters.get_mut(&voter)
        {
            progress.sent_voter_table_version = version;
        }
    }

    /// Records contact with the leader, which confirms that the local table of which process acts
    /// as each voter is up to date. Does nothing on an observer, because only voters receive that
    /// table.
    pub(crate) fn on_voter_table_confirmed(&mut self, now: Instant) {
        if self.is_voter() {
            self.voter_process_table.confirmed_by_leader_at = Some(now);
        }
    }

    /// Marks voter `id` as alive because it is receiving a large response.
    pub(crate) fn mark_receiving_voter_alive(&mut self, now: Instant, id: NodeId) {
        self.voter_process_table.mark_voter_seen(id, now, None);
    }

    /// Records when, and with which last log epoch, this replica became leader. The silence of
    /// other voters is measured from this time.
    pub(crate) fn record_leadership_start(&mut self, now: Instant) {
        self.log_identity.last_epoch_at_election = self.log.last_epoch();
        if self.voters().len() > 1 {
            self.record_joined_epoch();
        }
        let epoch = self.epoch();
        let identities = &mut self.voter_process_table;
        identities.leader_epoch = epoch;
        identities.became_leader_at = now;
    }

    /// Records that the connection on which voter `id` fetched has closed.
    pub(crate) fn on_voter_disconnected(&mut self, id: NodeId) {
        let identities = &mut self.voter_process_table;
        let latest = identities.last_request_at;
        if let Some(held) = identities.voter_processes.get_mut(&id) {
            held.disconnected_at = Some(latest.max(held.last_seen_at));
        }
    }

    /// Returns whether this epoch's vote may be granted again to the requesting process.
    ///
    /// `sender_start` identifies the current run of that process, or is 0 if it sent no such id. A
    /// non-zero id must match the run that received the vote, so that two copies of a data
    /// directory cannot share one vote.
    pub(crate) fn may_regrant_vote_to_process(&self, sender_start: u64) -> bool {
        let identities = &self.voter_process_table;
        sender_start == 0
            || identities.last_vote_recipient == Some((self.epoch(), sender_start))
            || self.has_planted_bug(Mutant::CopyHeard)
    }

    /// Records which process received this epoch's vote.
    pub(crate) fn record_vote_recipient(&mut self, sender_start: u64) {
        let epoch = self.epoch();
        self.voter_process_table.last_vote_recipient = Some((epoch, sender_start));
    }
}
