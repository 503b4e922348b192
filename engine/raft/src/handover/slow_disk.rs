//! Whether a leader's own disk holds it back: a majority has a group on its disks, and the leader
//! is still flushing it.
//!
//! Commits do not wait for the leader's disk, so nobody notices until another voter is missing.
//! Then every commit waits for it. Only the difference counts: if all disks are slow at the same
//! time, no other leader would be better.
//!
//! Among equal disks at their limit, one always trails. So a group's wait behind earlier groups
//! does not count, and it must be late by at least the time that a commit takes.

use crate::types::{Instant, Offset};
use alloc::collections::VecDeque;

/// Commits ahead of the leader's disk that are told apart. Above it the newest ones are taken
/// together, which makes the disk look better than it is.
const AHEAD_MAX: usize = 256;

/// When a leader's disk counts as slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowDisk {
    /// `quorum.leader.slow.disk.ms`: a group is late if a majority had flushed it this much before
    /// the leader. 0: no group ever is.
    pub late_ms: u64,
    /// `quorum.leader.slow.disk.groups`: so many late groups are too many,
    pub late_groups: u32,
    /// `quorum.leader.slow.disk.window`: of the last so many, 64 at most.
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

/// What a leader remembers of its last groups.
#[derive(Clone, Debug)]
pub(crate) struct FlushRace {
    /// Commits that the leader had not flushed: their ends and times, both ascending.
    ahead: VecDeque<(Offset, Instant)>,
    /// One bit for each group, the newest lowest: whether it was late.
    late: u64,
    flushed_at: Instant,
    /// The start and the time of the one append that is being timed.
    timed: Option<(Offset, Instant)>,
    /// The time from the last such append to its commit.
    commit_ms: u64,
}

impl FlushRace {
    pub(crate) fn new() -> Self {
        Self {
            ahead: VecDeque::with_capacity(AHEAD_MAX),
            late: 0,
            flushed_at: Instant::default(),
            timed: None,
            commit_ms: 0,
        }
    }

    pub(crate) fn on_append(&mut self, now: Instant, offset: Offset) {
        self.timed.get_or_insert((offset, now));
    }

    /// Everything below `end` is committed; the leader has flushed up to `flushed`.
    pub(crate) fn on_commit(&mut self, now: Instant, end: Offset, flushed: Offset) {
        if let Some((_, at)) = self.timed.take_if(|(offset, _)| *offset < end) {
            self.commit_ms = now.ms_since(at);
        }
        if end <= flushed {
            return;
        }
        while self
            .ahead
            .front()
            .is_some_and(|(ahead, _)| *ahead <= flushed)
        {
            self.ahead.pop_front();
        }
        if self.ahead.len() == AHEAD_MAX {
            self.ahead.pop_back();
        }
        self.ahead.push_back((end, now));
    }

    /// The leader has flushed a group that ends at `end`.
    pub(crate) fn on_flush(&mut self, now: Instant, end: Offset, limits: &SlowDisk) {
        while self.ahead.front().is_some_and(|(ahead, _)| *ahead < end) {
            self.ahead.pop_front();
        }
        let begun = core::mem::replace(&mut self.flushed_at, now);
        let late_ms = self
            .ahead
            .front()
            .map(|(_, at)| now.ms_since(begun.max(*at)));
        let is_late = limits.late_ms > 0 && late_ms >= Some(limits.late_ms.max(self.commit_ms));
        self.late = self.late << 1 | u64::from(is_late);
    }

    /// Whether the disk, which has flushed up to `flushed`, has kept a group waiting for so long
    /// after a majority had it: it may never end.
    pub(crate) fn is_stalled(&self, now: Instant, flushed: Offset, limit_ms: u64) -> bool {
        let mut waiting = self.ahead.iter().filter(|(ahead, _)| *ahead > flushed);
        let since = waiting.next().map(|(_, at)| now.ms_since(*at));
        since.is_some_and(|ms| ms >= limit_ms)
    }

    /// Begins to count anew.
    pub(crate) fn restart(&mut self) {
        self.late = 0;
    }

    /// Whether too many of the last groups were late.
    pub(crate) fn is_lost(&self, limits: &SlowDisk) -> bool {
        let window = u64::MAX >> (64 - limits.window.clamp(1, 64));
        limits.late_ms > 0 && (self.late & window).count_ones() >= limits.late_groups.max(1)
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

    /// Flushes groups of one record, each so long after a majority had it.
    fn race(lead_ms: &[u64]) -> FlushRace {
        let mut race = FlushRace::new();
        for (at, lead) in (0_i64..).zip(lead_ms) {
            let (end, committed) = (Offset(at + 1), 1_000 * at.unsigned_abs());
            race.on_commit(ms(committed), end, Offset(at));
            race.on_flush(ms(committed + lead), end, &LIMITS);
        }
        race
    }

    #[test]
    fn disk_is_slow_when_enough_of_the_last_groups_were_late() {
        assert!(!race(&[20, 20]).is_lost(&LIMITS));
        assert!(race(&[20, 0, 25, 90]).is_lost(&LIMITS));
        assert!(!race(&[20, 0, 25, 19]).is_lost(&LIMITS));
        assert!(!race(&[20, 20, 0, 0, 20]).is_lost(&LIMITS), "too long ago");
        let off = SlowDisk {
            late_ms: 0,
            ..LIMITS
        };
        assert!(!race(&[900, 900, 900, 900]).is_lost(&off));
    }

    #[test]
    fn commit_that_waited_for_the_leaders_own_flush_makes_no_group_late() {
        let mut race = FlushRace::new();
        for end in 1..=4 {
            race.on_commit(ms(0), Offset(end), Offset(end));
            race.on_flush(ms(500), Offset(end), &LIMITS);
        }
        assert!(!race.is_lost(&LIMITS));
    }

    #[test]
    fn disk_that_trails_at_the_speed_of_the_others_is_not_slow() {
        // Each step appends a group, commits one and flushes one. The leader trails by ten.
        let is_lost = |commit_steps: i64| {
            let mut race = FlushRace::new();
            for step in 20..60_i64 {
                let (now, committed) = (ms(30 * step.unsigned_abs()), step + 1 - commit_steps);
                race.on_append(now, Offset(step));
                race.on_commit(now, Offset(committed), Offset(committed - 11));
                race.on_flush(now, Offset(committed - 10), &LIMITS);
            }
            race.is_lost(&LIMITS)
        };
        assert!(!is_lost(3));
        assert!(is_lost(0), "the others are idle and wait for the leader");
    }

    #[test]
    fn a_flush_that_does_not_end_is_a_stall() {
        let mut race = race(&[0, 0]);
        assert!(!race.is_stalled(ms(9_000), Offset(2), 500));
        race.on_commit(ms(2_000), Offset(3), Offset(2));
        assert!(!race.is_stalled(ms(2_499), Offset(2), 500));
        assert!(race.is_stalled(ms(2_500), Offset(2), 500));
        assert!(!race.is_stalled(ms(2_500), Offset(3), 500));
    }

    #[test]
    fn what_is_remembered_is_bounded_and_errs_on_the_disks_side() {
        let mut race = FlushRace::new();
        for end in 1..=10_000_i64 {
            race.on_commit(ms(end.unsigned_abs()), Offset(end), Offset(0));
        }
        assert_eq!(race.ahead.len(), AHEAD_MAX);
        race.on_flush(ms(10_010), Offset(9_000), &LIMITS);
        assert_eq!(race.late, 0);
    }
}
