//! A rate-limited background consumer that reads the log repeatedly from its start, and helpers
//! that fill the log.

use super::key_calls::connect;
use crate::measure::Outcome;
use crate::measure::tasks::block_on;
use quorate_client::{ClientBuilder, OffsetSpec};
use quorate_format::{BatchBuilder, NewRecord, batches};
use quorate_raft::Offset;
use std::thread::{self};
use std::time::{Duration, Instant};

/// The maximum number of bytes requested in one Fetch.
const FETCH_BYTES: i32 = 1 << 20;

/// Size of the records that fill the log.
const FILL_RECORD_BYTES: usize = 1_000;

/// Appends at least `bytes` bytes to the log, in batches of `records` records.
pub(crate) fn fill_log(servers: &[String], bytes: u64, records: usize) -> Outcome<()> {
    block_on(async {
        let mut client = connect(servers).await?;
        let mut builder = BatchBuilder::produced();
        let value = vec![b'f'; FILL_RECORD_BYTES];
        (0..records).for_each(|_| builder.push(NewRecord::value(1_000, &value)));
        let batch = bytes::Bytes::from(builder.build());
        for _ in 0..bytes.div_ceil(batch.len() as u64) {
            client.produce(batch.clone()).await?;
        }
        Ok(())
    })
}

/// Appends one record for each key in `keys`.
pub(crate) fn fill_keys(servers: &[String], keys: std::ops::Range<u64>) -> Outcome<()> {
    const RECORDS: u64 = 100;
    block_on(async {
        let mut client = connect(servers).await?;
        let value = vec![b'f'; FILL_RECORD_BYTES];
        for first in keys.clone().step_by(RECORDS as usize) {
            let mut builder = BatchBuilder::produced();
            for key in first..(first + RECORDS).min(keys.end) {
                builder.push(NewRecord {
                    key: Some(&key.to_be_bytes()),
                    ..NewRecord::value(1_000, &value)
                });
            }
            client.produce(builder.build().into()).await?;
        }
        Ok(())
    })
}

/// Reads at most `bytes_per_s` while `condition` holds, and returns the rate that it reached.
pub(crate) async fn read_log_repeatedly(
    client: ClientBuilder,
    bytes_per_s: f64,
    condition: &dyn Fn() -> bool,
) -> Outcome<f64> {
    let mut client = client.connect().await?;
    let first = client.list_offsets(OffsetSpec::Earliest).await?;
    let end = client.list_offsets(OffsetSpec::Latest).await?;
    let start = Instant::now();
    let mut next = first;
    let mut total = 0;
    while condition() {
        let fetched = client.fetch(next, 100, FETCH_BYTES).await?;
        total += fetched.records.len();
        let last = batches(&fetched.records).map_while(Result::ok).last();
        next = last.map_or(next, |(header, _)| header.end_offset());
        // Stay in the old part of the log, because the leader serves recent records from memory.
        if next >= Offset(end.0) || fetched.records.is_empty() {
            next = first;
        }
        let due = Duration::from_secs_f64(total as f64 / bytes_per_s);
        // Blocking is fine here, because the thread has no other work.
        thread::sleep(due.saturating_sub(start.elapsed()));
    }
    Ok(total as f64 / start.elapsed().as_secs_f64())
}
