//! A flow control window that limits how many of this node's proposals may be waiting for `apply`.
//!
//! A proposal occupies the window until this node has applied it and no majority of voters is still
//! behind it. The window size is a base, worth at most half a second of `apply` time, plus one
//! credit for each proposal that has left the window recently. Like TCP slow start, it doubles with
//! each round trip while `apply` keeps up. Otherwise it holds less than a second of work. Each node
//! has its own window, so no node can starve another.

use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// The `apply` time that sizes the minimum flow control window: the window holds as many proposals
/// as can be applied in this time.
const TARGET_APPLY_BACKLOG_NS: u64 = 500_000_000;
/// Cap on the number of outstanding proposals that is derived from the mean `apply` time. It is
/// needed because future commands may be much slower than past ones.
const BASE_WINDOW_PROPOSALS_MAX: u64 = 256;
/// The minimum flow control window, in proposals, until the first `apply` has been timed.
const INITIAL_WINDOW_PROPOSALS: u64 = 4;
/// How long each applied proposal enlarges the flow control window by one slot. Twice the commit
/// latency is added to this time.
const CREDIT_LIFETIME_MS: u64 = 100;
const COMMIT_LATENCY_MAX_MS: u64 = 500;
/// The granularity at which applied proposals are counted for flow control. Proposals applied
/// within this period share one queue entry.
const CREDIT_GRANULARITY_MS: u64 = 10;

/// Returns the minimum size of the flow control window, in proposals, given a mean `apply` time of
/// `apply_ns`.
pub(super) fn base_window_size(apply_ns: Option<u64>) -> usize {
    apply_ns.map_or(INITIAL_WINDOW_PROPOSALS, |ns| {
        (TARGET_APPLY_BACKLOG_NS / ns).clamp(1, BASE_WINDOW_PROPOSALS_MAX)
    }) as usize
}

#[derive(Default)]
pub(super) struct FlowControlWindow {
    /// The end offset and commit time of each local proposal that is committed but still waits to
    /// be applied, here or on the other voters.
    unapplied_proposals: VecDeque<(Offset, Instant)>,
    /// The times and counts of recently applied proposals. Each such proposal temporarily enlarges
    /// the flow control window by one slot.
    expiring_credits: VecDeque<(Instant, usize)>,
    total_credits: usize,
    /// The latest commit latency. The higher it is, the longer the flow control window stays
    /// enlarged after a proposal is applied, so that a slow disk or network does not shrink the
    /// window.
    commit_latency_ms: u64,
}

impl FlowControlWindow {
    pub(super) fn on_committed(&mut self, now: Instant, end: Offset, admitted_at: Instant) {
        assert!(
            self.unapplied_proposals
                .back()
                .is_none_or(|(last, _)| *last < end),
            "proposals commit in the order of the log"
        );
        self.unapplied_proposals.push_back((end, now));
        self.commit_latency_ms = now.ms_since(admitted_at).min(COMMIT_LATENCY_MAX_MS);
    }

    /// Removes the proposals up to offset `applied` from the flow control window. Each of them adds
    /// a temporary extra slot, and extra slots that have expired are dropped.
    pub(super) fn release_applied_proposals(&mut self, now: Instant, applied: Offset) {
        let is_applied = |(end, _): &&(Offset, Instant)| *end <= applied;
        let left = self
            .unapplied_proposals
            .iter()
            .take_while(is_applied)
            .count();
        self.unapplied_proposals.drain(..left);
        self.total_credits += left;
        match self.expiring_credits.back_mut() {
            _ if left == 0 => {}
            Some((at, count)) if now.ms_since(*at) < CREDIT_GRANULARITY_MS => *count += left,
            _ => self.expiring_credits.push_back((now, left)),
        }
        let lasts_ms = CREDIT_LIFETIME_MS + 2 * self.commit_latency_ms;
        let has_ended = |(at, _): &mut (Instant, usize)| now.ms_since(*at) >= lasts_ms;
        while let Some((_, count)) = self.expiring_credits.pop_front_if(has_ended) {
            self.total_credits -= count;
        }
        assert_eq!(self.total_credits == 0, self.expiring_credits.is_empty());
    }

    /// Returns the number of committed proposals that still count against the flow control window.
    pub(super) fn len(&self) -> usize {
        self.unapplied_proposals.len()
    }

    /// Returns whether the flow control window has space for another proposal. `base` is the
    /// minimum window size, and `uncommitted` is the number of accepted proposals that have yet to
    /// commit.
    pub(super) fn has_capacity(&self, base: usize, uncommitted: usize) -> bool {
        uncommitted + self.unapplied_proposals.len() < base + self.total_credits
    }

    /// Returns the end offset and commit time of the oldest committed proposal in the flow control
    /// window.
    pub(super) fn oldest_unapplied_proposal(&self) -> Option<(Offset, Instant)> {
        self.unapplied_proposals.front().copied()
    }

    /// Checks that the tracked proposals are in log order and end at or before offset `fed`, and
    /// that `total_credits` is the sum of `expiring_credits`.
    pub(super) fn check_invariants(&self, fed: Offset) {
        assert!(
            self.unapplied_proposals
                .iter()
                .is_sorted_by(|a, b| a.0 < b.0)
        );
        assert!(
            self.unapplied_proposals
                .back()
                .is_none_or(|(end, _)| *end <= fed)
        );
        let total: usize = self.expiring_credits.iter().map(|(_, count)| count).sum();
        assert_eq!(self.total_credits, total);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates 10 s of maximum load. Returns the number of proposals applied and the longest
    /// backlog in milliseconds.
    fn flood(commit_ms: u64, apply_ns: u64) -> (u64, u64) {
        let mut window = FlowControlWindow::default();
        let mut in_flight = VecDeque::new();
        let mut committed = 0;
        let mut work_ns = 0;
        let mut longest_ms = 0;
        for ms in 0..10_000 {
            let now = Instant(0).plus_ms(ms);
            while let Some(at) = in_flight.pop_front_if(|at| now.ms_since(*at) >= commit_ms) {
                committed += 1;
                window.on_committed(now, Offset(committed as i64), at);
            }
            work_ns = (committed * apply_ns).min(work_ns + 1_000_000);
            longest_ms = longest_ms.max((committed * apply_ns - work_ns) / 1_000_000);
            window.release_applied_proposals(now, Offset((work_ns / apply_ns) as i64));
            while window.has_capacity(base_window_size(Some(apply_ns)), in_flight.len()) {
                in_flight.push_back(now);
            }
        }
        (work_ns / apply_ns, longest_ms)
    }

    #[test]
    fn proposal_flood_saturates_the_state_machine_with_under_a_second_of_backlog() {
        for apply_ns in [20_000, 1_000_000, 5_000_000, 100_000_000] {
            let (applied, longest_ms) = flood(2, apply_ns);
            assert!(applied * apply_ns > 9_500_000_000, "{apply_ns}: {applied}");
            assert!(longest_ms < 1_000, "{apply_ns}: {longest_ms}");
        }
    }

    #[test]
    fn flow_control_window_grows_despite_slow_commits() {
        let (applied, _) = flood(400, 100_000);
        assert!(applied > 70_000, "{applied}");
    }
}
