//! Runs a range of seeds in parallel and reports progress.

use quorate_sim::internal::{Outcome, S, Scenario, Stats, run};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// A range of seeds to run.
pub struct SeedBatch {
    /// The first seed.
    pub first_seed: u64,
    /// The number of seeds.
    pub seed_count: u64,
    /// The number of worker threads.
    pub jobs: usize,
    /// Whether to continue with the remaining seeds after a failure.
    pub keep_going: bool,
}

/// The interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

impl SeedBatch {
    /// Runs the scenario that `made` builds for each seed, and passes progress lines to `report`.
    /// Returns the summed counters and the failed runs, sorted by seed.
    #[allow(clippy::disallowed_methods)] // throughput is measured in real time
    pub fn run(
        &self,
        made: impl Fn(u64) -> Scenario + Sync,
        mut report: impl FnMut(String),
    ) -> (Stats, Vec<Outcome>) {
        let next = AtomicU64::new(0);
        let (outcomes, received) = mpsc::channel();
        let mut totals = Stats::default();
        let mut failures = Vec::new();
        let began = Instant::now();
        let mut reported_at = Instant::now();
        thread::scope(|scope| {
            for _ in 0..self.jobs {
                let outcomes = outcomes.clone();
                scope.spawn(|| self.run_worker(&next, &made, outcomes));
            }
            drop(outcomes);
            for outcome in received {
                totals += outcome.stats;
                if let Some(violation) = &outcome.violation {
                    report(format!("seed {} failed: {violation}", outcome.seed));
                    if !self.keep_going {
                        next.store(self.seed_count, Ordering::Relaxed);
                    }
                    failures.push(outcome);
                }
                if reported_at.elapsed() >= PROGRESS_INTERVAL {
                    reported_at = Instant::now();
                    report(self.format_progress_line(&totals, failures.len(), began.elapsed()));
                }
            }
        });
        report(self.format_progress_line(&totals, failures.len(), began.elapsed()));
        failures.sort_by_key(|outcome| outcome.seed);
        (totals, failures)
    }

    fn run_worker(
        &self,
        next: &AtomicU64,
        made: &impl Fn(u64) -> Scenario,
        outcomes: mpsc::Sender<Outcome>,
    ) {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            if index >= self.seed_count {
                return;
            }
            let outcome = run(made(self.first_seed + index), false);
            if outcomes.send(outcome).is_err() {
                return;
            }
        }
    }

    fn format_progress_line(&self, totals: &Stats, failed: usize, elapsed: Duration) -> String {
        let per_s = |count: u64| count as f64 / elapsed.as_secs_f64().max(0.001);
        format!(
            "{} of {} seeds in {:.0} s, {failed} failed; a second: {:.0} simulated s, {:.0} events",
            totals.seeds,
            self.seed_count,
            elapsed.as_secs_f64(),
            per_s(totals.simulated / S),
            per_s(totals.events),
        )
    }
}
