//! Readers are shown what a majority has, and are never told the past by a leader that has been
//! replaced and does not know it.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common;

use common::{RawClient, TestResult, batch, s, voters, wait_for};
use quorate_testbed::Voters;
use std::thread;
use std::time::{Duration, Instant};

/// How often the leader is replaced.
const ROUNDS: usize = 4;

/// A leader without followers gives up after 3 s.
const LEADERSHIP: Duration = Duration::from_millis(3_500);

fn client(voters: &Voters, id: i32) -> RawClient {
    RawClient::connect(&voters.address(id)).expect("a connection")
}

/// Appends at whichever of these voters leads; the record's offset.
fn append(voters: &Voters, ids: &[i32]) -> i64 {
    wait_for("another leader commits", s(20), || {
        let addresses = ids.iter().map(|id| voters.address(*id));
        let mut clients = addresses.filter_map(|address| RawClient::connect(&address).ok());
        let produced = clients.find_map(|mut client| {
            let answer = client.produce(&batch(b"news")).ok()?;
            (answer.error == 0).then_some(answer)
        });
        produced.map(|produced| produced.offset)
    })
}

/// The question waits in the socket of a leader that stands still. When it goes on, another one has
/// been elected, and its own time is not over yet.
#[test]
fn paused_leader_returns_no_stale_high_watermark_after_it_resumes() -> TestResult {
    let voters = voters(3).start()?;
    for _ in 0..ROUNDS {
        let leader = voters.leader()?.leader_id;
        let mut reader = client(&voters, leader);
        let end = append(&voters, &[leader]) + 1;
        assert_eq!(reader.fetch(end, 0).expect("an answer").high_watermark, end);

        voters.pause(leader)?;
        // Its threads do not stop at the same moment.
        thread::sleep(Duration::from_millis(200));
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

/// Whoever asks for fewer acknowledgements must not move what others see.
#[test]
fn uncommitted_records_stay_invisible_for_every_acks_value() -> TestResult {
    let voters = voters(3).start()?;
    let leader = voters.leader()?.leader_id;
    let end = append(&voters, &[leader]) + 1;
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
    let start = Instant::now();
    while start.elapsed() < LEADERSHIP {
        let answer = reader.fetch(end, 50).expect("an answer");
        assert!(
            answer.error != 0 || answer.high_watermark == end,
            "{answer:?}"
        );
        assert!(answer.high_watermark <= end, "{answer:?}");
    }
    for follower in followers {
        voters.resume(follower)?;
    }
    assert!(append(&voters, &[1, 2, 3]) >= end);
    Ok(())
}
