//! Tests how the nodes report `broker.rack`, and how the leader chooses a replica for a consumer's
//! rack (KIP-392). `interop/racks.rs` tests the same with Kafka's clients.

use crate::common::stranger::{Stranger, decode_answer, frame};
use crate::common::{
    AuthMethod, Secured, TOPIC, TestResult, WAIT_TIMEOUT, call, fault_voters, run, voters, wait_for,
};
use crate::quorum::transfer::ensure_leader;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{Epoch, ErrorCode, NodeId, Offset};
use quorate_testbed::{Voters, VotersBuilder};
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
};
use quorate_wire::fetch::{
    FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic,
};
use quorate_wire::metadata::{MetadataRequest, MetadataResponse};
use quorate_wire::{ApiKey, ApiRequest, Uuid, Writer};
use std::collections::BTreeMap;

/// Describes three voters and observers for the remaining `racks`. Node N gets entry N - 1, where
/// an empty name means no rack.
fn nodes_in(racks: &[&str]) -> VotersBuilder {
    let nodes = voters(3).observers(racks.len() as u16 - 3);
    (1..).zip(racks).fold(nodes, |nodes, (id, rack)| {
        nodes.setting_of(id, format!("broker.rack={rack}"))
    })
}

/// Waits until the Metadata of node `id` lists exactly the nodes of `racks`, with those racks.
fn wait_for_racks(nodes: &Voters, id: NodeId, racks: &[&str]) -> MetadataResponse {
    let named = |rack: &&str| (!rack.is_empty()).then(|| rack.to_string());
    let expected = BTreeMap::from_iter((1..).zip(racks.iter().map(named)));
    let request = MetadataRequest {
        topics: None,
        ..Default::default()
    };
    wait_for(&format!("node {id} reports the racks {racks:?}"), || {
        let metadata: MetadataResponse = call(nodes.port(id), request.clone());
        let listed = metadata.brokers.iter();
        let listed = listed.map(|node| (node.node_id, node.rack.clone()));
        (BTreeMap::from_iter(listed) == expected).then_some(metadata)
    })
}

/// One connection that sends the Fetches of a Kafka consumer.
struct Consumer {
    connection: BlockingClient,
    rack: &'static str,
    /// The leader epoch that the consumer knows, or -1.
    epoch: Epoch,
}

impl Consumer {
    fn connect(nodes: &Voters, id: NodeId, rack: &'static str) -> Self {
        let (port, security) = (nodes.port(id), &Default::default());
        let connection =
            BlockingClient::connect("127.0.0.1", port, "racks", WAIT_TIMEOUT, security);
        let connection = connection.expect("a node");
        Self {
            connection,
            rack,
            epoch: Epoch(-1),
        }
    }

    fn request(&self, offset: i64) -> FetchRequest {
        let partition = FetchPartition {
            current_leader_epoch: self.epoch,
            fetch_offset: Offset(offset),
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        FetchRequest {
            rack_id: self.rack.to_owned(),
            topics: vec![FetchTopic {
                topic: TOPIC.to_owned(),
                topic_id: Uuid(1_u128.to_be_bytes()),
                partitions: vec![partition],
            }],
            ..Default::default()
        }
    }

    fn fetch_response(&mut self, offset: i64) -> FetchResponse {
        let request = ApiRequest::from(self.request(offset));
        let response = self.connection.ask(&request);
        let response = response.expect("a response").try_into();
        response.expect("a Fetch response")
    }

    fn fetch(&mut self, offset: i64) -> FetchPartitionResponse {
        self.fetch_response(offset).responses[0]
            .partitions
            .remove(0)
    }

    /// Fetches until the leader redirects this consumer, and returns the replica.
    fn wait_for_redirect(&mut self) -> NodeId {
        let response = wait_for("a redirect", || {
            Some(self.fetch(0)).filter(|response| response.preferred_read_replica >= 0)
        });
        assert_eq!(response.error_code, ErrorCode::NONE);
        assert!(response.records.iter().all(|part| part.is_empty()));
        response.preferred_read_replica
    }

    /// Fetches until the node sends records, and asserts that it does not redirect the consumer. A
    /// replica learns of a commit a little after its writer does.
    #[track_caller]
    fn assert_served(&mut self) {
        let response = wait_for("records or a redirect", || {
            let response = self.fetch(0);
            let has_answer = response.records.iter().any(|part| !part.is_empty())
                || response.preferred_read_replica >= 0;
            (response.error_code.is_none() && has_answer).then_some(response)
        });
        assert_eq!(response.preferred_read_replica, -1, "{:?}", self.rack);
    }
}

#[test]
fn every_node_reports_the_racks_and_follows_their_changes() -> TestResult {
    let racks = ["a", "zone b", "", "d", ""];
    let mut nodes = nodes_in(&racks).start()?;
    ensure_leader(&nodes, 1);
    for id in 1..=5 {
        let mut metadata = wait_for_racks(&nodes, id, &racks);
        let partition = metadata.topics[0].partitions.remove(0);
        assert_eq!(partition.replica_nodes, [1, 2, 3, 4]);
        assert_eq!(partition.isr_nodes, [1, 2, 3, 4]);
    }
    let cluster: DescribeClusterResponse = call(nodes.port(1), DescribeClusterRequest::default());
    let described = cluster.brokers.iter();
    let described = described.map(|node| node.rack.as_deref().unwrap_or_default());
    assert_eq!(Vec::from_iter(described), racks);
    let request = DescribeTopicPartitionsRequest::default();
    let topics: DescribeTopicPartitionsResponse = call(nodes.port(1), request);
    assert_eq!(topics.topics[0].partitions[0].replica_nodes, [1, 2, 3]);
    let refusal = Consumer::connect(&nodes, 2, "").fetch_response(0);
    assert_eq!(refusal.node_endpoints[0].rack.as_deref(), Some("a"));

    for (id, rack) in [(2, ""), (3, "c"), (4, "e")] {
        nodes.stop(id)?;
        nodes.set(id, &format!("broker.rack={rack}"))?;
        nodes.restart(id)?;
    }
    for id in 1..=5 {
        wait_for_racks(&nodes, id, &["a", "", "c", "e", ""]);
    }
    Ok(())
}

#[test]
fn describe_shows_the_racks_of_a_secured_quorum() -> TestResult {
    let secured = Secured::of(nodes_in(&["a", "b", ""]))?;
    let describe = |arguments: &[&str]| -> TestResult<String> {
        let command = secured.client(AuthMethod::Certificate, arguments)?;
        Ok(run(command, "", WAIT_TIMEOUT).expect_success())
    };
    wait_for("both racks", || {
        let table = describe(&["quorum", "describe"]).ok()?;
        (table.contains("  rack a\n") && table.contains("  rack b\n")).then_some(())
    });
    let json = describe(&["quorum", "describe", "--json"])?;
    let json: serde_json::Value = serde_json::from_str(&json)?;
    let racks = [0, 1, 2].map(|index| json["voters"][index]["rack"].as_str());
    assert_eq!(racks, [Some("a"), Some("b"), None]);
    Ok(())
}

#[test]
fn leader_spreads_consumers_over_the_live_replicas_of_their_rack() -> TestResult {
    let racks = ["a", "a", "b", "b"];
    let mut nodes = nodes_in(&racks).start()?;
    ensure_leader(&nodes, 1);
    nodes.append("one\n")?;
    wait_for_racks(&nodes, 1, &racks);
    for rack in ["", "a", "unknown"] {
        Consumer::connect(&nodes, 1, rack).assert_served();
    }
    let choose = |nodes: &Voters| Consumer::connect(nodes, 1, "b").wait_for_redirect();
    wait_for("consumers alternate between the replicas", || {
        ([(); 4].map(|()| choose(&nodes)) == [3, 4, 3, 4]).then_some(())
    });
    // A replica neither redirects nor decides that an offset is out of range.
    wait_for("the follower learns of the commit", || {
        let records = Consumer::connect(&nodes, 2, "b").fetch(0).records;
        records.iter().any(|part| !part.is_empty()).then_some(())
    });
    Consumer::connect(&nodes, 2, "b").assert_served();
    let beyond = Consumer::connect(&nodes, 1, "b").fetch(1 << 40);
    assert_eq!(beyond.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    let beyond = Consumer::connect(&nodes, 4, "b").fetch(1 << 40);
    assert_ne!(beyond.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(beyond.preferred_read_replica, 1);

    // A replica that lacks the consumer's offset is passed over, although it is in contact.
    nodes.pause(4)?;
    nodes.append("two\n")?;
    let end = nodes.leader()?.high_watermark.0;
    for _ in 0..4 {
        let response = Consumer::connect(&nodes, 1, "b").fetch(end);
        assert_ne!(response.preferred_read_replica, 4);
    }
    nodes.kill(4)?;
    wait_for("the dead observer gets no consumers", || {
        ([(); 4].map(|()| choose(&nodes)) == [3; 4]).then_some(())
    });
    Ok(())
}

#[test]
fn leader_serves_a_consumer_that_returns_and_redirects_it_again_later() -> TestResult {
    let nodes = nodes_in(&["a", "b", "c"]).start()?;
    ensure_leader(&nodes, 1);
    nodes.append("one\n")?;
    let mut consumer = Consumer::connect(&nodes, 1, "b");
    for _ in 0..2 {
        assert_eq!(consumer.wait_for_redirect(), 2);
        consumer.assert_served();
    }
    Ok(())
}

#[test]
fn replicas_keep_their_consumers_while_a_hung_leader_is_replaced() -> TestResult {
    let racks = ["a", "b", "c", "d"];
    let nodes = (1..)
        .zip(racks)
        .fold(fault_voters(3).observers(1), |nodes, (id, rack)| {
            nodes.setting_of(id, format!("broker.rack={rack}"))
        });
    let nodes = nodes.start()?;
    nodes.append("one\n")?;
    // A slow election rightly ends the wait, so only an attempt with a prompt one counts.
    wait_for("an election without a refusal", || {
        ensure_leader(&nodes, 1);
        let epoch = nodes.try_leader()?.leader_epoch;
        let mut consumers = [(2, "b"), (3, "c"), (4, "d")].map(|(id, rack)| {
            let mut consumer = Consumer::connect(&nodes, id, rack);
            consumer.epoch = epoch;
            consumer.assert_served();
            consumer
        });
        let mut stranger = Consumer::connect(&nodes, 4, "a");
        stranger.epoch = epoch;
        nodes.pause(1).expect("a process");
        let mut is_kept = true;
        wait_for("the observer has the new epoch", || {
            let is_replaced = stranger.fetch(0).error_code == ErrorCode::FENCED_LEADER_EPOCH;
            for consumer in &mut consumers {
                let response = consumer.fetch(0);
                // The winner asks for a retry until it has committed a record.
                let is_winner = response.error_code == ErrorCode::OFFSET_NOT_AVAILABLE;
                is_kept &= (response.error_code.is_none() || is_winner)
                    && response.preferred_read_replica < 0;
            }
            is_replaced.then_some(())
        });
        nodes.resume(1).expect("a process");
        is_kept.then(|| consumers.iter_mut().for_each(Consumer::assert_served))
    });
    Ok(())
}

#[test]
fn leader_redirects_no_client_that_would_stay_at_a_failed_replica() -> TestResult {
    const VERSION: i16 = 11;
    let nodes = nodes_in(&["a", "b", "c"]).start()?;
    ensure_leader(&nodes, 1);
    nodes.append("one\n")?;
    let mut consumer = Consumer::connect(&nodes, 1, "b");
    let replica_for = |consumer: &Consumer, handshake_version| {
        let mut link = Stranger::connect(&nodes.address(1));
        link.send(&frame(ApiKey::ApiVersions.code(), handshake_version, &[]));
        link.receive().expect("the versions");
        let mut body = Writer::new();
        consumer
            .request(0)
            .encode(VERSION, &mut body)
            .expect("it fits");
        link.send(&frame(ApiKey::Fetch.code(), VERSION, body.as_bytes()));
        let response = decode_answer(ApiKey::Fetch, VERSION, link.receive().expect("a response"));
        let response: FetchResponse = response.expect("valid").try_into().expect("a Fetch");
        response.responses[0].partitions[0].preferred_read_replica
    };
    wait_for("aiokafka is redirected", || {
        (replica_for(&consumer, 0) == 2).then_some(())
    });
    assert_eq!(replica_for(&consumer, 2), -1, "kafkajs");
    consumer.epoch = nodes.leader()?.leader_epoch;
    wait_for("an older sarama is redirected", || {
        (replica_for(&consumer, 2) == 2).then_some(())
    });
    Ok(())
}
