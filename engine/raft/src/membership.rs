//! Voter changes (KIP-853) and reassignment (KIP-595).
//!
//! The leader changes the voter set by appending a record, under these rules:
//!
//! - A new set differs from the previous one by one voter, and the previous one must be committed.
//!   So their majorities always overlap (Raft thesis, 4.1).
//! - A leader changes nothing until a record of its own epoch is committed.
//! - A new voter must have caught up. A majority of the new set must be fetching, and must have
//!   responded after the change was requested (`change_check`).
//! - A leader never removes itself. It transfers leadership, and its successor removes it.
//!
//! In a *reassignment*, an operator names a target set, and the leader makes the single changes
//! itself. It removes dead voters first, then alternates additions and removals, and leaves its own
//! removal for last. The target is stored in the log, so each new leader continues the work. Dead
//! voters go first because they count towards the size of the majority without helping to reach it.
//! Joint consensus could change several voters at once, but Kafka nodes do not implement it.

pub(crate) mod addresses;
pub(crate) mod change_check;
pub(crate) mod discovery;
mod emptied;
pub(crate) mod formats;
mod moved_sole_voter;
mod replaced_targets;
pub(crate) mod upgrade;
pub(crate) mod voters;

use crate::config::{Obstacle, TargetDescription};
use crate::identity::Introduction;
use crate::membership::change_check::RequiredResponses;
use crate::membership::voters::{Reassignment, VotersRecord};
use crate::message::LeaderInfo;
use crate::mutant::Mutant;
use crate::output::{Output, Outputs};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::roles::leader::Leader;
use crate::transfer::TransferCause;
use alloc::vec::Vec;
use quorate_types::{Endpoint, Instant, NodeId, Offset, ReplicaKey, Voter, VoterSet};

/// One change of the voters (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// Promotes an observer to a voter.
    Add(Voter),
    /// Demotes a voter to an observer.
    Remove(ReplicaKey),
    /// Changes the address of a voter.
    Update(Voter),
}

/// The reason why a voter change was rejected. Nothing was appended to the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChangeError {
    /// This replica is not the leader.
    NotLeader(LeaderInfo),
    /// The voter set is static: it comes from the configuration instead of the log.
    ConfiguredVoters,
    /// The voter set is already stored in the log.
    LoggedVoters,
    /// The listed nodes have not reported support for the change.
    Unsupported(Vec<NodeId>),
    /// The change should be retried. The leader is waiting for one of these:
    ///
    /// - The commit of the previous change.
    /// - The commit of the first record of its epoch.
    /// - Responses from the members of the resulting voter set.
    NotReady,
    /// A reassignment is under way.
    Reassigning,
    /// There is no reassignment to cancel.
    NotReassigning,
    /// A voter with this id already exists.
    AlreadyVoter,
    /// There is no such voter.
    NotVoter,
    /// The replica cannot become a voter yet, for one of these reasons:
    ///
    /// - It is not fetching, or has not caught up.
    /// - It is not allowed to lead.
    /// - Its address has not been verified yet.
    NotCaughtUp,
    /// Too few members of the new voter set are fetching to form a majority.
    NoMajority,
    /// The voter set is invalid, for example because it is empty or repeats an id.
    InvalidVoters,
    /// The leader is transferring leadership, for example because it is being removed. Retry the
    /// change on its successor.
    HandingOver,
    /// The change would remove the leader, and no remaining voter can take over.
    NoSuccessor,
}

/// The next action of a reassignment.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ReassignmentStep {
    Write(VoterSet),
    HandOver,
    Wait,
}

impl Raft {
    /// Adds, removes or updates one voter. The change is complete once the returned offset is
    /// committed.
    ///
    /// To add or remove a voter, the first call contacts the members of the resulting voter set and
    /// returns [`VoterChangeError::NotReady`], unless no response is needed. Retry until they have
    /// responded. The same applies to starting and cancelling a reassignment, but not to an address
    /// update.
    ///
    /// The leader does not remove itself. It starts a leadership transfer if possible, and returns
    /// an error. Retry the removal on its successor.
    ///
    /// # Errors
    /// Returns why the change is not possible now. Nothing is appended in that case.
    pub fn change_voters(
        &mut self,
        now: Instant,
        change: &VoterChange,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.voters_record_for_change()?;
        let is_update = matches!(change, VoterChange::Update(_));
        let may_mix = self.has_planted_bug(Mutant::ChangeDuringReassignment);
        if record.reassignment.is_some() && !is_update && !may_mix {
            return Err(VoterChangeError::Reassigning);
        }
        let drops_target = self.has_planted_bug(Mutant::UpdateDropsTarget);
        let reassignment = record.reassignment.clone().filter(|_| !drops_target);
        let current = &record.voters;
        let next = match change {
            VoterChange::Add(voter) => {
                if current.get(voter.key.id).is_some() {
                    return Err(VoterChangeError::AlreadyVoter);
                }
                if self.is_unable_to_read_log(voter.key) {
                    return Err(VoterChangeError::Unsupported([voter.key.id].to_vec()));
                }
                if !self.has_caught_up(now, voter.key) {
                    return Err(VoterChangeError::NotCaughtUp);
                }
                with_voter(current, voter.clone())
            }
            VoterChange::Remove(key) => {
                if !contains_voter(current, *key) {
                    return Err(VoterChangeError::NotVoter);
                }
                if current.len() == 1 {
                    return Err(VoterChangeError::InvalidVoters);
                }
                without_voter(current, *key)
            }
            VoterChange::Update(voter) => {
                if !contains_voter(current, voter.key) {
                    return Err(VoterChangeError::NotVoter);
                }
                with_voter(&without_voter(current, voter.key), voter.clone())
            }
        };
        if let VoterChange::Add(voter) | VoterChange::Update(voter) = change
            && !self.check_address(now, voter)
        {
            return Err(VoterChangeError::NotCaughtUp);
        }
        if !self.has_live_majority(now, &next) {
            return Err(VoterChangeError::NoMajority);
        }
        // A new address changes no majority.
        if !is_update {
            self.poll_liveness_check(
                now,
                RequiredResponses::for_voter_change(self.voters(), &next),
                out,
            )?;
        }
        if !next.contains(self.config.local) && !self.has_planted_bug(Mutant::LeaderRemovesItself) {
            return Err(self.transfer_leadership_for_removal(now, &next, out));
        }
        let offset = self.append_voters(now, next, reassignment, &[], out);
        self.run_after_input(now, out);
        Ok(offset)
    }

    /// Starts a reassignment that changes the voters to `target` one at a time, replacing the
    /// target of any reassignment in progress.
    ///
    /// The target is durable once the returned offset is committed. A target that is already in the
    /// log is not appended again.
    ///
    /// # Errors
    /// Returns why the reassignment cannot start now. Nothing is appended in that case.
    pub fn reassign_voters(
        &mut self,
        now: Instant,
        target: &[ReplicaKey],
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.voters_record_for_change()?;
        let is_twice = |key: &ReplicaKey| target.iter().filter(|one| one.id == key.id).count() > 1;
        if target.is_empty() || target.iter().any(is_twice) {
            return Err(VoterChangeError::InvalidVoters);
        }
        let record = record.clone();
        self.poll_liveness_check(
            now,
            self.responses_required_for_target(now, &record, target)?,
            out,
        )?;
        let is_in_log = match &record.reassignment {
            Some(known) => known.target == target,
            None => {
                let order = target.iter().map(|key| &key.id);
                matches_target(&record.voters, target) && order.eq(&record.order)
            }
        };
        if is_in_log {
            return Ok(record.offset);
        }
        let voters = record.voters.clone();
        let before = || voters.voters().iter().map(|voter| voter.key).collect();
        let original = record
            .reassignment
            .as_ref()
            .map(|known| known.original.clone());
        let reassignment = Reassignment {
            target: target.to_vec(),
            original: original.unwrap_or_else(before),
        };
        let offset = self.append_next_voter_set(now, voters, reassignment, out);
        self.run_after_input(now, out);
        Ok(offset)
    }

    /// Returns which replicas must respond before a reassignment to `target` is accepted.
    fn responses_required_for_target(
        &self,
        now: Instant,
        record: &VotersRecord,
        target: &[ReplicaKey],
    ) -> Result<RequiredResponses, VoterChangeError> {
        let mut needs = RequiredResponses::for_voter_change(&record.voters, &record.voters);
        let live = target
            .iter()
            .filter(|key| self.is_replica_live(now, **key))
            .count();
        match &record.reassignment {
            Some(known) if known.target == target => return Ok(needs),
            // An operator who names the current voters may mean a new directory that has not
            // fetched yet.
            None if matches_target(&record.voters, target) => {
                if live < target.len() {
                    return Err(VoterChangeError::NotCaughtUp);
                }
                needs.mandatory_replicas = target.to_vec();
            }
            _ if live <= target.len() / 2 && !self.has_planted_bug(Mutant::MajorityNotChecked) => {
                return Err(VoterChangeError::NoMajority);
            }
            _ => {}
        }
        let with_address = |key: &ReplicaKey| {
            let endpoint = self.endpoint_of(*key)?;
            Some(Voter {
                key: *key,
                endpoint,
            })
        };
        let joining = target
            .iter()
            .filter(|key| !contains_voter(&record.voters, **key));
        needs.observers = joining.filter_map(with_address).collect();
        needs.majority_set = target.to_vec();
        Ok(needs)
    }

    /// Cancels the reassignment by returning to the original voters. A second cancellation keeps
    /// the current voters, because an original voter may be permanently lost.
    ///
    /// # Errors
    /// Returns why the cancellation is not possible now. Nothing is appended in that case.
    pub fn cancel_reassignment(
        &mut self,
        now: Instant,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.voters_record_for_change()?;
        let Some(known) = record.reassignment.clone() else {
            return Err(VoterChangeError::NotReassigning);
        };
        let voters = record.voters.clone();
        self.poll_liveness_check(
            now,
            RequiredResponses::for_voter_change(&voters, &voters),
            out,
        )?;
        let offset = if known.target == known.original {
            self.append_voters(now, voters, None, &[], out)
        } else {
            let back = Reassignment {
                target: known.original.clone(),
                original: known.original,
            };
            self.append_next_voter_set(now, voters, back, out)
        };
        self.run_after_input(now, out);
        Ok(offset)
    }

    /// Appends the voter set that the quorum was formatted with, unless it is already in the log.
    pub(crate) fn maybe_append_initial_voters(&mut self, now: Instant, out: &mut Outputs) {
        if let Some(record) = self.voters_record()
            && record.offset < Offset(0)
        {
            let voters = record.voters.clone();
            self.append_voters(now, voters, None, &[], out);
        }
    }

    /// Records that a fetching replica supports voter changes, along with its endpoint. This is
    /// forgotten when the leadership ends.
    pub fn on_voter_candidate(&mut self, voter: Voter) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.replica_progress_mut(voter.key)
            && progress.endpoint.as_ref() != Some(&voter.endpoint)
        {
            progress.endpoint = Some(voter.endpoint);
        }
    }

    /// Records the endpoint and capabilities of the sender of a Fetch. If a voter's address has
    /// changed, tries to update it in the log.
    pub(crate) fn record_fetcher_identity(
        &mut self,
        now: Instant,
        sender: &Introduction,
        out: &mut Outputs,
    ) {
        self.record_process_start_id(now, sender);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.replica_progress_mut(sender.replica) else {
            return;
        };
        progress.is_quorate_node = true;
        sender.endpoint.clone_into_option(&mut progress.endpoint);
        let is_moved =
            |voter: &Voter| voter.key == sender.replica && voter.endpoint != sender.endpoint;
        if self.has_voters_in_log() && self.voters().get(sender.replica.id).is_some_and(is_moved) {
            let voter = Voter {
                key: sender.replica,
                endpoint: sender.endpoint.clone(),
            };
            // A failure is retried on the next Fetch.
            let _ = self.change_voters(now, &VoterChange::Update(voter), out);
        }
        self.verify_own_address_by_observer(sender.replica);
        self.maybe_promote_emptied_voter(now, sender, out);
    }

    /// Returns the endpoint that a replica advertised to this leader.
    #[must_use]
    pub fn endpoint_of(&self, key: ReplicaKey) -> Option<Endpoint> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        leader.replica_progress(key)?.endpoint.clone()
    }

    /// Returns the key of the replica with the given node id and [start id](crate#start-id), if it
    /// fetches from this leader.
    #[must_use]
    pub fn find_replica_by_start_id(
        &self,
        now: Instant,
        id: NodeId,
        start: u64,
    ) -> Option<ReplicaKey> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let mut all = leader
            .voters
            .values()
            .chain(leader.observers.iter_active(now));
        Some(
            all.find(|one| (one.key.id, one.process_start_id) == (id, start))?
                .key,
        )
    }

    /// Resolves a node id to a replica, if this replica is the leader.
    ///
    /// If several replicas have that id, the order of preference is: a fetching voter, a fetching
    /// observer, a silent voter, a silent observer.
    #[must_use]
    pub fn replica_with_id(&self, now: Instant, id: NodeId) -> Option<ReplicaKey> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if id == self.local_id() {
            return Some(self.config.local);
        }
        let is_live = |progress: &&Progress| {
            progress.key.id == id && progress.is_live(now, self.config.fetch_timeout_ms)
        };
        let voter = self.voters().get(id).map(|voter| voter.key);
        if leader.voters.get(&id).is_some_and(|voter| is_live(&voter)) {
            return voter;
        }
        let observers = || {
            leader
                .observers
                .iter_active(now)
                .filter(|one| one.key.id == id)
        };
        let fetches = observers().find(is_live).map(|progress| progress.key);
        let known = || observers().next().map(|progress| progress.key);
        fetches.or(voter).or_else(known)
    }

    /// Returns whether two different data directories recently fetched with this node id. One of
    /// the processes may have just died.
    #[must_use]
    pub fn has_two_directories(&self, now: Instant, id: NodeId) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let is_live = |progress: &Progress| progress.is_live(now, self.config.fetch_timeout_ms);
        let others = leader
            .observers
            .iter_active(now)
            .filter(|one| one.key.id == id);
        let all = leader.voters.get(&id).into_iter().chain(others);
        all.filter(|one| is_live(one)).count() > 1
    }

    /// Returns the target voters of the current reassignment, each with the reason why it cannot be
    /// promoted yet.
    pub(crate) fn describe_target_voters(&self, now: Instant) -> Vec<TargetDescription> {
        let reassignment = self
            .voters_record()
            .and_then(|record| record.reassignment.as_ref());
        let targets = reassignment.map_or(&[][..], |known| &known.target);
        let describe = |replica: &ReplicaKey| TargetDescription {
            replica: *replica,
            obstacle: self.obstacle(now, *replica),
        };
        targets.iter().map(describe).collect()
    }

    /// Returns why a replica cannot become a voter now, or `None` if it can or already is one. Only
    /// the leader can tell, so any other node returns `None`.
    #[must_use]
    pub fn obstacle(&self, now: Instant, replica: ReplicaKey) -> Option<Obstacle> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if contains_voter(self.voters(), replica) {
            return None;
        }
        let progress = leader.observers.get(replica);
        let is_live =
            |known: &&Progress| known.has_fetched_within(now, self.config.fetch_timeout_ms);
        let Some(progress) = progress.filter(is_live) else {
            return Some(Obstacle::Silent);
        };
        if progress.endpoint.is_none() {
            return Some(Obstacle::Unsupported);
        }
        if self.has_caught_up(now, replica) {
            return None;
        }
        let committed = leader.high_watermark.unwrap_or_default();
        let missing = committed.0 - progress.flushed_end_offset.unwrap_or_default().0;
        Some(Obstacle::Lagging(missing.max(0).unsigned_abs()))
    }

    /// Checks that this replica is a leader that may append a new voter set now.
    pub(crate) fn check_voter_change_allowed(&self) -> Result<(), VoterChangeError> {
        let State::Leader(leader) = &self.state else {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        };
        if !leader.has_appended_leader_change || self.has_storage_failed {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        }
        if leader.is_transferring_leadership() {
            return Err(VoterChangeError::HandingOver);
        }
        let newest = self.voters.latest_record().map(|record| record.offset);
        let newest = newest.filter(|_| !self.has_planted_bug(Mutant::TwoChangesAtOnce));
        let is_early = self.has_planted_bug(Mutant::VotersChangedTooEarly);
        match leader
            .high_watermark
            .or(self.committed_offset.filter(|_| is_early))
        {
            Some(committed) if newest.is_none_or(|offset| offset < committed) => Ok(()),
            _ => Err(VoterChangeError::NotReady),
        }
    }

    pub(crate) fn voters_record_for_change(&self) -> Result<&VotersRecord, VoterChangeError> {
        if let State::Leader(_) = &self.state
            && !self.has_voters_in_log()
        {
            return Err(VoterChangeError::ConfiguredVoters);
        }
        self.check_voter_change_allowed()?;
        self.voters_record()
            .ok_or(VoterChangeError::ConfiguredVoters)
    }

    /// Returns whether an observer cannot read the log version in use, and so must not vote. It may
    /// have caught up before that version was raised.
    fn is_unable_to_read_log(&self, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let observer = leader.observers.get(key);
        observer.is_some_and(|one| self.check_peer_can_read_log(one.sender_metadata).is_some())
    }

    /// Returns whether an observer is ready for promotion: it was caught up within the last
    /// election timeout (Raft thesis, 4.2.1), is still fetching and is allowed to lead.
    fn has_caught_up(&self, now: Instant, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        if self.has_planted_bug(Mutant::LaggardAdded) {
            return true;
        }
        let is_recent = |progress: &Progress| {
            let caught_up = progress.last_caught_up;
            caught_up.is_some_and(|at| now.ms_since(at) < self.config.election_timeout_ms)
                && progress.has_fetched_within(now, self.config.fetch_timeout_ms)
        };
        leader.observers.get(key).is_some_and(is_recent) && !self.is_ineligible_to_lead(key)
    }

    /// Returns whether a majority of `voters` is alive, counting this leader.
    fn has_live_majority(&self, now: Instant, voters: &VoterSet) -> bool {
        let live = voters.voters().iter();
        let live = live
            .filter(|voter| self.is_replica_live(now, voter.key))
            .count();
        live >= voters.majority() || self.has_planted_bug(Mutant::MajorityNotChecked)
    }

    /// Returns whether `key` is this leader or a replica that is fetching from it.
    fn is_replica_live(&self, now: Instant, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        // The process behind a closed connection has most likely died.
        let fetches = |known: &Progress| known.is_live(now, self.config.fetch_timeout_ms);
        key == self.config.local || leader.replica_progress(key).is_some_and(fetches)
    }

    /// Returns whether a node has not fetched from this leader for so long that clients should not
    /// be directed to it.
    #[must_use]
    pub fn is_silent(&self, now: Instant, id: NodeId) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let observers = leader.observers.active_with_id(now, id);
        let known = leader.voters.get(&id).into_iter().chain(observers);
        let heard_at = known
            .map(|one| one.last_fetch)
            .max()
            .flatten()
            .unwrap_or(leader.leading_since)
            .max(leader.leading_since);
        id != self.local_id() && now.ms_since(heard_at) >= self.liveness_timeout_ms()
    }

    /// Returns how long a replica must be silent to be presumed dead.
    fn liveness_timeout_ms(&self) -> u64 {
        self.config.fetch_timeout_ms * 3 / 2
    }

    /// Starts a leadership transfer to the best voter in `staying`, and returns the error to report
    /// for the pending change.
    fn transfer_leadership_for_removal(
        &mut self,
        now: Instant,
        staying: &VoterSet,
        out: &mut Outputs,
    ) -> VoterChangeError {
        let State::Leader(leader) = &self.state else {
            return VoterChangeError::NotLeader(self.leader_info());
        };
        if leader.transfer_state.active_transfer().is_some() {
            return VoterChangeError::HandingOver;
        }
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let is_live = |key: &ReplicaKey| {
            let known = leader.replica_progress(*key);
            let stays = staying.contains(*key) || self.has_planted_bug(Mutant::LeavingVoterLeads);
            let known = known.filter(|known| !known.is_ineligible_to_lead());
            stays && known.is_some_and(|known| known.has_fetched_within(now, fetch_timeout_ms))
        };
        // Prefer a Quorate node, because a Kafka leader does not continue a reassignment.
        let takes_steps = |key: &ReplicaKey| {
            leader
                .replica_progress(*key)
                .is_some_and(|known| known.process_start_id != 0)
        };
        let there: Vec<ReplicaKey> = self
            .ranked_successors(now, leader)
            .into_iter()
            .filter(is_live)
            .collect();
        let best = there.iter().find(|key| takes_steps(key));
        let successor = best.or(there.first()).copied();
        let Some(successor) = successor else {
            return VoterChangeError::NoSuccessor;
        };
        self.begin_transfer(now, successor.id, TransferCause::Removal, None, out);
        VoterChangeError::HandingOver
    }

    /// Appends the next voter set of a reassignment. The final set ends the reassignment, and lists
    /// the voters in the order in which the operator gave them.
    fn append_next_voter_set(
        &mut self,
        now: Instant,
        voters: VoterSet,
        reassignment: Reassignment,
        out: &mut Outputs,
    ) -> Offset {
        if matches_target(&voters, &reassignment.target) {
            return self.append_voters(now, voters, None, &reassignment.target, out);
        }
        self.append_voters(now, voters, Some(reassignment), &[], out)
    }

    /// Appends a voters record and returns its offset. In the order shown to operators, the voters
    /// in `first` come first, and the others keep their previous order.
    pub(crate) fn append_voters(
        &mut self,
        now: Instant,
        voters: VoterSet,
        reassignment: Option<Reassignment>,
        first: &[ReplicaKey],
        out: &mut Outputs,
    ) -> Offset {
        assert!(
            voters.contains(self.config.local) || self.has_planted_bug(Mutant::LeaderRemovesItself),
            "a leader outside its own voters {voters:?}"
        );
        let epoch = self.epoch();
        // The first record follows one that sets the kraft.version, in the same batch.
        let before = self.voters_record();
        let records = if before.is_some_and(|record| record.offset >= Offset(0)) {
            1
        } else {
            2
        };
        let mut order: Vec<NodeId> = first.iter().map(|key| key.id).collect();
        order.extend(before.iter().flat_map(|record| &record.order));
        order.extend(voters.voters().iter().map(|voter| voter.key.id));
        let order = distinct_voter_ids(order, &voters);
        let end = Offset(self.log.end().0 + records);
        let base_offset = self.log.extend_to_offset(end, epoch);
        let offset = Offset(end.0 - 1);
        let record = VotersRecord {
            offset,
            voters,
            order,
            reassignment,
        };
        self.voters.push(record.clone());
        out.push(Output::AppendVoters {
            base_offset,
            epoch,
            record,
        });
        self.on_voters_changed(now, out);
        offset
    }

    /// Updates the leader's state for a new voter set, moving replication progress between voters
    /// and observers.
    fn on_voters_changed(&mut self, now: Instant, out: &mut Outputs) {
        let local = self.local_id();
        let others = self.voters().voters().iter().map(|voter| voter.key);
        let others: Vec<ReplicaKey> = others.filter(|key| key.id != local).collect();
        let check_quorum_at = now.plus_ms(self.check_quorum_timeout_ms());
        let serves_uncommitted = self.has_planted_bug(Mutant::RemovalToldEarly);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.set_tracked_voters(now, &others, check_quorum_at, serves_uncommitted);
        // The next change needs a round of its own.
        leader.voter_change_liveness_checks.clear();
        // The process that fetched as an observer holds the id from now on.
        let identities = &mut self.voter_process_table;
        for (id, progress) in leader.voters.iter() {
            let directory_id = progress.key.directory_id;
            let known = identities.voter_processes.get(id).map(|held| held.process);
            let is_known = known.is_some_and(|known| {
                (known.directory_id, known.start) == (directory_id, progress.process_start_id)
            });
            if let Some(at) = progress
                .last_fetch
                .filter(|_| progress.process_start_id != 0)
            {
                if !is_known {
                    identities.set_voter_process(*id, at, directory_id, progress.process_start_id);
                }
                identities.mark_voter_seen(*id, at, progress.endpoint.as_ref());
            }
        }
        let successor = leader
            .transfer_state
            .active_transfer()
            .map(|transfer| transfer.successor);
        if successor.is_some_and(|id| !others.iter().any(|key| key.id == id)) {
            self.abort_transfer(out);
        }
        self.forget_former_voters();
        self.maybe_advance_high_watermark(now, out);
    }

    /// Drops the state kept about replicas that are no longer voters.
    pub(crate) fn forget_former_voters(&mut self) {
        self.clear_voter_table_if_observer();
        let voters = self.voters.current();
        self.unreachable_voters
            .retain(|id| voters.get(*id).is_some());
        self.leader_eligibility.retain_voters(voters);
        let identities = &mut self.voter_process_table;
        let before = identities.voter_processes.len();
        identities
            .voter_processes
            .retain(|id, _| voters.get(*id).is_some());
        // Persist the removal, or the stale holder would apply after a restart if its id is
        // added again.
        identities.version += u64::from(identities.voter_processes.len() < before);
    }

    /// Appends a voters record if the verified address of this leader or another voter differs from
    /// the one in the log.
    pub(crate) fn maybe_update_voter_address(&mut self, now: Instant, out: &mut Outputs) {
        let Some(voter) = self.voter_with_changed_address() else {
            return;
        };
        let Ok(record) = self.voters_record_for_change() else {
            return;
        };
        let reassignment = record.reassignment.clone();
        let voters = with_voter(&without_voter(&record.voters, voter.key), voter);
        self.append_voters(now, voters, reassignment, &[], out);
    }

    /// Takes the next step of a reassignment, if there is one and it can be taken.
    pub(crate) fn maybe_advance_reassignment(&mut self, now: Instant, out: &mut Outputs) {
        let leader_since = match &self.state {
            State::Leader(leader) => leader.epoch_start_offset,
            _ => return,
        };
        let is_reassigning = |record: &VotersRecord| {
            let is_forgotten =
                self.has_planted_bug(Mutant::TargetForgotten) && record.offset < leader_since;
            record.reassignment.is_some() && !is_forgotten
        };
        if !self.voters_record().is_some_and(is_reassigning)
            || self.check_voter_change_allowed().is_err()
        {
            return;
        }
        if self.has_pending_voter_change(now) {
            return;
        }
        let Some((record, reassignment)) = self
            .voters_record()
            .and_then(|record| Some((record, record.reassignment.clone()?)))
        else {
            return;
        };
        if let Some(next) = self.retarget_reassignment(now, &reassignment) {
            self.append_next_voter_set(now, record.voters.clone(), next, out);
            return;
        }
        match self.next_reassignment_step(now, &record.voters, &reassignment.target) {
            ReassignmentStep::Write(voters) if self.has_live_majority(now, &voters) => {
                let needs = self.responses_required_for_next_set(now, &voters);
                if self.poll_liveness_check(now, needs, out).is_ok() {
                    self.append_next_voter_set(now, voters, reassignment, out);
                }
            }
            ReassignmentStep::HandOver => {
                let mut staying = record.voters.clone();
                for voter in record.voters.voters() {
                    if !reassignment.target.contains(&voter.key) {
                        staying = without_voter(&staying, voter.key);
                    }
                }
                self.transfer_leadership_for_removal(now, &staying, out);
            }
            ReassignmentStep::Write(_) | ReassignmentStep::Wait => {}
        }
    }

    /// Returns which replicas must respond before a reassignment moves to the voter set `next`.
    ///
    /// Dead voters are removed first. So any other step waits until each remaining outgoing voter
    /// has responded or is presumed dead.
    fn responses_required_for_next_set(&self, now: Instant, next: &VoterSet) -> RequiredResponses {
        let mut needs = RequiredResponses::for_voter_change(self.voters(), next);
        needs.is_reassignment_step = true;
        let keys = self.voters().voters().iter().map(|voter| voter.key);
        let mut removed = keys.clone().filter(|key| !contains_voter(next, *key));
        if !removed.any(|key| self.is_voter_presumed_dead(now, key))
            && !self.has_planted_bug(Mutant::DeadRemovedLast)
        {
            let leaving =
                keys.filter(|key| contains_voter(next, *key) && self.is_voter_being_removed(*key));
            needs.mandatory_replicas.extend(leaving);
        }
        needs
    }

    /// Returns whether a voter has not fetched from this leader for so long that it is presumed
    /// dead.
    fn is_voter_presumed_dead(&self, now: Instant, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let last_fetch = leader
            .replica_progress(key)
            .and_then(|progress| progress.last_fetch);
        let heard_at = last_fetch
            .unwrap_or(leader.leading_since)
            .max(leader.leading_since);
        key != self.config.local && now.ms_since(heard_at) >= self.liveness_timeout_ms()
    }

    fn next_reassignment_step(
        &self,
        now: Instant,
        voters: &VoterSet,
        target: &[ReplicaKey],
    ) -> ReassignmentStep {
        let State::Leader(leader) = &self.state else {
            return ReassignmentStep::Wait;
        };
        let local = self.config.local;
        let keys = || voters.voters().iter().map(|voter| voter.key);
        let leaving: Vec<ReplicaKey> = keys().filter(|key| !target.contains(key)).collect();
        let joining = target
            .iter()
            .filter(|key| keys().all(|voter| voter != **key));
        let joining: Vec<ReplicaKey> = joining.copied().collect();
        // A dead voter only increases the required majority. Adding a voter first would make the
        // next failure fatal.
        let first = leaving
            .iter()
            .find(|key| self.is_voter_presumed_dead(now, **key));
        if let Some(silent) = first.filter(|_| !self.has_planted_bug(Mutant::DeadRemovedLast)) {
            return ReassignmentStep::Write(without_voter(voters, *silent));
        }
        if !joining.is_empty() && joining.len() >= leaving.len() {
            let is_free =
                |key: &&ReplicaKey| voters.get(key.id).is_none() && self.has_caught_up(now, **key);
            let ready = joining.iter().filter(is_free);
            let ready = ready
                .filter(|key| !self.is_unable_to_read_log(**key) && self.is_promotable(key.id));
            let ready = ready.filter_map(|key| leader.observers.get(*key));
            let ready = ready.filter(|one| {
                one.as_voter()
                    .is_some_and(|it| self.is_address_verified(&it))
            });
            let best = ready.max_by_key(|progress| progress.flushed_end_offset);
            if let Some(best) = best.and_then(Progress::as_voter) {
                return ReassignmentStep::Write(with_voter(voters, best));
            }
            // A new directory with an existing id can only be added after the old voter is removed.
            let has_old = |key: &ReplicaKey| voters.get(key.id).is_some();
            if !joining.iter().all(has_old) {
                return ReassignmentStep::Wait;
            }
        }
        match leaving.iter().find(|key| **key != local) {
            Some(other) => ReassignmentStep::Write(without_voter(voters, *other)),
            None if leaving.is_empty() => ReassignmentStep::Wait,
            None => ReassignmentStep::HandOver,
        }
    }

    /// Returns whether the current reassignment removes this voter, which leaves it out of the
    /// leader's list of preferred successors.
    #[must_use]
    pub fn is_voter_being_removed(&self, key: ReplicaKey) -> bool {
        let reassignment = self
            .voters_record()
            .and_then(|record| record.reassignment.as_ref());
        reassignment.is_some_and(|reassignment| !reassignment.target.contains(&key))
    }
}

impl Progress {
    /// Returns the replica as a voter set entry, if its endpoint and directory id are known.
    pub(crate) fn as_voter(&self) -> Option<Voter> {
        let endpoint = self.endpoint.clone()?;
        let key = self.key;
        key.directory_id
            .is_defined()
            .then_some(Voter { key, endpoint })
    }
}

impl Leader {
    /// Returns the replication progress of a voter or observer.
    pub(crate) fn replica_progress(&self, key: ReplicaKey) -> Option<&Progress> {
        match self.voters.get(&key.id) {
            Some(voter) if voter.key == key => Some(voter),
            _ => self.observers.get(key),
        }
    }

    /// Makes `others` the tracked voters, and moves former voters to the observers.
    fn set_tracked_voters(
        &mut self,
        now: Instant,
        others: &[ReplicaKey],
        check_quorum_at: Instant,
        serves_uncommitted: bool,
    ) {
        let is_voter = |progress: &Progress| others.iter().any(|key| key.matches(progress.key));
        let former: Vec<NodeId> = self
            .voters
            .iter()
            .filter(|(_, progress)| !is_voter(progress))
            .map(|(id, _)| *id)
            .collect();
        for id in former {
            if let Some(progress) = self.voters.remove(&id) {
                self.observers.insert(progress);
            }
        }
        for key in others {
            if !self.voters.contains_key(&key.id) {
                let known = self.observers.remove(*key);
                let progress = known.unwrap_or_else(|| Progress::new(*key));
                self.voters.insert(key.id, progress);
            }
        }
        self.recently_fetched_voters
            .retain(|id| self.voters.contains_key(id));
        self.sends_uncommitted_to_observers = serves_uncommitted;
        if self.voters.is_empty() {
            (self.check_quorum_deadline, self.begin_quorum_epoch_deadline) = (None, None);
        } else {
            self.check_quorum_deadline.get_or_insert(check_quorum_at);
            self.begin_quorum_epoch_deadline
                .get_or_insert(now.plus_ms(1));
        }
    }
}

fn with_voter(voters: &VoterSet, voter: Voter) -> VoterSet {
    VoterSet::new(voters.voters().iter().cloned().chain([voter]).collect())
}

fn without_voter(voters: &VoterSet, key: ReplicaKey) -> VoterSet {
    let others = voters.voters().iter().filter(|voter| voter.key != key);
    VoterSet::new(others.cloned().collect())
}

/// Removes duplicates and non-voters from `ids`, preserving the order.
fn distinct_voter_ids(ids: Vec<NodeId>, voters: &VoterSet) -> Vec<NodeId> {
    let mut once = Vec::with_capacity(voters.len());
    for id in ids {
        if voters.get(id).is_some() && !once.contains(&id) {
            once.push(id);
        }
    }
    once
}

/// Returns whether `voters` consists of exactly the replicas in `target`.
fn matches_target(voters: &VoterSet, target: &[ReplicaKey]) -> bool {
    voters.len() == target.len() && target.iter().all(|key| contains_voter(voters, *key))
}

fn contains_voter(voters: &VoterSet, key: ReplicaKey) -> bool {
    voters.get(key.id).is_some_and(|voter| voter.key == key)
}
