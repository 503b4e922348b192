//! Tests that an idle quorum with short timeouts keeps its leader and continues to serve readers.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::{RawClient, TestResult, pause, s, voters, wait_for};
use std::time::{Duration, Instant};

/// Timeouts that are shorter than the maximum wait in the Fetch requests of Kafka's followers.
const LINES: &str = "
controller.quorum.fetch.timeout.ms=400
controller.quorum.election.timeout.ms=400
controller.quorum.request.timeout.ms=400
";

#[test]
fn an_idle_quorum_with_short_timeouts_keeps_its_leader_and_serves_readers() -> TestResult {
    let voters = voters(3).setting(LINES).start()?;
    // Wait until the initial elections are over.
    let mut before = voters.leader()?;
    let mut elected_at = Instant::now();
    wait_for("a leader that stays for a second", || {
        let now = voters.try_leader()?;
        if now.leader_epoch != before.leader_epoch {
            before = now;
            elected_at = Instant::now();
        }
        (elected_at.elapsed() >= s(1)).then_some(())
    });
    let address = voters.address(before.leader_id);
    let mut reader = RawClient::connect(&address).expect("a connection");
    let start = Instant::now();
    // The idle time is the input: it lasts ten fetch timeouts.
    while start.elapsed() < s(4) {
        let read = reader.fetch(before.high_watermark.0, 0).expect("an answer");
        assert_eq!(read.error, 0, "after {:?}", start.elapsed());
        pause(Duration::from_millis(20));
    }
    assert_eq!(voters.leader()?.leader_epoch, before.leader_epoch);
    Ok(())
}
