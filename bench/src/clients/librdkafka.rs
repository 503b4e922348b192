//! A load generator built on librdkafka, used against both Kafka and Quorate.

use super::{Batching, BlockingCommit, TOPIC};
use crate::measure::pacing::{self, Transport};
use crate::measure::tasks::{new_runtime, retry};
use crate::measure::{Latencies, Outcome, Plan};
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::{ClientContext, DefaultClientContext};
use rdkafka::config::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseRecord, ProducerContext, ThreadedProducer};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// The maximum time to keep retrying topic creation while Kafka starts.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum time to wait for one delivery report.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(70);

/// A producer context that sends each record's client and delivery error, if any, to a channel.
struct DeliveryReports(Sender<(usize, Option<KafkaError>)>);

impl ClientContext for DeliveryReports {}

impl ProducerContext for DeliveryReports {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, client: usize) {
        let error = result.as_ref().err().map(|(error, _)| error.clone());
        // The receiver is dropped when the run ends.
        let _ = self.0.send((client, error));
    }
}

fn config(servers: &[String]) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", servers.join(","));
    config
}

/// Returns a producer configuration that sends records immediately. `acks` defaults to `all`.
fn config_without_linger(servers: &[String]) -> ClientConfig {
    let mut config = config(servers);
    config.set("linger.ms", "0");
    config.set("socket.nagle.disable", "true");
    config
}

/// Creates a topic with one partition and three replicas, retrying until the brokers are up.
/// `flush_messages` overrides the topic's `flush.messages` setting.
pub(crate) fn create_topic(
    servers: &[String],
    name: &str,
    flush_messages: Option<&str>,
) -> Outcome<()> {
    let admin: AdminClient<DefaultClientContext> = config(servers).create()?;
    let runtime = new_runtime()?;
    let mut topic = NewTopic::new(name, 1, TopicReplication::Fixed(3));
    if let Some(count) = flush_messages {
        topic = topic.set("flush.messages", count);
    }
    let created = retry(
        STARTUP_TIMEOUT,
        Duration::from_millis(500),
        || match runtime
            .block_on(admin.create_topics([&topic], &AdminOptions::new()))?
            .pop()
        {
            Some(Err((_, code))) => Err(code.into()),
            _ => Ok(()),
        },
    );
    Ok(created.map_err(|error| format!("Kafka does not create the topic {name}: {error}"))?)
}

/// Runs `plan` against `topic`.
pub(crate) fn run(
    servers: &[String],
    topic: &str,
    batching: Batching,
    plan: &Plan,
) -> Outcome<Latencies> {
    let config = match batching {
        Batching::Linger => config(servers),
        Batching::InFlight(requests) => {
            let mut config = config_without_linger(servers);
            config.set("max.in.flight", requests.to_string());
            config
        }
        Batching::ShortLinger => {
            let mut config = config_without_linger(servers);
            config.set("linger.ms", "1").set("max.in.flight", "1");
            config
        }
    };
    let mut load = ProducerLoad::new(&config, topic, plan.record_size)?;
    // The first record also pays for connecting and leader discovery, so it is not measured.
    load.commit()?;
    pacing::run(&mut load, plan)
}

/// Returns a function that commits one record through librdkafka. `settings` are additional
/// `KEY=VALUE` client settings.
pub(crate) fn producer(servers: &[String], settings: &[String]) -> Outcome<BlockingCommit> {
    let mut config = config_without_linger(servers);
    for setting in settings {
        let (key, value) = setting
            .split_once('=')
            .ok_or("--client-set needs KEY=VALUE")?;
        config.set(key, value);
    }
    let mut load = ProducerLoad::new(&config, TOPIC, 256)?;
    Ok(Box::new(move || load.commit()))
}

struct ProducerLoad<'a> {
    producer: ThreadedProducer<DeliveryReports>,
    reports: Receiver<(usize, Option<KafkaError>)>,
    topic: &'a str,
    value: Vec<u8>,
}

impl<'a> ProducerLoad<'a> {
    fn new(config: &ClientConfig, topic: &'a str, record_size: usize) -> Result<Self, KafkaError> {
        let (sender, reports) = channel();
        let producer: ThreadedProducer<_> = config.create_with_context(DeliveryReports(sender))?;
        Ok(Self {
            producer,
            reports,
            topic,
            value: vec![b'v'; record_size],
        })
    }

    /// Sends one record, and waits for its delivery report.
    fn commit(&mut self) -> Outcome<()> {
        let mut done = Vec::new();
        self.send(0)?;
        self.receive(RESPONSE_TIMEOUT, &mut done)?;
        if done.is_empty() {
            Err(format!("no response for {RESPONSE_TIMEOUT:?}").into())
        } else {
            Ok(())
        }
    }
}

impl Transport for ProducerLoad<'_> {
    fn send(&mut self, client: usize) -> Outcome<()> {
        let record = BaseRecord::<(), _, _>::with_opaque_to(self.topic, client);
        let sent = self.producer.send(record.partition(0).payload(&self.value));
        sent.map_err(|(error, _)| error.into())
    }

    fn receive(&mut self, timeout: Duration, done: &mut Vec<usize>) -> Outcome<()> {
        let first = self.reports.recv_timeout(timeout);
        for (client, error) in first.into_iter().chain(self.reports.try_iter()) {
            error.map_or(Ok(()), Err)?;
            done.push(client);
        }
        Ok(())
    }
}
