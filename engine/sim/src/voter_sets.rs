//! The voters that each log names, for the checkers and the operator.

use crate::checkers::Entry;
use quorate_raft::{Offset, ReplicaKey, VoterChange};
use quorate_storage::voters_in;
use std::collections::BTreeMap;

/// A set of voters that some log names.
#[derive(Clone, Debug)]
pub(crate) struct Set {
    pub(crate) voters: Vec<ReplicaKey>,
    pub(crate) is_step: bool,
}

/// What the operator asks for.
#[derive(Debug)]
pub(crate) enum Wish {
    Change(VoterChange),
    Reassign(Vec<ReplicaKey>),
    Cancel,
}

/// A request that the leader has not taken yet.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) leader: usize,
    pub(crate) what: &'static str,
    pub(crate) wish: Wish,
    pub(crate) retries: u32,
    /// The operator gives the request up if a disk is lost meanwhile.
    pub(crate) needs_calm: bool,
}

/// What logs say of voters.
#[derive(Debug, Default)]
pub(crate) struct VoterSets {
    /// By the content of the batch.
    pub(crate) by_content: BTreeMap<u64, Set>,
    /// Of each log, ascending, as far as its node has appended it: where they stand, and their
    /// contents.
    by_log: BTreeMap<usize, Vec<(Offset, u64)>>,
    /// The quorum has agreed that its log names the voters.
    pub(crate) are_logged: bool,
    pub(crate) pending: Option<Pending>,
}

impl VoterSets {
    /// A node appends a control batch.
    pub(crate) fn on_append(&mut self, node: usize, entry: Entry, batch: &[u8]) {
        if let Some(set) = voters_in(batch) {
            let content = entry.content;
            self.by_log
                .entry(node)
                .or_default()
                .push((entry.base, content));
            let set = Set {
                voters: set.voters.voters.iter().map(|voter| voter.key).collect(),
                is_step: !set.voters.target.is_empty(),
            };
            self.by_content.insert(content, set);
        }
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

    /// The voters that count for a node by what it has appended; `None`: the configured ones.
    pub(crate) fn of(&self, node: usize) -> Option<&[ReplicaKey]> {
        let (_, content) = self.by_log.get(&node)?.last()?;
        self.by_content.get(content).map(|set| &*set.voters)
    }
}
