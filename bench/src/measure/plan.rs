//! Describes the load of one run, independently of the client that sends it.

use super::Latencies;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

/// The default limit on connections. Additional clients share them.
pub(crate) const CONNECTIONS_MAX: usize = 16;
/// The most commits in flight in an open loop. Later commits wait, and that wait counts.
pub(crate) const OPEN_LOOP_CLIENTS: usize = 4096;

/// The workload and duration of one benchmark run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The key of every appended record, which a compacted log requires. Calls by key use it as the
    /// prefix of their keys.
    pub(crate) key: Option<&'static [u8]>,
    /// The limit at which a run of the `commit` benchmark ends early.
    pub(crate) budget: CommitBudget,
    /// The maximum number of commits in flight.
    pub(crate) clients: usize,
    /// The maximum number of connections to a Quorate leader.
    pub(crate) connections: usize,
    /// The commits to start per second (open loop). With `None`, each client starts its next commit
    /// when the previous one completes (closed loop).
    pub(crate) rate: Option<f64>,
    /// How long after its duration an open loop may go on starting the commits that are overdue.
    /// With `None`, it starts them all, however long that takes.
    pub(crate) catch_up_time_max: Option<Duration>,
    pub(crate) record_size: usize,
    pub(crate) warm_up: Duration,
    pub(crate) duration: Duration,
    pub(crate) spin_time: Duration,
}

impl Plan {
    /// Returns the time between two commits of an open loop, or zero for a closed loop.
    pub(crate) fn commit_interval(&self) -> Duration {
        self.rate
            .map_or(Duration::ZERO, |rate| Duration::from_secs_f64(1.0 / rate))
    }

    /// Returns the time that the commits of one run took. An open loop that falls behind takes
    /// longer than planned, by as much as its latency grows.
    pub(crate) fn actual_seconds(&self, run: &Latencies) -> f64 {
        let overrun = match (self.rate, self.catch_up_time_max) {
            (None, _) => Duration::ZERO,
            (Some(_), Some(limit)) if self.unsent_commits(run) > 0 => limit,
            (Some(_), _) => run.last_minus_first(),
        };
        (self.duration + overrun).as_secs_f64()
    }

    /// Returns how many commits of an open loop were due during its duration, but never started.
    pub(crate) fn unsent_commits(&self, run: &Latencies) -> u64 {
        let due = self.duration.div_duration_f64(self.commit_interval()) as u64;
        self.rate.map_or(0, |_| due.saturating_sub(run.count()))
    }

    pub(crate) fn has_one_client(&self) -> bool {
        self.clients == 1
    }

    pub(crate) fn one_client(seconds: f64) -> Self {
        Self::closed_loop(1, seconds)
    }

    /// Returns an open loop that starts `rate` commits per second.
    pub(crate) fn open_loop(rate: f64, seconds: f64) -> Self {
        Self {
            rate: Some(rate),
            ..Self::closed_loop(OPEN_LOOP_CLIENTS, seconds)
        }
    }

    /// Returns a closed loop with `clients` commits of 256 bytes in flight, and a short warm-up.
    pub(crate) fn closed_loop(clients: usize, seconds: f64) -> Self {
        Self {
            key: None,
            budget: Default::default(),
            clients,
            connections: CONNECTIONS_MAX,
            rate: None,
            catch_up_time_max: None,
            record_size: 256,
            warm_up: Duration::from_millis(300),
            duration: Duration::from_secs_f64(seconds),
            spin_time: Duration::ZERO,
        }
    }

    pub(crate) fn without_warm_up(mut self) -> Self {
        self.warm_up = Duration::ZERO;
        self
    }
}

/// The number of commits that closed loops may still begin. Clones share that number, and the
/// default is unlimited.
#[derive(Clone, Debug, Default)]
pub(crate) struct CommitBudget(Option<Arc<AtomicI64>>);

impl CommitBudget {
    pub(crate) fn new(commits: i64) -> Self {
        Self(Some(Arc::new(commits.into())))
    }

    pub(crate) fn lower_to(&self, commits: i64) {
        if let Some(left) = &self.0 {
            left.fetch_min(commits, Ordering::Relaxed);
        }
    }

    /// Ends all loads that share this budget, including open loops.
    pub(crate) fn exhaust(&self) {
        self.lower_to(-1);
    }

    /// Takes one commit from the budget, and returns false if none was left.
    pub(crate) fn try_take(&self) -> bool {
        let left = self.0.as_ref();
        left.is_none_or(|left| left.fetch_sub(1, Ordering::Relaxed) > 0)
    }

    /// Returns whether the budget has ended a load early.
    pub(crate) fn is_exhausted(&self) -> bool {
        let left = self.0.as_ref();
        left.is_some_and(|left| left.load(Ordering::Relaxed) < 0)
    }
}
