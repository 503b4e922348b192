//! How well the state of this node keeps up with the log.

use super::context::Context;
use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;
use std::sync::atomic::Ordering;

/// A state that finishes nothing for this time stands still.
pub(super) const STALL_MS: u64 = 10_000;
/// Later commits are noted when older ones are applied, so they look younger than they are.
const COMMITS_MAX: usize = 256;

/// The progress of one node's state, as its leader hears it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    pub applied: Offset,
    /// The time for which its oldest work has waited.
    pub lag_ms: u64,
    /// It has caught up since its start, and does not stand still. Only such states slow the
    /// proposals of other nodes.
    pub keeps_pace: bool,
}

#[derive(Default)]
pub(super) struct Speedometer {
    /// High watermarks that the state has not reached, each with the time of its discovery.
    commits: VecDeque<(Offset, Instant)>,
    /// The work that the state had done, and since when it has finished no more.
    busy: Option<(u64, Instant)>,
    warned_at: Instant,
    pub is_stalled: bool,
    /// The state has reached a high watermark that the leader confirmed after this node's start.
    pub has_caught_up: bool,
    is_loading: bool,
}

impl Speedometer {
    /// Takes a look at the state. `first_end` is the first confirmed high watermark.
    pub(super) fn measure(
        &mut self,
        cx: &Context,
        committed: Offset,
        first_end: Option<Offset>,
        is_loading: bool,
    ) {
        let (now, applied) = (cx.now.instant, cx.progress.applied());
        self.is_loading = is_loading;
        self.has_caught_up |= first_end.is_some_and(|end| end <= applied);
        self.commits.retain(|(end, _)| *end > applied);
        let noted = self.commits.back().map_or(applied, |(end, _)| *end);
        if committed > noted && self.commits.len() < COMMITS_MAX {
            self.commits.push_back((committed, now));
        }

        let done = cx.progress.done_bytes.load(Ordering::Acquire);
        let is_busy = cx.backlog() > 0 && !is_loading;
        let since = self.busy.filter(|(before, _)| *before == done);
        self.busy = is_busy.then(|| since.unwrap_or((done, now)));
        self.is_stalled = self.busy_ms(now) >= STALL_MS;
        if self.is_stalled && now.ms_since(self.warned_at) >= STALL_MS {
            self.warned_at = now;
            tracing::warn!(
                offset = %applied,
                "a method of the state or a read does not return. Find it in a stack trace of the \
                 thread `apply`, and restart this node"
            );
        }
    }

    fn busy_ms(&self, now: Instant) -> u64 {
        self.busy.map_or(0, |(_, since)| now.ms_since(since))
    }

    pub(super) fn pace(&self, cx: &Context) -> Pace {
        let (now, applied) = (cx.now.instant, cx.progress.applied());
        let oldest = self.commits.iter().find(|(end, _)| *end > applied);
        let behind_ms = oldest.map_or(0, |(_, at)| now.ms_since(*at));
        Pace {
            applied,
            lag_ms: behind_ms.max(self.busy_ms(now)),
            keeps_pace: self.has_caught_up && !self.is_stalled && !self.is_loading,
        }
    }
}
