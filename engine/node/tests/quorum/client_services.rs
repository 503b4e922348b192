//! Tests the calls that a service needs around its keys: pages, sharing, registration and shutdown.

use super::client_locks::wait_for_waiters;
use super::last_release::last_release_voters;
use super::restoring::SMALL;
use crate::common::keys::{client_of, set_policy, with_conditions};
use crate::common::{
    CommandResult, Deadline, TestResult, WAIT_TIMEOUT, fixed_voter, quorate, s, voter,
};
use quorate_client::{
    Bytes, Client, ClientBuilder, KeyError, ListOptions, LiveMembers, Offset, OffsetSpec, Write,
};
use quorate_testbed::Voters;
use std::io::Write as _;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

/// Runs a command of this build, whichever release the voter runs.
pub fn run_command(voter: &Voters, arguments: &[&str]) -> CommandResult {
    let server = format!("--bootstrap-server={}", voter.bootstrap());
    quorate(&[arguments, &[&server]].concat(), "", WAIT_TIMEOUT)
}

fn run_client(voter: &Voters, arguments: &[&str]) -> String {
    run_command(voter, arguments).expect_success()
}

pub async fn until(what: &str, mut is_done: impl AsyncFnMut() -> TestResult<bool>) -> TestResult {
    let deadline = Deadline::after(WAIT_TIMEOUT);
    while !is_done().await? {
        deadline.check(what);
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Writes other keys until the leader serves `offset` from its snapshot.
pub async fn compact_past(client: &Client, offset: Offset) -> TestResult {
    until("a compaction", async || {
        client.put("filler", [0; 20_000]).await?;
        Ok(client
            .clone()
            .list_offsets(OffsetSpec::FirstSegment)
            .await?
            > offset)
    })
    .await
}

async fn check_readers_behind_a_compaction(voter: &mut Voters) -> TestResult {
    set_policy(voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(voter).await?;
    let pair = |value| ["db/host", "db/password"].map(|key| Write::put(key, value));
    client.write(&pair("old")).await?;
    let mut followed = client.follow("db/");
    followed.next().await?;
    let from = followed.position();
    client.write(&pair("new")).await?;
    // These records separate the two writes by more than the leader scans for one response.
    for number in 0..50 {
        client.put(format!("live {number}"), [0; 50_000]).await?;
    }
    let newest = client.put("db/host", "newer").await?;
    compact_past(&client, newest).await?;

    followed.next().await?;
    let values = Vec::from_iter(followed.entries().map(|entry| &entry.value));
    assert_eq!(values, ["newer", "new"]);
    assert!(followed.position() > newest);

    // A leader of this release keeps the original records in its memory until it restarts.
    if voter.others(1).is_empty() {
        voter.stop(1)?;
        voter.restart(1)?;
    }
    let mut skipping = client.watch("db/", Some(from)).await?.allow_skips();
    assert_eq!(skipping.next().await?[0].key, "db/password");
    assert_eq!(skipping.skipped().map(|range| range.start), Some(from));
    let mut failing = client.watch("db/", Some(from)).await?;
    assert!(matches!(failing.next().await, Err(KeyError::ListAgain(_))));
    let from = format!("--from={from}");
    for flags in [&[][..], &["--fail-on-skip"]] {
        let watch = run_command(voter, &[&["watch", "db/", &from], flags].concat());
        assert_eq!((watch.status.code(), &watch.stdout[..]), (Some(7), ""));
        assert!(watch.stderr.contains("--allow-skips"), "{watch:?}");
    }

    let mut current = client.watch("db/", None).await?;
    client.put("db/host", "newest").await?;
    assert_eq!((current.next().await?.len(), current.skipped()), (1, None));
    Ok(())
}

#[tokio::test]
async fn readers_behind_a_compaction_hold_changes_back_or_fail_unless_they_may_skip() -> TestResult
{
    check_readers_behind_a_compaction(&mut voter().setting(SMALL).start()?).await
}

async fn check_pages(voter: &Voters) -> TestResult {
    let client = client_of(voter).await?;
    let key = |number| Bytes::from(format!("job/{number:04}"));
    let mut numbers = Vec::from_iter(0..1000);
    fastrand::Rng::with_seed(1).shuffle(&mut numbers);
    let puts = numbers
        .iter()
        .map(|number| Write::put(key(*number), [7; 3000]));
    client.write(&Vec::from_iter(puts)).await?;
    let deletes = (0..700).map(|number| Write::delete(key(number)));
    client.write(&Vec::from_iter(deletes)).await?;
    client.put("jobs", "outside").await?;

    for (mut options, value_bytes) in [
        (ListOptions::new(), 3000),
        (ListOptions::new().keys_only(), 0),
    ] {
        let mut keys = Vec::new();
        for has_more in [true, true, false] {
            let page = client
                .list_with("job/", &options.clone().limit(100))
                .await?;
            assert_eq!((page.entries.len(), page.has_more), (100, has_more));
            assert!(
                page.entries
                    .iter()
                    .all(|one| one.value.len() == value_bytes)
            );
            keys.extend(page.entries.into_iter().map(|entry| entry.key));
            options = options.after(&keys[keys.len() - 1]);
        }
        assert_eq!(keys, Vec::from_iter((700..1000).map(key)));
    }
    let page = [
        "list",
        "job/",
        "--keys-only",
        "--limit=2",
        "--after=job/0800",
    ];
    assert_eq!(run_client(voter, &page), "job/0801\njob/0802\n");
    assert_eq!(
        run_client(voter, &["delete", "--prefix", "job/09"]),
        "100\n"
    );
    assert!(matches!(
        client.delete_prefix("").await,
        Err(KeyError::Invalid(_))
    ));
    assert_eq!(client.delete_prefix("job/").await?, 200);
    assert_eq!(run_client(voter, &["list", "--keys-only"]), "jobs\n");
    Ok(())
}

#[tokio::test]
async fn pages_cover_a_prefix_once_and_a_deleted_prefix_leaves_its_neighbours() -> TestResult {
    check_pages(&voter().start()?).await
}

#[tokio::test]
async fn pages_and_compacted_reads_are_right_on_the_last_release() -> TestResult {
    let start = || last_release_voters(3).setting(SMALL).start();
    check_pages(&start()?).await?;
    check_readers_behind_a_compaction(&mut start()?).await
}

#[tokio::test]
async fn prefix_above_the_size_of_one_write_is_deleted_completely() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    for number in 0..300 {
        client.put(format!("long/{number:30000}"), "").await?;
    }
    assert_eq!(client.delete_prefix("long/").await?, 300);
    assert_eq!(client.list("").await?.entries, []);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_keys_follow_in_the_background_and_report_an_outage() -> TestResult {
    let voter = voter().alone().start()?;
    let client = client_of(&voter).await?;
    let shared = client.follow("config/").share().await?;
    let before = shared.view();
    let mut for_task = shared.clone();
    let task = tokio::spawn(async move { for_task.changed().await });
    client.put("config/color", "blue").await?;
    let changed = timeout(WAIT_TIMEOUT, task).await???;
    assert_eq!(
        changed.get("config/color"),
        shared.get("config/color").as_ref()
    );
    assert_eq!((before.entries().len(), changed.entries().len()), (0, 1));
    let outside = client.put("other", "").await?;
    timeout(WAIT_TIMEOUT, shared.wait_for_offset(outside)).await??;
    assert!(shared.position() > outside);

    voter.pause(1)?;
    until("the copy is cut off", async || Ok(shared.is_cut_off())).await?;
    voter.resume(1)?;
    until("the copy is back", async || Ok(!shared.is_cut_off())).await
}

pub async fn wait_for_members(members: &mut LiveMembers, ids: &[&str]) -> TestResult {
    loop {
        let live = timeout(WAIT_TIMEOUT, members.next()).await??;
        if live.iter().map(|member| &member.id).eq(ids) {
            return Ok(());
        }
    }
}

#[test]
fn registration_disappears_during_a_pause_and_returns_after_it() -> TestResult {
    check_paused_registration(voter().start()?)?;
    check_paused_registration(with_conditions(fixed_voter().start()?))
}

fn check_paused_registration(voter: Voters) -> TestResult {
    // The tasks of such a runtime are paused between its calls of `block_on`.
    let runtime = || Builder::new_current_thread().enable_all().build();
    let (paused, other) = (runtime()?, runtime()?);
    let member = paused.block_on(client_of(&voter))?;
    let _registration = paused.block_on(member.register("workers/", "a", "here", s(1)))?;
    let client = other.block_on(client_of(&voter))?;
    let mut members = client.follow_members("workers/");
    let newcomer = other.block_on(async {
        wait_for_members(&mut members, &[]).await?;
        // A new leader would count keys that are left as live again.
        assert_eq!(client.list("workers/").await?.entries, []);
        let newcomer = client.register("workers/", "b", "there", s(600)).await?;
        let live = timeout(WAIT_TIMEOUT, members.next()).await??;
        assert_eq!([&live[0].id, &live[0].value], ["b", "there"]);
        TestResult::<_>::Ok(newcomer)
    })?;
    assert!(newcomer.is_live());
    paused.block_on(async {
        wait_for_members(&mut member.follow_members("workers/"), &["a", "b"]).await
    })?;
    other.block_on(async {
        drop(newcomer);
        wait_for_members(&mut members, &[]).await
    })
}

#[test]
fn new_registration_without_expiry_removes_the_keys_of_an_expired_one() -> TestResult {
    let voter = with_conditions(fixed_voter().start()?);
    let runtime = || Builder::new_current_thread().enable_all().build();
    let (paused, other) = (runtime()?, runtime()?);
    let member = paused.block_on(client_of(&voter))?;
    let _registration = paused.block_on(member.register("workers/", "a", "", s(1)))?;
    other.block_on(async {
        let client = client_of(&voter).await?;
        let has_expired = async || Ok(client.lock_owner("workers/a").await?.is_none());
        until("the registration has expired", has_expired).await?;
        let _newcomer = client.register("workers/", "b", "", s(600)).await?;
        let is_removed = async || Ok(client.list("workers/a").await?.entries.is_empty());
        until("the expired keys are removed", is_removed).await
    })
}

#[tokio::test]
async fn lock_that_is_dropped_or_released_does_not_fence_out_its_own_records() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    for is_dropped in [true, false] {
        let lock = client.lock("job", "", s(600)).await?;
        let mut appender = client.appender().fenced_by(&lock);
        for _ in 0..5000 {
            appender.push([0; 1000]).await?;
        }
        if is_dropped {
            drop(lock);
        } else {
            lock.release().await?;
        }
        // This client's next claim must not overtake the records either.
        client.lock("job", "", s(600)).await?.release().await?;
        appender.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn shutdown_stores_fenced_records_and_then_leaves_no_key_of_a_lock() -> TestResult {
    let voter = voter().start()?;
    let (client, other) = (client_of(&voter).await?, client_of(&voter).await?);
    let _foreign = other.lock("job", "", s(600)).await?;
    let waiting = client.clone();
    let waiter = tokio::spawn(async move { waiting.lock("job", "", s(600)).await });
    wait_for_waiters(&other, 1).await?;
    let registration = client.register("own/", "member", "", s(600)).await?;
    let dropped = client.lock("own/dropped", "", s(600)).await?;
    let lock = client.lock("own/held", "", s(600)).await?;
    let mut appender = client.appender().fenced_by(&lock);
    for number in 0..5000 {
        appender.push_keyed(format!("record/{number}"), "").await?;
    }
    drop((appender, dropped));

    client.shutdown(s(600)).await?;
    assert!(!lock.is_held() && !registration.is_live());
    assert_eq!(other.list("own/").await?.entries, []);
    assert_eq!(other.list("job/.waiters").await?.entries, []);
    assert_eq!(other.list("record/").await?.entries.len(), 5000);
    assert!(matches!(waiter.await?, Err(KeyError::Invalid(_))));
    Ok(())
}

#[tokio::test]
async fn shutdown_during_an_outage_names_the_records_and_locks_that_are_left() -> TestResult {
    let voter = voter().alone().start()?;
    let client = client_of(&voter).await?;
    let _lock = client.lock("job", "", s(600)).await?;
    let mut appender = client.appender();
    appender.push("stored").await?;
    appender.flush().await?;
    voter.pause(1)?;
    appender.push("unknown").await?;
    let error = client.shutdown(s(1)).await.expect_err("no leader");
    voter.resume(1)?;
    assert_eq!((error.appenders.len(), error.locks.len()), (1, 1));
    assert_eq!(error.appenders[0].unknown, 1..2);
    assert_eq!(error.locks[0].0, "job");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn error_from_the_port_of_a_web_server_is_a_sentence_in_the_debug_format() -> TestResult {
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    std::thread::spawn(move || {
        let mut open = Vec::new();
        for mut stream in listener.incoming().flatten() {
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            open.push(stream);
        }
    });
    let client = ClientBuilder::new(address).deadline(s(5)).connect().await;
    let error = format!("{:?}", client.expect_err("no quorum"));
    assert!(error.contains("Check that this port belongs"), "{error}");
    Ok(())
}
