//! Gives starting nodes a wrong saved key index, and checks each index that a node has loaded.
//!
//! The file is only a cache, so a node must end up with the right index whatever the file holds.
//! Clients would rarely notice a wrong one, because most keys are overwritten soon. The check
//! therefore compares every key with the committed log.

use crate::checkers::{Keys, Violation};
use crate::faults::plan::Phase;
use crate::world::World;
use crate::world::node::RunningNode;
use crate::world::setup::log_dir;
use quorate_storage::KEY_INDEX_FILE_NAME;

/// The probability, per mille, that a start finds a file that the node did not leave behind.
const REPLACED_FILE_PER_MILLE: u64 = 400;

/// The probability, per mille, that such a file is damaged too.
const DAMAGED_FILE_PER_MILLE: u64 = 200;

impl World {
    /// Sometimes replaces the file of a stopped node with an older one, or with another node's.
    pub(crate) fn maybe_replace_saved_key_index(&mut self, node: usize) {
        let path = log_dir().join(KEY_INDEX_FILE_NAME);
        let disk = &self.nodes[node].disk;
        let Some(own) = disk.content(&path) else {
            return;
        };
        let files = &mut self.saved_key_indexes;
        files.push(own);
        if self.phase != Phase::Faults || !self.rng.chance(REPLACED_FILE_PER_MILLE) {
            return;
        }
        let mut other = files[self.rng.index(files.len())].clone();
        if !other.is_empty() && self.rng.chance(DAMAGED_FILE_PER_MILLE) {
            let position = self.rng.index(other.len());
            other[position] ^= 1;
        }
        disk.edit(&path, |content| *content = other);
        self.trace
            .record_event(self.now, node, "gets another saved key index", 0, 0);
    }

    /// Compares a loaded index with the committed log, as soon as the index has caught up.
    pub(crate) fn check_loaded_key_index(
        &mut self,
        node: usize,
        running: &mut RunningNode,
    ) -> Result<(), Violation> {
        let replica = &running.member.replica;
        let Some(end) = replica.raft().high_watermark() else {
            return Ok(());
        };
        let loads = replica.key_index_load_count();
        // A key that no record has shows whether the index can answer.
        let is_due = loads > running.checked_key_index_loads
            && !self.is_stray_process(node)
            && end <= self.checkers.committed_log.log().end()
            && replica.committed_key_offset(b"").is_some();
        if !is_due {
            return Ok(());
        }
        running.checked_key_index_loads = loads;
        self.trace.record_event(
            self.now,
            node,
            "has caught up from its saved key index",
            0,
            0,
        );
        let states = &mut self.checkers.key_values;
        states.follow(self.checkers.committed_log.log());
        let removable = self.checkers.retention_checker.removable();
        for key in states
            .keys()
            .filter_map(|key| <[u8; 8]>::try_from(key).ok())
        {
            if let Some(found) = replica.committed_key_offset(&key) {
                Keys::check((key, found), end..=end, states, removable)?;
            }
        }
        Ok(())
    }
}
