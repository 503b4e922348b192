//! The voters that each log names, for the checkers and the operator.

use crate::checkers::Entry;
use quorate_format::LoggedVoters;
use quorate_raft::{Offset, ReplicaKey};
use std::collections::BTreeMap;

/// A set of voters that some log names.
#[derive(Clone, Debug)]
pub(crate) struct Set {
    pub(crate) voters: Vec<ReplicaKey>,
}

/// What logs say of voters.
#[derive(Debug, Default)]
pub(crate) struct VoterSets {
    /// By the content of the batch.
    pub(crate) by_content: BTreeMap<u64, Set>,
    /// Of each log, ascending, as far as its node has appended it: where they stand, and their
    /// contents.
    by_log: BTreeMap<usize, Vec<(Offset, u64)>>,
    /// The voters before any record names them.
    pub(crate) first: Vec<ReplicaKey>,
    /// The quorum has agreed that its log names the voters.
    pub(crate) are_logged: bool,
}

impl VoterSets {
    /// A node appends a batch that names voters.
    pub(crate) fn on_append(&mut self, node: usize, entry: Entry, set: &LoggedVoters) {
        let sets = self.by_log.entry(node).or_default();
        sets.push((entry.base, entry.content));
        let voters = set.voters.iter().map(|voter| voter.key).collect();
        self.by_content.insert(entry.content, Set { voters });
    }

    /// A node cuts its log.
    pub(crate) fn on_cut(&mut self, node: usize, end: Offset) {
        if let Some(sets) = self.by_log.get_mut(&node) {
            sets.retain(|(base, _)| *base < end);
        }
    }

    /// A node starts with this log.
    pub(crate) fn on_found(&mut self, node: usize, entries: &[Entry]) {
        let control = entries.iter().filter(|entry| entry.is_control);
        let named = control.filter(|entry| self.by_content.contains_key(&entry.content));
        let sets = named.map(|entry| (entry.base, entry.content)).collect();
        self.by_log.insert(node, sets);
    }

    /// The sets of one log, from its end back to the first one before `committed`.
    pub(crate) fn newest_of(&self, node: usize, committed: Offset) -> impl Iterator<Item = &Set> {
        let sets = self.by_log.get(&node).map_or(&[][..], |sets| sets);
        let older = sets.partition_point(|(base, _)| *base < committed);
        let newest = sets[older.saturating_sub(1)..].iter();
        newest.map(|(_, content)| &self.by_content[content])
    }

    /// The voters that count for a node by what it has appended.
    pub(crate) fn of(&self, node: usize) -> &[ReplicaKey] {
        let newest = self.by_log.get(&node).and_then(|sets| sets.last());
        newest.map_or(&self.first, |(_, content)| &self.by_content[content].voters)
    }
}
