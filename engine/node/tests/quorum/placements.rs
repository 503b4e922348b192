//! Tests that the thread layout and Fetch pipelining do not affect what is committed.
//!
//! A rolling restart under load switches the voters to separate threads for the log writer and the
//! client loops, or to pipelined fetches. Then the leader is killed.

use crate::common::{
    Load, TestResult, fault_voters, get, read_all, stop_and_compare, voters, wait_for,
};
use crate::quorum::transfer::ensure_leader;
use quorate_testbed::{Network, Voters, Way};
use rustix::thread::{CpuSet, Pid, sched_getaffinity, sched_setaffinity};
use std::error::Error;
use std::fs;
use std::time::Duration;

const SPLIT: &str = "
quorate.cores=split
quorate.wait=adaptive
quorate.client.loops=2
quorate.pin.cpus=0,1
";

/// Returns the names of a process's threads.
fn threads(pid: u32) -> Vec<String> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("a process");
    let name =
        |task: fs::DirEntry| fs::read_to_string(task.path().join("comm")).unwrap_or_default();
    tasks
        .map(|task| name(task.expect("a thread")).trim().to_owned())
        .collect()
}

fn is_pipelining(voters: &Voters, id: i32) -> bool {
    let metrics = get(&voters.admin_address(id), "/metrics");
    metrics.is_ok_and(|metrics| metrics.body.contains("\nquorate_fetch_pipelined 1\n"))
}

/// Applies the settings in `lines` with a rolling restart under load, and calls `check`. Then kills
/// the leader, and verifies that the log contains every acknowledged record.
fn change_over(lines: &str, check: impl Fn(&Voters) -> TestResult) -> TestResult {
    let mut voters = fault_voters(3).start()?;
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
fn switching_to_separate_raft_and_writer_threads_under_load_loses_no_record() -> TestResult {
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
fn voters_switch_to_pipelined_fetches_under_load_and_lose_nothing() -> TestResult {
    change_over("fetch.pipeline.depth=4", |voters| {
        wait_for("both followers pipeline their fetches", || {
            let mut followers = voters.others(voters.try_leader()?.leader_id).into_iter();
            followers.all(|id| is_pipelining(voters, id)).then_some(())
        });
        Ok(())
    })
}

#[test]
fn distant_follower_enables_fetch_pipelining_automatically() -> TestResult {
    let mut voters = voters(3).network(Network::default()).configure()?;
    // Voters behind a simulated network have no admin listener by default.
    let admin = format!("127.0.0.1:{}", voters.free_port(0));
    voters.set(3, &format!("admin.listener={admin}"))?;
    voters.start_all()?;
    ensure_leader(&voters, 1);
    let way = Way {
        delay: Duration::from_millis(5),
        ..Way::default()
    };
    (1..=2).for_each(|id| voters.network().set_way(id, 3, way));
    wait_for("a pipeline", || {
        voters.append("record\n").unwrap();
        is_pipelining(&voters, 3).then_some(())
    });
    Ok(())
}

#[test]
fn pinned_raft_thread_shares_its_cpu_with_no_other_thread() -> TestResult {
    let allowed = sched_getaffinity(None)?;
    let mut cpus = (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu));
    let (Some(cpu), Some(_)) = (cpus.next(), cpus.next()) else {
        panic!("this test needs two CPUs");
    };
    assert_own_cpu(cpu, "auto")?;
    assert_own_cpu(cpu, "threads")
}

fn assert_own_cpu(cpu: usize, engine: &str) -> TestResult {
    let settings = format!("quorate.cores=fused\nquorate.pin.cpus={cpu}\nio.engine={engine}");
    let voter = voters(1).setting(settings).start()?;
    assert_only_raft_runs_on(&voter, cpu)
}

#[test]
fn automatic_pinning_reserves_the_cpu_that_it_reports() -> TestResult {
    let voter = voters(1)
        .setting("quorate.cores=fused\nquorate.pin.cpus=auto")
        .start()?;
    let log = voter.log(1);
    let reported = log
        .split_once(" cpus=[")
        .and_then(|(_, rest)| rest.split_once(']'));
    match reported.ok_or("the log names no CPUs")?.0 {
        // The host has only one physical core.
        "" => assert!(log.contains("pins only 0 of 1 loops"), "{log}"),
        cpu => assert_only_raft_runs_on(&voter, cpu.parse()?)?,
    }
    Ok(())
}

fn assert_only_raft_runs_on(voter: &Voters, cpu: usize) -> TestResult {
    voter.append("one\n")?;
    // A thread that the loop has just spawned may not have left the CPU yet.
    wait_for("only the raft loop may use its CPU", || {
        let on_it = threads_on(voter, cpu).ok()?;
        matches!(&on_it[..], [(name, _)] if name == "raft\n").then_some(())
    });
    Ok(())
}

/// The name and the id of a thread.
type Thread = (String, Option<Pid>);

/// Returns each thread that may run on `cpu`.
fn threads_on(voter: &Voters, cpu: usize) -> Result<Vec<Thread>, Box<dyn Error>> {
    let mut on_it = Vec::new();
    for task in fs::read_dir(format!("/proc/{}/task", voter.process(1).expect("it runs")))? {
        let task = task?;
        let id = Pid::from_raw(task.file_name().to_string_lossy().parse()?);
        let name = fs::read_to_string(task.path().join("comm")).unwrap_or_default();
        let may_run = sched_getaffinity(id).is_ok_and(|set| set.is_set(cpu));
        if may_run {
            on_it.push((name, id));
        }
    }
    Ok(on_it)
}

#[test]
fn loss_of_a_pinned_cpu_is_reported_until_it_is_restored() -> TestResult {
    let all = sched_getaffinity(None)?;
    assert!(all.count() > 1, "this test needs two CPUs");
    let cpu = rustix::thread::sched_getcpu();
    let settings = format!("quorate.cores=split\nquorate.pin.cpus={cpu}\nio.engine=threads");
    let voter = voters(1).setting(settings).start()?;
    assert_only_raft_runs_on(&voter, cpu)?;
    let page = |path| get(&voter.admin_address(1), path).expect("a response").body;
    let problems = || {
        [
            page("/metrics").contains("quorate_problem{kind=\"placement\",node=\"1\"} 1"),
            page("/readyz?verbose").contains("[!]placement: node 1 at loop raft"),
            page("/api/status").contains("\"kind\":\"placement\""),
            page("/api/status").contains("\"is_misplaced\":true"),
        ]
    };
    assert_eq!(problems(), [false; 4]);
    let on_its_cpu = format!("quorate_loop_cpu{{loop=\"raft\"}} {cpu}\n");
    assert!(page("/metrics").contains(&on_its_cpu));
    assert!(page("/metrics").contains("quorate_loop_pinned_cpu{loop=\"log\"} -1\n"));

    let mut others = all;
    others.unset(cpu);
    sched_setaffinity(threads_on(&voter, cpu).expect("threads")[0].1, &others)?;
    voter.wait_for_log(1, &["placement: the raft loop runs on CPU"]);
    voter.append("two\n")?;
    assert_eq!(problems(), [true; 4]);
    assert!(!page("/metrics").contains(&on_its_cpu));
    wait_for("readiness", || (page("/readyz") == "ok\n").then_some(()));

    // Reset every thread, as a change of the cpuset does. The loop comes last, because the node
    // reacts to its affinity.
    let other = (0..CpuSet::MAX_CPU).find(|cpu| others.is_set(*cpu));
    let mut threads = threads_on(&voter, other.expect("two CPUs")).expect("threads");
    threads.sort_by_key(|(name, _)| name == "raft\n");
    for (_, id) in threads {
        let _ = sched_setaffinity(id, &all);
    }
    voter.wait_for_log(1, &["each pinned loop runs on its CPU again"]);
    assert_eq!(problems(), [false; 4]);
    assert_only_raft_runs_on(&voter, cpu)
}
