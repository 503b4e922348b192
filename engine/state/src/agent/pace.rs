//! Measures how far the local state machine lags behind the committed log.

use super::context::Context;
use quorate_raft::{Instant, Offset};
use quorate_replica::replica::Fault;
use std::collections::VecDeque;
use std::sync::atomic::Ordering;

/// Time without progress after which a busy state machine counts as stalled.
pub(super) const APPLY_STALL_THRESHOLD_MS: u64 = 10_000;
/// Maximum number of high watermark samples kept for measuring the state machine's lag. Sampling
/// pauses at this limit, so the lag may then be underestimated.
const COMMIT_SAMPLES_MAX: usize = 256;

/// A node's apply progress, as reported to the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NodeApplyProgress {
    pub applied_offset: Offset,
    /// How long the node's oldest unapplied work has been waiting.
    pub lag_ms: u64,
    /// Whether the node's state machine is running normally: it has caught up since startup, is not
    /// stalled and is not loading a snapshot. Flow control on other nodes ignores this node
    /// otherwise.
    pub is_keeping_up: bool,
}

#[derive(Default)]
pub(super) struct LagMonitor {
    /// High watermarks that are not applied yet, each with the time it was sampled.
    unapplied_commit_samples: VecDeque<(Offset, Instant)>,
    /// The bytes of work that the state machine has finished, and since when that count has been
    /// unchanged. Used to detect a stall. `None` while the state machine is idle or loading a
    /// snapshot.
    last_progress: Option<(u64, Instant)>,
    warned_at: Instant,
    is_stalled: bool,
    is_loading_snapshot: bool,
}

impl LagMonitor {
    /// Samples the apply progress, and logs a warning if the state machine is stalled.
    pub(super) fn sample_apply_progress(
        &mut self,
        cx: &Context,
        committed: Offset,
        is_loading: bool,
    ) {
        let now = cx.now.instant;
        let applied = cx.shared_progress.applied_offset();
        self.is_loading_snapshot = is_loading;
        self.unapplied_commit_samples
            .retain(|(end, _)| *end > applied);
        let noted = self
            .unapplied_commit_samples
            .back()
            .map_or(applied, |(end, _)| *end);
        if committed > noted && self.unapplied_commit_samples.len() < COMMIT_SAMPLES_MAX {
            self.unapplied_commit_samples.push_back((committed, now));
        }

        let done = cx
            .shared_progress
            .completed_task_bytes
            .load(Ordering::Acquire);
        let is_busy = cx.apply_backlog_bytes() > 0 && !is_loading;
        self.last_progress = is_busy.then(|| (done, self.no_progress_since(cx).unwrap_or(now)));
        self.is_stalled = self.ms_without_progress(cx) >= APPLY_STALL_THRESHOLD_MS;
        if self.is_stalled && now.ms_since(self.warned_at) >= APPLY_STALL_THRESHOLD_MS {
            self.warned_at = now;
            tracing::warn!(
                offset = %applied,
                "a state machine method or a read callback does not return. Find it in a stack \
                 trace of the thread `apply`, and restart this node"
            );
        }
    }

    fn no_progress_since(&self, cx: &Context) -> Option<Instant> {
        let (done, since) = self.last_progress?;
        (done
            == cx
                .shared_progress
                .completed_task_bytes
                .load(Ordering::Acquire))
        .then_some(since)
    }

    fn ms_without_progress(&self, cx: &Context) -> u64 {
        let since = self.no_progress_since(cx);
        since.map_or(0, |since| cx.now.instant.ms_since(since))
    }

    /// Returns the fault to report if the state machine is stalled or far behind.
    pub(super) fn stall_or_lag_fault(&self, cx: &Context) -> Option<Fault> {
        if self.is_stalled {
            Some(Fault::StateStalled)
        } else {
            (self.apply_progress(cx).lag_ms >= APPLY_STALL_THRESHOLD_MS).then_some(Fault::Behind)
        }
    }

    pub(super) fn apply_progress(&self, cx: &Context) -> NodeApplyProgress {
        let now = cx.now.instant;
        let applied_offset = cx.shared_progress.applied_offset();
        let oldest = self
            .unapplied_commit_samples
            .iter()
            .find(|(end, _)| *end > applied_offset);
        let behind_ms = oldest.map_or(0, |(_, at)| now.ms_since(*at));
        NodeApplyProgress {
            applied_offset,
            lag_ms: behind_ms.max(self.ms_without_progress(cx)),
            is_keeping_up: cx.shared_progress.has_caught_up()
                && !self.is_stalled
                && !self.is_loading_snapshot,
        }
    }

    /// Checks that the high watermark samples are bounded, ascending and at most `committed`.
    pub(super) fn check_invariants(&self, committed: Offset) {
        assert!(self.unapplied_commit_samples.len() <= COMMIT_SAMPLES_MAX);
        assert!(
            self.unapplied_commit_samples
                .iter()
                .is_sorted_by(|a, b| a.0 < b.0)
        );
        assert!(
            self.unapplied_commit_samples
                .back()
                .is_none_or(|(end, _)| *end <= committed)
        );
    }
}
