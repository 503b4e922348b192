//! etcd's own validator, with its checks of watches, under kills, pauses and partitions.

use crate::built;
use crate::common::members::Members;
use crate::common::{assert_has, pause, until};
use rustix::process::Signal;
use std::process::Stdio;

fn passes(kind: &str) {
    let (program, mut members) = (built("robustness"), Members::new(3, "").relayed().started());
    let words = format!("{kind} {} m0.etcd/__cluster_metadata-0", members.urls());
    let mut judge = members.spawn(
        "judge",
        members.command(&program, &words).stdin(Stdio::piped()),
    );
    until("the traffic", || members.log("judge").find("begun\n"));
    for fault in 0..9 {
        pause(1200);
        let victim = members.roles()[usize::from(fault / 3 == 1)];
        match fault % 3 {
            0 => members.kill(victim),
            1 => members.running[&victim].signal(Signal::STOP),
            _ => members.cut_off(victim),
        }
        pause(1500);
        match fault % 3 {
            0 => members.start(victim),
            1 => members.running[&victim].signal(Signal::CONT),
            _ => members.heal(),
        }
    }
    pause(3000);
    assert!(judge.0.wait().unwrap().success());
    let log = members.log("judge");
    let verdicts: String = log
        .split_inclusive('\n')
        .filter(|line| line.contains(": linearizable ") || line.contains("committed requests"))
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
fn puts_deletes_and_leases_pass_and_a_dropped_event_fails() {
    passes("etcd");
}

#[test]
fn the_traffic_of_kubernetes_passes_and_a_dropped_event_fails() {
    passes("kubernetes");
}
