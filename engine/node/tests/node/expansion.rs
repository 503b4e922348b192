//! Tests batches that are small as sent, and huge once they are decompressed and decoded.

use crate::common::keys::{client_of, gzipped};
use crate::common::{TestResult, voter};
use allocation_counter::measure;
use quorate_client::{BatchBuilder, ErrorCode, Header, KeyError, NewRecord, Offset};
use quorate_format::Decompressor;

/// The most records and headers in a produced batch.
const ITEMS_MAX: usize = 1 << 20;

fn record_with_headers(count: usize) -> Vec<u8> {
    let headers: Vec<Header> = vec![("", None); count];
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        headers: &headers,
        ..NewRecord::value(1, b"value")
    });
    builder.build()
}

fn records_with_key(key: &[u8], value: Option<&[u8]>, count: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    for _ in 0..count {
        builder.push(NewRecord {
            key: Some(key),
            value,
            ..NewRecord::default()
        });
    }
    builder.build()
}

#[track_caller]
fn assert_refused(result: Result<Offset, KeyError>, code: ErrorCode, words: &str) {
    let Err(KeyError::Failed(error)) = result else {
        panic!("{result:?}")
    };
    assert_eq!(error.error_code(), Some(code));
    assert!(error.to_string().contains(words), "{error}");
}

#[tokio::test]
async fn batch_with_too_many_headers_or_too_long_keys_is_refused() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let headers = record_with_headers(ITEMS_MAX);
    let keys = records_with_key(&[7; 512], None, 33_000);
    for (batch, cause) in [
        (gzipped(&headers)?, "1,048,576 records and headers"),
        (headers.into(), "1,048,576 records and headers"),
        (gzipped(&keys)?, "16 MiB of keys"),
    ] {
        assert_refused(client.append(batch).await, ErrorCode::INVALID_RECORD, cause);
    }
    let offset = client
        .append(record_with_headers(ITEMS_MAX - 1).into())
        .await?;
    let record = client.records(offset).await?.next().await;
    assert_eq!(record.expect("a record")?.headers.len(), ITEMS_MAX - 1);
    Ok(())
}

#[test]
fn stored_record_above_the_limit_of_headers_is_read_in_memory_of_its_own_size() -> TestResult {
    let plain = record_with_headers(ITEMS_MAX);
    let stored = gzipped(&plain)?;
    let used = measure(|| {
        let mut decompressor = Decompressor::new();
        let record = decompressor.records(&stored).unwrap().next().unwrap();
        assert_eq!(record.unwrap().headers.copy_to_owned().len(), ITEMS_MAX);
    });
    assert!(used.bytes_max < 4 * plain.len() as u64, "{used:?}");
    Ok(())
}

#[tokio::test]
async fn full_log_accepts_compressed_tombstones_but_no_compressed_values() -> TestResult {
    let voter = voter().setting("log.max.bytes=100000").start()?;
    let client = client_of(&voter).await?;
    client.put("large", vec![0; 100_000]).await?;
    // The raft loop validates the small batches, and a worker the large ones.
    for count in [1, 500] {
        let values = gzipped(&records_with_key(&[7; 500], Some(b""), count))?;
        let full = ErrorCode::POLICY_VIOLATION;
        assert_refused(client.append(values).await, full, "log.max.bytes");
        let tombstones = gzipped(&records_with_key(&[7; 500], None, count))?;
        client.append(tombstones).await?;
    }
    Ok(())
}
