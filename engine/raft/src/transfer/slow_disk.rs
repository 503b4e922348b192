//! Detects that the leader's disk is slower than the disks of its followers.
//!
//! Commits do not have to wait for the leader's disk, so a slow one goes unnoticed until another
//! voter fails. Then every commit waits for it. The leader therefore measures how long after a
//! majority it flushes each write group. Only this difference matters: if all disks are slow, no
//! other leader would do better.
//!
//! Among equal, saturated disks, one always trails. So time spent queued behind earlier groups is
//! excluded, and a group must be late by at least the commit latency.

use alloc::collections::VecDeque;
use quorate_types::{Instant, Offset};

/// The maximum number of tracked commits that the leader has not flushed yet. Further commits are
/// merged into the newest entry, which underestimates the disk's lag.
const UNFLUSHED_COMMITS_MAX: usize = 256;

/// The thresholds at which the leader's disk counts as slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowDisk {
    /// How long after a majority the leader must flush a [write group](crate#write-group) for it to
    /// count as late (`quorum.leader.slow.disk.ms`). 0 disables the detection.
    pub late_ms: u64,
    /// How many of the leader's last `window` flushes must lag behind the majority for its disk to
    /// count as slow (`quorum.leader.slow.disk.groups`).
    pub late_groups: u32,
    /// The number of recent [write groups](crate#write-group) that are considered, at most 64
    /// (`quorum.leader.slow.disk.window`).
    pub window: u32,
}

impl Default for SlowDisk {
    fn default() -> Self {
        Self {
            late_ms: 20,
            late_groups: 16,
            window: 20,
        }
    }
}

/// Tracks how far the leader's recent flushes lagged behind the majority.
#[derive(Clone, Debug)]
pub(crate) struct FlushLag {
    /// The end offsets and times of commits that preceded the leader's own flush, ascending.
    unflushed_commits: VecDeque<(Offset, Instant)>,
    /// A bitmap of the leader's recent flushes that lagged too far behind the majority, with the
    /// newest in the lowest bit.
    late_flush_bitmap: u64,
    last_flush_at: Instant,
    /// The base offset and start time of the append whose commit latency is being measured.
    pending_latency_sample: Option<(Offset, Instant)>,
    /// The most recently measured latency from append to commit.
    commit_latency_ms: u64,
}

impl FlushLag {
    pub(crate) fn new() -> Self {
        Self {
            unflushed_commits: VecDeque::with_capacity(UNFLUSHED_COMMITS_MAX),
            late_flush_bitmap: 0,
            last_flush_at: Instant::default(),
            pending_latency_sample: None,
            commit_latency_ms: 0,
        }
    }

    pub(crate) fn on_append(&mut self, now: Instant, offset: Offset) {
        self.pending_latency_sample.get_or_insert((offset, now));
    }

    /// Records a commit up to `end` at a time when the leader has flushed up to `flushed`.
    pub(crate) fn on_commit(&mut self, now: Instant, end: Offset, flushed: Offset) {
        if let Some((_, at)) = self
            .pending_latency_sample
            .take_if(|(offset, _)| *offset < end)
        {
            self.commit_latency_ms = now.ms_since(at);
        }
        if end <= flushed {
            return;
        }
        while self
            .unflushed_commits
            .front()
            .is_some_and(|(ahead, _)| *ahead <= flushed)
        {
            self.unflushed_commits.pop_front();
        }
        if self.unflushed_commits.len() == UNFLUSHED_COMMITS_MAX {
            self.unflushed_commits.pop_back();
        }
        self.unflushed_commits.push_back((end, now));
    }

    /// Records that the leader flushed a [write group](crate#write-group) ending at `end`, and
    /// whether it was late.
    pub(crate) fn on_flush(&mut self, now: Instant, end: Offset, limits: &SlowDisk) {
        while self
            .unflushed_commits
            .front()
            .is_some_and(|(ahead, _)| *ahead < end)
        {
            self.unflushed_commits.pop_front();
        }
        let begun = core::mem::replace(&mut self.last_flush_at, now);
        let late_ms = self
            .unflushed_commits
            .front()
            .map(|(_, at)| now.ms_since(begun.max(*at)));
        let is_late =
            limits.late_ms > 0 && late_ms >= Some(limits.late_ms.max(self.commit_latency_ms));
        self.late_flush_bitmap = self.late_flush_bitmap << 1 | u64::from(is_late);
    }

    /// Returns whether records that were committed at least `limit_ms` ago are still not flushed
    /// locally.
    pub(crate) fn is_stalled(&self, now: Instant, flushed: Offset, limit_ms: u64) -> bool {
        let mut waiting = self
            .unflushed_commits
            .iter()
            .filter(|(ahead, _)| *ahead > flushed);
        let since = waiting.next().map(|(_, at)| now.ms_since(*at));
        since.is_some_and(|ms| ms >= limit_ms)
    }

    /// Forgets which of the leader's recent flushes lagged behind the majority.
    pub(crate) fn clear_late_flushes(&mut self) {
        self.late_flush_bitmap = 0;
    }

    /// Returns whether too many of the leader's recent flushes lagged behind the majority.
    pub(crate) fn is_too_slow(&self, limits: &SlowDisk) -> bool {
        let window = u64::MAX >> (64 - limits.window.clamp(1, 64));
        limits.late_ms > 0
            && (self.late_flush_bitmap & window).count_ones() >= limits.late_groups.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: SlowDisk = SlowDisk {
        late_ms: 20,
        late_groups: 3,
        window: 4,
    };

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    /// Simulates one-record write groups, each flushed the given number of ms after its commit.
    fn flush_lag(lead_ms: &[u64]) -> FlushLag {
        let mut flush_lag = FlushLag::new();
        for (at, lead) in (0_i64..).zip(lead_ms) {
            let end = Offset(at + 1);
            let committed = 1_000 * at.unsigned_abs();
            flush_lag.on_commit(ms(committed), end, Offset(at));
            flush_lag.on_flush(ms(committed + lead), end, &LIMITS);
        }
        flush_lag
    }

    #[test]
    fn disk_is_slow_when_enough_recent_flushes_lag_the_majority() {
        assert!(!flush_lag(&[20, 20]).is_too_slow(&LIMITS));
        assert!(flush_lag(&[20, 0, 25, 90]).is_too_slow(&LIMITS));
        assert!(!flush_lag(&[20, 0, 25, 19]).is_too_slow(&LIMITS));
        assert!(
            !flush_lag(&[20, 20, 0, 0, 20]).is_too_slow(&LIMITS),
            "too long ago"
        );
        let off = SlowDisk {
            late_ms: 0,
            ..LIMITS
        };
        assert!(!flush_lag(&[900, 900, 900, 900]).is_too_slow(&off));
    }

    #[test]
    fn leader_flush_needed_for_the_commit_does_not_count_as_late() {
        let mut flush_lag = FlushLag::new();
        for end in 1..=4 {
            flush_lag.on_commit(ms(0), Offset(end), Offset(end));
            flush_lag.on_flush(ms(500), Offset(end), &LIMITS);
        }
        assert!(!flush_lag.is_too_slow(&LIMITS));
    }

    #[test]
    fn leader_disk_with_flush_latency_similar_to_the_followers_is_not_slow() {
        // Each step appends a group, commits one and flushes one. The leader trails by ten.
        let is_too_slow = |commit_steps: i64| {
            let mut flush_lag = FlushLag::new();
            for step in 20..60_i64 {
                let now = ms(30 * step.unsigned_abs());
                let committed = step + 1 - commit_steps;
                flush_lag.on_append(now, Offset(step));
                flush_lag.on_commit(now, Offset(committed), Offset(committed - 11));
                flush_lag.on_flush(now, Offset(committed - 10), &LIMITS);
            }
            flush_lag.is_too_slow(&LIMITS)
        };
        assert!(!is_too_slow(3));
        assert!(
            is_too_slow(0),
            "the others are idle and wait for the leader"
        );
    }

    #[test]
    fn flush_that_never_completes_is_detected_as_a_disk_stall() {
        let mut flush_lag = flush_lag(&[0, 0]);
        assert!(!flush_lag.is_stalled(ms(9_000), Offset(2), 500));
        flush_lag.on_commit(ms(2_000), Offset(3), Offset(2));
        assert!(!flush_lag.is_stalled(ms(2_499), Offset(2), 500));
        assert!(flush_lag.is_stalled(ms(2_500), Offset(2), 500));
        assert!(!flush_lag.is_stalled(ms(2_500), Offset(3), 500));
    }

    #[test]
    fn flush_lag_history_is_bounded_and_never_overestimates_lag() {
        let mut flush_lag = FlushLag::new();
        for end in 1..=10_000_i64 {
            flush_lag.on_commit(ms(end.unsigned_abs()), Offset(end), Offset(0));
        }
        assert_eq!(flush_lag.unflushed_commits.len(), UNFLUSHED_COMMITS_MAX);
        flush_lag.on_flush(ms(10_010), Offset(9_000), &LIMITS);
        assert_eq!(flush_lag.late_flush_bitmap, 0);
    }
}
