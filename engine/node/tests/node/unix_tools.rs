//! Tests that the commands handle signals, pipes and `tail`'s flags as Unix tools do.

use crate::common::{TestResult, WAIT_TIMEOUT, run, voter, wait_for};
use quorate_testbed::Process;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{BufRead, BufReader, Write, read_to_string};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

#[test]
fn interrupted_append_prints_an_offset_for_every_stored_line() -> TestResult {
    let voter = voter().start()?;
    let mut command = voter.client(&["append"]);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut append = Process::spawn(&mut command)?;
    let mut input = append.stdin.take().expect("piped");
    std::thread::spawn(move || while input.write_all(&b"line\n".repeat(100)).is_ok() {});
    let mut offsets = BufReader::new(append.stdout.take().expect("piped")).lines();
    offsets.next().expect("an offset")?;
    kill_process(Pid::from_child(&append), Signal::TERM)?;
    let printed = 1 + offsets.count();
    let message = read_to_string(append.stderr.take().expect("piped"))?;
    assert!(
        message.contains(&format!("up to line {printed}.")),
        "{message}"
    );
    assert_eq!(append.wait()?.signal(), Some(Signal::TERM.as_raw()));
    let stored = run(voter.client(&["tail"]), "", WAIT_TIMEOUT).expect_success();
    assert_eq!(stored.lines().count(), printed);
    Ok(())
}

#[test]
fn append_that_cannot_print_its_offsets_exits_with_6() -> TestResult {
    let voter = voter().start()?;
    let mut command = voter.client(&["append"]);
    command
        .stdin(Stdio::piped())
        .stdout(File::options().write(true).open("/dev/full")?);
    let mut append = Process::spawn(&mut command)?;
    append.stdin.take().expect("piped").write_all(b"line\n")?;
    assert_eq!(append.wait()?.code(), Some(6));
    Ok(())
}

#[test]
fn watch_and_tail_exit_when_the_stdout_pipe_closes() -> TestResult {
    let voter = voter().start()?;
    run(voter.client(&["put", "ready", "yes"]), "", WAIT_TIMEOUT).expect_success();
    for arguments in [["watch", "--from=0"], ["tail", "-fn1"]] {
        let mut process = Process::spawn(voter.client(&arguments).stdout(Stdio::piped()))?;
        let first = BufReader::new(process.stdout.take().expect("piped"))
            .lines()
            .next();
        assert!(first.expect("a line")?.ends_with("ready = yes"));
        assert!(wait_for("the exit", || process.try_wait().expect("a child")).success());
    }
    Ok(())
}

#[test]
fn tail_counts_records_and_not_offsets() -> TestResult {
    let voter = voter().start()?;
    // Each failed condition leaves a gap.
    for key in ["a", "b", "b", "b", "b", "c", "c", "d", "d"] {
        run(
            voter.client(&["put", key, "", "--if-absent"]),
            "",
            WAIT_TIMEOUT,
        );
    }
    for (count, expected) in [("0", ""), ("1", "d"), ("3", "bcd"), ("99", "abcd")] {
        let mut keys = run(voter.client(&["tail", "-n", count]), "", WAIT_TIMEOUT).expect_success();
        keys.retain(char::is_alphabetic);
        assert_eq!(keys, expected);
    }
    Ok(())
}
