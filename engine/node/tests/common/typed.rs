//! Single typed requests in their newest version, without retries.

use super::{TOPIC, WAIT_TIMEOUT, wait_for};
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{ErrorCode, Offset};
use quorate_testbed::Voters;
use quorate_wire::offset_commit::{
    OffsetCommitPartition, OffsetCommitRequest, OffsetCommitResponse, OffsetCommitTopic,
};
use quorate_wire::offset_fetch::{OffsetFetchGroup, OffsetFetchRequest, OffsetFetchResponse};
use quorate_wire::{ApiRequest, ApiResponse};

/// Sends one request to the client listener at `port` and returns the response.
pub fn call<R: TryFrom<ApiResponse>>(port: u16, request: impl Into<ApiRequest>) -> R {
    let mut client = BlockingClient::connect(
        "127.0.0.1",
        port,
        "typed",
        WAIT_TIMEOUT,
        &Default::default(),
    )
    .expect("a node");
    let response = client.ask(&request.into()).expect("a response");
    response
        .try_into()
        .ok()
        .expect("a response of the same API")
}

/// Commits the offset of a group without members.
pub fn commit_offset(port: u16, group: &str, offset: i64) -> ErrorCode {
    let partition = OffsetCommitPartition {
        committed_offset: Offset(offset),
        ..Default::default()
    };
    let topic = OffsetCommitTopic {
        name: TOPIC.into(),
        partitions: vec![partition],
    };
    let request = OffsetCommitRequest {
        group_id: group.into(),
        topics: vec![topic],
        ..Default::default()
    };
    call::<OffsetCommitResponse>(port, request).topics[0].partitions[0].error_code
}

/// Returns the committed offset of a consumer group, as the leader reports it.
pub fn committed_offset(voters: &Voters, group: &str) -> Option<i64> {
    let group = OffsetFetchGroup {
        group_id: group.into(),
        topics: None,
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: vec![group],
        ..Default::default()
    };
    let found = wait_for("a coordinator", || {
        let port = voters.port(voters.try_leader()?.leader_id);
        let mut response: OffsetFetchResponse = call(port, request.clone());
        response
            .groups
            .pop()
            .filter(|group| group.error_code.is_none())
    });
    Some(found.topics.first()?.partitions[0].committed_offset.0)
}
