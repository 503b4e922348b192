//! A leader that receives SIGTERM transfers leadership. Its successor commits within 100 ms, and
//! producers see no error.
//!
//! The measurement starts just before the signal, and ends when a client receives an
//! acknowledgement (acks=all) from another voter. One probe per follower resends a Produce 1 ms
//! after each rejection. The time therefore includes the election, the LeaderChange record, and the
//! round trip and commit of one client record.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Background, FailureDetection, Load, PROBE_VALUE, RawClient, TestResult, WAIT_TIMEOUT, batch,
    pause, read_all, stop_and_compare, voters,
};
use quorate_testbed::Voters;
use rustix::process::Signal;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The number of leadership transfers per test. Only the median is checked, to filter out noise.
const ROUNDS: usize = 7;
/// The maximum median time without a leader, which is checked only with `LATENCY=1`.
const LIMIT: Duration = Duration::from_millis(100);

/// Kafka's NOT_LEADER_OR_FOLLOWER error code.
const NOT_LEADER: i16 = 6;

#[test]
fn three_voters_commit_without_an_error_after_the_leader_is_asked_to_stop() -> TestResult {
    hand_over_again_and_again(3)
}

#[test]
fn five_voters_commit_without_an_error_after_the_leader_is_asked_to_stop() -> TestResult {
    hand_over_again_and_again(5)
}

fn hand_over_again_and_again(count: u16) -> TestResult {
    let mut voters = voters(count)
        .failure_detection(FailureDetection::Fixed)
        .alone()
        .start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 2);
    load.wait_for_acks(100);
    let times = (0..ROUNDS).map(|_| hand_over(&mut voters, &load));
    let mut times = times.collect::<TestResult<Vec<Duration>>>()?;

    let report = load.finish();
    // This also checks that no delivery failed.
    report.assert_all_kept(&read_all(&bootstrap));
    stop_and_compare(&mut voters)?;

    times.sort();
    println!("{count} voters, from SIGTERM to a commit by the new leader: {times:?}");
    let median = times[ROUNDS / 2];
    if crate::common::checks_latency() {
        assert!(median < LIMIT, "median {median:?} of {times:?}");
    }
    Ok(())
}

/// Stops and restarts the leader. Returns the time from the signal to the successor's first commit.
fn hand_over(voters: &mut Voters, load: &Load) -> TestResult<Duration> {
    let old = voters.leader()?;
    let probes = Probes::start(voters, old.leader_id)?;
    // `stop` would include its barrier in the measured time.
    voters.wait_for_queued_writes(old.leader_id);
    let start = Instant::now();
    voters.signal(old.leader_id, Signal::TERM)?;
    assert!(voters.wait_for_end(old.leader_id)?.success());
    let committed = probes.first_commit();
    load.wait_for_acks(50);
    voters.restart(old.leader_id)?;
    Ok(committed.duration_since(start))
}

/// One thread per follower, each of which tries to commit a record at that follower.
struct Probes {
    commits: mpsc::Receiver<Instant>,
    _threads: Vec<Background<()>>,
}

impl Probes {
    /// Starts the probes, after each follower has rejected one Produce.
    fn start(voters: &Voters, leader: i32) -> TestResult<Self> {
        let (commit_out, commits) = mpsc::channel();
        let mut threads = Vec::new();
        for id in voters.others(leader) {
            let mut client = RawClient::connect(&voters.address(id))?;
            let refused = client.produce(&batch(PROBE_VALUE))?;
            assert_eq!(refused.error, NOT_LEADER, "voter {leader} led just now");
            let commit_out = commit_out.clone();
            threads.push(Background::start(move |stop| {
                try_to_commit(client, &commit_out, stop);
            }));
        }
        Ok(Self {
            commits,
            _threads: threads,
        })
    }

    /// Returns the time at which the first probe received an acknowledgement.
    fn first_commit(self) -> Instant {
        let first = self.commits.recv_timeout(WAIT_TIMEOUT);
        first.expect("a commit by another voter")
    }
}

fn try_to_commit(mut client: RawClient, commits: &mpsc::Sender<Instant>, stop: &AtomicBool) {
    let record = batch(PROBE_VALUE);
    while !stop.load(Ordering::Acquire) {
        match client.produce(&record) {
            Ok(produced) if produced.error == 0 => {
                // The receiver is gone if another probe committed first.
                let _ = commits.send(Instant::now());
                return;
            }
            // This paces the probe, so that the election gets enough CPU time.
            Ok(_) => pause(Duration::from_millis(1)),
            // The test fails only if no probe commits.
            Err(error) => return eprintln!("a probe lost its connection: {error}"),
        }
    }
}
