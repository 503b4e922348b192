//! Hosts that forbid io_uring: the node does without, as durably, and says so; or it refuses.
//!
//! Forbidden as container run-times do it, by a seccomp filter that the node and its clients
//! inherit.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{self, skip};

use common::{
    Dev, Filter, IO_URING, Load, QUORATE, REFUSAL_LIMIT, TestResult, assert_refused, contents, get,
    read_all, run, s, scratch_dir, server_command, stop_and_compare, voter, voters, wait_for,
};
use quorate_testbed::Voters;
use std::fs;
use std::process::{Command, Stdio};

/// Calls of io_uring that are forbidden, the error they get, and the one that is blamed.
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

/// What the open files of a process are.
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

pub fn asked_for_uring_a_node_refuses_at_once_and_touches_nothing() -> TestResult {
    let voter = voter().setting("io.engine=uring").format()?;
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

pub fn left_the_choice_a_node_and_its_clients_do_without_io_uring() -> TestResult {
    for (calls, errno, blamed) in cases() {
        let filter = Filter::forbid(&calls, errno);
        let prepare = move |command: &mut Command| filter.apply_to(command);
        let mut voter = voter().prepare(prepare).start()?;
        assert!(!uses_io_uring(&voter, 1));
        voter.append("a line\n")?;
        voter.stop(1)?;
        let log = voter.log(1);
        let warnings: Vec<_> = log.lines().filter(|line| line.contains("WARN")).collect();
        assert_eq!(warnings.len(), 1, "{log}");
        for word in [blamed, "a seccomp filter", "io.engine=threads"] {
            assert!(warnings[0].contains(word), "{word}: {}", warnings[0]);
        }

        // Where io_uring is to be had again, it is used, on the same directory.
        let again = Voters::of(1)
            .program(QUORATE)
            .data_dir(1, &voter.data_dir(1));
        let mut again = again.configure()?;
        again.start_all()?;
        assert!(uses_io_uring(&again, 1));
        assert_eq!(read_all(&again.bootstrap()).len(), 1);
    }
    Ok(())
}

/// System calls of a trace, by name, that succeeded.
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
    let mut strace = Command::new("strace")
        .args(["-f", "-e", "trace=pwrite64,fdatasync", "-o"])
        .arg(&trace_path)
        .args(["-p", &pid])
        .stderr(Stdio::null())
        .spawn()?;
    // It follows once it has written something of what it sees; appends see to that.
    let trace = || fs::read_to_string(&trace_path).unwrap_or_default();
    let follows = wait_for("strace follows, or cannot", s(20), || {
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
    wait_for("strace has told of each flush", s(20), || {
        (count(&trace(), "fdatasync") >= before + appends).then_some(())
    });
    assert!(
        count(&trace(), "pwrite64") >= 2 * appends,
        "records and marks"
    );
    drop(voter);
    strace.wait()?;
    Ok(())
}

pub fn voters_change_over_to_threads_under_load_and_lose_nothing() -> TestResult {
    let mut voters = voters(3).start()?;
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
        // The leader goes when the quorum is mixed, whatever it stands on, and at the end.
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

/// A voter that was killed comes back by `quorate dev --only`.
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
    only.arg(dir.path().join("data")).stderr(Stdio::null());
    forbid(&mut only);
    let (mut only, mut command) = (only.spawn()?, only);
    wait_for("the voter that was killed is ready", s(60), || {
        // The killed process keeps its directory locked until its last write has ended.
        if only.try_wait().ok()?.is_some() {
            only = command.spawn().ok()?;
        }
        let ready = get(&old.admin_address, "/readyz").ok()?;
        (ready.status == 200).then_some(())
    });
    assert!(!has_io_uring(only.id()));
    load.finish()
        .assert_all_kept(&read_all(&addresses.join(",")));
    only.kill()?;
    only.wait()?;
    Ok(())
}
