//! A quorum that keeps the latest record of each key: its disks hold little more than that, and
//! every reader and every new node gets the whole state.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    RawClient, TestResult, assert_refused, commit_offset, committed_offset, get, quorate, read_all,
    run, s, voters, wait_for,
};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::Voters;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;

type State = BTreeMap<Vec<u8>, Vec<u8>>;

/// INVALID_RECORD.
const INVALID: i16 = 87;
const KEYS: u32 = 40;
const RECORDS_IN_BATCH: u32 = 50;

/// A batch of records for some of the keys; a few delete theirs.
fn updates(round: u32, state: &mut State) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    for number in 0..RECORDS_IN_BATCH {
        let chance = (round * RECORDS_IN_BATCH + number).wrapping_mul(2_654_435_761) >> 8;
        let key = format!("key {}", chance % KEYS).into_bytes();
        let value = format!("{round} {number} {}", "x".repeat(200)).into_bytes();
        let is_deleted = chance.is_multiple_of(11);
        builder.push(NewRecord {
            timestamp: 1,
            key: Some(&key),
            value: Some(&*value).filter(|_| !is_deleted),
            headers: &[],
        });
        match is_deleted {
            true => state.remove(&key),
            false => state.insert(key, value),
        };
    }
    builder.build()
}

/// Appends `rounds` batches, whoever leads.
fn append(voters: &Voters, rounds: std::ops::Range<u32>, state: &mut State) {
    let mut client = None;
    for round in rounds {
        let batch = updates(round, state);
        wait_for("an append", s(60), || {
            if client.is_none() {
                let leader = voters.try_leader()?.leader_id;
                client = RawClient::connect(&voters.address(leader)).ok();
            }
            let answer = client.as_mut()?.produce(&batch);
            let is_done = answer.is_ok_and(|answer| answer.error == 0);
            if !is_done {
                client = None;
            }
            is_done.then_some(())
        });
    }
}

/// What a consumer from the beginning knows in the end, and how many records it took.
fn state_read(bootstrap: &str) -> (State, usize) {
    let mut state = State::new();
    let (mut count, mut last) = (0, -1);
    for record in read_all(bootstrap) {
        assert!(record.offset > last, "{} after {last}", record.offset);
        (count, last) = (count + 1, record.offset);
        let key = record.key.expect("a key");
        match record.value {
            Some(value) => state.insert(key, value),
            None => state.remove(&key),
        };
    }
    (state, count)
}

fn status(voters: &Voters, id: i32) -> Option<Value> {
    let answer = get(&voters.admin_address(id), "/api/status").ok()?;
    serde_json::from_str(&answer.body).ok()
}

fn log_start(voters: &Voters, id: i32) -> Option<i64> {
    status(voters, id)?["quorum"]["log_start_offset"].as_i64()
}

fn ask(voters: &Voters, arguments: &[&str]) -> String {
    run(voters.client(arguments), "", s(30)).expect_success()
}

/// Bytes of the segments and snapshots that hold records.
fn bytes_kept(voters: &Voters, id: i32) -> u64 {
    let files = fs::read_dir(voters.log_dir(id)).expect("a log").flatten();
    let holds = |name: &str| name.ends_with(".log") || name.ends_with(".checkpoint");
    let files = files.filter(|file| file.file_name().to_str().is_some_and(holds));
    files
        .map(|file| file.metadata().map_or(0, |of| of.len()))
        .sum()
}

#[test]
fn compacted_quorum_stays_small_and_everybody_gets_its_state() -> TestResult {
    let segment = 128 * 1024;
    let mut voters = voters(3)
        .observers(1)
        .setting(format!("internal.metadata.log.segment.bytes={segment}"))
        .setting("metadata.log.max.record.bytes.between.snapshots=65536")
        .start()?;
    let mut state = State::new();
    append(&voters, 0..20, &mut state);
    // The configuration names the voters, so replicas of older releases may be among them.
    let refused = run(
        voters.client(&["quorum", "policy", "--set", "cleanup.policy=compact"]),
        "",
        s(30),
    );
    assert_refused(&refused, &["quorate quorum upgrade"]);
    ask(&voters, &["quorum", "upgrade"]);
    let said = ask(
        &voters,
        &["quorum", "policy", "--set", "cleanup.policy=compact"],
    );
    assert!(said.contains("cleanup.policy=compact"), "{said}");

    let leader = voters.leader()?.leader_id;
    let mut client = RawClient::connect(&voters.address(leader))?;
    let refused = client.produce(&crate::common::batch(b"no key"))?;
    assert_eq!(refused.error, INVALID);
    assert!(commit_offset(voters.port(leader), "g", 17).is_none());
    append(&voters, 20..300, &mut state);
    for id in 1..=4 {
        wait_for("the log to begin later", s(60), || {
            (log_start(&voters, id)? > 5_000).then_some(())
        });
        // 15,000 records take 3.3 MB.
        wait_for("the disk to hold little more than the state", s(60), || {
            (bytes_kept(&voters, id) < 8 * segment).then_some(())
        });
    }
    let (found, count) = state_read(&voters.bootstrap());
    assert_eq!(found, state);
    assert!(count < 5_000, "{count} records");

    // A killed voter, and one whose disk is gone.
    voters.kill(1)?;
    voters.start(1)?;
    voters.wait_until_caught_up(1)?;
    ask(&voters, &["quorum", "remove-voter", "--id", "2"]);
    voters.kill(2)?;
    fs::remove_dir_all(voters.data_dir(2))?;
    let config = voters.config(2).to_string_lossy().into_owned();
    let arguments = [
        "format",
        "--config",
        &*config,
        "--cluster-id",
        "from-quorum",
    ];
    quorate(&arguments, "", s(30)).expect_success();
    voters.start(2)?;
    append(&voters, 300..320, &mut state);
    ask(&voters, &["quorum", "add-voter", "--id", "2"]);
    assert!(log_start(&voters, 2) > Some(5_000), "it loaded a snapshot");
    for id in [1, 2] {
        wait_for("it to lead", s(60), || {
            run(voters.transfer(id), "", s(30));
            (voters.try_leader()?.leader_id == id).then_some(())
        });
        assert_eq!(state_read(&voters.address(id)).0, state, "voter {id}");
        assert_eq!(committed_offset(&voters, "g"), Some(17), "voter {id}");
    }
    back_up_and_restore(&voters, &state)
}

/// A new quorum begins with a backup of this one.
fn back_up_and_restore(voters: &Voters, state: &State) -> TestResult {
    let dir = crate::common::scratch_dir();
    let file = dir.path().join("quorum.snapshot");
    let file = file.to_string_lossy();
    let saved = ask(voters, &["snapshot", "save", &*file]);
    assert!(saved.contains("cleanup.policy=compact"), "{saved}");
    let inspected = quorate(&["snapshot", "inspect", "--json", &*file], "", s(30));
    let inspected: Value = serde_json::from_str(&inspected.expect_success())?;
    let end = voters.leader()?.high_watermark.0;
    assert_eq!(inspected["end_offset"], end);

    let mut new = crate::common::voter().configure()?;
    let text = fs::read_to_string(new.config(1))?;
    let lines = text.lines();
    let lines = lines.filter(|line| !line.starts_with("controller.quorum.voters"));
    let text = lines.collect::<Vec<_>>().join("\n");
    let itself = new.peer_address(1);
    let text = format!("{text}\ncontroller.quorum.bootstrap.servers={itself}\n");
    fs::write(new.config(1), text)?;
    let config = new.config(1).to_string_lossy().into_owned();
    let arguments = [
        "format",
        "--config",
        &*config,
        "--standalone",
        "--from",
        &*file,
    ];

    // A damaged backup is named, and nothing is formatted.
    let sound = fs::read(&*file)?;
    let mut damaged = sound.clone();
    damaged[sound.len() / 2] ^= 1;
    fs::write(&*file, damaged)?;
    assert_refused(
        &quorate(&arguments, "", s(30)),
        &[&*file, "Use another backup"],
    );
    fs::write(&*file, &sound[..sound.len() / 2])?;
    assert_refused(
        &quorate(&arguments, "", s(30)),
        &[&*file, "Use another backup"],
    );
    fs::write(&*file, sound)?;

    quorate(&arguments, "", s(30)).expect_success();
    new.start_all()?;
    assert_eq!(state_read(&new.bootstrap()).0, *state);
    let mut state = state.clone();
    append(&new, 0..5, &mut state);
    new.kill(1)?;
    new.start_all()?;
    assert_eq!(state_read(&new.bootstrap()).0, state);
    let ids = [status(&new, 1), status(voters, 1)];
    let ids = ids.map(|one| one.expect("a status")["node"]["cluster_id"].clone());
    assert_ne!(ids[0], ids[1], "the new quorum is another cluster");
    assert_eq!(committed_offset(&new, "g"), Some(17));
    Ok(())
}

#[test]
fn old_records_go_by_the_size_of_the_log() -> TestResult {
    let voters = voters(3)
        .setting("internal.metadata.log.segment.bytes=65536")
        .start()?;
    ask(&voters, &["quorum", "upgrade"]);
    let settings = ["cleanup.policy=delete", "retention.bytes=200000"];
    let arguments = [
        "quorum",
        "policy",
        "--set",
        settings[0],
        "--set",
        settings[1],
    ];
    ask(&voters, &arguments);
    append(&voters, 0..100, &mut State::new());
    for id in 1..=3 {
        wait_for("old records to go", s(60), || {
            (log_start(&voters, id)? > 1_000).then_some(())
        });
    }
    let leader = voters.leader()?.leader_id;
    let mut client = RawClient::connect(&voters.address(leader))?;
    assert_eq!(client.fetch(0, 0)?.error, 1, "OFFSET_OUT_OF_RANGE");
    let first = ask(&voters, &["tail"]);
    let first = first
        .split(':')
        .next()
        .and_then(|offset| offset.parse().ok());
    assert!(first > Some(1_000), "{first:?}");
    Ok(())
}
