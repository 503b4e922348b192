//! Real voters that run the program under test.

use super::{QUORATE, TestResult, assert_same_logs, pause, s, wait_for};
use quorate_testbed::{Voters, VotersBuilder};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// Voters that run beside few others. Tests that measure add `alone()`.
pub fn voters(count: u16) -> VotersBuilder {
    // Tests starve each other of CPU time. Such a stall must not replace a leader.
    let timeout = "controller.quorum.fetch.timeout.ms=2000";
    builder(count).setting(timeout).among_few()
}

/// One voter, which may run beside any others.
pub fn voter() -> VotersBuilder {
    builder(1)
}

/// `CORES=split` or `CORES=fused` chooses the loops, whatever the number of CPUs is.
fn builder(count: u16) -> VotersBuilder {
    let builder = Voters::of(count).program(QUORATE);
    match std::env::var("CORES") {
        Ok(cores) => builder.setting(format!("quorate.cores={cores}")),
        Err(_) => builder,
    }
}

/// Kills the leader after its followers have stood still for `alone`. It acknowledged nothing in
/// that time, but the followers may have received records that no client knows to be committed.
pub fn kill_while_alone(voters: &mut Voters, leader: i32, alone: Duration) -> TestResult {
    let followers = voters.others(leader);
    for id in &followers {
        voters.pause(*id)?;
    }
    pause(alone);
    voters.kill(leader)?;
    for id in &followers {
        voters.resume(*id)?;
    }
    Ok(())
}

/// Stops all voters gracefully.
///
/// # Panics
/// Unless their logs are the same byte for byte below the high watermark.
pub fn stop_and_compare(voters: &mut Voters) -> TestResult {
    for id in voters.ids() {
        voters.wait_until_caught_up(id)?;
    }
    let end = voters.leader()?.high_watermark.0;
    voters.stop_all()?;
    let logs: Vec<_> = voters.ids().map(|id| voters.log_dir(id)).collect();
    assert_same_logs(&logs, end);
    Ok(())
}

/// What `controller.quorum.voters` must be for the voters to find each other where they listen now.
pub fn voter_list(voters: &Voters, ids: &[i32]) -> String {
    let voter = |id: &i32| format!("{id}@{}", voters.peer_address(*id));
    ids.iter().map(voter).collect::<Vec<_>>().join(",")
}

/// Makes a program that stands in for the one under test, from a shell script with its path in it.
pub fn write_program(path: &Path, script: &str) -> TestResult {
    fs::write(path, format!("#!/bin/sh\n{script}\n"))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
    Ok(())
}

/// Waits until the log of a node has a line with all of `words`.
pub fn wait_for_log(voters: &Voters, id: i32, words: &[&str]) {
    wait_for(&format!("node {id} logs {words:?}"), s(40), || {
        let log = voters.log(id);
        let mut lines = log.lines();
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        lines.any(has_all).then_some(())
    });
}
