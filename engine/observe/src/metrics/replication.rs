//! Measures the replication latency on followers and on the network.
//!
//! A follower records one timestamp when it appends fetched records, and its log writer supplies
//! the write and flush times. The leader measures the network time as the delay between a response
//! and the Fetch that acknowledges it, minus the processing time that the follower reports.

use super::histogram::Histogram;
use super::stages::nanos_between;
use quorate_raft::{Instant, Offset};
use quorate_storage::GroupTimes;
use std::collections::VecDeque;
use std::sync::Arc;

/// The maximum number of unflushed Fetch responses that are tracked.
const TRACKED_RESPONSES_MAX: usize = 1024;

/// Latency histograms of the replication stages in ns, with one value per non-empty Fetch response.
#[derive(Debug, Default)]
pub struct ReplicationStages {
    /// The network round trip to a follower, measured on the leader.
    pub wire: Histogram,
    /// The time from a follower's append until its log writer starts the write group.
    pub group: Histogram,
    /// The time that a follower takes to write the write group.
    pub write: Histogram,
    /// The time that a follower takes to flush the write group.
    pub flush: Histogram,
    /// The time from a follower's append to its flush, which is the leader's wait excluding the
    /// network.
    pub total: Histogram,
}

/// Tracks a follower's appends until they are flushed, and records their stage latencies.
#[derive(Debug)]
pub struct ReplicationTrace {
    stage_histograms: Arc<ReplicationStages>,
    /// The end offset and append time of each unflushed Fetch response.
    unflushed_responses: VecDeque<(Offset, Instant)>,
}

impl ReplicationTrace {
    /// Creates an empty trace that records into `stage_histograms`.
    #[must_use]
    pub fn new(stage_histograms: Arc<ReplicationStages>) -> Self {
        Self {
            stage_histograms,
            unflushed_responses: VecDeque::new(),
        }
    }

    /// Records that fetched records were appended up to offset `end`.
    pub fn on_appended(&mut self, now: Instant, end: Offset) {
        if self.unflushed_responses.len() < TRACKED_RESPONSES_MAX {
            self.unflushed_responses.push_back((end, now));
        }
    }

    /// Records that a write group with the given timestamps has flushed the log up to `end`.
    pub fn on_flushed(&mut self, end: Offset, times: GroupTimes) {
        while let Some((_, appended)) = self
            .unflushed_responses
            .pop_front_if(|(mark, _)| *mark <= end)
        {
            let stages = &self.stage_histograms;
            stages.group.record(nanos_between(appended, times.started));
            stages
                .write
                .record(nanos_between(times.started, times.written));
            stages
                .flush
                .record(nanos_between(times.written, times.flushed));
            stages.total.record(nanos_between(appended, times.flushed));
        }
    }

    /// Discards all tracked appends. Called when the log is truncated.
    pub fn clear(&mut self) {
        self.unflushed_responses.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fetch_response_is_timed_until_its_flush() {
        let us = |us: u64| Instant(us * 1000);
        let mut trace = ReplicationTrace::new(Arc::default());
        trace.on_appended(us(10), Offset(5));
        trace.on_appended(us(20), Offset(7));
        let times = GroupTimes {
            started: us(12),
            written: us(40),
            flushed: us(90),
        };
        trace.on_flushed(Offset(6), times);
        let stages = Arc::clone(&trace.stage_histograms);
        let sums = [&stages.group, &stages.write, &stages.flush, &stages.total];
        assert_eq!(sums.map(|stage| stage.read().sum() / 1000), [2, 28, 50, 80]);
        trace.on_flushed(Offset(7), times);
        assert_eq!(stages.total.read().count(), 2);
    }
}
