//! A node that is killed while it recovers, again and again, recovers all the same.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{RawClient, TestResult, batch, read_all, s, voters, wait_for};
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
    client.wait_for_responses(s(20))?;
    for _ in 0..RECORDS {
        assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
    }
    voter.kill(1)?;

    let opened = |log: &str| log.matches("log opened").count();
    // How long it takes undisturbed, and again from a kill right behind it.
    let (before, started) = (opened(&voter.log(1)), Instant::now());
    voter.start(1)?;
    wait_for("a recovery", s(20), || {
        (opened(&voter.log(1)) > before).then_some(())
    });
    let whole = started.elapsed();
    voter.kill(1)?;

    let mut in_recovery = 0;
    for round in 0..ROUNDS {
        let before = opened(&voter.log(1));
        voter.start(1)?;
        let length = whole * (round + 1) / ROUNDS;
        thread::sleep(length.min(Duration::from_secs(5)));
        voter.kill(1)?;
        in_recovery += u32::from(opened(&voter.log(1)) == before);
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
