//! Counts the bytes that a node reads and sends for pages of a list, and for a scan of its log.

use crate::common::keys::{client_of, gzipped};
use crate::common::received::{ReceivedBytes, relayed_client};
use crate::common::{Deadline, TestResult, WAIT_TIMEOUT, quorate, voter};
use quorate_client::{BatchBuilder, Bytes, Client, ListOptions, NewRecord};
use quorate_testbed::Voters;
use std::fs;

const KEYS: usize = 60_000;
const RECORD_BYTES: usize = 120;
const COMPRESSED_PREFIX: &str = "z/";

fn key(prefix: &str, number: usize) -> Bytes {
    format!("{prefix}{number:06}").into()
}

async fn write_keys(
    client: &Client,
    prefix: &str,
    numbers: &[usize],
    batch_keys: usize,
) -> TestResult {
    for batch in numbers.chunks(batch_keys) {
        let mut builder = BatchBuilder::produced();
        for number in batch {
            builder.push(NewRecord {
                key: Some(&key(prefix, *number)),
                ..NewRecord::value(1, &[7; 100])
            });
        }
        let batch = match prefix {
            COMPRESSED_PREFIX => gzipped(&builder.build())?,
            _ => builder.build().into(),
        };
        client.append(batch).await?;
    }
    Ok(())
}

fn bytes_read(voter: &Voters) -> TestResult<usize> {
    let process = voter.process(1).expect("the voter runs");
    let counters = fs::read_to_string(format!("/proc/{process}/io"))?;
    let value = counters.lines().find_map(|it| it.strip_prefix("rchar: "));
    Ok(value.expect("a counter").parse()?)
}

/// Checks the page of `limit` keys that follows the key `after`.
async fn check_page(client: &Client, prefix: &str, after: usize, limit: usize) -> TestResult {
    let options = ListOptions::new().limit(limit).after(key(prefix, after));
    let page = client.list_with(prefix, &options).await?;
    let expected = (after + 1..KEYS).take(limit).map(|it| key(prefix, it));
    assert!(page.entries.into_iter().map(|it| it.key).eq(expected));
    assert_eq!(page.has_more, after + 1 + limit < KEYS);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn page_is_sent_without_the_other_keys_in_whatever_order_they_were_written() -> TestResult {
    let mut voter = voter().configure()?;
    let received = ReceivedBytes::of_voters(&mut voter)?;
    voter.start_all()?;
    let client = relayed_client(&voter).await?;
    let ascending = Vec::from_iter(0..KEYS);
    let descending = Vec::from_iter((0..KEYS).rev());
    let mut shuffled = ascending.clone();
    fastrand::Rng::with_seed(1).shuffle(&mut shuffled);
    for (prefix, numbers) in [
        ("a/", &ascending),
        ("d/", &descending),
        ("s/", &shuffled),
        (COMPRESSED_PREFIX, &shuffled),
    ] {
        write_keys(&client, prefix, numbers, 3000).await?;
        check_page(&client, prefix, 0, 1).await?;
        for after in [0, 31_234, KEYS - 2] {
            for limit in [1, 500] {
                received.take();
                check_page(&client, prefix, after, limit).await?;
                // A busy node sends up to a page for each Fetch, which may scan only briefly.
                received.assert_below(10_000 + 10 * limit * RECORD_BYTES);
            }
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn small_key_is_sent_without_its_large_or_compressed_neighbours() -> TestResult {
    let mut voter = voter().configure()?;
    let received = ReceivedBytes::of_voters(&mut voter)?;
    voter.start_all()?;
    let client = relayed_client(&voter).await?;
    for (key, bytes) in [("a/1", 10), ("a/2", 900_000), ("d/2", 900_000), ("d/1", 10)] {
        client.put(key, vec![7; bytes]).await?;
    }
    write_keys(&client, COMPRESSED_PREFIX, &Vec::from_iter(0..KEYS), 8000).await?;
    received.take();
    for prefix in ["a/", "d/"] {
        for limit in [0, 1] {
            let options = ListOptions::new().limit(limit);
            let page = client.list_with(prefix, &options).await?;
            assert_eq!((page.entries.len(), page.has_more), (limit, true));
        }
    }
    let found = client.get(key(COMPRESSED_PREFIX, 5000)).await?;
    assert_eq!(found.entry.unwrap().value, [7; 100][..]);
    received.assert_below(10_000);
    Ok(())
}

#[tokio::test]
async fn page_may_have_the_longest_prefix_and_bounds() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let prefix = "h".repeat((32 << 10) - 1);
    let keys = ["a", "b", "c", "d"].map(|last| format!("{prefix}{last}"));
    for key in &keys {
        client.put(key, "").await?;
    }
    let options = ListOptions::new().limit(1).after(&keys[0]);
    let page = client.list_with(&prefix, &options).await?;
    assert!(page.has_more && page.entries[0].key == keys[1]);
    Ok(())
}

/// Repeats `call` until the voter reads less than `bytes_max` during it. The voter's check for
/// damage reads too, but only once after a start.
async fn assert_reads_below(
    voter: &Voters,
    bytes_max: usize,
    call: impl AsyncFn() -> TestResult,
) -> TestResult {
    let deadline = Deadline::after(WAIT_TIMEOUT);
    loop {
        let before = bytes_read(voter)?;
        call().await?;
        let bytes = bytes_read(voter)? - before;
        if bytes < bytes_max {
            return Ok(());
        }
        deadline.check(&format!("a call reads {bytes_max} bytes, and not {bytes}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_reads_a_page_without_the_others_and_each_byte_of_a_scan_once() -> TestResult
{
    for batch_keys in [100, 4500] {
        let mut voter = voter().start()?;
        let numbers = Vec::from_iter(0..KEYS);
        write_keys(&client_of(&voter).await?, "a/", &numbers, batch_keys).await?;
        voter.stop(1)?;
        voter.restart(1)?;
        let client = client_of(&voter).await?;
        let page = async || check_page(&client, "a/", 30_000, 100).await;
        assert_reads_below(&voter, batch_keys * RECORD_BYTES + 200_000, page).await?;
        // The pages cross the ends of batches, and most begin in the batch of the previous one.
        for after in (0..KEYS).step_by(1700) {
            check_page(&client, "a/", after, 1700).await?;
        }
        let scan = async || {
            let tail = ["tail", "--bootstrap-server", &voter.bootstrap()];
            quorate(&tail, "", WAIT_TIMEOUT).expect_success();
            Ok(())
        };
        assert_reads_below(&voter, KEYS * RECORD_BYTES * 21 / 20, scan).await?;
    }
    Ok(())
}
