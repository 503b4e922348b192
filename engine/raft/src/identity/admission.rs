//! Decides which processes are accepted as voters, and when a new data directory may replace a lost
//! one. The parent module describes the rules and the state.

use crate::error_code::ErrorCode;
use crate::identity::stamp::SenderMetadata;
use crate::identity::{
    Holder, Introduction, RefusalReason, VoterProcessEntry, are_on_different_disks,
    contains_disk_id,
};
use crate::message::{FetchSnapshotResponse, Request, Response, VoteResponse};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::types::{DirectoryId, Endpoint, Instant, NodeId, Offset, ReplicaKey};
use alloc::vec::Vec;

/// The number of fetch timeouts for which a voter must be silent before another directory may
/// replace it.
const FETCH_TIMEOUTS_BEFORE_REPLACEMENT: u64 = 3;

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
        let is_reported = self.voter_process_table.as_mut().is_some_and(|identities| {
            identities.record_refusal(now, reason, replica, process, fetch_timeout_ms)
        });
        if is_reported {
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
        let identities = self.voter_process_table.as_ref()?;
        let is_copy = |one: &&Introduction| {
            self.is_proven_clone(one.replica, one.start) || self.is_superseded(now, one)
        };
        if let Some(clone) = sender.filter(is_copy) {
            return Some((RefusalReason::CopiedDirectory, clone.replica));
        }
        if self.has_voters_in_log() {
            return self.check_dynamic_voter_identity(now, sender?, request);
        }
        // A process keeps sending its configured list even after its log defines the voters.
        if let Some(sender) = sender
            && self.has_conflicting_voters(sender)
            && !stamp.is_some_and(|stamp| stamp.has_voters_in_log)
        {
            return Some((RefusalReason::OtherVoters, sender.replica));
        }
        let replica = match request {
            Request::Vote(vote) => vote.replica,
            Request::Fetch(fetch) => fetch.replica,
            Request::FetchSnapshot(fetch) => fetch.replica,
            Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_) => sender?.replica,
        };
        let start = sender
            .filter(|sender| sender.replica == replica)
            .map_or(0, |sender| sender.start);
        let own = &identities.own_identity;
        if self.voters().get(replica.id).is_none() || !replica.directory_id.is_defined() {
            return None;
        }
        if replica.id == own.replica.id {
            // A replica may ask itself when it looks for the leader.
            let reason = if replica.directory_id != own.replica.directory_id {
                RefusalReason::OtherDirectory
            } else if start != own.start && start != 0 {
                RefusalReason::CopiedDirectory
            } else {
                return None;
            };
            return Some((reason, replica));
        }
        let refused = match request {
            Request::Vote(_) if self.awaits_unanimous_bootstrap() => None,
            Request::Vote(vote) => {
                self.check_candidate_identity(now, replica, start, vote.pre_vote)
            }
            Request::Fetch(fetch) if self.validate_fetch_request(fetch).is_none() => {
                let endpoint = sender.map(|sender| &sender.endpoint);
                self.check_fetcher_identity(now, replica, start, fetch.fetch_offset, endpoint)
            }
            _ => None,
        };
        refused.map(|reason| (reason, replica))
    }

    /// Returns whether a process must be treated as having lost its voter's records and votes. This
    /// is the case if either:
    ///
    /// - The process has the voter's directory id, but runs on a wiped disk.
    /// - The voter id is vacant, meaning that its directory is being replaced.
    fn is_disk_wiped(&self, replica: ReplicaKey, start: u64) -> bool {
        let identities = self.voter_process_table.as_ref();
        let held = identities.and_then(|identities| identities.voter_processes.get(&replica.id));
        let is_wiped = |held: &VoterProcessEntry| {
            let is_same = held.process.directory_id == replica.directory_id;
            held.has_no_accepted_process()
                || is_same && are_on_different_disks(held.process.start, start)
        };
        held.is_some_and(is_wiped) && !self.is_mutant(Mutant::EmptiedVoterHeard)
    }

    /// Checks a request's sender when the log defines the voters. A different directory id is then
    /// simply a different replica, so only copied, wiped and rolled-back directories are refused.
    fn check_dynamic_voter_identity(
        &mut self,
        now: Instant,
        sender: &Introduction,
        request: &Request,
    ) -> Option<(RefusalReason, ReplicaKey)> {
        let replica = sender.replica;
        // Only a real vote or a Fetch served by this leader registers a process as the holder,
        // because copies send other requests to every node.
        let is_own = replica == self.voter_process_table.as_ref()?.own_identity.replica;
        let counts = match request {
            Request::Vote(vote) => !vote.pre_vote,
            // A copy of the leader never gets beyond its search for a leader.
            Request::Fetch(fetch) if !is_own && self.validate_fetch_request(fetch).is_some() => {
                return None;
            }
            Request::Fetch(_) => true,
            Request::BeginQuorumEpoch(_)
            | Request::EndQuorumEpoch(_)
            | Request::FetchSnapshot(_) => false,
        };
        if !self.voters().contains(replica) {
            return None;
        }
        if self.is_disk_wiped(replica, sender.start) {
            let is_heard = match request {
                Request::Vote(_) => false,
                Request::Fetch(_) => self.try_replace_voter_directory(now, replica, sender.start),
                _ => return None,
            };
            if !is_heard {
                return Some((RefusalReason::OtherDirectory, replica));
            }
        }
        // Somebody may have restored an old copy of the directory.
        let has_lost = match request {
            Request::Fetch(fetch) if fetch.replica == replica => {
                Some(fetch.fetch_offset) < self.acknowledged_by(replica.id)
                    && !self.may_replace_voter_directory(now, replica.id)
            }
            _ => false,
        };
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let hears_copies = self.is_mutant(Mutant::CopyHeard);
        let is_voter = self.is_voter();
        let identities = self
            .voter_process_table
            .as_mut()
            .filter(|_| !hears_copies)?;
        let copy = Some((RefusalReason::CopiedDirectory, replica));
        if is_own {
            return copy.filter(|_| sender.start != identities.own_identity.start);
        }
        let known = identities
            .voter_processes
            .get(&replica.id)
            .map(|held| held.process);
        let is_same = known.is_some_and(|known| known.directory_id == replica.directory_id);
        let is_other_start = known.is_some_and(|known| known.start != sender.start);
        if is_same && is_other_start && identities.is_voter_alive(replica.id, now, fetch_timeout_ms)
        {
            return copy;
        }
        if is_same && is_other_start && has_lost {
            return Some((RefusalReason::LostRecords, replica));
        }
        if !counts {
            return None;
        }
        if is_voter && (!is_same || is_other_start) {
            identities.set_voter_process(replica.id, now, replica.directory_id, sender.start);
        }
        if matches!(request, Request::Fetch(_)) {
            identities.mark_voter_fetching(replica.id, now, Some(&sender.endpoint));
        } else {
            identities.mark_voter_seen(replica.id, now, Some(&sender.endpoint));
        }
        if !identities.refused_peers.is_empty() {
            identities.clear_refusal(replica, sender.start);
        }
        None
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
            && !self.is_mutant(Mutant::OtherVotersHeard)
    }

    /// Checks the identity of a Vote request's sender, and returns the reason to refuse it, if any.
    fn check_candidate_identity(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        start: u64,
        pre_vote: bool,
    ) -> Option<RefusalReason> {
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let hears_strays = self.is_mutant(Mutant::StrayHeard);
        let hears_copies = self.is_mutant(Mutant::CopyHeard);
        let is_wiped = self.is_disk_wiped(replica, start);
        let identities = self.voter_process_table.as_mut()?;
        let is_alive = identities.is_voter_alive(replica.id, now, fetch_timeout_ms);
        let known = identities
            .voter_processes
            .get(&replica.id)
            .map(|held| held.process);
        let is_other = known.is_some_and(|known| known.directory_id != replica.directory_id);
        if (is_other || is_wiped) && !hears_strays {
            return Some(RefusalReason::OtherDirectory);
        }
        let is_other_start = known.is_some_and(|known| known.start != start);
        let tells_start = start != 0 && known.is_none_or(|known| known.start != 0);
        if is_other_start && tells_start && is_alive && !hears_copies {
            return Some(RefusalReason::CopiedDirectory);
        }
        // A pre-vote changes nothing.
        if !pre_vote && (known.is_none() || is_other_start && start != 0) {
            identities.set_voter_process(replica.id, now, replica.directory_id, start);
        }
        None
    }

    /// Checks the identity of a process that fetches as a voter, and returns the reason to refuse
    /// it, if any.
    fn check_fetcher_identity(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        start: u64,
        offset: Offset,
        endpoint: Option<&Endpoint>,
    ) -> Option<RefusalReason> {
        if self.is_mutant(Mutant::StrayHeard) {
            return None;
        }
        let id = replica.id;
        let hears_copies = self.is_mutant(Mutant::CopyHeard);
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let acknowledged = self.acknowledged_by(id);
        let is_wiped = self.is_disk_wiped(replica, start);
        let identities = self.voter_process_table.as_mut()?;
        let is_alive = identities.is_voter_alive(id, now, fetch_timeout_ms);
        let known = identities.voter_processes.get(&id).map(|held| held.process);
        match known {
            None => identities.set_voter_process(id, now, replica.directory_id, start),
            Some(known) if known.directory_id == replica.directory_id && !is_wiped => {
                let is_restarted = start != known.start && start != 0;
                if is_restarted && known.start != 0 && !hears_copies {
                    if is_alive {
                        return Some(RefusalReason::CopiedDirectory);
                    }
                    if Some(offset) < acknowledged && !self.may_replace_voter_directory(now, id) {
                        return Some(RefusalReason::LostRecords);
                    }
                }
                let identities = self.voter_process_table.as_mut()?;
                if is_restarted {
                    identities.set_voter_process(id, now, replica.directory_id, start);
                }
            }
            Some(_) => {
                if !self.try_replace_voter_directory(now, replica, start) {
                    return Some(RefusalReason::OtherDirectory);
                }
            }
        }
        let identities = self.voter_process_table.as_mut()?;
        identities.mark_voter_fetching(id, now, endpoint);
        if !identities.refused_peers.is_empty() {
            identities.clear_refusal(replica, start);
        }
        None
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
        let Some(identities) = &mut self.voter_process_table else {
            return false;
        };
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
        let identities = self.voter_process_table.as_mut();
        if let Some(held) = identities.and_then(|known| known.voter_processes.get_mut(&id)) {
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
        let (State::Leader(leader), Some(identities)) = (&self.state, &self.voter_process_table)
        else {
            return false;
        };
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
    /// whereas the connection handshake proves nothing. Votes from Kafka nodes and older releases
    /// cannot carry that id, and are trusted without it.
    fn may_have_wiped_disk(
        &self,
        id: NodeId,
        is_vote: bool,
        stamp: Option<&SenderMetadata>,
    ) -> bool {
        let identities = self.voter_process_table.as_ref();
        let is_unknown = identities.is_some_and(|known| {
            known.has_lost_voter_table && !known.voter_processes.contains_key(&id)
        });
        let lacks_id = |stamp: &SenderMetadata| !stamp.is_older_release && stamp.history_id.id == 0;
        is_unknown && (!is_vote || stamp.is_some_and(lacks_id))
    }

    /// Returns whether to ignore a vote because the voter's log is empty.
    ///
    /// A node created by an older release may not know the other voters' disks. Its quorum is not
    /// new, so an empty voter was probably wiped. A quorum of two is safe, because each voter has
    /// all committed records.
    fn is_vote_of_empty_log_unsafe(&self, stamp: Option<&SenderMetadata>) -> bool {
        stamp.is_some_and(|stamp| stamp.has_empty_log())
            && self.is_log_from_older_release()
            && self.voters().len() > 2
    }

    /// Returns the node id and known directory id to put in a Vote request to the statically
    /// configured voter `id`.
    ///
    /// A process with a different directory then rejects the request itself. This matters because
    /// Quorate's first release does not report its directory.
    ///
    /// Returns `None` if:
    ///
    /// - The voter is not known to have run this release.
    /// - There are fewer than three voters, or the log defines the voters.
    /// - This replica is waiting to create a new quorum together with all configured voters.
    pub(crate) fn known_replica_key(&self, id: NodeId) -> Option<ReplicaKey> {
        let Holder {
            directory_id,
            start,
            ..
        } = self
            .voter_process_table
            .as_ref()?
            .voter_processes
            .get(&id)?
            .process;
        let is_fixed = !self.has_voters_in_log()
            && self.voters().len() > 2
            && !self.awaits_unanimous_bootstrap();
        let is_named = is_fixed && contains_disk_id(start) && !self.is_mutant(Mutant::StrayHeard);
        is_named.then_some(ReplicaKey { id, directory_id })
    }

    /// Returns whether the process at the address of `voter` has a different directory id than the
    /// log lists.
    #[doc(hidden)]
    #[must_use]
    pub fn has_wrong_directory_id(&self, voter: NodeId) -> bool {
        let identities = self
            .voter_process_table
            .as_ref()
            .filter(|_| self.has_voters_in_log());
        let responding =
            identities.and_then(|identities| identities.processes_at_peer_addresses.get(&voter));
        responding.is_some_and(|(process, _)| {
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
        let identities = self.voter_process_table.as_ref();
        let responding =
            identities.and_then(|identities| identities.processes_at_peer_addresses.get(&from));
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
    /// The directory has to match and must not have been wiped. With only two voters, a new
    /// directory is accepted once the old one has been silent for long enough. Reaching the process
    /// directly overrides the start id that other nodes have reported, unless the process has a
    /// live successor, because the address may be a stale host name.
    ///
    /// A start id identifies one run of a process, and changes with each restart.
    pub(crate) fn check_responding_voter(
        &mut self,
        now: Instant,
        from: NodeId,
        responding: &Introduction,
        is_vote: bool,
        stamp: Option<&SenderMetadata>,
    ) -> Option<RefusalReason> {
        let ReplicaKey { id, directory_id } = responding.replica;
        // If the log lists the directory, so does the Vote request, and a different directory
        // rejects it. During a unanimous bootstrap, no directory holds an id yet.
        if id != from || self.voters().get(id).is_none() || self.awaits_unanimous_bootstrap() {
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
        let is_voter = self.voters().contains(responding.replica);
        let is_wiped = is_voter && self.is_disk_wiped(responding.replica, responding.start);
        if self.has_voters_in_log() && !is_wiped {
            let are_voters = is_voter && self.is_voter();
            if let Some(identities) = self.voter_process_table.as_mut().filter(|_| are_voters) {
                let known = identities
                    .voter_processes
                    .get(&id)
                    .map(|held| held.process.start);
                if id != identities.own_identity.replica.id && known != Some(responding.start) {
                    identities.set_voter_process(id, now, directory_id, responding.start);
                }
            }
            return None;
        }
        let is_mutant = self.is_mutant(Mutant::StrayHeard);
        let replacement_ms = FETCH_TIMEOUTS_BEFORE_REPLACEMENT * self.config.fetch_timeout_ms;
        let is_pair = self.voters().len() == 2;
        let identities = self.voter_process_table.as_mut()?;
        if id == identities.own_identity.replica.id {
            return None;
        }
        match identities.voter_processes.get(&id) {
            Some(held) if held.process.directory_id != directory_id || is_wiped => {
                // With two voters, this replica is the only one left, and is trivially in sync.
                let is_lost = is_pair && now.ms_since(held.last_seen_at) >= replacement_ms;
                if !is_lost {
                    return (is_vote && !is_mutant).then_some(RefusalReason::OtherDirectory);
                }
                identities.set_voter_process(id, now, directory_id, responding.start);
            }
            Some(held) if held.process.start == responding.start => {}
            _ => identities.set_voter_process(id, now, directory_id, responding.start),
        }
        identities.mark_voter_seen(id, now, Some(&responding.endpoint));
        None
    }

    /// Adopts the leader's table of which process acts as each voter. Returns whether the resulting
    /// local table is already durable.
    pub(crate) fn adopt_voter_table(&mut self, now: Instant, holders: &[Holder]) -> bool {
        let Some(identities) = &mut self.voter_process_table else {
            return true;
        };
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
        let own = self.introduction().map(|own| Holder {
            id: own.replica.id,
            directory_id: own.replica.directory_id,
            start: own.start,
        });
        own.into_iter().chain(self.holders()).collect()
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
        let is_voter = self.is_voter();
        if let Some(identities) = self.voter_process_table.as_mut().filter(|_| is_voter) {
            identities.confirmed_by_leader_at = Some(now);
        }
    }

    /// Marks voter `id` as alive because it is receiving a large response.
    pub(crate) fn mark_receiving_voter_alive(&mut self, now: Instant, id: NodeId) {
        if let Some(identities) = &mut self.voter_process_table {
            identities.mark_voter_seen(id, now, None);
        }
    }

    /// Records when, and with which last log epoch, this replica became leader. The silence of
    /// other voters is measured from this time.
    pub(crate) fn record_leadership_start(&mut self, now: Instant) {
        self.log_identity.last_epoch_at_election = self.log.last_epoch();
        if self.voters().len() > 1 {
            self.record_joined_epoch();
        }
        let epoch = self.epoch();
        if let Some(identities) = &mut self.voter_process_table {
            identities.leader_epoch = epoch;
            identities.became_leader_at = now;
        }
    }

    /// Records that the connection on which voter `id` fetched has closed.
    pub(crate) fn on_voter_disconnected(&mut self, id: NodeId) {
        if let Some(identities) = &mut self.voter_process_table {
            let latest = identities.last_request_at;
            if let Some(held) = identities.voter_processes.get_mut(&id) {
                held.disconnected_at = Some(latest.max(held.last_seen_at));
            }
        }
    }

    /// Returns whether this epoch's vote may be granted again to the requesting process.
    ///
    /// `sender_start` identifies the current run of that process, or is 0 if it sent no such id. A
    /// non-zero id must match the run that received the vote, so that two copies of a data
    /// directory cannot share one vote.
    pub(crate) fn may_regrant_vote_to_process(&self, sender_start: u64) -> bool {
        let Some(identities) = &self.voter_process_table else {
            return true;
        };
        sender_start == 0
            || identities.last_vote_recipient == Some((self.epoch(), sender_start))
            || self.is_mutant(Mutant::CopyHeard)
    }

    /// Records which process received this epoch's vote.
    pub(crate) fn record_vote_recipient(&mut self, sender_start: u64) {
        let epoch = self.epoch();
        if let Some(identities) = &mut self.voter_process_table {
            identities.last_vote_recipient = Some((epoch, sender_start));
        }
    }
}
