//! Proves that two processes run on copies of one voter's directory, and stops one of them.
//!
//! A second process with a voter's directory id is usually that voter after a restart. An open
//! connection of the first process proves nothing, because it may be half-open, and neither does a
//! message, which may have been delayed. So a replica that hears from a second process *then* sends
//! a probe to the voter's address. If the accepted process responds, the two have run at the same
//! time. A directory is locked by its process, so there are two directories.
//!
//! The second process is then a *clone*, even if its directory is the older one. The replica keeps
//! refusing it while the accepted process is down.
//!
//! A restarted clone has a new start id, and shares all other ids with its original. So only the
//! clone itself can remember what it is. The leader responds to it with `DUPLICATE_VOTER`, and the
//! clone's driver records that in the directory and stops (see [`Raft::clone_evidence`]).
//!
//! Two rules keep both processes from being stopped, one by each of two leaders:
//!
//! - A leader sends that error only if the accepted process has fetched in its epoch, or if the
//!   leader is that process itself.
//! - A process ignores the error once it has had a leader in a later epoch. Its own epoch does not
//!   count, because the clone of a leader raises that without an election.

use crate::identity::{Introduction, VoterProcessTable, are_on_different_disks};
use crate::message::Response;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::requests::RequestKind;
use alloc::vec::Vec;
use quorate_types::{Endpoint, ErrorCode, Instant, ReplicaKey};

/// The maximum number of suspected and proven clones that are remembered.
const SUSPECTED_CLONES_MAX: usize = 32;

/// The number of fetch timeouts for which a voter's replaced process stays refused after the last
/// contact with its successor or with a leader. That is long enough to elect a new leader.
const SUCCESSOR_MEMORY_FETCH_TIMEOUTS: u64 = 3;

/// A process that has a voter's directory id, but was not the accepted process when it was heard.
#[derive(Debug)]
pub(crate) struct SuspectedClone {
    replica: ReplicaKey,
    process_start_id: u64,
    first_seen_at: Instant,
    last_seen_at: Instant,
    /// The time at which the accepted process was found to run as well.
    clone_proven_at: Option<Instant>,
}

impl Introduction {
    /// Returns whether this process runs on the directory of `replica` or on a copy of it. `start`
    /// is the start id of any process of that directory.
    #[must_use]
    pub fn shares_directory_with(&self, replica: ReplicaKey, start: u64) -> bool {
        self.replica == replica && !are_on_different_disks(self.start, start)
    }
}

impl VoterProcessTable {
    /// Returns the start id of the process that is accepted for the directory of `replica`.
    fn accepted_process_start_id(&self, replica: ReplicaKey) -> Option<u64> {
        let holder = self.voter_processes.get(&replica.id)?.process;
        (holder.directory_id == replica.directory_id && holder.start != 0).then_some(holder.start)
    }

    /// Returns the time at which a process was proven to be a clone, if it was.
    pub(crate) fn clone_proven_at(&self, replica: ReplicaKey, start: u64) -> Option<Instant> {
        let mut suspects = self.suspected_clones.iter();
        let suspect =
            suspects.find(|one| one.replica == replica && one.process_start_id == start)?;
        suspect.clone_proven_at
    }

    /// Ends the suspicion against a process that has become the accepted one.
    pub(crate) fn clear_suspected_clone(&mut self, replica: ReplicaKey, start: u64) {
        self.suspected_clones
            .retain(|one| one.replica != replica || one.process_start_id != start);
    }
}

impl Raft {
    /// Returns the evidence, for the operator, if this process has been proven to run on a copy of
    /// a directory. The driver must then mark the directory durably, and stop.
    #[must_use]
    #[inline]
    pub fn clone_evidence(&self) -> Option<&'static str> {
        self.clone_evidence
    }

    pub(crate) fn is_proven_clone(&self, replica: ReplicaKey, start: u64) -> bool {
        self.voter_process_table
            .clone_proven_at(replica, start)
            .is_some()
    }

    /// Returns whether another process with the directory of `process` fetches from this leader, or
    /// has replaced `process` and was still the voter before the current election.
    pub(crate) fn has_live_successor(&self, now: Instant, process: &Introduction) -> bool {
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let is_other_fetching = |voter: &Progress| {
            ![0, process.start].contains(&voter.process_start_id)
                && process.shares_directory_with(voter.key, voter.process_start_id)
                && voter.is_live(now, fetch_timeout_ms)
        };
        let progress = match &self.state {
            State::Leader(leader) => leader.voters.get(&process.replica.id),
            _ => None,
        };
        self.is_superseded(now, process)
            || progress.is_some_and(is_other_fetching) && !self.has_planted_bug(Mutant::CopyHeard)
    }

    /// Returns whether a leader has replaced `process` with a successor that may still be alive.
    #[inline]
    pub(crate) fn is_superseded(&self, now: Instant, process: &Introduction) -> bool {
        let memory_ms = SUCCESSOR_MEMORY_FETCH_TIMEOUTS * self.config.fetch_timeout_ms;
        self.voter_process_table
            .is_superseded(process, now, memory_ms)
            && !self.has_planted_bug(Mutant::CopyHeard)
    }

    /// Schedules a probe of the accepted process, if `process` is another one of its directory.
    pub(crate) fn probe_if_possible_clone(&mut self, now: Instant, process: &Introduction) {
        let Introduction { replica, start, .. } = *process;
        if self.has_planted_bug(Mutant::CopyHeard) {
            return;
        }
        let identities = &mut self.voter_process_table;
        let is_second =
            |accepted| accepted != start && process.shares_directory_with(replica, accepted);
        if !identities
            .accepted_process_start_id(replica)
            .is_some_and(is_second)
        {
            return;
        }
        let suspects = &mut identities.suspected_clones;
        let is_known =
            |one: &&mut SuspectedClone| one.replica == replica && one.process_start_id == start;
        if let Some(known) = suspects.iter_mut().find(is_known) {
            known.last_seen_at = now;
            return;
        }
        suspects.sort_by_key(|one| core::cmp::Reverse(one.last_seen_at));
        suspects.truncate(SUSPECTED_CLONES_MAX - 1);
        suspects.push(SuspectedClone {
            replica,
            process_start_id: start,
            first_seen_at: now,
            last_seen_at: now,
            clone_proven_at: None,
        });
        // An ordinary restart is usually accepted before the next round, and then costs no probe.
        if self.voter_address(replica.id) != Some(&process.endpoint) {
            self.schedule_early_probes(now);
        }
    }

    /// Returns the addresses of the voters that may have a clone.
    pub(crate) fn possibly_cloned_voter_addresses(&self, now: Instant) -> Vec<Endpoint> {
        let suspects = self.voter_process_table.suspected_clones.iter();
        suspects
            .filter(|one| one.clone_proven_at.is_none())
            .filter(|one| now.ms_since(one.last_seen_at) < self.config.fetch_timeout_ms)
            .filter_map(|one| self.voter_address(one.replica.id).cloned())
            .collect()
    }

    /// Records that `process` has responded to a probe that was sent at `asked_at`.
    pub(crate) fn on_process_alive(
        &mut self,
        now: Instant,
        process: &Introduction,
        asked_at: Instant,
    ) {
        let identities = &mut self.voter_process_table;
        if identities.accepted_process_start_id(process.replica) == Some(process.start) {
            for suspect in &mut identities.suspected_clones {
                if suspect.replica == process.replica && suspect.first_seen_at < asked_at {
                    suspect.clone_proven_at.get_or_insert(now);
                }
            }
        }
    }

    /// Returns whether this replica must make the refused `process` stop as a clone.
    pub(crate) fn must_stop_clone(&self, process: &Introduction) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let identities = &self.voter_process_table;
        if process.shares_directory_with(
            identities.own_identity.replica,
            identities.own_identity.start,
        ) {
            return process.start != identities.own_identity.start;
        }
        let progress = leader.voters.get(&process.replica.id);
        let accepted = identities.accepted_process_start_id(process.replica);
        self.is_proven_clone(process.replica, process.start)
            && progress.is_some_and(|progress| Some(progress.process_start_id) == accepted)
    }

    /// Records whether the response to an outstanding request says that this process is a clone.
    #[inline]
    pub(crate) fn record_if_refused_as_clone(&mut self, kind: RequestKind, response: &Response) {
        let Response::Fetch(fetch) = response else {
            return;
        };
        if fetch.error != ErrorCode::DUPLICATE_VOTER {
            return;
        }
        // A probe may reach the leader of a quorum of clones, which has no say here. But a clone of
        // the leader follows no node, so it sends only probes.
        let is_heeded = !matches!(self.state, State::Leader(_))
            && (kind == RequestKind::Fetch || fetch.leader.leader_id == Some(self.local_id()));
        if is_heeded && fetch.leader.epoch >= self.voter_process_table.leader_epoch {
            self.clone_evidence = Some("the leader accepted that process");
        }
    }
}
