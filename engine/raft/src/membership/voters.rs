//! Tracks the voter set by log offset.
//!
//! The newest voters record takes effect as soon as it is appended, even before it is committed.
//! Truncating it restores the previous one (Raft thesis, 4.1). While the log has no such record,
//! the configured voters apply (kraft.version 0).

use crate::raft::Raft;
use alloc::vec::Vec;
use quorate_types::{NodeId, Offset, ReplicaKey, VoterSet};

/// A log record that defines the voter set (KIP-853, VotersRecord).
///
/// The set that the quorum was formatted with has offset -1 until the first leader appends it to
/// the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VotersRecord {
    /// Offset of the record.
    pub offset: Offset,
    /// The voters, each with its data directory.
    pub voters: VoterSet,
    /// The voter ids in display order, as given by the last reassignment.
    pub order: Vec<NodeId>,
    /// The reassignment that is under way.
    pub reassignment: Option<Reassignment>,
}

/// A change of the voters that takes several steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The voters that the operator wants, in the given order.
    pub target: Vec<ReplicaKey>,
    /// The voters before the reassignment, which a cancellation restores.
    pub original: Vec<ReplicaKey>,
}

/// The current voter set, and the earlier ones that a truncation could restore.
#[derive(Clone, Debug)]
pub(crate) struct VoterSetHistory {
    static_voters: VoterSet,
    /// The last committed voters record and all later ones, ascending by offset.
    records: Vec<VotersRecord>,
    local_key: ReplicaKey,
    /// Whether this replica is a current voter. Cached because each commit checks it many times.
    is_local_voter: bool,
    /// The checksum of the current voters' keys. Cached because each message carries it.
    keys_checksum: u32,
    /// The first offset of the latest records that list one voter. It outlasts those records,
    /// which a change of address supersedes.
    sole_voter_since_offset: Option<Offset>,
}

impl VoterSetHistory {
    /// Creates the voter set history from the configuration and the log's voters records.
    ///
    /// # Panics
    /// Panics if the records are out of order.
    pub(crate) fn new(
        local_key: ReplicaKey,
        static_voters: VoterSet,
        records: Vec<VotersRecord>,
    ) -> Self {
        let is_ascending = |pair: &[VotersRecord]| pair[0].offset < pair[1].offset;
        assert!(records.windows(2).all(is_ascending), "{records:?}");
        let mut voters = Self {
            static_voters,
            records,
            local_key,
            is_local_voter: false,
            keys_checksum: 0,
            sole_voter_since_offset: None,
        };
        voters.refresh_cached_fields();
        voters
    }

    fn refresh_cached_fields(&mut self) {
        self.is_local_voter = self.current().contains(self.local_key);
        self.keys_checksum = self.current().keys_checksum();
        // After a restart, the first record may come from a snapshot, with others missing after it.
        let consecutive = &self.records[usize::from(self.records.len() > 1)..];
        let newest_first = consecutive.iter().rev();
        let alone = newest_first.take_while(|record| record.voters.voters().len() == 1);
        let first = alone.last().map(|record| record.offset);
        self.sole_voter_since_offset =
            first.map(|first| first.min(self.sole_voter_since_offset.unwrap_or(first)));
    }

    /// Returns whether this replica is in the current voter set.
    pub(crate) fn is_local_voter(&self) -> bool {
        self.is_local_voter
    }

    pub(crate) fn keys_checksum(&self) -> u32 {
        self.keys_checksum
    }

    /// Returns the voter set in effect.
    pub(crate) fn current(&self) -> &VoterSet {
        match self.records.last() {
            Some(record) => &record.voters,
            None => &self.static_voters,
        }
    }

    /// Returns the last committed voter set. Only used to inject a bug in mutation tests.
    pub(crate) fn committed_voters(&self, committed: Option<Offset>) -> &VoterSet {
        let last = committed.and_then(|end| self.last_record_before_offset(end));
        last.map_or(&self.static_voters, |record| &record.voters)
    }

    pub(crate) fn last_record_before_offset(&self, end: Offset) -> Option<&VotersRecord> {
        self.records.iter().rfind(|record| record.offset < end)
    }

    /// Returns the last record that is below `committed` or has a successor. A leader appends a
    /// voters record only after the previous one is committed.
    pub(crate) fn last_committed_record(&self, committed: Offset) -> Option<&VotersRecord> {
        self.last_record_before_offset(committed.max(self.latest_record()?.offset))
    }

    /// Returns the offset of the earliest known record since which there is only one voter.
    pub(crate) fn sole_voter_since_offset(&self) -> Option<Offset> {
        self.sole_voter_since_offset
    }

    pub(crate) fn latest_record(&self) -> Option<&VotersRecord> {
        self.records.last()
    }

    /// Adds a newly appended voters record.
    ///
    /// # Panics
    /// Panics unless its offset is above that of all known records.
    pub(crate) fn push(&mut self, record: VotersRecord) {
        let last = self.records.last().map(|last| last.offset);
        assert!(last < Some(record.offset), "{record:?} after {last:?}");
        self.records.push(record);
        self.refresh_cached_fields();
    }

    /// Replaces all voters records with the one from a snapshot.
    pub(crate) fn reset_from_snapshot(&mut self, record: VotersRecord) {
        self.records = [record].into();
        self.sole_voter_since_offset = None;
        self.refresh_cached_fields();
    }

    /// Drops the voters records at or after offset `end`.
    pub(crate) fn truncate_to(&mut self, end: Offset) {
        let kept = self.records.partition_point(|record| record.offset < end);
        self.records.truncate(kept);
        self.refresh_cached_fields();
    }

    /// Drops the voters records that a committed one has superseded.
    pub(crate) fn on_committed(&mut self, high_watermark: Offset) {
        if self.records.len() < 2 {
            return;
        }
        let is_committed = |record: &VotersRecord| record.offset < high_watermark;
        let committed = self.records.partition_point(is_committed);
        self.records.drain(..committed.saturating_sub(1));
    }
}

impl Raft {
    /// Returns the newest voters record, or `None` if the configured voters apply.
    #[must_use]
    pub fn voters_record(&self) -> Option<&VotersRecord> {
        self.voters.latest_record()
    }

    /// Returns whether the voter set comes from the log instead of the configuration.
    #[must_use]
    pub fn has_voters_in_log(&self) -> bool {
        self.voters.latest_record().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{Endpoint, Voter};

    fn set(ids: &[i32]) -> VoterSet {
        let voter = |id: &i32| Voter {
            key: ReplicaKey::of(*id),
            endpoint: Endpoint {
                host: "h".into(),
                port: 1,
            },
        };
        VoterSet::new(ids.iter().map(voter).collect())
    }

    fn record(offset: i64, ids: &[i32]) -> VotersRecord {
        VotersRecord {
            offset: Offset(offset),
            voters: set(ids),
            order: ids.to_vec(),
            reassignment: None,
        }
    }

    /// Conformance 260, 261, 263. Checks that the newest voters record is in effect, and that
    /// truncating it restores the previous voter set.
    #[test]
    fn latest_voters_record_applies_until_it_is_truncated() {
        let mut voters = VoterSetHistory::new(ReplicaKey::of(1), set(&[1]), Vec::new());
        assert_eq!(voters.current(), &set(&[1]));
        voters.push(record(4, &[1, 2]));
        voters.push(record(9, &[1, 2, 3]));
        assert_eq!(voters.current(), &set(&[1, 2, 3]));
        voters.truncate_to(Offset(9));
        assert_eq!(voters.current(), &set(&[1, 2]));
        voters.truncate_to(Offset(4));
        assert_eq!(voters.current(), &set(&[1]));
    }

    #[test]
    fn sole_voter_since_offset_is_the_offset_of_the_last_voter_removal() {
        let records = [record(1, &[1]), record(5, &[1, 2])].to_vec();
        let mut voters = VoterSetHistory::new(ReplicaKey::of(1), set(&[9]), records);
        assert_eq!(voters.sole_voter_since_offset(), None);
        for offset in [8, 12, 15] {
            voters.push(record(offset, &[1]));
            voters.on_committed(Offset(offset + 1));
            assert_eq!(voters.sole_voter_since_offset(), Some(Offset(8)));
        }
        voters.reset_from_snapshot(record(40, &[1]));
        assert_eq!(voters.sole_voter_since_offset(), Some(Offset(40)));

        let after_restart = [-1, 8, 12, 15].map(|offset| record(offset, &[1])).to_vec();
        let voters = VoterSetHistory::new(ReplicaKey::of(1), set(&[9]), after_restart);
        assert_eq!(voters.sole_voter_since_offset(), Some(Offset(8)));
    }

    #[test]
    fn voters_record_is_dropped_once_a_later_one_is_committed() {
        let records = [(1, &[1][..]), (5, &[1, 2]), (8, &[1, 2, 3])];
        let records = records.map(|(offset, ids)| record(offset, ids)).to_vec();
        let mut voters = VoterSetHistory::new(ReplicaKey::of(1), set(&[9]), records);
        voters.on_committed(Offset(5));
        assert_eq!(voters.records.len(), 3);
        voters.on_committed(Offset(6));
        assert_eq!(voters.records[0].offset, Offset(5));
        voters.on_committed(Offset(100));
        assert_eq!(voters.records.len(), 1);
        assert_eq!(voters.current(), &set(&[1, 2, 3]));
    }
}
