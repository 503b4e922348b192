//! Breaks the commit latency on the leader down into stages.
//!
//! ```text
//! received --> appended --> started --> written --> flushed --> committed --> answered
//!         queue        group       write       flush    acknowledge      answer
//! ```
//!
//! All appends of one raft loop iteration share a clock reading, so they are tracked as one entry.
//! The log writer supplies the times of each write group. The cost is therefore per iteration and
//! per group, never per record. The commit can precede the local flush if the followers are faster.
//!
//! The raft loop owns the [`CommitTrace`], and any thread can read the histograms that it fills.

use super::cell::Counter;
use super::histogram::Histogram;
use super::window::Window;
use quorate_raft::{Instant, Offset};
use quorate_storage::GroupTimes;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of tracked entries awaiting flush or commit. Further appends are merged into
/// the last entry.
const TRACKED_APPENDS_MAX: usize = 4096;

/// The minimum interval between log lines about slow commits.
const SLOW_COMMIT_LOG_INTERVAL_MS: u64 = 1_000;

/// Latency histograms of the commit stages in ns, for batches that this node appended as leader.
#[derive(Debug, Default)]
pub struct CommitStages {
    /// The time from receiving a complete request to appending it. Grows when the node applies
    /// backpressure.
    pub queue: Histogram,
    /// The time from the append until the log writer starts the batch's write group.
    pub group: Histogram,
    /// The time taken to write the batch's write group.
    pub write: Histogram,
    /// The time taken to flush the batch's write group.
    pub flush: Histogram,
    /// The time from the local flush until a majority has acknowledged, or 0 if the majority was
    /// faster.
    pub acknowledge: Histogram,
    /// The time from the commit until the response is handed to the connection.
    pub answer: Histogram,
    /// The time from receiving the request to responding.
    pub total: Histogram,
    /// The time from append to commit, which Kafka calls `commit-latency`.
    pub commit: Histogram,
    /// The time from append to commit over the last 30 to 60 s, in ns.
    pub commit_window: Window,
    /// Commits that took longer than `commit.slow.ms`.
    pub slow: Counter,
}

/// The timestamps of the batches appended in one loop iteration.
#[derive(Clone, Copy, Debug)]
struct AppendTimestamps {
    /// The end offset of the batches (exclusive).
    end_offset: Offset,
    batch_count: u64,
    /// The arrival time of the oldest request among the batches.
    received_at: Instant,
    appended_at: Instant,
    write_group_times: Option<GroupTimes>,
    committed_at: Option<Instant>,
}

/// Tracks a leader's appends through flush, commit and response, and records their stage latencies.
#[derive(Debug)]
pub struct CommitTrace {
    stage_histograms: Arc<CommitStages>,
    /// The tracked appends in offset order. `flushed_count` and `committed_count` count how many
    /// leading entries have reached those stages.
    tracked_appends: VecDeque<AppendTimestamps>,
    flushed_count: usize,
    committed_count: usize,
    /// The appends committed in this iteration whose responses have not been sent yet.
    appends_awaiting_response: Vec<AppendTimestamps>,
    slow_commit_threshold_ns: Option<u64>,
    slow_commit_logged_at: Option<Instant>,
    suppressed_slow_commits: u64,
}

/// A commit that was slow enough to be logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowCommit {
    /// The end offset of the committed batches (exclusive).
    pub end: Offset,
    /// The time from receiving the request to responding.
    pub total_ms: u64,
    /// The stage that took longest.
    pub stage: &'static str,
    /// The duration of the longest stage.
    pub stage_ms: u64,
    /// The number of other slow commits that were not logged since the last report.
    pub untold: u64,
}

impl CommitTrace {
    /// Creates an empty trace that records into `stage_histograms`, and reports commits that take
    /// longer than `slow`.
    #[must_use]
    pub fn new(stage_histograms: Arc<CommitStages>, slow: Option<Duration>) -> Self {
        Self {
            stage_histograms,
            tracked_appends: VecDeque::new(),
            flushed_count: 0,
            committed_count: 0,
            appends_awaiting_response: Vec::new(),
            slow_commit_threshold_ns: slow
                .map(|slow| u64::try_from(slow.as_nanos()).unwrap_or(u64::MAX)),
            slow_commit_logged_at: None,
            suppressed_slow_commits: 0,
        }
    }

    /// Records that this iteration appended `batches` batches up to offset `end`. `received` is the
    /// arrival time of the oldest one.
    pub fn on_appended(&mut self, now: Instant, end: Offset, batches: u64, received: Instant) {
        if self.tracked_appends.len() >= TRACKED_APPENDS_MAX
            && self.committed_count < self.tracked_appends.len()
            && self.flushed_count < self.tracked_appends.len()
            && let Some(last) = self.tracked_appends.back_mut()
        {
            last.end_offset = end;
            last.batch_count += batches;
            return;
        }
        self.tracked_appends.push_back(AppendTimestamps {
            end_offset: end,
            batch_count: batches,
            received_at: received,
            appended_at: now,
            write_group_times: None,
            committed_at: None,
        });
    }

    /// Records that a write group with the given timestamps has flushed the log up to `end`.
    pub fn on_flushed(&mut self, end: Offset, times: GroupTimes) {
        while let Some(mark) = self.tracked_appends.get_mut(self.flushed_count)
            && mark.end_offset <= end
        {
            self.flushed_count += 1;
            mark.write_group_times = Some(times);
            let stages = &self.stage_histograms;
            let count = mark.batch_count;
            let group = nanos_between(mark.appended_at, times.started);
            stages.group.record_many(group, count);
            stages
                .write
                .record_many(nanos_between(times.started, times.written), count);
            stages
                .flush
                .record_many(nanos_between(times.written, times.flushed), count);
        }
        self.drop_finished_appends();
    }

    /// Records the commit of all tracked appends below `high_watermark`.
    pub fn on_committed(&mut self, now: Instant, high_watermark: Offset) {
        while let Some(mark) = self.tracked_appends.get_mut(self.committed_count)
            && mark.end_offset <= high_watermark
        {
            self.committed_count += 1;
            mark.committed_at = Some(now);
            let latency = nanos_between(mark.appended_at, now);
            self.stage_histograms
                .commit
                .record_many(latency, mark.batch_count);
            self.stage_histograms
                .commit_window
                .record(now, latency, mark.batch_count);
            self.appends_awaiting_response.push(*mark);
        }
        self.drop_finished_appends();
    }

    /// Records the acknowledgement latency of entries that are both flushed and committed, and
    /// removes them.
    fn drop_finished_appends(&mut self) {
        while self.flushed_count > 0 && self.committed_count > 0 {
            let Some(mark) = self.tracked_appends.pop_front() else {
                return;
            };
            self.flushed_count -= 1;
            self.committed_count -= 1;
            if let (Some(times), Some(committed)) = (mark.write_group_times, mark.committed_at) {
                let waited = nanos_between(times.flushed, committed);
                self.stage_histograms
                    .acknowledge
                    .record_many(waited, mark.batch_count);
            }
        }
    }

    /// Records that this iteration's responses were handed to their connections. Returns a slow
    /// commit to log, at most once per second.
    pub fn on_answered(&mut self, now: Instant) -> Option<SlowCommit> {
        let mut slowest: Option<AppendTimestamps> = None;
        for mark in &self.appends_awaiting_response {
            let committed = mark.committed_at.unwrap_or(now);
            let total = nanos_between(mark.received_at, now);
            let stages = &self.stage_histograms;
            stages
                .answer
                .record_many(nanos_between(committed, now), mark.batch_count);
            stages.total.record_many(total, mark.batch_count);
            if self
                .slow_commit_threshold_ns
                .is_some_and(|slow| total > slow)
            {
                stages.slow.add(mark.batch_count);
                self.suppressed_slow_commits += mark.batch_count;
                slowest = slowest.or(Some(*mark));
            }
        }
        self.appends_awaiting_response.clear();
        self.report_slow_commit(now, slowest?)
    }

    fn report_slow_commit(&mut self, now: Instant, mark: AppendTimestamps) -> Option<SlowCommit> {
        let logged_at = self.slow_commit_logged_at;
        if logged_at.is_some_and(|at| now.ms_since(at) < SLOW_COMMIT_LOG_INTERVAL_MS) {
            return None;
        }
        self.slow_commit_logged_at = Some(now);
        let untold = std::mem::take(&mut self.suppressed_slow_commits) - 1;
        Some(mark.slow_commit_report(now, untold))
    }

    /// Discards the appends that await flush or commit. Called when leadership ends or the log is
    /// truncated.
    pub fn clear(&mut self) {
        self.tracked_appends.clear();
        self.flushed_count = 0;
        self.committed_count = 0;
    }
}

impl AppendTimestamps {
    /// Builds the report for a slow commit whose response is sent at `now`.
    fn slow_commit_report(&self, now: Instant, untold: u64) -> SlowCommit {
        let committed = self.committed_at.unwrap_or(now);
        // The times are missing if the followers were faster than the local disk.
        let times = self.write_group_times.unwrap_or(GroupTimes {
            started: self.appended_at,
            written: self.appended_at,
            flushed: self.appended_at,
        });
        let stages = [
            ("queue", nanos_between(self.received_at, self.appended_at)),
            ("group", nanos_between(self.appended_at, times.started)),
            ("write", nanos_between(times.started, times.written)),
            ("flush", nanos_between(times.written, times.flushed)),
            ("acknowledge", nanos_between(times.flushed, committed)),
            ("answer", nanos_between(committed, now)),
        ];
        let longest = stages.into_iter().max_by_key(|(_, ns)| *ns);
        let (stage, stage_ns) = longest.unwrap_or(("total", 0));
        SlowCommit {
            end: self.end_offset,
            total_ms: nanos_between(self.received_at, now) / 1_000_000,
            stage,
            stage_ms: stage_ns / 1_000_000,
            untold,
        }
    }
}

/// Returns the nanoseconds from `from` to `to`, or 0 if `to` is earlier.
pub(super) fn nanos_between(from: Instant, to: Instant) -> u64 {
    to.0.saturating_sub(from.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn us(us: u64) -> Instant {
        Instant(us * 1000)
    }

    fn times(started: u64, written: u64, flushed: u64) -> GroupTimes {
        GroupTimes {
            started: us(started),
            written: us(written),
            flushed: us(flushed),
        }
    }

    fn trace(slow_ms: u64) -> CommitTrace {
        let stages = Arc::new(CommitStages::default());
        CommitTrace::new(stages, Some(Duration::from_millis(slow_ms)))
    }

    fn sums(trace: &CommitTrace) -> [u64; 8] {
        let s = &trace.stage_histograms;
        let all = [
            &s.queue,
            &s.group,
            &s.write,
            &s.flush,
            &s.acknowledge,
            &s.answer,
            &s.total,
            &s.commit,
        ];
        all.map(|stage| stage.read().sum() / 1000)
    }

    #[test]
    fn commit_latency_is_split_into_stages() {
        let mut trace = trace(1000);
        trace.on_appended(us(10), Offset(5), 1, us(3));
        trace.on_flushed(Offset(5), times(12, 40, 90));
        trace.on_committed(us(130), Offset(5));
        assert_eq!(trace.on_answered(us(135)), None);
        assert_eq!(sums(&trace), [0, 2, 28, 50, 40, 5, 132, 120]);
        assert!(trace.tracked_appends.is_empty());
    }

    #[test]
    fn commit_before_the_leaders_flush_records_no_acknowledgement_wait() {
        let mut trace = trace(1000);
        trace.on_appended(us(0), Offset(1), 2, us(0));
        trace.on_committed(us(50), Offset(1));
        trace.on_answered(us(50));
        trace.on_flushed(Offset(1), times(0, 100, 400));
        assert_eq!(sums(&trace), [0, 0, 200, 600, 0, 0, 100, 100]);
        assert_eq!(trace.stage_histograms.acknowledge.read().count(), 2);
    }

    #[test]
    fn appends_from_an_ended_leadership_are_not_timed() {
        let mut trace = trace(1000);
        trace.on_appended(us(0), Offset(1), 1, us(0));
        trace.on_flushed(Offset(1), times(0, 1, 2));
        trace.clear();
        trace.on_committed(us(900), Offset(1));
        trace.on_appended(us(1000), Offset(2), 1, us(1000));
        trace.on_committed(us(1010), Offset(2));
        assert_eq!(trace.stage_histograms.commit.read().sum(), 10_000);
        assert_eq!(trace.stage_histograms.commit.read().count(), 1);
    }

    #[test]
    fn number_of_tracked_appends_is_bounded() {
        let mut trace = trace(1000);
        for end in 1..=5000 {
            trace.on_appended(us(1), Offset(end), 1, us(1));
        }
        assert_eq!(trace.tracked_appends.len(), TRACKED_APPENDS_MAX);
        trace.on_committed(us(2), Offset(5000));
        assert_eq!(trace.stage_histograms.commit.read().count(), 5000);
    }

    #[test]
    fn slow_commit_is_logged_with_its_longest_stage_once_per_second() {
        let mut trace = trace(10);
        let ms = |ms: u64| us(ms * 1000);
        trace.on_appended(ms(0), Offset(1), 1, ms(0));
        trace.on_flushed(Offset(1), times(1_000, 3_000, 42_000));
        trace.on_committed(ms(50), Offset(1));
        let slow = trace.on_answered(ms(50)).expect("it took 50 ms");
        assert_eq!(
            (slow.total_ms, slow.stage, slow.stage_ms),
            (50, "flush", 39)
        );
        trace.on_appended(ms(60), Offset(2), 3, ms(60));
        trace.on_committed(ms(90), Offset(2));
        assert_eq!(trace.on_answered(ms(90)), None);
        trace.on_appended(ms(2000), Offset(3), 1, ms(2000));
        trace.on_committed(ms(2030), Offset(3));
        let slow = trace.on_answered(ms(2030)).expect("a second later");
        assert_eq!((slow.stage, slow.untold), ("acknowledge", 3));
        assert_eq!(trace.stage_histograms.slow.get(), 5);
    }
}
