//! Tests rebalances, sessions and offset commits by sending individual requests to a coordinator.

use super::offsets::OffsetLog;
use super::*;
use crate::groups::group::MEMBERS_MAX;
use bytes::Bytes;
use quorate_format::CommittedOffset;
use quorate_raft::Offset;
use quorate_storage::GroupOffsets;
use quorate_wire::delete_groups::DeleteGroupsRequest;
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupResponse};
use quorate_wire::offset_commit::{OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic};
use quorate_wire::sync_group::{MemberAssignment, SyncGroupResponse};
use quorate_wire::{ApiResponse, Writer};

#[derive(Default)]
struct Log {
    offsets: GroupOffsets,
    records: usize,
    time_ms: i64,
}

impl OffsetLog for Log {
    fn offsets(&self) -> &GroupOffsets {
        &self.offsets
    }
    fn time_ms(&self) -> i64 {
        self.time_ms
    }
    fn append(&mut self, group: &str, offset: Option<&CommittedOffset>) -> Result<(), ErrorCode> {
        self.records += 1;
        self.offsets.set(group.to_owned(), offset.cloned());
        Ok(())
    }
}

/// A test harness around a coordinator that uses sequence numbers as request tokens.
struct Harness {
    coordinator: Coordinator<usize>,
    out: Responses<usize>,
    requests: usize,
    now: Instant,
    log: Log,
}

fn joining(id: &str, instance: Option<&str>, protocols: &[&str]) -> JoinGroupRequest {
    let protocol = |name: &&str| JoinGroupProtocol {
        name: (*name).to_owned(),
        ..Default::default()
    };
    JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 1000,
        rebalance_timeout_ms: 3000,
        member_id: id.into(),
        group_instance_id: instance.map(Into::into),
        protocol_type: "consumer".into(),
        protocols: protocols.iter().map(protocol).collect(),
        ..Default::default()
    }
}

impl Harness {
    fn new() -> Self {
        Self {
            coordinator: Coordinator::new(Epoch(3), "t"),
            out: Vec::new(),
            requests: 0,
            now: Instant(0),
            log: Log::default(),
        }
    }

    fn send_join(&mut self, version: i16, request: JoinGroupRequest) -> usize {
        self.requests += 1;
        self.coordinator
            .join(self.now, self.requests, version, request, &mut self.out);
        self.requests
    }

    fn join(&mut self, id: &str) -> usize {
        self.send_join(3, joining(id, None, &["range"]))
    }

    fn response<R: TryFrom<ApiResponse>>(&self, token: usize) -> Option<R> {
        let (_, response) = self.out.iter().find(|(one, _)| *one == token)?;
        response.clone().try_into().ok()
    }

    fn join_response(&self, token: usize) -> JoinGroupResponse {
        self.response(token).expect("a response")
    }

    /// Sends a SyncGroup request that uses each member's id as its assignment.
    fn sync(&mut self, joined: &JoinGroupResponse) -> usize {
        let assignments = joined.members.iter().map(|member| MemberAssignment {
            member_id: member.member_id.clone(),
            assignment: Some(member.member_id.clone().into()),
        });
        let request = SyncGroupRequest {
            group_id: "g".into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            assignments: assignments.collect(),
            ..Default::default()
        };
        self.requests += 1;
        self.coordinator
            .sync(self.now, self.requests, &request, &mut self.out);
        self.requests
    }

    fn part(&self, token: usize) -> Option<Bytes> {
        self.response::<SyncGroupResponse>(token)?.assignment
    }

    fn heartbeat(&mut self, joined: &JoinGroupResponse, instance: Option<&str>) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: "g".into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            group_instance_id: instance.map(Into::into),
        };
        self.coordinator.heartbeat(self.now, &request).error_code
    }

    fn leave(&mut self, id: &str) {
        let request = LeaveGroupRequest {
            group_id: "g".into(),
            member_id: id.into(),
            members: Vec::new(),
        };
        self.coordinator.leave(self.now, &request, &mut self.out);
    }

    fn commit(
        &mut self,
        group: &str,
        joined: &JoinGroupResponse,
        offset: i64,
        text: usize,
    ) -> ErrorCode {
        let partition = OffsetCommitPartition {
            committed_offset: Offset(offset),
            committed_metadata: Some("m".repeat(text)),
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: group.into(),
            generation_id_or_member_epoch: joined.generation_id,
            member_id: joined.member_id.clone(),
            topics: vec![OffsetCommitTopic {
                name: "t".into(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let response = self.coordinator.commit(self.now, &mut self.log, &request);
        response.topics[0].partitions[0].error_code
    }

    fn advance_time(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        self.coordinator.on_tick(self.now, &mut self.out);
    }

    /// Joins and syncs the first member, which leaves the group stable.
    fn first(&mut self) -> JoinGroupResponse {
        let token = self.join("");
        let joined = self.join_response(token);
        self.sync(&joined);
        joined
    }
}

#[test]
fn group_rebalances_when_a_second_member_joins_and_when_the_first_expires() {
    let mut harness = Harness::new();
    let old = harness.first();
    let second = harness.join("");
    assert_eq!(harness.response::<JoinGroupResponse>(second), None);
    assert_eq!(
        harness.heartbeat(&old, None),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    assert_eq!(harness.commit("g", &old, 5, 0), ErrorCode::NONE);
    let first = harness.join(&old.member_id);
    let first = harness.join_response(first);
    let second = harness.join_response(second);
    assert_eq!((first.members.len(), second.members.len()), (2, 0));
    assert_eq!(
        harness.commit("g", &old, 6, 0),
        ErrorCode::ILLEGAL_GENERATION
    );
    assert_eq!(
        harness.commit("g", &first, 6, 0),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    let waiting = harness.sync(&second);
    assert_eq!(harness.part(waiting), None);
    harness.sync(&first);
    assert_eq!(harness.part(waiting).unwrap(), second.member_id);

    harness.advance_time(999);
    assert_eq!(harness.heartbeat(&second, None), ErrorCode::NONE);
    harness.advance_time(1);
    assert_eq!(
        harness.heartbeat(&second, None),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    assert_eq!(
        harness.commit("g", &first, 7, 0),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    let again = harness.join(&second.member_id);
    assert_eq!(harness.join_response(again).leader, second.member_id);
    assert_eq!(harness.log.offsets.get("g").unwrap().offset, Offset(5));
}

#[test]
fn member_that_only_sends_heartbeats_is_removed_after_the_rebalance_timeout() {
    let mut harness = Harness::new();
    let stuck = harness.first();
    let second = harness.join("");
    for _ in 0..6 {
        assert_eq!(
            harness.heartbeat(&stuck, None),
            ErrorCode::REBALANCE_IN_PROGRESS
        );
        harness.advance_time(500);
    }
    let second = harness.join_response(second);
    assert_eq!(second.members.len(), 1);
    // The new group leader never submits an assignment.
    for _ in 0..6 {
        assert_eq!(harness.heartbeat(&second, None), ErrorCode::NONE);
        harness.advance_time(500);
    }
    assert_eq!(
        harness.heartbeat(&second, None),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
}

#[test]
fn restarted_static_member_keeps_its_assignment_and_fences_the_old_process() {
    for version in [5, 9] {
        let mut harness = Harness::new();
        let old = harness.send_join(version, joining("", Some("a"), &["range"]));
        let old = harness.join_response(old);
        harness.sync(&old);
        let new = harness.send_join(version, joining("", Some("a"), &["range"]));
        let new = harness.join_response(new);
        assert_eq!(new.generation_id, old.generation_id);
        assert_eq!(new.skip_assignment, version == 9);
        assert_eq!(new.leader == new.member_id, version == 9);
        let synced = harness.sync(&new);
        assert_eq!(harness.part(synced).unwrap(), old.member_id);
        assert_eq!(
            harness.heartbeat(&old, Some("a")),
            ErrorCode::FENCED_INSTANCE_ID
        );
    }
}

#[test]
fn join_requests_that_exceed_limits_return_specific_errors() {
    let mut harness = Harness::new();
    harness.first();
    let mut error_of = |request| {
        let token = harness.send_join(9, request);
        harness.join_response(token).error_code
    };
    let good = || joining("", None, &["sticky", "range"]);
    assert_eq!(
        error_of(joining("", None, &["sticky"])),
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL
    );
    assert_eq!(
        error_of(joining("old", None, &["range"])),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    assert_eq!(
        error_of(JoinGroupRequest {
            session_timeout_ms: 0,
            ..good()
        }),
        ErrorCode::INVALID_SESSION_TIMEOUT
    );
    let named = |group_id| JoinGroupRequest { group_id, ..good() };
    assert_eq!(error_of(named(String::new())), ErrorCode::INVALID_GROUP_ID);
    for _ in 1..MEMBERS_MAX {
        assert_eq!(error_of(good()), ErrorCode::MEMBER_ID_REQUIRED);
    }
    assert_eq!(error_of(good()), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert!(
        (0..20_000).any(|n| error_of(named(n.to_string())) == ErrorCode::GROUP_MAX_SIZE_REACHED)
    );
    assert!(harness.coordinator.memory_bytes <= MEMORY_BYTES_MAX);
}

#[test]
fn non_members_cannot_change_the_offset_of_an_active_group() {
    let mut harness = Harness::new();
    let member = harness.first();
    let outsider = JoinGroupResponse::default();
    let delete = |harness: &mut Harness| {
        let request = DeleteGroupsRequest {
            groups_names: vec!["g".into()],
        };
        harness
            .coordinator
            .delete_groups(&mut harness.log, &request)
            .results[0]
            .error_code
    };
    assert_eq!(
        harness.commit("g", &outsider, 1, 0),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    assert_eq!(delete(&mut harness), ErrorCode::NON_EMPTY_GROUP);
    harness.leave(&member.member_id);
    for _ in 0..3 {
        assert_eq!(harness.commit("g", &outsider, 1, 0), ErrorCode::NONE);
    }
    assert_eq!(harness.log.records, 1, "a repeated commit writes nothing");
    assert_eq!(delete(&mut harness), ErrorCode::NONE);
    assert_eq!(delete(&mut harness), ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn full_offset_storage_evicts_only_groups_unused_for_a_week() {
    let mut harness = Harness::new();
    let outsider = JoinGroupResponse::default();
    assert_eq!(
        harness.commit("g", &outsider, 1, 4097),
        ErrorCode::OFFSET_METADATA_TOO_LARGE
    );
    assert_eq!(harness.commit("g", &outsider, 1, 4096), ErrorCode::NONE);
    harness.first();
    for number in 0..253 {
        harness.log.time_ms += 1;
        assert_eq!(
            harness.commit(&number.to_string(), &outsider, 1, 4096),
            ErrorCode::NONE
        );
    }
    assert_eq!(
        harness.commit("new", &outsider, 1, 4096),
        ErrorCode::INVALID_COMMIT_OFFSET_SIZE
    );
    harness.log.time_ms += 8 * 24 * 3_600_000;
    assert_eq!(harness.commit("new", &outsider, 1, 4096), ErrorCode::NONE);
    let kept = ["g", "0", "1"].map(|group| harness.log.offsets.get(group).is_some());
    assert_eq!(kept, [true, false, true]);
}

#[test]
fn random_requests_get_exactly_one_response_and_leak_no_state() {
    for seed in 0..200_u64 {
        let mut state = seed;
        let mut below = |limit: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) as usize % limit
        };
        let mut harness = Harness::new();
        for _ in 0..200 {
            let recent = harness.requests.saturating_sub(below(8));
            let known: JoinGroupResponse = harness.response(recent).unwrap_or_default();
            let instance = [None, None, Some("a"), Some("b")][below(4)];
            let protocols = [&["x"][..], &["y", "x"], &["y"]][below(3)];
            match below(8) {
                0..3 => drop(harness.send_join(
                    [3, 9][below(2)],
                    joining(&known.member_id, instance, protocols),
                )),
                3..5 => drop(harness.sync(&known)),
                5 => drop(harness.heartbeat(&known, instance)),
                6 => harness.leave(&known.member_id),
                _ => harness.advance_time(below(1200) as u64),
            }
        }
        (0..20).for_each(|_| harness.advance_time(1000));
        harness.out.sort_by_key(|(token, _)| *token);
        assert!(
            harness
                .out
                .iter()
                .map(|(token, _)| *token)
                .eq(1..=harness.requests),
            "seed {seed}"
        );
        for (_, response) in &harness.out {
            let version = if matches!(response, ApiResponse::JoinGroup(_)) {
                9
            } else {
                5
            };
            assert_eq!(
                response.encode(version, &mut Writer::new()),
                Ok(()),
                "seed {seed}"
            );
        }
        let left = (
            harness.coordinator.memory_bytes,
            harness.coordinator.next_deadline(),
        );
        assert_eq!(left, (0, None), "seed {seed}");
    }
}
