//! Tests registrations on a quorum with expiry: their cost, their locks, and faults of the quorum.

use super::client_services::{until, wait_for_members};
use super::expiry::{TTL, switch_expiry_on};
use super::make_leader;
use crate::common::keys::{client_of, set_policy, with_conditions};
use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, fault_voters, fixed_voter, s, voter,
};
use quorate_client::{Client, KeyError, Member, Registration, Write};
use quorate_testbed::Voters;
use std::io::{self, Read, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The numbers of Produce, Fetch and other requests that have passed a relay.
#[derive(Clone, Default)]
struct RequestCounts(Arc<[AtomicUsize; 3]>);

impl RequestCounts {
    /// Starts a sole voter that advertises a counting relay to its clients.
    fn start_voter(&self) -> TestResult<Voters> {
        let mut voter = voter().configure()?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let advertised = format!("advertised.listeners=CLIENT://{}", listener.local_addr()?);
        voter.set(1, &advertised)?;
        let (counts, target) = (self.clone(), voter.address(1));
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (counts, target) = (counts.clone(), target.clone());
                thread::spawn(move || counts.relay(client, &target));
            }
        });
        voter.start_all()?;
        Ok(voter)
    }

    fn relay(&self, mut client: TcpStream, target: &str) -> io::Result<()> {
        let mut node = TcpStream::connect(target)?;
        let (mut from, mut to) = (node.try_clone()?, client.try_clone()?);
        thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
        loop {
            let mut frame = vec![0; 4];
            client.read_exact(&mut frame)?;
            let length = u32::from_be_bytes([frame[0], frame[1], frame[2], frame[3]]);
            frame.resize(4 + length as usize, 0);
            client.read_exact(&mut frame[4..])?;
            let api = u16::from_be_bytes([frame[4], frame[5]]);
            self.0[usize::from(api.min(2))].fetch_add(1, Ordering::Relaxed);
            node.write_all(&frame)?;
        }
    }

    fn take(&self) -> [usize; 3] {
        [0, 1, 2].map(|index| self.0[index].swap(0, Ordering::Relaxed))
    }
}

/// Follows `workers/` in the background, and keeps every result.
pub fn record_members(client: &Client) -> watch::Receiver<Vec<Vec<Member>>> {
    let (sender, history) = watch::channel(Vec::new());
    let mut members = client.follow_members("workers/");
    tokio::spawn(async move {
        while let Ok(live) = members.next().await {
            sender.send_modify(|all| all.push(live));
        }
    });
    history
}

/// Waits until the newest result of [`record_members`] has `count` members, and returns them.
pub async fn wait_for_count(
    history: &mut watch::Receiver<Vec<Vec<Member>>>,
    count: usize,
) -> TestResult<Vec<Member>> {
    let has_count = |all: &Vec<Vec<Member>>| all.last().is_some_and(|live| live.len() == count);
    let all = timeout(WAIT_TIMEOUT, history.wait_for(has_count)).await??;
    Ok(all[all.len() - 1].clone())
}

/// A worker on a runtime of its own. Dropping it stops the worker without a release.
struct Worker(Option<Runtime>);

impl Worker {
    async fn start(voters: &Voters, id: &'static str, ttl: Duration) -> TestResult<Self> {
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build()?;
        let servers = voters.bootstrap();
        let registered = runtime.spawn(async move {
            let client = quorate_client::connect(servers).await?;
            std::mem::forget(client.register("workers/", id, "", ttl).await?);
            TestResult::Ok(())
        });
        let worker = Self(Some(runtime));
        registered.await??;
        Ok(worker)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.0.take().expect("one drop").shutdown_background();
    }
}

async fn register(client: &Client, id: impl ToString) -> TestResult<Registration> {
    Ok(client.register("workers/", id.to_string(), "", TTL).await?)
}

#[tokio::test]
async fn fence_of_a_registration_holds_until_the_process_leaves() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let registration = client.register("workers/", "a", "", s(600)).await?;
    let mut members = client.follow_members("workers/");
    let fence = members.next().await?[0].fence();
    assert_eq!(registration.fence().as_ref(), Some(&fence));
    let mut watch = client.watch("jobs/", None).await?.into_stream();
    let writes = ["jobs/1", "jobs/2", "other"].map(|key| Write::put(key, ""));
    let writes = writes.map(|write| write.only_if(fence.clone()));
    client.write(&writes).await?;
    client.write(&writes).await?;
    for is_last in [false, true, false, true] {
        assert_eq!(watch.next().await.unwrap()?.ends_atomic_write, is_last);
    }
    drop(registration);
    wait_for_members(&mut members, &[]).await?;
    let refused = client.write(&writes).await;
    assert!(matches!(refused, Err(KeyError::ConditionFailed(_))));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn first_list_of_members_with_heartbeats_takes_a_few_requests() -> TestResult {
    let counts = RequestCounts::default();
    let voter = counts.start_voter()?;
    let client = client_of(&voter).await?;
    let claim = |id: &str, ttl_ms| {
        let heartbeat = format!("{ttl_ms} 0123456789abcdef-1");
        [("lock", ""), ("heartbeat", &heartbeat)]
            .map(|(key, value)| Write::put(format!("workers/{id}/{key}"), value))
    };
    client.write(&claim("dead", 100)).await?;
    let live = (0..300).flat_map(|id| claim(&id.to_string(), 600_000));
    client.write(&Vec::from_iter(live)).await?;
    client.write(&claim("dead-too", 100)).await?;
    sleep(s(1)).await;
    counts.take();
    assert_eq!(client.follow_members("workers/").next().await?.len(), 300);
    let [_, fetches, others] = counts.take();
    assert!(fetches + others < 40, "{fetches} + {others} requests");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn fleet_writes_nothing_while_idle_and_nobody_makes_a_request_per_member() -> TestResult {
    let counts = RequestCounts::default();
    let voter = counts.start_voter()?;
    let client = client_of(&voter).await?;
    let mut registrations = Vec::new();
    for id in 0..100 {
        registrations.push(register(&client, id).await?);
    }
    counts.take();
    registrations.push(register(&client, "newcomer").await?);
    let mut history = record_members(&client);
    wait_for_count(&mut history, 101).await?;
    let [_, fetches, others] = counts.take();
    assert!(fetches + others < 40, "{fetches} + {others} requests");

    let end = client.get("").await?.end;
    sleep(TTL / 2).await;
    counts.take();
    let began = Instant::now();
    sleep(TTL + s(1)).await;
    let [renewals, fetches, _] = counts.take();
    let intervals = began.elapsed().div_duration_f64(TTL / 3) as usize + 1;
    assert!((1..=2 * intervals).contains(&renewals), "{renewals}");
    assert!(fetches <= intervals, "{fetches}");
    assert_eq!(client.get("").await?.end, end);
    assert!(registrations.iter().all(Registration::is_live));
    assert_eq!(history.borrow().len(), 1);

    registrations.pop();
    wait_for_count(&mut history, 100).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn registration_is_the_lock_of_its_name_and_its_successor_waits_silently() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let worker = Worker::start(&voter, "a", TTL).await?;
    let mut history = record_members(&client);
    let token = wait_for_count(&mut history, 1).await?[0].token;
    let other = client.clone();
    let successor = tokio::spawn(async move { register(&other, "a").await });
    let is_waiting = async || Ok(client.get("workers/a/.waiters").await?.entry.is_some());
    until("the successor waits", is_waiting).await?;
    let end = client.get("").await?.end;
    sleep(TTL + s(1)).await;
    assert_eq!(client.get("").await?.end, end);
    assert!(client.try_lock("workers/a", "", TTL).await?.is_none());
    let owner = client.lock_owner("workers/a").await?;
    assert_eq!(owner.map(|owner| owner.token), Some(token));
    assert!(!successor.is_finished());

    drop(worker);
    let registration = timeout(WAIT_TIMEOUT, successor).await???;
    let owner = client.lock_owner("workers/a").await?;
    assert!(owner.is_some_and(|owner| owner.token > token));
    drop(registration);
    let lock = timeout(WAIT_TIMEOUT, client.lock("workers/a", "", TTL)).await??;
    let is_shown = async || Ok(wait_for_count(&mut history, 1).await?[0].token == lock.token());
    until("the lock is a member", is_shown).await?;
    lock.release().await?;
    assert_eq!(client.list("").await?.entries, []);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_worker_expires_through_a_kill_a_hang_a_transfer_and_a_rolling_restart() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let client = client_of(&voters).await?;
    let _registration = register(&client, "a").await?;
    let worker = Worker::start(&voters, "b", TTL).await?;
    // Only the first follower has renewals that notice a hung leader.
    let mut histories = [&client, &client_of(&voters).await?].map(record_members);
    for history in &mut histories {
        wait_for_count(history, 2).await?;
    }

    let entries = client.list("workers/").await?.entries;
    let killed = voters.leader()?;
    voters.kill(killed.leader_id)?;
    voters.leader_after(killed.leader_epoch)?;
    voters.restart(killed.leader_id)?;
    make_leader(&voters, killed.leader_id);
    for id in 1..=3 {
        voters.stop(id)?;
        voters.restart(id)?;
    }
    // The followers need a moment to begin a long poll at the leader that will hang.
    sleep(TTL / 2).await;
    let hung = voters.leader()?;
    voters.pause(hung.leader_id)?;
    voters.leader_after(hung.leader_epoch)?;
    sleep(TTL + s(1)).await;
    assert!(histories.iter().all(|history| history.borrow().len() == 1));
    assert_eq!(client.list("workers/").await?.entries, entries);

    // The followers have left the leader that still hangs, well before a long poll has ended.
    let began = Instant::now();
    drop(worker);
    for history in &mut histories {
        assert_eq!(wait_for_count(history, 1).await?[0].id, "a");
    }
    assert!(began.elapsed() < 2 * TTL);
    Ok(voters.resume(hung.leader_id)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn registration_recovers_if_somebody_deletes_one_of_its_keys() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let _registration = register(&client, "a").await?;
    for key in ["workers/a/heartbeat", "workers/a/lock"] {
        let deleted = client.delete(key).await?;
        let is_back = async || {
            let entries = client.list("workers/").await?.entries;
            Ok(entries.len() == 2 && entries.iter().all(|entry| entry.offset > deleted))
        };
        until("both keys are written again", is_back).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_from_before_the_switch_stops_its_heartbeats_without_disappearing() -> TestResult {
    let voter = fixed_voter().failure_detection(FailureDetection::Fixed);
    let voter = with_conditions(voter.start()?);
    let client = client_of(&voter).await?;
    let worker = Worker::start(&voter, "a", TTL).await?;
    // A restore of an older backup leaves such keys, whose TTL does not count.
    let lookalike = [
        Write::put("workers/b/lock", ""),
        Write::put("workers/b/heartbeat", "100 0123456789abcdef-b expiring"),
    ];
    client.write(&lookalike).await?;
    switch_expiry_on(&voter);
    wait_for_members(&mut client.follow_members("workers/"), &["a"]).await?;
    let mut history = record_members(&client);
    let has_expiry = async || {
        let heartbeat = client.get("workers/a/heartbeat").await?.entry;
        Ok(heartbeat.is_some_and(|entry| entry.value.ends_with(b"expiring")))
    };
    until("the worker uses expiry", has_expiry).await?;
    let end = client.get("").await?.end;
    sleep(TTL + s(1)).await;
    assert_eq!(client.get("").await?.end, end);
    assert!(history.borrow().iter().all(|live| live.len() == 1));
    drop(worker);
    wait_for_count(&mut history, 0).await?;
    let are_gone = async || Ok(client.list("").await?.entries.is_empty());
    until("no key is left", are_gone).await
}

#[tokio::test]
async fn registration_uses_heartbeats_if_the_leader_has_no_memory_for_its_ttls() -> TestResult {
    let voter = voter().start()?;
    set_policy(&voter, &["conditions.keys.max=16000"]).expect_success();
    let client = client_of(&voter).await?;
    for key_bytes in [30_000, 1000, 10] {
        let put = |number| Write::put(format!("{number:key_bytes$}"), "").with_ttl(s(600));
        let mut number = 0;
        while client.write(&[put(number)]).await.is_ok() {
            number += 1;
        }
    }
    let registration = register(&client, "a").await?;
    let mut heartbeats = client.watch("workers/a/heartbeat", None).await?;
    let changes = timeout(WAIT_TIMEOUT, heartbeats.next()).await??;
    assert!(changes[0].value.is_some() && registration.is_live());
    Ok(())
}
