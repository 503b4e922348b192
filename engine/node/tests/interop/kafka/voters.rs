//! Tests of voter changes with Kafka's nodes and tools. Each implementation adds the other as a
//! voter, and Kafka's tools upgrade and reassign a Quorate quorum.

use crate::common::directory_id;
use crate::common::{
    CommandResult, FailureDetection, TOPIC, TestResult, WAIT_TIMEOUT, fixed_voters, run, wait_for,
};
use crate::interop::kafka::metadata::{Kafka, kafka_with_observer};
use crate::interop::kafka::quorum::{Kind, Quorum};
use crate::interop::toolchain::{Ready, Toolchain, with};
use quorate_config::uuid;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::DirectoryId;
use quorate_testbed::Voters;
use quorate_wire::add_raft_voter::AddRaftVoterRequest;
use quorate_wire::{ApiResponse, LeaderEndpoint};
use std::fs;

const QUORUM: &str = "org.apache.kafka.tools.MetadataQuorumCommand";
const REASSIGN: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
const FEATURES: &str = "org.apache.kafka.tools.FeatureCommand";

fn tool(kafka: &Ready, class: &str, arguments: &[&str]) -> CommandResult {
    run(with(kafka.command(class), arguments), "", WAIT_TIMEOUT)
}

/// Returns the row for node `id` in the output of `describe --replication`.
fn line_of(described: &str, id: i32) -> String {
    let mut lines = described.lines();
    let line = lines.find(|line| line.split_whitespace().next() == Some(&id.to_string()));
    line.unwrap_or_default().to_owned()
}

/// Creates a topic while both nodes are voters, so that the commit needs the Quorate node.
#[test]
fn kafka_leader_adds_and_removes_a_quorate_voter() -> TestResult {
    let mut nodes = kafka_with_observer()?;
    let kafka = Kafka::start_with_voters_in_log(nodes.port(1), nodes.port(1) + 100);
    let servers = format!(
        "controller.quorum.voters=\\ncontroller.quorum.bootstrap.servers={}",
        kafka.controller
    );
    nodes.set(2, &servers.replace("\\n", "\n"))?;
    nodes.start(2)?;
    let describe = [
        "--bootstrap-controller",
        &kafka.controller,
        "describe",
        "--replication",
    ];
    let is_now = |status: &str| {
        wait_for(&format!("node 2 is {status}"), || {
            let described = kafka.tool(QUORUM, &describe).stdout;
            line_of(&described, 2).contains(status).then_some(())
        });
    };
    is_now("Observer");
    let config = nodes.config(2).to_string_lossy().into_owned();
    let add = [
        "--bootstrap-controller",
        &kafka.controller,
        "--command-config",
        &config,
        "add-controller",
    ];
    kafka.tool(QUORUM, &add).expect_success();
    is_now("Follower");
    let topic = [
        "--create",
        "--topic",
        "both",
        "--bootstrap-server",
        &kafka.broker,
    ];
    let created = kafka.tool("org.apache.kafka.tools.TopicCommand", &topic);
    created.expect_success();
    let directory_id = directory_id(&nodes.data_dir(2));
    let remove = [
        "--bootstrap-controller",
        &kafka.controller,
        "remove-controller",
        "--controller-id",
        "2",
        "--controller-directory-id",
        &directory_id,
    ];
    kafka.tool(QUORUM, &remove).expect_success();
    is_now("Observer");
    nodes.stop(2)?;
    Ok(())
}

/// Asks the Quorate leader to add a Kafka node as a voter. Kafka's own tool takes seconds to start,
/// and the leader would time out on the suspended voters in the meantime.
fn add_kafkas(quorum: &Quorum, leader: i32, id: i32) {
    let directory_id = uuid::decode(&format!("KafkaVoterNumber{id:05}A")).expect("an id");
    let address = |id: i32| {
        let address = quorum.peer_address(id);
        let (host, port) = address.split_once(':').expect("HOST:PORT");
        (host.to_owned(), port.parse::<u16>().expect("a port"))
    };
    let (host, port) = address(id);
    let request = AddRaftVoterRequest {
        timeout_ms: 10_000,
        voter_id: id,
        voter_directory_id: DirectoryId(directory_id),
        listeners: vec![LeaderEndpoint {
            name: "CONTROLLER".to_owned(),
            host,
            port,
        }],
        ..Default::default()
    };
    let (host, port) = address(leader);
    let client = BlockingClient::connect(&host, port, "test", WAIT_TIMEOUT, &Default::default());
    let answer = client.expect("a leader").ask(&request.into());
    let ApiResponse::AddRaftVoter(answer) = answer.expect("an answer") else {
        panic!("another answer");
    };
    assert!(answer.error_code.is_none(), "{answer:?}");
}

/// Leaves a majority that consists of two Kafka voters and a Quorate voter that missed their
/// addition.
#[test]
fn added_kafka_voters_elect_a_leader_with_a_voter_that_missed_their_addition() -> TestResult {
    const OURS: [Kind; 3] = [Kind::Quorate; 3];
    let mut quorum = Quorum::start_observed(&OURS, &[Kind::Kafka, Kind::Kafka])?;
    let bootstrap = quorum.bootstrap();
    let command = |arguments: &[&str]| quorum.client(arguments);
    run(command(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    let leader = quorum.leader_after(0).leader;
    let mut others: Vec<i32> = (1..=3).filter(|id| *id != leader).collect();
    let late = others.pop().expect("a third voter");
    let second = others.pop().expect("a second voter");
    quorum.pause(late)?;
    add_kafkas(&quorum, leader, 4);
    quorum.pause(second)?;
    add_kafkas(&quorum, leader, 5);
    let before = quorum.leader_after(0).epoch;
    quorum.kill(&[leader, second])?;
    quorum.resume(late)?;
    let after = quorum.leader_after(before);
    assert!(
        [late, 4, 5].contains(&after.leader),
        "{after:?} via {bootstrap}"
    );
    Ok(())
}

#[test]
fn quorate_leader_is_removed_from_a_quorum_with_a_kafka_voter() -> TestResult {
    let quorum = Quorum::start_observed(&[Kind::Quorate; 3], &[Kind::Kafka])?;
    let command = |arguments: &[&str]| quorum.client(arguments);
    run(command(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    let before = quorum.leader_after(0);
    add_kafkas(&quorum, before.leader, 4);
    let staying: Vec<String> = (1..=4)
        .filter(|id| *id != before.leader)
        .map(|id| id.to_string())
        .collect();
    let reassign = [
        "quorum",
        "reassign",
        "--wait",
        "--voters",
        &staying.join(","),
    ];
    let printed = run(command(&reassign), "", WAIT_TIMEOUT).expect_success();
    let last = format!("voters {}   no reassignment\n", staying.join(","));
    assert!(printed.ends_with(&last), "{printed}");
    assert_ne!(quorum.leader_after(before.epoch).leader, before.leader);
    Ok(())
}

fn ids(voters: &Voters) -> TestResult<Vec<i32>> {
    let leader = voters.leader()?;
    let ids = leader.current_voters.iter().map(|one| one.replica_id);
    let mut ids: Vec<i32> = ids.collect();
    ids.sort_unstable();
    Ok(ids)
}

/// Starts with fixed voters, enables voter changes with kafka-features.sh, and then changes the
/// voters with kafka-reassign-partitions.sh and kafka-metadata-quorum.sh.
#[test]
fn kafka_tools_enable_dynamic_voters_and_reassign_a_quorate_quorum() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .observers(2)
        .start()?;
    let client = voters.address(2);
    let server = ["--bootstrap-server", &client];
    let upgrade = [&server[..], &["upgrade", "--feature", "kraft.version=1"]].concat();
    tool(&kafka, FEATURES, &upgrade).expect_success();
    let features = tool(&kafka, FEATURES, &[&server[..], &["describe"]].concat());
    let features = features.expect_success();
    assert!(features.contains("FinalizedVersionLevel: 1"), "{features}");

    let plan = voters.data_dir(1).with_extension("json");
    let write = |replicas: &str| {
        let text = format!(
            "{{\"version\":1,\"partitions\":[{{\"topic\":\"{TOPIC}\",\"partition\":0,\
             \"replicas\":[{replicas}]}}]}}"
        );
        fs::write(&plan, text).expect("a plan");
    };
    let file = plan.to_string_lossy().into_owned();
    let with_file = |action: &str| {
        let arguments = ["--reassignment-json-file", &file, action];
        tool(&kafka, REASSIGN, &[&server[..], &arguments].concat())
    };
    write("4,1,2");
    let executed = with_file("--execute").expect_success();
    assert!(executed.contains("Successfully started"), "{executed}");
    wait_for("voters 4, 1 and 2", || {
        (ids(&voters).ok()? == [1, 2, 4]).then_some(())
    });
    let verified = with_file("--verify").expect_success();
    assert!(verified.contains("is completed"), "{verified}");
    let listed = tool(&kafka, REASSIGN, &[&server[..], &["--list"]].concat());
    let listed = listed.expect_success();
    assert!(
        listed.contains("No partition reassignments found"),
        "{listed}"
    );

    // A plan that includes an unknown node must leave the voters unchanged.
    write("4,1,9");
    let refused = with_file("--execute");
    let said = refused.stdout + &refused.stderr;
    assert!(said.contains('9') && ids(&voters)? == [1, 2, 4], "{said}");

    let config = voters.config(5).to_string_lossy().into_owned();
    let add = [
        &server[..],
        &["--command-config", &config, "add-controller"],
    ]
    .concat();
    tool(&kafka, QUORUM, &add).expect_success();
    assert!(ids(&voters)?.contains(&5));
    let directory_id = directory_id(&voters.data_dir(5));
    let remove = [
        "remove-controller",
        "--controller-id",
        "5",
        "--controller-directory-id",
        &directory_id,
    ];
    tool(&kafka, QUORUM, &[&server[..], &remove].concat()).expect_success();
    assert!(!ids(&voters)?.contains(&5));
    Ok(())
}
