//! The raw timings of a run, and the statistics computed from them.
//!
//! All times are relative to the start of the run.

use super::check::{KeyChange, ReceivedEvents};
use super::figures::RunResult;
use super::model::Kind;
use crate::measure::Latencies;
use std::time::Duration;

/// The warm-up period. Calls scheduled within it are excluded from the latency statistics.
pub(super) const WARM_UP: Duration = Duration::from_secs(1);

/// The interval from a call's scheduled start to its response or watch event.
#[derive(Clone, Copy)]
pub(super) struct CallTiming {
    pub(super) due_at: Duration,
    pub(super) done_at: Duration,
}

impl CallTiming {
    pub(super) fn latency(self) -> Duration {
        self.done_at.saturating_sub(self.due_at)
    }
}

pub(super) struct Watch {
    pub(super) server: usize,
    pub(super) kind: Kind,
    pub(super) events: ReceivedEvents,
}

#[derive(Default)]
pub(super) struct RunHistory {
    /// The timings of all writes, in order of completion.
    pub(super) writes: Vec<CallTiming>,
    pub(super) reads: Vec<CallTiming>,
    /// The delays between the scheduled and the actual start of each call.
    pub(super) start_delays: Vec<CallTiming>,
    /// The acknowledged writes of each kind, with their planned times.
    pub(super) acked_writes: [Vec<(KeyChange, Duration)>; 4],
    pub(super) watches: Vec<Watch>,
    /// The delays from each write to its watch events, computed by [`Self::check_watches`].
    pub(super) watch_delays: Vec<CallTiming>,
    pub(super) written_bytes: u64,
    pub(super) abandoned_calls: u64,
    pub(super) resumed_watches: u64,
    pub(super) phases: Vec<(Duration, &'static str)>,
    pub(super) killed_at: Option<Duration>,
    /// Timestamped samples of the largest member's resident and anonymous memory, in MiB.
    pub(super) memory_samples: Vec<(Duration, [f64; 2])>,
}

/// Returns the p50, p99 and maximum duration of `spans`, in milliseconds.
pub(super) fn p50_p99_max<'a>(spans: impl IntoIterator<Item = &'a CallTiming>) -> [Option<f64>; 3] {
    let mut latencies = Latencies::default();
    let mut max = Duration::ZERO;
    for span in spans {
        latencies.record(span.latency());
        max = max.max(span.latency());
    }
    let [p50, p99] = [0.5, 0.99].map(|fraction| latencies.quantile_us(fraction));
    let max = max.as_micros() as f64;
    [p50, p99, max].map(|us| (latencies.count() > 0).then_some(us.min(max).round() / 1e3))
}

/// Returns the longest interval in which a write was pending and none was acknowledged, in
/// milliseconds.
///
/// Time after `end`, when the load stopped, is ignored because a single slow write would then look
/// like a pause.
fn longest_pause(writes: &[CallTiming], end: Duration) -> Option<f64> {
    let mut due = Duration::MAX;
    let mut longest = None;
    for pair in writes.windows(2).rev() {
        due = due.min(pair[1].due_at);
        if pair[1].done_at >= WARM_UP {
            let from = due.max(pair[0].done_at);
            let to = pair[1].done_at.min(end);
            longest = longest.max(Some(to.saturating_sub(from)));
        }
    }
    longest.map(|pause| pause.as_micros() as f64 / 1e3)
}

impl RunHistory {
    /// Returns the highest acknowledged revision for each object kind.
    pub(super) fn acked_revisions(&self) -> [i64; 4] {
        self.acked_writes.each_ref().map(|changes| {
            let revisions = changes.iter().map(|(change, _)| change.revision);
            revisions.max().unwrap_or(0)
        })
    }

    /// Checks that each watch delivered all acknowledged writes up to its last revision, and
    /// records the delivery delays.
    pub(super) fn check_watches(&mut self) -> Result<(), String> {
        for watch in &self.watches {
            let named = |fault| format!("{} {fault}", watch.name());
            watch.events.check_order().map_err(named)?;
            for &(write, due_at) in &self.acked_writes[watch.kind as usize] {
                if write.revision <= watch.events.last_revision() {
                    let done_at = watch.events.arrival_time(write).map_err(named)?;
                    self.watch_delays.push(CallTiming { due_at, done_at });
                }
            }
        }
        Ok(())
    }

    /// Computes the run's statistics into `figures`. `end` is the time at which the load stopped.
    pub(super) fn compute_results(&self, figures: &mut RunResult, end: Duration) {
        let kill = self.killed_at.unwrap_or(Duration::MAX);
        let is_warm = |span: &&CallTiming| span.due_at >= WARM_UP;
        let calm = |spans: &[CallTiming]| {
            p50_p99_max(spans.iter().filter(is_warm).filter(|s| s.done_at < kill))
        };
        let peak = |column: usize| {
            let sizes = self
                .memory_samples
                .iter()
                .map(|(_, sizes)| sizes[column].round());
            sizes.reduce(f64::max)
        };
        [
            figures.write_p50_ms,
            figures.write_p99_ms,
            figures.write_max_ms,
        ] = calm(&self.writes);
        [
            figures.watch_p50_ms,
            figures.watch_p99_ms,
            figures.watch_max_ms,
        ] = calm(&self.watch_delays);
        figures.read_p99_ms = calm(&self.reads)[1];
        // A generator that is far behind may never reach the calls after the warm-up.
        figures.late_p99_ms = p50_p99_max(
            self.start_delays
                .iter()
                .filter(|span| span.done_at >= WARM_UP),
        )[1];
        figures.pause_ms = longest_pause(&self.writes, end.min(kill));
        if self.killed_at.is_some() {
            let all = |spans: &[CallTiming]| p50_p99_max(spans.iter().filter(is_warm));
            [_, figures.write_p99_all_ms, figures.write_max_all_ms] = all(&self.writes);
            [_, figures.watch_p99_all_ms, figures.watch_max_all_ms] = all(&self.watch_delays);
            figures.pause_all_ms = longest_pause(&self.writes, end);
        }
        if end > WARM_UP {
            let in_time = self
                .writes
                .iter()
                .filter(|one| (WARM_UP..end).contains(&one.done_at));
            let rate = in_time.count() as f64 / (end - WARM_UP).as_secs_f64();
            figures.writes_per_s = Some(rate.round());
        }
        figures.writes = self.acked_writes.iter().map(Vec::len).sum::<usize>() as u64;
        figures.events = self.watch_delays.len() as u64;
        figures.abandoned = self.abandoned_calls;
        figures.resumed_watches = self.resumed_watches;
        (figures.memory_mib, figures.anonymous_mib) = (peak(0), peak(1));
    }
}

impl Watch {
    pub(super) fn name(&self) -> String {
        let kind = self.kind.name();
        let server = self.server + 1;
        format!("the watch of API server {server} on {kind}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_without_a_scheduled_write_does_not_count_as_a_pause() {
        let writes = [(1000, 1001), (5000, 5002), (5020, 5300), (5010, 5301)];
        let writes = writes.map(|(planned, done)| CallTiming {
            due_at: Duration::from_millis(planned),
            done_at: Duration::from_millis(done),
        });
        assert_eq!(longest_pause(&writes, Duration::MAX), Some(290.0));
        assert_eq!(
            longest_pause(&writes, Duration::from_millis(5100)),
            Some(90.0)
        );
    }
}
