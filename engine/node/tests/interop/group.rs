//! Waits for a consumer group to reach a state.

use crate::common::{call, committed_offset, pause, wait_for};
use quorate_testbed::Voters;
use quorate_wire::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use std::time::Duration;

/// An extra delay between polls, because each poll opens new connections.
const PACE: Duration = Duration::from_millis(50);

/// Waits until `count` members have their assignments. Returns their ids.
pub fn wait_for_members(voters: &Voters, group: &str, count: usize) -> Vec<String> {
    let request = DescribeGroupsRequest {
        groups: vec![group.to_owned()],
        ..Default::default()
    };
    wait_for(&format!("{count} members of {group}"), || {
        pause(PACE);
        let port = voters.port(voters.try_leader()?.leader_id);
        let found = call::<DescribeGroupsResponse>(port, request.clone())
            .groups
            .pop()?;
        let ids: Vec<String> = found.members.into_iter().map(|one| one.member_id).collect();
        (found.group_state == "Stable" && ids.len() == count).then_some(ids)
    })
}

/// Waits until the group has committed an offset after `last`.
pub fn wait_for_commit(voters: &Voters, group: &str, last: i64) {
    wait_for(&format!("a commit of {group} after {last}"), || {
        pause(PACE);
        committed_offset(voters, group).filter(|offset| *offset > last)
    });
}
