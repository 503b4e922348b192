//! Background clients that observe a quorum during faults. One consumes all records, and the other
//! polls the high watermark.

use super::clients::assert_passing;
use super::{
    Background, Deadline, RawClient, Record, TOPIC, WAIT_TIMEOUT, client_config, consumer_from,
    pause,
};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

/// Kafka's error code for an offset that the log does not have.
const OFFSET_OUT_OF_RANGE: i16 = 1;

/// A background consumer that follows the log from offset 0, with `auto.offset.reset=error`.
pub struct Follower {
    last_offset: Arc<AtomicI64>,
    thread: Background<Vec<Record>>,
}

impl Follower {
    /// Starts the consumer.
    pub fn start(bootstrap: &str) -> Self {
        let last_offset = Arc::new(AtomicI64::new(i64::MAX));
        let until = Arc::clone(&last_offset);
        let bootstrap = bootstrap.to_owned();
        let thread =
            Background::start(move |stop| follow(&consumer_from(&bootstrap, 0), &until, stop));
        Self {
            last_offset,
            thread,
        }
    }

    /// Waits until the consumer has reached `last_offset`, and returns all records that it has
    /// read.
    pub fn finish(self, last_offset: i64) -> Vec<Record> {
        self.last_offset.store(last_offset, Ordering::Release);
        self.thread.join()
    }
}

fn follow(consumer: &BaseConsumer, until: &AtomicI64, stop: &AtomicBool) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    let mut deadline = None;
    loop {
        let last = until.load(Ordering::Acquire);
        let is_last = records.last().is_some_and(|record| record.offset >= last);
        if is_last || stop.load(Ordering::Acquire) {
            return records;
        }
        if last < i64::MAX {
            let deadline = *deadline.get_or_insert_with(|| Deadline::after(WAIT_TIMEOUT));
            deadline.check("the live consumer comes to the end of the log");
        }
        match consumer.poll(Duration::from_millis(50)) {
            Some(Ok(message)) => records.push(Record::of(&message)),
            Some(Err(KafkaError::PartitionEOF(_))) | None => {}
            Some(Err(error)) => assert_passing(&error),
        }
    }
}

/// A background client that polls the high watermark, with ListOffsets through librdkafka and with
/// a raw Fetch to each voter. It panics if the high watermark decreases, or does not cover a record
/// that was acknowledged before the request.
pub struct Watermarks {
    poller: Background<i64>,
    answers: Arc<AtomicU64>,
}

impl Watermarks {
    /// Starts polling. `newest_acked` must return the highest offset acknowledged so far.
    pub fn start(bootstrap: &str, newest_acked: impl Fn() -> i64 + Send + 'static) -> Self {
        let bootstrap = bootstrap.to_owned();
        let answers = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&answers);
        let poller =
            Background::start(move |stop| watch(&bootstrap, &newest_acked, &counter, stop));
        Self { poller, answers }
    }

    /// Waits until `total` responses have been checked since the start.
    pub fn wait_for_answers(&self, total: u64) {
        let has_enough = || (self.answers.load(Ordering::Relaxed) >= total).then_some(());
        quorate_testbed::poll_until(WAIT_TIMEOUT, has_enough)
            .expect("the leader reports its high watermark");
    }

    /// Stops polling, and returns the last high watermark and the number of responses.
    pub fn finish(self) -> (i64, u64) {
        self.poller.stop();
        (self.poller.join(), self.answers.load(Ordering::Relaxed))
    }
}

fn watch(
    bootstrap: &str,
    newest_acked: &dyn Fn() -> i64,
    answers: &AtomicU64,
    stop: &AtomicBool,
) -> i64 {
    let consumer: BaseConsumer = client_config(bootstrap).create().expect("a consumer");
    let mut probes: Vec<Probe> = bootstrap.split(',').map(Probe::new).collect();
    let mut last = 0;
    while !stop.load(Ordering::Acquire) {
        for probe in &mut probes {
            let acked = newest_acked();
            if let Some(found) = probe.high_watermark(last) {
                saw(&mut last, acked, found, "Fetch");
                answers.fetch_add(1, Ordering::Relaxed);
            }
        }
        let acked = newest_acked();
        // The request fails while there is no leader.
        if let Ok((_, found)) = consumer.fetch_watermarks(TOPIC, 0, Duration::from_millis(500)) {
            saw(&mut last, acked, found, "ListOffsets");
            answers.fetch_add(1, Ordering::Relaxed);
        }
        pause(Duration::from_millis(5));
    }
    last
}

fn saw(last: &mut i64, acked: i64, found: i64, by: &str) {
    assert!(
        found > acked,
        "{by}: {found}, but offset {acked} was acknowledged before"
    );
    assert!(
        found >= *last,
        "{by}: the high watermark went from {last} to {found}"
    );
    *last = found;
}

/// A raw connection to one voter, which reconnects after a failure.
struct Probe {
    address: String,
    client: Option<RawClient>,
}

impl Probe {
    fn new(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            client: None,
        }
    }

    /// Returns the high watermark if this voter is the leader and knows it. Panics if the voter
    /// reports the previous high watermark `last` as out of range.
    fn high_watermark(&mut self, last: i64) -> Option<i64> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => RawClient::connect(&self.address).ok()?,
        };
        let fetched = client.fetch(last, 0).ok()?;
        let address = &self.address;
        assert_ne!(
            fetched.error, OFFSET_OUT_OF_RANGE,
            "{address} has no offset {last} any more"
        );
        self.client = Some(client);
        (fetched.error == 0).then_some(fetched.high_watermark)
    }
}
