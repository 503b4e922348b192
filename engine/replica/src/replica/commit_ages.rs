//! Tells a lower bound of the time since a record was committed, by which locks expire.
//!
//! Each leadership has a clock of its own that starts at zero, so no timestamp in the log and no
//! other node's clock matters. The clock runs only while a lock's owner could commit a heartbeat.
//! It stands still while writes are refused or stuck, and while this process is paused, which shows
//! as a late tick.
//!
//! Each tick marks the high watermark with the clock's reading. A record's age counts from the
//! first mark above it. Old marks are thinned out, which lowers an age by at most 1/64.

use super::Replica;
use quorate_raft::{Epoch, Instant, Offset, Role};

/// The shortest time between two ticks.
const RESOLUTION_MS: u64 = 10;

/// The interval of the ticks while records arrive, and the delay that a tick may have.
const TICK_MS: u64 = 50;

/// The number of marks at which the old ones are thinned out.
const MARKS_MAX: usize = 4096;

/// The reading of the clock when all records below `end` were known to be committed.
#[derive(Clone, Copy)]
struct CommitTimestamp {
    end: Offset,
    clock_ms: u64,
}

/// The state of the leader at a tick.
#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    epoch: Epoch,
    committed: Offset,
    log_end: Offset,
    accepts_writes: bool,
}

#[derive(Default)]
pub(super) struct CommitAges {
    last: Option<Sample>,
    clock_ms: u64,
    marks: Vec<CommitTimestamp>,
    /// The time since the pending records last made progress, which is not counted yet.
    pending_ms: u64,
}

impl CommitAges {
    pub(super) fn deadline(&self) -> Option<Instant> {
        Some(self.last?.at.plus_ms(self.interval_ms()))
    }

    /// Returns the time between ticks. An idle leader ticks ever more rarely, because a pause that
    /// it misses is then short compared with every age.
    fn interval_ms(&self) -> u64 {
        let newest_ms = self.marks.last().map_or(0, |mark| mark.clock_ms);
        TICK_MS.max((self.clock_ms - newest_ms) / 4)
    }

    fn tick(&mut self, sample: Sample) {
        match self.last.replace(sample) {
            Some(last) if last.epoch == sample.epoch => self.advance_clock(last, sample),
            _ => {
                self.clock_ms = 0;
                self.pending_ms = 0;
                self.marks.clear();
                self.marks.reserve(MARKS_MAX);
            }
        }
        match self.marks.last_mut() {
            Some(mark) if mark.end == sample.committed => {}
            Some(mark) if mark.clock_ms == self.clock_ms => mark.end = sample.committed,
            _ => self.marks.push(CommitTimestamp {
                end: sample.committed,
                clock_ms: self.clock_ms,
            }),
        }
        if self.marks.len() >= MARKS_MAX {
            self.thin_marks();
        }
    }

    fn advance_clock(&mut self, last: Sample, sample: Sample) {
        if last.accepts_writes && sample.accepts_writes {
            self.pending_ms += sample.at.ms_since(last.at);
        }
        let is_stuck = sample.committed == last.committed && last.committed < last.log_end;
        if !is_stuck {
            let elapsed_ms = std::mem::take(&mut self.pending_ms);
            self.clock_ms += elapsed_ms.min(self.interval_ms() + TICK_MS);
        }
    }

    fn thin_marks(&mut self) {
        let mut kept = 1;
        for index in 1..self.marks.len() {
            let previous_ms = self.marks[kept - 1].clock_ms;
            let is_redundant = self.marks.get(index + 1).is_some_and(|next| {
                next.clock_ms - previous_ms <= (self.clock_ms - next.clock_ms) / 64
            });
            if !is_redundant {
                self.marks[kept] = self.marks[index];
                kept += 1;
            }
        }
        self.marks.truncate(kept);
    }

    fn age_ms(&self, offset: Offset) -> u64 {
        let index = self.marks.partition_point(|mark| mark.end <= offset);
        let mark = self.last.and(self.marks.get(index));
        mark.map_or(0, |mark| self.clock_ms - mark.clock_ms)
    }
}

impl Replica {
    /// Returns a lower bound of the time for which this leader could commit writes since the record
    /// at `offset` was committed.
    pub(crate) fn commit_age_ms(&mut self, now: Instant, offset: Offset) -> u64 {
        self.tick_commit_ages(now);
        self.commit_ages.age_ms(offset)
    }

    pub(super) fn tick_commit_ages(&mut self, now: Instant) {
        let serves_keys = self.raft.role() == Role::Leader && self.derived.keys.index.is_some();
        let Some(committed) = self.raft.high_watermark().filter(|_| serves_keys) else {
            self.commit_ages.last = None;
            return;
        };
        let epoch = self.raft.epoch();
        let elapsed_ms = self.commit_ages.last.map(|last| now.ms_since(last.at));
        let at = match self.commit_ages.last.zip(elapsed_ms) {
            Some((last, ..RESOLUTION_MS)) if last.epoch == epoch => return,
            // The fraction of a millisecond counts toward the next tick.
            Some((last, elapsed_ms)) => last.at.plus_ms(elapsed_ms),
            None => now,
        };
        let accepts_writes = self.raft.leads_for_sure(now)
            && self.key_state(None).is_some()
            && !self.lacks_disk_space()
            && self.exhausted_quota().is_none();
        self.commit_ages.tick(Sample {
            at,
            epoch,
            committed,
            log_end: self.raft.log_end_offset(),
            accepts_writes,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ages of a leader that has just committed the record at offset 0.
    fn new_leader() -> CommitAges {
        let mut ages = CommitAges::default();
        ages.tick(Sample {
            at: Instant(0),
            epoch: Epoch(1),
            committed: Offset(1),
            log_end: Offset(1),
            accepts_writes: true,
        });
        ages
    }

    /// Runs the ticks that are due within `ms`, and applies `change` before each.
    fn run(ages: &mut CommitAges, ms: u64, change: impl Fn(&mut Sample)) {
        let mut sample = ages.last.unwrap();
        let end = sample.at.plus_ms(ms);
        while sample.at < end {
            sample.at = end.min(ages.deadline().unwrap());
            change(&mut sample);
            ages.tick(sample);
        }
    }

    fn commit_one(sample: &mut Sample) {
        sample.log_end = sample.log_end + 1;
        sample.committed = sample.log_end;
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
    fn commit_age_excludes_refusals_stalled_writes_and_pauses() {
        let faults: [fn(&mut Sample); 3] = [
            |sample| sample.accepts_writes = false,
            |sample| sample.log_end = Offset(2),
            |sample| sample.at = sample.at.plus_ms(60_000),
        ];
        for fault in faults {
            let mut ages = new_leader();
            run(&mut ages, 60_000, fault);
            run(&mut ages, 1, commit_one);
            assert!(ages.age_ms(Offset(0)) <= 3 * TICK_MS);
        }
    }

    #[test]
    fn commit_ages_over_a_busy_day_are_tight_lower_bounds_in_fixed_memory() {
        let mut ages = new_leader();
        run(&mut ages, 86_400_000, commit_one);
        assert_eq!(ages.marks.capacity(), MARKS_MAX);
        for offset in (0..86_400_000 / TICK_MS).step_by(97) {
            let true_ms = 86_400_000 - offset * TICK_MS;
            let age_ms = ages.age_ms(Offset(offset.cast_signed()));
            assert!((true_ms - true_ms / 64..=true_ms).contains(&age_ms));
        }
    }
}
