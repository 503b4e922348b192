//! How well the state of this node keeps up with the log.

use super::context::Context;
use quorate_raft::{Instant, Offset};
use quorate_replica::replica::Fault;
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
    is_stalled: bool,
    is_loading: bool,
}

impl Speedometer {
    /// Takes a look at the state.
    pub(super) fn measure(&mut self, cx: &Context, committed: Offset, is_loading: bool) {
        let (now, applied) = (cx.now.instant, cx.progress.applied());
        self.is_loading = is_loading;
        self.commits.retain(|(end, _)| *end > applied);
        let noted = self.commits.back().map_or(applied, |(end, _)| *end);
        if committed > noted && self.commits.len() < COMMITS_MAX {
            self.commits.push_back((committed, now));
        }

        let done = cx.progress.done_bytes.load(Ordering::Acquire);
        let is_busy = cx.backlog() > 0 && !is_loading;
        self.busy = is_busy.then(|| (done, self.busy_since(cx).unwrap_or(now)));
        self.is_stalled = self.busy_ms(cx) >= STALL_MS;
        if self.is_stalled && now.ms_since(self.warned_at) >= STALL_MS {
            self.warned_at = now;
            tracing::warn!(
                offset = %applied,
                "a method of the state or a read does not return. Find it in a stack trace of the \
                 thread `apply`, and restart this node"
            );
        }
    }

    fn busy_since(&self, cx: &Context) -> Option<Instant> {
        let (done, since) = self.busy?;
        (done == cx.progress.done_bytes.load(Ordering::Acquire)).then_some(since)
    }

    fn busy_ms(&self, cx: &Context) -> u64 {
        let since = self.busy_since(cx);
        since.map_or(0, |since| cx.now.instant.ms_since(since))
    }

    /// Why the state is out of date, if it is far behind.
    pub(super) fn fault(&self, cx: &Context) -> Option<Fault> {
        match self.is_stalled {
            true => Some(Fault::StateStalled),
            false => (self.pace(cx).lag_ms >= STALL_MS).then_some(Fault::Behind),
        }
    }

    pub(super) fn pace(&self, cx: &Context) -> Pace {
        let (now, applied) = (cx.now.instant, cx.progress.applied());
        let oldest = self.commits.iter().find(|(end, _)| *end > applied);
        let behind_ms = oldest.map_or(0, |(_, at)| now.ms_since(*at));
        Pace {
            applied,
            lag_ms: behind_ms.max(self.busy_ms(cx)),
            keeps_pace: cx.progress.has_caught_up() && !self.is_stalled && !self.is_loading,
        }
    }
}
