//! Tracks the voter sets in each node's log, for the checkers and for fault injection.

use crate::checkers::Entry;
use quorate_format::LoggedVoters;
use quorate_raft::{Offset, ReplicaKey};
use std::collections::BTreeMap;

/// A voter set that was appended to a log.
#[derive(Clone, Debug)]
pub(crate) struct Set {
    pub(crate) voters: Vec<ReplicaKey>,
}

/// The voter sets in all nodes' logs.
#[derive(Debug, Default)]
pub(crate) struct VoterSets {
    /// Every appended voter set, by the content hash of its batch.
    pub(crate) by_content: BTreeMap<u64, Set>,
    /// The offsets and content hashes of the voter sets in each node's log, in offset order.
    by_log: BTreeMap<usize, Vec<(Offset, u64)>>,
    /// The initial voters, which apply until the log contains a voter set.
    pub(crate) first: Vec<ReplicaKey>,
    /// Whether a voter set has been committed to the log or was written at format time.
    pub(crate) are_logged: bool,
}

impl VoterSets {
    /// Records that a node has appended a voter set.
    pub(crate) fn on_append(&mut self, node: usize, entry: Entry, set: &LoggedVoters) {
        let sets = self.by_log.entry(node).or_default();
        sets.push((entry.base, entry.content));
        let voters = set.voters.iter().map(|voter| voter.key).collect();
        self.by_content.insert(entry.content, Set { voters });
    }

    /// Forgets the voter sets that a node has truncated from its log.
    pub(crate) fn on_truncated(&mut self, node: usize, end: Offset) {
        if let Some(sets) = self.by_log.get_mut(&node) {
            sets.retain(|(base, _)| *base < end);
        }
    }

    /// Rebuilds a node's list of voter sets from its recovered or replaced log.
    pub(crate) fn on_log_recovered(&mut self, node: usize, entries: &[Entry]) {
        let control = entries.iter().filter(|entry| entry.is_control);
        let named = control.filter(|entry| self.by_content.contains_key(&entry.content));
        let sets = named.map(|entry| (entry.base, entry.content)).collect();
        self.by_log.insert(node, sets);
    }

    /// Returns the last voter set below `committed` in a node's log and all later ones.
    pub(crate) fn newest_of(&self, node: usize, committed: Offset) -> impl Iterator<Item = &Set> {
        let sets = self.by_log.get(&node).map_or(&[][..], |sets| sets);
        let older = sets.partition_point(|(base, _)| *base < committed);
        let newest = sets[older.saturating_sub(1)..].iter();
        newest.map(|(_, content)| &self.by_content[content])
    }

    /// Returns the latest voter set that a node has appended, or the initial voters.
    pub(crate) fn of(&self, node: usize) -> &[ReplicaKey] {
        let newest = self.by_log.get(&node).and_then(|sets| sets.last());
        newest.map_or(&self.first, |(_, content)| &self.by_content[content].voters)
    }
}
