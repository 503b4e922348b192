//! Consumer group membership and the latest offset across leader changes, and the `quorate group`
//! commands.

use crate::common::stranger::{Stranger, decode_answer, frame};
use crate::common::{
    FailureDetection, TOPIC, TestResult, WAIT_TIMEOUT, call, commit_offset, fault_voters, get,
    read_all, run, scrape, voters, wait_for, watermarks,
};
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_testbed::Voters;
use quorate_wire::end_quorum_epoch::{
    EndQuorumEpochPartition, EndQuorumEpochRequest, EndQuorumEpochTopic,
};
use quorate_wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupRequest, JoinGroupResponse};
use quorate_wire::leave_group::{LeaveGroupRequest, LeaveGroupResponse};
use quorate_wire::sync_group::{MemberAssignment, SyncGroupRequest, SyncGroupResponse};
use quorate_wire::{ApiRequest, ApiResponse, Writer};
use serde::{Deserialize, Serialize};

const GROUP: &str = "readers";

/// Partition 0 of the topic `t`, in the consumer protocol.
const ASSIGNMENT: &[u8] = b"\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0";

/// The only member of the group.
#[derive(Clone, Serialize, Deserialize)]
pub struct Member {
    id: String,
    generation: i32,
}

/// Calls `ask` with the leader's port until the leader responds as the group coordinator.
fn at_leader<R>(voters: &Voters, ask: impl Fn(u16) -> (ErrorCode, R)) -> (ErrorCode, R) {
    let not_now = [
        ErrorCode::NOT_COORDINATOR,
        ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ];
    wait_for("a coordinator", || {
        Some(ask(voters.port(voters.try_leader()?.leader_id)))
            .filter(|(error, _)| !not_now.contains(error))
    })
}

impl Member {
    pub fn join(voters: &Voters) -> Self {
        let request = JoinGroupRequest {
            group_id: GROUP.to_owned(),
            group_instance_id: Some("first".to_owned()),
            session_timeout_ms: 600_000,
            protocol_type: "consumer".to_owned(),
            protocols: vec![JoinGroupProtocol {
                name: "range".to_owned(),
                metadata: Some(Bytes::new()),
            }],
            ..Default::default()
        };
        let (_, joined) = at_leader(voters, |port| {
            let joined: JoinGroupResponse = call(port, request.clone());
            (joined.error_code, joined)
        });
        let id = joined.member_id;
        let generation = joined.generation_id;
        let member = Self { id, generation };
        assert_eq!(member.sync(voters, ASSIGNMENT), ASSIGNMENT);
        member
    }

    /// Proposes an assignment with SyncGroup, and returns the assignment that is in effect.
    fn sync(&self, voters: &Voters, assignment: &'static [u8]) -> Bytes {
        let request = SyncGroupRequest {
            group_id: GROUP.to_owned(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            assignments: vec![MemberAssignment {
                member_id: self.id.clone(),
                assignment: Some(Bytes::from_static(assignment)),
            }],
            ..Default::default()
        };
        let (_, assignment) = at_leader(voters, |port| {
            let synced: SyncGroupResponse = call(port, request.clone());
            (synced.error_code, synced.assignment)
        });
        assignment.unwrap_or_default()
    }

    pub fn heartbeat(&self, voters: &Voters) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..Default::default()
        };
        at_leader(voters, |port| {
            (
                call::<HeartbeatResponse>(port, request.clone()).error_code,
                (),
            )
        })
        .0
    }

    fn leave(&self, voters: &Voters) {
        let mut request = LeaveGroupRequest {
            group_id: GROUP.to_owned(),
            members: vec![Default::default()],
            ..Default::default()
        };
        request.members[0].member_id.clone_from(&self.id);
        at_leader(voters, |port| {
            (
                call::<LeaveGroupResponse>(port, request.clone()).error_code,
                (),
            )
        });
    }
}

fn replace_leader(voters: &mut Voters, is_graceful: bool) -> TestResult {
    let old = voters.leader()?;
    if is_graceful {
        voters.stop(old.leader_id)?;
    } else {
        voters.kill(old.leader_id)?;
    }
    voters.leader_after(old.leader_epoch)?;
    voters.restart(old.leader_id)?;
    Ok(voters.wait_until_caught_up(old.leader_id)?)
}

/// Returns once the leader has begun a leadership transfer to the paused voter `to`.
fn begin_transfer(voters: &Voters, to: i32) -> TestResult<Stranger> {
    let leader = voters.leader()?;
    let request = ApiRequest::from(EndQuorumEpochRequest {
        topics: vec![EndQuorumEpochTopic {
            topic_name: TOPIC.to_owned(),
            partitions: vec![EndQuorumEpochPartition {
                leader_id: leader.leader_id,
                leader_epoch: leader.leader_epoch,
                preferred_successors: vec![to],
                ..Default::default()
            }],
        }],
        ..Default::default()
    });
    let mut body = Writer::new();
    request.encode(0, &mut body)?;
    let mut operator = Stranger::connect(&voters.peer_address(leader.leader_id));
    // The second transfer aborts the first, so the first response shows that the second has begun.
    operator.send(&frame(request.api().code(), 0, &body.into_bytes()).repeat(2));
    let response = decode_answer(request.api(), 0, operator.receive()?)?;
    let ApiResponse::EndQuorumEpoch(response) = response else {
        panic!("{response:?}")
    };
    let error = response.topics[0].partitions[0].error_code;
    assert_eq!(error, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
    Ok(operator)
}

fn group(voters: &Voters, arguments: &[&str]) -> Result<String, String> {
    let ended = run(
        voters.client(&[&["group"], arguments].concat()),
        "",
        WAIT_TIMEOUT,
    );
    if ended.status.success() {
        Ok(ended.stdout)
    } else {
        Err(ended.stderr)
    }
}

#[test]
fn member_keeps_its_generation_and_assignment_until_it_leaves() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let member = Member::join(&voters);
    for is_graceful in [false, true] {
        replace_leader(&mut voters, is_graceful)?;
        assert!(
            group(&voters, &["delete", GROUP])
                .unwrap_err()
                .contains("has members")
        );
        assert_eq!(member.heartbeat(&voters), ErrorCode::NONE);
    }
    voters.stop_all()?;
    voters.start_all()?;
    assert_eq!(member.sync(&voters, b"another"), ASSIGNMENT);
    member.leave(&voters);
    replace_leader(&mut voters, false)?;
    assert_eq!(member.heartbeat(&voters), ErrorCode::UNKNOWN_MEMBER_ID);
    Ok(())
}

#[test]
fn consumer_group_join_during_a_leadership_transfer_is_persisted() -> TestResult {
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let lagging = voters.leader()?.leader_id % 3 + 1;
    voters.wait_until_caught_up(lagging)?;
    voters.pause(lagging)?;
    voters.append("one\n")?;
    let _operator = begin_transfer(&voters, lagging)?;
    let member = Member::join(&voters);
    voters.resume(lagging)?;
    replace_leader(&mut voters, false)?;
    assert_eq!(member.heartbeat(&voters), ErrorCode::NONE);
    Ok(())
}

#[test]
fn static_member_with_a_newer_unpersisted_id_gets_unknown_member_instead_of_fenced() -> TestResult {
    let voters = voters(1).start()?;
    let Member { generation, .. } = Member::join(&voters);
    for (member_id, error) in [
        ("a-0000000000-0000000009", ErrorCode::FENCED_INSTANCE_ID),
        ("a-0000000001-0000000009", ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: generation,
            member_id: member_id.to_owned(),
            group_instance_id: Some("first".to_owned()),
        };
        let response: HeartbeatResponse = call(voters.port(1), request);
        assert_eq!(response.error_code, error, "{member_id}");
    }
    Ok(())
}

#[test]
fn latest_offset_follows_the_last_data_record_despite_later_control_records() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    assert_eq!(watermarks(&voters), (0, 0));
    voters.append("one\ntwo\n")?;
    let end = read_all(&voters.bootstrap())[1].offset + 1;
    Member::join(&voters);
    for is_graceful in [false, true] {
        replace_leader(&mut voters, is_graceful)?;
        assert_eq!(watermarks(&voters), (0, end));
    }
    voters.kill_all(&[1, 2, 3])?;
    voters.start_all()?;
    assert_eq!(watermarks(&voters), (0, end));
    Ok(())
}

#[test]
fn cli_metrics_and_status_show_consumer_lag() -> TestResult {
    let voters = voters(1).start()?;
    voters.append("one\ntwo\nthree\n")?;
    let second = read_all(&voters.bootstrap())[1].offset;
    group(&voters, &["reset", GROUP, "--to", &second.to_string()])?;
    let listed = group(&voters, &["list"])?;
    let words: Vec<&str> = listed.split_whitespace().skip(5).collect();
    assert_eq!(words, [GROUP, "Empty", "0", &second.to_string(), "2"]);
    let metrics = scrape(&voters.admin_address(1));
    assert_eq!(metrics["quorate_group_lag{group=\"readers\"}"], 2.0);
    let status = get(&voters.admin_address(1), "/api/status")?.body;
    assert!(
        status.contains(&format!(r#""name":"readers","offset":{second},"lag":2"#)),
        "{status}"
    );
    assert!(
        group(&voters, &["reset", GROUP, "--to", "99"])
            .unwrap_err()
            .contains(&format!("from 0 to {}", second + 2))
    );

    let member = Member::join(&voters);
    let described = group(&voters, &["describe", GROUP, "--json"])?;
    assert!(
        described.contains(&member.id) && described.contains(r#""reads":true"#),
        "{described}"
    );
    assert!(
        group(&voters, &["reset", GROUP, "--to", "latest"])
            .unwrap_err()
            .contains("has members")
    );
    member.leave(&voters);
    group(&voters, &["delete", GROUP])?;
    for verb in ["describe", "delete"] {
        assert!(
            group(&voters, &[verb, GROUP])
                .unwrap_err()
                .contains("there is no group")
        );
    }
    Ok(())
}

#[test]
fn offset_commits_have_their_own_limit_and_do_not_use_the_data_quota() -> TestResult {
    let mut voters = voters(1).setting("log.max.bytes=1048576").start()?;
    let name = "g".repeat(512);
    let refusal = (0..2_000)
        .map(|offset| commit_offset(voters.port(1), &name, offset))
        .find(|error| !error.is_none());
    assert_eq!(refusal, Some(ErrorCode::POLICY_VIOLATION));
    let status = get(&voters.admin_address(1), "/api/status")?.body;
    assert!(status.contains("no group can commit"), "{status}");
    voters.kill(1)?;
    voters.restart(1)?;
    voters.append(&format!("{}\n", "x".repeat(999)).repeat(800))?;
    Ok(())
}
