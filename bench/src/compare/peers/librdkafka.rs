//! A load generator built on librdkafka, used against both Kafka and Quorate.

use crate::commit::Plan;
use crate::failover::Commit;
use crate::latency::Latencies;
use crate::quorum::TOPIC;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::{ClientContext, DefaultClientContext};
use rdkafka::config::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseRecord, ProducerContext, ThreadedProducer};
use std::error::Error;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

/// The maximum time to keep retrying topic creation while Kafka starts.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum time to wait for one delivery report.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(70);

/// A producer context that sends each record's start time and delivery error, if any, to a channel.
struct Delivered(Sender<(Instant, Option<KafkaError>)>);

impl ClientContext for Delivered {}

impl ProducerContext for Delivered {
    type DeliveryOpaque = Box<Instant>;

    fn delivery(&self, result: &DeliveryResult<'_>, start: Box<Instant>) {
        let error = result.as_ref().err().map(|(error, _)| error.clone());
        // The receiver is dropped when the run ends.
        let _ = self.0.send((*start, error));
    }
}

fn config(servers: &[String]) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", servers.join(","));
    config
}

/// Returns a producer configuration that sends records immediately. `acks` defaults to `all`.
fn without_linger(servers: &[String]) -> ClientConfig {
    let mut config = config(servers);
    config.set("linger.ms", "0");
    config.set("socket.nagle.disable", "true");
    config
}

/// Creates a topic with one partition and three replicas, retrying until the brokers are up.
/// `flush_messages` overrides the topic's `flush.messages` setting.
pub(super) fn create_topic(
    servers: &[String],
    name: &str,
    flush_messages: Option<&str>,
) -> Result<(), Box<dyn Error>> {
    let admin: AdminClient<DefaultClientContext> = config(servers).create()?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let mut topic = NewTopic::new(name, 1, TopicReplication::Fixed(3));
    if let Some(count) = flush_messages {
        topic = topic.set("flush.messages", count);
    }
    let end = Instant::now() + TIMEOUT;
    loop {
        let created = admin.create_topics([&topic], &AdminOptions::new());
        let problem = match runtime.block_on(created) {
            Ok(results) => match results.into_iter().next() {
                Some(Err((_, code))) => code.to_string(),
                _ => return Ok(()),
            },
            Err(error) => error.to_string(),
        };
        if Instant::now() > end {
            return Err(format!("Kafka does not create the topic {name}: {problem}").into());
        }
        thread::sleep(Duration::from_millis(500));
    }
}

/// Runs `plan` as a closed loop with `linger.ms=0`. The plan's rate is ignored.
pub(super) fn run(
    servers: &[String],
    topic: &str,
    plan: &Plan,
) -> Result<Latencies, Box<dyn Error>> {
    let mut config = without_linger(servers);
    // Use the Java client's limit. Without a limit, every record is sent in its own batch as soon
    // as an earlier record completes.
    config.set("max.in.flight", "5");
    closed_loop(&config, topic, plan)
}

/// Runs `plan` as a closed loop with librdkafka's default batching.
pub(crate) fn batched(
    servers: &[String],
    topic: &str,
    plan: &Plan,
) -> Result<Latencies, Box<dyn Error>> {
    // Exclude the initial burst that fills librdkafka's queue.
    let plan = Plan {
        warm_up: Duration::from_millis(500),
        ..plan.clone()
    };
    closed_loop(&config(servers), topic, &plan)
}

fn closed_loop(
    config: &ClientConfig,
    topic: &str,
    plan: &Plan,
) -> Result<Latencies, Box<dyn Error>> {
    let mut load = Load::new(config, topic, plan.record_size)?;
    // The first record also pays for connecting and leader discovery, so it is not measured.
    load.send()?;
    load.delivered()?;
    let start = Instant::now() + plan.warm_up;
    let end = start + plan.duration;
    let mut latencies = Latencies::new();
    loop {
        while load.in_flight < plan.clients && Instant::now() < end {
            load.send()?;
        }
        if load.in_flight == 0 {
            return Ok(latencies);
        }
        let begun = load.delivered()?;
        if begun >= start && begun < end {
            latencies.record(begun.elapsed());
        }
    }
}

/// Returns a function that commits one record through librdkafka. `settings` are additional
/// `KEY=VALUE` client settings.
pub(crate) fn producer(servers: &[String], settings: &[String]) -> Result<Commit, Box<dyn Error>> {
    let mut config = without_linger(servers);
    for setting in settings {
        let (key, value) = setting
            .split_once('=')
            .ok_or("--client-set needs KEY=VALUE")?;
        config.set(key, value);
    }
    let mut load = Load::new(&config, TOPIC, 256)?;
    Ok(Box::new(move || {
        load.send()?;
        load.delivered().map(drop)
    }))
}

struct Load<'a> {
    producer: ThreadedProducer<Delivered>,
    delivered: Receiver<(Instant, Option<KafkaError>)>,
    topic: &'a str,
    value: Vec<u8>,
    in_flight: usize,
}

impl<'a> Load<'a> {
    fn new(config: &ClientConfig, topic: &'a str, record_size: usize) -> Result<Self, KafkaError> {
        let (sender, delivered) = channel();
        let producer: ThreadedProducer<_> = config.create_with_context(Delivered(sender))?;
        Ok(Self {
            producer,
            delivered,
            topic,
            value: vec![b'v'; record_size],
            in_flight: 0,
        })
    }

    fn send(&mut self) -> Result<(), KafkaError> {
        let start = Box::new(Instant::now());
        let record = BaseRecord::<(), _, _>::with_opaque_to(self.topic, start);
        let sent = self.producer.send(record.partition(0).payload(&self.value));
        self.in_flight += 1;
        sent.map_err(|(error, _)| error)
    }

    /// Waits for the next delivery report and returns the time at which its record was sent.
    fn delivered(&mut self) -> Result<Instant, Box<dyn Error>> {
        let response = self.delivered.recv_timeout(RESPONSE_TIMEOUT);
        let (begun, error) =
            response.map_err(|_| format!("no response for {RESPONSE_TIMEOUT:?}"))?;
        self.in_flight -= 1;
        error.map_or(Ok(begun), |error| Err(error.into()))
    }
}
