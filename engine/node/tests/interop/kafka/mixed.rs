//! Quorums of Kafka's raft servers and ours: leadership goes back and forth between them while
//! records are appended, and at the end all logs are the same.

use crate::common::{Load, LoadReport, QUORATE, TestResult, read_topic, run, s, scratch_dir};
use crate::quorum::{End, Kind, Quorum, RAFT_TOPIC};
use crate::versions::hex;
use crate::wiretap::Heard;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// Changes of the leader in one test, half of them by SIGKILL, half of them to one of Kafka's.
/// `QUORATE_KAFKA_MOVES` says another number.
const MOVES: usize = 4;

fn moves() -> usize {
    let given = env::var("QUORATE_KAFKA_MOVES").ok();
    given.map_or(MOVES, |given| given.parse().expect("a number of moves"))
}

/// Moves the leadership between Kafka's voters and ours, and compares what came of it.
fn move_leadership(kinds: &[Kind]) -> TestResult {
    move_leadership_of(Quorum::start(kinds)?)
}

fn move_leadership_of(mut quorum: Quorum) -> TestResult {
    let load = Load::start_on(RAFT_TOPIC, &quorum.bootstrap(), 2);
    let mut committed = Vec::new();
    for number in 0..moves() {
        committed.push(quorum.committed());
        hand_over(&mut quorum, number)?;
    }
    let report = finish(&mut quorum, load)?;
    let records = read_topic(&quorum.bootstrap(), RAFT_TOPIC);
    report.assert_all_kept(&records);
    println!(
        "{} records of clients, {} in all",
        report.acked.len(),
        records.len()
    );
    quorum.stop_and_compare(&committed)
}

/// Lets clients come to an end, which they do under one of ours.
fn finish(quorum: &mut Quorum, load: Load) -> TestResult<LoadReport> {
    if quorum.kind(quorum.leader_after(0).leader) == Kind::Kafka {
        hand_over(quorum, moves())?;
    }
    Ok(load.finish())
}

/// Elections that may go to the wrong kind of voter before the right one wins.
const ATTEMPTS: usize = 5;

/// Makes a voter of the other kind lead, by a SIGKILL and a SIGTERM in turn.
fn hand_over(quorum: &mut Quorum, number: usize) -> TestResult {
    let how = [End::Kill, End::Kill, End::Stop, End::Stop][number % 4];
    let old = quorum.kind(quorum.leader_after(0).leader);
    for _ in 0..ATTEMPTS {
        let from = quorum.leader_after(0).leader;
        let mut others = quorum.ids();
        others.retain(|id| *id != from && quorum.kind(*id) != old);
        let to = others[number / 2 % others.len()];
        let after = quorum.hand_over(to, how)?;
        let new = quorum.kind(after.leader);
        println!(
            "{how:?} of {from}: {} ({new:?}) leads epoch {}",
            after.leader, after.epoch
        );
        if new != old {
            return Ok(());
        }
    }
    panic!("{ATTEMPTS} elections, and no leader but of kind {old:?}");
}

#[test]
fn two_of_kafka_and_one_of_ours() -> TestResult {
    move_leadership(&[Kind::Kafka, Kind::Kafka, Kind::Quorate])
}

#[test]
fn one_of_kafka_and_two_of_ours() -> TestResult {
    move_leadership(&[Kind::Kafka, Kind::Quorate, Kind::Quorate])
}

#[test]
fn two_of_kafka_and_one_of_ours_over_tls() -> TestResult {
    let dir = scratch_dir();
    let mut certs = Command::new(QUORATE);
    certs
        .args(["certs", "--node", "node,127.0.0.1", "--dir"])
        .arg(dir.path());
    run(certs, "", s(20)).expect_success();
    let kinds = [Kind::Kafka, Kind::Kafka, Kind::Quorate];
    move_leadership_of(Quorum::start_encrypted(&kinds, dir.path())?)
}

#[test]
fn our_codecs_read_and_write_all_that_kafkas_nodes_say() -> TestResult {
    let mut quorum = Quorum::start_tapped(&[Kind::Kafka, Kind::Kafka, Kind::Quorate])?;
    let load = Load::start_on(RAFT_TOPIC, &quorum.bootstrap(), 1);
    for number in [2, 3] {
        hand_over(&mut quorum, number)?;
    }
    finish(&mut quorum, load)?;
    let Heard { counts, examples } = quorum.check_heard();
    println!("{counts:?}");
    for request in [
        "Fetch v18",
        "ApiVersions v5",
        "Vote v2",
        "BeginQuorumEpoch v1",
        "EndQuorumEpoch v1",
    ] {
        for direction in ["REQ", "RSP"] {
            let kind = format!("{direction} {request}");
            assert!(counts.contains_key(&kind), "no {kind}");
        }
    }
    if env::var_os("REWRITE").is_some() {
        keep(&examples);
    }
    Ok(())
}

/// Keeps them where the tests of the codecs find them.
fn keep(examples: &BTreeMap<String, Vec<u8>>) {
    let mut frames = String::from(
        "# What nodes of Kafka 4.4.0 say to each other in one quorum with a node of Quorate. \
         `REWRITE=1 cargo\n# test -p quorate --test kafka codecs` listens \
         again.\n",
    );
    for (kind, bytes) in examples {
        writeln!(frames, "{kind} {}", hex(bytes)).expect("a string");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../net/wire/testdata/nodes.txt");
    fs::write(path, frames).expect("a file to write");
}

#[test]
fn a_kafka_node_follows_our_leader_as_an_observer() -> TestResult {
    let quorum = Quorum::start_observed(&[Kind::Quorate], &[Kind::Kafka])?;
    let load = Load::start_on(RAFT_TOPIC, &quorum.bootstrap(), 1);
    load.wait_for_acks(500);
    load.finish();
    quorum.stop_and_compare(&[])
}
