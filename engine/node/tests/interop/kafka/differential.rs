//! Sends the same requests to Kafka's raft server and to Quorate, and compares the responses.
//!
//! Each server is voter 1 of three. The other two voters accept connections but never respond, and
//! no timer expires during the test, so only requests change a server's state. Each script of
//! requests begins in a new epoch.

use crate::common::{TestResult, WAIT_TIMEOUT, fixed_voter, wait_for};
use crate::interop::kafka::quorum::{RAFT_CLUSTER_ID, RAFT_TOPIC, RAFT_TOPIC_ID};
use crate::interop::toolchain::{Toolchain, with};
use quorate_net::outbound::Outbound;
use quorate_raft::{Epoch, NodeId, Offset};
use quorate_testbed::{Voters, VotersBuilder};
use quorate_wire::{
    ApiRequest, ApiResponse, LeaderEndpoint, Uuid, begin_quorum_epoch as begin,
    end_quorum_epoch as end, fetch, vote,
};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

const SCRIPTS: u32 = 250;
const REQUESTS_PER_SCRIPT: usize = 8;
/// A timeout that is longer than the test.
const NEVER_MS: &str = "600000";

/// A connection that sends one request at a time.
struct Peer {
    stream: TcpStream,
    outbound: Outbound,
    correlation: i32,
}

impl Peer {
    fn connect(address: &str) -> Self {
        let stream = wait_for("a node listens", || TcpStream::connect(address).ok());
        stream
            .set_read_timeout(Some(WAIT_TIMEOUT))
            .expect("a socket option");
        stream.set_nodelay(true).expect("a socket option");
        let mut peer = Self {
            stream,
            outbound: Outbound::new("raft-client-2"),
            correlation: 0,
        };
        while !peer.outbound.is_ready() {
            peer.exchange();
        }
        peer
    }

    fn ask(&mut self, request: &ApiRequest) -> ApiResponse {
        self.correlation += 1;
        let enqueued = self.outbound.enqueue(request, self.correlation);
        enqueued.expect("a request that the node takes");
        loop {
            if let Some(response) = self.exchange() {
                return response;
            }
        }
    }

    fn exchange(&mut self) -> Option<ApiResponse> {
        if let Some(output) = self.outbound.take_output() {
            self.stream.write_all(&output).expect("a node that runs");
        }
        let mut bytes = [0; 4096];
        let count = self.stream.read(&mut bytes).expect("an answer");
        assert!(count > 0, "the node hung up");
        self.outbound.received(&bytes[..count]);
        let response = self.outbound.next_response().expect("an answer");
        response.map(|(_, response)| response)
    }
}

/// A deterministic generator of random request scripts.
struct ScriptGenerator {
    seed: u64,
    /// The current epoch of both servers.
    epoch: i32,
    /// The ports of voters 2 and 3.
    ports: [u16; 2],
}

impl ScriptGenerator {
    fn below(&mut self, bound: u64) -> u64 {
        self.seed = self
            .seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.seed >> 33) % bound
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    /// Picks an epoch, usually the current one. A larger epoch becomes the current one.
    fn some_epoch(&mut self) -> i32 {
        let epoch = self.epoch + self.one_of(&[-1, 0, 0, 0, 0, 1]);
        self.epoch = self.epoch.max(epoch);
        epoch
    }

    /// Returns a fixed leader for each epoch, because Kafka exits if it sees two leaders in one
    /// epoch.
    fn leader_of(epoch: i32) -> NodeId {
        2 + epoch % 2
    }

    fn endpoints(&self, leader: NodeId) -> Vec<LeaderEndpoint> {
        vec![LeaderEndpoint {
            name: "CONTROLLER".into(),
            host: "127.0.0.1".into(),
            port: self.ports[leader as usize - 2],
        }]
    }

    fn request(&mut self) -> ApiRequest {
        match self.below(6) {
            0..3 => self.vote(),
            3 => self.begin(),
            4 => self.end(),
            _ => self.fetch(),
        }
    }

    fn vote(&mut self) -> ApiRequest {
        let pre_vote = self.below(2) == 0;
        let last = self.one_of(&[(0, 0), (0, 0), (0, 0), (1, 5), (-1, 0), (0, -1)]);
        let is_valid = last.0 >= 0 && last.1 >= 0;
        // A malformed request does not advance the epoch.
        let epoch = if is_valid {
            self.some_epoch()
        } else {
            self.epoch
        };
        let replica_id = self.one_of(&[2, 3]);
        self.vote_for(replica_id, epoch, last, pre_vote)
    }

    fn vote_for(
        &mut self,
        replica_id: NodeId,
        epoch: i32,
        last: (i32, i64),
        pre_vote: bool,
    ) -> ApiRequest {
        let partition = vote::VotePartition {
            replica_epoch: Epoch(epoch),
            replica_id,
            last_offset_epoch: Epoch(last.0),
            last_offset: Offset(last.1),
            pre_vote,
            ..Default::default()
        };
        ApiRequest::Vote(vote::VoteRequest {
            cluster_id: self.one_of(&[Some(RAFT_CLUSTER_ID), None]).map(Into::into),
            voter_id: self.one_of(&[1, 1, 1, 1, -1, 5]),
            topics: vec![vote::VoteTopic {
                topic_name: RAFT_TOPIC.into(),
                partitions: vec![partition],
            }],
            ..Default::default()
        })
    }

    fn begin(&mut self) -> ApiRequest {
        let epoch = self.some_epoch();
        let leader_id = Self::leader_of(epoch);
        ApiRequest::BeginQuorumEpoch(begin::BeginQuorumEpochRequest {
            cluster_id: Some(RAFT_CLUSTER_ID.into()),
            voter_id: self.one_of(&[1, 1, 1, -1, 5]),
            topics: vec![begin::BeginQuorumEpochTopic {
                topic_name: RAFT_TOPIC.into(),
                partitions: vec![begin::BeginQuorumEpochPartition {
                    leader_id,
                    leader_epoch: Epoch(epoch),
                    ..Default::default()
                }],
            }],
            leader_endpoints: self.endpoints(leader_id),
            ..Default::default()
        })
    }

    /// Builds an EndQuorumEpoch request that prefers the other voter, so that the server under test
    /// does not start an election.
    fn end(&mut self) -> ApiRequest {
        let epoch = self.some_epoch();
        let leader_id = Self::leader_of(epoch);
        ApiRequest::EndQuorumEpoch(end::EndQuorumEpochRequest {
            has_slow_disk: false,
            cluster_id: Some(RAFT_CLUSTER_ID.into()),
            topics: vec![end::EndQuorumEpochTopic {
                topic_name: RAFT_TOPIC.into(),
                partitions: vec![end::EndQuorumEpochPartition {
                    leader_id,
                    leader_epoch: Epoch(epoch),
                    preferred_candidates: vec![end::PreferredCandidate {
                        candidate_id: 5 - leader_id,
                        ..Default::default()
                    }],
                    ..Default::default()
                }],
            }],
            leader_endpoints: self.endpoints(leader_id),
            ..Default::default()
        })
    }

    fn fetch(&mut self) -> ApiRequest {
        // A Fetch request does not advance the epoch.
        let epoch = self.epoch + self.one_of(&[-1, 0, 0, 1]);
        let partition = fetch::FetchPartition {
            current_leader_epoch: Epoch(epoch),
            fetch_offset: Offset(self.one_of(&[0, 0, 7, -1])),
            last_fetched_epoch: Epoch(self.one_of(&[0, 0, -1, i32::MAX])),
            ..Default::default()
        };
        ApiRequest::Fetch(fetch::FetchRequest {
            cluster_id: Some(RAFT_CLUSTER_ID.into()),
            replica_state: fetch::ReplicaState {
                replica_id: 2,
                replica_epoch: -1,
            },
            max_wait_ms: self.one_of(&[0, 500, -1]),
            max_bytes: 1 << 20,
            topics: vec![fetch::FetchTopic {
                topic_id: Uuid(quorate_config::uuid::decode(RAFT_TOPIC_ID).expect("an id")),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        })
    }
}

/// Replaces a null list of aborted transactions with an empty one, since clients treat both alike.
fn normalize(mut response: ApiResponse) -> ApiResponse {
    if let ApiResponse::Fetch(fetch) = &mut response {
        let topics = fetch.responses.iter_mut();
        for partition in topics.flat_map(|topic| &mut topic.partitions) {
            partition.aborted_transactions.get_or_insert_default();
        }
    }
    response
}

/// Returns whether the responses to the last request show only the one lasting difference. After
/// its leader has resigned, a Quorate follower grants pre-votes, whereas Kafka refuses them.
fn is_intended_difference(script: &[ApiRequest], ours: &ApiResponse, theirs: &ApiResponse) -> bool {
    let has_resigned =
        (script.iter()).any(|request| matches!(request, ApiRequest::EndQuorumEpoch(_)));
    let without_grant = |response: &ApiResponse| {
        let mut response = response.clone();
        if let ApiResponse::Vote(vote) = &mut response {
            let partitions = vote
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions);
            partitions.for_each(|partition| partition.vote_granted = false);
        }
        response
    };
    let is_pre_vote = (script.last().and_then(vote_partition)).is_some_and(|vote| vote.pre_vote);
    has_resigned && is_pre_vote && without_grant(ours) == without_grant(theirs)
}

/// Returns whether the last request is a pre-vote, and another candidate has asked for a real vote
/// in the same epoch.
fn is_pre_vote_of_a_rival(script: &[ApiRequest]) -> bool {
    let mut votes = script.iter().rev().map(vote_partition);
    let Some(last) = votes.next().flatten().filter(|last| last.pre_vote) else {
        return false;
    };
    votes.flatten().any(|earlier| {
        !earlier.pre_vote
            && earlier.replica_epoch == last.replica_epoch
            && earlier.replica_id != last.replica_id
    })
}

fn vote_partition(request: &ApiRequest) -> Option<&vote::VotePartition> {
    match request {
        ApiRequest::Vote(vote) => Some(&vote.topics[0].partitions[0]),
        _ => None,
    }
}

fn is_granted(response: &ApiResponse) -> bool {
    let ApiResponse::Vote(vote) = response else {
        return false;
    };
    let mut partitions = vote.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.vote_granted)
}

/// Returns the responses of Quorate and Kafka to the last request of the script.
///
/// After a vote, Quorate refuses the pre-votes of a rival for twice the time that storing the vote
/// took. Such a pre-vote is repeated, so that the comparison does not depend on the disk's speed.
fn ask_both([quorate, kafka]: &mut [Peer; 2], script: &[ApiRequest]) -> [ApiResponse; 2] {
    let request = script.last().expect("a script with a request");
    let mut ours = quorate.ask(request);
    let theirs = kafka.ask(request);
    if is_pre_vote_of_a_rival(script) && is_granted(&theirs) && !is_granted(&ours) {
        ours = wait_for("Quorate grants the pre-vote of a rival", || {
            Some(quorate.ask(request)).filter(is_granted)
        });
    }
    [ours, theirs].map(normalize)
}

/// Starts voter 1 of three. Kafka and Quorate get the same configuration, except for `more`.
fn start(node: VotersBuilder, others: [u16; 2], more: &str) -> TestResult<Voters> {
    let mut node = node.cluster_id(RAFT_CLUSTER_ID).setting(more).format()?;
    let own = node.peer_address(1);
    let [two, three] = others;
    let settings = format!(
        "controller.quorum.voters=1@{own},2@127.0.0.1:{two},3@127.0.0.1:{three}\n\
         listeners=CONTROLLER://{own}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT\n\
         controller.quorum.election.timeout.ms={NEVER_MS}\n\
         controller.quorum.fetch.timeout.ms={NEVER_MS}\n\
         controller.quorum.election.backoff.max.ms={NEVER_MS}\n\
         controller.quorum.request.timeout.ms={NEVER_MS}"
    );
    node.set(1, &settings)?;
    node.start(1)?;
    Ok(node)
}

#[test]
fn kafka_and_quorate_give_the_same_responses_to_the_same_scripts() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let silent = [0, 0].map(|port| TcpListener::bind(("127.0.0.1", port)).expect("a port"));
    let others = [0, 1].map(|index: usize| silent[index].local_addr().expect("it").port());
    let topic = format!(
        "admin.listener=none\nquorum.topic.name={RAFT_TOPIC}\nquorum.topic.id={RAFT_TOPIC_ID}"
    );
    let ours = start(fixed_voter(), others, &topic)?;
    let server = move |config: &Path| {
        let mut server = kafka.command("kafka.tools.TestRaftServer");
        server.args(["--replica-directory-id=KafkaVoterNumber00001A", "--config"]);
        with(server, &[config])
    };
    let theirs = start(
        fixed_voter().other_program(1, server),
        others,
        "admin.listener=",
    )?;

    let mut nodes = [&ours, &theirs].map(|node| Peer::connect(&node.peer_address(1)));
    let mut generator = ScriptGenerator {
        seed: 1,
        epoch: 0,
        ports: others,
    };
    let mut different = Vec::new();
    for number in 0..SCRIPTS {
        generator.epoch += 10;
        let epoch = generator.epoch;
        let first = generator.vote_for(2, epoch, (0, 0), true);
        let rest = (0..REQUESTS_PER_SCRIPT).map(|_| generator.request());
        let script: Vec<_> = std::iter::once(first)
            .chain(rest.collect::<Vec<_>>())
            .collect();
        for step in 0..script.len() {
            let script = &script[..=step];
            let [ours, theirs] = ask_both(&mut nodes, script);
            if ours != theirs && !is_intended_difference(script, &ours, &theirs) {
                different.push(format!(
                    "script {number}, step {step}: {script:#?}\nours: {ours:?}\nKafka's: {theirs:?}"
                ));
                break;
            }
        }
    }
    let count = different.len();
    if let Some(shortest) = different.iter().min_by_key(|story| story.len()) {
        let kafkas = theirs.log(1);
        let error = kafkas.lines().find(|line| line.contains(" ERROR "));
        panic!("{count} of {SCRIPTS} scripts differ. {error:?} The shortest: {shortest}");
    }
    println!("{SCRIPTS} scripts of {} requests", REQUESTS_PER_SCRIPT + 1);
    Ok(())
}
