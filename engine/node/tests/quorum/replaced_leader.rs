//! Tests that a leader which was replaced before its lease expired returns no stale data, and that
//! a leader which a majority confirms responds normally.

use crate::common::{
    Deadline, RawClient, TOPIC, TestResult, batch, call, commit_offset, committed_offset, s,
    voters, wait_for, wait_within,
};
use quorate_raft::{ErrorCode, NodeId};
use quorate_testbed::{Network, Voters};
use quorate_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, TOPIC_RESOURCE,
};
use quorate_wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use quorate_wire::incremental_alter_configs::{
    AlteredConfig, AlteredResource, DELETE, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupRequest, JoinGroupResponse};
use quorate_wire::list_offsets::{
    LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopic, MAX_TIMESTAMP,
};
use quorate_wire::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use quorate_wire::offset_fetch::{OffsetFetchGroup, OffsetFetchRequest, OffsetFetchResponse};
use std::thread;

fn list_offset(port: u16, timestamp: i64) -> (ErrorCode, i64) {
    let topic = ListOffsetsTopic {
        name: TOPIC.into(),
        partitions: vec![ListOffsetsPartition {
            timestamp,
            ..Default::default()
        }],
    };
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![topic],
        ..Default::default()
    };
    let response: ListOffsetsResponse = call(port, request);
    let listed = &response.topics[0].partitions[0];
    (listed.error_code, listed.offset.0)
}

fn fetch_offset(port: u16) -> ErrorCode {
    let request = OffsetFetchRequest {
        groups: vec![OffsetFetchGroup {
            group_id: "g".into(),
            topics: None,
            ..Default::default()
        }],
        ..Default::default()
    };
    call::<OffsetFetchResponse>(port, request).groups[0].error_code
}

/// Resets a policy key that already has its default value, so that no record needs to be appended.
fn repeat_policy(port: u16) -> ErrorCode {
    let config = AlteredConfig {
        name: "retention.ms".into(),
        config_operation: DELETE,
        value: None,
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlteredResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: TOPIC.into(),
            configs: vec![config],
        }],
        ..Default::default()
    };
    call::<IncrementalAlterConfigsResponse>(port, request).responses[0].error_code
}

fn read_policy(port: u16) -> ErrorCode {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: TOPIC.into(),
            configuration_keys: None,
        }],
        ..Default::default()
    };
    call::<DescribeConfigsResponse>(port, request).results[0].error_code
}

fn list_reassignments(port: u16) -> ErrorCode {
    call::<ListPartitionReassignmentsResponse>(port, ListPartitionReassignmentsRequest::default())
        .error_code
}

/// Joins a group, and returns a heartbeat request for the new member.
fn join(port: u16) -> HeartbeatRequest {
    let mut request = JoinGroupRequest {
        group_id: "members".into(),
        session_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupProtocol {
            name: "range".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    wait_for("a member", || {
        let joined: JoinGroupResponse = call(port, request.clone());
        request.member_id.clone_from(&joined.member_id);
        joined.error_code.is_none().then(|| HeartbeatRequest {
            group_id: request.group_id.clone(),
            generation_id: joined.generation_id,
            member_id: joined.member_id,
            group_instance_id: None,
        })
    })
}

/// Appends a record, and returns the offset that follows it.
fn append(voters: &Voters, leader: NodeId) -> TestResult<i64> {
    let produced = RawClient::connect(&voters.address(leader))?.produce(&batch(b"news"))?;
    assert_eq!(produced.error, 0);
    Ok(produced.offset + 1)
}

/// Starts a quorum whose leader lease outlasts the test, even on a busy machine.
fn with_long_lease() -> TestResult<Voters> {
    let voters = voters(3).network(Network::default());
    Ok(voters
        .setting("controller.quorum.fetch.timeout.ms=40000")
        .start()?)
}

#[test]
fn deposed_leader_returns_no_stale_data_within_its_lease() -> TestResult {
    let voters = with_long_lease()?;
    let old = voters.leader()?;
    let port = voters.port(old.leader_id);
    let heartbeat = join(port);
    let beat = || call::<HeartbeatResponse>(port, heartbeat.clone()).error_code;
    assert_eq!(commit_offset(port, "g", 1), ErrorCode::NONE);
    let end = append(&voters, old.leader_id)?;
    assert_eq!(list_offset(port, LATEST_TIMESTAMP), (ErrorCode::NONE, end));
    assert_eq!([fetch_offset(port), beat()], [ErrorCode::NONE; 2]);
    for id in voters.others(old.leader_id) {
        voters.wait_until_caught_up(id)?;
    }

    // The old leader's port refuses connections, and no peer can tell it about the new epoch.
    let lease = Deadline::after(s(40));
    voters.network().close(old.leader_id);
    voters
        .network()
        .cut_off(old.leader_id, voters.others(old.leader_id));
    let new = wait_within("an early election", s(30), || {
        voters.network().break_connections(old.leader_id);
        let leader = voters.try_leader()?;
        (leader.leader_epoch > old.leader_epoch).then_some(leader.leader_id)
    });
    assert_eq!(commit_offset(voters.port(new), "g", 2), ErrorCode::NONE);
    let new_end = append(&voters, new)?;

    let epoch = old.leader_epoch.0;
    let mut client = RawClient::connect(&voters.address(old.leader_id))?;
    client.wait_for_responses(s(30))?;
    let mut consumer = RawClient::connect(&voters.address(old.leader_id))?;
    consumer.wait_for_responses(s(30))?;
    let errors = thread::scope(|scope| {
        let asked = [
            scope.spawn(|| ErrorCode(consumer.fetch(new_end, 0).expect("a response").error)),
            scope.spawn(|| list_offset(port, LATEST_TIMESTAMP).0),
            scope.spawn(|| list_offset(port, MAX_TIMESTAMP).0),
            scope.spawn(|| ErrorCode(client.epoch_end(epoch, epoch).expect("a response").error)),
            scope.spawn(beat),
            scope.spawn(|| fetch_offset(port)),
            // This commit repeats the offset that the old leader has, so it appends no record.
            scope.spawn(|| commit_offset(port, "g", 1)),
        ];
        asked.map(|one| one.join().expect("no panic"))
    });
    lease.check("the old leader responds within its lease");
    assert_eq!(errors[..4], [ErrorCode::NOT_LEADER_OR_FOLLOWER; 4]);
    assert_eq!(errors[4..], [ErrorCode::NOT_COORDINATOR; 3]);
    assert_eq!(committed_offset(&voters, "g"), Some(2));
    let errors = thread::scope(|scope| {
        [repeat_policy, read_policy, list_reassignments]
            .map(|ask| scope.spawn(move || ask(port)))
            .map(|one| one.join().expect("no panic"))
    });
    assert_eq!(errors, [ErrorCode::NOT_CONTROLLER; 3]);
    assert_eq!(repeat_policy(voters.port(new)), ErrorCode::NONE);
    Ok(())
}

#[test]
fn idle_leader_reports_the_latest_offset_while_one_follower_hangs() -> TestResult {
    let voters = with_long_lease()?;
    let leader = voters.leader()?.leader_id;
    voters.pause(voters.others(leader)[0])?;
    let end = append(&voters, leader)?;
    for _ in 0..50 {
        let listed = list_offset(voters.port(leader), LATEST_TIMESTAMP);
        assert_eq!(listed, (ErrorCode::NONE, end));
    }
    assert_eq!(
        voters.leader()?.high_watermark.0,
        end,
        "reads write nothing"
    );
    Ok(())
}
