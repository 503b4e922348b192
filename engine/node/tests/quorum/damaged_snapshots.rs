//! A snapshot that rots is replaced by that of another voter.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{RawClient, TestResult, get, read_all, run, s, voters, wait_for};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::Voters;
use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

const KEYS: usize = 200;

/// Appends a record of 2,000 bytes for each key, whoever leads.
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
        let batch = builder.build();
        wait_for("an append", s(60), || {
            let leader = voters.try_leader()?.leader_id;
            let mut client = RawClient::connect(&voters.address(leader)).ok()?;
            (client.produce(&batch).ok()?.error == 0).then_some(())
        });
    }
}

/// The files of a log with this extension, ascending.
pub fn files(voters: &Voters, id: i32, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(voters.log_dir(id)).expect("a log").flatten();
    let paths = entries.map(|entry| entry.path());
    let paths = paths.filter(|path| path.extension().is_some_and(|found| found == extension));
    paths.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Flips a bit of a file in place.
pub fn flip(path: &PathBuf, position: u64) {
    let file = OpenOptions::new().read(true).write(true).open(path);
    let (file, mut byte) = (file.expect("a file"), [0]);
    file.read_exact_at(&mut byte, position).expect("a byte");
    let written = file.write_all_at(&[byte[0] ^ 1], position);
    written.expect("a changed byte");
}

/// Three voters with a compacted log. All keys but the first are only in their snapshots.
pub fn compacted_quorum() -> TestResult<Voters> {
    let voters = voters(3)
        .setting("internal.metadata.log.segment.bytes=131072")
        .setting("metadata.log.max.record.bytes.between.snapshots=65536")
        .start()?;
    let policy = ["quorum", "policy", "--set", "cleanup.policy=compact"];
    for arguments in [&["quorum", "upgrade"][..], &policy] {
        run(voters.client(arguments), "", s(30)).expect_success();
    }
    put(&voters, 0..KEYS);
    let end = voters.leader()?.high_watermark.0;
    put(&voters, std::iter::repeat_n(0, 200));
    for id in 1..=3 {
        wait_for("the log to begin after the keys", s(60), || {
            let first = files(&voters, id, "log").into_iter().next()?;
            let start: i64 = first.file_stem()?.to_str()?.parse().ok()?;
            (start >= end).then_some(())
        });
    }
    Ok(voters)
}

/// Lets the node lead, and reads all keys from it.
pub fn expect_all_keys_at(voters: &Voters, id: i32) {
    wait_for("the node to be ready and sound", s(60), || {
        let ready = get(&voters.admin_address(id), "/readyz?verbose").ok()?;
        (ready.status == 200 && !ready.body.contains("]log:")).then_some(())
    });
    wait_for("it to lead", s(60), || {
        run(voters.transfer(id), "", s(30));
        (voters.try_leader()?.leader_id == id).then_some(())
    });
    let records = read_all(&voters.address(id)).into_iter();
    let keys: BTreeSet<_> = records.map(|record| record.key).collect();
    assert_eq!(keys.len(), KEYS, "voter {id}");
}

/// Damages the snapshot of a running node, also if it makes another one meanwhile.
fn rot_until(voters: &Voters, id: i32, words: &str, mut meanwhile: impl FnMut()) {
    let mut damaged = None;
    wait_for(words, s(60), || {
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
fn leader_with_a_damaged_snapshot_hands_over_and_loads_another() -> TestResult {
    let voters = compacted_quorum()?;
    let first = voters.leader()?;
    let id = first.leader_id;
    let mut client = RawClient::connect(&voters.address(id))?;
    rot_until(&voters, id, "repaired the log", || {
        let _ = client.fetch(5, 0);
        let _ = client.fetch(100, 0);
    });
    assert!(voters.leader()?.leader_epoch > first.leader_epoch);
    expect_all_keys_at(&voters, id);
    Ok(())
}

#[test]
fn damaged_snapshots_of_two_voters_are_found_without_a_reader_and_wait_for_the_third() -> TestResult
{
    let mut voters = compacted_quorum()?;
    voters.stop_all()?;
    for id in [1, 2] {
        // An older one is of no use: the log begins after the keys.
        for snapshot in files(&voters, id, "checkpoint") {
            flip(&snapshot, 200_000);
        }
        voters.start(id)?;
    }
    for id in [1, 2] {
        wait_for("the damage to be named", s(60), || {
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
        let mut voters = voters(3)
            .setting("internal.metadata.log.segment.bytes=131072")
            .format()?;
        voters.set(1, "metadata.log.max.record.bytes.between.snapshots=65536")?;
        voters.start_all()?;
        let set = |voters: &Voters, setting: &str| {
            let command = voters.client(&["quorum", "policy", "--set", setting]);
            run(command, "", s(30)).expect_success();
        };
        run(voters.client(&["quorum", "upgrade"]), "", s(30)).expect_success();
        set(&voters, "cleanup.policy=compact");
        put(&voters, 0..KEYS);
        wait_for("only voter 1 to shorten its log", s(20), || {
            put(&voters, std::iter::repeat_n(0, 10));
            let first = files(&voters, 1, "log").into_iter().next()?;
            let start: usize = first.file_stem()?.to_str()?.parse().ok()?;
            (start > KEYS).then_some(())
        });
        // The timestamps of these records are from 1970.
        set(&voters, "retention.ms=-1");
        set(&voters, policy);
        // A start forgets all but the newest policies.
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
        wait_for("the repair", s(60), || {
            voters.log(1).contains("repaired the log").then_some(())
        });
        expect_all_keys_at(&voters, 1);
    }
    Ok(())
}
