//! Silent corruption of segments and snapshots, and its repair from other nodes.

use crate::checkers::{Violation, entries_in};
use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::world::World;
use crate::world::node::{BitFlip, DiskLossState, Input, Node};
use crate::world::setup::{log_dir, node_index_to_id};
use bytes::Bytes;
use quorate_format::{BatchHeader, batches, crc32c, stamp};
use quorate_raft::{Offset, Role};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Disk, SegmentRepair, open_snapshot};
use std::path::PathBuf;

const BIT_FLIP_MASK: u8 = 0x10;

impl World {
    /// Flips a bit in an old segment of `node`. Only one node is corrupted at a time, so that the
    /// others can supply the records.
    pub(crate) fn corrupt_old_segment(&mut self, node: usize, rng: &mut Rng) {
        let is_out = |other: &Node| {
            other.outage.is_some() || other.disk_loss_state != DiskLossState::Nothing
        };
        if self
            .nodes_without_stray_process()
            .iter()
            .any(|other| other.is_damaged() || is_out(other))
        {
            return;
        }
        let disk = self.nodes[node].disk.clone();
        let names = disk.list(&log_dir()).unwrap_or_default();
        let segments = names.iter().filter(|name| name.ends_with(".log"));
        let segments: Vec<&String> = segments.collect();
        // Spare the newest segments. Recovery reads them, and would refuse to start.
        let old_count = segments.len().saturating_sub(3);
        let Some(index) = (old_count > 0).then(|| rng.index(old_count)) else {
            return;
        };
        // A leader may have the only copy of a record that is not committed.
        let running = self.nodes[node].running_state.as_ref();
        let raft = running.map(|running| running.member.replica.raft());
        let end = segments[index + 1].trim_end_matches(".log").parse().ok();
        if raft.is_some_and(|raft| raft.role() == Role::Leader && raft.committed_offset() < end) {
            return;
        }
        let name = segments[index];
        self.stats.damaged += u64::from(self.flip_random_bit(node, log_dir().join(name), rng));
    }

    /// Flips a bit in the newest snapshot of `node`, if a majority is healthy without that node.
    /// Returns whether it did so.
    pub(crate) fn corrupt_snapshot(&mut self, node: usize, rng: &mut Rng) -> bool {
        let Some(path) = self.nodes[node].snapshot_path() else {
            return false;
        };
        let is_damaged = !self
            .nodes_without_stray_process()
            .iter()
            .any(Node::is_damaged)
            && self.is_voter_set_stable()
            && self.has_majority_without_node(node)
            && self.flip_random_bit(node, path, rng);
        self.stats.damaged_snapshots += u64::from(is_damaged);
        is_damaged
    }

    /// Flips one bit at a random position of a file. Returns false if the file is empty or the node
    /// is down.
    fn flip_random_bit(&mut self, node: usize, path: PathBuf, rng: &mut Rng) -> bool {
        let disk = self.nodes[node].disk.clone();
        let bytes = disk.content(&path).map_or(0, |content| content.len());
        if bytes == 0 || self.nodes[node].running_state.is_none() {
            return false;
        }
        let position = rng.index(bytes);
        disk.flip(&path, position, BIT_FLIP_MASK);
        let checksum = crc32c(&disk.content(&path).unwrap_or_default());
        self.trace.print_line(
            self.now,
            node,
            format_args!("byte {position} of {} changes", path.display()),
        );
        self.nodes[node].injected_corruption = Some(BitFlip {
            path,
            position,
            checksum,
        });
        true
    }

    /// Reverts unrepaired corruption on a stopped node, except in a snapshot that still opens.
    /// Repair during startup needs sockets, so the simulator cannot run it.
    pub(crate) fn undo_damage(&mut self, node: usize) {
        let place = &mut self.nodes[node];
        let is_found = |flipped: &mut BitFlip| {
            let image = place.disk.duplicate();
            image.revive();
            !flipped.is_in_snapshot() || open_snapshot(&image, &flipped.path).is_err()
        };
        if let Some(flipped) = place.injected_corruption.take_if(is_found) {
            flipped.revert(&place.disk);
        }
    }

    pub(crate) fn run_segment_repair(
        &mut self,
        node: usize,
        repair: SegmentRepair,
    ) -> Result<Input, Violation> {
        const READ_BYTES: usize = 16 * 1024;
        let fetch_from = |other: usize, from: Offset| {
            let running = self.nodes[other].running_state.as_ref()?;
            let plan = running.member.replica.plan_repair_read(from, READ_BYTES)?;
            let records = plan.run(&self.nodes[other].disk).ok()?;
            if self.scenario.has_planted_bug(Mutant::RepairedUncommitted) {
                self.forge_uncommitted_repair_batch(other, &records)
                    .or(Some(records))
            } else {
                Some(records)
            }
        };
        let others = (0..self.scenario.nodes()).filter(|other| *other != node);
        let disk = &self.nodes[node].disk;
        let result = repair.run(disk, &mut |from| {
            let mut others = others.clone();
            others.find_map(|other| fetch_from(other, from))
        });
        if let Ok(quorate_storage::Repaired::Whole { batches }) = &result {
            self.stats.repairs += u64::from(*batches > 0);
            let path = log_dir().join(format!("{:020}.log", repair.base().0));
            let flipped = &mut self.nodes[node].injected_corruption;
            flipped.take_if(|flipped| flipped.path == path);
            // The repaired batches must equal the original ones.
            let content = self.nodes[node]
                .disk
                .content(&path)
                .filter(|_| *batches > 0);
            for entry in entries_in(&content.unwrap_or_default()).map_while(Result::ok) {
                self.checkers
                    .log_matching
                    .on_batch(node_index_to_id(node), entry)?;
            }
        }
        Ok(Input::Repaired(Box::new((repair, result))))
    }

    /// Implements [`Mutant::RepairedUncommitted`]. Returns a batch of the same size from the newest
    /// segment of `node`, stamped with the offset and epoch of the first batch in `records`.
    fn forge_uncommitted_repair_batch(&self, node: usize, records: &Bytes) -> Option<Bytes> {
        let (wanted, _) = batches(records).next()?.ok()?;
        let disk = &self.nodes[node].disk;
        let names = disk.list(&log_dir()).ok()?;
        let newest = names.iter().rfind(|name| name.ends_with(".log"))?;
        let content = disk.content(&log_dir().join(newest))?;
        let fits = |header: &BatchHeader| {
            header.size == wanted.size
                && header.count == wanted.count
                && header.is_control() == wanted.is_control()
        };
        let found = batches(&content).map_while(Result::ok);
        let (_, range) = found.filter(|(header, _)| fits(header)).last()?;
        let mut batch = content[range].to_vec();
        stamp(&mut batch, wanted.base_offset, wanted.epoch);
        Some(batch.into())
    }
}

impl Node {
    fn snapshot_path(&self) -> Option<PathBuf> {
        let newest = self.running_state.as_ref()?.member.replica.snapshot()?;
        Some(newest.path(&log_dir()))
    }

    /// Returns whether a file that the node still needs is corrupted.
    pub(crate) fn is_damaged(&self) -> bool {
        self.injected_corruption.as_ref().is_some_and(|flipped| {
            let is_replaced = self
                .snapshot_path()
                .is_some_and(|path| path != flipped.path);
            !(flipped.is_in_snapshot() && is_replaced) && flipped.is_still_on_disk(&self.disk)
        })
    }

    pub(crate) fn has_damaged_snapshot(&self) -> bool {
        self.injected_corruption
            .as_ref()
            .is_some_and(BitFlip::is_in_snapshot)
            && self.is_damaged()
    }
}

impl BitFlip {
    fn is_in_snapshot(&self) -> bool {
        self.path.extension().is_some_and(|end| end == "checkpoint")
    }

    /// Returns whether the corruption is still on `disk`. Compares the whole file, because a
    /// snapshot from another node may have replaced it under the same name.
    fn is_still_on_disk(&self, disk: &SimDisk) -> bool {
        let found = disk.content(&self.path);
        found.is_some_and(|content| crc32c(&content) == self.checksum)
    }

    /// Reverts the bit flip on `disk`, unless the file has been repaired or replaced.
    pub(crate) fn revert(&self, disk: &SimDisk) {
        if self.is_still_on_disk(disk) {
            disk.flip(&self.path, self.position, BIT_FLIP_MASK);
        }
    }
}
