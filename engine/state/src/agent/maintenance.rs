//! Appends the records that a leader writes on its own initiative.
//!
//! These are the state machine descriptor (name and active version), the voter set, the cleanup
//! policy and state checks. A state check record makes every node snapshot and hash its state at
//! the same offset.

use super::context::Context;
use super::versions::oldest_writable_version;
use quorate_format::{Cleanup, CleanupPolicy, state_hash_check_batch};
use quorate_raft::{Instant, Offset, restore_position_from_epoch};
use quorate_wire::propose::NodeState;

/// The time after a write at which the leader makes all nodes snapshot a small state and compare
/// hashes.
const HASH_CHECK_DELAY_MS: u64 = 600_000;

/// The average rate at which the snapshots of a quiet state may write, which is 1 MB/s.
const IDLE_SNAPSHOT_BYTES_PER_MS: u64 = 1_000;

/// Returns how long after a write a state check is due. Each check saves the whole state, so a
/// large state waits longer.
fn hash_check_delay_ms(snapshot_bytes: u64) -> u64 {
    HASH_CHECK_DELAY_MS.max(snapshot_bytes / IDLE_SNAPSHOT_BYTES_PER_MS)
}

#[derive(Default)]
pub(super) struct LeaderMaintenance {
    /// The latest offset at which a snapshot of the state was taken, or was requested from all
    /// nodes.
    last_snapshot_offset: Offset,
    /// When the leader first noticed data records beyond the latest snapshot that was taken or
    /// requested.
    unsnapshotted_data_since: Option<Instant>,
}

/// Appends the record that binds a new log to this state machine. All proposals come after it.
pub(super) fn append_state_machine_descriptor(cx: &mut Context) {
    assert!(
        cx.replica.state_machine_descriptor().is_none(),
        "a log is bound to its state machine only once"
    );
    let spec = &cx.config.state_machine_spec;
    cx.replica.append_control_batch(
        cx.now,
        &spec
            .to_descriptor_record(spec.version)
            .to_control_batch(cx.now.wall_ms),
    );
}

impl LeaderMaintenance {
    /// Appends any control records that are due on the leader: the voter set, the cleanup policy, a
    /// version raise, or a request that all nodes take a snapshot. Records that the Raft core
    /// rejects are retried on the next call.
    ///
    /// `needs_check` forces the snapshot request. Its record advances the log, so the new snapshot
    /// gets a different end offset than the existing one.
    pub(super) fn append_due_control_records(
        &mut self,
        cx: &mut Context,
        states: &[NodeState],
        needs_check: bool,
    ) {
        let now = cx.now;
        let spec = cx.config.state_machine_spec;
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
            .state_machine_descriptor()
            .map(|machine| machine.lowest_voter_version);
        let lowest = states.iter().map(oldest_writable_version).min();
        if let Some(version) =
            lowest.filter(|_| lowest > logged && states.len() == cx.raft().voters().len())
        {
            cx.replica.append_control_batch(
                now,
                &spec
                    .to_descriptor_record(version)
                    .to_control_batch(now.wall_ms),
            );
        }
        if needs_check || self.is_hash_check_due(cx) {
            self.append_hash_check_record(cx);
        }
    }

    /// Appends a control record that makes every node snapshot and hash its state at the same
    /// offset. Returns whether the record was appended.
    pub(super) fn append_hash_check_record(&mut self, cx: &mut Context) -> bool {
        let batch = state_hash_check_batch(cx.now.wall_ms);
        let is_appended = cx.replica.append_control_batch(cx.now, &batch);
        if is_appended {
            *self = Self {
                last_snapshot_offset: cx.raft().log_end_offset(),
                unsnapshotted_data_since: None,
            };
        }
        is_appended
    }

    fn is_hash_check_due(&mut self, cx: &Context) -> bool {
        let now = cx.now.instant;
        let replica = &*cx.replica;
        if let Some(info) = replica.snapshot() {
            // Another release might apply a restore differently, so snapshot the result
            // immediately.
            let is_restored = restore_position_from_epoch(info.id.epoch) == Some(info.id);
            if is_restored && self.last_snapshot_offset <= info.id.offset {
                return true;
            }
            if let Some(saved) = info.state {
                self.last_snapshot_offset = self.last_snapshot_offset.max(saved.applied_end_offset);
            }
        }
        let has_changed = replica
            .derived_state()
            .is_some_and(|log| log.data_end > self.last_snapshot_offset);
        self.unsnapshotted_data_since =
            has_changed.then(|| self.unsnapshotted_data_since.unwrap_or(now));
        let after_ms = hash_check_delay_ms(replica.snapshot().map_or(0, |info| info.bytes));
        replica.log_bytes_from_offset(self.last_snapshot_offset)
            >= replica.snapshot_interval_bytes()
            || self
                .unsnapshotted_data_since
                .is_some_and(|at| now.ms_since(at) >= after_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_snapshot_delay_is_at_least_ten_minutes_and_grows_with_state_size() {
        let minutes =
            [0, 600, 3_000, 12_000].map(|mb| hash_check_delay_ms(mb * 1_000_000) / 60_000);
        assert_eq!(minutes, [10, 10, 50, 200]);
    }
}
