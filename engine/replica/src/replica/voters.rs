//! Reads and writes voter set records, and passes membership changes to the Raft core.

use super::{Replica, batches_end_offset};
use crate::now::Now;
use quorate_format::{CleanupPolicy, LoggedVoter, LoggedVoters, VoterListener, voters_batch};
use quorate_raft::{
    Endpoint, Epoch, LOG_VERSION_EXPIRY, LOG_VERSION_SAVED_AGES, NodeId, Offset, Reassignment,
    ReplicaKey, Voter, VoterChange, VoterChangeError, VoterSet, VotersRecord,
};
use quorate_storage::{DerivedState, LoggedSet};

/// Converts a stored voter set for the Raft core, preferring each voter's endpoint on `listener`.
/// Returns `None` if a voter has no endpoint or an id is duplicated.
#[must_use]
pub fn voters_record(listener: &str, set: &LoggedSet) -> Option<VotersRecord> {
    let order: Vec<NodeId> = set.voters.voters.iter().map(|voter| voter.key.id).collect();
    let is_once = |id: &NodeId| order.iter().filter(|other| *other == id).count() == 1;
    let voter = |voter: &LoggedVoter| {
        let is_ours = |found: &&VoterListener| found.name.eq_ignore_ascii_case(listener);
        let named = voter.listeners.iter().find(is_ours);
        let endpoint = named.or(voter.listeners.first())?.endpoint.clone();
        Some(Voter {
            key: voter.key,
            endpoint,
        })
    };
    let voters: Option<Vec<Voter>> = set.voters.voters.iter().map(voter).collect();
    let reassignment = (!set.voters.target.is_empty()).then(|| Reassignment {
        target: set.voters.target.clone(),
        original: set.voters.original.clone(),
    });
    Some(VotersRecord {
        offset: set.offset,
        voters: VoterSet::new(voters.filter(|_| order.iter().all(is_once))?),
        order,
        reassignment,
    })
}

impl Replica {
    /// Replaces the proposed cluster id with the one that the quorum has agreed on.
    pub fn adopt_cluster_id(&mut self, id: &str) {
        self.derived.voters.cluster_id = Some(id.to_owned());
    }

    /// Returns the cluster id once it is committed.
    #[must_use]
    pub fn cluster_id(&self) -> Option<&str> {
        self.derived
            .voters
            .committed_cluster_id(self.raft.high_watermark())
    }

    /// Remembers the listeners and supported versions of `voters` for the next voter set record.
    pub fn note_voters(&mut self, voters: &[LoggedVoter]) {
        self.derived.voters.remember_voters(voters);
    }

    /// Notes that a client has requested a reconfiguration. See
    /// [`Raft::on_voter_change_requested`](quorate_raft::Raft::on_voter_change_requested).
    pub fn on_reconfiguration_requested(&mut self) {
        self.raft.on_voter_change_requested();
    }

    /// Announces this leader to an observer. See
    /// [`Raft::announce_leader_to_observer`](quorate_raft::Raft::announce_leader_to_observer).
    pub fn announce_leader_to_observer(&mut self, now: Now, observer: quorate_raft::Peer) {
        self.raft
            .announce_leader_to_observer(now.instant, observer, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    pub(crate) fn set_promotable_nodes(&mut self, cleared: Vec<NodeId>) {
        self.raft.set_promotable_nodes(cleared);
    }

    /// Adds, removes or updates one voter. See
    /// [`Raft::change_voters`](quorate_raft::Raft::change_voters).
    ///
    /// # Errors
    /// Fails without appending anything if the Raft core rejects the change.
    pub fn change_voters(
        &mut self,
        now: Now,
        change: &VoterChange,
    ) -> Result<Offset, VoterChangeError> {
        let raft = &mut self.raft;
        let written = raft.change_voters(now.instant, change, &mut self.raft_outputs);
        self.process_raft_outputs(now);
        written
    }

    /// Starts moving the voter set to `target`. See
    /// [`Raft::reassign_voters`](quorate_raft::Raft::reassign_voters).
    ///
    /// # Errors
    /// Fails without appending anything if the Raft core rejects the change.
    pub fn reassign_voters(
        &mut self,
        now: Now,
        target: &[ReplicaKey],
    ) -> Result<Offset, VoterChangeError> {
        let raft = &mut self.raft;
        let written = raft.reassign_voters(now.instant, target, &mut self.raft_outputs);
        self.process_raft_outputs(now);
        written
    }

    /// Cancels the reassignment in progress. See
    /// [`Raft::cancel_reassignment`](quorate_raft::Raft::cancel_reassignment).
    ///
    /// # Errors
    /// Fails without appending anything if the Raft core rejects the change.
    pub fn cancel_reassignment(&mut self, now: Now) -> Result<Offset, VoterChangeError> {
        let written = self
            .raft
            .cancel_reassignment(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
        written
    }

    /// Moves the configured voter set into the log. See
    /// [`Raft::upgrade_voters`](quorate_raft::Raft::upgrade_voters).
    ///
    /// # Errors
    /// Fails without appending anything if the Raft core rejects the change.
    pub fn upgrade_voters(&mut self, now: Now) -> Result<Offset, VoterChangeError> {
        let written = self
            .raft
            .upgrade_voters(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
        written
    }

    /// Prepares the quorum for records of log `version`. See
    /// [`Raft::prepare_log_version`](quorate_raft::Raft::prepare_log_version).
    pub(crate) fn prepare_log_version_upgrade(
        &mut self,
        now: Now,
        version: u8,
    ) -> Result<(), VoterChangeError> {
        let prepared =
            (self.raft).prepare_log_version(now.instant, version, &mut self.raft_outputs);
        self.process_raft_outputs(now);
        prepared
    }

    /// Moves the configured voters into a state machine's log ahead of a reassignment. Does nothing
    /// for other logs.
    ///
    /// The automatic upgrade needs all voters to be running. This one does not wait for unreachable
    /// voters for which `stays` returns `false`.
    pub(crate) fn ensure_dynamic_voters(
        &mut self,
        now: Now,
        stays: impl Fn(NodeId) -> bool,
    ) -> Result<(), VoterChangeError> {
        if self.raft.has_voters_in_log() || self.state_machine_descriptor().is_none() {
            return Ok(());
        }
        let ids = self.raft.voters().voters().iter().map(|voter| voter.key.id);
        let unwanted: Vec<NodeId> = ids.filter(|id| !stays(*id)).collect();
        let written = (self.raft).upgrade_voters_skipping_silent(
            now.instant,
            &unwanted,
            &mut self.raft_outputs,
        );
        self.process_raft_outputs(now);
        written.map(drop)
    }

    /// Handles a voter's announcement of its endpoints and its support for voter changes. If its
    /// address has changed, the log is updated as soon as possible.
    pub fn on_voter_candidate(&mut self, now: Now, logged: LoggedVoter) {
        let set = LoggedSet {
            offset: Offset(0),
            voters: LoggedVoters {
                voters: vec![logged],
                ..Default::default()
            },
        };
        let record = voters_record(&self.derived.voters.listener, &set);
        let Some(voter) = record.and_then(|record| record.voters.voters().first().cloned()) else {
            return;
        };
        self.note_voters(&set.voters.voters);
        let voters = self.raft.voters().voters().iter();
        let mut moved = voters.filter(|one| one.key == voter.key && one.endpoint != voter.endpoint);
        if self.raft.has_voters_in_log() && moved.next().is_some() {
            // The voter repeats its announcement to each new leader.
            let _ = self.change_voters(now, &VoterChange::Update(voter.clone()));
        }
        // Kafka's voters announce only once per leader, so the core keeps the address and writes it
        // once it is reachable.
        self.raft.check_address(now.instant, &voter);
        self.raft.on_voter_candidate(voter);
    }

    /// Passes the Raft core another node's hint that voter `id` is at `endpoint`.
    pub fn on_address_hint(&mut self, now: Now, id: NodeId, endpoint: Endpoint) {
        self.raft.on_address_hint(now.instant, id, endpoint);
    }

    pub(super) fn append_voters_record(
        &mut self,
        now: Now,
        base_offset: Offset,
        epoch: Epoch,
        record: &VotersRecord,
        policy: Option<CleanupPolicy>,
    ) {
        let reassignment = record.reassignment.clone();
        let (target, original) = reassignment
            .map(|known| (known.target, known.original))
            .unwrap_or_default();
        let voters = record.order.iter();
        let voters = voters.filter_map(|id| record.voters.get(*id));
        let logged = LoggedVoters {
            voters: voters
                .map(|voter| self.derived.voters.to_logged_voter(voter))
                .collect(),
            target,
            original,
            cluster_id: self.derived.voters.cluster_id.clone(),
            policy: policy.or(self.derived.cleanup_policies.newest()),
        };
        assert_eq!(logged.voters.len(), record.voters.len(), "{record:?}");
        let begins = base_offset < record.offset;
        let bytes = voters_batch(base_offset, epoch, now.wall_ms, begins, &logged);
        assert_eq!(
            batches_end_offset(&bytes),
            Some(Offset(record.offset.0 + 1)),
            "the voter set is the last record of its batch"
        );
        self.append(now, bytes.into());
        // In a new log, only the leader change record precedes the first voter set.
        if begins && base_offset == Offset(1) {
            self.append_initial_condition_config(now);
        }
        self.finish_bootstrap(now);
    }

    fn append_initial_condition_config(&mut self, now: Now) {
        if let Some(mut settings) = self.initial_condition_settings {
            let is_readable =
                |version| self.has_voters_of_this_release || self.raft.can_all_voters_read(version);
            settings.has_log_version_5 &= is_readable(LOG_VERSION_SAVED_AGES);
            settings
                .expiry_start
                .take_if(|_| !is_readable(LOG_VERSION_EXPIRY));
            let _ = self.append_condition_settings(now, settings);
        }
    }

    /// Returns whether a new log may still lack its initial condition settings. The first leader
    /// can crash after writing the voter set but before writing them.
    pub(super) fn awaits_initial_condition_config(&self) -> bool {
        let is_blank =
            |log: &DerivedState| log.condition_settings.is_none() && log.data_end <= Offset(0);
        self.initial_condition_settings.is_some()
            && self.raft.took_part_in_bootstrap()
            && self.derived_state().is_none_or(is_blank)
    }

    pub(super) fn finish_bootstrap(&mut self, now: Now) {
        let is_due = self.awaits_initial_condition_config() && self.raft.has_voters_in_log();
        if is_due && self.derived_state().is_some() {
            self.append_initial_condition_config(now);
        }
    }
}
