//! Ten writers of each client increment one counter with compare-and-set, while leaders are killed.
//!
//! The writers race in rounds. All send the same condition, so exactly one of them must win. A
//! value is `COUNT/WRITE_ID`.

use crate::common::{
    TOPIC, TestResult, client_config, fault_voters, kill_while_alone, read_all, wait_for,
};
use crate::interop::program::Program;
use crate::interop::{
    AIOKAFKA, ALONE, CONFLUENT, Client, FRANZ_GO, JAVA, KAFKA_GO, KAFKA_PYTHON, KAFKAJS, KCAT,
    Producer, SARAMA,
};
use quorate_testbed::Voters;
use rdkafka::error::KafkaError;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{DeliveryFuture, FutureProducer, FutureRecord};
use std::collections::HashMap;
use std::ops::Range;
use tokio::runtime::Runtime;

const KEY: &str = "counter";
const ALL: Range<usize> = 0..10;
/// The maximum number of leader kills. The test needs a kill that loses the winner's response but
/// keeps its record, and a leader may resign before a slow client has sent anything.
const KILLS_MAX: usize = 20;

/// A set of producers from one client library, with one producer for each writer.
trait Writers {
    fn start(&mut self, writer: usize, value: &str, header: (&str, &str));
    /// Waits for the offset of a write, or for its error.
    fn result(&mut self, value: &str) -> Result<i64, String>;
}

impl Writers for Program {
    fn start(&mut self, writer: usize, value: &str, (name, argument): (&str, &str)) {
        self.send(&format!("{writer} {KEY} {value} {name} {argument}"));
    }

    fn result(&mut self, value: &str) -> Result<i64, String> {
        let result = self.wait_for_line(&format!("{value} "));
        match result.strip_prefix("acked ") {
            Some(offset) => Ok(offset.parse().expect("an offset")),
            None => Err(result),
        }
    }
}

struct Librdkafka {
    producer: Producer,
    producers: Vec<FutureProducer>,
    sent: HashMap<String, DeliveryFuture>,
    runtime: Runtime,
}

impl Writers for Librdkafka {
    fn start(&mut self, writer: usize, value: &str, (key, argument): (&str, &str)) {
        let headers = OwnedHeaders::new().insert(Header {
            key,
            value: Some(argument),
        });
        let headers = match self.producer {
            Producer::Idempotent => headers,
            _ => headers.insert(Header {
                key: "quorate.writer.checks",
                value: Some(""),
            }),
        };
        let record = FutureRecord::to(TOPIC)
            .key(KEY)
            .payload(value)
            .headers(headers);
        let sent = self.producers[writer].send_result(record);
        self.sent
            .insert(value.to_owned(), sent.expect("a working producer"));
    }

    fn result(&mut self, value: &str) -> Result<i64, String> {
        let sent = self.sent.remove(value).expect("a started write");
        match self.runtime.block_on(sent).expect("a result") {
            Ok(delivery) => Ok(delivery.offset),
            Err((KafkaError::MessageProduction(code), _)) => {
                Err(format!("KafkaError::MessageProduction({code:?})"))
            }
            Err((error, _)) => Err(error.to_string()),
        }
    }
}

/// Returns the phrases that a client's error for a failed condition must contain, according to
/// `docs/clients.md`.
fn refusal_of(client: &str) -> Vec<&'static str> {
    let page = include_str!("../../../../docs/clients.md");
    let (_, section) = page
        .split_once("### Failed conditions")
        .expect("the section");
    let start = format!("| {client} |");
    let row = section.lines().find_map(|line| line.strip_prefix(&start));
    let cells: Vec<&str> = row.expect("a row").split('|').collect();
    let mut texts: Vec<&str> = cells[0].split('`').skip(1).step_by(2).collect();
    assert!(!texts.is_empty(), "the page quotes no error of {client}");
    texts.extend((cells[1].trim() == "yes").then_some("the actual offset is "));
    texts
}

struct Counter<W> {
    writers: W,
    voters: Voters,
    producer: Producer,
    refusal: Vec<&'static str>,
    last_id: usize,
    /// The offset and the value of each increment that its writer considers stored.
    increments: Vec<(i64, String)>,
}

impl<W: Writers> Counter<W> {
    /// Starts an increment from `count` on each of `writers`, and returns the values that they
    /// send.
    fn start(&mut self, writers: Range<usize>, count: usize) -> Vec<String> {
        let (name, argument) = match self.increments[..count].last() {
            Some((offset, _)) => ("quorate.if.offset", offset.to_string()),
            None => ("quorate.if.absent", "1".to_owned()),
        };
        let start = |writer| {
            self.last_id += 1;
            let value = format!("{}/{}", count + 1, self.last_id);
            self.writers.start(writer, &value, (name, &argument));
            value
        };
        writers.map(start).collect()
    }

    /// Waits for the results of these writes. Exactly `winners` of them must be stored.
    fn finish(&mut self, values: Vec<String>, winners: usize) {
        let mut won = Vec::new();
        let mut refused = Vec::new();
        for value in values {
            match self.writers.result(&value) {
                Ok(offset) => won.push((offset, value)),
                Err(error) => {
                    let is_refusal = self.refusal.iter().all(|text| error.contains(text));
                    assert!(is_refusal, "{value}: {error:?} lacks {:?}", self.refusal);
                    refused.push(value);
                }
            }
        }
        // Without idempotence, a retry is refused if its own first attempt has won.
        if self.producer == Producer::DefaultsAtLeastOnce && !refused.is_empty() {
            won.extend(
                self.log()
                    .into_iter()
                    .filter(|(_, value)| refused.contains(value)),
            );
        }
        assert_eq!(won.len(), winners, "stored: {won:?}, refused: {refused:?}");
        self.increments.extend(won);
    }

    fn race(&mut self, writers: Range<usize>) {
        let values = self.start(writers, self.increments.len());
        self.finish(values, 1);
    }

    /// Starts an increment from `count` on all writers, and kills the leader before it responds.
    /// Returns whether an increment that this leader appended has survived.
    fn race_through_a_kill(&mut self, count: usize) -> TestResult<bool> {
        let old = self.voters.leader()?;
        // Two of the four voters store the increment, which does not commit it. The next leader
        // needs the vote of the follower that has it.
        for id in self.voters.others(old.leader_id).into_iter().skip(1) {
            self.voters.pause(id)?;
        }
        let values = self.start(ALL, count);
        wait_for("the leader replicates or resigns", || {
            let now = self.voters.describe(old.leader_id);
            let is_idle = now.is_some_and(|now| {
                let ends = now.current_voters.iter().map(|voter| voter.log_end_offset);
                now.leader_epoch == old.leader_epoch
                    && ends.filter(|end| *end > old.high_watermark).count() < 2
            });
            (!is_idle).then_some(())
        });
        kill_while_alone(&mut self.voters, old.leader_id, ALONE)?;
        self.finish(values, usize::from(count == self.increments.len()));
        self.voters.restart(old.leader_id)?;
        self.voters.wait_until_caught_up(old.leader_id)?;
        // If the increment was lost, the next leader's control record is at this offset.
        let last = self.increments.last();
        Ok(last.is_some_and(|(offset, _)| *offset == old.high_watermark.0))
    }

    fn log(&self) -> Vec<(i64, String)> {
        let records = read_all(&self.voters.bootstrap()).into_iter();
        let text = |value: Option<_>| String::from_utf8(value.expect("a value")).expect("text");
        records
            .map(|record| (record.offset, text(record.value)))
            .collect()
    }
}

fn count_exactly<W: Writers>(
    name: &str,
    producer: Producer,
    connect: impl FnOnce(&str) -> W,
) -> TestResult {
    let voters = fault_voters(4).start()?;
    let mut counter = Counter {
        writers: connect(&voters.bootstrap()),
        voters,
        producer,
        refusal: refusal_of(name),
        last_id: 0,
        increments: Vec::new(),
    };
    counter.race(ALL);
    counter.race(ALL);
    // Lose the response to a stored write.
    let mut kills = 1;
    while !counter.race_through_a_kill(counter.increments.len())? {
        assert!(kills < KILLS_MAX, "no write has outlived its leader");
        kills += 1;
    }
    counter.race(ALL);
    // Lose the responses to refused writes, by giving all writers a stale count.
    counter.race_through_a_kill(1)?;
    // Each producer was just refused, and must still work.
    for writer in ALL {
        counter.race(writer..writer + 1);
    }
    let log = counter.log();
    assert_eq!(log, counter.increments);
    let (_, last) = log.last().expect("records");
    assert!(last.starts_with(&format!("{}/", log.len())), "{log:?}");
    Ok(())
}

fn count_with_librdkafka(producer: Producer) -> TestResult {
    count_exactly("librdkafka", producer, |bootstrap| {
        let mut config = client_config(bootstrap);
        config.set(
            "enable.idempotence",
            (producer == Producer::Idempotent).to_string(),
        );
        Librdkafka {
            producer,
            producers: ALL.map(|_| config.create().expect("a producer")).collect(),
            sent: HashMap::new(),
            runtime: Runtime::new().expect("a runtime"),
        }
    })
}

fn count_with(name: &str, client: &Client, producer: Producer) -> TestResult {
    let command = client.toolchain.prepare().command(client.program);
    count_exactly(name, producer, |bootstrap| {
        Program::start_with_input(command, &["write", bootstrap, TOPIC, producer.settings()])
    })
}

#[test]
fn librdkafka_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with_librdkafka(Producer::Idempotent)
}

#[test]
fn librdkafka_conditional_increments_apply_once_with_write_ids() -> TestResult {
    count_with_librdkafka(Producer::DefaultsAtLeastOnce)
}

#[test]
fn kcat_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("kcat", &KCAT, Producer::Idempotent)
}

#[test]
fn confluent_kafka_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("confluent-kafka", &CONFLUENT, Producer::Idempotent)
}

#[test]
fn confluent_kafka_conditional_increments_apply_once_with_write_ids() -> TestResult {
    count_with("confluent-kafka", &CONFLUENT, Producer::DefaultsAtLeastOnce)
}

#[test]
fn kafka_python_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("kafka-python", &KAFKA_PYTHON, Producer::DefaultsOnce)
}

#[test]
fn aiokafka_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("aiokafka", &AIOKAFKA, Producer::Idempotent)
}

#[test]
fn aiokafka_conditional_increments_apply_once_with_write_ids() -> TestResult {
    count_with("aiokafka", &AIOKAFKA, Producer::DefaultsAtLeastOnce)
}

#[test]
fn java_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("Java", &JAVA, Producer::DefaultsOnce)
}

#[test]
fn franz_go_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("franz-go", &FRANZ_GO, Producer::DefaultsOnce)
}

#[test]
fn kafka_go_conditional_increments_apply_once_with_write_ids() -> TestResult {
    count_with("kafka-go", &KAFKA_GO, Producer::DefaultsAtLeastOnce)
}

#[test]
fn sarama_conditional_increments_apply_once_with_write_ids() -> TestResult {
    count_with("sarama", &SARAMA, Producer::DefaultsAtLeastOnce)
}

#[test]
fn kafkajs_conditional_increments_apply_once_with_idempotence() -> TestResult {
    count_with("kafkajs", &KAFKAJS, Producer::Idempotent)
}

#[test]
fn kafkajs_conditional_increments_apply_once_with_write_ids() -> TestResult {
    count_with("kafkajs", &KAFKAJS, Producer::DefaultsAtLeastOnce)
}
