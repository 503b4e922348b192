//! The leader changes the voters, one at a time.
//!
//! - A new set differs from the one before by one voter, and that one is committed first. So any
//!   majority of the one has a voter of the other (Raft thesis, 4.1).
//! - A leader changes nothing before a record of its own epoch is committed.
//! - A new voter has caught up. A majority of the new set fetches, and has responded after the
//!   request (`change_check`).
//! - No leader removes itself: it hands over first, and its successor removes it.
//!
//! An operator can also name the voters that are wanted. The leader then takes the steps by itself
//! (KIP-595, reassignment), and each new leader goes on with them.

pub(crate) mod addresses;
pub(crate) mod change_check;
pub(crate) mod discovery;
pub(crate) mod formats;
pub(crate) mod upgrade;
pub(crate) mod voters;

use crate::config::{Obstacle, TargetDescription};
use crate::handover::Cause;
use crate::identity::Introduction;
use crate::membership::change_check::Needs;
use crate::membership::voters::{Reassignment, VotersRecord};
use crate::message::LeaderInfo;
use crate::mutant::Mutant;
use crate::output::{Output, Outputs};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::roles::leader::Leader;
use crate::types::{Endpoint, Instant, NodeId, Offset, ReplicaKey, Voter, VoterSet};
use alloc::vec::Vec;

/// One change of the voters (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// A replica that fetches becomes a voter.
    Add(Voter),
    /// A voter becomes an observer.
    Remove(ReplicaKey),
    /// A voter is reached elsewhere.
    Update(Voter),
}

/// Why the voters stay as they are. Nothing was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChangeError {
    /// This replica does not lead.
    NotLeader(LeaderInfo),
    /// The configuration names the voters, not the log.
    ConfiguredVoters,
    /// The log names the voters already.
    LoggedVoters,
    /// These voters have not said that they support it.
    Unsupported(Vec<NodeId>),
    /// The change before this one is not committed yet, or nothing of this epoch is. Or the new
    /// voters have not responded yet. Repeat the call.
    NotReady,
    /// A reassignment is under way.
    Reassigning,
    /// There is no reassignment to cancel.
    NotReassigning,
    /// There is a voter with this id.
    AlreadyVoter,
    /// There is no such voter.
    NotVoter,
    /// The replica does not fetch, or has not caught up.
    NotCaughtUp,
    /// Of the new voters, too few fetch for a majority.
    NoMajority,
    /// An empty set of voters, or the same id twice.
    InvalidVoters,
    /// This leader is to go. It hands over first; its successor takes the change.
    HandingOver,
    /// This leader is to go, and no voter that stays can take over.
    NoSuccessor,
}

/// What a reassignment does next.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Write(VoterSet),
    HandOver,
    Wait,
}

impl Raft {
    /// Changes the voters by one. The change is done once the returned offset is committed.
    ///
    /// The first call asks the new voters and returns [`VoterChangeError::NotReady`]. Repeat it
    /// until they have responded. The same holds for a reassignment and its cancel.
    ///
    /// # Errors
    /// Nothing was written.
    pub fn change_voters(
        &mut self,
        now: Instant,
        change: &VoterChange,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.changeable_voters()?;
        let is_update = matches!(change, VoterChange::Update(_));
        let may_mix = self.is_mutant(Mutant::ChangeDuringReassignment);
        if record.reassignment.is_some() && !is_update && !may_mix {
            return Err(VoterChangeError::Reassigning);
        }
        let drops_target = self.is_mutant(Mutant::UpdateDropsTarget);
        let reassignment = record.reassignment.clone().filter(|_| !drops_target);
        let current = &record.voters;
        let next = match change {
            VoterChange::Add(voter) => {
                if current.get(voter.key.id).is_some() {
                    return Err(VoterChangeError::AlreadyVoter);
                }
                if self.is_too_old(voter.key) {
                    return Err(VoterChangeError::Unsupported([voter.key.id].to_vec()));
                }
                if !self.has_caught_up(now, voter.key) {
                    return Err(VoterChangeError::NotCaughtUp);
                }
                with(current, voter.clone())
            }
            VoterChange::Remove(key) => {
                if !has(current, *key) {
                    return Err(VoterChangeError::NotVoter);
                }
                if current.len() == 1 {
                    return Err(VoterChangeError::InvalidVoters);
                }
                without(current, *key)
            }
            VoterChange::Update(voter) => {
                if !has(current, voter.key) {
                    return Err(VoterChangeError::NotVoter);
                }
                with(&without(current, voter.key), voter.clone())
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
            self.check_change(now, Needs::of_change(self.voters(), &next), out)?;
        }
        if !next.contains(self.config.local) && !self.is_mutant(Mutant::LeaderRemovesItself) {
            return Err(self.give_way_to(now, &next, out));
        }
        let offset = self.append_voters(now, next, reassignment, &[], out);
        self.settle(now, out);
        Ok(offset)
    }

    /// Has the leader bring the voters to `target`, step by step. A reassignment that is under way
    /// gets the new target. The target is in the log once the returned offset is committed. A
    /// target that the log has already is not appended again.
    ///
    /// # Errors
    /// Nothing was written.
    pub fn reassign_voters(
        &mut self,
        now: Instant,
        target: &[ReplicaKey],
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.changeable_voters()?;
        let is_twice = |key: &ReplicaKey| target.iter().filter(|one| one.id == key.id).count() > 1;
        if target.is_empty() || target.iter().any(is_twice) {
            return Err(VoterChangeError::InvalidVoters);
        }
        let record = record.clone();
        self.check_change(now, self.needs_of_target(now, &record, target)?, out)?;
        let is_in_log = match &record.reassignment {
            Some(known) => known.target == target,
            None => {
                let order = target.iter().map(|key| &key.id);
                is_reached(&record.voters, target) && order.eq(&record.order)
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
        let offset = self.append_step(now, voters, reassignment, out);
        self.settle(now, out);
        Ok(offset)
    }

    /// The responses that a request for `target` needs.
    fn needs_of_target(
        &self,
        now: Instant,
        record: &VotersRecord,
        target: &[ReplicaKey],
    ) -> Result<Needs, VoterChangeError> {
        let mut needs = Needs::of_change(&record.voters, &record.voters);
        let live = target.iter().filter(|key| self.is_live(now, **key)).count();
        match &record.reassignment {
            Some(known) if known.target == target => return Ok(needs),
            // Whoever names the present voters may mean a new directory that has not fetched yet.
            None if is_reached(&record.voters, target) => {
                if live < target.len() {
                    return Err(VoterChangeError::NotCaughtUp);
                }
                needs.each_of = target.to_vec();
            }
            _ if live <= target.len() / 2 && !self.is_mutant(Mutant::MajorityNotChecked) => {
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
        let joining = target.iter().filter(|key| !has(&record.voters, **key));
        needs.observers = joining.filter_map(with_address).collect();
        needs.majority_of = target.to_vec();
        Ok(needs)
    }

    /// Leads the voters back to those before the reassignment. A second cancel stops where things
    /// stand: one of the original voters may be gone for good.
    ///
    /// # Errors
    /// Nothing was written.
    pub fn cancel_reassignment(
        &mut self,
        now: Instant,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.changeable_voters()?;
        let Some(known) = record.reassignment.clone() else {
            return Err(VoterChangeError::NotReassigning);
        };
        let voters = record.voters.clone();
        self.check_change(now, Needs::of_change(&voters, &voters), out)?;
        let offset = if known.target == known.original {
            self.append_voters(now, voters, None, &[], out)
        } else {
            let back = Reassignment {
                target: known.original.clone(),
                original: known.original,
            };
            self.append_step(now, voters, back, out)
        };
        self.settle(now, out);
        Ok(offset)
    }

    /// The first leader writes the voters that the quorum was formatted with.
    pub(crate) fn maybe_write_first_voters(&mut self, now: Instant, out: &mut Outputs) {
        if let Some(record) = self.voters_record()
            && record.offset < Offset(0)
        {
            let voters = record.voters.clone();
            self.append_voters(now, voters, None, &[], out);
        }
    }

    /// A replica that fetches from this leader says that it follows changes of the voters, and
    /// where it is reached. Forgotten when this replica leads no more.
    pub fn on_voter_candidate(&mut self, voter: Voter) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.progress_of(voter.key)
            && progress.endpoint.as_ref() != Some(&voter.endpoint)
        {
            progress.endpoint = Some(voter.endpoint);
        }
    }

    /// The same for a process that introduced itself, with each of its Fetches. If it is a voter
    /// that has moved, the log says so as soon as it can.
    pub(crate) fn on_fetched_by(&mut self, now: Instant, sender: &Introduction, out: &mut Outputs) {
        self.note_start(now, sender);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.progress_of(sender.replica) else {
            return;
        };
        progress.loads_snapshots = sender.loads_snapshots;
        if sender.kraft_version < 1 {
            return;
        }
        sender.endpoint.store_in(&mut progress.endpoint);
        let is_moved =
            |voter: &Voter| voter.key == sender.replica && voter.endpoint != sender.endpoint;
        if self.has_voters_in_log() && self.voters().get(sender.replica.id).is_some_and(is_moved) {
            let voter = Voter {
                key: sender.replica,
                endpoint: sender.endpoint.clone(),
            };
            // It comes with the next Fetch again.
            let _ = self.change_voters(now, &VoterChange::Update(voter), out);
        }
    }

    /// Where a replica said that it is reached as a voter.
    #[must_use]
    pub fn endpoint_of(&self, key: ReplicaKey) -> Option<Endpoint> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        leader.known(key)?.endpoint.clone()
    }

    /// The replica whose process has this start id, if it fetches from this leader.
    #[doc(hidden)]
    #[must_use]
    pub fn replica_with_start(&self, now: Instant, id: NodeId, start: u64) -> Option<ReplicaKey> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let mut all = leader.voters.values().chain(leader.observers.active(now));
        Some(all.find(|one| (one.key.id, one.start) == (id, start))?.key)
    }

    /// The replica that a node id stands for, if this replica leads: the voter, or the one that
    /// fetches if the voter is silent or there is none.
    #[must_use]
    pub fn replica_with_id(&self, now: Instant, id: NodeId) -> Option<ReplicaKey> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if id == self.local_id() {
            return Some(self.config.local);
        }
        let is_there = |progress: &&Progress| {
            progress.key.id == id && progress.is_there(now, self.config.fetch_timeout_ms)
        };
        let voter = self.voters().get(id).map(|voter| voter.key);
        if leader.voters.get(&id).is_some_and(|voter| is_there(&voter)) {
            return voter;
        }
        let observers = || leader.observers.active(now).filter(|one| one.key.id == id);
        let fetches = observers().find(is_there).map(|progress| progress.key);
        let known = || observers().next().map(|progress| progress.key);
        fetches.or(voter).or_else(known)
    }

    /// Whether two data directories with this id both fetch, or did a moment ago: the old process
    /// may have died just now.
    #[must_use]
    pub fn has_two_directories(&self, now: Instant, id: NodeId) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let is_there = |progress: &Progress| progress.is_there(now, self.config.fetch_timeout_ms);
        let others = leader.observers.active(now).filter(|one| one.key.id == id);
        let all = leader.voters.get(&id).into_iter().chain(others);
        all.filter(|one| is_there(one)).count() > 1
    }

    /// The targets of the reassignment that is under way, and what keeps each from being a voter.
    pub(crate) fn describe_targets(&self, now: Instant) -> Vec<TargetDescription> {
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

    /// Why a replica cannot become a voter now; `None` if it can, or is one.
    #[must_use]
    pub fn obstacle(&self, now: Instant, replica: ReplicaKey) -> Option<Obstacle> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if has(self.voters(), replica) {
            return None;
        }
        let progress = leader.observers.get(replica);
        let is_there =
            |known: &&Progress| known.has_fetched_within(now, self.config.fetch_timeout_ms);
        let Some(progress) = progress.filter(is_there) else {
            return Some(Obstacle::Silent);
        };
        if progress.endpoint.is_none() {
            return Some(Obstacle::Unsupported);
        }
        if self.has_caught_up(now, replica) {
            return None;
        }
        let committed = leader.high_watermark.unwrap_or_default();
        let missing = committed.0 - progress.end.unwrap_or_default().0;
        Some(Obstacle::Lagging(missing.max(0).unsigned_abs()))
    }

    /// Whether this leader may write a new set of voters now.
    pub(crate) fn check_may_change(&self) -> Result<(), VoterChangeError> {
        let State::Leader(leader) = &self.state else {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        };
        if !leader.has_begun || self.has_storage_failed {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        }
        if leader.is_handing_over() {
            return Err(VoterChangeError::HandingOver);
        }
        let newest = self.voters.record().map(|record| record.offset);
        let newest = newest.filter(|_| !self.is_mutant(Mutant::TwoChangesAtOnce));
        let is_early = self.is_mutant(Mutant::VotersChangedTooEarly);
        match leader
            .high_watermark
            .or(self.committed.filter(|_| is_early))
        {
            Some(committed) if newest.is_none_or(|offset| offset < committed) => Ok(()),
            _ => Err(VoterChangeError::NotReady),
        }
    }

    pub(crate) fn changeable_voters(&self) -> Result<&VotersRecord, VoterChangeError> {
        if let State::Leader(_) = &self.state
            && !self.has_voters_in_log()
        {
            return Err(VoterChangeError::ConfiguredVoters);
        }
        self.check_may_change()?;
        self.voters_record()
            .ok_or(VoterChangeError::ConfiguredVoters)
    }

    /// Whether a replica fetches that does not follow changes of the voters.
    fn is_too_old(&self, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        // It may have caught up before a switch of the format.
        let is_old = |known: &Progress| {
            known.is_quorate && known.endpoint.is_none()
                || self.too_old_to_serve(known.stamp).is_some()
        };
        leader.observers.get(key).is_some_and(is_old)
    }

    /// Whether a replica may become a voter: its last round of records took less than an election
    /// (Raft thesis, 4.2.1), it still fetches, and it may lead.
    fn has_caught_up(&self, now: Instant, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        if self.is_mutant(Mutant::LaggardAdded) {
            return true;
        }
        let is_recent = |progress: &Progress| {
            let caught_up = progress.last_caught_up;
            caught_up.is_some_and(|at| now.ms_since(at) < self.config.election_timeout_ms)
                && progress.has_fetched_within(now, self.config.fetch_timeout_ms)
        };
        leader.observers.get(key).is_some_and(is_recent) && !self.is_locked(key)
    }

    /// Whether of these voters a majority fetches, this leader included.
    fn has_live_majority(&self, now: Instant, voters: &VoterSet) -> bool {
        let live = voters.voters().iter();
        let live = live.filter(|voter| self.is_live(now, voter.key)).count();
        live >= voters.majority() || self.is_mutant(Mutant::MajorityNotChecked)
    }

    /// Whether this is the leader itself, or a replica that fetches from it.
    fn is_live(&self, now: Instant, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        // The process behind a closed connection has most likely died.
        let fetches = |known: &Progress| known.is_there(now, self.config.fetch_timeout_ms);
        key == self.config.local || leader.known(key).is_some_and(fetches)
    }

    /// Whether a node has not fetched from this leader for so long that clients and tools should
    /// not be sent to it.
    #[must_use]
    pub fn is_silent(&self, now: Instant, id: NodeId) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let observers = leader.observers.active(now);
        let known = leader.voters.values().chain(observers);
        let fetched = known
            .filter(|one| one.key.id == id)
            .map(|one| one.last_fetch);
        let heard_at = fetched
            .max()
            .flatten()
            .unwrap_or(leader.since)
            .max(leader.since);
        id != self.local_id() && now.ms_since(heard_at) >= self.patience_ms()
    }

    /// How long a new leader may still miss observers that run. They must first give up the leader
    /// before it, and then find this one.
    #[doc(hidden)]
    #[must_use]
    pub fn observers_known_in_ms(&self, now: Instant) -> u64 {
        let State::Leader(leader) = &self.state else {
            return 0;
        };
        let search_ms = self.patience_ms() + self.config.retry_backoff_max_ms;
        search_ms.saturating_sub(now.ms_since(leader.since))
    }

    /// A replica that is silent for so long is taken for dead.
    fn patience_ms(&self) -> u64 {
        self.config.fetch_timeout_ms * 3 / 2
    }

    /// Begins to hand over to the best of the voters that stay.
    fn give_way_to(
        &mut self,
        now: Instant,
        staying: &VoterSet,
        out: &mut Outputs,
    ) -> VoterChangeError {
        let State::Leader(leader) = &self.state else {
            return VoterChangeError::NotLeader(self.leader_info());
        };
        if leader.transfer.is_some() {
            return VoterChangeError::HandingOver;
        }
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let is_there = |key: &ReplicaKey| {
            let known = leader.known(*key);
            let stays = staying.contains(*key) || self.is_mutant(Mutant::LeavingVoterLeads);
            let known = known.filter(|known| !known.is_locked());
            stays && known.is_some_and(|known| known.has_fetched_within(now, fetch_timeout_ms))
        };
        // Kafka's leaders take no steps, and leave a reassignment to the next one of ours.
        let takes_steps =
            |key: &ReplicaKey| leader.known(*key).is_some_and(|known| known.start != 0);
        let there: Vec<ReplicaKey> = self
            .successors(now, leader)
            .into_iter()
            .filter(is_there)
            .collect();
        let best = there.iter().find(|key| takes_steps(key));
        let successor = best.or(there.first()).copied();
        let Some(successor) = successor else {
            return VoterChangeError::NoSuccessor;
        };
        self.begin_transfer(now, successor.id, Cause::Removal, None, out);
        VoterChangeError::HandingOver
    }

    /// Writes the next voters of a reassignment. The last ones have the order of the target.
    fn append_step(
        &mut self,
        now: Instant,
        voters: VoterSet,
        reassignment: Reassignment,
        out: &mut Outputs,
    ) -> Offset {
        if is_reached(&voters, &reassignment.target) {
            return self.append_voters(now, voters, None, &reassignment.target, out);
        }
        self.append_voters(now, voters, Some(reassignment), &[], out)
    }

    /// `first`: the voters that are shown first; else those that were.
    pub(crate) fn append_voters(
        &mut self,
        now: Instant,
        voters: VoterSet,
        reassignment: Option<Reassignment>,
        first: &[ReplicaKey],
        out: &mut Outputs,
    ) -> Offset {
        assert!(
            voters.contains(self.config.local) || self.is_mutant(Mutant::LeaderRemovesItself),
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
        let order = without_repeats(order, &voters);
        let end = Offset(self.log.end().0 + records);
        let base_offset = self.log.append_to(end, epoch);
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

    /// The voters that count are others now: what a leader knows of a replica goes with it from the
    /// observers to the voters, or back.
    fn on_voters_changed(&mut self, now: Instant, out: &mut Outputs) {
        let local = self.local_id();
        let others = self.voters().voters().iter().map(|voter| voter.key);
        let others: Vec<ReplicaKey> = others.filter(|key| key.id != local).collect();
        let check_quorum_at = now.plus_ms(self.check_quorum_ms());
        let shows_all = self.is_mutant(Mutant::RemovalToldEarly);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.adopt(now, &others, check_quorum_at, shows_all);
        // The next change needs a round of its own.
        leader.checks.clear();
        // The process that fetched as an observer holds the id from now on.
        if let Some(identities) = &mut self.identities {
            for (id, progress) in leader.voters.iter() {
                let directory_id = progress.key.directory_id;
                let known = identities.held.get(id).map(|held| held.holder);
                let is_known = known.is_some_and(|known| {
                    (known.directory_id, known.start) == (directory_id, progress.start)
                });
                if let Some(at) = progress.last_fetch.filter(|_| progress.start != 0) {
                    if !is_known {
                        identities.change(*id, at, directory_id, progress.start);
                    }
                    identities.on_seen(*id, at, progress.endpoint.as_ref());
                }
            }
        }
        let successor = leader.transfer.as_ref().map(|transfer| transfer.successor);
        if successor.is_some_and(|id| !others.iter().any(|key| key.id == id)) {
            self.give_up_transfer(out);
        }
        self.forget_former_voters();
        self.maybe_advance_high_watermark(now, out);
    }

    /// What was noted of voters says nothing of those that are none any more.
    pub(crate) fn forget_former_voters(&mut self) {
        self.forget_holders_as_observer();
        let voters = self.voters.current();
        self.gone.retain(|id| voters.get(*id).is_some());
        self.demoted.retain(|(id, _)| voters.get(*id).is_some());
        self.heir = self.heir.filter(|id| voters.get(*id).is_some());
        if let Some(identities) = &mut self.identities {
            let before = identities.held.len();
            identities.held.retain(|id, _| voters.get(*id).is_some());
            // A stored holder would count again at a start after its id has returned.
            identities.version += u64::from(identities.held.len() < before);
        }
    }

    /// This leader, or a voter that fetches from it, is reached elsewhere than the log says.
    pub(crate) fn maybe_correct_address(&mut self, now: Instant, out: &mut Outputs) {
        let Some(voter) = self.moved_voter() else {
            return;
        };
        let Ok(record) = self.changeable_voters() else {
            return;
        };
        let reassignment = record.reassignment.clone();
        let voters = with(&without(&record.voters, voter.key), voter);
        self.append_voters(now, voters, reassignment, &[], out);
    }

    /// Takes the next step of a reassignment, if there is one and it can be taken.
    pub(crate) fn maybe_take_step(&mut self, now: Instant, out: &mut Outputs) {
        let leader_since = match &self.state {
            State::Leader(leader) => leader.epoch_start,
            _ => return,
        };
        let is_reassigning = |record: &VotersRecord| {
            let is_forgotten =
                self.is_mutant(Mutant::TargetForgotten) && record.offset < leader_since;
            record.reassignment.is_some() && !is_forgotten
        };
        if !self.voters_record().is_some_and(is_reassigning) || self.check_may_change().is_err() {
            return;
        }
        if self.has_requested_change(now) {
            return;
        }
        let Some((record, reassignment)) = self
            .voters_record()
            .and_then(|record| Some((record, record.reassignment.clone()?)))
        else {
            return;
        };
        match self.next_step(now, &record.voters, &reassignment.target) {
            Step::Write(voters) if self.has_live_majority(now, &voters) => {
                let needs = self.needs_of_step(now, &voters);
                if self.check_change(now, needs, out).is_ok() {
                    self.append_step(now, voters, reassignment, out);
                }
            }
            Step::HandOver => {
                let mut staying = record.voters.clone();
                for voter in record.voters.voters() {
                    if !reassignment.target.contains(&voter.key) {
                        staying = without(&staying, voter.key);
                    }
                }
                self.give_way_to(now, &staying, out);
            }
            Step::Write(_) | Step::Wait => {}
        }
    }

    /// The responses that the step to `next` needs. Dead voters go first. So a step that removes
    /// none waits until each other voter that is to go has responded, or counts as dead.
    fn needs_of_step(&self, now: Instant, next: &VoterSet) -> Needs {
        let mut needs = Needs::of_change(self.voters(), next);
        needs.is_step = true;
        let keys = self.voters().voters().iter().map(|voter| voter.key);
        let mut removed = keys.clone().filter(|key| !has(next, *key));
        if !removed.any(|key| self.is_dead(now, key)) && !self.is_mutant(Mutant::DeadRemovedLast) {
            let leaving = keys.filter(|key| has(next, *key) && self.is_leaving(*key));
            needs.each_of.extend(leaving);
        }
        needs
    }

    /// Whether a voter has not fetched from this leader for so long that it counts as dead.
    fn is_dead(&self, now: Instant, key: ReplicaKey) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let last_fetch = leader.known(key).and_then(|progress| progress.last_fetch);
        let heard_at = last_fetch.unwrap_or(leader.since).max(leader.since);
        key != self.config.local && now.ms_since(heard_at) >= self.patience_ms()
    }

    fn next_step(&self, now: Instant, voters: &VoterSet, target: &[ReplicaKey]) -> Step {
        let State::Leader(leader) = &self.state else {
            return Step::Wait;
        };
        let local = self.config.local;
        let keys = || voters.voters().iter().map(|voter| voter.key);
        let leaving: Vec<ReplicaKey> = keys().filter(|key| !target.contains(key)).collect();
        let joining = target
            .iter()
            .filter(|key| keys().all(|voter| voter != **key));
        let joining: Vec<ReplicaKey> = joining.copied().collect();
        // A dead voter only raises the majority: to add first would make the next failure fatal.
        let first = leaving.iter().find(|key| self.is_dead(now, **key));
        if let Some(silent) = first.filter(|_| !self.is_mutant(Mutant::DeadRemovedLast)) {
            return Step::Write(without(voters, *silent));
        }
        if !joining.is_empty() && joining.len() >= leaving.len() {
            let is_free =
                |key: &&ReplicaKey| voters.get(key.id).is_none() && self.has_caught_up(now, **key);
            let ready = joining.iter().filter(is_free);
            let ready = ready.filter(|key| !self.is_too_old(**key));
            let ready = ready.filter_map(|key| leader.observers.get(*key));
            let ready =
                ready.filter(|one| one.as_voter().is_some_and(|it| self.is_reached_at(&it)));
            let best = ready.max_by_key(|progress| progress.end);
            if let Some(best) = best.and_then(Progress::as_voter) {
                return Step::Write(with(voters, best));
            }
            // The same id with another directory: the old voter goes first.
            let has_old = |key: &ReplicaKey| voters.get(key.id).is_some();
            if !joining.iter().all(has_old) {
                return Step::Wait;
            }
        }
        match leaving.iter().find(|key| **key != local) {
            Some(other) => Step::Write(without(voters, *other)),
            None if leaving.is_empty() => Step::Wait,
            None => Step::HandOver,
        }
    }

    /// Whether this voter is to be removed: it does not take over a leadership.
    pub(crate) fn is_leaving(&self, key: ReplicaKey) -> bool {
        let reassignment = self
            .voters_record()
            .and_then(|record| record.reassignment.as_ref());
        reassignment.is_some_and(|reassignment| !reassignment.target.contains(&key))
    }
}

impl Progress {
    /// The replica as a voter, if it could be one.
    pub(crate) fn as_voter(&self) -> Option<Voter> {
        let endpoint = self.endpoint.clone()?;
        let key = self.key;
        key.directory_id
            .is_defined()
            .then_some(Voter { key, endpoint })
    }
}

impl Leader {
    /// What is known of a replica, voter or not.
    pub(crate) fn known(&self, key: ReplicaKey) -> Option<&Progress> {
        match self.voters.get(&key.id) {
            Some(voter) if voter.key == key => Some(voter),
            _ => self.observers.get(key),
        }
    }

    /// Counts these other voters from now on.
    fn adopt(
        &mut self,
        now: Instant,
        others: &[ReplicaKey],
        check_quorum_at: Instant,
        shows_all: bool,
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
        self.fetched.retain(|id| self.voters.contains_key(id));
        self.shows_all = shows_all;
        if self.voters.is_empty() {
            (self.check_quorum_deadline, self.begin_deadline) = (None, None);
        } else {
            self.check_quorum_deadline.get_or_insert(check_quorum_at);
            self.begin_deadline.get_or_insert(now.plus_ms(1));
        }
    }
}

fn with(voters: &VoterSet, voter: Voter) -> VoterSet {
    VoterSet::new(voters.voters().iter().cloned().chain([voter]).collect())
}

fn without(voters: &VoterSet, key: ReplicaKey) -> VoterSet {
    let others = voters.voters().iter().filter(|voter| voter.key != key);
    VoterSet::new(others.cloned().collect())
}

/// The ids of `voters` in this order, each once.
fn without_repeats(ids: Vec<NodeId>, voters: &VoterSet) -> Vec<NodeId> {
    let mut once = Vec::with_capacity(voters.len());
    for id in ids {
        if voters.get(id).is_some() && !once.contains(&id) {
            once.push(id);
        }
    }
    once
}

/// Whether these are the voters of the target.
fn is_reached(voters: &VoterSet, target: &[ReplicaKey]) -> bool {
    voters.len() == target.len() && target.iter().all(|key| has(voters, *key))
}

fn has(voters: &VoterSet, key: ReplicaKey) -> bool {
    voters.get(key.id).is_some_and(|voter| voter.key == key)
}
