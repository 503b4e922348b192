//! Tests the lock of the Rust client. `interop/linearizable.rs` checks it under faults.

use crate::common::keys::{client_of, failure_of, offset_of};
use crate::common::{Deadline, TestResult, WAIT_TIMEOUT, s, voter};
use futures_util::FutureExt;
use quorate_client::{Client, Write};
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

const SHORT_TTL: Duration = Duration::from_millis(200);

#[tokio::test]
async fn contender_waits_for_the_owners_ttl_unless_the_lock_is_released_or_dropped() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let first = client.lock("job", "first", s(600)).await?;
    assert!(
        timeout(s(1), client.lock("job", "hasty", SHORT_TTL))
            .await
            .is_err()
    );
    let token = first.token();
    let fence = first.fence();
    first.release().await?;
    let (failed_write, new_token) =
        failure_of(client.write(&[Write::put("a", "").only_if(fence)]).await);
    assert_eq!(failed_write, 0);
    // The cancelled call keeps its place for a moment, and may have claimed the free lock.
    assert!(new_token.is_none_or(|new_token| new_token > token));
    for owner in ["second", "third"] {
        let next = timeout(WAIT_TIMEOUT, client.lock("job", owner, s(600))).await??;
        assert!(next.is_held() && next.token() > token);
        assert_eq!(
            client.get("job/lock").await?.entry.expect("an owner").value,
            owner
        );
    }
    Ok(())
}

#[tokio::test]
async fn deleting_the_lock_key_does_not_give_two_owners() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let old = client.lock("job", "old", s(2)).await?;
    client.delete("job/lock").await?;
    let _new = client.lock("job", "new", s(600)).await?;
    assert!(!old.is_held());
    Ok(())
}

#[test]
fn paused_lock_owner_loses_the_lock_and_is_notified() -> TestResult {
    let voter = voter().start()?;
    // The tasks of such a runtime are paused between its calls of `block_on`.
    let runtime = || Builder::new_current_thread().enable_all().build();
    let paused = runtime()?;
    let other = runtime()?;
    let client = paused.block_on(client_of(&voter))?;
    let old = paused.block_on(client.lock("job", "old", s(1)))?;
    let new = other.block_on(client.lock("job", "new", s(600)))?;
    assert!(!old.is_held());
    paused.block_on(async {
        old.lost().await;
        assert!(!old.regained().await);
        old.release().await?;
        assert_eq!(offset_of(&client, "job/lock").await?, Some(new.token()));
        Ok(())
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn live_owner_keeps_its_lock_when_the_quorum_hangs_for_longer_than_the_ttl() -> TestResult {
    let voter = voter().alone().start()?;
    let lock = client_of(&voter).await?.lock("job", "owner", s(3)).await?;
    let other = client_of(&voter).await?;
    let mut contender = tokio::spawn(async move { other.lock("job", "other", s(3)).await });
    // The contender reads the lock several times, and must keep waiting.
    assert!(timeout(s(1), &mut contender).await.is_err());
    voter.pause(1)?;
    timeout(WAIT_TIMEOUT, lock.lost()).await?;
    sleep(s(4)).await;
    voter.resume(1)?;
    assert!(lock.regained().await && !contender.is_finished());
    Ok(())
}

/// Waits until the queue of the lock `job` has `count` waiters.
pub async fn wait_for_waiters(client: &Client, count: usize) -> TestResult {
    let mut waiters = client.follow("job/.waiters/");
    waiters.next().await?;
    while waiters.entries().len() != count {
        timeout(WAIT_TIMEOUT, waiters.next()).await??;
    }
    Ok(())
}

/// Writes the keys that an owner and two waiters with a TTL of one second leave when they die.
async fn leave_dead_owner_and_waiters(client: &Client) -> TestResult {
    let keys = [
        Write::put("job/lock", "dead"),
        Write::put("job/heartbeat", "1000 0123456789abcdef-a"),
        Write::put("job/.waiters", "0123456789abcdef-b 0123456789abcdef-c"),
        Write::put("job/.waiters/0123456789abcdef-b", "1000 0123456789abcdef-b"),
        Write::put("job/.waiters/0123456789abcdef-c", "1000 0123456789abcdef-c"),
    ];
    client.write(&keys).await?;
    Ok(())
}

#[tokio::test]
async fn waiters_get_the_lock_in_order_and_leave_no_key() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let other = client_of(&voter).await?;
    let first = client.lock("job", "first", s(600)).await?;
    let mut waiters = Vec::new();
    // One of the clients has more waiters than it may have watches.
    for number in 1..=80 {
        let own = if number % 10 == 0 { &client } else { &other }.clone();
        waiters.push(tokio::spawn(async move {
            own.lock("job", number.to_string(), s(600)).await
        }));
        wait_for_waiters(&client, number).await?;
    }
    waiters.remove(1).abort();
    assert!(client.try_lock("job", "", s(600)).await?.is_none());
    first.release().await?;
    assert!(client.try_lock("job", "", s(600)).await?.is_none());
    for waiter in waiters {
        timeout(WAIT_TIMEOUT, waiter).await???.release().await?;
    }
    assert_eq!(client.list("job/").await?.entries, []);
    Ok(())
}

#[tokio::test]
async fn new_client_takes_an_expired_lock_at_once_and_removes_dead_waiters() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let began = tokio::time::Instant::now();
    leave_dead_owner_and_waiters(&client).await?;
    let mut owners = client.follow_lock_owner("job");
    while timeout(WAIT_TIMEOUT, owners.next()).await??.is_some() {}
    assert!(began.elapsed() >= Duration::from_millis(990));

    let newcomer = client_of(&voter).await?;
    let lock = newcomer
        .try_lock("job", "new", s(600))
        .await?
        .expect("a free lock");
    assert_eq!(client.list("job/").await?.entries.len(), 2);
    let owner = timeout(WAIT_TIMEOUT, owners.next())
        .await??
        .expect("an owner");
    assert_eq!((&owner.name[..], owner.token), (&b"new"[..], lock.token()));
    assert_eq!(client.lock_owner("job").await?, Some(owner));
    lock.release().await?;
    assert_eq!(timeout(WAIT_TIMEOUT, owners.next()).await??, None);
    Ok(())
}

#[tokio::test]
async fn lock_call_cancelled_every_millisecond_still_acquires_the_lock() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    leave_dead_owner_and_waiters(&client).await?;
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let lock = loop {
        deadline.check("the lock is acquired");
        let call = client.lock("job", "restless", s(600));
        if let Ok(lock) = timeout(Duration::from_millis(1), call).await {
            break lock?;
        }
    };
    assert_eq!(offset_of(&client, "job/lock").await?, Some(lock.token()));
    Ok(())
}

#[tokio::test]
async fn lock_call_is_not_blocked_by_the_same_clients_cancelled_call_or_dropped_lock() -> TestResult
{
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let first = client.lock("job", "first", s(600)).await?;
    tokio::select! {
        _ = client.lock("job", "cancelled", s(600)) => panic!("the lock is held"),
        queued = wait_for_waiters(&client, 1) => queued?,
    }
    drop(first);
    assert!(client.try_lock("job", "next", s(600)).await?.is_some());
    Ok(())
}

#[test]
fn exiting_waiters_do_not_prevent_others_from_acquiring_a_free_lock() -> TestResult {
    let voter = voter().start()?;
    let runtime = || Builder::new_current_thread().enable_all().build();
    runtime()?.block_on(async { leave_dead_owner_and_waiters(&client_of(&voter).await?).await })?;
    let impatient_job = async || -> TestResult<bool> {
        let client = client_of(&voter).await?;
        let result = timeout(Duration::from_millis(400), client.lock("job", "", s(2))).await;
        Ok(result.ok().transpose()?.is_some())
    };
    let deadline = Deadline::after(WAIT_TIMEOUT);
    // The end of its runtime stops a job as abruptly as an exit.
    while !runtime()?.block_on(impatient_job())? {
        deadline.check("a job gets the lock");
    }
    Ok(())
}

#[tokio::test]
async fn waiters_that_leave_a_free_lock_unclaimed_are_skipped_and_removed() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let exited_waiters = [
        Write::put("job/.waiters", "0123456789abcdef-b 0123456789abcdef-c"),
        Write::put(
            "job/.waiters/0123456789abcdef-b",
            "3600000 0123456789abcdef-b",
        ),
        Write::put(
            "job/.waiters/0123456789abcdef-c",
            "3600000 0123456789abcdef-c",
        ),
    ];
    client.write(&exited_waiters).await?;
    let began = tokio::time::Instant::now();
    let first = client.try_lock("job", "", s(600)).await?.expect("the lock");
    assert!(began.elapsed() >= s(2));
    assert_eq!(client.list("job/").await?.entries.len(), 2);

    client.write(&exited_waiters).await?;
    let other = client_of(&voter).await?;
    let waiter = tokio::spawn(async move { other.lock("job", "", s(600)).await });
    wait_for_waiters(&client, 3).await?;
    first.release().await?;
    let _second = timeout(WAIT_TIMEOUT, waiter).await???;
    assert_eq!(client.list("job/").await?.entries.len(), 2);
    Ok(())
}

#[test]
fn claim_of_a_cancelled_call_expires_soon_after_its_process_exits() -> TestResult {
    let voter = voter().start()?;
    let runtime = || Builder::new_current_thread().enable_all().build();
    let deadline = Deadline::after(WAIT_TIMEOUT);
    // A busy machine may discard the cancelled call before it claims the lock.
    while !runtime()?.block_on(async {
        deadline.check("a cancelled call claims the lock");
        let client = client_of(&voter).await?;
        let mut heartbeats = client.watch("job/heartbeat", None).await?;
        assert!(client.lock("job", "", s(3600)).now_or_never().is_none());
        TestResult::<_>::Ok(timeout(s(1), heartbeats.next()).await.is_ok())
    })? {}
    runtime()?.block_on(async {
        let client = client_of(&voter).await?;
        drop(timeout(WAIT_TIMEOUT, client.lock("job", "", s(3600))).await??);
        Ok(())
    })
}
