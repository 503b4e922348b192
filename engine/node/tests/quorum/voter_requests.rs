//! Tests the requests with which Kafka's tools change the voter set. Each invalid request must get
//! the right error and leave the log unchanged.

use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, fixed_voters, run, voters, wait_for,
};
use crate::quorum::transfer::ensure_leader;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{DirectoryId, Epoch, ErrorCode, NodeId};
use quorate_testbed::Voters;
use quorate_wire::add_raft_voter::AddRaftVoterRequest;
use quorate_wire::remove_raft_voter::RemoveRaftVoterRequest;
use quorate_wire::update_features::{FeatureUpdate, UpdateFeaturesRequest};
use quorate_wire::update_raft_voter::{SupportedRange, UpdateRaftVoterRequest};
use quorate_wire::{ApiRequest, ApiResponse, LeaderEndpoint};
use std::fs;

fn ask(voters: &Voters, id: NodeId, request: impl Into<ApiRequest>) -> ErrorCode {
    let address = voters.peer_address(id);
    let (host, port) = address.split_once(':').expect("HOST:PORT");
    let port = port.parse().expect("a port");
    let client = BlockingClient::connect(host, port, "test", WAIT_TIMEOUT, &Default::default());
    let answer = client.expect("a node").ask(&request.into());
    match answer.expect("an answer") {
        ApiResponse::AddRaftVoter(answer) => answer.error_code,
        ApiResponse::RemoveRaftVoter(answer) => answer.error_code,
        ApiResponse::UpdateRaftVoter(answer) => answer.error_code,
        ApiResponse::UpdateFeatures(answer) => match answer.results.first() {
            Some(result) if answer.error_code.is_none() => result.error_code,
            _ => answer.error_code,
        },
        other => panic!("{other:?}"),
    }
}

fn directory_of(voters: &Voters, id: NodeId) -> DirectoryId {
    let leader = voters.leader().expect("a leader");
    let mut known = leader.current_voters.iter().chain(&leader.observers);
    let known = known.find(|one| one.replica_id == id);
    known.expect("a node that fetches").replica_directory_id
}

fn add(voters: &Voters, id: NodeId) -> AddRaftVoterRequest {
    AddRaftVoterRequest {
        timeout_ms: 60_000,
        voter_id: id,
        voter_directory_id: directory_of(voters, id),
        ..Default::default()
    }
}

fn remove(voters: &Voters, id: NodeId) -> RemoveRaftVoterRequest {
    RemoveRaftVoterRequest {
        voter_id: id,
        voter_directory_id: directory_of(voters, id),
        ..Default::default()
    }
}

fn level(max_version_level: i16, validate_only: bool) -> UpdateFeaturesRequest {
    UpdateFeaturesRequest {
        timeout_ms: 60_000,
        feature_updates: vec![FeatureUpdate {
            feature: "kraft.version".to_owned(),
            max_version_level,
            allow_downgrade: false,
            // Type 1 is an upgrade, and type 2 is a safe downgrade.
            upgrade_type: if max_version_level == 0 { 2 } else { 1 },
        }],
        validate_only,
    }
}

fn update(voters: &Voters, id: NodeId, epoch: Epoch, port: u16) -> UpdateRaftVoterRequest {
    UpdateRaftVoterRequest {
        cluster_id: None,
        current_leader_epoch: epoch,
        voter_id: id,
        voter_directory_id: directory_of(voters, id),
        listeners: vec![LeaderEndpoint {
            name: "CONTROLLER".to_owned(),
            host: "127.0.0.1".to_owned(),
            port,
        }],
        kraft_version_feature: SupportedRange {
            min_supported_version: 0,
            max_supported_version: 1,
        },
    }
}

fn end_of_log(voters: &Voters) -> i64 {
    voters.leader().expect("a leader").high_watermark.0
}

/// Conformance 56, 221, 222, 223, 225, 228, 229, 233, 239, 240, 241, 245, 247, 248, 249, 256, 257.
#[test]
fn invalid_voter_requests_return_specific_errors_and_change_nothing() -> TestResult {
    let voters = fixed_voters(3).observers(2).start()?;
    wait_for("the observers fetch", || {
        (voters.leader().ok()?.observers.len() == 2).then_some(())
    });
    let leader = voters.leader()?.leader_id;
    let epoch = voters.leader()?.leader_epoch;
    let follower = 1 + leader % 3;
    let port = voters.free_port(0);

    // Changes are refused while the voter set is fixed.
    let none = ErrorCode::NONE;
    let end = end_of_log(&voters);
    assert_eq!(
        ask(&voters, leader, add(&voters, 4)),
        ErrorCode::UNSUPPORTED_VERSION
    );
    let removal = remove(&voters, follower);
    assert_eq!(
        ask(&voters, leader, removal.clone()),
        ErrorCode::UNSUPPORTED_VERSION
    );
    let unknown = update(&voters, 4, epoch, port);
    assert_eq!(ask(&voters, leader, unknown), ErrorCode::VOTER_NOT_FOUND);
    assert_eq!(ask(&voters, leader, level(1, true)), none);
    assert_eq!(end_of_log(&voters), end, "the log is as it was");
    assert_eq!(ask(&voters, leader, level(1, false)), none);
    let upgraded = end_of_log(&voters);
    assert!(upgraded > end);
    assert_eq!(
        ask(&voters, leader, level(1, false)),
        none,
        "it is so already"
    );
    assert_eq!(
        ask(&voters, leader, level(0, false)),
        ErrorCode::INVALID_UPDATE_VERSION
    );

    let foreign = Some("another".to_owned());
    let wrong = AddRaftVoterRequest {
        cluster_id: foreign.clone(),
        ..add(&voters, 4)
    };
    assert_eq!(
        ask(&voters, leader, wrong),
        ErrorCode::INCONSISTENT_CLUSTER_ID
    );
    let wrong = AddRaftVoterRequest {
        voter_directory_id: DirectoryId::UNDEFINED,
        ..add(&voters, 4)
    };
    assert_eq!(ask(&voters, leader, wrong), ErrorCode::INVALID_REQUEST);
    let listeners = update(&voters, 4, epoch, port).listeners;
    let wrong = AddRaftVoterRequest {
        timeout_ms: 500,
        voter_id: 7,
        listeners: listeners.clone(),
        ..add(&voters, 4)
    };
    assert_eq!(ask(&voters, leader, wrong), ErrorCode::REQUEST_TIMED_OUT);
    let wrong = AddRaftVoterRequest {
        listeners,
        ..add(&voters, follower)
    };
    assert_eq!(ask(&voters, leader, wrong), ErrorCode::DUPLICATE_VOTER);
    let refused = ask(&voters, follower, add(&voters, 4));
    assert_eq!(refused, ErrorCode::NOT_CONTROLLER);
    let wrong = RemoveRaftVoterRequest {
        cluster_id: foreign,
        ..removal.clone()
    };
    assert_eq!(
        ask(&voters, leader, wrong),
        ErrorCode::INCONSISTENT_CLUSTER_ID
    );
    let wrong = RemoveRaftVoterRequest {
        voter_directory_id: DirectoryId([7; 16]),
        ..removal
    };
    assert_eq!(ask(&voters, leader, wrong), ErrorCode::VOTER_NOT_FOUND);
    assert_eq!(
        ask(&voters, leader, remove(&voters, 4)),
        ErrorCode::VOTER_NOT_FOUND
    );
    for (epoch, error) in [
        (epoch.0 - 1, ErrorCode::FENCED_LEADER_EPOCH),
        (epoch.0 + 1, ErrorCode::UNKNOWN_LEADER_EPOCH),
    ] {
        let wrong = update(&voters, follower, Epoch(epoch), port);
        assert_eq!(ask(&voters, leader, wrong), error);
    }
    let wrong = UpdateRaftVoterRequest {
        listeners: Vec::new(),
        ..update(&voters, follower, epoch, port)
    };
    assert_eq!(ask(&voters, leader, wrong), ErrorCode::INVALID_REQUEST);
    assert_eq!(end_of_log(&voters), upgraded, "the log is as it was");

    let hasty = AddRaftVoterRequest {
        ack_when_committed: false,
        ..add(&voters, 4)
    };
    assert_eq!(ask(&voters, leader, hasty), none);
    wait_for("4 is a voter", || {
        (voters.leader().ok()?.current_voters.len() == 4).then_some(())
    });
    assert_eq!(ask(&voters, leader, remove(&voters, 4)), none);

    // The next election is stored in the newer format, which does not list the voters.
    ensure_leader(&voters, follower);
    let state = voters.log_dir(follower).join("quorum-state");
    wait_for("a newer quorum-state", || {
        let state = fs::read_to_string(&state).ok()?;
        state.contains("\"data_version\":1").then_some(())
    });
    Ok(())
}

/// Conformance 234, 235, 242. No other node responds, so the leader eventually resigns.
#[test]
fn voter_change_times_out_without_a_majority() -> TestResult {
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .observers(1)
        .start()?;
    voters.wait_until_caught_up(4)?;
    let leader = voters.leader()?.leader_id;
    let mut addition = add(&voters, 4);
    addition.timeout_ms = 700;
    let removal = remove(&voters, 1 + leader % 3);
    for id in (1..=4).filter(|id| *id != leader) {
        voters.pause(id)?;
    }
    assert_eq!(ask(&voters, leader, addition), ErrorCode::REQUEST_TIMED_OUT);
    let given_up = ask(&voters, leader, removal);
    // `INVALID_REQUEST` means that the leader has noticed the silence but has not resigned yet.
    let errors = [ErrorCode::INVALID_REQUEST, ErrorCode::NOT_CONTROLLER];
    assert!(errors.contains(&given_up), "{given_up:?}");
    for id in (1..=4).filter(|id| *id != leader) {
        voters.resume(id)?;
    }
    assert_eq!(voters.leader()?.current_voters.len(), 3);
    Ok(())
}

/// Each refusal must name a remedy and leave the log unchanged.
#[test]
fn invalid_reassignment_targets_are_refused_with_advice() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let refused = |voters: &Voters, arguments: &[&str]| {
        let finished = run(voters.client(arguments), "", WAIT_TIMEOUT);
        assert!(!finished.status.success(), "{finished:?}");
        finished.stderr
    };
    let reassign = |target: &'static str| ["quorum", "reassign", "--voters", target];
    let said = refused(&voters, &reassign("1,2"));
    assert!(said.contains("Run quorate quorum upgrade first"), "{said}");
    run(voters.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();

    let end = end_of_log(&voters);
    for (target, says) in [
        ("1,9", "nodes 9 do not fetch from the leader"),
        ("1,1,2", "has an id twice"),
        ("", "--voters"),
    ] {
        let said = refused(&voters, &reassign(target));
        assert!(said.contains(says), "{target}: {said}");
    }
    let said = refused(&voters, &["quorum", "reassign", "--cancel"]);
    assert!(said.contains("no reassignment is in progress"), "{said}");
    let said = refused(&voters, &["quorum", "add-voter", "--id", "2"]);
    assert!(said.contains("it is a voter already"), "{said}");

    // Removing one of the two live voters would leave the other without a majority.
    let leader = voters.leader()?.leader_id;
    let dead = 1 + leader % 3;
    let live = 6 - leader - dead;
    voters.kill(dead)?;
    let removal = ["quorum", "remove-voter", "--id", &live.to_string()];
    let said = refused(&voters, &removal);
    assert!(said.contains("fewer than a majority"), "{said}");
    assert_eq!(end_of_log(&voters), end, "the log is as it was");
    Ok(())
}
