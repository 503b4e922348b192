//! After a leader change, a consumer asks where the epoch of its last record ended (KIP-320), to
//! verify that the log was not truncated.
//!
//! kafka-python does not continue reading until it has this response.

use crate::common::keys::{client_of, set_policy};
use crate::common::{
    Deadline, EpochEnd, FailureDetection, RawClient, TestResult, WAIT_TIMEOUT, batch, voter,
    voters, wait_for,
};
use quorate_testbed::Voters;
use quorate_wire::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_TIMESTAMP, FIRST_SEGMENT_TIMESTAMP, LATEST_TIMESTAMP,
};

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

/// Returns the offset and the epoch that ListOffsets gives for `timestamp`. Checks that a client
/// which validates this position finds no truncation.
fn valid_position(voter: &Voters, timestamp: i64) -> TestResult<(i64, i32)> {
    let mut client = RawClient::connect(&voter.address(1))?;
    let (offset, epoch) = wait_for("the leader lists an offset", || {
        client.list_offset(timestamp).expect("an answer")
    });
    let end = client.epoch_end(-1, epoch)?;
    assert_eq!((end.error, end.epoch), (0, epoch), "at {offset}");
    assert!(end.end >= offset, "{end:?} at {offset}");
    Ok((offset, epoch))
}

/// Restarts the only voter, and returns its new epoch.
fn begin_next_epoch(voter: &mut Voters) -> TestResult<i32> {
    voter.stop(1)?;
    voter.restart(1)?;
    Ok(voter.leader()?.leader_epoch.0)
}

/// A group of franz-go never commits if its first position has a later epoch than its records.
#[tokio::test]
async fn listed_offsets_have_the_epochs_of_their_records_also_after_a_compaction() -> TestResult {
    let small_segments = "internal.metadata.log.segment.bytes=1048576
metadata.log.max.record.bytes.between.snapshots=1048576";
    let mut voter = voter().setting(small_segments).start()?;
    let first = voter.leader()?.leader_epoch.0;
    client_of(&voter).await?.put("replaced", "old").await?;
    let second = begin_next_epoch(&mut voter)?;
    let kept = client_of(&voter).await?.put("replaced", "new").await?;
    let third = begin_next_epoch(&mut voter)?;
    let fourth = begin_next_epoch(&mut voter)?;
    let earliest = [EARLIEST_TIMESTAMP, EARLIEST_LOCAL_TIMESTAMP];
    for timestamp in earliest.into_iter().chain([FIRST_SEGMENT_TIMESTAMP]) {
        assert_eq!(valid_position(&voter, timestamp)?, (0, first));
    }
    // The control record of the third epoch lies at the latest offset.
    let latest = valid_position(&voter, LATEST_TIMESTAMP)?;
    assert!(latest.0 == kept.0 + 1 && latest.1 <= third, "{latest:?}");

    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    let first_segment = voter.log_dir(1).join(format!("{:020}.log", 0));
    let deadline = Deadline::after(WAIT_TIMEOUT);
    while first_segment.exists() {
        deadline.check("a snapshot replaces the first segment");
        client.put("filler", [0; 100_000]).await?;
        // Pace the writes, so that the log stays small while the snapshot is written.
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    // The start of the log moves only after the last of the old segments is removed.
    wait_for("the earliest offset leaves the first epoch", || {
        let position = valid_position(&voter, EARLIEST_TIMESTAMP).expect("an answer");
        (position != (0, first)).then_some(())
    });
    // The node has written the snapshot in the first round, and has opened it in the second.
    for _ in 0..2 {
        for timestamp in earliest {
            assert_eq!(valid_position(&voter, timestamp)?, (0, second));
        }
        assert!(valid_position(&voter, FIRST_SEGMENT_TIMESTAMP)?.1 >= fourth);
        begin_next_epoch(&mut voter)?;
    }
    let last = client_of(&voter).await?.put("last", "").await?;
    let current = voter.leader()?.leader_epoch.0;
    assert_eq!(
        valid_position(&voter, LATEST_TIMESTAMP)?,
        (last.0 + 1, current)
    );
    Ok(())
}
