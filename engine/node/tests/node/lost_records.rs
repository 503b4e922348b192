//! Tests that a crashed node refuses to start if its newest or oldest records are missing.
//! Otherwise it could spread the loss of acknowledged records to the other voters.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    FIRST_OFFSET, TestResult, WAIT_TIMEOUT, assert_refused, contents, quorate, read_all,
    run_to_exit, voter, wait_for,
};
use quorate_format::batches;
use quorate_testbed::{Voters, wait_for_placement};
use std::fs;
use std::path::{Path, PathBuf};

const END_CHECKPOINT_FILE: &str = "quorate-end.tmp";

/// A single voter that was killed after it had acknowledged records.
struct KilledVoter {
    voter: Voters,
    log: PathBuf,
    /// The segment files in offset order.
    segments: Vec<PathBuf>,
}

fn records(count: usize) -> String {
    (0..count).map(|n| format!("record {n}\n")).collect()
}

fn segments(log: &Path) -> Vec<PathBuf> {
    let names = fs::read_dir(log)
        .expect("a log")
        .map(|entry| entry.expect("an entry").path());
    let mut found: Vec<_> = names
        .filter(|path| path.extension().is_some_and(|e| e == "log"))
        .collect();
    found.sort();
    found
}

impl KilledVoter {
    fn new() -> TestResult<Self> {
        let mut voter = voter().configure()?;
        let log = voter.log_dir(1);
        for count in [10, 1000] {
            voter.start_all()?;
            voter.append(&records(count))?;
            wait_for_placement(&log);
            voter.kill(1)?;
        }
        let segments = segments(&log);
        assert_eq!(segments.len(), 2, "one of each start");
        Ok(Self {
            voter,
            log,
            segments,
        })
    }

    fn last(&self) -> &Path {
        self.segments.last().expect("a segment")
    }

    /// Asserts that both the node and `quorate log verify` reject the log and name `file`.
    fn assert_refused(&self, what: &str, file: &Path, words: &[&str]) {
        let before = contents(&self.voter.data_dir(1));
        let file = file.to_string_lossy();
        let mut expected = vec![&*file, "docs/repair.md"];
        expected.extend(words);
        assert_refused(&run_to_exit(&self.voter, 1), &expected);
        let verified = quorate(
            &["log", "verify", &self.log.to_string_lossy()],
            "",
            WAIT_TIMEOUT,
        );
        assert_eq!(verified.status.code(), Some(1), "{what}: {verified:?}");
        assert!(verified.stderr.contains(&*file), "{what}: {verified:?}");
        assert_eq!(contents(&self.voter.data_dir(1)), before, "{what}");
    }

    fn assert_starts_with(&mut self, records: usize) -> TestResult {
        self.voter.start_all()?;
        assert_eq!(read_all(&self.voter.bootstrap()).len(), records);
        Ok(())
    }
}

#[test]
fn a_killed_node_whose_last_segment_is_empty_cut_or_missing_does_not_start() -> TestResult {
    let mut killed = KilledVoter::new()?;
    let whole = fs::read(killed.last()).expect("a segment");
    let second = batches(&whole).nth(1).expect("two batches").expect("whole");
    for len in [0, second.1.end] {
        fs::write(killed.last(), &whole[..len]).expect("a cut segment");
        killed.assert_refused(&format!("cut to {len}"), killed.last(), &["is truncated"]);
    }
    fs::remove_file(killed.last()).expect("a segment to lose");
    killed.assert_refused("missing", killed.last(), &["is missing"]);
    fs::write(killed.last(), &whole).expect("the segment");
    killed.assert_starts_with(1010)
}

#[test]
fn a_killed_node_whose_last_segment_is_an_older_copy_does_not_start() -> TestResult {
    let mut voter = voter().start()?;
    let log = voter.log_dir(1);
    voter.append(&records(10))?;
    let segment = log.join("00000000000000000000.log");
    let copy = fs::read(&segment).expect("a segment");
    voter.append(&records(1000))?;
    let log_end = FIRST_OFFSET + 1010;
    // The node records its log end offset about once per second.
    wait_for("the note of the log's end", || {
        let note = fs::read_to_string(log.join(END_CHECKPOINT_FILE)).ok()?;
        let end: i64 = note.split(' ').nth(1)?.parse().ok()?;
        (end >= log_end).then_some(())
    });
    voter.kill(1)?;
    let whole = fs::read(&segment).expect("a segment");
    fs::write(&segment, copy).expect("an older copy");
    let segments = segments(&log);
    let mut killed = KilledVoter {
        voter,
        log,
        segments,
    };
    killed.assert_refused(
        "older copy",
        &segment,
        &["older copy", &log_end.to_string()],
    );
    fs::write(&segment, whole).expect("the segment");
    killed.assert_starts_with(1010)
}

#[test]
fn empty_snapshot_file_does_not_replace_a_missing_first_segment() -> TestResult {
    let mut killed = KilledVoter::new()?;
    let first = fs::read(&killed.segments[0]).expect("a segment");
    let name = killed.last().file_stem().expect("a name").to_string_lossy();
    let snapshot = killed.log.join(format!("{name}-0000000001.checkpoint"));
    fs::write(&snapshot, "").expect("a file");
    fs::remove_file(&killed.segments[0]).expect("a segment to lose");
    killed.assert_refused("no first segment", &killed.segments[0], &["is missing"]);
    fs::write(&killed.segments[0], first).expect("the segment");
    fs::remove_file(snapshot).expect("a file");
    killed.assert_starts_with(1010)
}
