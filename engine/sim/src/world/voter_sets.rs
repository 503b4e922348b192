//! Tracks the voter sets in each node's log, for the checkers and for fault injection.

use crate::checkers::Entry;
use quorate_format::LoggedVoters;
use quorate_raft::{Offset, ReplicaKey};
use std::collections::BTreeMap;

/// A voter set that was appended to a log.
#[derive(Clone, Debug)]
pub(crate) struct AppendedVoterSet {
    pub(crate) voters: Vec<ReplicaKey>,
}

/// The voter sets in all nodes' logs.
#[derive(Debug, Default)]
pub(crate) struct VoterSets {
    /// Every appended voter set, by the content hash of its batch.
    pub(crate) sets_by_content_hash: BTreeMap<u64, AppendedVoterSet>,
    /// The offsets and content hashes of the voter sets in each node's log, in offset order.
    set_offsets_by_node: BTreeMap<usize, Vec<(Offset, u64)>>,
    /// The initial voters, which apply until the log contains a voter set.
    pub(crate) initial_voters: Vec<ReplicaKey>,
    /// Whether a voter set has been committed to the log or was written at format time.
    pub(crate) has_voters_in_log: bool,
}

impl VoterSets {
    /// Records that a node has appended a voter set.
    pub(crate) fn on_append(&mut self, node: usize, entry: Entry, set: &LoggedVoters) {
        let sets = self.set_offsets_by_node.entry(node).or_default();
        sets.push((entry.base, entry.content));
        let voters = set.voters.iter().map(|voter| voter.key).collect();
        self.sets_by_content_hash
            .insert(entry.content, AppendedVoterSet { voters });
    }

    /// Forgets the voter sets that a node has truncated from its log.
    pub(crate) fn on_truncated(&mut self, node: usize, end: Offset) {
        if let Some(sets) = self.set_offsets_by_node.get_mut(&node) {
            sets.retain(|(base, _)| *base < end);
        }
    }

    /// Rebuilds a node's list of voter sets from its recovered or replaced log.
    pub(crate) fn on_log_recovered(&mut self, node: usize, entries: &[Entry]) {
        let control = entries.iter().filter(|entry| entry.is_control);
        let named = control.filter(|entry| self.sets_by_content_hash.contains_key(&entry.content));
        let sets = named.map(|entry| (entry.base, entry.content)).collect();
        self.set_offsets_by_node.insert(node, sets);
    }

    /// Returns the last voter set below `committed` in a node's log and all later ones.
    pub(crate) fn possibly_effective_sets(
        &self,
        node: usize,
        committed: Offset,
    ) -> impl Iterator<Item = &AppendedVoterSet> {
        let sets = self
            .set_offsets_by_node
            .get(&node)
            .map_or(&[][..], |sets| sets);
        let older = sets.partition_point(|(base, _)| *base < committed);
        let newest = sets[older.saturating_sub(1)..].iter();
        newest.map(|(_, content)| &self.sets_by_content_hash[content])
    }

    /// Returns the latest voter set that a node has appended, or the initial voters.
    pub(crate) fn latest_voters(&self, node: usize) -> &[ReplicaKey] {
        let newest = self
            .set_offsets_by_node
            .get(&node)
            .and_then(|sets| sets.last());
        newest.map_or(&self.initial_voters, |(_, content)| {
            &self.sets_by_content_hash[content].voters
        })
    }
}
