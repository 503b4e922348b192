//! A node loses no records when it is repeatedly killed during log recovery.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{RawClient, TestResult, WAIT_TIMEOUT, batch, read_all, voters, wait_for};
use std::thread;
use std::time::{Duration, Instant};

static VALUE: [u8; 200_000] = [b'x'; 200_000];
const RECORDS: usize = 200;
const ROUNDS: u32 = 40;

#[test]
fn a_node_that_is_killed_while_it_recovers_loses_nothing() -> TestResult {
    let small = "internal.metadata.log.segment.bytes=4194304";
    let mut voter = voters(1).setting(small).start()?;
    let mut client = RawClient::connect(&voter.address(1))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    for _ in 0..RECORDS {
        assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
    }
    voter.kill(1)?;

    let opened = |log: &str| log.matches("log opened").count();
    // Measure an uninterrupted recovery, so that the kills can be spread across its duration.
    let before = opened(&voter.log(1));
    let started = Instant::now();
    voter.start(1)?;
    wait_for("a recovery", || {
        (opened(&voter.log(1)) > before).then_some(())
    });
    let mut whole = started.elapsed();
    voter.kill(1)?;

    let mut in_recovery = 0;
    for round in 0..ROUNDS {
        let before = opened(&voter.log(1));
        voter.start(1)?;
        let length = whole * (round + 1) / ROUNDS;
        // The delay is the input: it selects the phase of recovery that the kill interrupts.
        thread::sleep(length.min(Duration::from_secs(5)));
        voter.kill(1)?;
        if opened(&voter.log(1)) == before {
            in_recovery += 1;
        } else {
            // Recovery is faster than it was when measured, so the next kills come earlier.
            whole = length;
        }
    }
    assert!(
        in_recovery >= ROUNDS / 3,
        "{in_recovery} kills came in time"
    );
    println!("{in_recovery} of {ROUNDS} kills during a recovery of {whole:?}");
    voter.start_all()?;
    assert_eq!(read_all(&voter.bootstrap()).len(), RECORDS);
    Ok(voter.stop(1)?)
}
