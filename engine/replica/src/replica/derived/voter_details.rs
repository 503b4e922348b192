//! Keeps the parts of voter set records that the Raft core does not track.
//!
//! The core knows one endpoint per voter. A record can also hold other listeners, supported
//! versions and the cluster id, which must be carried over into the next record.

use quorate_format::{LoggedVoter, VoterListener};
use quorate_raft::{Offset, Voter};
use quorate_storage::LoggedSet;
use quorate_wire::KRAFT_VERSIONS;

/// Maximum number of voters whose details are kept. The oldest entries are evicted first.
const TRACKED_VOTERS_MAX: usize = 1000;

/// The listeners and supported versions of known voters, and the cluster id.
#[derive(Debug, Default)]
pub(crate) struct VoterDetails {
    /// Name of the listener at which voters reach each other.
    pub listener: String,
    known_voters: Vec<LoggedVoter>,
    /// The cluster id to write into voter set records, as given by the latest such record if any.
    pub cluster_id: Option<String>,
    /// The offset of the latest record that contains the cluster id.
    cluster_id_record_offset: Option<Offset>,
}

impl VoterDetails {
    pub(super) fn apply_voter_set(&mut self, set: &LoggedSet) {
        self.remember_voters(&set.voters.voters);
        if let Some(id) = &set.voters.cluster_id {
            (self.cluster_id, self.cluster_id_record_offset) = (Some(id.clone()), Some(set.offset));
        }
    }

    pub(crate) fn remember_voters(&mut self, voters: &[LoggedVoter]) {
        self.known_voters
            .retain(|old| voters.iter().all(|new| new.key != old.key));
        self.known_voters.extend_from_slice(voters);
        self.known_voters
            .drain(..self.known_voters.len().saturating_sub(TRACKED_VOTERS_MAX));
    }

    /// Returns the cluster id if the record that contains it is committed.
    pub(crate) fn committed_cluster_id(&self, committed: Option<Offset>) -> Option<&str> {
        self.cluster_id.as_deref().filter(|_| {
            self.cluster_id_record_offset.is_some() && self.cluster_id_record_offset < committed
        })
    }

    pub(crate) fn to_logged_voter(&self, voter: &Voter) -> LoggedVoter {
        let has_moved = |known: &LoggedVoter| {
            let mut listeners = known.listeners.iter();
            listeners.all(|listener| listener.endpoint != voter.endpoint)
        };
        let known = self
            .known_voters
            .iter()
            .find(|known| known.key == voter.key);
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
