//! After a leader change, a consumer asks where the epoch of its last record ended (KIP-320), to
//! verify that the log was not truncated.
//!
//! kafka-python does not continue reading until it has this response.

use crate::common::{EpochEnd, FailureDetection, RawClient, TestResult, batch, voters, wait_for};

/// The response for an epoch that is not in the log.
const NONE: EpochEnd = EpochEnd {
    error: 0,
    epoch: -1,
    end: -1,
};
const NOT_LEADER: i16 = 6;
const FENCED_LEADER_EPOCH: i16 = 74;
const UNKNOWN_LEADER_EPOCH: i16 = 75;

fn end(epoch: i32, end: i64) -> EpochEnd {
    EpochEnd {
        error: 0,
        epoch,
        end,
    }
}

/// Commits a record and returns its offset.
fn append(client: &mut RawClient) -> i64 {
    wait_for("an append is acknowledged", || {
        let produced = client.produce(&batch(b"record")).expect("an answer");
        (produced.error == 0).then_some(produced.offset)
    })
}

#[test]
fn new_leader_reports_the_end_offset_of_the_previous_epoch() -> TestResult {
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let old = voters.leader()?;
    let last_of_old = append(&mut RawClient::connect(&voters.address(old.leader_id))?);
    voters.kill(old.leader_id)?;

    let new = voters.leader_after(old.leader_epoch)?;
    let mut client = RawClient::connect(&voters.address(new.leader_id))?;
    let last = append(&mut client);
    let [before, now] = [old.leader_epoch.0, new.leader_epoch.0];
    let mut ask = |current, epoch| client.epoch_end(current, epoch).expect("an answer");

    assert_eq!(ask(now, before), end(before, last_of_old + 1));
    assert_eq!(ask(now, now - 1), end(before, last_of_old + 1), "between");
    assert_eq!(ask(now, now), end(now, last + 1));
    assert_eq!(
        ask(-1, now),
        end(now, last + 1),
        "a client without an epoch"
    );
    assert_eq!(ask(now, now + 1), NONE);
    assert_eq!(ask(now, -1), NONE);
    assert_eq!(ask(before, before).error, FENCED_LEADER_EPOCH);
    assert_eq!(ask(now + 1, before).error, UNKNOWN_LEADER_EPOCH);

    let follower = 6 - old.leader_id - new.leader_id;
    let answer = RawClient::connect(&voters.address(follower))?.epoch_end(-1, before)?;
    assert_eq!(answer.error, NOT_LEADER);
    // kafka-python would stall on a leader's id that comes without its address.
    let refusal = RawClient::connect(&voters.address(follower))?.refused_fetch_12()?;
    assert_eq!(refusal, (NOT_LEADER, 0));
    Ok(())
}
