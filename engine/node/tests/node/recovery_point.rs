//! Tests that recovery after a crash scans the log only from its recovery point onwards.

use crate::common::{RawClient, TestResult, WAIT_TIMEOUT, batch, numbered_batch, voter, wait_for};
use std::fs;

const PRODUCERS: i64 = 5_000;

#[test]
fn start_from_a_recovery_point_restores_the_state_of_many_producers() -> TestResult {
    let mut node = voter()
        .setting("internal.metadata.log.segment.bytes=262144")
        .setting("log.unflushed.max.bytes=1048576")
        .setting("log.tail.bytes=1048576")
        .start()?;
    let mut client = RawClient::connect(&node.address(1))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let first_batch = |id| numbered_batch(b"first", id, 0, 0);
    let mut offsets = Vec::new();
    for ids in Vec::from_iter(0..PRODUCERS).chunks(100) {
        client.send_produce_all(&Vec::from_iter(ids.iter().copied().map(first_batch)))?;
        for answer in client.receive_produce_all()? {
            assert_eq!(answer.error, 0);
            offsets.push(answer.offset);
        }
    }
    for _ in 0..30 {
        assert_eq!(client.produce(&batch(&vec![0; 100_000]))?.error, 0);
    }
    let proof = node.log_dir(1).join("quorate-proof.tmp");
    wait_for("a recovery point with all producers", || {
        let bytes = fs::metadata(&proof).ok()?.len();
        (bytes > 30 * PRODUCERS.unsigned_abs()).then_some(())
    });
    node.kill(1)?;
    node.restart(1)?;
    node.leader()?;

    let opened = wait_for("the report of the second start", || {
        let log = node.log(1);
        let mut starts = log.lines().filter(|line| line.contains("log opened"));
        starts.nth(1).map(str::to_owned)
    });
    let (_, rest) = opened.split_once("from offset ").expect(&opened);
    let from: i64 = rest.split(' ').next().unwrap_or_default().parse()?;
    assert!(from > PRODUCERS, "{opened}");
    let mut client = RawClient::connect(&node.address(1))?;
    for id in [0, PRODUCERS - 1] {
        let answer = client.produce(&first_batch(id))?;
        assert_eq!((answer.error, answer.offset), (0, offsets[id as usize]));
    }
    Ok(())
}
