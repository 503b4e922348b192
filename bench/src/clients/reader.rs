//! A rate-limited background consumer that reads the log repeatedly from its start, and helpers
//! that fill the log.

use crate::measure::Outcome;
use quorate_client as client;
use quorate_client::{Client, ClientBuilder, ClientError, ClientOptions, OffsetSpec};
use quorate_format::{BatchBuilder, NewRecord, batches};
use quorate_raft::Offset;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The maximum number of bytes requested in one Fetch.
const FETCH_BYTES: i32 = 1 << 20;

/// Size of the records that fill the log.
const FILL_RECORD_BYTES: usize = 1_000;

/// A consumer that runs until it is stopped.
pub(crate) struct Reader {
    stop: Arc<AtomicBool>,
    bytes: Arc<AtomicU64>,
    started: Instant,
    thread: JoinHandle<Result<(), ClientError>>,
}

async fn connect(servers: &[String], topic: &str) -> Result<Client, ClientError> {
    let options = ClientOptions {
        client_id: "quorate-bench".to_owned(),
        topic: topic.to_owned(),
        ..ClientOptions::default()
    };
    ClientBuilder::new(servers.join(","))
        .options(options)
        .connect()
        .await
}

/// Appends at least `bytes` bytes to the log, in batches of `records` records.
pub(crate) fn fill(
    servers: &[String],
    topic: &str,
    bytes: u64,
    records: usize,
) -> Result<(), ClientError> {
    client::run(async {
        let mut client = connect(servers, topic).await?;
        let mut builder = BatchBuilder::produced();
        let value = vec![b'f'; FILL_RECORD_BYTES];
        (0..records).for_each(|_| builder.push(NewRecord::value(1_000, &value)));
        let batch = bytes::Bytes::from(builder.build());
        for _ in 0..bytes.div_ceil(batch.len() as u64) {
            client.produce(batch.clone()).await?;
        }
        Ok(())
    })?
}

/// Appends one record for each key in `keys`.
pub(crate) fn fill_keys(
    servers: &[String],
    topic: &str,
    keys: std::ops::Range<u64>,
) -> Result<(), ClientError> {
    const RECORDS: u64 = 100;
    client::run(async {
        let mut client = connect(servers, topic).await?;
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
    })?
}

impl Reader {
    /// Spawns a consumer thread that reads at most `bytes_per_s` bytes per second.
    pub(crate) fn start(servers: &[String], topic: &str, bytes_per_s: u64) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let bytes = Arc::new(AtomicU64::new(0));
        let servers = servers.to_vec();
        let topic = topic.to_owned();
        let stopped = Arc::clone(&stop);
        let read = Arc::clone(&bytes);
        let thread = thread::spawn(move || {
            client::run(read_until_stopped(
                &servers,
                &topic,
                bytes_per_s,
                &stopped,
                &read,
            ))?
        });
        Self {
            stop,
            bytes,
            started: Instant::now(),
            thread,
        }
    }

    /// Stops the consumer and returns its average throughput in bytes per second.
    pub(crate) fn stop(self) -> Outcome<f64> {
        let elapsed = self.started.elapsed().as_secs_f64();
        self.stop.store(true, Ordering::Relaxed);
        let read = self.bytes.load(Ordering::Relaxed) as f64;
        self.thread.join().map_err(|_| "the reader panicked")??;
        Ok(read / elapsed)
    }
}

async fn read_until_stopped(
    servers: &[String],
    topic: &str,
    bytes_per_s: u64,
    stop: &AtomicBool,
    read: &AtomicU64,
) -> Result<(), ClientError> {
    let mut client = connect(servers, topic).await?;
    let first = client.list_offsets(OffsetSpec::Earliest).await?;
    let end = client.list_offsets(OffsetSpec::Latest).await?;
    let start = Instant::now();
    let mut next = first;
    while !stop.load(Ordering::Relaxed) {
        let fetched = client.fetch(next, 100, FETCH_BYTES).await?;
        let so_far = fetched.records.len() as u64;
        let total = read.fetch_add(so_far, Ordering::Relaxed) + so_far;
        let last = batches(&fetched.records).map_while(Result::ok).last();
        next = last.map_or(next, |(header, _)| header.end_offset());
        // Stay in the old part of the log, because the leader serves recent records from memory.
        if next >= Offset(end.0) || so_far == 0 {
            next = first;
        }
        let due = Duration::from_secs_f64(total as f64 / bytes_per_s as f64);
        if let Some(early) = due.checked_sub(start.elapsed()) {
            // Blocking is fine here, because the thread has no other work.
            thread::sleep(early);
        }
    }
    Ok(())
}
