//! Builds the replica, and its Raft core, from the state that was loaded from the disk.

use super::{Node, ServerError, random_source_error, random_u64};
use crate::loops::raft_loop::state::StateMachineHost;
use crate::start::opened::{LoadedState, write_history_file};
use crate::start::other_quorum::find_bootstrapped_voter;
use crate::start::warnings::warn_of_quorum_name_mismatch;
use quorate_config::format::FormatError;
use quorate_config::literal_syntax_hint;
use quorate_raft::{
    DirectoryId, Introduction, LogState, NodeId, Outputs, Raft, ReplicaKey, StartOptions,
    StoredState, VotersRecord, hash_quorum_name, new_process_start_id,
};
use quorate_replica::Now;
use quorate_replica::replica::{Replica, StoredCaches, StoredLog, WholeSnapshot, voters_record};
use quorate_state::driver::Agent;
use quorate_storage::{
    FileDisk, LogWriter, LoggedSet, RecoveryError, SnapshotInfo, read_epoch_checksums,
    read_first_batch_header, snapshot_producers,
};
use std::mem;
use std::sync::Arc;

impl Node {
    /// Starts the replica. Also returns the writer of its log, and the identity that this process
    /// announces to its peers.
    pub(super) fn start_replica(
        &self,
        mut opened: LoadedState,
        now: Now,
    ) -> Result<(Replica, LogWriter<FileDisk>, Introduction), ServerError> {
        let dir = self.config.topic_dir();
        let snapshot = self.load_snapshot_producer_state(opened.log.snapshot.take())?;
        let state = self.take_raft_state(&mut opened)?;
        self.check_name_of_new_quorum(&state)?;
        let start_options = self.start_options(&state, opened.log_incarnation_id)?;
        let introduction = start_options.introduction.clone();
        let config = self.raft_config(now.instant.0 ^ now.wall_ms.unsigned_abs());
        let mut outputs = Outputs::new();
        let store_history = |write: &_| write_history_file(&dir, write);
        let raft = Raft::open(
            config,
            state,
            start_options,
            store_history,
            now.instant,
            &mut outputs,
        );
        let stored = StoredLog {
            index: opened.log.index,
            derived_state: opened.log.producers,
            earlier_state_checkpoint: opened.log.earlier_producers,
            voters: opened.log.voters,
            snapshot,
            caches: StoredCaches::read(&FileDisk, &dir),
        };
        let options = self.replica_options(&raft).map_err(random_source_error)?;
        let replica = Replica::start(raft, outputs, stored, options, now);
        Ok((replica, opened.log.writer, introduction))
    }

    /// Connects the state machine of an embedding application, if there is one, to the replica.
    pub(super) fn attach_state_machine(
        &mut self,
        replica: &mut Replica,
    ) -> Result<Option<StateMachineHost>, ServerError> {
        let Some(channels) = self.state_machine_channels.take() else {
            return Ok(None);
        };
        let spec = channels.shared.state_machine_spec;
        let progress = Arc::clone(&channels.shared.apply_progress);
        let session = random_u64()?;
        let agent = Agent::new(
            replica,
            spec,
            self.state_machine_limits(),
            progress,
            session,
        );
        Ok(Some(StateMachineHost::new(
            agent,
            channels,
            &self.config.log_dir,
        )))
    }

    /// Takes the state with which the Raft core starts out of `opened`.
    fn take_raft_state(&self, opened: &mut LoadedState) -> Result<StoredState, ServerError> {
        let voters = self.voter_sets_from_log(&opened.log.voters)?;
        if voters.is_empty() && self.config.knows_only_itself() {
            let config = self.config.path.clone();
            return Err(FormatError::OnlyItself { config }.into());
        }
        let log_state = LogState {
            start_offset: opened.log.log_start,
            end_offset: opened.log.log_end,
            epochs: mem::take(&mut opened.log.epochs),
        };
        let first_batch = read_first_batch_header(&FileDisk, &opened.log.index);
        let checksums = read_epoch_checksums(&FileDisk, &opened.log.index, &log_state.epochs);
        warn_of_quorum_name_mismatch(&self.config, opened.log_history.quorum_name_hash);
        Ok(StoredState {
            election: opened.election_state,
            log: log_state,
            log_start_epoch: opened.log.start_epoch,
            voters,
            history: opened.log_history,
            log_version: opened.log_version,
            first_batch_fingerprint: first_batch.map(|header| (header.epoch, header.crc)),
            epoch_checksums: checksums,
            holders: mem::take(&mut opened.voter_processes),
        })
    }

    /// Refuses to bootstrap a quorum whose name has kept quotes or a comment, because a stored name
    /// cannot change. A quorum that has such a name already still needs it on its empty nodes.
    fn check_name_of_new_quorum(&self, state: &StoredState) -> Result<(), ServerError> {
        let may_bootstrap = (self.config.is_voter() || !state.voters.is_empty())
            && state.history.history_id.id == 0
            && state.history.quorum_name_hash == 0
            && state.log.start_offset == state.log.end_offset;
        if let Some(name) = self.config.quorum_name.clone().filter(|_| may_bootstrap)
            && let Some(cause) = literal_syntax_hint(&name)
            && find_bootstrapped_voter(&self.config, &self.node_security.peers()).is_none()
        {
            return Err(ServerError::MistypedName { name, cause });
        }
        Ok(())
    }

    /// Describes this process to the Raft core. `disk` identifies the disk in its start id.
    fn start_options(&self, state: &StoredState, disk: u32) -> Result<StartOptions, ServerError> {
        let configured = if state.voters.is_empty() {
            self.voter_ids()
        } else {
            Vec::new()
        };
        Ok(StartOptions {
            introduction: self.build_process_identity(configured, disk)?,
            random: random_u64()?,
            may_lead: !self.node_security.is_locked_out(),
            bootstrap_policy: self.bootstrap_rule(),
            quorum_name_hash: self.config.quorum_name.as_deref().map(hash_quorum_name),
            has_never_used_addresses: self.config.skips_bootstrap_wait
                || (self.state_machine_channels.as_ref())
                    .is_some_and(|channels| channels.has_ephemeral_ports),
            has_fast_failure_detection: self.config.is_fetch_timeout_adaptive,
        })
    }

    /// Loads the producer state of the newest snapshot, if there is one.
    fn load_snapshot_producer_state(
        &self,
        newest: Option<SnapshotInfo>,
    ) -> Result<Option<WholeSnapshot>, ServerError> {
        let Some(info) = newest else {
            return Ok(None);
        };
        let dir = self.config.topic_dir();
        let limits = self.config.producers;
        let producers = snapshot_producers(&FileDisk, &dir, &info, limits);
        let producers = producers.map_err(RecoveryError::from)?;
        Ok(Some(WholeSnapshot { info, producers }))
    }

    /// Converts the voter sets stored in the log, which override the configured voters.
    fn voter_sets_from_log(&self, sets: &[LoggedSet]) -> Result<Vec<VotersRecord>, ServerError> {
        let listener = &self.config.raft_listener().name;
        let record = |set: &LoggedSet| {
            let offset = set.offset;
            voters_record(listener, set).ok_or(ServerError::BadVoters { offset })
        };
        let records: Vec<VotersRecord> = sets.iter().map(record).collect::<Result<_, _>>()?;
        if let Some(newest) = records.last() {
            let ids: Vec<NodeId> = newest
                .voters
                .voters()
                .iter()
                .map(|voter| voter.key.id)
                .collect();
            let is_voter = ids.contains(&self.config.node_id);
            let role = if is_voter { "voter" } else { "observer" };
            tracing::info!(role, voters = ?ids, "using the voter set stored in the log");
        }
        if !records.is_empty() && !self.config.voters.is_empty() && !self.can_auto_format() {
            tracing::warn!(
                "controller.quorum.voters has no effect, because the voter set is stored in the \
                 log. Replace the key with controller.quorum.bootstrap.servers"
            );
        }
        Ok(records)
    }

    /// Builds the identity that this process announces to peers. `voters` are the configured
    /// voters, or empty if the log overrides them.
    fn build_process_identity(
        &self,
        voters: Vec<NodeId>,
        disk: u32,
    ) -> Result<Introduction, ServerError> {
        Ok(Introduction {
            replica: ReplicaKey::new(
                self.config.node_id,
                DirectoryId(self.meta_properties.directory_id),
            ),
            start: new_process_start_id(disk, random_u64()?),
            voters,
            endpoint: self.config.raft_listener().advertised.clone(),
            client_endpoint: self.client_endpoint(),
        })
    }
}
