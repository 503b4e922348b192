//! Tests that an idle quorum with short timeouts keeps its leader and continues to serve readers.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::{RawClient, TestResult, pause, s, voters, wait_for};
use quorate_testbed::Voters;
use std::time::{Duration, Instant};

/// Timeouts that are shorter than the maximum wait in the Fetch requests of Kafka's followers.
const LINES: &str = "
controller.quorum.fetch.timeout.ms=400
controller.quorum.election.timeout.ms=400
controller.quorum.request.timeout.ms=400
";

/// A node that stalls for this long can rightly miss those timeouts.
const STALL: Duration = Duration::from_millis(150);

#[test]
fn an_idle_quorum_with_short_timeouts_keeps_its_leader_and_serves_readers() -> TestResult {
    let voters = voters(3).setting(LINES).start()?;
    wait_for("an idle period that no stall interrupts", || {
        read_while_idle(&voters)
    });
    Ok(())
}

/// Asserts that the leader serves each read. Returns `None` if it fails one after a stall.
fn read_while_idle(voters: &Voters) -> Option<()> {
    // Wait until earlier elections are over.
    let mut before = voters.try_leader()?;
    let mut elected_at = Instant::now();
    wait_for("a leader that stays for a second", || {
        let now = voters.try_leader()?;
        if now.leader_epoch != before.leader_epoch {
            before = now;
            elected_at = Instant::now();
        }
        (elected_at.elapsed() >= s(1)).then_some(())
    });
    let start = Instant::now();
    let mut readers = Vec::from_iter(voters.ids().map(|id| {
        (
            id,
            RawClient::connect(&voters.address(id)).expect("a connection"),
        )
    }));
    let mut responded_at = start;
    let mut has_stalled = false;
    // The idle time is the input: it lasts ten fetch timeouts.
    while start.elapsed() < s(4) {
        // The followers refuse their reads, which only show whether they are running.
        for (id, reader) in &mut readers {
            let read = reader.fetch(before.high_watermark.0, 0).expect("an answer");
            has_stalled |= responded_at.elapsed() >= STALL;
            responded_at = Instant::now();
            if *id == before.leader_id && read.error != 0 {
                assert!(
                    has_stalled,
                    "error {} after {:?}",
                    read.error,
                    start.elapsed()
                );
                return None;
            }
        }
        pause(Duration::from_millis(20));
    }
    let epoch = voters.leader().expect("a leader").leader_epoch;
    has_stalled |= responded_at.elapsed() >= STALL;
    if has_stalled && epoch != before.leader_epoch {
        return None;
    }
    assert_eq!(epoch, before.leader_epoch);
    Some(())
}
