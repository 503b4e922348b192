//! The gate for log versions: a leader writes nothing that Kafka or an earlier release would
//! misread until every voter can read it, and has locked such releases out of its directory.
//!
//! 1. Every voter reports in its Fetches that it can read the new version. Until then nothing
//!    changes.
//! 2. The leader requests that version. Each voter persists it and reports that in its Fetches.
//!    Older releases refuse to open the directory from then on, so no voter can be downgraded
//!    unnoticed.
//! 3. The leader switches. After that it serves only nodes that can read the new version, so no
//!    other node can catch up and become a voter.

use crate::identity::stamp::{PeerRejectionReason, SenderMetadata};
use crate::membership::VoterChangeError;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use alloc::vec::Vec;
use quorate_types::{
    Instant, LOG_VERSION_DYNAMIC_VOTERS, LOG_VERSION_MAX, NodeId, Offset, allows_access_records,
    combine_log_versions, log_version_number,
};

/// Returns whether a log of `version` may have all the records that `needed` allows. A higher
/// number is not enough, because it may lack the flag for access control.
fn covers_log_version(version: u8, needed: u8) -> bool {
    combine_log_versions(version, needed) == version
}

/// The highest log version that Kafka nodes can read. They do not persist a version.
const KAFKA_LOG_VERSION_MAX: u8 = LOG_VERSION_DYNAMIC_VOTERS;

/// The [log versions](crate#log-version) that this replica supports, has persisted and has seen.
#[derive(Debug)]
pub(crate) struct LogFormatVersions {
    pub(crate) readable_version: u8,
    /// The [log version](crate#log-version) persisted in the local data directory.
    pub(crate) stored_version: u8,
    /// The highest log format version that a leader has asked this replica to persist.
    requested_version: u8,
    /// The log format version that the records in the log require, as set by
    /// `set_required_log_version`.
    version_required_by_records: u8,
    /// The highest [log version](crate#log-version) that a peer of this quorum has reported as
    /// persisted.
    pub(crate) highest_peer_version: u8,
}

impl Default for LogFormatVersions {
    fn default() -> Self {
        Self {
            readable_version: LOG_VERSION_MAX,
            stored_version: 0,
            requested_version: 0,
            version_required_by_records: 0,
            highest_peer_version: 0,
        }
    }
}

impl LogFormatVersions {
    /// Returns the version to persist, unless the stored one covers `own` and all that is needed.
    fn version_to_persist(&self, own: u8) -> Option<u8> {
        let needed = [
            own,
            self.requested_version,
            self.version_required_by_records,
        ];
        let wanted = needed
            .into_iter()
            .fold(self.stored_version, combine_log_versions);
        (wanted != self.stored_version).then_some(wanted)
    }
}

impl Raft {
    /// Prepares the quorum for records that need log `version`. Retry until this succeeds before
    /// appending such a record.
    ///
    /// # Errors
    /// Returns the reason why the version cannot be used yet.
    pub fn prepare_log_version(
        &mut self,
        now: Instant,
        version: u8,
        out: &mut Outputs,
    ) -> Result<(), VoterChangeError> {
        self.check_voter_change_allowed()?;
        if covers_log_version(self.log_version_in_use(), version) {
            return Ok(());
        }
        self.negotiate_log_version(now, version, &[], out)
            .map_err(VoterChangeError::Unsupported)
    }

    /// Returns the live voters and observers of this leader that cannot read
    /// [log `version`](crate#log-version).
    #[must_use]
    pub fn followers_below_log_version(&self, now: Instant, version: u8) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let readable = |one: &Progress| {
            one.sender_metadata
                .map_or(KAFKA_LOG_VERSION_MAX, |it| it.readable_log_version)
        };
        let all = leader
            .voters
            .values()
            .chain(leader.observers.iter_active(now));
        let old = all.filter(|one| {
            one.is_live(now, self.config.fetch_timeout_ms) && readable(one) < version
        });
        old.map(|one| one.key.id).collect()
    }

    /// Returns whether this replica leads, and the latest Fetch of every other voter has come from
    /// a Quorate node instead of a Kafka node.
    #[must_use]
    pub fn are_all_voters_quorate_nodes(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let mut voters = leader.voters.values();
        voters.all(|voter| voter.sender_metadata.is_some())
    }

    /// Returns whether this replica leads, and every other voter has reported that it can read log
    /// `version`, in its latest Fetch or else in its vote for the bootstrap.
    #[must_use]
    pub fn can_all_voters_read(&self, version: u8) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let can_read = |(id, voter): (&NodeId, &Progress)| {
            let fetched = voter.sender_metadata.map(|it| it.readable_log_version);
            let voted = self.bootstrap.granting_voter_log_versions.get(id);
            fetched.or(voted.copied()) >= Some(version)
        };
        self.log_versions.readable_version >= version && leader.voters.iter().all(can_read)
    }

    /// Returns whether the quorum may have moved its users and ACL rules into the log, even if the
    /// local log has no such records yet.
    #[must_use]
    pub fn may_have_access_records(&self) -> bool {
        allows_access_records(self.log_versions.stored_version)
            || allows_access_records(self.log_versions.highest_peer_version)
    }

    /// Sets the [log version](crate#log-version) that the records in the log require.
    #[inline]
    pub fn set_required_log_version(&mut self, version: u8) {
        self.log_versions.version_required_by_records = version;
    }

    /// Advances the negotiation of log `version` with the voters. Retry until this succeeds before
    /// switching. The voters in `left_out` are skipped, because they do not count after the switch.
    ///
    /// # Errors
    /// Returns the voters that the leader is still waiting for.
    pub(crate) fn negotiate_log_version(
        &mut self,
        now: Instant,
        version: u8,
        left_out: &[NodeId],
        out: &mut Outputs,
    ) -> Result<(), Vec<NodeId>> {
        let number = log_version_number(version);
        if number > self.log_versions.readable_version {
            return Err([self.local_id()].to_vec());
        }
        let State::Leader(leader) = &self.state else {
            unreachable!("only a leader switches formats");
        };
        if self.has_planted_bug(Mutant::GateSkipped) {
            return Ok(());
        }
        let voters_without = |has: &dyn Fn(SenderMetadata) -> bool| -> Vec<NodeId> {
            let agrees = |voter: &Progress| {
                voter.is_live(now, self.config.fetch_timeout_ms)
                    && voter
                        .sender_metadata
                        .map_or(version <= KAFKA_LOG_VERSION_MAX, has)
            };
            let lacking = leader
                .voters
                .iter()
                .filter(|(id, voter)| !agrees(voter) && !left_out.contains(id));
            lacking.map(|(id, _)| *id).collect()
        };
        let unable = voters_without(&|stamp| stamp.readable_log_version >= number);
        if !unable.is_empty() {
            return Err(unable);
        }
        let is_too_old = |one: &&Progress| {
            one.sender_metadata
                .is_some_and(|it| it.readable_log_version < number)
        };
        let too_old = leader.observers.iter_active(now).filter(is_too_old);
        let too_old: Vec<NodeId> = too_old.map(|observer| observer.key.id).collect();
        let mut waiting =
            voters_without(&|stamp| covers_log_version(stamp.stored_log_version, version));
        let versions = &mut self.log_versions;
        versions.requested_version = combine_log_versions(versions.requested_version, version);
        if !covers_log_version(versions.stored_version, version) {
            waiting.push(self.local_id());
        }
        if !waiting.is_empty() {
            return Err(waiting);
        }
        // Their parked Fetches would get the first records of the new format.
        for observer in too_old {
            self.release_node_parked_fetches(now, observer, out);
        }
        Ok(())
    }

    /// Returns the [log version](crate#log-version) that this leader asks the voters to persist, or
    /// 0 if it is not the leader.
    pub(crate) fn requested_log_version(&self) -> u8 {
        match self.state {
            State::Leader(_) => self.log_versions.requested_version,
            _ => 0,
        }
    }

    /// Handles the leader's request that voters persist [log `version`](crate#log-version).
    pub(crate) fn on_log_version_requested(&mut self, version: u8) {
        if log_version_number(version) <= self.log_versions.readable_version && self.is_voter() {
            let requested = &mut self.log_versions.requested_version;
            *requested = combine_log_versions(*requested, version);
        }
    }

    /// Returns whether other replicas may have a newer voter set than this one.
    ///
    /// This includes the case that this replica agreed to move the voter set into the log, but may
    /// have missed the move. It also includes the case that it is waiting to join an existing
    /// quorum.
    pub(crate) fn may_voters_have_changed(&self) -> bool {
        self.has_voters_in_log()
            || self.log_versions.stored_version >= LOG_VERSION_DYNAMIC_VOTERS
            || self.awaits_existing_quorum()
    }

    /// Returns the [log version](crate#log-version) that a node must support to read this log.
    fn log_version_in_use(&self) -> u8 {
        if self.has_voters_in_log() || self.log.start() > Offset(0) {
            self.log_versions
                .version_required_by_records
                .max(LOG_VERSION_DYNAMIC_VOTERS)
        } else {
            self.log_versions.version_required_by_records
        }
    }

    /// Returns the log format version that still has to be persisted, if any.
    ///
    /// A restored log with static voters can need this even though no leader asked for it, because
    /// such a log starts with a snapshot.
    pub(crate) fn log_version_to_persist(&self) -> Option<u8> {
        // The log writer stores the version before a record that names the voters.
        let own = self.log_version_in_use() * u8::from(!self.has_voters_in_log());
        self.log_versions.version_to_persist(own)
    }

    /// Returns the reason to reject a peer that cannot read this log. A Kafka node has no `stamp`.
    pub(crate) fn check_peer_can_read_log(
        &self,
        stamp: Option<SenderMetadata>,
    ) -> Option<PeerRejectionReason> {
        let needed = log_version_number(self.log_version_in_use());
        let readable = stamp.map_or(KAFKA_LOG_VERSION_MAX, |stamp| stamp.readable_log_version);
        (readable < needed).then_some(PeerRejectionReason::UnreadableLog { needed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{LOG_ACCESS_CONTROL_FLAG, LOG_VERSION_ACCESS_CONTROL, LOG_VERSION_EXPIRY};

    /// An interrupted switch can leave one voter with a version that the next leader lacks.
    #[test]
    fn voter_that_stored_the_expiry_version_still_stores_the_flag_for_access_control() {
        let mut versions = LogFormatVersions {
            stored_version: LOG_VERSION_EXPIRY,
            requested_version: LOG_VERSION_ACCESS_CONTROL,
            ..LogFormatVersions::default()
        };
        assert!(!covers_log_version(
            versions.stored_version,
            LOG_VERSION_ACCESS_CONTROL
        ));
        versions.stored_version = versions.version_to_persist(0).unwrap();
        assert_eq!(
            versions.stored_version,
            LOG_VERSION_EXPIRY | LOG_ACCESS_CONTROL_FLAG
        );
        assert!(covers_log_version(
            versions.stored_version,
            LOG_VERSION_ACCESS_CONTROL
        ));
        assert_eq!(versions.version_to_persist(0), None);
    }

    #[test]
    fn combined_version_allows_access_records_only_if_one_of_its_parts_does() {
        let flagged = LOG_VERSION_EXPIRY | LOG_ACCESS_CONTROL_FLAG;
        for (first, second, expected) in [
            (2, 3, 3),
            (2, 4, 4),
            (3, 4, flagged),
            (flagged, 2, flagged),
            (flagged, 4, flagged),
        ] {
            assert_eq!(combine_log_versions(first, second), expected);
            assert_eq!(combine_log_versions(second, first), expected);
        }
        let allowed = [2, 3, 4, flagged].map(allows_access_records);
        assert_eq!(allowed, [false, true, false, true]);
    }
}
