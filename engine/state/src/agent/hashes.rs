//! Compares the hashes of this node's saved states with those of the voters.
//!
//! A node stops if a majority of the voters has another hash at the same offset. Each of them must
//! have computed it from a state that this node shared, because a loaded snapshot repeats the fault
//! of its maker. After any other difference, the node raises an alarm and continues.

use super::context::Context;
use quorate_raft::Offset;
use quorate_storage::StateSave;
use quorate_wire::propose::{NodeState, StateHash};
use std::sync::Arc;

const HASHES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Hashes {
    own: Vec<StateHash>,
    /// The views that the replica still has.
    awaited: Vec<Arc<StateSave>>,
    loaded: Offset,
    /// That snapshot has no hash, as that of a backup, which all nodes begin with.
    is_from_backup: bool,
    pub checked: Offset,
    pub differs_at: Option<Offset>,
}

impl Hashes {
    /// A state with its own files has loaded them, as others load a snapshot.
    pub(super) fn new(loaded: Offset) -> Self {
        Self {
            loaded,
            ..Self::default()
        }
    }

    pub(super) fn on_view(&mut self, view: Arc<StateSave>) {
        self.awaited.push(view);
    }

    /// A snapshot has replaced the state.
    pub(super) fn on_loaded(&mut self, end: Offset, hash: Option<(Offset, u64)>) {
        (self.loaded, self.is_from_backup) = (end, hash.is_none());
        self.awaited.clear();
        self.own.clear();
        self.own.extend(hash.map(|(end, hash)| StateHash {
            end,
            hash: hash.cast_signed(),
        }));
    }

    /// Returns whether there is a new hash.
    pub(super) fn collect(&mut self) -> bool {
        let mut is_new = false;
        for view in self
            .awaited
            .extract_if(.., |view| Arc::strong_count(view) == 1)
        {
            if let Some(hash) = view.hash() {
                self.own
                    .drain(..self.own.len().saturating_sub(HASHES_MAX - 1));
                self.own.push(StateHash {
                    end: view.state.end,
                    hash: hash.cast_signed(),
                });
                is_new = true;
            }
        }
        is_new
    }

    pub(super) fn own_state(&self, cx: &Context) -> NodeState {
        NodeState {
            node_id: cx.raft().node_id(),
            version: cx.setup.spec.version,
            loaded: self.loaded,
            hashes: self.own.clone(),
        }
    }

    /// The error says why this node must stop.
    pub(super) fn compare(&mut self, cx: &Context, voters: &[NodeState]) -> Result<(), String> {
        let (majority, mut differs_at) = (cx.raft().voters().majority(), self.differs_at);
        for &StateHash { end, hash } in &self.own {
            let alike = voters
                .iter()
                .filter(|voter| voter.version == cx.setup.spec.version);
            let votes = alike.filter_map(|voter| {
                let found = voter.hashes.iter().find(|one| one.end == end)?;
                // A restore can be wrong. It counts after a later agreement, or if this node has
                // restored the same bytes.
                let has_same_start = voter.loaded == self.loaded
                    && (self.loaded <= self.checked || self.is_from_backup);
                let is_own = voter.loaded < self.checked.max(Offset(1)) || has_same_start;
                Some((found.hash, is_own))
            });
            let (equal, others): (Vec<_>, Vec<_>) = votes.partition(|(other, _)| *other == hash);
            let witnesses = |hash| others.iter().filter(|vote| **vote == (hash, true)).count();
            if end > self.checked
                && others
                    .iter()
                    .any(|(other, _)| witnesses(*other) >= majority)
            {
                return cx.progress.differs(format!(
                    "the state of this node differs from that of a majority at offset {end}. See \
                     \"Replicas that differ\" in docs/state-machines.md"
                ));
            }
            if equal.len() >= majority {
                (self.checked, differs_at) = (self.checked.max(end), None);
            }
            if !others.is_empty() {
                differs_at = Some(end);
            }
        }
        if let Some(offset) = differs_at.filter(|_| differs_at != self.differs_at) {
            tracing::error!(
                %offset,
                "the states of the voters differ, and this node goes on. See \
                 \"Replicas that differ\" in docs/state-machines.md"
            );
        }
        self.differs_at = differs_at;
        Ok(())
    }
}
