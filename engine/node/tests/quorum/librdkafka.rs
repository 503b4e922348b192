//! Tests that librdkafka reads back exactly the records that it has produced, and that the commands
//! `append`, `tail` and `describe` see the same log.

use crate::common::{
    Record, TOPIC, TestResult, WAIT_TIMEOUT, client_config, consumer_from, fault_voters, quorate,
    read_all, s, stop_and_compare, voters, wait_for,
};
use rdkafka::ClientContext;
use rdkafka::admin::{AdminClient, AdminOptions, ResourceSpecifier};
use rdkafka::consumer::BaseConsumer;
use rdkafka::message::{DeliveryResult, Header, Message, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer, ProducerContext};
use serde_json::Value;
use std::sync::Mutex;

/// Builds a test record whose key, value and headers vary with `number`. The offset is unset.
fn record(number: usize) -> Record {
    let key = match number % 3 {
        0 => None,
        1 => Some(Vec::new()),
        _ => Some(format!("key {number}").into_bytes()),
    };
    let value = match number % 5 {
        0 => None,
        1 => Some(Vec::new()),
        _ => Some(
            format!("value {number}")
                .repeat(1 + number % 40)
                .into_bytes(),
        ),
    };
    let headers = (0..number % 4).map(|header| {
        let value = (header != 2).then(|| format!("{number}").into_bytes());
        (format!("header {}", header % 2), value)
    });
    Record {
        offset: -1,
        key,
        value,
        headers: headers.collect(),
        timestamp_ms: Some(1_700_000_000_000 + number as i64 * 7),
    }
}

/// The acknowledged offset of each record, indexed by record number.
struct Reports(Mutex<Vec<Option<i64>>>);

impl ClientContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = Box<usize>;

    fn delivery(&self, result: &DeliveryResult<'_>, number: Box<usize>) {
        let offset = match result {
            Ok(message) => message.offset(),
            Err((error, _)) => panic!("record {number} was given up: {error}"),
        };
        let earlier = self.0.lock().unwrap()[*number].replace(offset);
        assert_eq!(earlier, None, "record {number} was reported twice");
    }
}

/// Sends `records` with acks=all, and returns their acknowledged offsets.
fn produce(bootstrap: &str, compression: &str, records: &[Record]) -> Vec<i64> {
    let reports = Reports(Mutex::new(vec![None; records.len()]));
    let producer: BaseProducer<Reports> = client_config(bootstrap)
        .set("acks", "all")
        .set("compression.type", compression)
        .set("message.timeout.ms", "120000")
        .create_with_context(reports)
        .unwrap();
    for (number, record) in records.iter().enumerate() {
        let headers = record
            .headers
            .iter()
            .fold(OwnedHeaders::new(), |headers, (key, value)| {
                headers.insert(Header {
                    key,
                    value: value.as_ref(),
                })
            });
        let mut message = BaseRecord::with_opaque_to(TOPIC, Box::new(number)).partition(0);
        message = message
            .headers(headers)
            .timestamp(record.timestamp_ms.unwrap());
        message.key = record.key.as_ref();
        message.payload = record.value.as_ref();
        producer.send(message).map_err(|(error, _)| error).unwrap();
    }
    producer.flush(WAIT_TIMEOUT).unwrap();
    let offsets = producer.context().0.lock().unwrap();
    offsets
        .iter()
        .map(|offset| offset.expect("a delivery report"))
        .collect()
}

/// Returns copies of `records` that have the given offsets.
fn at_offsets(records: &[Record], offsets: &[i64]) -> Vec<Record> {
    let pairs = records.iter().zip(offsets);
    pairs
        .map(|(record, offset)| Record {
            offset: *offset,
            ..record.clone()
        })
        .collect()
}

#[test]
fn ten_thousand_records_are_committed_and_read_back_exactly_and_in_order() -> TestResult {
    let mut voters = voters(3).start()?;
    let records: Vec<Record> = (0..10_000).map(record).collect();
    let offsets = produce(&voters.bootstrap(), "none", &records);
    assert!(
        offsets.is_sorted_by(|a, b| a < b),
        "offsets are in the order of sending"
    );

    let read = read_all(&voters.bootstrap());
    let expected = at_offsets(&records, &offsets);
    assert_eq!(read.len(), expected.len());
    for (read, expected) in read.iter().zip(&expected) {
        assert_eq!(read, expected);
    }

    let described = voters.leader()?;
    assert!(
        described.high_watermark.0 > *offsets.last().unwrap(),
        "{described:?}"
    );
    stop_and_compare(&mut voters)?;
    for id in 1..=3 {
        let dir = voters.log_dir(id);
        let verified = quorate(
            &["log".as_ref(), "verify".as_ref(), dir.as_os_str()],
            "",
            WAIT_TIMEOUT,
        );
        verified.expect_success();
    }
    Ok(())
}

#[test]
fn compressed_batches_are_stored_as_sent_and_out_of_range_offsets_get_an_error() -> TestResult {
    let mut voters = voters(3).start()?;
    let records: Vec<Record> = (0..500).map(record).collect();
    let offsets = produce(&voters.bootstrap(), "snappy", &records);
    assert_eq!(
        read_all(&voters.bootstrap()),
        at_offsets(&records, &offsets)
    );

    let bootstrap = voters.bootstrap();
    let tail = ["tail", "--json", "--bootstrap-server", &bootstrap];
    let told = quorate(&tail, "", WAIT_TIMEOUT).expect_success();
    assert_eq!(told.lines().count(), records.len());

    let from = offsets[250];
    let consumer = consumer_from(&voters.bootstrap(), from);
    let message = first_message(&consumer).expect("a record");
    assert_eq!(
        message, from,
        "reading begins within a batch where it was asked to"
    );

    let beyond = offsets[499] + 1_000;
    let error = first_message(&consumer_from(&voters.bootstrap(), beyond)).unwrap_err();
    assert!(
        error.contains("AutoOffsetReset") || error.contains("out of range"),
        "{error}"
    );
    // The followers stop first, so that no election appends another control record.
    let leader = voters.leader()?.leader_id;
    for id in voters.others(leader).into_iter().chain([leader]) {
        voters.stop(id)?;
    }
    let dir = voters.log_dir(leader);
    let dump = ["log".as_ref(), "dump".as_ref(), "--records".as_ref()];
    let dump =
        quorate(&[&dump[..], &[dir.as_os_str()]].concat(), "", WAIT_TIMEOUT).expect_success();
    assert!(dump.contains(", snappy"), "nothing was compressed");
    let is_record = |line: &&str| line.starts_with("  ");
    // Every offset before the first produced record holds a control record.
    let controls = usize::try_from(offsets[0])?;
    assert_eq!(
        dump.lines().filter(is_record).count(),
        records.len() + controls
    );
    Ok(())
}

/// librdkafka uses lz4 only if the server supports the FindCoordinator API.
#[test]
fn lz4_batches_are_kept_as_sent_and_read_back() -> TestResult {
    let voters = voters(1).start()?;
    let records: Vec<Record> = (0..500).map(record).collect();
    let offsets = produce(&voters.bootstrap(), "lz4", &records);
    assert_eq!(
        read_all(&voters.bootstrap()),
        at_offsets(&records, &offsets)
    );
    let dir = voters.log_dir(1);
    let dump = ["log".as_ref(), "dump".as_ref(), dir.as_os_str()];
    let dump = quorate(&dump, "", WAIT_TIMEOUT).expect_success();
    assert!(dump.contains(", lz4"), "nothing was compressed");
    Ok(())
}

/// Returns the offset of the first record that the consumer receives, or its first error.
fn first_message(consumer: &BaseConsumer) -> Result<i64, String> {
    let polled = wait_for("a record or an error", || {
        consumer.poll(std::time::Duration::from_millis(100))
    });
    polled
        .map(|message| message.offset())
        .map_err(|error| error.to_string())
}

#[test]
fn append_tail_and_describe_commands_agree_on_the_log_contents() -> TestResult {
    let voters = voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let at = ["--bootstrap-server", bootstrap.as_str()];

    let append = |more: &[&str], lines: &str| {
        let finished = quorate(&[&["append"], &at[..], more].concat(), lines, WAIT_TIMEOUT);
        offsets_of(&finished.expect_success())
    };
    let plain = append(&[], "one\ntwo\nthree\n");
    let keyed = append(&["--key", "k"], "four\n");
    let atomic = append(&["--atomic"], "five\nsix\nseven\n");
    assert_eq!([plain.len(), keyed.len(), atomic.len()], [3, 1, 3]);
    assert!(plain.windows(2).all(|pair| pair[0] < pair[1]));
    assert_eq!(atomic[2] - atomic[0], 2, "one batch: {atomic:?}");
    let offsets = [plain, keyed, atomic].concat();

    let expected: Vec<(i64, &str, Option<&str>)> = offsets
        .iter()
        .zip(["one", "two", "three", "four", "five", "six", "seven"])
        .map(|(offset, value)| (*offset, value, (value == "four").then_some("k")))
        .collect();
    let tailed =
        quorate(&[&["tail", "--json"], &at[..]].concat(), "", WAIT_TIMEOUT).expect_success();
    let tailed: Vec<Value> = tailed
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let seen: Vec<_> = tailed
        .iter()
        .map(|record| {
            let offset = record["offset"].as_i64();
            let value = record["value"].as_str();
            (offset.unwrap(), value.unwrap(), record["key"].as_str())
        })
        .collect();
    assert_eq!(seen, expected);

    let from = offsets[5].to_string();
    let text = quorate(
        &[&["tail", "--from", &from], &at[..]].concat(),
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let lines: Vec<&str> = text.lines().collect();
    assert!(
        lines.len() == 2 && lines[0].contains("six") && lines[1].contains("seven"),
        "{text}"
    );

    let consumed = read_all(&bootstrap);
    let consumed: Vec<_> = consumed.iter().map(|record| record.offset).collect();
    assert_eq!(consumed, offsets);

    let described = voters.leader()?;
    assert_eq!(described.high_watermark.0, offsets[6] + 1);
    let ids: Vec<i32> = described
        .current_voters
        .iter()
        .map(|voter| voter.replica_id)
        .collect();
    assert_eq!(ids, [1, 2, 3]);
    assert!(ids.contains(&described.leader_id));
    Ok(())
}

/// Parses the offset from each line that `quorate append` has printed.
fn offsets_of(printed: &str) -> Vec<i64> {
    let number = |line: &str| -> i64 {
        let digits = line
            .split(|c: char| !c.is_ascii_digit())
            .find(|word| !word.is_empty());
        digits
            .and_then(|digits| digits.parse().ok())
            .unwrap_or_else(|| panic!("no offset: {line}"))
    };
    printed.lines().map(number).collect()
}

#[test]
fn admin_client_with_idle_connections_finds_the_successor_of_a_dead_leader() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let admin: AdminClient<_> = client_config(&voters.bootstrap())
        .set("enable.sparse.connections", "false")
        .create()?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let options = AdminOptions::new().request_timeout(Some(s(1)));
    let wait_for_response = |what: &str, resource: ResourceSpecifier<'_>| {
        wait_for(what, || {
            let call = admin.describe_configs([&resource], &options);
            runtime.block_on(call).ok()?.pop()?.ok()
        })
    };
    // Connect to every node now, because a later connection would also refresh the metadata.
    for id in 1..=3 {
        wait_for_response("each node", ResourceSpecifier::Broker(id));
    }
    wait_for_response("the first leader", ResourceSpecifier::Topic(TOPIC));
    voters.kill(voters.leader()?.leader_id)?;
    wait_for_response("the second leader", ResourceSpecifier::Topic(TOPIC));
    Ok(())
}
