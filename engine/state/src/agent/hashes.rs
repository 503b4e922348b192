//! Compares the hashes of this node's saved states with those of the voters.
//!
//! A node stops if a majority of the voters has another hash at the same offset. If hashes differ
//! and none has a majority, all nodes raise an alarm and continue.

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
    pub checked: Offset,
    pub differs_at: Option<Offset>,
}

impl Hashes {
    pub(super) fn on_view(&mut self, view: Arc<StateSave>) {
        self.awaited.push(view);
    }

    /// A snapshot has replaced the state.
    pub(super) fn on_loaded(&mut self, hash: Option<(Offset, u64)>) {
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
            let hashes = alike.filter_map(|voter| voter.hashes.iter().find(|one| one.end == end));
            let hashes: Vec<i64> = hashes.map(|one| one.hash).collect();
            let is_agreed =
                |one: &&i64| hashes.iter().filter(|other| other == one).count() >= majority;
            match hashes.iter().find(is_agreed) {
                Some(agreed) if *agreed != hash => {
                    return Err(format!(
                        "the state of this node differs from that of a majority at offset {end}. \
                         See \"Replicas that differ\" in docs/state-machines.md"
                    ));
                }
                Some(_) => (self.checked, differs_at) = (end, None),
                None if hashes.iter().any(|other| *other != hash) => differs_at = Some(end),
                None => {}
            }
        }
        if let Some(offset) = differs_at.filter(|_| differs_at != self.differs_at) {
            tracing::error!(
                %offset,
                "the states of the voters differ, and no majority agrees yet. See \
                 \"Replicas that differ\" in docs/state-machines.md"
            );
        }
        self.differs_at = differs_at;
        Ok(())
    }
}
