//! Tests of how a node appears to systemd, to a container runtime and to `top`.

use crate::common::{
    QUORATE, Running, TestResult, WAIT_TIMEOUT, fault_voters, fixed_voter, s, scratch_dir, skip,
    succeeds, voter, wait_for, write_program,
};
use rustix::process::Signal;
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::{fs, iter, thread};

/// Suspends the raft thread of a child process until the calling thread exits. Returns `false` if
/// ptrace is not permitted.
#[allow(unsafe_code)]
fn suspend_raft_thread(pid: u32) -> TestResult<bool> {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    let raft =
        threads.find(|one| fs::read(one.path().join("comm")).is_ok_and(|name| name == b"raft\n"));
    let id: i32 = raft
        .expect("a raft thread")
        .file_name()
        .to_string_lossy()
        .parse()?;
    // SAFETY: these requests take no pointers.
    let ask = |request| unsafe { libc::ptrace(request, id, 0usize, 0usize) } == 0;
    Ok(ask(libc::PTRACE_SEIZE) && ask(libc::PTRACE_INTERRUPT))
}

pub fn watchdog_is_notified_only_while_the_raft_loop_makes_progress() -> TestResult {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("notify");
    let systemd = UnixDatagram::bind(&path)?;
    let next = |limit| {
        systemd.set_read_timeout(Some(limit)).expect("a timeout");
        let mut bytes = [0; 100];
        let count = systemd.recv(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes[..count]).into_owned())
    };
    let mut voters = fault_voters(3)
        .prepare(move |command| {
            command
                .env("NOTIFY_SOCKET", &path)
                .env("WATCHDOG_USEC", "200000")
                .env_remove("WATCHDOG_PID");
        })
        .configure()?;
    // A lone voter of three has no leader, but must still report that it has started.
    voters.start(1)?;
    assert_eq!(next(WAIT_TIMEOUT).as_deref(), Some("READY=1\n"));
    TcpStream::connect(voters.address(1))?;
    assert_eq!(next(WAIT_TIMEOUT).as_deref(), Some("WATCHDOG=1\n"));

    let pid = voters.process(1).expect("it runs");
    let count = || iter::from_fn(|| next(s(2))).take(100).count();
    let suspended = || suspend_raft_thread(pid).map(|is_suspended| is_suspended.then(count));
    let fed = thread::scope(|scope| scope.spawn(suspended).join().expect("a thread"))?;
    let Some(fed) = fed else {
        return skip("the right to trace a child");
    };
    assert!(fed < 100, "the messages continue while the loop hangs");
    assert_eq!(next(WAIT_TIMEOUT).as_deref(), Some("WATCHDOG=1\n"));
    Ok(())
}

pub fn sigterm_stops_a_node_during_log_recovery_even_as_pid_1() -> TestResult {
    let dir = scratch_dir();
    let contained = dir.path().join("contained");
    let unshare = "unshare --map-root-user --pid --kill-child";
    write_program(&contained, &format!("exec {unshare} {QUORATE} \"$@\""))?;
    if let Err(reason) = succeeds(Command::new("sh").arg(&contained).arg("--version")) {
        return skip(&format!("a PID namespace ({reason})"));
    }
    for (program, expected) in [
        (QUORATE.into(), (None, Some(15))),
        (contained, (Some(143), None)),
    ] {
        let mut voter = fixed_voter().program(program).format()?;
        // The node blocks forever on a FIFO that has no writer.
        let state = voter.log_dir(1).join("quorum-state");
        succeeds(Command::new("mkfifo").arg(&state))?;
        voter.start(1)?;
        voter.wait_for_log(1, &["admin listener on"]);
        terminate(voter.process(1));
        let status = voter.wait_for_end(1)?;
        assert_eq!((status.code(), status.signal()), expected);
        voter.wait_for_log(1, &["before its log is open"]);

        fs::remove_file(state)?;
        voter.start_all()?;
        terminate(voter.process(1));
        assert_eq!(voter.wait_for_end(1)?.code(), Some(0));
    }
    Ok(())
}

/// Sends SIGTERM to the node, which is either the process `pid` or its child.
fn terminate(pid: Option<u32>) {
    let pid = pid.expect("it runs");
    let is_child = |id: &i32| {
        let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
        status.contains(&format!("\nPPid:\t{pid}\n"))
    };
    let all = fs::read_dir("/proc").expect("processes").flatten();
    let child = all
        .filter_map(|one| one.file_name().to_str()?.parse().ok())
        .find(is_child);
    assert!(Running::new(child.unwrap_or(pid as i32)).signal(Signal::TERM));
}

/// Runs many loops so that they stand out, because the kernel only reports a machine-wide count of
/// threads in iowait.
pub fn idle_loops_do_not_count_as_iowait() -> TestResult {
    const LOOPS: usize = 12;
    let release = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let release = release
        .split('.')
        .map_while(|part| part.parse::<u32>().ok());
    if release.lt([6, 15]) {
        return skip("Linux 6.15");
    }
    let voter = voter()
        .setting(format!("quorate.client.loops={LOOPS}"))
        .start()?;
    voter.wait_for_log(1, &["state changed"]);
    if voter.log(1).contains("io.engine=threads") {
        return skip("io_uring and locked memory for all loops");
    }
    let mut low = 0;
    wait_for("few threads in iowait", || {
        let stat = fs::read_to_string("/proc/stat").ok()?;
        let blocked = stat
            .lines()
            .find_map(|line| line.strip_prefix("procs_blocked "))?;
        low = if blocked.parse::<usize>().ok()? < LOOPS {
            low + 1
        } else {
            0
        };
        (low == 50).then_some(())
    });
    Ok(())
}
