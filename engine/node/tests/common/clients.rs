//! Helpers that configure librdkafka like an ordinary client and read the log with it.

use super::{Deadline, TOPIC, WAIT_TIMEOUT, s, wait_for};
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::{BorrowedMessage, Headers, Message};
use rdkafka::{Offset, TopicPartitionList};
use std::time::Duration;

/// A record that a consumer has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The record's offset in the log.
    pub offset: i64,
    /// The record's key, if it has one.
    pub key: Option<Vec<u8>>,
    /// The record's value, or `None` for a tombstone.
    pub value: Option<Vec<u8>>,
    /// The record's headers, in their original order.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    /// The record's timestamp in milliseconds since the Unix epoch.
    pub timestamp_ms: Option<i64>,
}

impl Record {
    /// Copies a message out of librdkafka's buffer.
    pub fn of(message: &BorrowedMessage<'_>) -> Self {
        let headers = message
            .headers()
            .into_iter()
            .flat_map(|headers| headers.iter());
        Self {
            offset: message.offset(),
            key: message.key().map(<[u8]>::to_vec),
            value: message.payload().map(<[u8]>::to_vec),
            headers: headers
                .map(|header| (header.key.to_owned(), header.value.map(<[u8]>::to_vec)))
                .collect(),
            timestamp_ms: message.timestamp().to_millis(),
        }
    }
}

/// Returns the base configuration for producers and consumers. It shortens librdkafka's reconnect
/// backoff, which would slow the tests down.
pub fn client_config(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", bootstrap)
        .set("reconnect.backoff.max.ms", "500");
    // With this setting, glibc resolves no address on a machine that has only loopback.
    if !bootstrap.starts_with("127.") {
        config.set("broker.address.family", "v4");
    }
    config
}

/// Creates a consumer that starts at `offset`. An offset outside the log causes an error instead of
/// a reset.
pub fn consumer_from(bootstrap: &str, offset: i64) -> BaseConsumer {
    consumer_of(TOPIC, bootstrap, offset)
}

fn consumer_of(topic: &str, bootstrap: &str, offset: i64) -> BaseConsumer {
    let consumer: BaseConsumer = client_config(bootstrap)
        .set("group.id", "tests")
        .set("auto.offset.reset", "error")
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("check.crcs", "true")
        .create()
        .expect("a consumer");
    let mut partitions = TopicPartitionList::new();
    partitions
        .add_partition_offset(topic, 0, Offset::Offset(offset))
        .expect("a partition");
    consumer.assign(&partitions).expect("an assignment");
    consumer
}

/// Reads all currently committed records with a new consumer. Concurrent appends are allowed.
pub fn read_all(bootstrap: &str) -> Vec<Record> {
    read_topic(bootstrap, TOPIC)
}

/// Reads all committed records like [`read_all`], from a log with a custom topic name.
pub fn read_topic(bootstrap: &str, topic: &str) -> Vec<Record> {
    let consumer = consumer_of(topic, bootstrap, 0);
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let end = wait_for("the log tells its end", || {
        let watermarks = consumer.fetch_watermarks(topic, 0, Duration::from_secs(1));
        watermarks.ok().map(|(_, high)| high)
    });
    let mut records = Vec::new();
    loop {
        deadline.check("a consumer reads to the end of the log");
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(message)) if message.offset() < end => records.push(Record::of(&message)),
            // Consumers never see control records, so the last offset before `end` may not arrive.
            Some(Ok(_) | Err(KafkaError::PartitionEOF(_))) => return records,
            Some(Err(error)) => assert_passing(&error),
            None => {}
        }
    }
}

/// Asserts that `error` is a transient connection error, from which librdkafka recovers by itself.
pub fn assert_passing(error: &KafkaError) {
    use rdkafka::types::RDKafkaErrorCode as Code;
    let code = error.rdkafka_error_code();
    assert!(
        matches!(
            code,
            Some(Code::BrokerTransportFailure | Code::AllBrokersDown | Code::OperationTimedOut)
        ),
        "a consumer got {error}"
    );
}

/// Returns the earliest and the latest offset of the log.
pub fn watermarks(voters: &quorate_testbed::Voters) -> (i64, i64) {
    wait_for("the offsets", || {
        // Without an assignment, librdkafka keeps metadata that names no leader for minutes.
        let consumer: BaseConsumer = client_config(&voters.bootstrap()).create().ok()?;
        consumer.fetch_watermarks(TOPIC, 0, s(5)).ok()
    })
}
