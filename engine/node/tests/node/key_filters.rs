//! Tests of server-side filtering for lists and watches: the results, and the bytes transferred.

use crate::common::keys::{client_of, gzipped, set_policy};
use crate::common::received::{ReceivedBytes, relayed_client};
use crate::common::{Deadline, TestResult, WAIT_TIMEOUT, voter, wait_for};
use quorate_client::{BatchBuilder, Bytes, Client, NewRecord, Offset, Write};
use quorate_testbed::Voters;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Settings with a small in-memory tail and small segments, so that most reads go to the disk.
const SMALL: &str = "log.tail.bytes=1048576
log.unflushed.max.bytes=1048576
internal.metadata.log.segment.bytes=1048576
metadata.log.max.record.bytes.between.snapshots=1048576";

fn relayed_voter() -> TestResult<(Voters, Arc<ReceivedBytes>)> {
    let mut voter = voter().setting(SMALL).configure()?;
    let received = ReceivedBytes::of_voters(&mut voter)?;
    voter.start_all()?;
    Ok((voter, received))
}

/// The offset, the key and the value of a record.
type Written = (Offset, Bytes, Option<Bytes>);

/// Appends 100 batches of 100 kB, half of them compressed. Each batch changes one key below `app/`,
/// and the function returns those changes.
async fn write_mixed(client: &Client) -> TestResult<Vec<Written>> {
    let mut changes = Vec::new();
    for round in 0..100_u8 {
        let key = format!("app/{}", round % 10);
        let value = (round % 7 > 0)
            .then_some(&[round][..])
            .map(Bytes::copy_from_slice);
        let mut builder = BatchBuilder::produced();
        for index in 0..100 {
            let other = format!("apple/{round}/{index}");
            let filler = [index; 1000];
            builder.push(if index == round {
                NewRecord {
                    key: Some(key.as_bytes()),
                    value: value.as_deref(),
                    ..NewRecord::value(1, &[])
                }
            } else {
                NewRecord {
                    key: Some(other.as_bytes()),
                    ..NewRecord::value(1, &filler)
                }
            });
        }
        let batch = match round % 2 {
            0 => builder.build().into(),
            _ => gzipped(&builder.build())?,
        };
        let base = client.append(batch).await?;
        changes.push((Offset(base.0 + i64::from(round)), key.into(), value));
    }
    Ok(changes)
}

async fn assert_listed(client: &Client, changes: &[Written]) -> TestResult {
    let newest: BTreeMap<_, _> = changes.iter().map(|one| (&one.1, one.clone())).collect();
    let live = newest.into_values().filter(|one| one.2.is_some());
    let entries = client.list("app/").await?.entries.into_iter();
    let listed: Vec<_> = entries
        .map(|one| (one.offset, one.key, Some(one.value)))
        .collect();
    assert_eq!(listed, live.collect::<Vec<_>>());
    Ok(())
}

#[tokio::test]
async fn list_and_watch_receive_only_their_prefix_from_segments_and_snapshots() -> TestResult {
    let (voter, received) = relayed_voter()?;
    let client = relayed_client(&voter).await?;
    let changes = write_mixed(&client).await?;
    assert_listed(&client, &changes).await?;
    received.assert_below(20_000);
    // The second watch begins in the middle of a batch, just after a change.
    for (from, expected) in [(0, &changes[..]), (changes[31].0.0 + 1, &changes[32..])] {
        let mut watch = client.watch("app/", Some(Offset(from))).await?;
        let mut seen = Vec::new();
        while seen.len() < expected.len() {
            let next = watch.next().await?.into_iter();
            seen.extend(next.map(|one| (one.offset, one.key, one.value)));
        }
        assert_eq!(seen, expected);
        received.assert_below(20_000);
    }

    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let first = voter.log_dir(1).join(format!("{:020}.log", 0));
    let deadline = Deadline::after(WAIT_TIMEOUT);
    while first.exists() {
        deadline.check("a snapshot replaces the first segment");
        client.put("filler", [0; 100_000]).await?;
        // Pace the writes, so that the log stays small while the snapshot is written.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_listed(&client, &changes).await?;
    received.assert_below(20_000);
    assert_eq!(client.list("apple/").await?.entries.len(), 9_900);
    Ok(())
}

#[tokio::test]
async fn lists_of_scattered_keys_are_complete_from_memory_segments_and_a_snapshot() -> TestResult {
    const OWNERS: usize = 1_000;
    const KEYS_PER_OWNER: usize = 40;
    let voter = voter().setting(SMALL).start()?;
    let client = client_of(&voter).await?;
    let key = |number: usize| format!("{:03}/{:02}", number % OWNERS, number / OWNERS);
    let write = async |numbers: std::ops::Range<usize>| {
        for first in numbers.step_by(100) {
            let puts = (first..first + 100).map(|number| Write::put(key(number), [7; 100]));
            client.write(&Vec::from_iter(puts)).await?;
        }
        TestResult::Ok(())
    };
    let assert_complete = async || {
        for owner in (0..OWNERS).step_by(111) {
            let listing = client.list(format!("{owner:03}/")).await?;
            let listed = Vec::from_iter(listing.entries.iter().map(|entry| &entry.key));
            let own = Vec::from_iter((0..KEYS_PER_OWNER).map(|at| key(at * OWNERS + owner)));
            assert_eq!(listed, Vec::from_iter(&own));
        }
        TestResult::Ok(())
    };
    write(0..OWNERS * KEYS_PER_OWNER).await?;
    assert_complete().await?;

    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let first = voter.log_dir(1).join(format!("{:020}.log", 0));
    wait_for("a snapshot replaces the first segment", || {
        (!first.exists()).then_some(())
    });
    assert_complete().await?;
    write(5 * OWNERS..10 * OWNERS).await?;
    assert_complete().await
}

#[tokio::test]
async fn list_receives_no_overwritten_or_deleted_value() -> TestResult {
    let (voter, received) = relayed_voter()?;
    let client = relayed_client(&voter).await?;
    let first = [Write::put("kept", ""), Write::put("gone", "")];
    client.write(&first).await?;
    for round in 0..200 {
        client.put("busy", [round; 100_000]).await?;
        if round == 100 {
            client.delete("gone").await?;
        }
    }
    let listing = client.list("").await?;
    let busy = client.get("busy").await?;
    let kept = client.get("kept").await?;
    assert_eq!(
        listing.entries,
        Vec::from_iter(busy.entry.into_iter().chain(kept.entry))
    );
    received.assert_below(110_000);
    Ok(())
}

#[tokio::test]
async fn list_of_a_queue_receives_only_the_jobs_that_are_left() -> TestResult {
    let (voter, received) = relayed_voter()?;
    let client = relayed_client(&voter).await?;
    let mut left = Vec::new();
    for round in 0..20 {
        let keys = Vec::from_iter((0..1000).map(|job| format!("jobs/{round:02}/{job:03}")));
        let mut builder = BatchBuilder::produced();
        for key in &keys {
            builder.push(NewRecord {
                key: Some(key.as_bytes()),
                ..NewRecord::value(1, &[7; 200])
            });
        }
        let batch = match round % 2 {
            0 => builder.build().into(),
            _ => gzipped(&builder.build())?,
        };
        client.append(batch).await?;
        // Without compression, the rest of the second batch is larger than the whole batch.
        let (kept, done) = keys.split_at(if round == 1 { 900 } else { 1 });
        let deletions = Vec::from_iter(done.iter().map(Write::delete));
        client.write(&deletions).await?;
        left.extend_from_slice(kept);
    }
    let listing = client.list("jobs/").await?;
    let listed = Vec::from_iter(listing.entries.iter().map(|entry| &entry.key));
    assert_eq!(listed, Vec::from_iter(&left));
    received.assert_below(30_000);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn list_during_writes_returns_a_consistent_snapshot() -> TestResult {
    let voter = voter().setting(SMALL).start()?;
    let client = client_of(&voter).await?;
    // A list needs many requests to scan these records, and the pair changes in the meantime.
    write_mixed(&client).await?;
    let pair = |round: u32| ["pair/a", "pair/b"].map(|key| Write::put(key, round.to_be_bytes()));
    client.write(&pair(0)).await?;
    let writer = client.clone();
    let writer = tokio::spawn(async move {
        for round in 1..u32::MAX {
            writer.write(&pair(round)).await.expect("a leader");
        }
    });
    for _ in 0..20 {
        let listing = client.list("pair/").await?;
        let offsets: Vec<_> = listing.entries.iter().map(|one| one.offset.0).collect();
        assert_eq!(offsets, [listing.end.0 - 2, listing.end.0 - 1]);
    }
    writer.abort();
    Ok(())
}

#[tokio::test]
async fn watch_without_matching_events_advances_even_if_each_poll_is_cancelled() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let mut watch = client.watch("quiet/", None).await?;
    let last = client.put("other", "").await?;
    let deadline = Deadline::after(WAIT_TIMEOUT);
    while watch.position() <= last {
        deadline.check("the position advances");
        let next = tokio::time::timeout(Duration::from_millis(200), watch.next());
        assert!(next.await.is_err());
    }
    Ok(())
}

#[tokio::test]
async fn prefix_longer_than_32_kib_matches_keys_written_by_other_clients() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let prefix = [7; 40_000];
    let mut builder = BatchBuilder::produced();
    for key in [&prefix[1..], &prefix] {
        builder.push(NewRecord {
            key: Some(key),
            ..NewRecord::value(1, b"")
        });
    }
    let base = client.append(builder.build().into()).await?;
    let entries = client.list(prefix).await?.entries;
    assert_eq!(
        Vec::from_iter(entries.iter().map(|one| one.offset.0)),
        [base.0 + 1]
    );
    Ok(())
}
