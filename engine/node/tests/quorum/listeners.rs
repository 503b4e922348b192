//! Tests which requests each kind of listener accepts, and which addresses clients are told. Raft
//! requests and replica fetches count only on controller listeners.

use crate::common::stranger::{Stranger, frame};
use crate::common::{
    Dev, FailureDetection, PROBE_VALUE, RawClient, TOPIC, TestResult, WAIT_TIMEOUT, batch, call,
    fault_voters, fixed_voters, pause, quorate, scratch_dir, voters, wait_for,
};
use quorate_net::access::ask;
use quorate_raft::{Epoch, Offset};
use quorate_testbed::Voters;
use quorate_wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse, PeerProcess};
use quorate_wire::describe_cluster::DescribeClusterRequest;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ReplicaState};
use quorate_wire::metadata::{MetadataRequest, MetadataResponse, MetadataTopicRequest};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, Uuid, Writer, begin_quorum_epoch, end_quorum_epoch, vote,
};
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

/// The default id of the log's topic.
const TOPIC_ID: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

/// Builds a Fetch request from voter `id` that acknowledges all offsets below `end`. It has no
/// directory id, so it can only pass for a fixed voter.
fn replica_fetch(version: i16, id: i32, epoch: Epoch, end: i64) -> ApiRequest {
    let mut request = FetchRequest {
        replica_state: ReplicaState {
            replica_id: id,
            ..Default::default()
        },
        max_wait_ms: 0,
        min_bytes: 0,
        topics: vec![FetchTopic {
            topic: TOPIC.to_owned(),
            topic_id: TOPIC_ID,
            partitions: vec![FetchPartition {
                current_leader_epoch: epoch,
                fetch_offset: Offset(end),
                last_fetched_epoch: if version >= 12 { epoch } else { Epoch(-1) },
                partition_max_bytes: 1 << 20,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    request.place_replica(version);
    ApiRequest::Fetch(request)
}

fn partition(response: ApiResponse) -> (i16, i64) {
    let ApiResponse::Fetch(FetchResponse { responses, .. }) = response else {
        panic!("{response:?}")
    };
    let partition = &responses[0].partitions[0];
    (partition.error_code.0, partition.high_watermark.0)
}

#[test]
fn raft_request_on_a_client_listener_closes_the_connection() -> TestResult {
    let voters = voters(1).start()?;
    let before = voters.leader()?;
    let address = voters.address(before.leader_id);
    let requests = [
        ApiRequest::Vote(vote::VoteRequest::default()),
        ApiRequest::BeginQuorumEpoch(begin_quorum_epoch::BeginQuorumEpochRequest::default()),
        ApiRequest::EndQuorumEpoch(end_quorum_epoch::EndQuorumEpochRequest::default()),
    ];
    for request in requests {
        let mut body = Writer::new();
        request.encode(1, &mut body).expect("a request");
        let frame = frame(request.api().code(), 1, &body.into_bytes());
        let mut stranger = Stranger::connect(&address);
        stranger.send(&frame);
        assert!(stranger.is_ended(), "{:?} was taken", request.api());
        // The controller listener accepts the same bytes.
        let mut peer = Stranger::connect(&voters.peer_address(before.leader_id));
        peer.send(&frame);
        assert!(peer.receive().is_ok(), "{:?} was refused", request.api());
    }
    let mut peer = Stranger::connect(&voters.peer_address(before.leader_id));
    peer.send(&frame(ApiKey::Produce.code(), 3, &[]));
    assert!(peer.is_ended(), "a controller listener takes no Produce");
    assert_eq!(voters.leader()?.leader_id, before.leader_id);
    Ok(())
}

#[test]
fn fetch_with_a_voter_id_on_a_client_listener_does_not_advance_the_high_watermark() -> TestResult {
    let mut voters = fixed_voters(3).start()?;
    let before = voters.leader()?;
    let leader = before.leader_id;
    let others = voters.others(leader);
    voters.kill_all(&others)?;
    // The node still leads, but it cannot commit anything without its followers.
    let address = voters.address(leader);
    let mut producer = RawClient::connect(&address).expect("a connection");
    producer.send_produce(&batch(PROBE_VALUE)).expect("sent");
    let committed = before.high_watermark.0;
    for version in [4, 11, 12, 13, 15, 17, 18] {
        let mut stranger = Stranger::connect(&address);
        for id in &others {
            let forged = replica_fetch(version, *id, before.leader_epoch, committed + 1);
            let (error, high_watermark) = partition(stranger.ask(version, &forged).expect("told"));
            let is_old = high_watermark == committed || high_watermark == -1;
            assert!(
                is_old,
                "version {version}: {error}, high watermark {high_watermark}"
            );
        }
    }
    producer.wait_for_responses(WAIT_TIMEOUT)?;
    let answer = producer.receive_produce();
    assert!(
        answer.as_ref().is_ok_and(|produced| produced.error != 0),
        "acknowledged on a stranger's word: {answer:?}"
    );
    Ok(())
}

#[test]
fn replica_fetch_on_a_controller_listener_counts_as_an_acknowledgement() -> TestResult {
    let mut voters = fixed_voters(3).start()?;
    let before = voters.leader()?;
    let leader = before.leader_id;
    let others = voters.others(leader);
    voters.kill_all(&others)?;
    let address = voters.address(leader);
    let mut producer = RawClient::connect(&address).expect("a connection");
    producer.send_produce(&batch(PROBE_VALUE)).expect("sent");
    let mut peer = Stranger::connect(&voters.peer_address(leader));
    let end = before.high_watermark.0 + 1;
    let forged = replica_fetch(17, others[0], before.leader_epoch, end);
    // The leader may not have appended the record that this Fetch acknowledges yet.
    wait_for("a commit on a voter's word", || {
        let (error, high_watermark) = partition(peer.ask(17, &forged).expect("an answer"));
        (error == 0 && high_watermark == end).then_some(())
    });
    let produced = producer.receive_produce().expect("an answer");
    assert_eq!(
        (produced.error, produced.offset),
        (0, before.high_watermark.0)
    );
    Ok(())
}

#[test]
fn dev_command_listens_on_loopback_only() -> TestResult {
    let dir = scratch_dir();
    let dev = Dev::start(dir.path(), 3, |_| ())?;
    let mut seen = 0;
    for voter in &dev.voters {
        for address in [&voter.address, &voter.peer_address] {
            let (_, port) = address.rsplit_once(':').expect("a port");
            let port: u16 = port.parse().expect("a port");
            for bound in listening_on(port) {
                assert_eq!(bound, "0100007F", "port {port} is bound to {bound}");
                seen += 1;
            }
        }
    }
    assert_eq!(seen, 6, "three client and three controller listeners");
    Ok(())
}

/// Returns the local addresses that listen on `port`, in the hexadecimal format of `/proc/net`.
fn listening_on(port: u16) -> Vec<String> {
    let mut found = Vec::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let text = fs::read_to_string(table).unwrap_or_default();
        for line in text.lines().skip(1) {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let (address, of) = fields[1].rsplit_once(':').expect("address:port");
            if fields[3] == "0A" && u16::from_str_radix(of, 16) == Ok(port) {
                found.push(address.to_owned());
            }
        }
    }
    found
}

/// Metadata version 0 requests all topics with an empty list, and later versions with null.
#[test]
fn metadata_request_for_no_topics_returns_none() -> TestResult {
    let voters = voters(1).start()?;
    let leader = voters.leader()?.leader_id;
    let mut client = Stranger::connect(&voters.address(leader));
    for (version, topics, named) in [
        (0, Some(Vec::new()), 1),
        (1, Some(Vec::new()), 0),
        (1, None, 1),
        (12, Some(Vec::new()), 0),
        (12, None, 1),
    ] {
        let request = ApiRequest::Metadata(MetadataRequest {
            topics,
            ..MetadataRequest::default()
        });
        let answer = client.ask(version, &request).expect("an answer");
        let ApiResponse::Metadata(answer) = answer else {
            panic!("{answer:?}")
        };
        assert_eq!(answer.topics.len(), named, "version {version}: {request:?}");
    }
    Ok(())
}

#[test]
fn metadata_finds_the_topic_by_id_when_the_name_is_empty() -> TestResult {
    let voter = voters(1).start()?;
    let topic = MetadataTopicRequest {
        topic_id: TOPIC_ID,
        name: Some(String::new()),
    };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let response: MetadataResponse = call(voter.port(1), request);
    assert_eq!(response.topics[0].name.as_deref(), Some(TOPIC));
    Ok(())
}

/// Otherwise producers would append to the other cluster, which would acknowledge their records.
#[test]
fn clients_are_not_sent_to_another_cluster_at_the_address_of_a_voter() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    voters.stop_all()?;
    fs::remove_dir_all(voters.data_dir(1))?;
    let alone = format!(
        "node.id=6\ncontroller.quorum.voters=6@{}",
        voters.peer_address(1)
    );
    voters.set(1, &alone)?;
    let config = voters.config(1).display().to_string();
    let format = [
        "format",
        "--config",
        &config,
        "--cluster-id",
        "other",
        "--flush-method",
        "dsync",
    ];
    quorate(&format, "", WAIT_TIMEOUT).expect_success();
    (1..=3).try_for_each(|id| voters.start(id))?;
    wait_for("a voter meets the other cluster", || {
        let logs = voters.log(2) + &voters.log(3);
        let serves = |id| RawClient::connect(&voters.address(id)).is_ok();
        (logs.contains("another cluster") && serves(2) && serves(3)).then_some(())
    });
    // The nodes keep reconnecting to that address, so sample their metadata at a steady pace.
    for _ in 0..40 {
        for id in [2, 3] {
            let response: MetadataResponse = call(voters.port(id), MetadataRequest::default());
            assert!(
                response.brokers.iter().all(|node| node.node_id != 6),
                "{response:?}"
            );
        }
        pause(Duration::from_millis(50));
    }
    // If the command reached the other cluster, node 6 would report that it already leads.
    let address = voters.address(2);
    let transfer = |to| {
        quorate(
            &[
                "quorum",
                "transfer",
                "--bootstrap-server",
                &address,
                "--to",
                to,
            ],
            "",
            WAIT_TIMEOUT,
        )
    };
    assert!(!transfer("6").status.success());
    assert!(transfer("3").expect_success().starts_with("leader 3"));
    Ok(())
}

/// A node of another cluster may have the same id as an observer.
#[test]
fn peer_handshake_alone_does_not_advertise_its_address_to_clients() -> TestResult {
    let voters = voters(3).start()?;
    let follower = voters.leader()?.leader_id % 3 + 1;
    let process = PeerProcess {
        node_id: 7,
        start_id: 1,
        host: "127.0.0.1".to_owned(),
        port: voters.free_port(0),
        client_host: "127.0.0.1".to_owned(),
        client_port: voters.free_port(1),
        ..Default::default()
    };
    let request = ApiVersionsRequest {
        client_software_name: "other".to_owned(),
        client_software_version: "1".to_owned(),
        process: vec![process],
        ..Default::default()
    };
    let controller: SocketAddr = voters.peer_address(follower).parse()?;
    let response: ApiVersionsResponse = call(controller.port(), request);
    assert_eq!(response.process.len(), 1);
    let response: MetadataResponse = call(voters.port(follower), MetadataRequest::default());
    assert!(
        response.brokers.iter().all(|node| node.node_id != 7),
        "{response:?}"
    );
    Ok(())
}

/// Another cluster may reuse the port of the removed listener.
#[test]
fn clients_are_not_sent_to_a_listener_that_a_node_has_removed() -> TestResult {
    let mut voters = fault_voters(3).configure()?;
    let ports = [1, 2, 3].map(|id| voters.port(id));
    let listeners = |voters: &Voters, id: i32, count| {
        let port = ports[id as usize - 1];
        let all = [
            format!("CONTROLLER://{}", voters.peer_address(id)),
            format!("CLIENT://127.0.0.1:{port}"),
            format!("TWO://127.0.0.2:{port}"),
        ];
        format!("listeners={}", all[..count].join(","))
    };
    for id in 1..=3 {
        voters.set(id, &listeners(&voters, id, 3))?;
    }
    voters.start_all()?;
    let port = voters.port(1);
    let controller = voters.peer_address(1);
    let wait_until_listed = |host: &str, is_listed: bool| {
        wait_for("node 1 knows the listeners of node 3", || {
            let request = MetadataRequest::default().into();
            let response = ask(&(host.to_owned(), port), &request, &Default::default());
            let Ok(ApiResponse::Metadata(response)) = response else {
                return None;
            };
            let has = |id| response.brokers.iter().any(|node| node.node_id == id);
            assert!(
                response.controller_id == -1 || has(response.controller_id),
                "{response:?}"
            );
            (has(3) == is_listed).then_some(())
        });
    };
    // A node whose first listener is TWO must not report TWO as the default of the other nodes.
    voters.kill(3)?;
    let client = format!("CLIENT://{},", voters.address(3));
    voters.set(3, &listeners(&voters, 3, 3).replace(&client, ""))?;
    voters.start(3)?;
    let address = (
        "127.0.0.1".to_owned(),
        voters.peer_address(3).parse::<SocketAddr>()?.port(),
    );
    let second = wait_for("node 3 knows node 2", || {
        let request = DescribeClusterRequest::default().into();
        let ApiResponse::DescribeCluster(all) =
            ask(&address, &request, &Default::default()).ok()?
        else {
            return None;
        };
        all.brokers
            .into_iter()
            .find(|one| one.broker_id == 2 && one.listeners.len() == 2)
    });
    assert_eq!(second.host, "127.0.0.1");
    for (count, host) in [(2, "127.0.0.2"), (1, "127.0.0.1")] {
        wait_until_listed(host, true);
        voters.kill(3)?;
        voters.set(3, &listeners(&voters, 3, count))?;
        voters.start(3)?;
        let transfer = [
            "quorum",
            "transfer",
            "--to",
            "3",
            "--bootstrap-controller",
            &controller,
        ];
        wait_for("node 3 leads", || {
            quorate(&transfer, "", WAIT_TIMEOUT)
                .status
                .success()
                .then_some(())
        });
        wait_until_listed(host, false);
    }
    Ok(())
}
