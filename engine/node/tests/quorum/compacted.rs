//! Compaction and retention keep disk usage small, while readers and new nodes of a compacted log
//! still receive the complete state.

use super::{change_voter, make_leader, produce_at_leader, run_until_success};
use crate::common::keys::set_policy;
use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, assert_refused, commit_offset, committed_offset,
    fault_voters, fixed_voter, fixed_voters, get, quorate, read_all, run, voters, wait_for,
};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::Voters;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;

type State = BTreeMap<Vec<u8>, Vec<u8>>;

/// Kafka's INVALID_RECORD error code.
const INVALID: i16 = 87;
const KEYS: u32 = 40;
const RECORDS_IN_BATCH: u32 = 50;

/// Builds a batch of pseudo-random updates and tombstones, and applies it to `state`.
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
            value: (!is_deleted).then_some(&*value),
            headers: &[],
        });
        if is_deleted {
            state.remove(&key);
        } else {
            state.insert(key, value);
        };
    }
    builder.build()
}

/// Commits one batch for each round at the current leader.
fn append(voters: &Voters, rounds: std::ops::Range<u32>, state: &mut State) {
    let mut client = None;
    for round in rounds {
        let batch = updates(round, state);
        wait_for("an append", || {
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

/// Consumes the whole log, and returns the resulting state and the number of records read.
fn state_read(bootstrap: &str) -> (State, usize) {
    let mut state = State::new();
    let mut count = 0;
    let mut last = -1;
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

/// Returns the total size of a node's segments and snapshots.
fn log_disk_bytes(voters: &Voters, id: i32) -> u64 {
    let files = fs::read_dir(voters.log_dir(id)).expect("a log").flatten();
    let holds = |name: &str| name.ends_with(".log") || name.ends_with(".checkpoint");
    let files = files.filter(|file| file.file_name().to_str().is_some_and(holds));
    files
        .map(|file| file.metadata().map_or(0, |of| of.len()))
        .sum()
}

/// A log with static voters has version 0, which cannot begin with a snapshot.
#[test]
fn static_voters_refuse_compaction_until_they_are_upgraded() -> TestResult {
    let voters = fixed_voters(3).start()?;
    let compact = || set_policy(&voters, &["cleanup.policy=compact"]);
    assert_refused(&compact(), &["quorate quorum upgrade"]);
    run(voters.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    assert!(
        compact()
            .expect_success()
            .contains("cleanup.policy=compact")
    );
    Ok(())
}

#[test]
fn compacted_log_stays_small_and_every_reader_gets_its_full_state() -> TestResult {
    let segment = 128 * 1024;
    let mut voters = fault_voters(3)
        .observers(1)
        .setting(format!("internal.metadata.log.segment.bytes={segment}"))
        .setting("metadata.log.max.record.bytes.between.snapshots=65536")
        .start()?;
    let mut state = State::new();
    append(&voters, 0..20, &mut state);

    let said = run_until_success(
        &voters,
        &["quorum", "policy", "--set", "cleanup.policy=compact"],
    );
    assert!(said.contains("cleanup.policy=compact"), "{said}");

    let (error, _) = produce_at_leader(&voters, &crate::common::batch(b"no key"));
    assert_eq!(error, INVALID);
    wait_for("an offset commit", || {
        let port = voters.port(voters.try_leader()?.leader_id);
        commit_offset(port, "g", 17).is_none().then_some(())
    });
    append(&voters, 20..300, &mut state);
    for id in 1..=4 {
        wait_for("the log to begin later", || {
            (log_start(&voters, id)? > 5_000).then_some(())
        });
        // 15,000 records take 3.3 MB.
        wait_for("the disk to hold little more than the state", || {
            (log_disk_bytes(&voters, id) < 8 * segment).then_some(())
        });
    }
    let (found, count) = state_read(&voters.bootstrap());
    assert_eq!(found, state);
    assert!(count < 5_000, "{count} records");

    // Voter 1 crashes, and then voter 2 loses its disk.
    voters.kill(1)?;
    voters.start(1)?;
    voters.wait_until_caught_up(1)?;
    change_voter(&voters, "remove-voter", 2, 2);
    voters.kill(2)?;
    fs::remove_dir_all(voters.data_dir(2))?;
    voters.start(2)?;
    append(&voters, 300..320, &mut state);
    voters.wait_until_caught_up(2)?;
    change_voter(&voters, "add-voter", 2, 3);
    assert!(log_start(&voters, 2) > Some(5_000), "it loaded a snapshot");
    for id in [1, 2] {
        make_leader(&voters, id);
        assert_eq!(state_read(&voters.address(id)).0, state, "voter {id}");
        assert_eq!(committed_offset(&voters, "g"), Some(17), "voter {id}");
    }
    back_up_and_restore(&voters, &state)
}

/// Restores a backup of `voters` into a new quorum, and checks that it contains `state`.
fn back_up_and_restore(voters: &Voters, state: &State) -> TestResult {
    let dir = crate::common::scratch_dir();
    let file = dir.path().join("quorum.snapshot");
    let file = file.to_string_lossy();
    let before = voters.leader()?.high_watermark.0;
    let saved = run_until_success(voters, &["snapshot", "save", &*file]);
    assert!(saved.contains("cleanup.policy=compact"), "{saved}");
    let inspected = quorate(&["snapshot", "inspect", "--json", &*file], "", WAIT_TIMEOUT);
    let inspected: Value = serde_json::from_str(&inspected.expect_success())?;
    // These two offsets differ only if an election has appended a control record.
    let after = voters.leader()?.high_watermark.0;
    let end = inspected["end_offset"].as_i64().expect("an offset");
    assert!((before..=after).contains(&end), "{before} {end} {after}");

    let mut new = fixed_voter().configure()?;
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

    // `format` rejects a damaged backup with an error that names the file.
    let sound = fs::read(&*file)?;
    let mut damaged = sound.clone();
    damaged[sound.len() / 2] ^= 1;
    fs::write(&*file, damaged)?;
    assert_refused(
        &quorate(&arguments, "", WAIT_TIMEOUT),
        &[&*file, "Use another backup"],
    );
    fs::write(&*file, &sound[..sound.len() / 2])?;
    assert_refused(
        &quorate(&arguments, "", WAIT_TIMEOUT),
        &[&*file, "Use another backup"],
    );
    fs::write(&*file, sound)?;

    quorate(&arguments, "", WAIT_TIMEOUT).expect_success();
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
fn size_based_retention_removes_old_records() -> TestResult {
    const SEGMENT_BYTES: u64 = 65_536;
    const RETENTION_BYTES: u64 = 200_000;
    let voters = voters(3)
        .setting(format!(
            "internal.metadata.log.segment.bytes={SEGMENT_BYTES}"
        ))
        .start()?;
    let settings = [
        "conditions=off",
        "cleanup.policy=delete",
        &format!("retention.bytes={RETENTION_BYTES}"),
        // Otherwise the records would expire by their old timestamps.
        "retention.ms=-1",
    ];
    set_policy(&voters, &settings).expect_success();
    append(&voters, 0..100, &mut State::new());
    let log_bytes = |id| status(&voters, id)?["quorum"]["log"]["bytes"].as_u64();
    for id in 1..=3 {
        wait_for("old records to go", || {
            let is_small = log_bytes(id)? < RETENTION_BYTES + SEGMENT_BYTES;
            (is_small && log_start(&voters, id)? > 1_000).then_some(())
        });
    }
    let leader = voters.leader()?.leader_id;
    let kept_bytes = log_bytes(leader);
    assert!(kept_bytes >= Some(RETENTION_BYTES), "{kept_bytes:?}");
    let mut client = RawClient::connect(&voters.address(leader))?;
    assert_eq!(client.fetch(0, 0)?.error, 1, "OFFSET_OUT_OF_RANGE");
    let first = run(voters.client(&["tail"]), "", WAIT_TIMEOUT).expect_success();
    let first = first
        .split(':')
        .next()
        .and_then(|offset| offset.parse().ok());
    assert!(first > Some(1_000), "{first:?}");
    Ok(())
}
