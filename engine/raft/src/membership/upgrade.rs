//! Moves the voters from the configuration into the log, after which they can change.

use crate::membership::VoterChangeError;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use alloc::vec::Vec;
use quorate_types::{
    DirectoryId, Instant, LOG_VERSION_DYNAMIC_VOTERS, NodeId, Offset, ReplicaKey, Voter, VoterSet,
};

/// Returns a placeholder directory id for an absent voter. Its repeated prefix keeps it distinct
/// from random ids.
fn placeholder_directory_id(id: NodeId) -> DirectoryId {
    let mut bytes = [0x7f; 16];
    bytes[12..].copy_from_slice(&id.to_be_bytes());
    DirectoryId(bytes)
}

impl Raft {
    /// Moves the voter set from the configuration into the log (kraft.version 1), if all voters
    /// support that. The upgrade is irreversible.
    ///
    /// # Errors
    /// Returns why the upgrade is not possible now. Nothing is appended in that case.
    pub fn upgrade_voters(
        &mut self,
        now: Instant,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        self.upgrade_voters_skipping_silent(now, &[], out)
    }

    /// Moves the voter set into the log without waiting for silent voters in `unwanted`, which are
    /// about to be removed.
    ///
    /// These voters get a placeholder directory id, so every majority of the new set is also a
    /// majority of the old one.
    ///
    /// # Errors
    /// Returns why the upgrade is not possible now. Nothing is appended in that case.
    pub fn upgrade_voters_skipping_silent(
        &mut self,
        now: Instant,
        unwanted: &[NodeId],
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        self.check_voter_change_allowed()?;
        if self.has_voters_in_log() {
            return Err(VoterChangeError::LoggedVoters);
        }
        let absent = self.filter_silent_voters(now, unwanted);
        if self.voters().len() - absent.len() < self.voters().majority() {
            return Err(VoterChangeError::NoMajority);
        }
        let gate = self.negotiate_log_version(now, LOG_VERSION_DYNAMIC_VOTERS, &absent, out);
        gate.map_err(VoterChangeError::Unsupported)?;
        let State::Leader(leader) = &self.state else {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        };
        let own = Voter {
            key: self.config.local,
            endpoint: self.config.local_endpoint.clone(),
        };
        let mut voters = Vec::new();
        let mut unsupported = Vec::new();
        for Voter { key, endpoint } in self.voters().voters() {
            let id = key.id;
            match leader.voters.get(&id).map(Progress::as_voter) {
                Some(_) if absent.contains(&id) => voters.push(Voter {
                    key: ReplicaKey::new(id, placeholder_directory_id(id)),
                    endpoint: endpoint.clone(),
                }),
                None => voters.push(own.clone()),
                Some(Some(voter)) => voters.push(voter),
                Some(None) => unsupported.push(id),
            }
        }
        if !unsupported.is_empty() && !self.has_planted_bug(Mutant::UpgradeWithoutDirectory) {
            return Err(VoterChangeError::Unsupported(unsupported));
        }
        self.move_voters_to_log(now, self.with_current_addresses(voters), out)
    }

    /// Moves the voter set into the log. `voters` must list the configured voters with their
    /// directory ids.
    ///
    /// # Errors
    /// Returns why the upgrade is not possible now. Nothing is appended in that case.
    pub fn move_voters_to_log(
        &mut self,
        now: Instant,
        voters: VoterSet,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        self.check_voter_change_allowed()?;
        let ids = |set: &VoterSet| -> Vec<NodeId> {
            set.voters().iter().map(|voter| voter.key.id).collect()
        };
        let has_directories = voters
            .voters()
            .iter()
            .all(|voter| voter.key.directory_id.is_defined());
        if self.has_voters_in_log() {
            return Err(VoterChangeError::LoggedVoters);
        }
        if !has_directories || ids(&voters) != ids(self.voters()) {
            return Err(VoterChangeError::InvalidVoters);
        }
        let offset = self.append_voters(now, voters, None, &[], out);
        self.run_after_input(now, out);
        Ok(offset)
    }

    /// Returns the voters in `ids` that have not fetched for a full fetch timeout under this
    /// leader.
    fn filter_silent_voters(&self, now: Instant, ids: &[NodeId]) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let timeout_ms = self.config.fetch_timeout_ms;
        let is_silent = |id: &NodeId| {
            let voter = leader.voters.get(id);
            voter.is_some_and(|voter| !voter.has_fetched_within(now, timeout_ms))
                && now.ms_since(leader.leading_since) >= timeout_ms
        };
        ids.iter().copied().filter(is_silent).collect()
    }
}
