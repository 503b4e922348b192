//! Tests the lock of the Rust client. `interop/linearizable.rs` checks it under faults.

use crate::common::keys::{client_of, failure_of, offset_of};
use crate::common::{TestResult, WAIT_LIMIT, s, voter};
use quorate_client::Write;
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
    let (token, fence) = (first.token(), first.fence());
    first.release().await?;
    assert_eq!(
        failure_of(client.write(&[Write::put("a", "").only_if(fence)]).await),
        (0, None)
    );
    for owner in ["second", "third"] {
        let next = timeout(WAIT_LIMIT, client.lock("job", owner, s(600))).await??;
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
fn paused_owner_is_replaced_and_learns_it() -> TestResult {
    let voter = voter().start()?;
    // The tasks of such a runtime are paused between its calls of `block_on`.
    let runtime = || Builder::new_current_thread().enable_all().build();
    let (paused, other) = (runtime()?, runtime()?);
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
    timeout(WAIT_LIMIT, lock.lost()).await?;
    sleep(s(4)).await;
    voter.resume(1)?;
    assert!(lock.regained().await && !contender.is_finished());
    Ok(())
}
