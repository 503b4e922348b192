//! Tests leadership transfers under load to a distant voter. The two near voters commit without
//! it, so it is behind the high watermark for as long as clients append. `quorate-bench transfer`
//! measures how long the clients wait.

use super::transfer::ensure_leader;
use crate::common::{Load, TestResult, WAIT_TIMEOUT, read_all, run, voters, wait_for};
use quorate_testbed::{Network, Voters};
use std::time::Duration;

const NEAR: [i32; 2] = [1, 2];
const FAR: i32 = 3;
const ROUND_TRIP: Duration = Duration::from_millis(80);

fn start_with_a_far_voter() -> TestResult<Voters> {
    let voters = voters(3)
        .network(Network::default())
        // A transfer is aborted after this time, which a stall of the machine must not reach.
        .setting("controller.quorum.election.timeout.ms=5000")
        .start()?;
    voters.network().set_round_trip(FAR, NEAR, ROUND_TRIP);
    Ok(voters)
}

#[test]
fn every_transfer_to_a_far_voter_succeeds_under_load() -> TestResult {
    let voters = start_with_a_far_voter()?;
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    for near in NEAR.into_iter().cycle().take(10) {
        ensure_leader(&voters, near);
        load.wait_for_acks(500);
        let before = voters.leader()?.leader_epoch;
        run(voters.transfer(FAR), "", WAIT_TIMEOUT).expect_success();
        assert_eq!(voters.leader_after(before)?.leader_id, FAR);
        load.wait_for_acks(100);
    }
    load.finish()
        .assert_each_once(&read_all(&voters.bootstrap()));
    Ok(())
}

#[test]
fn far_voter_with_the_highest_priority_takes_over_under_load() -> TestResult {
    let mut voters = start_with_a_far_voter()?;
    // Only voter 1 gets the priorities, so that no transfer begins before the load does.
    ensure_leader(&voters, 2);
    voters.stop(1)?;
    voters.set(1, &format!("quorum.leader.priorities={FAR}:10"))?;
    voters.set(1, "quorum.leader.term.min.ms=3000")?;
    voters.restart(1)?;
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    load.wait_for_acks(500);
    wait_for("the far voter leads", || {
        let leader = voters.try_leader()?.leader_id;
        if leader == 2 {
            run(voters.transfer(1), "", WAIT_TIMEOUT);
        }
        (leader == FAR).then_some(())
    });
    load.wait_for_acks(100);
    load.finish()
        .assert_each_once(&read_all(&voters.bootstrap()));
    Ok(())
}
