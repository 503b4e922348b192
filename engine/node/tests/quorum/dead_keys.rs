//! Tests that a TTL ends although the leader keeps changing, or the quota is full.

use super::client_services::until;
use super::expiry::{TTL, put_expiring, wait_until_absent};
use super::transfer::ensure_leader;
use crate::common::keys::{client_of, offset_of, set_policy};
use crate::common::{TestResult, s, voter, voters};
use quorate_client::{ErrorCode, KeyError, Write};
use quorate_testbed::Voters;
use tokio::time::{Instant, sleep};

/// Changes the leader twice in each TTL, until a dead key has expired. A key that is renewed as
/// often must stay.
pub async fn assert_ttl_ends_despite(
    voters: &mut Voters,
    change_leader: impl Fn(&mut Voters, i32) -> TestResult,
) -> TestResult {
    let client = client_of(voters).await?;
    let live = [("live", put_expiring(&client, "live", 3 * TTL).await?)];
    let began = Instant::now();
    put_expiring(&client, "dead", TTL).await?;
    for _ in 0..8 {
        sleep(TTL / 2).await;
        assert!(client.renew(&live).await?[0].is_renewed());
        if offset_of(&client, "dead").await?.is_none() {
            assert!(began.elapsed() >= TTL);
            return Ok(());
        }
        let leader = voters.leader()?.leader_id;
        change_leader(voters, leader)?;
    }
    Err("the key has outlived eight leaders".into())
}

pub fn transfer_to_next_voter(voters: &mut Voters, leader: i32) -> TestResult {
    ensure_leader(voters, leader % 3 + 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn ttl_ends_although_leaders_hand_over_more_often() -> TestResult {
    assert_ttl_ends_despite(&mut voters(3).start()?, transfer_to_next_voter).await
}

#[tokio::test(flavor = "multi_thread")]
async fn ttl_ends_although_leaders_are_restarted_more_often() -> TestResult {
    assert_ttl_ends_despite(&mut voters(3).start()?, |voters, leader| {
        voters.stop(leader)?;
        Ok(voters.restart(leader)?)
    })
    .await
}

#[tokio::test]
async fn full_quota_of_a_compacted_log_drains_while_a_live_key_is_written_again() -> TestResult {
    let voter = voter().setting("log.max.bytes=400000").start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    let put = async |key: &str, ttl| {
        let write = Write::put(key, vec![b'x'; 20_000]).with_ttl(ttl);
        client.write(&[write]).await
    };
    let is_over_quota = |result: Result<_, KeyError>| {
        let code = Some(ErrorCode::POLICY_VIOLATION);
        matches!(result, Err(KeyError::Failed(error)) if error.error_code() == code)
    };
    put("live", s(600)).await?;
    let mut count = 0;
    while !is_over_quota(put(&format!("burst/{count}"), TTL).await) {
        count += 1;
    }
    put("live", s(600)).await?;
    wait_until_absent(&client, &format!("burst/{}", count - 1)).await?;
    let has_room = async || Ok(put("new", s(600)).await.is_ok());
    until("the quota has room", has_room).await?;
    assert_eq!(client.list("").await?.entries.len(), 2);
    Ok(())
}

#[tokio::test]
async fn rewrites_beyond_the_quota_leave_room_for_tombstones() -> TestResult {
    let voter = voter().setting("log.max.bytes=400000").start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    let keys = Vec::from_iter((0..40).map(|number| number.to_string()));
    for key in &keys {
        put_expiring(&client, key, s(600)).await?;
    }
    // The values grow, so no compaction can make room.
    let mut stored_count = 0;
    for key in &keys {
        let write = Write::put(key, vec![b'x'; 100_000]).with_ttl(s(600));
        stored_count += usize::from(client.write(&[write]).await.is_ok());
    }
    assert!((12..=16).contains(&stored_count), "{stored_count}");
    client.delete("0").await?;
    Ok(())
}
