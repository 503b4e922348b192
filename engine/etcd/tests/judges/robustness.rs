//! Runs etcd's robustness validator, which checks linearizability and watch guarantees, while
//! members are killed, paused and partitioned.

use crate::common::members::Members;
use crate::common::{assert_has, pause};
use crate::judges::built;
use quorate_testbed::{FailureDetection, Process};
use std::fs::File;
use std::process::{Command, Stdio};

/// The parts that mark the validator's verdicts, and the calls that explain a failure.
const SHOWN: [&str; 3] = ["committed requests", ": linearizable ", "call: "];

fn passes(kind: &str) {
    let program = built("robustness");
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .relayed()
        .started();
    let words = format!(
        "{kind} {} m0.etcd/member/wal/__cluster_metadata-0",
        members.urls()
    );
    // The validator sends traffic until its input closes, so unlike other tools it needs a pipe.
    let log = File::create(members.path("judge.log")).unwrap();
    let mut command = members.command(&program, &words);
    command
        .stdin(Stdio::piped())
        .stdout(log.try_clone().unwrap());
    let mut judge = Process::spawn(command.stderr(log)).unwrap();
    members.wait_for("the traffic", || members.tool_log("judge").find("begun\n"));
    // The pauses set how long the traffic runs before, during and after each fault.
    for fault in 0..9 {
        pause(1200);
        let victim = members.roles()[usize::from(fault / 3 == 1)];
        match fault % 3 {
            0 => members.kill(victim),
            1 => members.pause(victim),
            _ => members.cut_off(victim),
        }
        pause(1500);
        match fault % 3 {
            0 => members.start(victim),
            1 => members.resume(victim),
            _ => members.heal(),
        }
    }
    pause(3000);
    assert!(judge.wait().unwrap().success());
    let log = members.tool_log("judge");
    let verdicts: String = log
        .split_inclusive('\n')
        .filter(|line| SHOWN.iter().any(|sign| line.contains(sign)))
        .collect();
    println!("{verdicts}");
    assert!(verdicts.split(' ').next().unwrap().parse::<u32>().unwrap() > 500);
    assert_has(
        &verdicts,
        "as seen: linearizable Success, serializable Success, watch Success",
    );
    assert_has(
        &verdicts,
        "one event: linearizable Success, serializable Success, watch Failure",
    );
}

#[test]
fn robustness_check_passes_for_puts_deletes_and_leases_and_detects_a_dropped_event() {
    passes("etcd");
}

#[test]
fn robustness_check_passes_for_kubernetes_traffic_and_detects_a_dropped_event() {
    passes("kubernetes");
}

#[test]
fn resolving_failed_writes_keeps_a_correct_history_linearizable() {
    let status = Command::new("go")
        .args([
            "test",
            "-mod=readonly",
            "-buildvcs=false",
            "-vet=off",
            "./robustness",
        ])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/judges/go"))
        .status();
    assert!(status.unwrap().success());
}
