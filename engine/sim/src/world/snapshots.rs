//! Runs the background tasks that create and store snapshots, and checks each finished snapshot
//! against the committed log.

use crate::checkers::{States, Violation};
use crate::world::World;
use crate::world::clocks::true_wall_ms;
use crate::world::node::Input;
use crate::world::setup::{log_dir, node_index_to_id};
use quorate_raft::Offset;
use quorate_replica::replica::{SnapshotDone, SnapshotTask};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{DerivedStateCheckpoints, Disk, SnapshotInfo, SnapshotPlan, SnapshotRead};

/// Returns whether rerunning `plan` from the log itself, without the cached checkpoints, yields a
/// different file than `made`.
fn differs_from_uncached_snapshot(disk: &SimDisk, plan: SnapshotPlan, made: &SnapshotInfo) -> bool {
    let copy = disk.duplicate();
    let path = made.path(&log_dir());
    let plan = plan.with_state_checkpoints(&DerivedStateCheckpoints::new(Offset(i64::MAX), 0));
    // Errors do not count, because the disk may fail and the log may be damaged.
    copy.remove(&path).is_ok()
        && plan.run(&copy, &mut |_| true).is_ok()
        && copy.content(&path) != disk.content(&path)
}

impl World {
    pub(crate) fn run_snapshot_task(
        &mut self,
        node: usize,
        mut task: SnapshotTask,
    ) -> Result<Input, Violation> {
        if let SnapshotTask::Make { plan, .. } = &mut task {
            plan.plant_bug(self.scenario.mutant);
        }
        let is_made = matches!(task, SnapshotTask::Make { .. });
        let made_ms = true_wall_ms(self.now);
        let disk = &self.nodes[node].disk;
        // A state machine's save callback can run only once.
        let can_repeat = self.application.is_none() && self.scenario.is_full_run();
        let again = match &task {
            SnapshotTask::Make { plan, .. } if can_repeat => Some(plan.clone()),
            _ => None,
        };
        let done = task.run(disk, &mut |_| true);
        if let (Some(plan), SnapshotDone::Made(Ok(Some(made)))) = (again, &done)
            && !made.info.has_records()
            && made.info.made_ms() == Some(plan.made_ms())
            && differs_from_uncached_snapshot(disk, *plan, &made.info)
        {
            return Err(Violation::ProducersDiffer {
                node: node_index_to_id(node),
            });
        }
        let whole = match &done {
            SnapshotDone::Made(Ok(Some(whole))) => Some(whole),
            SnapshotDone::Stored {
                result: Ok(Some(whole)),
                ..
            } => Some(whole),
            _ => None,
        };
        if let Some(whole) = whole
            && !self.is_stray_process(node)
        {
            let info = whole.info.clone();
            let what = if is_made {
                "has made a snapshot that ends at {a}"
            } else {
                "has loaded a snapshot that ends at {a}"
            };
            let end = info.id.offset.0.unsigned_abs();
            self.trace
                .record_event(self.now, node, what, end, info.bytes);
            if self.application.is_some() {
                // State machine snapshots are checked when they are restored.
                return Ok(Input::SnapshotDone(Box::new(done)));
            }
            self.checkers
                .key_values
                .follow(self.checkers.committed_log.log());
            if is_made {
                self.stats.snapshots += 1;
                // The node's log may have grown since the last commit.
                self.advance_retention_checker(node);
                let disk = &self.nodes[node].disk;
                let bytes = disk.content(&info.path(&log_dir())).unwrap_or_default();
                let states = &mut self.checkers.key_values;
                states.on_made(node_index_to_id(node), info.id, made_ms, &bytes)?;
            } else {
                self.stats.loaded_snapshots += 1;
                self.checkers
                    .key_values
                    .forget_files(node_index_to_id(node));
            }
            let states = &self.checkers.key_values;
            states.check_producers(node_index_to_id(node), info.id.offset, &whole.producers)?;
            let kept = &self.checkers.retention_checker;
            let end = info.id.offset;
            let expired = kept.on_snapshot(node_index_to_id(node), end, end);
            // A snapshot without records may also be the compacted form of control records.
            if info.has_records() || expired.is_err() {
                kept.on_snapshot(
                    node_index_to_id(node),
                    info.readable_from.unwrap_or(end),
                    end,
                )?;
            }
            self.stats.expiries += u64::from(is_made && info.earliest_offset() == Some(end));
            self.check_snapshot(node, &info, made_ms)?;
        }
        Ok(Input::SnapshotDone(Box::new(done)))
    }

    fn check_snapshot(
        &self,
        node: usize,
        info: &SnapshotInfo,
        made_ms: i64,
    ) -> Result<(), Violation> {
        let disk = &self.nodes[node].disk;
        let end = info.id.offset;
        let read = SnapshotRead::records(&log_dir(), info, Offset(0), end, usize::MAX / 2);
        let Ok(bytes) = read.run(disk) else {
            // An injected disk fault prevents the check.
            return Ok(());
        };
        let found = States::state_in(&bytes);
        let id = node_index_to_id(node);
        let tombstones_ms = self.scenario.tombstone_retention_ms_min();
        let states = &self.checkers.key_values;
        let first = info.readable_from.unwrap_or(end);
        states.check_snapshot(id, (first, end), &found, made_ms, tombstones_ms)
    }

    /// Checks that a node's final snapshot and log together yield the same key-value state as the
    /// committed records.
    pub(crate) fn check_final_state(&mut self, node: usize) -> Result<(), Violation> {
        self.checkers
            .key_values
            .follow(self.checkers.committed_log.log());
        let Some(running) = &self.nodes[node].running_state else {
            return Ok(());
        };
        let replica = &running.member.replica;
        let mut found = States::state_in(&[]);
        if let Some(info) = replica.snapshot() {
            let end = info.id.offset;
            let read = SnapshotRead::records(&log_dir(), info, Offset(0), end, usize::MAX / 2);
            found = States::state_in(&read.run(&self.nodes[node].disk).unwrap_or_default());
        }
        // The log itself is compared batch by batch elsewhere.
        let end = self.checkers.committed_log.log().end();
        let start = replica
            .raft()
            .log_start_offset()
            .max(replica.earliest_offset());
        found.extend(self.checkers.key_values.state_between(start, end));
        let mut expected = self
            .checkers
            .key_values
            .state_between(replica.earliest_offset(), end);
        for state in [&mut found, &mut expected] {
            state.retain(|_, (_, value)| value.is_some());
        }
        if found == expected {
            Ok(())
        } else {
            Err(Violation::WrongSnapshot {
                node: node_index_to_id(node),
                end,
                expected: None,
                found: None,
            })
        }
    }
}
