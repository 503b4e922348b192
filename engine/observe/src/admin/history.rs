//! Per-second samples of the last five minutes, for the charts on the status page.
//!
//! The admin thread derives the samples from existing metrics, so they cost the event loops
//! nothing.

use crate::metrics::{Counts, Metrics};
use serde::Serialize;
use std::collections::VecDeque;
use std::time::Duration;

/// How often a sample is taken.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The number of samples to retain, which covers five minutes.
const SAMPLES_MAX: usize = 300;

/// The node's activity during one second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Sample {
    /// The sequence number of the sample.
    pub number: u64,
    /// The end of the sampled interval, in ms since the Unix epoch.
    pub at_ms: i64,
    /// Batches that this node committed as leader.
    pub commits: u64,
    /// The median latency from append to commit, or `None` if nothing was committed.
    pub commit_p50_us: Option<u64>,
    /// The 99th percentile of the latency from append to commit.
    pub commit_p99_us: Option<u64>,
    /// The number of records by which the high watermark advanced, in any role.
    pub records: u64,
    /// The number of write groups that this node flushed.
    pub flushes: u64,
    /// The median flush latency.
    pub flush_p50_us: Option<u64>,
    /// The 99th percentile of the flush latency.
    pub flush_p99_us: Option<u64>,
}

/// The recent samples, and the previous metric readings from which the next deltas are computed.
#[derive(Debug, Default)]
pub(super) struct MetricsHistory {
    samples: VecDeque<Sample>,
    next_sample_number: u64,
    previous_commit_histogram: Counts,
    previous_flush_histogram: Counts,
    previous_high_watermark: Option<i64>,
}

impl MetricsHistory {
    /// Appends a sample of the activity since the previous call.
    pub(super) fn record_sample(&mut self, wall_ms: i64, metrics: &Metrics) {
        let commits = metrics.commits.commit.read();
        let flushes = metrics.log.flush.read();
        let new_commits = commits.since(&self.previous_commit_histogram);
        let new_flushes = flushes.since(&self.previous_flush_histogram);
        let high_watermark = metrics.raft.high_watermark.get();
        let us = |counts: &Counts, per_mille| Some(counts.quantile(per_mille)? / 1000);
        let known = (high_watermark >= 0).then_some(high_watermark);
        let rise = known.zip(self.previous_high_watermark);
        let sample = Sample {
            number: self.next_sample_number,
            at_ms: wall_ms,
            commits: new_commits.count(),
            commit_p50_us: us(&new_commits, 500),
            commit_p99_us: us(&new_commits, 990),
            records: rise.map_or(0, |(new, old)| u64::try_from(new - old).unwrap_or(0)),
            flushes: new_flushes.count(),
            flush_p50_us: us(&new_flushes, 500),
            flush_p99_us: us(&new_flushes, 990),
        };
        self.next_sample_number += 1;
        // The high watermark is briefly unknown after an election. Keep the old value, so that
        // those commits count in a later sample.
        self.previous_high_watermark = known.or(self.previous_high_watermark);
        (
            self.previous_commit_histogram,
            self.previous_flush_histogram,
        ) = (commits, flushes);
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
    }

    /// Returns the samples with a sequence number of at least `from`.
    pub(super) fn samples_since(&self, from: u64) -> Vec<Sample> {
        let all = self.samples.iter();
        all.filter(|sample| sample.number >= from)
            .copied()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_covers_activity_since_the_previous_sample() {
        let metrics = Metrics::new(0);
        let mut history = MetricsHistory::default();
        metrics.raft.high_watermark.set(-1);
        metrics.commits.commit.record_many(500_000, 10);
        history.record_sample(1000, &metrics);
        metrics.raft.high_watermark.set(70);
        history.record_sample(2000, &metrics);
        metrics.raft.high_watermark.set(75);
        metrics.commits.commit.record_many(900_000, 4);
        metrics.log.flush.record(100_000);
        history.record_sample(3000, &metrics);
        metrics.raft.high_watermark.set(-1);
        history.record_sample(4000, &metrics);
        metrics.raft.high_watermark.set(76);
        history.record_sample(5000, &metrics);

        let all = history.samples_since(0);
        let commits: Vec<_> = all.iter().map(|sample| sample.commits).collect();
        assert_eq!(commits, [10, 0, 4, 0, 0]);
        let records: Vec<_> = all.iter().map(|sample| sample.records).collect();
        assert_eq!(records, [0, 0, 5, 0, 1]);
        assert!((500..=563).contains(&all[0].commit_p99_us.unwrap()));
        assert_eq!(all[1].commit_p50_us, None);
        assert_eq!((all[2].flushes, all[3].flushes), (1, 0));
        assert_eq!(history.samples_since(4).len(), 1);
    }

    #[test]
    fn old_samples_are_forgotten() {
        let mut history = MetricsHistory::default();
        for second in 0..1000 {
            history.record_sample(second, &Metrics::new(0));
        }
        let all = history.samples_since(0);
        assert_eq!(all.len(), SAMPLES_MAX);
        assert_eq!(all[0].number, 1000 - SAMPLES_MAX as u64);
    }
}
