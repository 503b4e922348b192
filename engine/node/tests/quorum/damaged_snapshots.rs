//! A voter replaces a corrupt snapshot with a copy from another voter.

use super::{make_leader, produce_at_leader, run_until_success};
use crate::common::{
    FailureDetection, RawClient, TestResult, fault_voters, get, read_all, voters, wait_for,
};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::Voters;
use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

const KEYS: usize = 200;

/// Commits a record of 2,000 bytes for each key at the current leader.
pub fn put(voters: &Voters, keys: impl Iterator<Item = usize>) {
    let keys: Vec<String> = keys.map(|key| format!("key {key}")).collect();
    for keys in keys.chunks(10) {
        let mut builder = BatchBuilder::produced();
        for key in keys {
            builder.push(NewRecord {
                timestamp: 1,
                key: Some(key.as_bytes()),
                value: Some(&[b'v'; 2_000]),
                headers: &[],
            });
        }
        assert_eq!(produce_at_leader(voters, &builder.build()).0, 0);
    }
}

/// Returns the sorted paths in a node's log directory that have this extension.
pub fn files(voters: &Voters, id: i32, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(voters.log_dir(id)).expect("a log").flatten();
    let paths = entries.map(|entry| entry.path());
    let paths = paths.filter(|path| path.extension().is_some_and(|found| found == extension));
    paths.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Flips a bit of a file in place.
pub fn flip(path: &PathBuf, position: u64) {
    let file = OpenOptions::new().read(true).write(true).open(path);
    let file = file.expect("a file");
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).expect("a byte");
    let written = file.write_all_at(&[byte[0] ^ 1], position);
    written.expect("a changed byte");
}

/// Starts three voters with a compacted log, in which all keys except the first exist only in
/// snapshots.
pub fn compacted_quorum() -> TestResult<Voters> {
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .setting("internal.metadata.log.segment.bytes=131072")
        .setting("metadata.log.max.record.bytes.between.snapshots=65536")
        .start()?;
    let policy = ["quorum", "policy", "--set", "cleanup.policy=compact"];
    run_until_success(&voters, &policy);
    put(&voters, 0..KEYS);
    let end = voters.leader()?.high_watermark.0;
    put(&voters, std::iter::repeat_n(0, 200));
    for id in 1..=3 {
        wait_for("the log to begin after the keys", || {
            let first = files(&voters, id, "log").into_iter().next()?;
            let start: i64 = first.file_stem()?.to_str()?.parse().ok()?;
            (start >= end).then_some(())
        });
    }
    Ok(voters)
}

/// Waits until node `id` is healthy, makes it the leader, and checks that it serves all keys.
pub fn expect_all_keys_at(voters: &Voters, id: i32) {
    wait_for("the node to be ready and sound", || {
        let ready = get(&voters.admin_address(id), "/readyz?verbose").ok()?;
        (ready.status == 200 && !ready.body.contains("]log:")).then_some(())
    });
    make_leader(voters, id);
    let records = read_all(&voters.address(id)).into_iter();
    let keys: BTreeSet<_> = records.map(|record| record.key).collect();
    assert_eq!(keys.len(), KEYS, "voter {id}");
}

/// Corrupts the newest snapshot of a running node until it logs `words`. Calls `meanwhile` on every
/// poll.
fn corrupt_snapshot_until(voters: &Voters, id: i32, words: &str, mut meanwhile: impl FnMut()) {
    let mut damaged = None;
    wait_for(words, || {
        let log = voters.log(id);
        let newest = files(voters, id, "checkpoint").pop()?;
        let end: i64 = newest
            .file_name()?
            .to_str()?
            .split_once('-')?
            .0
            .parse()
            .ok()?;
        // A snapshot that was nearly finished can replace the damaged one, without any repair.
        let is_own = log.contains(&format!("made a snapshot of the log end_offset={end} "));
        let is_due = !log.contains("is damaged") || is_own && !log.contains(words);
        if is_due && damaged != Some(end) {
            flip(&newest, 200_000);
            damaged = Some(end);
        }
        meanwhile();
        log.contains(words).then_some(())
    });
}

#[test]
fn leader_with_a_damaged_snapshot_transfers_leadership_and_downloads_a_new_one() -> TestResult {
    let voters = compacted_quorum()?;
    let first = voters.leader()?;
    let id = first.leader_id;
    let mut client = RawClient::connect(&voters.address(id))?;
    corrupt_snapshot_until(&voters, id, "repaired the log", || {
        let _ = client.fetch(5, 0);
        let _ = client.fetch(100, 0);
    });
    assert!(voters.leader()?.leader_epoch > first.leader_epoch);
    expect_all_keys_at(&voters, id);
    Ok(())
}

#[test]
fn two_voters_find_snapshot_damage_by_scrubbing_and_repair_from_the_third() -> TestResult {
    let mut voters = compacted_quorum()?;
    voters.stop_all()?;
    for id in [1, 2] {
        // Older snapshots are corrupted too, and the keys are no longer in the log.
        for snapshot in files(&voters, id, "checkpoint") {
            flip(&snapshot, 200_000);
        }
        voters.start(id)?;
    }
    for id in [1, 2] {
        wait_for("the damage to be named", || {
            let ready = get(&voters.admin_address(id), "/readyz?verbose").ok()?;
            ready.body.contains("[-]log: DAMAGED").then_some(())
        });
    }
    voters.start(3)?;
    for id in [1, 2] {
        expect_all_keys_at(&voters, id);
    }
    Ok(())
}

#[test]
fn leader_that_has_never_compacted_makes_a_snapshot_for_a_damaged_voter() -> TestResult {
    for policy in ["cleanup.policy=keep", "cleanup.policy=delete"] {
        let mut voters = fault_voters(3)
            .setting("internal.metadata.log.segment.bytes=131072")
            .configure()?;
        voters.set(1, "metadata.log.max.record.bytes.between.snapshots=65536")?;
        voters.start_all()?;
        let set = |voters: &Voters, setting: &str| {
            run_until_success(voters, &["quorum", "policy", "--set", setting]);
        };
        set(&voters, "conditions=off");
        set(&voters, "cleanup.policy=compact");
        put(&voters, 0..KEYS);
        wait_for("only voter 1 to shorten its log", || {
            put(&voters, std::iter::repeat_n(0, 10));
            let first = files(&voters, 1, "log").into_iter().next()?;
            let start: usize = first.file_stem()?.to_str()?.parse().ok()?;
            (start > KEYS).then_some(())
        });
        // The timestamps of these records are from 1970.
        set(&voters, "retention.ms=-1");
        set(&voters, policy);
        // A restarted node remembers only the newest policies.
        for day in 2..12 {
            set(
                &voters,
                &format!("delete.retention.ms={}", day * 86_400_000),
            );
        }
        voters.stop_all()?;
        for snapshot in files(&voters, 1, "checkpoint") {
            flip(&snapshot, 200_000);
        }
        voters.start_all()?;
        voters.wait_for_log(1, &["repaired the log"]);
        expect_all_keys_at(&voters, 1);
    }
    Ok(())
}
