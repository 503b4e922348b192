//! Reassigns the voters to three other nodes and back, while a client appends and nodes are killed.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::{
    Background, Load, TestResult, WAIT_TIMEOUT, checks_latency, fault_voters, pause, read_all, run,
    wait_for,
};
use quorate_format::wall_clock::unix_ms;
use quorate_testbed::Voters;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The default number of reassignments. The environment variable `ROUNDS` overrides it.
const ROUNDS: usize = 2;
/// The longest acceptable interval between two acknowledgements, if `LATENCY` is set.
const WAIT_MAX: Duration = Duration::from_secs(5);

fn rounds() -> usize {
    std::env::var("ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().expect("a number"))
}

/// Starts a thread that measures the longest interval between two acknowledgements.
fn longest_wait(acked: impl Fn() -> i64 + Send + 'static) -> Background<Duration> {
    Background::start(move |stop| {
        let mut last = acked();
        let mut since = Instant::now();
        let mut longest = Duration::ZERO;
        while !stop.load(Ordering::Acquire) {
            // This is the resolution of the measurement.
            pause(Duration::from_millis(2));
            let now = acked();
            if now != last {
                longest = longest.max(since.elapsed());
                (last, since) = (now, Instant::now());
            }
        }
        longest.max(since.elapsed())
    })
}

/// Returns whether node `id` leads, or has fetched from the leader since `since_ms`.
fn fetches(voters: &Voters, id: i32, since_ms: i64) -> bool {
    let Some(leader) = voters.try_leader() else {
        return false;
    };
    let mut replicas = leader.current_voters.iter().chain(&leader.observers);
    let is_back = |at: i64| at > since_ms;
    leader.leader_id == id
        || replicas.any(|one| one.replica_id == id && is_back(one.last_fetch_timestamp))
}

/// Returns whether the voter set is `wanted` and no reassignment is in progress.
fn are_voters(voters: &Voters, wanted: [i32; 3]) -> bool {
    let leader = voters.leader().expect("a leader");
    let found = leader.current_voters.iter().map(|one| one.replica_id);
    let mut found: Vec<i32> = found.collect();
    found.sort_unstable();
    found == wanted && leader.targets.is_empty()
}

fn run_client(voters: &Voters, arguments: &[&str]) -> TestResult {
    wait_for(&format!("{arguments:?}"), || {
        let asked = run(voters.client(arguments), "", WAIT_TIMEOUT);
        // The command can fail during a leader change.
        asked.status.success().then_some(())
    });
    Ok(())
}

#[test]
fn repeated_voter_reassignment_under_node_kills_loses_no_record() -> TestResult {
    let mut voters = fault_voters(3).observers(3).start()?;
    // The producer is given only the first three nodes, so it must discover the others.
    let first = (1..=3).map(|id| voters.address(id)).collect::<Vec<_>>();
    let bootstrap = first.join(",");
    let load = Load::start(&bootstrap, 1);
    load.wait_for_acks(100);
    let waits = longest_wait(load.newest_acked());
    let mut chance = 0x9e37_79b9_u32;
    let mut kills = 0;
    let mut round = 0;
    let mut target = [1, 2, 3];
    let mut deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        chance = chance.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let killed = 1 + i32::try_from(chance >> 16).expect("small") % 6;
        voters.kill(killed)?;
        kills += 1;
        // The next reassignment begins while a node is down.
        if are_voters(&voters, target) {
            if round == rounds() {
                break;
            }
            round += 1;
            target = if round % 2 == 1 { [4, 5, 6] } else { [1, 2, 3] };
            let ids = target.map(|id| id.to_string()).join(",");
            // A new leader refuses a target that is down if it has never seen a Fetch from it.
            let arguments = ["quorum", "reassign", "--voters", &*ids];
            if !run(voters.client(&arguments), "", WAIT_TIMEOUT)
                .status
                .success()
            {
                voters.start(killed)?;
                run_client(&voters, &arguments)?;
                voters.kill(killed)?;
            }
            deadline = Instant::now() + WAIT_TIMEOUT;
        }
        // The node stays down for a random time.
        pause(Duration::from_millis(u64::from((chance >> 8) % 50)));
        let started_ms = unix_ms();
        voters.start(killed)?;
        wait_for(&format!("{killed} fetches again"), || {
            fetches(&voters, killed, started_ms).then_some(())
        });
        // The producer must get through after every kill, whatever the reassignment is doing.
        let acked = load.newest_acked();
        let before = acked();
        wait_for("another acknowledgement", || {
            (acked() > before).then_some(())
        });
        assert!(Instant::now() < deadline, "move {round} does not end");
    }
    waits.stop();
    let longest = waits.join();
    let report = load.finish();
    report.assert_all_kept(&read_all(&bootstrap));
    println!(
        "{kills} kills, {} acknowledged, longest wait {longest:?}",
        report.sent
    );
    if checks_latency() {
        assert!(longest < WAIT_MAX, "a client waited {longest:?}");
    }
    voters.stop_all()?;
    Ok(())
}
