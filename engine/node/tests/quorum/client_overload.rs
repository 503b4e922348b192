//! Offers a client more reads than its link can carry.

use crate::common::keys::{client_with, relayed};
use crate::common::{TestResult, fixed_voter, s};
use quorate_client::ClientOptions;
use quorate_testbed::Way;
use std::time::Duration;
use tokio::time::interval;

#[tokio::test(flavor = "multi_thread")]
async fn overloaded_client_keeps_completing_reads_and_locks() -> TestResult {
    let (voter, network) = relayed(fixed_voter().format()?)?;
    let options = ClientOptions {
        deadline: s(4),
        ..ClientOptions::default()
    };
    let client = client_with(&voter, options).await?;
    client.put("large", vec![0; 10_000]).await?;
    // The link carries 25 values a second, and the client asks for 100.
    let thin = Way {
        bytes_per_s: 250_000,
        ..Way::default()
    };
    network.set_way(1, -1, thin);
    let mut pace = interval(Duration::from_millis(10));
    let mut gets = Vec::new();
    for _ in 0..1000 {
        pace.tick().await;
        let client = client.clone();
        gets.push(tokio::spawn(async move { client.get("large").await }));
    }
    assert!(client.try_lock("job", "", s(600)).await?.is_some());
    assert_eq!(client.follow("large").next().await?.len(), 1);
    let mut served = 0;
    // In the order of arrival, only the first 135 gets could meet their deadlines.
    for get in gets.split_off(200) {
        match get.await? {
            Ok(_) => served += 1,
            Err(error) => assert!(error.is_retriable(), "{error}"),
        }
    }
    assert!(served >= 40, "{served} gets were served");
    Ok(())
}
