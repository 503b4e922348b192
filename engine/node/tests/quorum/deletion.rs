//! Tests that a node with retention gives back the disk space and the memory of deleted segments.

use crate::common::stranger::resident_bytes;
use crate::common::{RawClient, TestResult, WAIT_TIMEOUT, batch, run, voters, wait_for};
use quorate_testbed::Voters;
use rustix::fs::{Mode, OFlags};
use std::fs::{self, File};
use std::io::Read;
use std::path::PathBuf;

const MIB: u64 = 1 << 20;

fn with_small_segments(count: u16) -> TestResult<Voters> {
    Ok(voters(count)
        .setting("internal.metadata.log.segment.bytes=4194304")
        .setting("log.tail.bytes=16777216")
        .start()?)
}

fn switch_retention_on(voters: &Voters) {
    let policy = [
        "quorum",
        "policy",
        "--set=conditions=off",
        "--set=cleanup.policy=delete",
        "--set=retention.bytes=4194304",
    ];
    run(voters.client(&policy), "", WAIT_TIMEOUT).expect_success();
}

/// Appends about `bytes` of log, in batches of one small record.
fn append(voters: &Voters, bytes: u64) -> TestResult {
    const IN_FLIGHT: usize = 128;
    let mut client = RawClient::connect(&voters.address(voters.leader()?.leader_id))?;
    let batch = batch(&[b'x'; 256]);
    for _ in 0..bytes / (IN_FLIGHT * batch.len()) as u64 {
        for _ in 0..IN_FLIGHT {
            client.send_produce(&batch)?;
        }
        for _ in 0..IN_FLIGHT {
            assert_eq!(client.receive_produce()?.error, 0);
        }
    }
    Ok(())
}

/// Returns the segments of node 1, oldest first.
fn segments(voters: &Voters) -> Vec<PathBuf> {
    let files = fs::read_dir(voters.log_dir(1)).expect("a log").flatten();
    let mut paths: Vec<_> = files.map(|file| file.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths.sort();
    paths
}

fn wait_until_deleted_segments_are_closed(voters: &Voters) {
    let pid = voters.process(1).expect("it runs");
    wait_for("the node to close its deleted segments", || {
        let files = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
        let mut paths = files.filter_map(|file| fs::read_link(file.path()).ok());
        let is_open = paths.any(|path| path.to_string_lossy().ends_with(".log (deleted)"));
        (!is_open).then_some(())
    });
}

#[test]
fn retention_truncates_only_segment_files_that_nothing_else_references() -> TestResult {
    let voter = with_small_segments(1)?;
    append(&voter, 32 * MIB)?;
    let mut paths = segments(&voter);
    // An early roll can leave a segment that is too small to be freed in steps.
    paths.retain(|path| path.metadata().is_ok_and(|found| found.len() > MIB));
    let contents = [fs::read(&paths[0])?, fs::read(&paths[1])?];
    let backup = voter.data_dir(1).with_extension("backup");
    fs::hard_link(&paths[0], &backup)?;
    let mut reader = File::open(&paths[1])?;
    // This kind of descriptor shows the length, but does not count as an open file.
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let unused = File::from(rustix::fs::open(&paths[2], flags, Mode::empty())?);

    switch_retention_on(&voter);
    wait_for("the unused segment to be truncated", || {
        (unused.metadata().ok()?.len() == 0).then_some(())
    });
    wait_until_deleted_segments_are_closed(&voter);

    assert!(paths[..3].iter().all(|path| !path.exists()));
    assert!(fs::read(backup)? == contents[0], "the hard link changed");
    let mut read = Vec::new();
    reader.read_to_end(&mut read)?;
    assert!(read == contents[1], "the open file changed");
    Ok(())
}

/// The allowance covers huge pages and the allocator's free lists. It is smaller than what a leak
/// of 16 bytes for each record would add.
#[test]
fn memory_stops_growing_once_retention_deletes_segments() -> TestResult {
    const ALLOWANCE: u64 = 8 * MIB;
    let voters = with_small_segments(3)?;
    switch_retention_on(&voters);
    let first = segments(&voters).remove(0);
    let mut samples = [Vec::new(), Vec::new(), Vec::new()];
    for _ in 0..10 {
        append(&voters, 32 * MIB)?;
        for (id, resident) in voters.ids().zip(&mut samples) {
            resident.push(resident_bytes(voters.process(id).expect("it runs")));
        }
    }
    wait_for("retention", || (!first.exists()).then_some(()));
    wait_until_deleted_segments_are_closed(&voters);
    for resident in samples {
        println!("resident bytes after each round: {resident:?}");
        let early = *resident[..3].iter().max().expect("samples");
        let late = *resident[8..].iter().min().expect("samples");
        assert!(late < early + ALLOWANCE, "from {early} to {late} bytes");
    }
    Ok(())
}
