//! The records of an idempotent producer are stored exactly once and in order, despite leader
//! failures.

use super::{make_leader, produce_at_leader};
use crate::common::{
    Load, ProducerId, RawClient, TestResult, fault_voters, numbered_batch, read_all, scrape, voter,
    voters, wait_for,
};
use quorate_testbed::Voters;
use std::collections::HashSet;
use std::time::Duration;

/// How often the leader is killed.
const KILLS: usize = 8;
/// The number of acknowledgements to wait for between two kills.
const ACKS_BETWEEN: u64 = 400;

#[test]
fn leader_kills_neither_lose_nor_duplicate_records() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start_idempotent(&bootstrap, 4);
    load.wait_for_acks(ACKS_BETWEEN);
    for _ in 1..=KILLS {
        let old = voters.leader()?;
        voters.kill(old.leader_id)?;
        voters.leader_after(old.leader_epoch)?;
        load.wait_for_acks(ACKS_BETWEEN);
        voters.restart(old.leader_id)?;
    }
    let report = load.finish();
    let log = read_all(&bootstrap);
    report.assert_all_kept(&log);
    report.assert_each_once(&log);
    Ok(())
}

const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;
const INVALID_PRODUCER_EPOCH: i16 = 47;
const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;

/// An idempotent producer that sends single-record batches to the current leader.
struct Producer<'a> {
    voters: &'a Voters,
    id: i64,
}

impl Producer<'_> {
    /// Sends a batch until its result is final, and returns the error code and the offset.
    fn send(&self, epoch: i16, sequence: i32) -> (i16, i64) {
        let value = format!("{epoch} {sequence}");
        let batch = numbered_batch(value.as_bytes(), self.id, epoch, sequence);
        produce_at_leader(self.voters, &batch)
    }

    /// Asserts that resending `sequence` returns `offset`, and that a gap in the sequence is
    /// rejected.
    fn check(&self, sequence: i32, offset: i64) {
        assert_eq!(self.send(0, sequence), (0, offset), "sent again");
        let ahead = self.send(0, sequence + 2);
        assert_eq!(ahead, (OUT_OF_ORDER_SEQUENCE_NUMBER, -1), "behind a gap");
    }
}

fn init(voters: &Voters, id: i32, transactional_id: Option<&str>) -> ProducerId {
    let mut client = RawClient::connect(&voters.address(id)).expect("a connection");
    client
        .init_producer_id(transactional_id)
        .expect("an answer")
}

#[test]
fn every_node_issues_unique_producer_ids_and_refuses_transactions() -> TestResult {
    let voters = voters(3).start()?;
    let mut ids = HashSet::new();
    for node in [1, 2, 3, 1, 2, 3] {
        let ProducerId { error, id, epoch } = init(&voters, node, None);
        assert_eq!((error, epoch), (0, 0));
        assert!(id >= 0 && ids.insert(id), "{id} again");
    }
    let refused = init(&voters, 2, Some("a transaction"));
    assert_eq!(
        (refused.error, refused.id),
        (TRANSACTIONAL_ID_AUTHORIZATION_FAILED, -1)
    );
    Ok(())
}

#[test]
fn retried_batch_keeps_its_offset_after_failover_and_full_restart() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let id = init(&voters, 1, None).id;
    let send = |voters: &Voters, sequence| Producer { voters, id }.send(0, sequence);
    let check = |voters: &Voters, sequence, offset| {
        Producer { voters, id }.check(sequence, offset);
    };
    let (error, first) = send(&voters, 0);
    assert_eq!(error, 0);
    check(&voters, 0, first);

    let old = voters.leader()?;
    voters.kill(old.leader_id)?;
    voters.leader_after(old.leader_epoch)?;
    check(&voters, 0, first);
    let (error, second) = send(&voters, 1);
    assert!(error == 0 && second > first);
    voters.restart(old.leader_id)?;

    let before = voters.leader()?.leader_epoch;
    voters.kill_all(&[1, 2, 3])?;
    voters.start_all()?;
    assert!(voters.leader()?.leader_epoch > before);
    check(&voters, 1, second);
    assert_eq!(send(&voters, 0), (0, first));

    for sequence in 2..7 {
        assert_eq!(send(&voters, sequence).0, 0);
    }
    assert_eq!(send(&voters, 0), (DUPLICATE_SEQUENCE_NUMBER, -1));
    let producer = Producer {
        voters: &voters,
        id,
    };
    assert_eq!(producer.send(1, 3).0, OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(producer.send(1, 0).0, 0);
    assert_eq!(producer.send(0, 7).0, INVALID_PRODUCER_EPOCH);
    let read = read_all(&voters.bootstrap());
    let values: Vec<_> = read.iter().map(|record| record.value.as_deref()).collect();
    let expected: Vec<String> = (0..7).map(|sequence| format!("0 {sequence}")).collect();
    let expected = expected.iter().map(String::as_str).chain(["1 0"]);
    let expected: Vec<_> = expected.map(|value| Some(value.as_bytes())).collect();
    assert_eq!(values, expected);
    Ok(())
}

#[test]
fn a_duplicate_is_answered_no_sooner_than_its_original_is_committed() -> TestResult {
    let voters = voters(3).start()?;
    let id = init(&voters, 1, None).id;
    let producer = Producer {
        voters: &voters,
        id,
    };
    let (error, first) = producer.send(0, 0);
    assert_eq!(error, 0);
    let leader = voters.leader()?.leader_id;
    let followers = voters.others(leader);
    for follower in &followers {
        voters.pause(*follower)?;
    }
    let address = voters.address(leader);
    let mut clients: Vec<_> = (0..3)
        .map(|_| RawClient::connect(&address).expect("a connection"))
        .collect();
    for client in &mut clients {
        let batch = numbered_batch(b"0 1", id, 0, 1);
        client.send_produce(&batch).expect("sent");
    }
    wait_for("the leader holds all three requests", || {
        let metrics = scrape(&voters.admin_address(leader));
        (metrics[r#"quorate_queue_depth{queue="appends"}"#] == 3.0).then_some(())
    });
    let mut committed = RawClient::connect(&address).expect("a connection");
    let batch = numbered_batch(b"0 0", id, 0, 0);
    let answer = committed.produce(&batch).expect("an answer");
    assert_eq!((answer.error, answer.offset), (0, first), "of one that is");
    // The leader has answered a later request, so it had its chance to answer these.
    for client in &mut clients {
        let is_silent = client.is_silent_for(Duration::from_millis(1))?;
        assert!(is_silent, "answered without the followers");
    }
    for follower in &followers {
        voters.resume(*follower)?;
    }
    for client in &mut clients {
        let answer = client.receive_produce().expect("an answer");
        assert_eq!((answer.error, answer.offset), (0, first + 1));
    }
    Ok(())
}

/// Checks that an idle producer can still append after its state has expired on the leader.
/// Redpanda's issue 22670 describes the failure in which its next batch is rejected.
#[test]
fn idle_producer_continues_after_its_state_expires() -> TestResult {
    const FORGOTTEN_AFTER: Duration = Duration::from_secs(2);
    let expiration = format!("producer.id.expiration.ms={}", FORGOTTEN_AFTER.as_millis());
    let voters = voter().setting(expiration).start()?;
    let mut client = RawClient::connect(&voters.address(1))?;
    let id = client.init_producer_id(None).expect("an answer").id;
    let produce = |client: &mut RawClient, sequence| {
        let answer = client.produce(&numbered_batch(b"quiet", id, 0, sequence));
        let answer = answer.expect("an answer");
        assert_eq!(answer.error, 0, "sequence {sequence}");
        answer.offset
    };
    let first = produce(&mut client, 0);
    assert_eq!(produce(&mut client, 1), first + 1);
    // Elapsed time is the input: the producer id must expire.
    let is_silent = client.is_silent_for(2 * FORGOTTEN_AFTER);
    assert!(is_silent.expect("a connection"));
    assert_eq!(produce(&mut client, 2), first + 2);
    assert_eq!(produce(&mut client, 2), first + 2, "sent again");
    assert_eq!(produce(&mut client, 3), first + 3);
    Ok(())
}

#[test]
fn new_producers_batches_stay_in_sequence_after_other_producers_were_evicted() -> TestResult {
    let voters = voters(3).setting("producer.ids.max=16").start()?;
    for _ in 0..17 {
        let (voters, id) = (&voters, init(&voters, 1, None).id);
        assert_eq!(Producer { voters, id }.send(0, 0).0, 0);
    }
    let id = init(&voters, 1, None).id;
    let next = voters.leader()?.leader_id % 3 + 1;
    let mut client = RawClient::connect(&voters.address(next))?;
    let mut send = |sequence| {
        let batch = numbered_batch(b"value", id, 0, sequence);
        client.produce(&batch).expect("a response").error
    };
    assert_eq!(send(0), 6, "a follower");
    make_leader(&voters, next);
    let mut settled = |sequence| {
        let is_final = |error: &i16| !matches!(error, 6 | 7 | 19);
        wait_for("a result", || Some(send(sequence)).filter(is_final))
    };
    assert_eq!(
        [1, 0, 1].map(&mut settled),
        [OUT_OF_ORDER_SEQUENCE_NUMBER, 0, 0]
    );
    Ok(())
}
