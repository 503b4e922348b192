//! Tests the output of `quorate dev` when it is not attached to a terminal.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{QUORATE, TestResult, cluster, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[test]
fn dev_without_a_terminal_prints_the_leader_addresses_and_stop_hint() -> TestResult {
    let mut cluster = cluster()?;
    let mut command = Command::new(QUORATE);
    command
        .args(["dev", "--voters", "1", "--base-port"])
        .arg(cluster.base_port().to_string())
        .arg("--dir")
        .arg(cluster.directory().join("data"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    cluster.spawn(1, &mut command)?;
    let dev = cluster.process_mut(1).expect("a process");
    let pid = dev.id();
    let mut lines = BufReader::new(dev.stdout.take().expect("piped")).lines();
    let mut said = Vec::new();
    // This loop cannot hang, because `quorate dev` exits if its voters elect no leader.
    while !said
        .last()
        .is_some_and(|line: &String| line.contains("to stop"))
    {
        said.push(lines.next().expect("more to say").expect("text"));
    }
    let names_debug_build = said.iter().any(|line| line.contains("a debug build"));
    assert_eq!(names_debug_build, cfg!(debug_assertions));
    let last = &said[said.len() - 3..];
    assert!(last[0].starts_with("voter 1 leads epoch"), "{last:?}");
    let address = format!("clients connect to 127.0.0.1:{}", cluster.base_port());
    assert_eq!(last[1], address);
    assert!(last[2].contains(&format!("kill {pid}")), "{last:?}");
    cluster.stop(1)?;
    let end: Vec<_> = lines.map(|line| line.expect("text")).collect();
    assert_eq!(
        end,
        ["stopping voters 1", "all voters stopped; their data stays"]
    );
    Ok(())
}

#[test]
fn stopping_dev_names_a_voter_that_was_restarted_separately() -> TestResult {
    const SUPERVISOR: i32 = 1;
    const RESTARTED_VOTER: i32 = 2;
    let mut cluster = cluster()?;
    let dir = cluster.directory().join("data");
    let mut command = Command::new(QUORATE);
    command
        .args([
            "dev",
            "--base-port",
            &cluster.base_port().to_string(),
            "--dir",
        ])
        .arg(&dir)
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    cluster.spawn(SUPERVISOR, &mut command)?;
    let dev = cluster.process_mut(SUPERVISOR).expect("a process");
    let output = BufReader::new(dev.stdout.take().expect("piped"));
    let mut lines = output.lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("to stop")));

    let pid_file = dir.join("voter-3/pid");
    let pid = std::fs::read_to_string(&pid_file)?.trim().parse()?;
    kill_process(Pid::from_raw(pid).expect("a process id"), Signal::KILL)?;
    wait_for("the exit of voter 3", || (!pid_file.exists()).then_some(()));
    let mut restart = Command::new(QUORATE);
    restart.args(["dev", "--only", "3", "--dir"]).arg(&dir);
    cluster.spawn(RESTARTED_VOTER, &mut restart)?;
    cluster.wait_for_log(RESTARTED_VOTER, &["admin listener on"]);

    cluster.stop(SUPERVISOR)?;
    let last_line = lines.last().expect("a line");
    assert!(last_line.contains("voter 3 still runs"), "{last_line}");
    Ok(())
}
