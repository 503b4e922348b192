//! The raw timings of a run, and the statistics computed from them.
//!
//! All times are relative to the start of the run.

use super::check::{Change, ReceivedEvents};
use super::figures::Figures;
use super::model::Kind;
use crate::measure::Latencies;
use std::time::Duration;

/// The warm-up period. Calls scheduled within it are excluded from the latency statistics.
pub(super) const WARM_UP: Duration = Duration::from_secs(1);

/// The interval from a call's scheduled start to its response or watch event.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub(super) planned: Duration,
    pub(super) done: Duration,
}

impl Span {
    pub(super) fn length(self) -> Duration {
        self.done.saturating_sub(self.planned)
    }
}

pub(super) struct Watch {
    pub(super) server: usize,
    pub(super) kind: Kind,
    pub(super) seen: ReceivedEvents,
}

#[derive(Default)]
pub(super) struct Record {
    /// The timings of all writes, in order of completion.
    pub(super) writes: Vec<Span>,
    pub(super) reads: Vec<Span>,
    /// The delays between the scheduled and the actual start of each call.
    pub(super) starts: Vec<Span>,
    /// The acknowledged writes of each kind, with their planned times.
    pub(super) changes: [Vec<(Change, Duration)>; 4],
    pub(super) watches: Vec<Watch>,
    /// The delays from each write to its watch events, computed by [`Self::check_watches`].
    pub(super) deliveries: Vec<Span>,
    pub(super) written_bytes: u64,
    pub(super) abandoned: u64,
    pub(super) resumed_watches: u64,
    pub(super) phases: Vec<(Duration, &'static str)>,
    pub(super) killed_at: Option<Duration>,
    /// Timestamped samples of the largest member's resident and anonymous memory, in MiB.
    pub(super) memory: Vec<(Duration, [f64; 2])>,
}

/// Returns the p50, p99 and maximum duration of `spans`, in milliseconds.
pub(super) fn spread<'a>(spans: impl IntoIterator<Item = &'a Span>) -> [Option<f64>; 3] {
    let mut latencies = Latencies::default();
    let mut max = Duration::ZERO;
    for span in spans {
        latencies.record(span.length());
        max = max.max(span.length());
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
fn longest_pause(writes: &[Span], end: Duration) -> Option<f64> {
    let mut due = Duration::MAX;
    let mut longest = None;
    for pair in writes.windows(2).rev() {
        due = due.min(pair[1].planned);
        if pair[1].done >= WARM_UP {
            let from = due.max(pair[0].done);
            let to = pair[1].done.min(end);
            longest = longest.max(Some(to.saturating_sub(from)));
        }
    }
    longest.map(|pause| pause.as_micros() as f64 / 1e3)
}

impl Record {
    /// Returns the highest acknowledged revision for each object kind.
    pub(super) fn acknowledged(&self) -> [i64; 4] {
        self.changes.each_ref().map(|changes| {
            let revisions = changes.iter().map(|(change, _)| change.revision);
            revisions.max().unwrap_or(0)
        })
    }

    /// Checks that each watch delivered all acknowledged writes up to its last revision, and
    /// records the delivery delays.
    pub(super) fn check_watches(&mut self) -> Result<(), String> {
        for watch in &self.watches {
            let named = |fault| format!("{} {fault}", watch.name());
            watch.seen.check_order().map_err(named)?;
            for &(write, planned) in &self.changes[watch.kind as usize] {
                if write.revision <= watch.seen.last_revision() {
                    let done = watch.seen.arrival(write).map_err(named)?;
                    self.deliveries.push(Span { planned, done });
                }
            }
        }
        Ok(())
    }

    /// Computes the run's statistics into `figures`. `end` is the time at which the load stopped.
    pub(super) fn fill(&self, figures: &mut Figures, end: Duration) {
        let kill = self.killed_at.unwrap_or(Duration::MAX);
        let is_warm = |span: &&Span| span.planned >= WARM_UP;
        let calm = |spans: &[Span]| spread(spans.iter().filter(is_warm).filter(|s| s.done < kill));
        let peak = |column: usize| {
            let sizes = self.memory.iter().map(|(_, sizes)| sizes[column].round());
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
        ] = calm(&self.deliveries);
        figures.read_p99_ms = calm(&self.reads)[1];
        // A generator that is far behind may never reach the calls after the warm-up.
        figures.late_p99_ms = spread(self.starts.iter().filter(|span| span.done >= WARM_UP))[1];
        figures.pause_ms = longest_pause(&self.writes, end.min(kill));
        if self.killed_at.is_some() {
            let all = |spans: &[Span]| spread(spans.iter().filter(is_warm));
            [_, figures.write_p99_all_ms, figures.write_max_all_ms] = all(&self.writes);
            [_, figures.watch_p99_all_ms, figures.watch_max_all_ms] = all(&self.deliveries);
            figures.pause_all_ms = longest_pause(&self.writes, end);
        }
        if end > WARM_UP {
            let in_time = self
                .writes
                .iter()
                .filter(|one| (WARM_UP..end).contains(&one.done));
            let rate = in_time.count() as f64 / (end - WARM_UP).as_secs_f64();
            figures.writes_per_s = Some(rate.round());
        }
        figures.writes = self.changes.iter().map(Vec::len).sum::<usize>() as u64;
        figures.events = self.deliveries.len() as u64;
        figures.abandoned = self.abandoned;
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
        let writes = writes.map(|(planned, done)| Span {
            planned: Duration::from_millis(planned),
            done: Duration::from_millis(done),
        });
        assert_eq!(longest_pause(&writes, Duration::MAX), Some(290.0));
        assert_eq!(
            longest_pause(&writes, Duration::from_millis(5100)),
            Some(90.0)
        );
    }
}
