//! The number of this node's proposals that may wait for `apply`.
//!
//! A proposal counts until this node has applied it, and the states of a majority do not lack it.
//! The window is a base, which the state applies in half a second, plus the proposals that have
//! left the window lately. So it doubles with each round trip while `apply` keeps up, and holds
//! under a second of work otherwise. Each node has its own window, so none can crowd out another.

use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// The base is this much work for the state.
const BASE_NS: u64 = 500_000_000;
/// The next commands may be much slower than the last ones.
const BASE_MAX: u64 = 256;
/// The base before the first `apply`.
const BASE_UNMEASURED: u64 = 4;
/// A proposal widens the window for this time, plus two commits.
const CREDIT_MS: u64 = 100;
const COMMIT_MAX_MS: u64 = 500;
/// The credits of this period share an entry.
const CREDIT_STEP_MS: u64 = 10;

/// The smallest window of a state that takes `apply_ns` for a command.
pub(super) fn base(apply_ns: Option<u64>) -> usize {
    apply_ns.map_or(BASE_UNMEASURED, |ns| (BASE_NS / ns).clamp(1, BASE_MAX)) as usize
}

#[derive(Default)]
pub(super) struct Window {
    /// The end of each committed proposal that still counts, and the time of its commit.
    committed: VecDeque<(Offset, Instant)>,
    /// When proposals have left, and how many. `credit` is their sum.
    credits: VecDeque<(Instant, usize)>,
    credit: usize,
    /// A slow disk or network is no reason to propose less.
    commit_ms: u64,
}

impl Window {
    pub(super) fn on_committed(&mut self, now: Instant, end: Offset, admitted_at: Instant) {
        assert!(
            self.committed.back().is_none_or(|(last, _)| *last < end),
            "proposals commit in the order of the log"
        );
        self.committed.push_back((end, now));
        self.commit_ms = now.ms_since(admitted_at).min(COMMIT_MAX_MS);
    }

    /// The states have applied all records before `applied`.
    pub(super) fn advance(&mut self, now: Instant, applied: Offset) {
        let is_applied = |(end, _): &&(Offset, Instant)| *end <= applied;
        let left = self.committed.iter().take_while(is_applied).count();
        self.committed.drain(..left);
        self.credit += left;
        match self.credits.back_mut() {
            _ if left == 0 => {}
            Some((at, count)) if now.ms_since(*at) < CREDIT_STEP_MS => *count += left,
            _ => self.credits.push_back((now, left)),
        }
        let lasts_ms = CREDIT_MS + 2 * self.commit_ms;
        let has_ended = |(at, _): &mut (Instant, usize)| now.ms_since(*at) >= lasts_ms;
        while let Some((_, count)) = self.credits.pop_front_if(has_ended) {
            self.credit -= count;
        }
        assert_eq!(self.credit == 0, self.credits.is_empty());
    }

    /// The committed proposals that count.
    pub(super) fn len(&self) -> usize {
        self.committed.len()
    }

    /// Whether one more proposal fits beside those that are `uncommitted`.
    pub(super) fn has_room(&self, base: usize, uncommitted: usize) -> bool {
        uncommitted + self.committed.len() < base + self.credit
    }

    /// The end of the oldest committed proposal that counts, and the time of its commit.
    pub(super) fn oldest(&self) -> Option<(Offset, Instant)> {
        self.committed.front().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Proposes all that fits for 10 s. Returns the number applied, and the longest backlog in ms.
    fn flood(commit_ms: u64, apply_ns: u64) -> (u64, u64) {
        let (mut window, mut in_flight) = (Window::default(), VecDeque::new());
        let (mut committed, mut work_ns, mut longest_ms) = (0, 0, 0);
        for ms in 0..10_000 {
            let now = Instant(0).plus_ms(ms);
            while let Some(at) = in_flight.pop_front_if(|at| now.ms_since(*at) >= commit_ms) {
                committed += 1;
                window.on_committed(now, Offset(committed as i64), at);
            }
            work_ns = (committed * apply_ns).min(work_ns + 1_000_000);
            longest_ms = longest_ms.max((committed * apply_ns - work_ns) / 1_000_000);
            window.advance(now, Offset((work_ns / apply_ns) as i64));
            while window.has_room(base(Some(apply_ns)), in_flight.len()) {
                in_flight.push_back(now);
            }
        }
        (work_ns / apply_ns, longest_ms)
    }

    #[test]
    fn a_flood_keeps_the_state_busy_with_less_than_a_second_of_backlog() {
        for apply_ns in [20_000, 1_000_000, 5_000_000, 100_000_000] {
            let (applied, longest_ms) = flood(2, apply_ns);
            assert!(applied * apply_ns > 9_500_000_000, "{apply_ns}: {applied}");
            assert!(longest_ms < 1_000, "{apply_ns}: {longest_ms}");
        }
    }

    #[test]
    fn slow_commits_do_not_keep_the_window_small() {
        let (applied, _) = flood(400, 100_000);
        assert!(applied > 70_000, "{applied}");
    }
}
