//! Tests that a node refuses nodes before release 0.8.0, and only those.
//!
//! The other node is an imitation. It sends the parts of a handshake and a stamp in which the
//! releases differ.

use crate::common::stranger::Stranger;
use crate::common::{TOPIC, TestResult, fixed_voter, fixed_voters, wait_for};
use quorate_net::{Connection, Limits};
use quorate_observe::metrics::refusal_of;
use quorate_raft::{Epoch, ErrorCode, NodeId};
use quorate_testbed::Voters;
use quorate_wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse, PeerProcess};
use quorate_wire::apis::api_versions_response;
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::DescribeQuorumRequest;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::vote::{VotePartitionResponse, VoteRequest, VoteResponse, VoteTopicResponse};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, NodeStamp, Uuid};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

/// The words by which a refusal names its cause and the two ways out.
const REFUSAL: [&str; 3] = ["before 0.8.0", "roll all nodes to 0.8.0", "stop all nodes"];

/// The id of Kafka's metadata topic, which is the default.
const TOPIC_ID: Uuid = Uuid(1_u128.to_be_bytes());

/// The software that the other node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Software {
    Quorate02,
    Quorate07,
    Quorate08,
    Kafka,
}

impl Software {
    /// Returns the stamp of a node with an empty log. The default value is not sent at all.
    fn stamp(self) -> NodeStamp {
        let readable_version = match self {
            Self::Quorate02 | Self::Kafka => return NodeStamp::default(),
            Self::Quorate07 => 3,
            Self::Quorate08 => 4,
        };
        NodeStamp {
            readable_version,
            ..NodeStamp::default()
        }
    }

    fn handshake_request(self, node_id: NodeId) -> ApiVersionsRequest {
        let (name, version) = match self {
            Self::Quorate02 => ("quorate", "0.2.0"),
            Self::Quorate07 => ("quorate", "0.7.0"),
            Self::Quorate08 => ("quorate", "0.8.0"),
            Self::Kafka => ("apache-kafka-java", "4.1.0"),
        };
        let process = (self != Self::Kafka).then(|| PeerProcess {
            node_id,
            start_id: 1,
            host: "127.0.0.1".to_owned(),
            port: 1,
            ..PeerProcess::default()
        });
        ApiVersionsRequest {
            client_software_name: name.to_owned(),
            client_software_version: version.to_owned(),
            process: Vec::from_iter(process),
            ..ApiVersionsRequest::default()
        }
    }

    fn handshake_response(self, version: i16, request: &ApiVersionsRequest) -> ApiVersionsResponse {
        let mut response = api_versions_response(ListenerKind::Controller, version, request);
        if matches!(self, Self::Quorate02 | Self::Kafka) {
            let first_extension = ApiKey::GetKey.code();
            response
                .api_keys
                .retain(|api| api.api_key < first_extension);
        }
        if self == Self::Kafka {
            response.supported_features.clear();
        }
        response
    }
}

/// Connects to node 1 as the observer `id`, and returns the error of its first Fetch.
fn fetch_as(software: Software, id: NodeId, voter: &Voters) -> TestResult<ErrorCode> {
    let partition = FetchPartition {
        current_leader_epoch: voter.leader()?.leader_epoch,
        last_fetched_epoch: Epoch(0),
        partition_max_bytes: 1_000,
        ..FetchPartition::default()
    };
    let fetch = FetchRequest {
        replica_id: id,
        max_bytes: 1_000,
        topics: vec![FetchTopic {
            topic_id: TOPIC_ID,
            partitions: vec![partition],
            ..FetchTopic::default()
        }],
        stamp: software.stamp(),
        ..FetchRequest::default()
    };
    let mut observer = Stranger::try_connect(&voter.peer_address(1))?;
    observer.ask(3, &software.handshake_request(id).into())?;
    Ok(refusal_of(&observer.ask(13, &fetch.into())?))
}

#[test]
fn leader_refuses_and_reports_only_the_observers_before_0_8_0() -> TestResult {
    let voter = fixed_voter().start()?;
    for (software, id, expected) in [
        (Software::Kafka, 4, ErrorCode::NONE),
        (Software::Quorate08, 8, ErrorCode::NONE),
        (Software::Quorate02, 2, ErrorCode::INCONSISTENT_VOTER_SET),
        (Software::Quorate07, 7, ErrorCode::INCONSISTENT_VOTER_SET),
    ] {
        assert_eq!(fetch_as(software, id, &voter)?, expected, "{software:?}");
    }
    let refused = wait_for("a problem for each old node", || {
        let mut problems = voter.describe(1)?.problems;
        problems.retain(|problem| REFUSAL.iter().all(|words| problem.text.contains(words)));
        (problems.len() >= 2).then(|| Vec::from_iter(problems.iter().map(|one| one.node_id)))
    });
    assert_eq!(refused, [2, 7]);
    voter.wait_for_log(1, &REFUSAL);
    Ok(())
}

/// Voter 2 of two, which only responds. It grants every vote.
struct ImitatedVoter {
    software: Software,
    /// If set, the voter refuses votes with this error, and omits its stamp as every release does.
    refusal: Option<ErrorCode>,
    listener: TcpListener,
    connections: Vec<(TcpStream, Connection)>,
    has_seen_leader: bool,
}

impl ImitatedVoter {
    /// Starts a real voter 1, and listens in the place of voter 2.
    fn beside_real_voter(software: Software) -> TestResult<(Self, Voters)> {
        let mut voters = fixed_voters(2).format()?;
        let listener = TcpListener::bind(voters.peer_address(2))?;
        listener.set_nonblocking(true)?;
        voters.start(1)?;
        let voter = Self {
            software,
            refusal: None,
            listener,
            connections: Vec::new(),
            has_seen_leader: false,
        };
        Ok((voter, voters))
    }

    /// Responds to requests until `is_done` returns true.
    fn serve_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        wait_for(what, || {
            while let Ok((stream, _)) = self.listener.accept() {
                stream.set_nonblocking(true).expect("a socket");
                let connection = Connection::new(ListenerKind::Controller, Limits::default());
                self.connections.push((stream, connection));
            }
            let mut connections = std::mem::take(&mut self.connections);
            for (stream, connection) in &mut connections {
                self.serve(stream, connection);
            }
            self.connections = connections;
            is_done(self).then_some(())
        });
    }

    fn serve(&mut self, stream: &mut TcpStream, connection: &mut Connection) {
        let mut bytes = Vec::new();
        let _ = stream.read_to_end(&mut bytes);
        connection.received(&bytes);
        while let Some(inbound) = connection.next_request().expect("a valid request") {
            let version = inbound.slot.version();
            let response: ApiResponse = match &inbound.request {
                ApiRequest::ApiVersions(request) => {
                    self.software.handshake_response(version, request).into()
                }
                ApiRequest::DescribeCluster(_) => DescribeClusterResponse::default().into(),
                ApiRequest::Vote(request) => self.vote(request).into(),
                other => {
                    self.has_seen_leader |= other.api() == ApiKey::BeginQuorumEpoch;
                    continue;
                }
            };
            let queued = connection.respond_with(inbound.slot, &response);
            queued.expect("a valid response");
        }
        let _ = stream.write_all(&connection.take_output().unwrap_or_default());
    }

    fn vote(&self, request: &VoteRequest) -> VoteResponse {
        if let Some(error_code) = self.refusal {
            return VoteResponse {
                error_code,
                ..VoteResponse::default()
            };
        }
        let granted = VotePartitionResponse {
            leader_id: -1,
            leader_epoch: request.topics[0].partitions[0].replica_epoch,
            vote_granted: true,
            ..VotePartitionResponse::default()
        };
        VoteResponse {
            topics: vec![VoteTopicResponse {
                topic_name: TOPIC.to_owned(),
                partitions: vec![granted],
            }],
            stamp: self.software.stamp(),
            ..VoteResponse::default()
        }
    }
}

#[test]
fn vote_of_a_node_before_0_8_0_does_not_count_and_the_candidate_says_why() -> TestResult {
    for software in [Software::Quorate02, Software::Quorate07] {
        let (mut old, voters) = ImitatedVoter::beside_real_voter(software)?;
        old.serve_until("the refusal", |_| voters.log(1).contains(REFUSAL[0]));
        let mut client = Stranger::try_connect(&voters.address(1))?;
        let response = client.ask(2, &DescribeQuorumRequest::for_topic(TOPIC).into())?;
        let ApiResponse::DescribeQuorum(response) = response else {
            panic!("{response:?}")
        };
        let quorum = &response.topics[0].partitions[0];
        assert_eq!((quorum.leader_id, quorum.leader_epoch), (-1, Epoch(0)));
        let message = quorum.error_message.as_deref().unwrap_or_default();
        for words in REFUSAL {
            assert!(message.contains(words), "{software:?}: {message}");
        }
    }
    Ok(())
}

#[test]
fn votes_of_0_8_0_and_of_kafka_count() -> TestResult {
    for software in [Software::Quorate08, Software::Kafka] {
        let (mut other, voters) = ImitatedVoter::beside_real_voter(software)?;
        other.serve_until("a leader", |other| other.has_seen_leader);
        assert!(!voters.log(1).contains(REFUSAL[0]), "{software:?}");
    }
    Ok(())
}

#[test]
fn response_of_0_8_0_without_a_stamp_is_not_taken_for_an_old_release() -> TestResult {
    let (mut other, voters) = ImitatedVoter::beside_real_voter(Software::Quorate08)?;
    other.refusal = Some(ErrorCode::INCONSISTENT_CLUSTER_ID);
    other.serve_until("the problem", |_| voters.log(1).contains("another cluster"));
    other.refusal = None;
    other.serve_until("a leader", |other| other.has_seen_leader);
    assert!(!voters.log(1).contains(REFUSAL[0]));
    Ok(())
}
