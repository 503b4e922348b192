//! Judges from the latest write groups whether small groups should overlap.
//!
//! A batch that arrives during a flush normally waits for it, and then for its own. With overlap it
//! waits only for its own. That gains nothing in three cases, which the groups themselves reveal:
//!
//! - No batch arrives during a flush. Each group then has one batch, and none overlaps another.
//! - Many records arrive during each flush. Overlap then only makes more and smaller groups, which
//!   cost CPU time and the disk's requests.
//! - The disk's flushes take turns, or it is at its limit of requests. A group that overlaps
//!   another one is then slower than a lone one.

use super::GroupSample;

/// The number of groups after which overlap is reconsidered.
const GROUPS_PER_PERIOD: u64 = 128;

/// The number of waiting batches in a period from which overlap is worth its cost.
const WAITING_BATCHES_MIN: u64 = GROUPS_PER_PERIOD / 8;

/// The most records in a period with which overlap begins, and with which it continues. Overlap
/// about halves the size of the groups. Batches would hide the load of a client that combines
/// records.
const RECORDS_TO_BEGIN_MAX: u64 = 6 * GROUPS_PER_PERIOD;
const RECORDS_TO_CONTINUE_MAX: u64 = 4 * GROUPS_PER_PERIOD;

/// The highest median of overlapping groups, in percent of that of lone ones.
const OVERLAPPED_LATENCY_PERCENT_MAX: u64 = 130;

/// The number of groups of one kind that a period needs for a median.
const SAMPLES_PER_MEDIAN_MIN: usize = 16;

/// The bounds of the number of periods without overlap after it has ended.
const PAUSE_PERIODS_MIN: u32 = 4;
const PAUSE_PERIODS_MAX: u32 = 512;

#[derive(Debug)]
pub(super) struct OverlapEvidence {
    should_overlap: bool,
    group_count: u64,
    batch_count: u64,
    record_count: u64,
    /// The latencies of this period's small groups that started while the disk was idle.
    lone_latencies_ns: Vec<u64>,
    /// The latencies of those that started during another group.
    overlapped_latencies_ns: Vec<u64>,
    /// The median of the last period that had enough lone groups.
    lone_median_ns: Option<u64>,
    periods_until_retry: u32,
    /// The length of the last pause. It halves with each period in which overlap has helped.
    pause_periods: u32,
}

impl Default for OverlapEvidence {
    fn default() -> Self {
        Self {
            should_overlap: false,
            group_count: 0,
            batch_count: 0,
            record_count: 0,
            lone_latencies_ns: Vec::with_capacity(GROUPS_PER_PERIOD as usize),
            overlapped_latencies_ns: Vec::with_capacity(GROUPS_PER_PERIOD as usize),
            lone_median_ns: None,
            periods_until_retry: 0,
            pause_periods: 0,
        }
    }
}

impl OverlapEvidence {
    pub(super) fn should_overlap(&self) -> bool {
        self.should_overlap
    }

    #[inline]
    pub(super) fn record(&mut self, group: GroupSample) {
        self.group_count += 1;
        self.batch_count += group.batch_count;
        self.record_count += group.record_count;
        match (group.is_large, group.has_overlapped) {
            (true, _) => {}
            (false, true) => self.overlapped_latencies_ns.push(group.latency_ns),
            (false, false) => self.lone_latencies_ns.push(group.latency_ns),
        }
        if self.group_count == GROUPS_PER_PERIOD {
            self.finish_period();
        }
    }

    fn finish_period(&mut self) {
        self.lone_median_ns = median(&mut self.lone_latencies_ns).or(self.lone_median_ns);
        if !self.should_overlap {
            self.periods_until_retry = self.periods_until_retry.saturating_sub(1);
            self.should_overlap = self.periods_until_retry == 0
                && self.do_batches_wait()
                && self.record_count <= RECORDS_TO_BEGIN_MAX
                && self.lone_latencies_ns.len() >= SAMPLES_PER_MEDIAN_MIN;
        } else if self.is_disk_slower_with_overlap() {
            self.pause_periods =
                (4 * self.pause_periods).clamp(PAUSE_PERIODS_MIN, PAUSE_PERIODS_MAX);
            (self.should_overlap, self.periods_until_retry) = (false, self.pause_periods);
        } else if self.do_batches_wait() && self.record_count <= RECORDS_TO_CONTINUE_MAX {
            self.pause_periods /= 2;
        } else {
            (self.should_overlap, self.periods_until_retry) = (false, PAUSE_PERIODS_MIN);
        }
        (self.group_count, self.batch_count, self.record_count) = (0, 0, 0);
        self.lone_latencies_ns.clear();
        self.overlapped_latencies_ns.clear();
    }

    /// Returns whether batches often arrive during a flush. They then share or overlap a group.
    fn do_batches_wait(&self) -> bool {
        let sharing = self.batch_count.saturating_sub(self.group_count);
        sharing + self.overlapped_latencies_ns.len() as u64 >= WAITING_BATCHES_MIN
    }

    fn is_disk_slower_with_overlap(&mut self) -> bool {
        let medians = median(&mut self.overlapped_latencies_ns).zip(self.lone_median_ns);
        medians.is_some_and(|(overlapped, lone)| {
            100 * overlapped > OVERLAPPED_LATENCY_PERCENT_MAX * lone
        })
    }
}

fn median(latencies: &mut [u64]) -> Option<u64> {
    let count = latencies.len();
    (count >= SAMPLES_PER_MEDIAN_MIN).then(|| *latencies.select_nth_unstable(count / 2).1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes groups of a load that brings `batches` during each flush of 100 ns, on a disk where
    /// an overlapping group takes `overlapped_ns`. Returns the percentage written with overlap on.
    fn percent_with_overlap(
        evidence: &mut OverlapEvidence,
        batches: u64,
        overlapped_ns: u64,
    ) -> usize {
        let write_group = |_: &u32| {
            let is_on = evidence.should_overlap();
            let has_overlapped = is_on && batches > 1;
            let batch_count = if has_overlapped { batches / 2 } else { batches };
            evidence.record(GroupSample {
                latency_ns: if has_overlapped { overlapped_ns } else { 100 },
                batch_count,
                record_count: batch_count,
                is_large: false,
                has_overlapped,
            });
            is_on
        };
        (0..200_000).filter(write_group).count() / 2_000
    }

    #[test]
    fn groups_overlap_only_while_a_few_batches_wait_and_the_disk_keeps_its_speed() {
        let evidence = &mut OverlapEvidence::default();
        assert_eq!(percent_with_overlap(evidence, 1, 100), 0);
        assert_eq!(percent_with_overlap(evidence, 2, 110), 99);
        assert_eq!(percent_with_overlap(evidence, 16, 100), 0);
        assert_eq!(percent_with_overlap(evidence, 4, 100), 99);
        assert_eq!(percent_with_overlap(evidence, 1, 100), 0);
    }

    #[test]
    fn overlap_is_rarely_tried_while_flushes_take_turns_and_returns_on_a_better_disk() {
        let evidence = &mut OverlapEvidence::default();
        assert_eq!(percent_with_overlap(evidence, 2, 170), 0);
        assert!(percent_with_overlap(evidence, 2, 100) > 60);
    }
}
