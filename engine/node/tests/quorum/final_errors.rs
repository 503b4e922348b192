//! When one record of an idempotent producer fails permanently, its other records are stored
//! exactly once and later appends succeed.

use crate::common::{
    RawClient, TOPIC, TestResult, WAIT_TIMEOUT, client_config, numbered_batch, read_all, run,
    voter, voters, wait_for,
};
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer, ProducerContext};
use rdkafka::types::RDKafkaErrorCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const MESSAGE_TOO_LARGE: i16 = 10;
const NOT_ENOUGH_REPLICAS: i16 = 19;

#[derive(Default)]
struct Reports {
    errors: Mutex<Vec<Option<RDKafkaErrorCode>>>,
    has_failed_batch: AtomicBool,
}

impl ClientContext for Reports {
    fn log(&self, _: RDKafkaLogLevel, _: &str, message: &str) {
        if message.contains("encountered error") {
            self.has_failed_batch.store(true, Ordering::Relaxed);
        }
    }
}

impl ProducerContext for Reports {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let error = result.as_ref().err();
        let code = error.map(|(error, _)| error.rdkafka_error_code().expect("a code"));
        self.errors.lock().unwrap().push(code);
    }
}

#[test]
fn librdkafka_does_not_duplicate_a_timed_out_record_that_precedes_a_refused_one() -> TestResult {
    let voters = voters(3).start()?;
    let policy = ["quorum", "policy", "--set", "cleanup.policy=compact"];
    run(voters.client(&policy), "", WAIT_TIMEOUT).expect_success();
    let producer: BaseProducer<Reports> = client_config(&voters.bootstrap())
        .set("enable.idempotence", "true")
        .set("linger.ms", "0")
        .set("batch.num.messages", "1")
        .set("request.timeout.ms", "300")
        .set("debug", "msg")
        .set_log_level(RDKafkaLogLevel::Debug)
        .create_with_context(Reports::default())?;
    let send = |key: Option<&str>, value: &str| {
        let mut record = BaseRecord::<str, str>::to(TOPIC).payload(value);
        record.key = key;
        assert!(producer.send(record.partition(0)).is_ok());
    };
    let reports = producer.context();
    send(Some("a"), "first");
    producer.flush(WAIT_TIMEOUT)?;

    let followers = voters.others(voters.leader()?.leader_id);
    followers.iter().try_for_each(|id| voters.pause(*id))?;
    reports.has_failed_batch.store(false, Ordering::Relaxed);
    send(Some("b"), "timed out");
    send(None, "refused");
    send(Some("c"), "in flight");
    wait_for("a batch times out", || {
        producer.poll(Duration::from_millis(20));
        let has_failed = reports.has_failed_batch.load(Ordering::Relaxed);
        has_failed.then_some(())
    });
    followers.iter().try_for_each(|id| voters.resume(*id))?;
    producer.flush(WAIT_TIMEOUT)?;
    send(Some("d"), "later");
    producer.flush(WAIT_TIMEOUT)?;

    let log = read_all(&voters.bootstrap());
    let values = log.into_iter().filter_map(|record| record.value);
    let values: Vec<_> = values.flat_map(String::from_utf8).collect();
    assert_eq!(values, ["first", "timed out", "in flight", "later"]);
    let refused = Some(RDKafkaErrorCode::InvalidRecord);
    let errors = reports.errors.lock().unwrap();
    assert_eq!(*errors, [None, None, refused, None, None]);
    Ok(())
}

#[test]
fn producer_continues_after_a_batch_above_the_batch_or_request_size_limit() -> TestResult {
    let voters = voter().start()?;
    let mut client = RawClient::connect(&voters.address(1))?;
    let id = client.init_producer_id(None)?.id;
    let mut send = |sequence, value: &[u8]| {
        let answer = client.produce(&numbered_batch(value, id, 0, sequence));
        answer.expect("a response").error
    };
    for (sequence, kib) in [(0, 8_500), (2, 10_000)] {
        assert_eq!(send(sequence, &vec![0; kib << 10]), MESSAGE_TOO_LARGE);
        assert_eq!(send(sequence + 1, b"small"), NOT_ENOUGH_REPLICAS);
        assert_eq!(send(sequence + 1, b"small"), 0);
    }
    assert_eq!(read_all(&voters.bootstrap()).len(), 2);
    Ok(())
}
