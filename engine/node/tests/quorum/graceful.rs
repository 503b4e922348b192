//! A leader that is asked to stop hands over: others commit within 100 ms, and clients only notice
//! that somebody else answers.
//!
//! What is measured: from just before SIGTERM is sent to the moment when a client holds the
//! response to a Produce (acks=all) that another voter led to its commit. One connection to each of
//! the other voters sends it over and over, each time 1 ms after it was refused. So election,
//! LeaderChange record, a record of the client and its way there and back are all in the time.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common;

use common::{
    Background, Deadline, Load, PROBE_VALUE, RawClient, TestResult, batch, pause, read_all, s,
    stop_and_compare, voters,
};
use quorate_testbed::Voters;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// Hand-overs per size of the quorum. The median counts: the machine does other things as well.
const ROUNDS: usize = 7;
/// The promise. It is checked only with `LATENCY=1`.
const LIMIT: Duration = Duration::from_millis(100);

/// NOT_LEADER_OR_FOLLOWER: ask somebody else.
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
    let mut voters = voters(count).alone().start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 2);
    load.wait_for_acks(100);
    let times = (0..ROUNDS).map(|_| hand_over(&mut voters, &load));
    let mut times = times.collect::<TestResult<Vec<Duration>>>()?;

    let report = load.finish();
    // Also: no producer was told of an error.
    report.assert_all_kept(&read_all(&bootstrap));
    stop_and_compare(&mut voters)?;

    times.sort();
    println!("{count} voters, from SIGTERM to a commit by the new leader: {times:?}");
    let median = times[ROUNDS / 2];
    if common::checks_latency() {
        assert!(median < LIMIT, "median {median:?} of {times:?}");
    }
    Ok(())
}

/// Stops the leader and starts it again. How long clients had none.
fn hand_over(voters: &mut Voters, load: &Load) -> TestResult<Duration> {
    let old = voters.leader()?;
    let probes = Probes::start(voters, old.leader_id)?;
    let start = Instant::now();
    voters.stop(old.leader_id)?;
    let committed = probes.first_commit();
    load.wait_for_acks(50);
    voters.restart(old.leader_id)?;
    Ok(committed.duration_since(start))
}

/// One thread and connection for each voter but the leader, each trying to commit a record.
struct Probes {
    commits: mpsc::Receiver<Instant>,
    _threads: Vec<Background<()>>,
}

impl Probes {
    /// Returns when all are connected and were refused once, since another voter leads.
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

    /// When the first commit was known to a client.
    fn first_commit(self) -> Instant {
        let first = self.commits.recv_timeout(s(20));
        first.expect("a commit by another voter")
    }
}

fn try_to_commit(mut client: RawClient, commits: &mpsc::Sender<Instant>, stop: &AtomicBool) {
    let record = batch(PROBE_VALUE);
    let deadline = Deadline::after(s(20));
    while !stop.load(Ordering::Acquire) && deadline.is_ahead() {
        match client.produce(&record) {
            Ok(produced) if produced.error == 0 => {
                // The test may have ended with another's commit.
                let _ = commits.send(Instant::now());
                return;
            }
            // Leaves the CPUs to those who elect a leader.
            Ok(_) => pause(Duration::from_millis(1)),
            // Seen by the test if nobody commits.
            Err(error) => return eprintln!("a probe lost its connection: {error}"),
        }
    }
}
