//! A consumer that joins a group, commits, and leaves it again, while an outsider tries to delete
//! the group. Once it has its assignment, no leader may forget it.
//!
//! Each life of the consumer has a group of its own, so a lost response causes no rebalance.

use crate::checkers::Violation;
use crate::node::Running;
use crate::setup::{TOPIC, id_of, origin};
use crate::world::World;
use bytes::Bytes;
use quorate_net::wire::delete_groups::DeleteGroupsRequest;
use quorate_net::wire::heartbeat::HeartbeatRequest;
use quorate_net::wire::join_group::{JoinGroupProtocol, JoinGroupRequest};
use quorate_net::wire::leave_group::LeaveGroupRequest;
use quorate_net::wire::offset_commit::{
    OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic,
};
use quorate_net::wire::sync_group::{MemberAssignment, SyncGroupRequest};
use quorate_net::{ApiRequest, ApiResponse};
use quorate_raft::{Epoch, ErrorCode, Offset};
use quorate_replica::client_service::Lane;

/// The connections of the consumer and of the outsider.
pub(crate) const MEMBERS: Lane = Lane::Loop(1);

/// A new member needs no second JoinGroup in it, and DeleteGroups has it too.
const VERSION: i16 = 2;

/// Only a long jump of a clock lets such a session end.
const SESSION_MS: i32 = 1_800_000;

/// Requests of one life of the consumer.
const LIFE_REQUESTS: u64 = 48;

/// The consumer.
#[derive(Debug, Default)]
pub(crate) struct GroupMember {
    /// Counts its requests. Only the response to the last one matters.
    requests: u64,
    group: String,
    /// Its id and generation.
    joined: Option<(String, i32)>,
    /// The epoch of the leader that gave it its assignment.
    assigned_in: Option<Epoch>,
}

impl GroupMember {
    /// A monotonic clock jumps ahead. If that may end the session, the next life begins.
    pub(crate) fn on_clock_jump(&mut self, ms: i64) {
        if ms > i64::from(SESSION_MS) / 100 {
            self.requests += 1;
            (self.joined, self.assigned_in) = (None, None);
        }
    }

    fn next_request(&mut self, position: Offset) -> ApiRequest {
        self.requests += 1;
        let Some((member_id, generation_id)) = self.joined.clone() else {
            self.group = format!("member-{}", self.requests);
            return self.join();
        };
        let group_id = self.group.clone();
        if self.requests.is_multiple_of(LIFE_REQUESTS) {
            (self.joined, self.assigned_in) = (None, None);
            return LeaveGroupRequest {
                group_id,
                member_id,
                ..Default::default()
            }
            .into();
        }
        if self.assigned_in.is_none() {
            let assignments = vec![MemberAssignment {
                member_id: member_id.clone(),
                assignment: Some(Bytes::from_static(b"all")),
            }];
            return SyncGroupRequest {
                group_id,
                generation_id,
                member_id,
                assignments,
                ..Default::default()
            }
            .into();
        }
        match self.requests % 3 {
            0 => HeartbeatRequest {
                group_id,
                generation_id,
                member_id,
                ..Default::default()
            }
            .into(),
            1 => DeleteGroupsRequest {
                groups_names: vec![group_id],
            }
            .into(),
            _ => commit(group_id, (member_id, generation_id), position),
        }
    }

    fn join(&self) -> ApiRequest {
        JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: SESSION_MS,
            protocol_type: "consumer".to_owned(),
            protocols: vec![JoinGroupProtocol {
                name: "range".to_owned(),
                metadata: Some(Bytes::new()),
            }],
            ..Default::default()
        }
        .into()
    }
}

fn commit(group_id: String, (member_id, generation): (String, i32), offset: Offset) -> ApiRequest {
    let partition = OffsetCommitPartition {
        committed_offset: offset,
        ..Default::default()
    };
    OffsetCommitRequest {
        group_id,
        generation_id_or_member_epoch: generation,
        member_id,
        topics: vec![OffsetCommitTopic {
            name: TOPIC.to_owned(),
            partitions: vec![partition],
        }],
        ..Default::default()
    }
    .into()
}

impl World {
    /// The consumer sends its next request to this node, unless it knows a newer leader.
    pub(crate) fn step_member(&mut self, node: usize, running: &mut Running) {
        let raft = running.member.replica.raft();
        if Some(raft.epoch()) < self.member.assigned_in {
            return;
        }
        let request = self.member.next_request(raft.log_end_offset());
        let now = self.nodes[node].clocks(self.now);
        let origin = origin(self.member.requests, request.api(), VERSION, now);
        (running.member).on_client_request(now, MEMBERS, origin, request);
    }

    pub(crate) fn on_member_answer(
        &mut self,
        node: usize,
        running: &Running,
        (request, response): (u64, ApiResponse),
    ) -> Result<(), Violation> {
        let member = &mut self.member;
        if request != member.requests {
            return Ok(());
        }
        let error = match response {
            ApiResponse::JoinGroup(joined) if joined.error_code.is_none() => {
                member.joined = Some((joined.member_id, joined.generation_id));
                return Ok(());
            }
            ApiResponse::SyncGroup(synced) if synced.error_code.is_none() => {
                member.assigned_in = Some(running.member.replica.raft().epoch());
                return Ok(());
            }
            ApiResponse::SyncGroup(_) => {
                member.joined = None;
                return Ok(());
            }
            ApiResponse::Heartbeat(response) => response.error_code,
            ApiResponse::OffsetCommit(response) => response.topics[0].partitions[0].error_code,
            ApiResponse::DeleteGroups(response) => match response.results[0].error_code {
                ErrorCode::NONE => ErrorCode::GROUP_ID_NOT_FOUND,
                error => error,
            },
            _ => return Ok(()),
        };
        self.stats.member_requests += u64::from(error.is_none());
        let is_forgotten = [
            ErrorCode::UNKNOWN_MEMBER_ID,
            ErrorCode::ILLEGAL_GENERATION,
            ErrorCode::REBALANCE_IN_PROGRESS,
            ErrorCode::GROUP_ID_NOT_FOUND,
        ];
        if is_forgotten.contains(&error) {
            let node = id_of(node);
            return Err(Violation::MemberForgotten { node, error });
        }
        Ok(())
    }
}
