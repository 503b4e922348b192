//! The loops in every placement, and the way that records take to the followers: what is committed
//! does not depend on them.
//!
//! Voters change over one by one, under load, from one thread for everything to a log writer and
//! client loops of their own that look before they sleep, and from one Fetch at a time to several;
//! then their leader is killed.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common;

use common::{Load, TestResult, get, read_all, s, stop_and_compare, voters, wait_for};
use quorate_testbed::{Network, Voters, Way};
use std::fs;
use std::time::Duration;

const SPLIT: &str = "
quorate.cores=split
quorate.wait=adaptive
quorate.client.loops=2
quorate.pin.cpus=0,1
";

/// The names of a process's threads.
fn threads(pid: u32) -> Vec<String> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("a process");
    let name =
        |task: fs::DirEntry| fs::read_to_string(task.path().join("comm")).unwrap_or_default();
    tasks
        .map(|task| name(task.expect("a thread")).trim().to_owned())
        .collect()
}

/// Changes the voters over one by one, under load, to a configuration with `lines`; kills their
/// leader then, and compares all that there is with what was acknowledged.
fn change_over(lines: &str, check: impl Fn(&Voters) -> TestResult) -> TestResult {
    let mut voters = voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 4);
    load.wait_for_acks(300);
    for id in 1..=3 {
        voters.stop(id)?;
        voters.set(id, lines)?;
        voters.restart(id)?;
        load.wait_for_acks(300);
    }
    check(&voters)?;
    let before = voters.leader()?;
    voters.kill(before.leader_id)?;
    voters.leader_after(before.leader_epoch)?;
    voters.start(before.leader_id)?;
    load.wait_for_acks(300);
    let report = load.finish();
    let log = read_all(&bootstrap);
    report.assert_all_kept(&log);
    stop_and_compare(&mut voters)
}

#[test]
fn voters_change_over_to_split_loops_under_load_and_lose_nothing() -> TestResult {
    change_over(SPLIT, |voters| {
        for id in 1..=3 {
            let threads = threads(voters.process(id).expect("it runs"));
            let count = |name: &str| threads.iter().filter(|found| *found == name).count();
            assert_eq!((count("log"), count("client")), (1, 2), "{threads:?}");
        }
        Ok(())
    })
}

#[test]
fn voters_change_over_to_pipelined_fetches_under_load_and_lose_nothing() -> TestResult {
    change_over("fetch.pipeline.depth=4", |voters| {
        let leader = voters.leader()?.leader_id;
        for id in voters.others(leader) {
            let metrics = get(&voters.admin_address(id), "/metrics")?.body;
            assert!(
                metrics.contains("\nquorate_fetch_pipelined 1\n"),
                "{metrics}"
            );
        }
        Ok(())
    })
}

#[test]
fn distant_follower_pipelines_its_fetches_by_itself() -> TestResult {
    let mut voters = voters(3).network(Network::default()).format()?;
    // Voters behind a network have no admin listener by default.
    let admin = format!("127.0.0.1:{}", voters.free_port(0));
    let text = fs::read_to_string(voters.config(3))?;
    let others: Vec<_> = text
        .lines()
        .filter(|line| !line.starts_with("admin.listener"))
        .collect();
    fs::write(
        voters.config(3),
        format!("{}\nadmin.listener={admin}\n", others.join("\n")),
    )?;
    voters.start_all()?;
    if voters.leader()?.leader_id == 3 {
        wait_for("a handover", s(30), || {
            voters.transfer(1).status().unwrap().success().then_some(())
        });
    }
    let way = Way {
        delay: Duration::from_millis(5),
        ..Way::default()
    };
    (1..=2).for_each(|id| voters.network().set_way(id, 3, way));
    wait_for("a pipeline", s(30), || {
        voters.append("record\n").unwrap();
        let metrics = get(&admin, "/metrics").ok()?.body;
        metrics
            .contains("\nquorate_fetch_pipelined 1\n")
            .then_some(())
    });
    Ok(())
}

#[test]
fn only_the_raft_loop_runs_on_its_cpu() -> TestResult {
    let allowed = rustix::thread::sched_getaffinity(None)?;
    let mut cpus = (0..rustix::thread::CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu));
    let (Some(cpu), Some(_)) = (cpus.next(), cpus.next()) else {
        return Ok(());
    };
    assert_own_cpu(cpu, "auto")?;
    assert_own_cpu(cpu, "threads")
}

fn assert_own_cpu(cpu: usize, engine: &str) -> TestResult {
    let settings = format!("quorate.cores=fused\nquorate.pin.cpus={cpu}\nio.engine={engine}");
    let voter = voters(1).setting(settings).start()?;
    voter.append("one\n")?;
    let mut on_it = Vec::new();
    for task in fs::read_dir(format!("/proc/{}/task", voter.process(1).expect("it runs")))? {
        let task = task?;
        let id = rustix::process::Pid::from_raw(task.file_name().to_string_lossy().parse()?);
        let name = fs::read_to_string(task.path().join("comm")).unwrap_or_default();
        // The kernel places the workers of a ring.
        let may_run = rustix::thread::sched_getaffinity(id).is_ok_and(|set| set.is_set(cpu));
        if may_run && !name.starts_with("iou-") {
            on_it.push(name);
        }
    }
    assert_eq!(on_it, ["raft\n"]);
    Ok(())
}
