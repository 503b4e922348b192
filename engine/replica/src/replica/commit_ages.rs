//! Tells a lower bound of the time since a record was committed, by which locks and keys expire.
//!
//! Each leadership has a clock of its own that starts at zero, so no timestamp in the log and no
//! other node's clock matters. The clock runs only while a lock's owner could commit a heartbeat.
//! It stands still while writes are refused or stuck, while the node reads no requests because its
//! disk is behind, and while this process is paused, which shows as a late tick.
//!
//! TTLs have a second clock, which runs while the owner of a key could write it again. Unlike a
//! heartbeat, such a write is possible for a while after a compacted log has reached its quota.
//!
//! The time in which records wait for their commit counts once they are committed, but only as far
//! as such waits are usual. So slow commits do not slow the clocks, and an outage stops them.
//!
//! Each tick marks the high watermark with the clock's reading. A record's age counts from the
//! first mark above it. Old marks are thinned out, which lowers an age by at most 1/64.

use super::Replica;
use quorate_raft::{Epoch, Instant, Offset, Role};

/// The shortest time between two ticks.
const TICK_INTERVAL_MIN_MS: u64 = 10;

/// The interval of the ticks while records arrive, and the delay that a tick may have.
const TICK_INTERVAL_MS: u64 = 50;

/// The longest wait for a commit that can become usual.
const USUAL_COMMIT_WAIT_MAX_MS: u64 = 5_000;

/// The number of marks at which the old ones are thinned out.
const COMMIT_TIMESTAMPS_MAX: usize = 4096;

/// The reading of the clock when all records below `committed_end_offset` were known to be
/// committed.
#[derive(Clone, Copy)]
struct CommitTimestamp {
    committed_end_offset: Offset,
    clock_ms: u64,
}

/// The state of the leader at a tick.
#[derive(Clone, Copy)]
struct LeaderSample {
    sampled_at: Instant,
    epoch: Epoch,
    high_watermark: Offset,
    log_end: Offset,
    accepts_writes: bool,
    /// Whether a key with a TTL can be written again or renewed.
    accepts_rewrites: bool,
}

/// A clock that counts only the time in which the leader commits.
#[derive(Default)]
struct Clock {
    reading_ms: u64,
    /// The time since the pending records last made progress, which is not counted yet.
    commit_wait_ms: u64,
    /// The longest recent wait for a commit. It grows in steps, so one outage hardly raises it.
    usual_commit_wait_ms: u64,
}

impl Clock {
    /// Returns the part of the current wait that will count in addition to one tick.
    fn usual_part_of_wait_ms(&self) -> u64 {
        self.commit_wait_ms.min(2 * self.usual_commit_wait_ms)
    }

    /// Adds the time of a tick, which is at most `tick_ms_max`, or holds it back while `is_stuck`.
    fn advance(&mut self, elapsed_ms: u64, tick_ms_max: u64, is_stuck: bool) {
        let (earlier_wait_ms, usual_part_ms) = (self.commit_wait_ms, self.usual_part_of_wait_ms());
        self.commit_wait_ms += elapsed_ms.min(tick_ms_max);
        if !is_stuck {
            let wait_ms = std::mem::take(&mut self.commit_wait_ms);
            self.reading_ms += wait_ms.min(usual_part_ms + tick_ms_max);
            let usual_ms = self.usual_commit_wait_ms;
            let grown_ms = USUAL_COMMIT_WAIT_MAX_MS.min(2 * usual_ms + 4 * TICK_INTERVAL_MS);
            self.usual_commit_wait_ms = earlier_wait_ms.clamp(usual_ms * 63 / 64, grown_ms);
        }
    }
}

#[derive(Default)]
pub(super) struct CommitAgeTracker {
    last_sample: Option<LeaderSample>,
    clock: Clock,
    ttl_clock: Clock,
    commit_timestamps: Vec<CommitTimestamp>,
    /// The reading of `clock` when the newest TTL was started.
    ttl_started_ms: u64,
}

impl CommitAgeTracker {
    pub(super) fn deadline(&self) -> Option<Instant> {
        Some(
            self.last_sample?
                .sampled_at
                .plus_ms(self.tick_interval_ms()),
        )
    }

    /// Returns the reading of the TTL clock, with the epoch of the leadership that it belongs to.
    pub(super) fn ttl_reading(&self) -> Option<(Epoch, u64)> {
        Some((self.last_sample?.epoch, self.ttl_clock.reading_ms))
    }

    /// Returns the reading from which a TTL that begins now must count. It lies ahead of the clock
    /// by as much as the next tick can add for the time that has already passed.
    pub(super) fn ttl_start_ms(&self) -> u64 {
        self.ttl_clock.reading_ms
            + self.ttl_clock.usual_part_of_wait_ms()
            + 2 * TICK_INTERVAL_MS
            + 1
    }

    /// Shortens the ticks again, as a commit does, because a TTL has begun without one.
    pub(super) fn on_ttl_started(&mut self) {
        self.ttl_started_ms = self.clock.reading_ms;
    }

    /// Returns when to tick to see the TTL clock reach `reading_ms`, unless it stands still.
    pub(super) fn time_of_ttl_reading(&self, reading_ms: u64) -> Option<Instant> {
        let wait_ms = reading_ms.saturating_sub(self.ttl_clock.reading_ms);
        let wait_ms = wait_ms.max(TICK_INTERVAL_MS);
        Some(self.last_sample?.sampled_at.plus_ms(wait_ms))
    }

    /// Returns the time between ticks. An idle leader ticks ever more rarely, because a pause that
    /// it misses is then short compared with every age.
    fn tick_interval_ms(&self) -> u64 {
        let newest_ms = self
            .commit_timestamps
            .last()
            .map_or(0, |mark| mark.clock_ms);
        TICK_INTERVAL_MS.max((self.clock.reading_ms - newest_ms.max(self.ttl_started_ms)) / 4)
    }

    fn tick(&mut self, sample: LeaderSample) {
        match self.last_sample.replace(sample) {
            Some(last) if last.epoch == sample.epoch => self.advance_clock(last, sample),
            _ => {
                self.clock = Clock::default();
                self.ttl_clock = Clock::default();
                self.ttl_started_ms = 0;
                self.commit_timestamps.clear();
                self.commit_timestamps.reserve(COMMIT_TIMESTAMPS_MAX);
            }
        }
        match self.commit_timestamps.last_mut() {
            Some(mark) if mark.committed_end_offset == sample.high_watermark => {}
            Some(mark) if mark.clock_ms == self.clock.reading_ms => {
                mark.committed_end_offset = sample.high_watermark
            }
            _ => self.commit_timestamps.push(CommitTimestamp {
                committed_end_offset: sample.high_watermark,
                clock_ms: self.clock.reading_ms,
            }),
        }
        if self.commit_timestamps.len() >= COMMIT_TIMESTAMPS_MAX {
            self.downsample_timestamps();
        }
    }

    fn advance_clock(&mut self, last: LeaderSample, sample: LeaderSample) {
        let elapsed_ms = sample.sampled_at.ms_since(last.sampled_at);
        let tick_ms_max = self.tick_interval_ms() + TICK_INTERVAL_MS;
        let is_stuck =
            sample.high_watermark == last.high_watermark && last.high_watermark < last.log_end;
        for (clock, runs) in [
            (
                &mut self.clock,
                last.accepts_writes && sample.accepts_writes,
            ),
            (
                &mut self.ttl_clock,
                last.accepts_rewrites && sample.accepts_rewrites,
            ),
        ] {
            clock.advance(u64::from(runs) * elapsed_ms, tick_ms_max, is_stuck);
        }
    }

    fn downsample_timestamps(&mut self) {
        let mut kept = 1;
        for index in 1..self.commit_timestamps.len() {
            let previous_ms = self.commit_timestamps[kept - 1].clock_ms;
            let is_redundant = self.commit_timestamps.get(index + 1).is_some_and(|next| {
                next.clock_ms - previous_ms <= (self.clock.reading_ms - next.clock_ms) / 64
            });
            if !is_redundant {
                self.commit_timestamps[kept] = self.commit_timestamps[index];
                kept += 1;
            }
        }
        self.commit_timestamps.truncate(kept);
    }

    pub(super) fn age_ms(&self, offset: Offset) -> u64 {
        let index = self
            .commit_timestamps
            .partition_point(|mark| mark.committed_end_offset <= offset);
        let mark = self.last_sample.and(self.commit_timestamps.get(index));
        mark.map_or(0, |mark| self.clock.reading_ms - mark.clock_ms)
    }
}

impl Replica {
    pub(super) fn tick_commit_ages(&mut self, now: Instant) {
        let serves_keys =
            self.raft.role() == Role::Leader && self.derived.key_indexer.index.is_some();
        let Some(high_watermark) = self.raft.high_watermark().filter(|_| serves_keys) else {
            self.commit_ages.last_sample = None;
            return;
        };
        let epoch = self.raft.epoch();
        let elapsed_ms = self
            .commit_ages
            .last_sample
            .map(|last| now.ms_since(last.sampled_at));
        let sampled_at = match self.commit_ages.last_sample.zip(elapsed_ms) {
            Some((last, ..TICK_INTERVAL_MIN_MS)) if last.epoch == epoch => return,
            // The fraction of a millisecond counts toward the next tick.
            Some((last, elapsed_ms)) => last.sampled_at.plus_ms(elapsed_ms),
            None => now,
        };
        let is_serving = self.raft.leads_for_sure(now)
            && self.key_state(None).is_some()
            && !self.is_backpressured()
            && !self.lacks_disk_space();
        let has_room = self.quota_if_exhausted().is_none();
        self.commit_ages.tick(LeaderSample {
            sampled_at,
            epoch,
            high_watermark,
            log_end: self.raft.log_end_offset(),
            accepts_writes: is_serving && has_room,
            accepts_rewrites: is_serving
                && (has_room || self.has_room_for_rewrites())
                && !self.has_begun_handover(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ages of a leader that has just committed the record at offset 0.
    fn new_leader() -> CommitAgeTracker {
        let mut ages = CommitAgeTracker::default();
        ages.tick(LeaderSample {
            sampled_at: Instant(0),
            epoch: Epoch(1),
            high_watermark: Offset(1),
            log_end: Offset(1),
            accepts_writes: true,
            accepts_rewrites: true,
        });
        ages
    }

    /// Runs the ticks that are due within `ms`, and applies `change` before each.
    fn run(ages: &mut CommitAgeTracker, ms: u64, change: impl Fn(&mut LeaderSample)) {
        let mut sample = ages.last_sample.unwrap();
        let end = sample.sampled_at.plus_ms(ms);
        while sample.sampled_at < end {
            sample.sampled_at = end.min(ages.deadline().unwrap());
            change(&mut sample);
            ages.tick(sample);
        }
    }

    fn commit_one(sample: &mut LeaderSample) {
        sample.log_end = sample.log_end + 1;
        sample.high_watermark = sample.log_end;
    }

    #[test]
    fn commit_age_includes_idle_time_and_restarts_with_a_new_leadership() {
        let mut ages = new_leader();
        run(&mut ages, 86_400_000, |_| {});
        assert_eq!(ages.age_ms(Offset(0)), 86_400_000);
        assert_eq!(ages.age_ms(Offset(1)), 0);
        run(&mut ages, 1, |sample| sample.epoch = Epoch(2));
        assert_eq!(ages.age_ms(Offset(0)), 0);
    }

    #[test]
    fn commit_age_excludes_time_in_which_the_leader_could_not_commit() {
        let faults: [fn(&mut LeaderSample); 3] = [
            |sample| sample.accepts_writes = false,
            |sample| sample.log_end = Offset(2),
            |sample| sample.sampled_at = sample.sampled_at.plus_ms(60_000),
        ];
        for fault in faults {
            let mut ages = new_leader();
            run(&mut ages, 60_000, fault);
            run(&mut ages, 1, commit_one);
            assert!(ages.age_ms(Offset(0)) <= 3 * TICK_INTERVAL_MS);
        }
    }

    #[test]
    fn slow_commits_do_not_slow_the_clocks_but_an_outage_among_them_does() {
        let mut ages = new_leader();
        let commit_after = |ages: &mut CommitAgeTracker, wait_ms: u64| {
            run(ages, wait_ms - 10, |one| {
                one.log_end = one.high_watermark + 1
            });
            run(ages, 10, |one| {
                (one.high_watermark, one.log_end) = (one.log_end, one.log_end + 1)
            });
        };
        (0..50).for_each(|_| commit_after(&mut ages, 600));
        assert!((29_000..=30_000).contains(&ages.age_ms(Offset(0))));
        assert_eq!(ages.ttl_clock.reading_ms, ages.age_ms(Offset(0)));
        commit_after(&mut ages, 60_000);
        assert!(ages.age_ms(Offset(0)) <= 31_500);
    }

    #[test]
    fn commit_age_estimates_stay_accurate_in_bounded_memory_over_a_day_of_writes() {
        let mut ages = new_leader();
        run(&mut ages, 86_400_000, commit_one);
        assert_eq!(ages.commit_timestamps.capacity(), COMMIT_TIMESTAMPS_MAX);
        for offset in (0..86_400_000 / TICK_INTERVAL_MS).step_by(97) {
            let true_ms = 86_400_000 - offset * TICK_INTERVAL_MS;
            let age_ms = ages.age_ms(Offset(offset.cast_signed()));
            assert!((true_ms - true_ms / 64..=true_ms).contains(&age_ms));
        }
    }
}
