//! Tests that a node whose disk fails exits with code 3 and one clear error line.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{FIRST_OFFSET, TestResult, read_all, voter, wait_for};
use quorate_testbed::Process;
use std::fs::{self, File};
use std::process::Stdio;

/// Once the log directory is deleted, the node cannot create its next segment.
#[test]
fn a_node_whose_directory_is_removed_stops_with_exit_code_3() -> TestResult {
    let small = "internal.metadata.log.segment.bytes=65536";
    let mut voter = voter().setting(small).start()?;
    voter.append("one\n")?;

    // The rename makes all files disappear at once, as seen from the node.
    let log_dir = voter.log_dir(1);
    let removed = log_dir.with_extension("removed");
    fs::rename(&log_dir, &removed)?;
    // The removal can fail while the node is preallocating its next segment in the directory.
    wait_for("a log to remove", || fs::remove_dir_all(&removed).ok());
    // The client keeps retrying after the node has exited, so the test does not wait for it.
    let file = voter.data_dir(1).with_extension("lines");
    fs::write(&file, format!("{}\n", "x".repeat(1000)).repeat(200))?;
    let mut append = voter.client(&["append"]);
    append.stdin(File::open(&file)?).stdout(Stdio::null());
    let _append = Process::spawn(append.stderr(Stdio::null()))?;
    let status = voter.wait_for_end(1)?;
    let log = voter.log(1);
    assert_eq!(status.code(), Some(3), "{log}");
    let last = log.lines().last().expect("a line");
    assert!(
        last.starts_with("quorate: the log directory was removed"),
        "{log}"
    );
    let dir = voter.data_dir(1);
    assert!(last.contains(&*dir.to_string_lossy()), "{log}");
    Ok(())
}

/// The node is idle and its open files still work, so no failed write reveals the move.
#[test]
fn a_node_whose_directory_is_moved_away_stops_within_seconds() -> TestResult {
    let mut voter = voter().start()?;
    voter.append("one\n")?;
    let spare = voter.log_dir(1).join("segment.spare");
    wait_for("the spare", || spare.exists().then_some(()));
    // The node records its log end offset once more, and then has nothing left to write.
    voter.append("two\n")?;
    let note = voter.log_dir(1).join("quorate-end.tmp");
    wait_for("the noted end", || {
        let noted = fs::read_to_string(&note).ok()?;
        let end: i64 = noted.split(' ').nth(1)?.parse().ok()?;
        (end == FIRST_OFFSET + 2).then_some(())
    });
    let dir = voter.data_dir(1);
    let moved = dir.with_extension("moved");
    fs::rename(&dir, &moved)?;
    let status = voter.wait_for_end(1)?;
    let log = voter.log(1);
    assert_eq!(status.code(), Some(3), "{log}");
    let last = log.lines().last().expect("a line");
    assert!(
        last.starts_with("quorate: the log directory was removed"),
        "{log}"
    );
    assert!(last.contains("partition.metadata"), "{log}");

    fs::rename(&moved, &dir)?;
    voter.start_all()?;
    assert_eq!(read_all(&voter.bootstrap()).len(), 2);
    Ok(voter.stop(1)?)
}
