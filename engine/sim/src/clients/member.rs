//! A consumer that repeatedly joins a group, commits offsets and leaves, while another client tries
//! to delete the group. Once the consumer has its assignment, no leader may forget it.
//!
//! Each join uses a new group, so a lost response causes no rebalance.

use crate::world::setup::TOPIC;
use bytes::Bytes;
use quorate_raft::{Epoch, Offset};
use quorate_wire::ApiRequest;
use quorate_wire::delete_groups::DeleteGroupsRequest;
use quorate_wire::heartbeat::HeartbeatRequest;
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupRequest};
use quorate_wire::leave_group::LeaveGroupRequest;
use quorate_wire::offset_commit::{OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic};
use quorate_wire::sync_group::{MemberAssignment, SyncGroupRequest};

/// The session timeout, which is so long that only a large clock jump can expire a session.
const SESSION_TIMEOUT_MS: i32 = 1_800_000;

/// The number of requests after which the consumer leaves its group and starts over.
const REQUESTS_BEFORE_REJOIN: u64 = 48;

/// A simulated member of a consumer group.
#[derive(Debug, Default)]
pub(crate) struct GroupMember {
    /// The number of requests sent. Only the response to the latest request is processed.
    pub(crate) requests_sent: u64,
    group_id: String,
    /// The member id and generation, once the consumer has joined.
    pub(crate) member_id_and_generation: Option<(String, i32)>,
    /// The epoch of the leader that sent the consumer its assignment.
    pub(crate) assignment_leader_epoch: Option<Epoch>,
}

impl GroupMember {
    /// Abandons the membership if a forward clock jump of `ms` might expire the session.
    pub(crate) fn on_clock_jump(&mut self, ms: i64) {
        if ms > i64::from(SESSION_TIMEOUT_MS) / 100 {
            self.requests_sent += 1;
            (self.member_id_and_generation, self.assignment_leader_epoch) = (None, None);
        }
    }

    pub(crate) fn next_request(&mut self, position: Offset) -> ApiRequest {
        self.requests_sent += 1;
        let Some((member_id, generation_id)) = self.member_id_and_generation.clone() else {
            self.group_id = format!("member-{}", self.requests_sent);
            return self.join_group_request();
        };
        let group_id = self.group_id.clone();
        if self.requests_sent.is_multiple_of(REQUESTS_BEFORE_REJOIN) {
            (self.member_id_and_generation, self.assignment_leader_epoch) = (None, None);
            return LeaveGroupRequest {
                group_id,
                member_id,
                ..Default::default()
            }
            .into();
        }
        if self.assignment_leader_epoch.is_none() {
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
        match self.requests_sent % 3 {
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
            _ => offset_commit_request(group_id, (member_id, generation_id), position),
        }
    }

    fn join_group_request(&self) -> ApiRequest {
        JoinGroupRequest {
            group_id: self.group_id.clone(),
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: SESSION_TIMEOUT_MS,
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

fn offset_commit_request(
    group_id: String,
    (member_id, generation): (String, i32),
    offset: Offset,
) -> ApiRequest {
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
