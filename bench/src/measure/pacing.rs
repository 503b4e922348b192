//! Decides when each commit of a plan starts, and whether it counts.
//!
//! In a closed loop, a client starts its next commit when the previous one completes. In an open
//! loop, commits are due at a fixed rate, and latency counts from that time even if no client was
//! idle then. This avoids coordinated omission: a server that stalls is also charged for the
//! commits that could not be sent during the stall. A rate far above the server's capacity then
//! leaves a backlog that takes many times the plan's duration, so a plan can limit that time.
//!
//! Every client asks a [`Schedule`], either from its own event loop, through [`run`], or through
//! `tasks`. `bench/peers/Generator.java` repeats the rules for clients in Java.

use super::plan::CommitBudget;
use super::{Latencies, Outcome, Plan};
use rustix::thread::set_current_timer_slack;
use std::num::NonZeroU64;
use std::ops::Range;
use std::time::{Duration, Instant};

pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(70);
/// The shortest sleep. At high rates, one wake-up per commit would take CPU time from the servers.
const SLEEP_MIN: Duration = Duration::from_micros(50);

/// The start times of the commits of one run.
#[derive(Clone)]
pub(crate) struct Schedule {
    measured_window: Range<Instant>,
    /// The time at which the next commit of an open loop is due, or `None` for a closed loop.
    next_due_at: Option<Instant>,
    interval: Duration,
    /// The time after which an open loop leaves its overdue commits unsent, if it has such a limit.
    gives_up_at: Option<Instant>,
    budget: CommitBudget,
}

impl Schedule {
    /// Starts the warm-up of `plan` now.
    pub(crate) fn start(plan: &Plan) -> Self {
        let now = Instant::now();
        let start = now + plan.warm_up;
        Self {
            measured_window: start..start + plan.duration,
            next_due_at: plan.rate.map(|_| now),
            interval: plan.commit_interval(),
            gives_up_at: plan
                .catch_up_time_max
                .map(|limit| start + plan.duration + limit),
            budget: plan.budget.clone(),
        }
    }

    /// Takes a commit for an idle client, if one is due. Returns the start of its latency.
    pub(crate) fn take_due_commit(&mut self, now: Instant) -> Option<Instant> {
        if self.has_ended(now) {
            return None;
        }
        // The backlog of the warm-up could otherwise use up the whole time of the measurement.
        if self.gives_up_at.is_some() && now >= self.measured_window.start {
            self.next_due_at = self
                .next_due_at
                .map(|due| due.max(self.measured_window.start));
        }
        match self.next_due_at {
            None => self.budget.try_take().then_some(now),
            Some(due) if due <= now => self.next_due_at.replace(due + self.interval),
            Some(_) => None,
        }
    }

    /// Returns how long an idle client should sleep, or `None` if no later commit is scheduled.
    pub(crate) fn sleep_time(&self) -> Option<Duration> {
        let due = self.next_due_at.filter(|due| !self.has_ended(*due))?;
        Some(SLEEP_MIN.max(due.saturating_duration_since(Instant::now())))
    }

    /// Returns whether no further commit will start.
    pub(crate) fn has_ended(&self, now: Instant) -> bool {
        self.next_due_at.unwrap_or(now) >= self.measured_window.end
            || self.gives_up_at.is_some_and(|limit| now >= limit)
            || self.budget.is_exhausted()
    }

    /// Returns whether a commit that started at `start` counts, and is not part of the warm-up.
    pub(crate) fn is_measured(&self, start: Instant) -> bool {
        self.measured_window.contains(&start)
    }
}

/// A client that can send and receive separately.
pub(crate) trait Transport {
    /// Queues a commit for `client`, which has none in flight.
    fn send(&mut self, client: usize) -> Outcome<()>;

    /// Sends the queued commits, waits up to `timeout`, and adds each acknowledged client to
    /// `done`.
    fn receive(&mut self, timeout: Duration, done: &mut Vec<usize>) -> Outcome<()>;
}

/// The clients of one run, each of which is idle or has one commit in flight.
pub(crate) struct PacedClients {
    schedule: Schedule,
    idle_clients: Vec<usize>,
    /// The start of each client's latest commit.
    start_times: Vec<Instant>,
    last_commit_at: Instant,
    /// The latencies of the commits that were due after the warm-up.
    pub(crate) latencies: Latencies,
}

impl PacedClients {
    /// Starts the warm-up of `plan` now, and makes the sleeps of this thread precise.
    pub(crate) fn start(plan: &Plan) -> Outcome<Self> {
        set_current_timer_slack(NonZeroU64::new(1))?;
        let now = Instant::now();
        Ok(Self {
            idle_clients: Vec::from_iter(0..plan.clients),
            start_times: vec![now; plan.clients],
            last_commit_at: now,
            latencies: Latencies::default(),
            schedule: Schedule::start(plan),
        })
    }

    /// Returns a client that must start a commit now.
    pub(crate) fn take_due_client(&mut self, now: Instant) -> Option<usize> {
        let client = *self.idle_clients.last()?;
        self.start_times[client] = self.schedule.take_due_commit(now)?;
        self.idle_clients.pop()
    }

    /// Returns whether the schedule has ended and all commits are complete.
    pub(crate) fn is_finished(&self, now: Instant) -> bool {
        self.schedule.has_ended(now) && self.idle_clients.len() == self.start_times.len()
    }

    /// Returns how long the caller may wait for a commit.
    pub(crate) fn timeout(&self) -> Duration {
        let sleep_time = self.schedule.sleep_time();
        sleep_time
            .filter(|_| !self.idle_clients.is_empty())
            .unwrap_or(STALL_TIMEOUT)
    }

    /// Completes the commits of the clients in `done`, and empties it. Fails if no commit has
    /// completed for too long.
    pub(crate) fn on_wait_ended(&mut self, done: &mut Vec<usize>) -> Outcome<()> {
        let now = Instant::now();
        for start in done.iter().map(|client| self.start_times[*client]) {
            self.last_commit_at = now;
            if self.schedule.is_measured(start) {
                self.latencies.record(now - start);
            }
        }
        self.idle_clients.append(done);
        if now - self.last_commit_at >= STALL_TIMEOUT {
            return Err(format!("no response for {STALL_TIMEOUT:?}").into());
        }
        Ok(())
    }
}

/// Runs `plan`, and returns the latencies of the commits that were due after the warm-up.
pub(crate) fn run(transport: &mut impl Transport, plan: &Plan) -> Outcome<Latencies> {
    let mut clients = PacedClients::start(plan)?;
    let mut done = Vec::new();
    loop {
        let now = Instant::now();
        while let Some(client) = clients.take_due_client(now) {
            transport.send(client)?;
        }
        if clients.is_finished(now) {
            return Ok(clients.latencies);
        }
        transport.receive(clients.timeout(), &mut done)?;
        clients.on_wait_ended(&mut done)?;
    }
}

/// Runs a closed loop with one blocking `commit` at a time, which gets its number and start time.
pub(crate) fn run_blocking(
    plan: &Plan,
    mut commit: impl FnMut(u64, Instant) -> std::io::Result<()>,
) -> Outcome<Latencies> {
    let mut latencies = Latencies::default();
    let mut schedule = Schedule::start(plan);
    let mut now = Instant::now();
    let mut number = 0;
    while let Some(start) = schedule.take_due_commit(now) {
        number += 1;
        commit(number, start)?;
        now = Instant::now();
        if schedule.is_measured(start) {
            latencies.record(now - start);
        }
    }
    Ok(latencies)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that stalls for 200 ms on its first commit, and answers all others at once.
    #[derive(Default)]
    struct StallingServer {
        queued: Vec<usize>,
        has_stalled: bool,
    }

    impl Transport for StallingServer {
        fn send(&mut self, client: usize) -> Outcome<()> {
            self.queued.push(client);
            Ok(())
        }

        fn receive(&mut self, _: Duration, done: &mut Vec<usize>) -> Outcome<()> {
            if !std::mem::replace(&mut self.has_stalled, true) {
                std::thread::sleep(Duration::from_millis(200));
            }
            done.append(&mut self.queued);
            Ok(())
        }
    }

    #[test]
    fn a_stall_counts_for_every_commit_that_was_due_meanwhile() {
        let plan = Plan {
            rate: Some(1000.0),
            ..Plan::one_client(0.2).without_warm_up()
        };
        let latencies = run(&mut StallingServer::default(), &plan).unwrap();
        assert_eq!(latencies.count(), 200);
        assert!(latencies.quantile_us(0.5) >= 99_000.0);
    }

    #[test]
    fn an_overloaded_open_loop_measures_after_its_warm_up_and_ends_at_its_limit() {
        let second = Duration::from_secs(1);
        let plan = Plan {
            warm_up: 2 * second,
            catch_up_time_max: Some(second),
            ..Plan::open_loop(100_000.0, 2.0)
        };
        let mut schedule = Schedule::start(&plan);
        let mut now = schedule.measured_window.start - plan.warm_up;
        let mut latencies = Latencies::default();
        // The server takes 1 ms for each commit.
        while let Some(start) = schedule.take_due_commit(now) {
            now += Duration::from_millis(1);
            if schedule.is_measured(start) {
                latencies.record(now - start);
            }
        }
        assert_eq!(now, schedule.measured_window.end + second);
        assert_eq!(latencies.count(), 3000);
        assert_eq!(plan.unsent_commits(&latencies), 197_000);
        assert_eq!(plan.actual_seconds(&latencies), 3.0);
    }
}
