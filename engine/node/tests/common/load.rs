//! A steady load from librdkafka producers, which records every acknowledgement.
//!
//! Each value encodes its producer and a sequence number. After a fault, a test can therefore check
//! that every acknowledged record is in the log at the acknowledged offset.

use super::{Background, Record, TOPIC, WAIT_TIMEOUT, client_config, pause, wait_for};
use rdkafka::ClientContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer, ProducerContext};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The number of records that each producer sends per [`STEP`].
const RECORDS_PER_STEP: u64 = 5;
const STEP: Duration = Duration::from_millis(10);
/// The size of each value, most of which is padding.
const VALUE_BYTES: usize = 200;

/// The identity of a record that a [`Load`] has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RecordId {
    /// The zero-based index of the producer.
    pub producer: u32,
    /// The zero-based position of the record among those of its producer.
    pub sequence: u64,
}

impl RecordId {
    fn value(self) -> String {
        let Self { producer, sequence } = self;
        format!("{:.<VALUE_BYTES$}", format!("load {producer} {sequence} "))
    }

    /// Parses the id from a record's value. Returns `None` if no [`Load`] sent the record.
    pub fn of(value: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(value).ok()?;
        let mut words = text.strip_prefix("load ")?.split(' ');
        let producer = words.next()?.parse().ok()?;
        let sequence = words.next()?.parse().ok()?;
        let id = Self { producer, sequence };
        assert_eq!(text, id.value(), "a changed record");
        Some(id)
    }
}

/// The acknowledgement of one record.
#[derive(Clone, Copy, Debug)]
pub struct Acked {
    /// The offset that the leader reported for the record.
    pub offset: i64,
    /// The record that was acknowledged.
    pub id: RecordId,
}

/// The delivery reports of all producers of a [`Load`].
#[derive(Default)]
struct Ledger {
    acked: Mutex<Vec<Acked>>,
    failed: Mutex<Vec<String>>,
    count: AtomicU64,
    newest_offset: AtomicI64,
}

struct Reports(Arc<Ledger>);

impl ClientContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = Box<RecordId>;

    fn delivery(&self, result: &DeliveryResult<'_>, id: Box<RecordId>) {
        match result {
            Ok(message) => {
                let acked = Acked {
                    offset: message.offset(),
                    id: *id,
                };
                self.0.acked.lock().expect("no panic").push(acked);
                self.0
                    .newest_offset
                    .fetch_max(acked.offset, Ordering::AcqRel);
                self.0.count.fetch_add(1, Ordering::AcqRel);
            }
            Err((error, _)) => {
                let failed = format!("{id:?}: {error}");
                self.0.failed.lock().expect("no panic").push(failed);
            }
        }
    }
}

/// Producers that append at a steady pace until told to stop.
pub struct Load {
    ledger: Arc<Ledger>,
    producers: Vec<Background<u64>>,
}

/// The outcome of a finished [`Load`].
pub struct LoadReport {
    /// All acknowledgements.
    pub acked: Vec<Acked>,
    /// The errors of the records that librdkafka failed to deliver.
    pub failed: Vec<String>,
    /// The number of records that were passed to librdkafka.
    pub sent: u64,
}

impl Load {
    /// Starts producers that each have their own connections and send about 500 records per second.
    pub fn start(bootstrap: &str, producers: u32) -> Self {
        Self::start_with(TOPIC, bootstrap, producers, &[])
    }

    /// Starts idempotent, compressing producers for a quorum that includes Kafka's nodes. The
    /// delivery timeout is long, because clients must wait while one of those nodes leads.
    pub fn start_on(topic: &'static str, bootstrap: &str, producers: u32) -> Self {
        let settings = [
            ("enable.idempotence", "true"),
            ("compression.type", "snappy"),
            ("linger.ms", "20"),
            ("message.timeout.ms", "600000"),
            // The request for a producer id may go to a suspended voter.
            ("socket.timeout.ms", "5000"),
        ];
        Self::start_with(topic, bootstrap, producers, &settings)
    }

    /// Starts idempotent producers with the Java client's defaults: five requests in flight, and
    /// retries until the delivery timeout.
    pub fn start_idempotent(bootstrap: &str, producers: u32) -> Self {
        let settings = [
            ("enable.idempotence", "true"),
            ("max.in.flight.requests.per.connection", "5"),
            ("retries", "2147483647"),
        ];
        Self::start_with(TOPIC, bootstrap, producers, &settings)
    }

    fn start_with(
        topic: &'static str,
        bootstrap: &str,
        producers: u32,
        settings: &[(&str, &str)],
    ) -> Self {
        let ledger = Arc::new(Ledger::default());
        let start = |number| {
            let producer = new_producer(bootstrap, settings, &ledger);
            Background::start(move |stop| produce(&producer, topic, number, stop))
        };
        let producers = (0..producers).map(start).collect();
        Self { ledger, producers }
    }

    /// Returns the number of records that have been acknowledged so far.
    pub fn acked_count(&self) -> u64 {
        self.ledger.count.load(Ordering::Acquire)
    }

    /// Returns a closure that reads the highest acknowledged offset, or -1 if there is none.
    pub fn newest_acked(&self) -> impl Fn() -> i64 + Send + 'static {
        let ledger = Arc::clone(&self.ledger);
        move || match ledger.count.load(Ordering::Acquire) {
            0 => -1,
            _ => ledger.newest_offset.load(Ordering::Acquire),
        }
    }

    /// Waits for `more` acknowledgements from now on.
    pub fn wait_for_acks(&self, more: u64) {
        let target = self.acked_count() + more;
        wait_for(&format!("{more} more acknowledgements"), || {
            (self.acked_count() >= target).then_some(())
        });
    }

    /// Stops the producers, and waits until every record has been acknowledged or has failed.
    pub fn finish(self) -> LoadReport {
        self.producers.iter().for_each(Background::stop);
        let sent = self.producers.into_iter().map(Background::join).sum();
        LoadReport {
            acked: std::mem::take(&mut self.ledger.acked.lock().expect("no panic")),
            failed: std::mem::take(&mut self.ledger.failed.lock().expect("no panic")),
            sent,
        }
    }
}

impl LoadReport {
    /// Asserts that every record was acknowledged, and is in `log` at the acknowledged offset.
    pub fn assert_all_kept(&self, log: &[Record]) {
        assert!(
            self.failed.is_empty(),
            "{} given up, first {}",
            self.failed.len(),
            self.failed[0]
        );
        assert_eq!(
            self.acked.len() as u64,
            self.sent,
            "some were neither acknowledged nor given up"
        );
        self.assert_acked_kept(log);
    }

    /// Asserts that `log` contains every record exactly once, in the order of its producer.
    pub fn assert_each_once(&self, log: &[Record]) {
        let mut next: HashMap<u32, u64> = HashMap::new();
        let values = log.iter().filter_map(|record| record.value.as_deref());
        for id in values.filter_map(RecordId::of) {
            let expected = next.entry(id.producer).or_default();
            assert_eq!(id.sequence, *expected, "producer {}", id.producer);
            *expected += 1;
        }
        let found: u64 = next.values().sum();
        assert_eq!(found, self.sent, "records in the log and records sent");
    }

    /// Asserts that every acknowledged record is in `log` at the acknowledged offset.
    pub fn assert_acked_kept(&self, log: &[Record]) {
        let by_offset: HashMap<i64, &Record> =
            log.iter().map(|record| (record.offset, record)).collect();
        for Acked { offset, id } in &self.acked {
            let record = by_offset.get(offset);
            let found = record.and_then(|record| RecordId::of(record.value.as_deref()?));
            assert_eq!(
                found,
                Some(*id),
                "acknowledged at offset {offset}, found {record:?}"
            );
        }
    }
}

fn new_producer(
    bootstrap: &str,
    settings: &[(&str, &str)],
    ledger: &Arc<Ledger>,
) -> BaseProducer<Reports> {
    let mut config = client_config(bootstrap);
    config.set("acks", "all").set("message.timeout.ms", "60000");
    for (name, value) in settings {
        config.set(*name, *value);
    }
    config
        .create_with_context(Reports(Arc::clone(ledger)))
        .expect("a producer")
}

/// Sends records until `stop` is set, waits for their delivery reports, and returns their number.
fn produce(producer: &BaseProducer<Reports>, topic: &str, number: u32, stop: &AtomicBool) -> u64 {
    let mut sent = 0;
    while !stop.load(Ordering::Acquire) {
        for _ in 0..RECORDS_PER_STEP {
            let id = RecordId {
                producer: number,
                sequence: sent,
            };
            send(producer, topic, id);
            sent += 1;
        }
        producer.poll(STEP);
    }
    producer.flush(WAIT_TIMEOUT).expect("all delivery reports");
    sent
}

fn send(producer: &BaseProducer<Reports>, topic: &str, id: RecordId) {
    let value = id.value();
    let record = BaseRecord::<(), _, _>::with_opaque_to(topic, Box::new(id));
    let mut record = record.partition(0).payload(&value);
    loop {
        match producer.send(record) {
            Ok(()) => return,
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), back)) => {
                record = back
            }
            Err((error, _)) => panic!("librdkafka takes no record: {error}"),
        }
        producer.poll(STEP);
        pause(Duration::from_millis(1));
    }
}
