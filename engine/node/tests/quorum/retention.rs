//! Tests retention and compaction in a running quorum, and their effect on readers.

use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, call, fault_voters, read_all, run, voters, wait_for,
};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::{Process, TOPIC, Voters, VotersBuilder};
use quorate_wire::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest,
    ListOffsetsResponse, ListOffsetsTopic,
};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

fn quorum_with(voters: VotersBuilder, policy: [&str; 2]) -> TestResult<Voters> {
    let voters = voters
        .setting("internal.metadata.log.segment.bytes=262144")
        .setting("metadata.log.max.record.bytes.between.snapshots=65536")
        .start()?;
    // `quorate start` enables conditions on keys, which exclude retention.
    let unconditional = ["quorum", "policy", "--set", "conditions=off"];
    run(voters.client(&unconditional), "", WAIT_TIMEOUT).expect_success();
    let set = ["quorum", "policy", "--set", policy[0], "--set", policy[1]];
    run(voters.client(&set), "", WAIT_TIMEOUT).expect_success();
    Ok(voters)
}

/// Appends a record whose value has `bytes` bytes, or a tombstone if `bytes` is 0.
fn put(voters: &Voters, timestamp: i64, key: &str, bytes: usize) {
    let mut builder = BatchBuilder::produced();
    let value = vec![b'x'; bytes];
    builder.push(NewRecord {
        timestamp,
        key: Some(key.as_bytes()),
        value: (bytes > 0).then_some(&value[..]),
        headers: &[],
    });
    let batch = builder.build();
    wait_for("an append", || {
        let mut client =
            RawClient::connect(&voters.address(voters.try_leader()?.leader_id)).ok()?;
        (client.produce(&batch).ok()?.error == 0).then_some(())
    });
}

fn list_offset(voters: &Voters, timestamp: i64) -> Option<i64> {
    let request = ListOffsetsRequest {
        topics: vec![ListOffsetsTopic {
            name: TOPIC.into(),
            partitions: vec![ListOffsetsPartition {
                timestamp,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    let response: ListOffsetsResponse = call(voters.port(voters.try_leader()?.leader_id), request);
    let partition = &response.topics[0].partitions[0];
    partition.error_code.is_none().then_some(partition.offset.0)
}

/// Returns the base offsets of a node's segments.
fn segments(voters: &Voters, id: i32) -> Vec<i64> {
    let files = fs::read_dir(voters.log_dir(id)).expect("a log").flatten();
    let base = |file: fs::DirEntry| {
        file.file_name()
            .to_str()?
            .strip_suffix(".log")?
            .parse()
            .ok()
    };
    files.filter_map(base).collect()
}

#[test]
fn retention_empties_a_quiet_log_whatever_its_timestamps_are() -> TestResult {
    let mut voters = quorum_with(
        fault_voters(3),
        ["cleanup.policy=delete", "retention.ms=2000"],
    )?;
    for timestamp in [1_700_000_000_000_000, -1].repeat(5) {
        put(&voters, timestamp, "key", 100_000);
    }
    wait_for("empty logs", || {
        let end = list_offset(&voters, LATEST_TIMESTAMP)?;
        let are_empty = voters.ids().all(|id| segments(&voters, id) == [end]);
        (are_empty && list_offset(&voters, EARLIEST_TIMESTAMP)? == end).then_some(())
    });
    assert_eq!(
        run(voters.client(&["tail"]), "", WAIT_TIMEOUT).expect_success(),
        ""
    );
    let keep = ["quorum", "policy", "--set", "cleanup.policy=keep"];
    run(voters.client(&keep), "", WAIT_TIMEOUT).expect_success();
    voters.stop(1)?;
    voters.kill_all(&[2, 3])?;
    voters.start_all()?;
    put(&voters, 1, "new", 1);
    let printed = run(voters.client(&["tail"]), "", WAIT_TIMEOUT).expect_success();
    assert!(printed.ends_with(": new = x\n"), "{printed}");
    Ok(())
}

#[test]
fn quiet_log_compacts_and_keeps_only_its_last_tombstone() -> TestResult {
    let voters = quorum_with(
        voters(3),
        ["cleanup.policy=compact", "delete.retention.ms=0"],
    )?;
    for (key, bytes) in [("a", 1), ("b", 1), ("b", 2), ("a", 0), ("c", 0)] {
        put(&voters, 1, key, bytes);
    }
    wait_for("the state and the last record", || {
        let printed = run(voters.client(&["tail"]), "", WAIT_TIMEOUT).expect_success();
        let records = printed.lines().filter_map(|line| line.split_once(": "));
        let records: Vec<&str> = records.map(|(_, record)| record).collect();
        (records == ["b = xx", "c = (no value)"]).then_some(())
    });
    assert_eq!(read_all(&voters.bootstrap()).len(), 2);
    Ok(())
}

#[test]
fn tail_command_ends_with_the_correct_state_when_compaction_overtakes_it() -> TestResult {
    let voters = quorum_with(
        voters(3),
        ["cleanup.policy=compact", "delete.retention.ms=600000"],
    )?;
    put(&voters, 1, "user", 1);
    for number in 0..30 {
        put(&voters, 1, &format!("filler {number}"), 100_000);
    }
    put(&voters, 1, "moved", 1);
    put(&voters, 1, "last", 1_000_000);
    // The command blocks on the full pipe while it prints its first Fetch response.
    let mut tail = Process::spawn(voters.client(&["tail"]).stdout(Stdio::piped()))?;
    let mut lines = BufReader::new(tail.stdout.take().expect("a pipe")).lines();
    assert!(lines.next().expect("a record")?.ends_with("user = x"));
    put(&voters, 1, "user", 0);
    for _ in 0..20 {
        put(&voters, 1, "spacer", 100_000);
    }
    put(&voters, 1, "moved", 2);
    let end = wait_for("the end", || list_offset(&voters, LATEST_TIMESTAMP));
    wait_for("compaction", || {
        put(&voters, 1, "more", 100_000);
        let mut bases = voters.ids().flat_map(|id| segments(&voters, id));
        bases.all(|base| base > end).then_some(())
    });
    let rest: Vec<String> = lines.collect::<Result<_, _>>()?;
    assert!(tail.wait()?.success());
    for record in ["user = (no value)", "moved = xx"] {
        assert!(rest.iter().any(|line| line.ends_with(record)), "{record}");
    }
    Ok(())
}

#[test]
fn uncommitted_cleanup_policy_is_neither_acknowledged_nor_described() -> TestResult {
    let mut voters = quorum_with(
        fault_voters(3),
        ["cleanup.policy=delete", "retention.ms=3600000"],
    )?;
    let leader = voters.leader()?.leader_id;
    voters.kill_all(&voters.others(leader))?;
    let set = ["quorum", "policy", "--set", "cleanup.policy=keep"];
    let finished = run(voters.client(&set), "", WAIT_TIMEOUT);
    assert!(!finished.status.success(), "{finished:?}");
    let shown = run(voters.client(&["quorum", "policy"]), "", WAIT_TIMEOUT);
    assert!(!shown.stdout.contains("cleanup.policy=keep"), "{shown:?}");
    Ok(())
}

#[test]
fn retention_limit_can_be_raised_while_the_previous_leader_is_down() -> TestResult {
    let mut voters = quorum_with(
        fault_voters(3),
        ["cleanup.policy=delete", "retention.ms=600000"],
    )?;
    voters.kill(voters.leader()?.leader_id)?;
    let raise = ["quorum", "policy", "--set", "retention.ms=700000"];
    let printed = run(voters.client(&raise), "", WAIT_TIMEOUT).expect_success();
    assert!(printed.contains("retention.ms=700000"), "{printed}");
    Ok(())
}

#[test]
fn removed_dead_voter_does_not_delay_a_policy_change() -> TestResult {
    let mut voters = quorum_with(
        fault_voters(3),
        ["cleanup.policy=keep", "retention.ms=600000"],
    )?;
    let dead = voters.leader()?.leader_id;
    voters.kill(dead)?;
    let others = voters.ids().filter(|id| *id != dead);
    let others = others
        .map(|id| id.to_string())
        .collect::<Vec<_>>()
        .join(",");
    let remove = ["quorum", "reassign", "--voters", &others, "--wait"];
    let delete = ["quorum", "policy", "--set", "cleanup.policy=delete"];
    for arguments in [&remove[..], &delete] {
        run(voters.client(arguments), "", WAIT_TIMEOUT).expect_success();
    }
    Ok(())
}

#[test]
fn misspelt_setting_error_lists_the_valid_settings() -> TestResult {
    let voters = voters(1).start()?;
    let set = voters.client(&["quorum", "policy", "--set", "retention.m=5"]);
    let words = ["retention.m cannot be set", "retention.ms"];
    crate::common::assert_refused(&run(set, "", WAIT_TIMEOUT), &words);
    Ok(())
}
