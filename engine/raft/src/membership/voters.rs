//! The voters by offset. Records of the log name them, and the newest record counts as soon as it
//! is in the log, committed or not. A truncation brings the record before it back (Raft thesis,
//! 4.1).
//!
//! As long as the log has no such record, the configured voters count (kraft.version 0).

use crate::raft::Raft;
use crate::types::{NodeId, Offset, ReplicaKey, VoterSet};
use alloc::vec::Vec;

/// The voters as a record of the log names them (KIP-853, VotersRecord).
///
/// The offset of those that the quorum was formatted with is -1. The first leader repeats them in
/// the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VotersRecord {
    /// Offset of the record.
    pub offset: Offset,
    /// The voters, each with its data directory.
    pub voters: VoterSet,
    /// Their ids in the order in which they are shown: that of the last reassignment.
    pub order: Vec<NodeId>,
    /// The reassignment that is under way.
    pub reassignment: Option<Reassignment>,
}

/// A change of the voters that takes several steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The voters that the operator wants, in the given order.
    pub target: Vec<ReplicaKey>,
    /// The voters before the first step. A cancel leads back to them.
    pub original: Vec<ReplicaKey>,
}

/// All voter sets that may still count.
#[derive(Clone, Debug)]
pub(crate) struct Voters {
    configured: VoterSet,
    /// Ascending by offset: the last one that is committed, and those after it.
    records: Vec<VotersRecord>,
    local: ReplicaKey,
    /// Each commit asks this many times.
    has_local: bool,
}

impl Voters {
    /// # Panics
    /// If the records are out of order.
    pub(crate) fn new(local: ReplicaKey, configured: VoterSet, records: Vec<VotersRecord>) -> Self {
        let is_ascending = |pair: &[VotersRecord]| pair[0].offset < pair[1].offset;
        assert!(records.windows(2).all(is_ascending), "{records:?}");
        let mut voters = Self {
            configured,
            records,
            local,
            has_local: false,
        };
        voters.find_local();
        voters
    }

    fn find_local(&mut self) {
        self.has_local = self.current().contains(self.local);
    }

    /// Whether this replica is among the voters that count.
    pub(crate) fn has_local(&self) -> bool {
        self.has_local
    }

    /// The voters that count.
    pub(crate) fn current(&self) -> &VoterSet {
        match self.records.last() {
            Some(record) => &record.voters,
            None => &self.configured,
        }
    }

    /// Those of the last record that is committed, for a mistake on purpose.
    pub(crate) fn committed(&self, committed: Option<Offset>) -> &VoterSet {
        let last = committed.and_then(|end| self.record_before(end));
        last.map_or(&self.configured, |record| &record.voters)
    }

    pub(crate) fn record_before(&self, end: Offset) -> Option<&VotersRecord> {
        self.records.iter().rfind(|record| record.offset < end)
    }

    pub(crate) fn record(&self) -> Option<&VotersRecord> {
        self.records.last()
    }

    /// # Panics
    /// If the log has a later record.
    pub(crate) fn push(&mut self, record: VotersRecord) {
        let last = self.records.last().map(|last| last.offset);
        assert!(last < Some(record.offset), "{record:?} after {last:?}");
        self.records.push(record);
        self.find_local();
    }

    /// A snapshot with this record has replaced the log.
    pub(crate) fn replace(&mut self, record: VotersRecord) {
        self.records = [record].into();
        self.find_local();
    }

    /// The log now ends at `end` (exclusive).
    pub(crate) fn truncate_to(&mut self, end: Offset) {
        let kept = self.records.partition_point(|record| record.offset < end);
        self.records.truncate(kept);
        self.find_local();
    }

    /// Everything below `high_watermark` stays. Records that a committed one follows are forgotten.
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
    /// The newest record of the log that names the voters. `None`: the configured voters count.
    #[must_use]
    pub fn voters_record(&self) -> Option<&VotersRecord> {
        self.voters.record()
    }

    /// Whether the log, and not the configuration, names the voters.
    #[must_use]
    pub fn has_voters_in_log(&self) -> bool {
        self.voters.record().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Endpoint, Voter};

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

    /// Conformance 260, 261, 263.
    #[test]
    fn newest_record_counts_until_a_truncation_takes_it() {
        let mut voters = Voters::new(ReplicaKey::of(1), set(&[1]), Vec::new());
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
    fn record_is_forgotten_once_a_later_one_is_committed() {
        let records = [(1, &[1][..]), (5, &[1, 2]), (8, &[1, 2, 3])];
        let records = records.map(|(offset, ids)| record(offset, ids)).to_vec();
        let mut voters = Voters::new(ReplicaKey::of(1), set(&[9]), records);
        voters.on_committed(Offset(5));
        assert_eq!(voters.records.len(), 3);
        voters.on_committed(Offset(6));
        assert_eq!(voters.records[0].offset, Offset(5));
        voters.on_committed(Offset(100));
        assert_eq!(voters.records.len(), 1);
        assert_eq!(voters.current(), &set(&[1, 2, 3]));
    }
}
