//! Runs a closed or an open loop through any client that can send and receive separately.
//!
//! In an open loop, latency counts from the time at which a commit was due, even if it had to wait
//! for an idle client. `commit/load.rs` and `bench/peers/Generator.java` follow the same rules.

use super::{Latencies, Outcome, Plan};
use rustix::thread::set_current_timer_slack;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(70);
/// The shortest sleep. At high rates, one wake-up per commit would take CPU time from the servers.
const TICK: Duration = Duration::from_micros(50);

pub(crate) trait Transport {
    /// Queues a commit for `client`, which has none in flight.
    fn send(&mut self, client: usize) -> Outcome<()>;

    /// Sends the queued commits, waits up to `timeout`, and adds each acknowledged client to
    /// `done`.
    fn receive(&mut self, timeout: Duration, done: &mut Vec<usize>) -> Outcome<()>;
}

/// Runs `plan`, and returns the latencies of the commits that were due after the warm-up.
pub(crate) fn run(transport: &mut impl Transport, plan: &Plan) -> Outcome<Latencies> {
    set_current_timer_slack(NonZeroU64::new(1))?;
    let mut latencies = Latencies::new();
    let mut idle = Vec::from_iter(0..plan.clients);
    let interval = plan.interval();
    let mut due = Instant::now();
    let mut last_commit = due;
    let mut started = vec![due; plan.clients];
    let measured = due + plan.warm_up..due + plan.warm_up + plan.duration;
    loop {
        let now = Instant::now();
        if plan.rate.is_none() {
            due = now;
        }
        while due <= now
            && due < measured.end
            && let Some(client) = idle.pop()
        {
            started[client] = due;
            due += interval;
            transport.send(client)?;
        }
        if due >= measured.end && idle.len() == plan.clients {
            return Ok(latencies);
        }
        let timeout = match idle.is_empty() || due >= measured.end {
            true => TIMEOUT,
            false => TICK.max(due.saturating_duration_since(Instant::now())),
        };
        let idle_before = idle.len();
        transport.receive(timeout, &mut idle)?;
        let now = Instant::now();
        for client in &idle[idle_before..] {
            last_commit = now;
            if measured.contains(&started[*client]) {
                latencies.record(now - started[*client]);
            }
        }
        if now - last_commit >= TIMEOUT {
            return Err(format!("no response for {TIMEOUT:?}").into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that stalls for 200 ms on its first commit, and answers all others at once.
    #[derive(Default)]
    struct Stalling {
        queued: Vec<usize>,
        has_stalled: bool,
    }

    impl Transport for Stalling {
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
        let latencies = run(&mut Stalling::default(), &plan).unwrap();
        assert_eq!(latencies.count(), 200);
        assert!(latencies.quantile_us(0.5) >= 99_000.0);
    }
}
