//! Measures how far the local state machine lags behind the committed log.

use super::context::Context;
use quorate_raft::{Instant, Offset};
use quorate_replica::replica::Fault;
use std::collections::VecDeque;
use std::sync::atomic::Ordering;

/// Time without progress after which a busy state machine counts as stalled.
pub(super) const STALL_MS: u64 = 10_000;
/// Maximum number of high watermark samples kept for measuring the state machine's lag. Sampling
/// pauses at this limit, so the lag may then be underestimated.
const COMMIT_SAMPLES_MAX: usize = 256;

/// A node's apply progress, as reported to the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    pub applied: Offset,
    /// How long the node's oldest unapplied work has been waiting.
    pub lag_ms: u64,
    /// Whether the node's state machine is running normally: it has caught up since startup, is not
    /// stalled and is not loading a snapshot. Flow control on other nodes ignores this node
    /// otherwise.
    pub keeps_pace: bool,
}

#[derive(Default)]
pub(super) struct LagMonitor {
    /// High watermarks that are not applied yet, each with the time it was sampled.
    commits: VecDeque<(Offset, Instant)>,
    /// The bytes of work that the state machine has finished, and since when that count has been
    /// unchanged. Used to detect a stall. `None` while the state machine is idle or loading a
    /// snapshot.
    last_progress: Option<(u64, Instant)>,
    warned_at: Instant,
    is_stalled: bool,
    is_loading: bool,
}

impl LagMonitor {
    /// Samples the apply progress, and logs a warning if the state machine is stalled.
    pub(super) fn measure(&mut self, cx: &Context, committed: Offset, is_loading: bool) {
        let now = cx.now.instant;
        let applied = cx.progress.applied();
        self.is_loading = is_loading;
        self.commits.retain(|(end, _)| *end > applied);
        let noted = self.commits.back().map_or(applied, |(end, _)| *end);
        if committed > noted && self.commits.len() < COMMIT_SAMPLES_MAX {
            self.commits.push_back((committed, now));
        }

        let done = cx.progress.done_bytes.load(Ordering::Acquire);
        let is_busy = cx.backlog() > 0 && !is_loading;
        self.last_progress = is_busy.then(|| (done, self.busy_since(cx).unwrap_or(now)));
        self.is_stalled = self.busy_ms(cx) >= STALL_MS;
        if self.is_stalled && now.ms_since(self.warned_at) >= STALL_MS {
            self.warned_at = now;
            tracing::warn!(
                offset = %applied,
                "a state machine method or a read callback does not return. Find it in a stack \
                 trace of the thread `apply`, and restart this node"
            );
        }
    }

    fn busy_since(&self, cx: &Context) -> Option<Instant> {
        let (done, since) = self.last_progress?;
        (done == cx.progress.done_bytes.load(Ordering::Acquire)).then_some(since)
    }

    fn busy_ms(&self, cx: &Context) -> u64 {
        let since = self.busy_since(cx);
        since.map_or(0, |since| cx.now.instant.ms_since(since))
    }

    /// Returns the fault to report if the state machine is stalled or far behind.
    pub(super) fn fault(&self, cx: &Context) -> Option<Fault> {
        if self.is_stalled {
            Some(Fault::StateStalled)
        } else {
            (self.pace(cx).lag_ms >= STALL_MS).then_some(Fault::Behind)
        }
    }

    pub(super) fn pace(&self, cx: &Context) -> Pace {
        let now = cx.now.instant;
        let applied = cx.progress.applied();
        let oldest = self.commits.iter().find(|(end, _)| *end > applied);
        let behind_ms = oldest.map_or(0, |(_, at)| now.ms_since(*at));
        Pace {
            applied,
            lag_ms: behind_ms.max(self.busy_ms(cx)),
            keeps_pace: cx.progress.has_caught_up() && !self.is_stalled && !self.is_loading,
        }
    }

    /// Checks that the high watermark samples are bounded, ascending and at most `committed`.
    pub(super) fn check_invariants(&self, committed: Offset) {
        assert!(self.commits.len() <= COMMIT_SAMPLES_MAX);
        assert!(self.commits.iter().is_sorted_by(|a, b| a.0 < b.0));
        assert!(self.commits.back().is_none_or(|(end, _)| *end <= committed));
    }
}
