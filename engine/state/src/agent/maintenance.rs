//! Appends the records that a leader writes on its own initiative.
//!
//! These are the state machine descriptor (name and active version), the voter set, the cleanup
//! policy and state checks. A state check record makes every node snapshot and hash its state at
//! the same offset.

use super::context::Context;
use super::versions::oldest_of;
use quorate_format::{Cleanup, CleanupPolicy, state_check_batch};
use quorate_raft::{Instant, Offset, start_of_epoch};
use quorate_wire::propose::NodeState;

/// The time after a write at which the leader makes all nodes snapshot a small state and compare
/// hashes.
const CHECK_AFTER_MS: u64 = 600_000;

/// The average rate at which the snapshots of a quiet state may write, which is 1 MB/s.
const QUIET_BYTES_PER_MS: u64 = 1_000;

/// Returns how long after a write a state check is due. Each check saves the whole state, so a
/// large state waits longer.
fn check_after_ms(snapshot_bytes: u64) -> u64 {
    CHECK_AFTER_MS.max(snapshot_bytes / QUIET_BYTES_PER_MS)
}

#[derive(Default)]
pub(super) struct Maintenance {
    /// The latest offset at which a snapshot of the state was taken, or was requested from all
    /// nodes.
    last_snapshot_offset: Offset,
    /// When the leader first noticed data records beyond the latest snapshot that was taken or
    /// requested.
    changed_at: Option<Instant>,
}

/// Appends the record that binds a new log to this state machine. All proposals come after it.
pub(super) fn name_machine(cx: &mut Context) {
    assert!(
        cx.replica.logged_machine().is_none(),
        "a log is bound to its state machine only once"
    );
    let spec = &cx.setup.spec;
    cx.replica
        .append_for_machine(cx.now, &spec.logged(spec.version).batch(cx.now.wall_ms));
}

impl Maintenance {
    /// Appends any control records that are due on the leader: the voter set, the cleanup policy, a
    /// version raise, or a request that all nodes take a snapshot. Records that the Raft core
    /// rejects are retried on the next call.
    ///
    /// `needs_check` forces the snapshot request. Its record advances the log, so the new snapshot
    /// gets a different end offset than the existing one.
    pub(super) fn run(&mut self, cx: &mut Context, states: &[NodeState], needs_check: bool) {
        let now = cx.now;
        let spec = cx.setup.spec;
        let policy = cx.replica.cleanup_policy();
        // A majority can start with configured voters. Their directory ids enter the log once all
        // are up.
        if !cx.raft().has_voters_in_log() {
            let _ = cx.replica.upgrade_voters(now);
        } else if spec.is_compacted && policy.cleanup != Cleanup::Compact {
            let _ = cx.replica.change_policy(
                now,
                CleanupPolicy {
                    cleanup: Cleanup::Compact,
                    ..policy
                },
            );
        }
        let logged = cx
            .replica
            .logged_machine()
            .map(|machine| machine.lowest_version);
        let lowest = states.iter().map(oldest_of).min();
        if let Some(version) =
            lowest.filter(|_| lowest > logged && states.len() == cx.raft().voters().len())
        {
            cx.replica
                .append_for_machine(now, &spec.logged(version).batch(now.wall_ms));
        }
        if needs_check || self.is_check_due(cx) {
            self.append_check(cx);
        }
    }

    /// Appends a control record that makes every node snapshot and hash its state at the same
    /// offset. Returns whether the record was appended.
    pub(super) fn append_check(&mut self, cx: &mut Context) -> bool {
        let batch = state_check_batch(cx.now.wall_ms);
        let is_appended = cx.replica.append_for_machine(cx.now, &batch);
        if is_appended {
            *self = Self {
                last_snapshot_offset: cx.raft().log_end_offset(),
                changed_at: None,
            };
        }
        is_appended
    }

    fn is_check_due(&mut self, cx: &Context) -> bool {
        let now = cx.now.instant;
        let replica = &*cx.replica;
        if let Some(info) = replica.snapshot() {
            // Another release might apply a restore differently, so snapshot the result
            // immediately.
            let is_restored = start_of_epoch(info.id.epoch) == Some(info.id);
            if is_restored && self.last_snapshot_offset <= info.id.offset {
                return true;
            }
            if let Some(saved) = info.state {
                self.last_snapshot_offset = self.last_snapshot_offset.max(saved.end);
            }
        }
        let has_changed = replica
            .derived_state()
            .is_some_and(|log| log.data_end > self.last_snapshot_offset);
        self.changed_at = has_changed.then(|| self.changed_at.unwrap_or(now));
        let after_ms = check_after_ms(replica.snapshot().map_or(0, |info| info.bytes));
        replica.bytes_after(self.last_snapshot_offset) >= replica.snapshot_interval()
            || self
                .changed_at
                .is_some_and(|at| now.ms_since(at) >= after_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_state_is_snapshotted_after_ten_minutes_or_one_second_per_megabyte() {
        let minutes = [0, 600, 3_000, 12_000].map(|mb| check_after_ms(mb * 1_000_000) / 60_000);
        assert_eq!(minutes, [10, 10, 50, 200]);
    }
}
