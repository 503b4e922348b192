//! Tests that the Rust client's large requests and responses finish on slow and unreliable links.

use crate::common::keys::{client_of, client_with, relayed};
use crate::common::{TestResult, WAIT_TIMEOUT, run, s, voter};
use quorate_client::{Client, ClientOptions, Offset, Start, batch};
use quorate_testbed::{Network, Voters, Way};
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

/// The id by which [`Network`] knows the clients.
const CLIENTS: i32 = -1;

fn limit_bandwidth(network: &Network, from: i32, to: i32, bytes_per_s: u32) {
    let way = Way {
        bytes_per_s,
        ..Way::default()
    };
    network.set_way(from, to, way);
}

async fn impatient_client(voter: &Voters, timeout_s: u64, deadline_s: u64) -> TestResult<Client> {
    let options = ClientOptions {
        answer_timeout: s(timeout_s),
        deadline: s(deadline_s),
        ..ClientOptions::default()
    };
    client_with(voter, options).await
}

/// Writes `count` keys of 10 KB, each in a batch of its own, and returns the last offset.
async fn fill(voter: &Voters, count: usize) -> TestResult<Offset> {
    let client = client_of(voter).await?;
    let mut last = Offset(0);
    for number in 0..count {
        last = client.put(format!("key/{number}"), vec![7; 10_000]).await?;
    }
    Ok(last)
}

/// Starts a voter whose clients lose each connection after it has delivered `bytes`.
fn voter_behind_breaking_link(bytes: u64) -> TestResult<Voters> {
    let mut voter = voter().configure()?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    voter.set(1, &format!("advertised.listeners=CLIENT://{address}"))?;
    let target = voter.port(1);
    let forward = |from: &TcpStream, to: &TcpStream, bytes: u64| {
        let (from, mut to) = (from.try_clone()?, to.try_clone()?);
        to.set_nodelay(true)?;
        thread::spawn(move || {
            let _ = io::copy(&mut from.take(bytes), &mut to);
            to.shutdown(Shutdown::Both)
        });
        io::Result::Ok(())
    };
    let connect = move |client: TcpStream| {
        let node = TcpStream::connect(("127.0.0.1", target))?;
        forward(&client, &node, u64::MAX)?;
        forward(&node, &client, bytes)
    };
    thread::spawn(move || listener.incoming().flatten().map(connect).for_each(drop));
    voter.start_all()?;
    Ok(voter)
}

#[tokio::test]
async fn write_that_takes_longer_to_send_than_its_deadline_is_stored() -> TestResult {
    let (voter, network) = relayed(voter().configure()?)?;
    let client = impatient_client(&voter, 5, 8).await?;
    limit_bandwidth(&network, CLIENTS, 1, 160_000);
    let offset = client.append(batch([vec![7; 2_000_000]])).await?;
    assert!(client.append(batch(["next"])).await? > offset);
    Ok(())
}

#[tokio::test]
async fn write_that_waits_in_buffers_for_longer_than_the_timeout_is_stored() -> TestResult {
    let (voter, network) = relayed(voter().configure()?)?;
    let mut client = impatient_client(&voter, 2, 60).await?;
    // The sockets take each batch at once, and then need 4 s to deliver it.
    limit_bandwidth(&network, CLIENTS, 1, 25_000);
    let first = client.append(batch([vec![7; 100_000]])).await?;
    let second = client.produce(batch([vec![7; 100_000]])).await?;
    assert!(second.base_offset > first);
    Ok(())
}

#[tokio::test]
async fn reads_behind_a_slowly_arriving_response_do_not_expire() -> TestResult {
    let (voter, network) = relayed(voter().configure()?)?;
    fill(&voter, 60).await?;
    let client = impatient_client(&voter, 4, 4).await?;
    limit_bandwidth(&network, 1, CLIENTS, 100_000);
    let (first, second) = tokio::try_join!(client.list(""), client.list(""))?;
    assert_eq!((first.entries.len(), second.entries.len()), (60, 60));
    Ok(())
}

#[tokio::test]
async fn readers_finish_on_a_link_that_breaks_before_a_full_fetch_has_arrived() -> TestResult {
    let voter = voter_behind_breaking_link(200_000)?;
    let last = fill(&voter, 100).await?;
    assert_eq!(client_of(&voter).await?.list("").await?.entries.len(), 100);
    assert_eq!(client_of(&voter).await?.follow("").next().await?.len(), 100);
    let mut records = client_of(&voter).await?.records(Start::Earliest).await?;
    let mut count = 1;
    while records.next().await.expect("an endless stream")?.offset < last {
        count += 1;
    }
    assert_eq!(count, 100);

    let backup = voter.directory().join("backup");
    let mut save = voter.client(&["snapshot", "save"]);
    save.arg(&backup);
    run(save, "", WAIT_TIMEOUT).expect_success();
    assert!(backup.metadata()?.len() > 1_000_000);
    Ok(())
}
