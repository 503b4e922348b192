//! The records that a leader appends by itself: the name of the state machine, the voters, the
//! policy, the active version and the checks.

use super::context::Context;
use super::versions::oldest_of;
use quorate_format::{Cleanup, CleanupPolicy, state_check_batch};
use quorate_raft::{Instant, Offset, start_of_epoch};
use quorate_wire::propose::NodeState;

/// A change of the state is checked after this time at the latest.
const CHECK_AFTER_MS: u64 = 600_000;

#[derive(Default)]
pub(super) struct Chores {
    /// The end of the last check that this node has appended.
    checked: Offset,
    /// Since when data follows it.
    changed_at: Option<Instant>,
}

/// The first leader names the state machine. All proposals follow that record.
pub(super) fn name_machine(cx: &mut Context) {
    let spec = &cx.setup.spec;
    cx.replica
        .append_for_machine(cx.now, &spec.logged(spec.version).batch(cx.now.wall_ms));
}

impl Chores {
    /// Appends what is due. A record that the core refuses is tried again at the next call.
    /// `needs_check`: a new snapshot needs a new end.
    pub(super) fn run(&mut self, cx: &mut Context, states: &[NodeState], needs_check: bool) {
        let (now, spec, policy) = (cx.now, cx.setup.spec, cx.replica.cleanup_policy());
        // A majority can begin with fixed voters. Their directories enter the log once all are up.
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

    /// Has all nodes save their states here. Returns whether the record is appended.
    pub(super) fn append_check(&mut self, cx: &mut Context) -> bool {
        let batch = state_check_batch(cx.now.wall_ms);
        let is_appended = cx.replica.append_for_machine(cx.now, &batch);
        if is_appended {
            *self = Self {
                checked: cx.raft().log_end_offset(),
                changed_at: None,
            };
        }
        is_appended
    }

    fn is_check_due(&mut self, cx: &Context) -> bool {
        let (now, replica) = (cx.now.instant, &*cx.replica);
        if let Some(info) = replica.snapshot() {
            // Another release may apply a restore in another way, so its result is saved at once.
            let is_restored = start_of_epoch(info.id.epoch) == Some(info.id);
            if is_restored && self.checked <= info.id.offset {
                return true;
            }
            if let Some(saved) = info.state {
                self.checked = self.checked.max(saved.end);
            }
        }
        let has_changed = replica
            .derived_state()
            .is_some_and(|log| log.data_end > self.checked);
        self.changed_at = has_changed.then(|| self.changed_at.unwrap_or(now));
        replica.bytes_after(self.checked) >= replica.snapshot_interval()
            || self
                .changed_at
                .is_some_and(|at| now.ms_since(at) >= CHECK_AFTER_MS)
    }
}
