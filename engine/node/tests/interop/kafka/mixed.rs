//! Tests quorums that mix Kafka's raft servers with Quorate nodes. Leadership alternates between
//! the implementations under load, and all logs must be identical at the end.

use crate::common::{
    Load, LoadReport, QUORATE, TestResult, WAIT_TIMEOUT, read_topic, run, scratch_dir,
};
use crate::interop::kafka::quorum::{End, Kind, Quorum, RAFT_TOPIC};
use crate::interop::kafka::versions::hex;
use crate::interop::kafka::wiretap::FrameSummary;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// The default number of leader changes per test, which `QUORATE_KAFKA_MOVES` overrides. Half of
/// them use SIGKILL, and half of them elect a Kafka voter.
const MOVES: usize = 4;

fn moves() -> usize {
    let given = env::var("QUORATE_KAFKA_MOVES").ok();
    given.map_or(MOVES, |given| given.parse().expect("a number of moves"))
}

/// Moves leadership between the Kafka and Quorate voters, and then compares their logs.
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

/// Finishes the load, after electing a Quorate leader because Kafka's server serves no clients.
fn finish(quorum: &mut Quorum, load: Load) -> TestResult<LoadReport> {
    if quorum.kind(quorum.leader_after(0).leader) == Kind::Kafka {
        hand_over(quorum, moves())?;
    }
    Ok(load.finish())
}

/// The maximum number of elections until a voter of the other implementation wins.
const ATTEMPTS: usize = 5;

/// Moves leadership to the other implementation. `number` selects SIGKILL or SIGTERM.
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
fn quorum_of_two_kafka_voters_and_one_quorate_voter_works() -> TestResult {
    move_leadership(&[Kind::Kafka, Kind::Kafka, Kind::Quorate])
}

#[test]
fn quorum_of_one_kafka_voter_and_two_quorate_voters_works() -> TestResult {
    move_leadership(&[Kind::Kafka, Kind::Quorate, Kind::Quorate])
}

#[test]
fn quorum_of_two_kafka_voters_and_one_quorate_voter_works_over_tls() -> TestResult {
    let dir = scratch_dir();
    let mut certs = Command::new(QUORATE);
    certs
        .args(["certs", "--node", "node,127.0.0.1", "--dir"])
        .arg(dir.path());
    run(certs, "", WAIT_TIMEOUT).expect_success();
    let kinds = [Kind::Kafka, Kind::Kafka, Kind::Quorate];
    move_leadership_of(Quorum::start_encrypted(&kinds, dir.path())?)
}

#[test]
fn codecs_round_trip_all_messages_between_kafka_nodes() -> TestResult {
    let mut quorum = Quorum::start_tapped(&[Kind::Kafka, Kind::Kafka, Kind::Quorate])?;
    let load = Load::start_on(RAFT_TOPIC, &quorum.bootstrap(), 1);
    for number in [2, 3] {
        hand_over(&mut quorum, number)?;
    }
    finish(&mut quorum, load)?;
    let FrameSummary { counts, examples } = quorum.check_traffic();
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
        save_examples(&examples);
    }
    Ok(())
}

/// Saves the example frames as test data for the codecs.
fn save_examples(examples: &BTreeMap<String, Vec<u8>>) {
    let mut frames = String::from(
        "# What nodes of Kafka 4.4.0 say to each other in one quorum with a node of Quorate. \
         `REWRITE=1 cargo\n# test -p quorate --test long codecs` listens \
         again.\n",
    );
    for (kind, bytes) in examples {
        writeln!(frames, "{kind} {}", hex(bytes)).expect("a string");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../net/wire/testdata/nodes.txt");
    fs::write(path, frames).expect("a file to write");
}

#[test]
fn kafka_node_follows_a_quorate_leader_as_an_observer() -> TestResult {
    let quorum = Quorum::start_observed(&[Kind::Quorate], &[Kind::Kafka])?;
    let load = Load::start_on(RAFT_TOPIC, &quorum.bootstrap(), 1);
    load.wait_for_acks(500);
    load.finish();
    quorum.stop_and_compare(&[])
}
