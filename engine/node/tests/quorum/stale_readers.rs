//! Tests that readers see only committed records, and that a leader which is unaware of its
//! replacement returns no stale high watermark.

use crate::common::{
    FailureDetection, RawClient, TestResult, WAIT_TIMEOUT, batch, voters, wait_for,
};
use quorate_testbed::Voters;
use std::thread;
use std::time::Duration;

/// The number of times that the leader is replaced.
const ROUNDS: usize = 4;

fn client(voters: &Voters, id: i32) -> RawClient {
    RawClient::connect(&voters.address(id)).expect("a connection")
}

/// Appends a record at whichever of the voters `ids` leads, and returns its offset.
fn append(voters: &Voters, ids: &[i32]) -> i64 {
    wait_for("another leader commits", || {
        let addresses = ids.iter().map(|id| voters.address(*id));
        let mut clients = addresses.filter_map(|address| RawClient::connect(&address).ok());
        let produced = clients.find_map(|mut client| {
            let answer = client.produce(&batch(b"news")).ok()?;
            (answer.error == 0).then_some(answer)
        });
        produced.map(|produced| produced.offset)
    })
}

/// A Fetch waits in the socket of a paused leader. That leader resumes after a successor has been
/// elected, but before its own timeout has expired.
#[test]
fn paused_leader_returns_no_stale_high_watermark_after_it_resumes() -> TestResult {
    // Only the lease protects a Fetch, and the default failure detector does not wait for it.
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    for _ in 0..ROUNDS {
        // An election may replace the leader at any moment before it is paused.
        let (leader, mut reader, end) = wait_for("a leader that serves a read", || {
            let offset = append(&voters, &[1, 2, 3]);
            let leader = voters.try_leader()?.leader_id;
            let mut reader = client(&voters, leader);
            let answer = reader.fetch(offset + 1, 0).expect("an answer");
            assert!(
                answer.error != 0 || answer.high_watermark > offset,
                "{answer:?}"
            );
            (answer.error == 0 && answer.high_watermark == offset + 1).then_some((
                leader,
                reader,
                offset + 1,
            ))
        });
        reader.wait_for_responses(WAIT_TIMEOUT)?;
        voters.pause(leader)?;
        let question = thread::spawn(move || reader.fetch(end, 0));
        let news = append(&voters, &voters.others(leader));
        voters.resume(leader)?;
        let answer = question.join().expect("no panic").expect("an answer");
        assert!(
            answer.error != 0 || answer.high_watermark > news,
            "{answer:?}, but {news} was acknowledged before"
        );
        voters.wait_until_caught_up(leader)?;
    }
    Ok(())
}

/// A producer that requests fewer acknowledgements must not advance the high watermark.
#[test]
fn uncommitted_records_stay_invisible_for_every_acks_value() -> TestResult {
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let leader = voters.leader()?.leader_id;
    let end = append(&voters, &[leader]) + 1;
    let resignations = || voters.log(leader).matches("Resigned").count();
    let resignations_before = resignations();
    let followers = voters.others(leader);
    for follower in &followers {
        voters.pause(*follower)?;
    }
    let mut producers = [0, 1, -1].map(|acks| {
        let mut producer = client(&voters, leader);
        let sent = producer.send_produce_with(acks, &batch(b"of one"));
        sent.expect("a connection");
        producer
    });
    for producer in &mut producers {
        let is_silent = producer.is_silent_for(Duration::from_millis(100));
        assert!(
            is_silent.expect("a connection"),
            "answered without the followers"
        );
    }
    let mut reader = client(&voters, leader);
    wait_for("the leader resigns", || {
        let has_resigned = resignations() > resignations_before;
        let answer = reader.fetch(end, 50).expect("an answer");
        assert!(
            answer.error != 0 || answer.high_watermark == end,
            "{answer:?}"
        );
        assert!(answer.high_watermark <= end, "{answer:?}");
        has_resigned.then_some(())
    });
    for follower in followers {
        voters.resume(follower)?;
    }
    assert!(append(&voters, &[1, 2, 3]) >= end);
    Ok(())
}
