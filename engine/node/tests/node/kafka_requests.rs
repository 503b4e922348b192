//! Tests of the details of Kafka's protocol that clients and tools rely on, against a single node.

use crate::common::keys::set_policy;
use crate::common::{
    FIRST_OFFSET, RawClient, TOPIC, TestResult, batch, call, commit_offset, sign, voter, wait_for,
};
use quorate_format::{BatchBuilder, NewRecord, batches};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::Uuid;
use quorate_wire::create_topics::{CreateTopicsRequest, CreateTopicsResponse, NewTopic};
use quorate_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, NODE_RESOURCE,
};
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use quorate_wire::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use quorate_wire::produce::{
    ProducePartition, ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopic,
};
use std::thread;

const TOPIC_ID: Uuid = Uuid(1_u128.to_be_bytes());

fn produce(port: u16, batch: Vec<u8>) -> ProducePartitionResponse {
    let partition = ProducePartition {
        index: 0,
        records: Some(batch.into()),
    };
    let topic = ProduceTopic {
        topic_id: TOPIC_ID,
        partition_data: [partition].into(),
        ..Default::default()
    };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 30_000,
        topic_data: [topic].into(),
        ..Default::default()
    };
    call::<ProduceResponse>(port, request).responses[0].partition_responses[0].clone()
}

/// Fetches from the first client record onwards, and returns the number of batches in the response.
fn fetch(port: u16, min_bytes: i32, max_bytes: i32, max_wait_ms: i32) -> usize {
    let partition = FetchPartition {
        fetch_offset: Offset(FIRST_OFFSET),
        partition_max_bytes: max_bytes,
        ..Default::default()
    };
    let topic = FetchTopic {
        topic_id: TOPIC_ID,
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest {
        min_bytes,
        max_wait_ms,
        topics: vec![topic],
        ..Default::default()
    };
    let response: FetchResponse = call(port, request);
    batches(&response.responses[0].partitions[0].records.concat()).count()
}

#[test]
fn fetch_honours_min_bytes_and_max_bytes() -> TestResult {
    let mut node = voter().start()?;
    let port = node.port(1);
    let large = batch(&[0; 100_000]);
    produce(port, large.clone());
    assert_eq!(fetch(port, 250_000, 1 << 20, 100), 1, "after its time");
    let waiting = thread::spawn(move || fetch(port, 250_000, 1 << 20, 30_000));
    for stored in 1..=2 {
        // A second Fetch times out, so the node has had its chance to answer the first.
        assert_eq!(fetch(port, 250_000, 1 << 20, 50), stored);
        assert!(!waiting.is_finished());
        produce(port, large.clone());
    }
    assert_eq!(waiting.join().unwrap(), 3);
    (0..50).for_each(|_| drop(produce(port, large.clone())));
    assert_eq!(fetch(port, 1, 4_050_000, 0), 40, "from memory");
    node.stop_all()?;
    node.start_all()?;
    // A large read ends early while other work keeps the CPUs busy.
    wait_for("a full response from the disk", || {
        let batches = fetch(port, 4_050_000, 4_050_000, 30_000);
        assert!((1..=40).contains(&batches), "{batches}");
        (batches == 40).then_some(())
    });
    Ok(())
}

#[test]
fn offset_lookup_by_time_works_for_batches_without_max_timestamp() -> TestResult {
    let node = voter().start()?;
    let port = node.port(1);
    let list = |timestamp| {
        let partition = ListOffsetsPartition {
            timestamp,
            ..Default::default()
        };
        let topic = ListOffsetsTopic {
            name: TOPIC.into(),
            partitions: vec![partition],
        };
        let response: ListOffsetsResponse = call(
            port,
            ListOffsetsRequest {
                topics: vec![topic],
                ..Default::default()
            },
        );
        let found = &response.topics[0].partitions[0];
        assert_eq!(found.error_code, ErrorCode::NONE);
        (found.offset.0, found.timestamp)
    };
    assert_eq!([list(0), list(-3)], [(-1, -1); 2]);
    for times in [[100, 300], [200, 500], [500, 400]] {
        let mut builder = BatchBuilder::produced();
        times
            .into_iter()
            .for_each(|time| builder.push(NewRecord::value(time, b"v")));
        let mut batch = builder.build();
        batch[35..43].fill(0xff);
        sign(&mut batch);
        assert_eq!(produce(port, batch).error_code, ErrorCode::NONE);
    }
    assert_eq!(commit_offset(port, "g", 7), ErrorCode::NONE);
    assert_eq!(
        [0, 200, 301, 501].map(list),
        [
            (FIRST_OFFSET, 100),
            (FIRST_OFFSET + 1, 300),
            (FIRST_OFFSET + 3, 500),
            (-1, -1)
        ]
    );
    assert_eq!(
        [-1, -2, -3, -4, -5].map(list),
        [
            (FIRST_OFFSET + 6, -1),
            (0, -1),
            (FIRST_OFFSET + 3, 500),
            (0, -1),
            (-1, -1)
        ]
    );
    Ok(())
}

#[test]
fn rejected_batches_get_kafka_error_codes_and_the_connection_stays_open() -> TestResult {
    let node = voter().start()?;
    let port = node.port(1);
    let mut client = RawClient::connect(&node.address(1))?;
    assert_eq!(client.produce(&vec![0; 20 << 20])?.error, 10);
    assert_eq!(client.produce(&batch(b"small"))?.offset, FIRST_OFFSET);
    let refused = produce(port, vec![0; 10 << 20]);
    assert!(
        refused
            .error_message
            .unwrap()
            .contains("quorate.frame.max.bytes")
    );
    // The node rejects magic 1 and the timestamp type LogAppendTime.
    for (at, value, error) in [(16, 1, 87), (22, 8, 32)] {
        let mut changed = batch(b"v");
        changed[at] = value;
        sign(&mut changed);
        assert_eq!(client.produce(&changed)?.error, error);
    }
    set_policy(&node, &["cleanup.policy=compact"]).expect_success();
    let mut builder = BatchBuilder::produced();
    for key in [None, Some(&b"k"[..]), None] {
        builder.push(NewRecord {
            key,
            ..NewRecord::value(1, b"v")
        });
    }
    let named = produce(port, builder.build()).record_errors;
    assert_eq!(
        named.iter().map(|one| one.batch_index).collect::<Vec<_>>(),
        [0, 2]
    );
    Ok(())
}

#[test]
fn node_describes_its_configs_without_secrets_and_refuses_new_topics() -> TestResult {
    let node = voter()
        .setting("ssl.key.password=hunter2")
        .setting("commit.slow.ms=77")
        .start()?;
    let resource = DescribeConfigsResource {
        resource_type: NODE_RESOURCE,
        resource_name: "1".into(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: true,
    };
    let response: DescribeConfigsResponse = call(node.port(1), request);
    let key = |name| {
        response.results[0]
            .configs
            .iter()
            .find(|key| key.name == name)
            .unwrap()
    };
    assert_eq!(key("commit.slow.ms").value.as_deref(), Some("77"));
    for secret in ["ssl.key.password", "ssl.keystore.key", "sasl.jaas.config"] {
        assert!(key(secret).is_sensitive, "{secret}");
    }
    assert!(!format!("{response:?}").contains("hunter2"));

    let topics = [TOPIC, "other"].map(|name| NewTopic {
        name: name.into(),
        ..Default::default()
    });
    let response: CreateTopicsResponse = call(
        node.port(1),
        CreateTopicsRequest {
            topics: topics.into(),
            ..Default::default()
        },
    );
    assert_eq!(
        response.topics[0].error_code,
        ErrorCode::TOPIC_ALREADY_EXISTS
    );
    assert_eq!(response.topics[1].error_code, ErrorCode::POLICY_VIOLATION);
    assert!(
        response.topics[1]
            .error_message
            .as_ref()
            .unwrap()
            .contains(TOPIC)
    );
    Ok(())
}
