//! Decides which processes are heard as voters, and which data directory takes the place of a lost
//! one. What is known of them, and why that matters, is in `identity`.

use crate::error_code::ErrorCode;
use crate::identity::stamp::Stamp;
use crate::identity::{Held, Holder, Introduction, RefusalReason, are_on_other_disks, names_disk};
use crate::message::{FetchSnapshotResponse, Request, Response, VoteResponse};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::types::{DirectoryId, Endpoint, Instant, NodeId, Offset, ReplicaKey};
use alloc::vec::Vec;

/// The process before must be silent for so many fetch timeouts before another directory may take
/// its place.
const REPLACEMENT_FETCH_TIMEOUTS: u64 = 3;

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
        let is_reported = self.identities.as_mut().is_some_and(|identities| {
            identities.refuse(now, reason, replica, process, fetch_timeout_ms)
        });
        if is_reported {
            self.conflict(reason.text(), Some(replica.id), out);
        }
    }

    pub(crate) fn refuse_request(
        &mut self,
        token: RequestToken,
        request: &Request,
        reason: RefusalReason,
        out: &mut Outputs,
    ) {
        let error = reason.error();
        let mut response = match request {
            Request::Vote(_) => Response::Vote(VoteResponse {
                error,
                leader: self.leader_info(),
                granted: false,
            }),
            Request::BeginQuorumEpoch(_) => {
                Response::BeginQuorumEpoch(self.epoch_response(Some(error)))
            }
            Request::EndQuorumEpoch(_) => {
                Response::EndQuorumEpoch(self.epoch_response(Some(error)))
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
        if reason == RefusalReason::OtherVoters {
            // It must not follow a leader of this quorum either.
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
            .answer(token, Output::Respond { token, response }, out);
    }

    /// Why the sender of a request must not be heard, and who it says it is.
    pub(crate) fn why_refused(
        &mut self,
        now: Instant,
        sender: Option<&Introduction>,
        request: &Request,
    ) -> Option<(RefusalReason, ReplicaKey)> {
        let identities = self.identities.as_ref()?;
        if self.has_voters_in_log() {
            return self.why_copy(now, sender?, request);
        }
        // A process keeps the list of its start, also after its log has named the voters.
        if let Some(sender) = sender
            && self.has_other_voters(sender)
            && !self.is_from_logged_voters()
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
        let own = &identities.own;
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
            Request::Vote(_) if self.founds_with_all() => None,
            Request::Vote(vote) => self.check_candidate(now, replica, start, vote.pre_vote),
            Request::Fetch(fetch) if self.check_fetch(fetch).is_none() => {
                let endpoint = sender.map(|sender| &sender.endpoint);
                self.check_fetcher(now, replica, start, fetch.fetch_offset, endpoint)
            }
            _ => None,
        };
        refused.map(|reason| (reason, replica))
    }

    /// Whether the id of a voter is vacant, or a process has the voter's directory id but not its
    /// log. Such a process has forgotten the voter's records and votes.
    fn is_emptied(&self, replica: ReplicaKey, start: u64) -> bool {
        let identities = self.identities.as_ref();
        let held = identities.and_then(|identities| identities.held.get(&replica.id));
        let is_emptied = |held: &Held| {
            let is_same = held.holder.directory_id == replica.directory_id;
            held.is_vacant() || is_same && are_on_other_disks(held.holder.start, start)
        };
        held.is_some_and(is_emptied) && !self.is_mutant(Mutant::EmptiedVoterHeard)
    }

    /// The same where the log names the voters with their directories: another directory is another
    /// replica. Only copies of one, and emptied ones, have to be told apart.
    fn why_copy(
        &mut self,
        now: Instant,
        sender: &Introduction,
        request: &Request,
    ) -> Option<(RefusalReason, ReplicaKey)> {
        let replica = sender.replica;
        // Only a vote and a Fetch that this leader serves make a process count. Copies ask
        // everybody.
        let is_own = replica == self.identities.as_ref()?.own.replica;
        let counts = match request {
            Request::Vote(vote) => !vote.pre_vote,
            // A copy of the leader never gets beyond its search for a leader.
            Request::Fetch(fetch) if !is_own && self.check_fetch(fetch).is_some() => return None,
            Request::Fetch(_) => true,
            Request::BeginQuorumEpoch(_)
            | Request::EndQuorumEpoch(_)
            | Request::FetchSnapshot(_) => false,
        };
        if !self.voters().contains(replica) {
            return None;
        }
        if self.is_emptied(replica, sender.start) {
            let is_heard = match request {
                Request::Vote(_) => false,
                Request::Fetch(_) => self.replace(now, replica, sender.start),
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
                    && !self.may_replace(now, replica.id)
            }
            _ => false,
        };
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let (hears_copies, is_voter) = (self.is_mutant(Mutant::CopyHeard), self.is_voter());
        let identities = self.identities.as_mut().filter(|_| !hears_copies)?;
        let copy = Some((RefusalReason::CopiedDirectory, replica));
        if is_own {
            return copy.filter(|_| sender.start != identities.own.start);
        }
        let known = identities.held.get(&replica.id).map(|held| held.holder);
        let is_same = known.is_some_and(|known| known.directory_id == replica.directory_id);
        let is_other_start = known.is_some_and(|known| known.start != sender.start);
        if is_same && is_other_start && identities.is_alive(replica.id, now, fetch_timeout_ms) {
            return copy;
        }
        if is_same && is_other_start && has_lost {
            return Some((RefusalReason::LostRecords, replica));
        }
        if !counts {
            return None;
        }
        if is_voter && (!is_same || is_other_start) {
            identities.change(replica.id, now, replica.directory_id, sender.start);
        }
        identities.on_seen(replica.id, now, Some(&sender.endpoint));
        if !identities.refused.is_empty() {
            identities.accept(replica, sender.start);
        }
        None
    }

    /// Whether a process counts voters that this replica does not count, or the other way round.
    /// Observers need not know the voters.
    pub(crate) fn has_other_voters(&self, process: &Introduction) -> bool {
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

    /// The sender of a Vote request.
    fn check_candidate(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        start: u64,
        pre_vote: bool,
    ) -> Option<RefusalReason> {
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let hears_strays = self.is_mutant(Mutant::StrayHeard);
        let hears_copies = self.is_mutant(Mutant::CopyHeard);
        let is_emptied = self.is_emptied(replica, start);
        let identities = self.identities.as_mut()?;
        let is_alive = identities.is_alive(replica.id, now, fetch_timeout_ms);
        let known = identities.held.get(&replica.id).map(|held| held.holder);
        let is_other = known.is_some_and(|known| known.directory_id != replica.directory_id);
        if (is_other || is_emptied) && !hears_strays {
            return Some(RefusalReason::OtherDirectory);
        }
        let is_other_start = known.is_some_and(|known| known.start != start);
        let tells_start = start != 0 && known.is_none_or(|known| known.start != 0);
        if is_other_start && tells_start && is_alive && !hears_copies {
            return Some(RefusalReason::CopiedDirectory);
        }
        // A pre-vote changes nothing.
        if !pre_vote && (known.is_none() || is_other_start && start != 0) {
            identities.change(replica.id, now, replica.directory_id, start);
        }
        None
    }

    /// The sender of a Fetch that this leader would count as a voter's.
    fn check_fetcher(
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
        let is_emptied = self.is_emptied(replica, start);
        let identities = self.identities.as_mut()?;
        let is_alive = identities.is_alive(id, now, fetch_timeout_ms);
        let known = identities.held.get(&id).map(|held| held.holder);
        match known {
            None => identities.change(id, now, replica.directory_id, start),
            Some(known) if known.directory_id == replica.directory_id && !is_emptied => {
                let is_restarted = start != known.start && start != 0;
                if is_restarted && known.start != 0 && !hears_copies {
                    if is_alive {
                        return Some(RefusalReason::CopiedDirectory);
                    }
                    if Some(offset) < acknowledged && !self.may_replace(now, id) {
                        return Some(RefusalReason::LostRecords);
                    }
                }
                let identities = self.identities.as_mut()?;
                if is_restarted {
                    identities.change(id, now, replica.directory_id, start);
                }
            }
            Some(_) => {
                if !self.replace(now, replica, start) {
                    return Some(RefusalReason::OtherDirectory);
                }
            }
        }
        let identities = self.identities.as_mut()?;
        identities.on_seen(id, now, endpoint);
        if !identities.refused.is_empty() {
            identities.accept(replica, start);
        }
        None
    }

    /// Gives the id of a lost directory to another one, in two steps: first the id is vacant, and
    /// when all other voters have stored that, the new process holds it. Whether it does now.
    fn replace(&mut self, now: Instant, replica: ReplicaKey, start: u64) -> bool {
        let id = replica.id;
        let identities = self.identities.as_mut();
        if let Some(held) = identities.and_then(|identities| identities.held.get_mut(&id)) {
            held.claimed_at = Some(now);
        }
        let Some(voter) = self.voters().get(id).filter(|_| self.may_replace(now, id)) else {
            return false;
        };
        let vacant = Progress::new(voter.key);
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        let Some(identities) = &mut self.identities else {
            return false;
        };
        let held = identities.held.get(&id);
        if !held.is_some_and(Held::is_vacant) {
            identities.change(id, now, DirectoryId::UNDEFINED, 0);
            leader.voters.insert(id, vacant);
            return false;
        }
        let vacant_since = held.map_or(0, |held| held.vacant_since);
        let is_stored = identities.stored >= vacant_since
            && leader.voters.iter().all(|(other, progress)| {
                *other == id || progress.told >= vacant_since || identities.is_claimed(*other, now)
            });
        if is_stored {
            identities.change(id, now, replica.directory_id, start);
            leader.voters.insert(id, Progress::new(replica));
        }
        is_stored
    }

    /// Whether the process that holds `id` is gone for long, and all that it had acknowledged is on
    /// the disks of all other voters. Those that wait for the same cannot be in sync; without them
    /// there must be a majority.
    fn may_replace(&self, now: Instant, id: NodeId) -> bool {
        let (State::Leader(leader), Some(identities)) = (&self.state, &self.identities) else {
            return false;
        };
        let (Some(held), Some(high_watermark)) = (identities.held.get(&id), leader.high_watermark)
        else {
            return false;
        };
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let silent_ms = now.ms_since(held.seen_at.max(identities.leads_since));
        if !held.is_vacant() && silent_ms < REPLACEMENT_FETCH_TIMEOUTS * fetch_timeout_ms {
            return false;
        }
        let acknowledged = leader.voters.get(&id).and_then(|progress| progress.end);
        let needed = acknowledged.unwrap_or_default().max(high_watermark);
        let mut in_sync = usize::from(self.log.flushed() >= needed);
        for (other, progress) in leader.voters.iter().filter(|(other, _)| **other != id) {
            let has_all = progress.end >= Some(needed);
            if has_all && progress.has_fetched_within(now, fetch_timeout_ms) {
                in_sync += 1;
            } else if !identities.is_claimed(*other, now) {
                return false;
            }
        }
        in_sync >= self.voters().majority()
    }

    /// A replica that has lost its list of holders knows an emptied voter only by this: its vote
    /// comes without a history id. An introduction alone proves nothing.
    fn may_be_emptied(&self, id: NodeId, is_vote: bool) -> bool {
        let identities = self.identities.as_ref();
        let is_unknown =
            identities.is_some_and(|known| known.has_lost_holders && !known.held.contains_key(&id));
        let lacks_id = |stamp: Stamp| !stamp.is_older && stamp.history.id == 0;
        is_unknown && (!is_vote || self.history.incoming.is_some_and(lacks_id))
    }

    /// A log that began under an older release may lack the disks of the other voters. Its quorum
    /// is not new, so a voter with an empty log was most likely emptied. A quorum of two is safe,
    /// because each voter has all committed records.
    fn is_vote_of_empty_log_unsafe(&self) -> bool {
        self.history.incoming.is_some_and(|stamp| stamp.is_empty())
            && self.began_under_older_release()
            && self.voters().len() > 2
    }

    /// The directory of a fixed voter that has run this release. A Vote request names it, so that
    /// another directory refuses by itself: the first release does not say which one it has.
    pub(crate) fn held_key(&self, id: NodeId) -> Option<ReplicaKey> {
        let Holder {
            directory_id,
            start,
            ..
        } = self.identities.as_ref()?.held.get(&id)?.holder;
        let is_fixed =
            !self.has_voters_in_log() && self.voters().len() > 2 && !self.founds_with_all();
        let is_named = is_fixed && names_disk(start) && !self.is_mutant(Mutant::StrayHeard);
        is_named.then_some(ReplicaKey { id, directory_id })
    }

    /// Whether the process at the address of `voter` has another directory than the log names.
    pub(crate) fn is_other_directory_at(&self, voter: NodeId) -> bool {
        let identities = self
            .identities
            .as_ref()
            .filter(|_| self.has_voters_in_log());
        let responding = identities.and_then(|identities| identities.responding.get(&voter));
        responding.is_some_and(|(process, _)| {
            process.replica.id == voter && !self.voters().contains(process.replica)
        })
    }

    /// Whether the process that responded for `from` may be believed.
    pub(crate) fn is_trusted(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &Response,
        out: &mut Outputs,
    ) -> bool {
        let identities = self.identities.as_ref();
        let responding = identities.and_then(|identities| identities.responding.get(&from));
        let is_vote = match response {
            Response::Vote(vote) => vote.granted || vote.error == ErrorCode::INVALID_VOTER_KEY,
            Response::BeginQuorumEpoch(response) => response.error.is_none(),
            _ => false,
        };
        // Only support for a leader, or another list, needs a look at the process.
        let Some((responding, has_other_voters)) =
            responding.filter(|(_, has_other_voters)| is_vote || *has_other_voters)
        else {
            return true;
        };
        let (responding, has_other_voters) = (responding.clone(), *has_other_voters);
        let reason = if has_other_voters && !self.is_from_logged_voters() {
            Some(RefusalReason::OtherVoters)
        } else if is_vote {
            self.check_voter(now, from, &responding, true)
        } else {
            None
        };
        if let Some(reason) = reason {
            self.refuse_process(now, reason, responding.replica, Some(&responding), out);
        }
        reason.is_none()
    }

    /// The process that is reached where the voter `from` is configured to be. That it is there
    /// says more than what others heard of its starts; its vote counts with the right directory.
    pub(crate) fn check_voter(
        &mut self,
        now: Instant,
        from: NodeId,
        responding: &Introduction,
        is_vote: bool,
    ) -> Option<RefusalReason> {
        let ReplicaKey { id, directory_id } = responding.replica;
        // A Vote request names the directory, if the log does: another one refuses it by itself.
        // And no directory holds an id before all voters have begun the quorum.
        if id != from || self.voters().get(id).is_none() || self.founds_with_all() {
            return None;
        }
        if self.may_be_emptied(id, is_vote) || is_vote && self.is_vote_of_empty_log_unsafe() {
            return is_vote.then_some(RefusalReason::OtherDirectory);
        }
        let is_voter = self.voters().contains(responding.replica);
        let is_emptied = is_voter && self.is_emptied(responding.replica, responding.start);
        if self.has_voters_in_log() && !is_emptied {
            let are_voters = is_voter && self.is_voter();
            if let Some(identities) = self.identities.as_mut().filter(|_| are_voters) {
                let known = identities.held.get(&id).map(|held| held.holder.start);
                if id != identities.own.replica.id && known != Some(responding.start) {
                    identities.change(id, now, directory_id, responding.start);
                }
            }
            return None;
        }
        let is_mutant = self.is_mutant(Mutant::StrayHeard);
        let replacement_ms = REPLACEMENT_FETCH_TIMEOUTS * self.config.fetch_timeout_ms;
        let is_pair = self.voters().len() == 2;
        let identities = self.identities.as_mut()?;
        if id == identities.own.replica.id {
            return None;
        }
        match identities.held.get(&id) {
            Some(held) if held.holder.directory_id != directory_id || is_emptied => {
                // Of two voters this one is all that are left, and in sync with itself.
                let is_lost = is_pair && now.ms_since(held.seen_at) >= replacement_ms;
                if !is_lost {
                    return (is_vote && !is_mutant).then_some(RefusalReason::OtherDirectory);
                }
                identities.change(id, now, directory_id, responding.start);
            }
            Some(held) if held.holder.start == responding.start => {}
            _ => identities.change(id, now, directory_id, responding.start),
        }
        identities.on_seen(id, now, Some(&responding.endpoint));
        None
    }

    /// Takes over what the leader knows of the processes behind the voter ids. Whether all of it is
    /// stored.
    pub(crate) fn learn_holders(&mut self, now: Instant, holders: &[Holder]) -> bool {
        let Some(identities) = &mut self.identities else {
            return true;
        };
        for holder in holders {
            let is_voter = self.voters.current().get(holder.id).is_some();
            let known = identities.held.get(&holder.id).map(|held| held.holder);
            if is_voter && holder.id != identities.own.replica.id && known != Some(*holder) {
                identities.change(holder.id, now, holder.directory_id, holder.start);
            }
        }
        identities.stored >= identities.version
    }

    /// The processes behind all voter ids, as a leader tells them to the other voters.
    pub(crate) fn told_holders(&self) -> Vec<Holder> {
        let own = self.introduction().map(|own| Holder {
            id: own.replica.id,
            directory_id: own.replica.directory_id,
            start: own.start,
        });
        own.into_iter().chain(self.holders()).collect()
    }

    /// A voter is sent the holders of `version`.
    pub(crate) fn on_telling(&mut self, voter: NodeId, version: u64) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.voters.get_mut(&voter)
        {
            progress.telling = version;
        }
    }

    /// A leader that this replica follows gave a sign of life: what it said of the others holds. It
    /// says that to voters only.
    pub(crate) fn on_vouched(&mut self, now: Instant) {
        let is_voter = self.is_voter();
        if let Some(identities) = self.identities.as_mut().filter(|_| is_voter) {
            identities.vouched_at = Some(now);
        }
    }

    /// A large response is arriving at a voter: the process that asked for it lives.
    pub(crate) fn on_voter_receives(&mut self, now: Instant, id: NodeId) {
        if let Some(identities) = &mut self.identities {
            identities.on_seen(id, now, None);
        }
    }

    /// The silence of others counts from the start of this leadership on.
    pub(crate) fn on_leads(&mut self, now: Instant) {
        self.history.elected_after = self.log.last_epoch();
        if self.voters().len() > 1 {
            self.join_epoch();
        }
        if let Some(identities) = &mut self.identities {
            identities.leads_since = now;
        }
    }

    /// The connection of a voter's Fetch closed.
    pub(crate) fn on_voter_left(&mut self, id: NodeId) {
        if let Some(identities) = &mut self.identities {
            let latest = identities.latest;
            if let Some(held) = identities.held.get_mut(&id) {
                held.left_at = Some(latest.max(held.seen_at));
            }
        }
    }

    /// Whether the process that asks may have the vote that this replica gave in its epoch to a
    /// process with the same id and directory: only if it is the same start.
    pub(crate) fn has_vote_of_start(&self) -> bool {
        let Some(identities) = &self.identities else {
            return true;
        };
        identities.asking == 0
            || identities.voted == Some((self.epoch(), identities.asking))
            || self.is_mutant(Mutant::CopyHeard)
    }

    /// The vote of this epoch goes to the process that asks.
    pub(crate) fn on_voted(&mut self) {
        let epoch = self.epoch();
        if let Some(identities) = &mut self.identities {
            identities.voted = Some((epoch, identities.asking));
        }
    }
}
