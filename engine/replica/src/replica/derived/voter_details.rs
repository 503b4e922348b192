//! The details of the voters in the log, and the id of the cluster.
//!
//! The core knows one address of a voter. A record may say more of it: other listeners, and what it
//! supports. That is kept here and written again.

use quorate_format::{LoggedVoter, VoterListener};
use quorate_raft::{Offset, Voter};
use quorate_storage::LoggedSet;
use quorate_wire::KRAFT_VERSIONS;

/// Voters of long ago are not asked for any more.
const KNOWN_MAX: usize = 1000;

/// What is known of voters beyond their address.
#[derive(Debug, Default)]
pub(crate) struct VoterDetails {
    /// Name of the listener at which voters reach each other.
    pub listener: String,
    known: Vec<LoggedVoter>,
    /// The id of the cluster, for the records that name voters: as the newest of them says it.
    pub cluster_id: Option<String>,
    /// Where the log says it.
    cluster_at: Option<Offset>,
}

impl VoterDetails {
    pub(super) fn note(&mut self, set: &LoggedSet) {
        self.note_voters(&set.voters.voters);
        if let Some(id) = &set.voters.cluster_id {
            (self.cluster_id, self.cluster_at) = (Some(id.clone()), Some(set.offset));
        }
    }

    pub(crate) fn note_voters(&mut self, voters: &[LoggedVoter]) {
        self.known
            .retain(|old| voters.iter().all(|new| new.key != old.key));
        self.known.extend_from_slice(voters);
        self.known
            .drain(..self.known.len().saturating_sub(KNOWN_MAX));
    }

    /// The id of the cluster, if a record below `committed` says it.
    pub(crate) fn agreed_cluster_id(&self, committed: Option<Offset>) -> Option<&str> {
        self.cluster_id
            .as_deref()
            .filter(|_| self.cluster_at.is_some() && self.cluster_at < committed)
    }

    pub(crate) fn describe(&self, voter: &Voter) -> LoggedVoter {
        let has_moved = |known: &LoggedVoter| {
            let mut listeners = known.listeners.iter();
            listeners.all(|listener| listener.endpoint != voter.endpoint)
        };
        let known = self.known.iter().find(|known| known.key == voter.key);
        if let Some(known) = known.filter(|known| !has_moved(known)) {
            return known.clone();
        }
        let listener = VoterListener {
            name: self.listener.clone(),
            endpoint: voter.endpoint.clone(),
        };
        LoggedVoter {
            key: voter.key,
            listeners: vec![listener],
            versions: (*KRAFT_VERSIONS.start(), *KRAFT_VERSIONS.end()),
        }
    }
}
