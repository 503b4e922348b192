//! Tests the client's appender. `client_faults.rs` also runs it through failovers.

use super::client_pipeline::headers_from;
use crate::common::keys::{client_of, lose_responses, records_until, relayed, set_policy};
use crate::common::{Deadline, TestResult, WAIT_TIMEOUT, read_all, s, voter, wait_for};
use futures_util::FutureExt;
use quorate_client::protocol::Codec;
use quorate_client::{
    AppendError, Appender, ClientBuilder, Compression, ErrorCode, KeyError, Offset, Start, batch,
};
use std::ops::Range;
use tokio::time::timeout;

/// Returns the offsets of all stored records, and the error if the appender has stopped.
async fn results(appender: &mut Appender) -> (Vec<Offset>, Option<AppendError>) {
    let mut offsets = Vec::new();
    loop {
        match appender.committed().await {
            Ok(Some(committed)) => {
                assert_eq!(committed.records.start, offsets.len() as u64);
                offsets.extend(committed.iter().map(|(_, offset)| offset));
            }
            end => return (offsets, end.err()),
        }
    }
}

fn ranges(error: &AppendError) -> [Range<u64>; 3] {
    [&error.stored, &error.unknown, &error.not_stored].map(Range::clone)
}

#[tokio::test]
async fn appender_batches_records_and_preserves_their_fields_with_every_codec() -> TestResult {
    let voter = voter().start()?;
    let mut client = client_of(&voter).await?;
    for (compression, codec) in [
        (Compression::None, Codec::None),
        (Compression::Gzip, Codec::Gzip),
        (Compression::Snappy, Codec::Snappy),
        (Compression::Lz4, Codec::Lz4),
        (Compression::Zstd, Codec::Zstd),
    ] {
        let mut appender = client.appender().compression(compression);
        for number in 0..1000_u64 {
            let key = number.to_be_bytes();
            let value = (number % 2 == 0).then_some(&[7; 50][..]);
            let headers = [("name", Some(&key[..]))];
            assert_eq!(
                appender.push_record(Some(&key), value, &headers).await?,
                number
            );
        }
        appender.flush().await?;
        let (offsets, _) = results(&mut appender).await;
        assert_eq!(offsets.len(), 1000);
        let headers = headers_from(&mut client, offsets[0]).await?;
        assert!(headers.len() < 10 && headers.iter().all(|header| header.size <= 16 << 10));
        assert_eq!(headers[0].codec(), codec);
        let mut log = client.records(offsets[0]).await?;
        for (number, offset) in (0_u64..).zip(offsets) {
            let record = log.next().await.expect("a record")?;
            assert_eq!(record.offset, offset);
            assert_eq!(record.key.as_deref(), Some(&number.to_be_bytes()[..]));
            assert_eq!(record.value.is_some(), number % 2 == 0);
            assert_eq!(
                Vec::from_iter(record.headers),
                [("name".into(), record.key)]
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn record_is_sent_without_a_flush_and_after_the_client_is_dropped() -> TestResult {
    let voter = voter().start()?;
    let mut log = client_of(&voter).await?.records(Start::Earliest).await?;
    let mut next_value = async || -> TestResult<_> {
        Ok(timeout(WAIT_TIMEOUT, log.next())
            .await?
            .expect("a record")?
            .value)
    };
    let mut appender = client_of(&voter).await?.appender();
    appender.push("lone").await?;
    assert_eq!(next_value().await?, Some("lone".into()));
    appender.push("last").await?;
    drop(appender);
    assert_eq!(next_value().await?, Some("last".into()));
    Ok(())
}

#[test]
fn records_lost_at_runtime_shutdown_are_logged() -> TestResult {
    let voter = voter().start()?;
    let path = voter.directory().join("client.log");
    let subscriber = tracing_subscriber::fmt().with_writer(std::fs::File::create(&path)?);
    let _default = tracing::subscriber::set_default(subscriber.finish());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut appender = runtime.block_on(client_of(&voter))?.appender();
    runtime.block_on(appender.push("stored"))?;
    runtime.block_on(appender.flush())?;
    runtime.block_on(appender.push("lost"))?;
    drop(appender);
    drop(runtime);
    assert!(std::fs::read_to_string(path)?.contains("after storing 1 of 2 records"));
    Ok(())
}

#[test]
fn allocations_grow_with_batches_and_not_with_records() -> TestResult {
    let voter = voter().start()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut appender = runtime.block_on(client_of(&voter))?.appender();
    let push_all = async {
        for _ in 0..50_000 {
            appender
                .push_record(None, Some(b"value"), &[("name", None)])
                .await?;
        }
        appender.flush().await
    };
    let counted = allocation_counter::measure(|| runtime.block_on(push_all).expect("commits"));
    assert!((1..2500).contains(&counted.count_total), "{counted:?}");
    Ok(())
}

#[tokio::test]
async fn rejected_record_stops_its_appender_and_leaves_other_appenders_running() -> TestResult {
    let voter = voter().start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    let mut refused = client.appender();
    let mut other = client.appender();
    let mut pushed = 0;
    for number in 0..1000 {
        // A compacted log refuses a record without a key.
        let key = format!("refused {number}");
        let key = (number != 300).then_some(key.as_bytes());
        pushed += u64::from(refused.push_record(key, Some(&[0; 100]), &[]).await.is_ok());
        other.push_keyed(format!("other {number}"), "").await?;
    }
    other.flush().await?;
    let (offsets, error) = results(&mut refused).await;
    let error = error.expect("a refusal");
    assert_eq!(offsets.len(), 300);
    assert_eq!(ranges(&error), [0..300, 300..300, 300..pushed]);
    let KeyError::Failed(cause) = &error.cause else {
        panic!("{error}")
    };
    assert_eq!(cause.error_code(), Some(ErrorCode::INVALID_RECORD));
    let again = refused
        .push_keyed("late", "")
        .await
        .expect_err("it has stopped");
    assert_eq!(ranges(&again), ranges(&error));
    assert_eq!(
        records_until(&client, client.put("end", "").await?)
            .await?
            .len(),
        1300
    );
    Ok(())
}

#[tokio::test]
async fn failed_condition_or_oversized_record_leaves_the_earlier_records_stored() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let mut appender = client.appender();
    appender.push_keyed("key", "first").await?;
    let if_absent = [("quorate.if.absent", None)];
    appender
        .push_record(Some(b"key"), Some(b""), &if_absent)
        .await?;
    let error = appender.flush().await.expect_err("the key exists");
    assert!(matches!(error.cause, KeyError::ConditionFailed(_)));
    assert_eq!(ranges(&error), [0..1, 1..1, 1..2]);

    let mut appender = client.appender();
    appender.push("small").await?;
    let error = appender
        .push(vec![0; 8 << 20])
        .await
        .expect_err("too large");
    assert!(matches!(error.cause, KeyError::Invalid(_)));
    assert_eq!(ranges(&error), [0..1, 1..1, 1..1]);
    assert_eq!(read_all(&voter.bootstrap()).len(), 2);
    Ok(())
}

#[tokio::test]
async fn push_blocks_when_8_mib_are_buffered_and_is_cancel_safe() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let mut appender = client.appender();
    let value = vec![0; 1 << 20];
    // The background task cannot run during this loop.
    let accepted = (0..100).filter(|_| appender.push(&value).now_or_never().is_some());
    assert_eq!(accepted.count(), 8);
    assert_eq!(appender.push("next").await?, 8);
    let (offsets, _) = results(&mut appender).await;
    assert_eq!(offsets[8], offsets[0] + 8);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn timeout_classifies_records_as_stored_unknown_or_not_stored() -> TestResult {
    let (voter, network) = relayed(voter().alone().configure()?)?;
    let client = ClientBuilder::new(voter.bootstrap())
        .deadline(s(3))
        .connect()
        .await?;
    let mut appender = client.appender();
    appender.push("stored").await?;
    appender.flush().await?;
    let end = voter.leader()?.high_watermark;
    lose_responses(&network, 1);
    appender.push("unknown").await?;
    wait_for("the commit", || {
        (voter.try_leader()?.high_watermark > end).then_some(())
    });
    let error = loop {
        if let Err(error) = appender.push([0; 1000]).await {
            break error;
        }
    };
    assert_eq!(error.stored, 0..1);
    assert!(!error.unknown.is_empty() && !error.not_stored.is_empty());
    network.break_connections(1);
    network.heal();
    let log = records_until(&client, client.append(batch(["end"])).await?).await?;
    assert!(error.unknown.contains(&(log.len() as u64 - 1)), "{error:?}");
    Ok(())
}

#[tokio::test]
async fn fence_is_sent_once_for_each_batch_and_fails_no_other_caller() -> TestResult {
    let voter = voter().start()?;
    let mut client = client_of(&voter).await?;
    let lock = client.lock("job", "", s(600)).await?;
    let mut fenced = client.appender().fenced_by(&lock);
    let mut other = client.appender();
    for _ in 0..1000 {
        fenced.push("fenced").await?;
    }
    let (offsets, _) = results(&mut fenced).await;
    let batch_count = headers_from(&mut client, offsets[0]).await?.len();
    lock.release().await?;
    for _ in 0..1000 {
        let _ = fenced.push("late").await;
        other.push("other").await?;
    }
    other.flush().await?;
    let error = fenced.flush().await.expect_err("the lock is released");
    assert!(matches!(error.cause, KeyError::ConditionFailed(_)));
    assert_eq!([error.stored, error.unknown], [0..1000, 1000..1000]);
    let log = records_until(&client, client.put("end", "").await?).await?;
    let with_value = |value: &'static str| {
        log.iter()
            .filter(move |record| record.value == Some(value.into()))
    };
    assert_eq!(with_value("late").count(), 0);
    assert_eq!(
        with_value("other")
            .filter(|one| one.headers.is_empty())
            .count(),
        1000
    );
    let conditions = with_value("fenced").flat_map(|record| &record.headers);
    assert!(batch_count < 10 && conditions.count() == batch_count);
    Ok(())
}

#[tokio::test]
async fn each_part_of_a_split_batch_carries_the_fence() -> TestResult {
    let voter = voter().start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    let lock = client.lock("job", "", s(600)).await?;
    let mut fenced = client.appender().fenced_by(&lock);
    for key in ["a", "b", "c"] {
        let headers = [("own", None)];
        fenced
            .push_record(Some(key.as_bytes()), Some(b""), &headers)
            .await?;
    }
    // A compacted log refuses this record, so the client sends each one again on its own.
    fenced.push("without a key").await?;
    let (offsets, _) = results(&mut fenced).await;
    assert_eq!(offsets.len(), 3);
    for offset in offsets {
        let record = client.records(offset).await?.next().await;
        let headers = record.expect("a record")?.headers;
        let names = Vec::from_iter(headers.iter().map(|(name, _)| name));
        assert_eq!(names, ["own", "quorate.if.other"]);
    }
    Ok(())
}

#[test]
fn appender_outlasts_a_pause_of_its_process_that_is_longer_than_the_deadline() -> TestResult {
    let voter = voter().alone().start()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let client = ClientBuilder::new(voter.bootstrap()).deadline(s(2));
    let mut appender = runtime.block_on(client.connect())?.appender();
    runtime.block_on(async {
        appender.push("first").await?;
        appender.flush().await?;
        voter.pause(1)?;
        appender.push("in flight").await?;
        assert!(timeout(s(1) / 10, appender.flush()).await.is_err());
        appender.push("queued").await?;
        Ok::<_, Box<dyn std::error::Error>>(())
    })?;
    voter.resume(1)?;
    // The runtime does not run between two calls of `block_on`.
    let pause = Deadline::after(s(3));
    wait_for("the end of the pause", || {
        (!pause.is_in_future()).then_some(())
    });
    runtime.block_on(appender.flush())?;
    assert_eq!(read_all(&voter.bootstrap()).len(), 3);
    Ok(())
}

#[tokio::test]
async fn next_committed_waits_while_no_record_is_outstanding() -> TestResult {
    let voter = voter().start()?;
    let mut appender = client_of(&voter).await?.appender();
    for number in 0..2 {
        assert!(appender.next_committed().now_or_never().is_none());
        appender.push("value").await?;
        assert_eq!(appender.next_committed().await?.records, number..number + 1);
    }
    Ok(())
}
