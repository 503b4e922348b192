//! Tests what refusals and operators' procedures do to the owner and the waiters of a lock.

use super::client_locks::wait_for_waiters;
use crate::common::keys::{client_of, restore, set_policy, with_conditions};
use crate::common::{TestResult, WAIT_TIMEOUT, fixed_voter, run, s, scratch_dir, voter};
use quorate_client::{KeyError, Lock, Write};
use quorate_testbed::Voters;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// A TTL that is longer than any stall of a busy machine.
const TTL: Duration = s(6);

struct OwnerAndWaiter {
    lock: Lock,
    waiter: JoinHandle<Result<Lock, KeyError>>,
}

impl OwnerAndWaiter {
    async fn start(voter: &Voters) -> TestResult<Self> {
        let client = client_of(voter).await?;
        let lock = client.lock("job", "owner", TTL).await?;
        let other = client_of(voter).await?;
        let waiter = tokio::spawn(async move { other.lock("job", "waiter", s(600)).await });
        wait_for_waiters(&client, 1).await?;
        Ok(Self { lock, waiter })
    }

    /// Waits until the last heartbeat is older than the TTL.
    async fn outlast_ttl(&self) -> TestResult {
        timeout(WAIT_TIMEOUT, self.lock.lost()).await?;
        sleep(TTL / 5).await;
        Ok(())
    }

    async fn assert_owner_continues(self) -> TestResult {
        assert!(timeout(WAIT_TIMEOUT, self.lock.regained()).await?);
        assert!(!self.waiter.is_finished());
        self.lock.release().await?;
        assert!(timeout(WAIT_TIMEOUT, self.waiter).await???.is_held());
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_owner_and_waiter_survive_conditional_writes_being_disabled_for_one_ttl() -> TestResult
{
    let voter = voter().start()?;
    let users = OwnerAndWaiter::start(&voter).await?;
    let client = client_of(&voter).await?;
    let mut config = client.follow("config/");
    config.next().await?;
    let follower = tokio::spawn(async move { config.next().await });
    set_policy(&voter, &["conditions=off"]).expect_success();
    users.outlast_ttl().await?;
    let refused = client_of(&voter).await?.lock("job", "new", TTL).await;
    assert!(!refused.expect_err("no conditions").is_retriable());
    set_policy(&voter, &["conditions=on"]).expect_success();
    client.put("config/color", "").await?;
    assert_eq!(timeout(WAIT_TIMEOUT, follower).await???.len(), 1);
    users.assert_owner_continues().await
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_does_not_expire_while_the_quota_refuses_its_heartbeats() -> TestResult {
    let mut voter = voter().setting("log.max.bytes=100000").start()?;
    let users = OwnerAndWaiter::start(&voter).await?;
    let client = client_of(&voter).await?;
    client.put("filler", vec![0; 100_000]).await?;
    users.outlast_ttl().await?;
    assert_eq!(
        client.lock_owner("job").await?.expect("an owner").name,
        "owner"
    );
    voter.stop(1)?;
    voter.set(1, "log.max.bytes=10000000")?;
    voter.restart(1)?;
    users.assert_owner_continues().await
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_held_locks_heartbeat_key_does_not_let_a_waiter_acquire_it() -> TestResult {
    let voter = voter().start()?;
    let users = OwnerAndWaiter::start(&voter).await?;
    let client = client_of(&voter).await?;
    sleep(TTL).await;
    let deleted = client.delete("job/heartbeat").await?;
    let mut heartbeats = client.watch("job/heartbeat", Some(deleted + 1)).await?;
    timeout(WAIT_TIMEOUT, heartbeats.next()).await??;
    assert_eq!(
        client.lock_owner("job").await?.expect("an owner").name,
        "owner"
    );
    users.assert_owner_continues().await
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_waiter_waits_a_full_ttl_after_a_restore_loses_the_owners_record() -> TestResult {
    let mut voter = with_conditions(fixed_voter().start()?);
    let earlier_owner = [
        Write::put("job/lock", "dead"),
        Write::put("job/heartbeat", "100 0123456789abcdef-a"),
    ];
    client_of(&voter).await?.write(&earlier_owner).await?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    let save = voter.client(&["snapshot", "save", &backup.to_string_lossy()]);
    run(save, "", WAIT_TIMEOUT).expect_success();
    let users = OwnerAndWaiter::start(&voter).await?;
    let began = tokio::time::Instant::now();
    restore(&mut voter, &backup)?;
    let next = timeout(WAIT_TIMEOUT, users.waiter).await???;
    assert!(began.elapsed() >= TTL && next.token() > users.lock.token());
    assert!(!timeout(WAIT_TIMEOUT, users.lock.regained()).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn all_waiters_acquire_the_lock_even_if_they_exceed_the_connection_limit() -> TestResult {
    let voter = voter().setting("quorate.connections.max=8").start()?;
    let client = client_of(&voter).await?;
    let mut waiters = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let client = client.clone();
        waiters.spawn(async move { client.lock("job", "", s(600)).await?.release().await });
    }
    for released in timeout(WAIT_TIMEOUT, waiters.join_all()).await? {
        released?;
    }
    Ok(())
}
