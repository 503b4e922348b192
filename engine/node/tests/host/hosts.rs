//! Tests on hosts that forbid io_uring. A node either falls back to threads with a warning and the
//! same durability, or refuses to start.
//!
//! Like a container runtime, the tests block io_uring with a seccomp filter that the node and its
//! clients inherit.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Dev, Filter, IO_URING, Load, QUORATE, REFUSAL_LIMIT, TestResult, assert_refused, cluster,
    contents, fault_voters, fixed_voter, get, read_all, run, scratch_dir, server_command, skip,
    stop_and_compare, voter, wait_for,
};
use quorate_testbed::Voters;
use std::fs;
use std::process::{Command, Stdio};

/// Returns the test cases: the blocked system calls, their errno, and the call that the node's
/// message must name.
fn cases() -> Vec<(Vec<libc::c_long>, i32, &'static str)> {
    let one = |call| vec![call];
    vec![
        (IO_URING.to_vec(), libc::EPERM, "io_uring_setup"),
        (IO_URING.to_vec(), libc::ENOSYS, "io_uring_setup"),
        (
            one(libc::SYS_io_uring_register),
            libc::EPERM,
            "io_uring_register",
        ),
        (one(libc::SYS_io_uring_enter), libc::EPERM, "io_uring_enter"),
    ]
}

/// Returns the targets of a process's open file descriptors.
fn open_files(pid: u32) -> Vec<String> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).expect("a process");
    let target = |entry: fs::DirEntry| fs::read_link(entry.path()).unwrap_or_default();
    entries
        .map(|entry| target(entry.expect("a file")).display().to_string())
        .collect()
}

fn has_io_uring(pid: u32) -> bool {
    open_files(pid).iter().any(|file| file.contains("io_uring"))
}

fn uses_io_uring(voters: &Voters, id: i32) -> bool {
    has_io_uring(voters.process(id).expect("it runs"))
}

pub fn node_that_requires_unavailable_io_uring_fails_at_once_and_writes_nothing() -> TestResult {
    let voter = fixed_voter().setting("io.engine=uring").format()?;
    let before = contents(&voter.data_dir(1));
    for (calls, errno, blamed) in cases() {
        let filter = Filter::forbid(&calls, errno);
        let mut command = server_command(voter.config(1));
        filter.apply_to(&mut command);
        let refused = run(command, "", REFUSAL_LIMIT);
        let blamed = format!("io_uring is not allowed here ({blamed}: ");
        assert_refused(&refused, &[&blamed, "a seccomp filter", "io.engine=auto"]);
    }
    assert_eq!(contents(&voter.data_dir(1)), before);
    Ok(())
}

pub fn auto_engine_runs_node_and_clients_without_io_uring() -> TestResult {
    for (calls, errno, blamed) in cases() {
        let filter = Filter::forbid(&calls, errno);
        let prepare = move |command: &mut Command| filter.apply_to(command);
        let mut voter = voter().prepare(prepare).start()?;
        assert!(!uses_io_uring(&voter, 1));
        voter.append("a line\n")?;
        voter.stop(1)?;
        let log = voter.log(1);
        let warnings: Vec<_> = log
            .lines()
            .filter(|line| line.contains("WARN") && !line.contains("a commit was slow"))
            .collect();
        assert_eq!(warnings.len(), 1, "{log}");
        for word in [blamed, "a seccomp filter", "io.engine=threads"] {
            assert!(warnings[0].contains(word), "{word}: {}", warnings[0]);
        }

        // Without the filter, the node must use io_uring on the same directory.
        let mut unfiltered = Command::new(QUORATE);
        unfiltered.args(["start", "--config"]).arg(voter.config(1));
        voter.spawn(1, &mut unfiltered)?;
        voter.leader()?;
        assert!(uses_io_uring(&voter, 1));
        assert_eq!(read_all(&voter.bootstrap()).len(), 1);
    }
    Ok(())
}

/// Counts the lines of an strace log that show `call` without an error.
fn count(trace: &str, call: &str) -> usize {
    let called = format!(" {call}(");
    let is_it = |line: &&str| line.contains(&called) && !line.contains("= -1");
    trace.lines().filter(is_it).count()
}

pub fn without_io_uring_each_commit_is_flushed() -> TestResult {
    let strace = Command::new("strace")
        .arg("-V")
        .stdout(Stdio::null())
        .status();
    if strace.is_err() {
        return skip("strace is not here to look at the node's system calls");
    }
    let voter = voter().setting("io.engine=threads").start()?;
    assert!(!uses_io_uring(&voter, 1));

    let trace_path = voter.data_dir(1).with_extension("trace");
    let pid = voter.process(1).expect("it runs").to_string();
    let mut strace = Command::new("strace");
    strace
        .args(["-f", "-e", "trace=pwrite64,fdatasync", "-o"])
        .arg(&trace_path)
        .args(["-p", &pid]);
    let mut strace = voter.spawn_helper_process("strace", &mut strace)?;
    // strace has attached once its output shows a flush, which the appends cause.
    let trace = || fs::read_to_string(&trace_path).unwrap_or_default();
    let follows = wait_for("strace follows, or cannot", || {
        voter.append("before\n").expect("a commit");
        let gave_up = strace.try_wait().expect("a child").is_some();
        (gave_up || count(&trace(), "fdatasync") > 0).then_some(!gave_up)
    });
    if !follows {
        return skip("strace may not look at the node's system calls (ptrace is restricted)");
    }
    let before = count(&trace(), "fdatasync");
    let appends = 10;
    for _ in 0..appends {
        voter.append("counted\n")?;
    }
    wait_for("strace has told of each flush", || {
        (count(&trace(), "fdatasync") >= before + appends).then_some(())
    });
    assert!(count(&trace(), "pwrite64") >= appends, "journal entries");
    drop(voter);
    strace.wait()?;
    Ok(())
}

pub fn voters_switch_to_the_thread_engine_under_load_without_loss() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 4);
    load.wait_for_acks(300);
    let replace_leader = |voters: &mut Voters| -> TestResult {
        let before = voters.leader()?;
        voters.kill(before.leader_id)?;
        voters.leader_after(before.leader_epoch)?;
        voters.restart(before.leader_id)?;
        Ok(())
    };
    for id in 1..=3 {
        // Kill the leader once for each mix of I/O engines, including the final one below.
        replace_leader(&mut voters)?;
        voters.stop(id)?;
        voters.set(id, "io.engine=threads")?;
        voters.restart(id)?;
        load.wait_for_acks(300);
        for voter in 1..=3 {
            assert_eq!(uses_io_uring(&voters, voter), voter > id, "voter {voter}");
        }
    }
    replace_leader(&mut voters)?;
    load.wait_for_acks(300);
    load.finish().assert_all_kept(&read_all(&bootstrap));
    stop_and_compare(&mut voters)
}

/// Also restarts a killed voter with `quorate dev --only` under the same seccomp filter.
pub fn dev_runs_where_io_uring_is_forbidden() -> TestResult {
    let forbid = |command: &mut Command| Filter::forbid(&IO_URING, libc::EPERM).apply_to(command);
    let dir = scratch_dir();
    let dev = Dev::start(dir.path(), 3, forbid)?;
    let addresses: Vec<_> = dev.voters.iter().map(|voter| &voter.address[..]).collect();
    let load = Load::start(&addresses.join(","), 2);
    load.wait_for_acks(200);
    for voter in &dev.voters {
        assert!(!has_io_uring(voter.process.pid() as u32));
    }
    let old = dev.voters.iter().find(|voter| voter.id == dev.leader);
    let old = old.expect("the leader is a voter");
    assert!(old.process.signal(rustix::process::Signal::KILL));
    load.wait_for_acks(200);
    let mut only = Command::new(QUORATE);
    only.args(["dev", "--only", &old.id.to_string(), "--dir"]);
    only.arg(dir.path().join("data"));
    forbid(&mut only);
    // The killed process keeps its directory locked until its last write has completed.
    wait_for("the killed voter exits", || {
        (!old.process.is_running()).then_some(())
    });
    let mut restarted = cluster()?;
    let id = old.id as i32;
    restarted.spawn(id, &mut only)?;
    restarted.wait_for("the voter that was killed is ready", || {
        let ready = get(&old.admin_address, "/readyz").ok()?;
        (ready.status == 200).then_some(())
    })?;
    assert!(!has_io_uring(restarted.process(id).expect("it runs")));
    load.finish()
        .assert_all_kept(&read_all(&addresses.join(",")));
    Ok(())
}
