//! Rebalances, sessions and commits, request by request.

use super::offsets::OffsetLog;
use super::*;
use crate::group::MEMBERS_MAX;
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

/// A coordinator whose requests are numbered.
struct Driven {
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

impl Driven {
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

    fn joined(&self, token: usize) -> JoinGroupResponse {
        self.response(token).expect("a response")
    }

    /// The part of each member is its id.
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

    fn pass(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        self.coordinator.on_tick(self.now, &mut self.out);
    }

    /// The only member of a stable group.
    fn first(&mut self) -> JoinGroupResponse {
        let token = self.join("");
        let joined = self.joined(token);
        self.sync(&joined);
        joined
    }
}

#[test]
fn second_member_waits_for_the_first_and_remains_after_its_session() {
    let mut driven = Driven::new();
    let old = driven.first();
    let second = driven.join("");
    assert_eq!(driven.response::<JoinGroupResponse>(second), None);
    assert_eq!(
        driven.heartbeat(&old, None),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    assert_eq!(driven.commit("g", &old, 5, 0), ErrorCode::NONE);
    let first = driven.join(&old.member_id);
    let (first, second) = (driven.joined(first), driven.joined(second));
    assert_eq!((first.members.len(), second.members.len()), (2, 0));
    assert_eq!(
        driven.commit("g", &old, 6, 0),
        ErrorCode::ILLEGAL_GENERATION
    );
    assert_eq!(
        driven.commit("g", &first, 6, 0),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    let waiting = driven.sync(&second);
    assert_eq!(driven.part(waiting), None);
    driven.sync(&first);
    assert_eq!(driven.part(waiting).unwrap(), second.member_id);

    driven.pass(999);
    assert_eq!(driven.heartbeat(&second, None), ErrorCode::NONE);
    driven.pass(1);
    assert_eq!(
        driven.heartbeat(&second, None),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    assert_eq!(
        driven.commit("g", &first, 7, 0),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    let again = driven.join(&second.member_id);
    assert_eq!(driven.joined(again).leader, second.member_id);
    assert_eq!(driven.log.offsets.get("g").unwrap().offset, Offset(5));
}

#[test]
fn member_that_only_sends_heartbeats_is_removed_after_the_rebalance_timeout() {
    let mut driven = Driven::new();
    let stuck = driven.first();
    let second = driven.join("");
    for _ in 0..6 {
        assert_eq!(
            driven.heartbeat(&stuck, None),
            ErrorCode::REBALANCE_IN_PROGRESS
        );
        driven.pass(500);
    }
    let second = driven.joined(second);
    assert_eq!(second.members.len(), 1);
    // This one never hands in an assignment.
    for _ in 0..6 {
        assert_eq!(driven.heartbeat(&second, None), ErrorCode::NONE);
        driven.pass(500);
    }
    assert_eq!(
        driven.heartbeat(&second, None),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
}

#[test]
fn restarted_member_with_a_fixed_id_keeps_its_part_and_fences_the_old_process() {
    for version in [5, 9] {
        let mut driven = Driven::new();
        let old = driven.send_join(version, joining("", Some("a"), &["range"]));
        let old = driven.joined(old);
        driven.sync(&old);
        let new = driven.send_join(version, joining("", Some("a"), &["range"]));
        let new = driven.joined(new);
        assert_eq!(new.generation_id, old.generation_id);
        assert_eq!(new.skip_assignment, version == 9);
        assert_eq!(new.leader == new.member_id, version == 9);
        let synced = driven.sync(&new);
        assert_eq!(driven.part(synced).unwrap(), old.member_id);
        assert_eq!(
            driven.heartbeat(&old, Some("a")),
            ErrorCode::FENCED_INSTANCE_ID
        );
    }
}

#[test]
fn joins_outside_the_limits_get_their_errors() {
    let mut driven = Driven::new();
    driven.first();
    let mut error_of = |request| {
        let token = driven.send_join(9, request);
        driven.joined(token).error_code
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
    assert!(driven.coordinator.memory <= MEMORY_MAX);
}

#[test]
fn only_members_change_the_offset_of_a_group_with_members() {
    let mut driven = Driven::new();
    let (member, outsider) = (driven.first(), JoinGroupResponse::default());
    let delete = |driven: &mut Driven| {
        let request = DeleteGroupsRequest {
            groups_names: vec!["g".into()],
        };
        driven
            .coordinator
            .delete_groups(&mut driven.log, &request)
            .results[0]
            .error_code
    };
    assert_eq!(
        driven.commit("g", &outsider, 1, 0),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    assert_eq!(delete(&mut driven), ErrorCode::NON_EMPTY_GROUP);
    driven.leave(&member.member_id);
    for _ in 0..3 {
        assert_eq!(driven.commit("g", &outsider, 1, 0), ErrorCode::NONE);
    }
    assert_eq!(driven.log.records, 1, "a repeated commit writes nothing");
    assert_eq!(delete(&mut driven), ErrorCode::NONE);
    assert_eq!(delete(&mut driven), ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn full_space_is_taken_only_from_groups_that_were_unused_for_a_week() {
    let mut driven = Driven::new();
    let outsider = JoinGroupResponse::default();
    assert_eq!(
        driven.commit("g", &outsider, 1, 4097),
        ErrorCode::OFFSET_METADATA_TOO_LARGE
    );
    assert_eq!(driven.commit("g", &outsider, 1, 4096), ErrorCode::NONE);
    driven.first();
    for number in 0..253 {
        driven.log.time_ms += 1;
        assert_eq!(
            driven.commit(&number.to_string(), &outsider, 1, 4096),
            ErrorCode::NONE
        );
    }
    assert_eq!(
        driven.commit("new", &outsider, 1, 4096),
        ErrorCode::INVALID_COMMIT_OFFSET_SIZE
    );
    driven.log.time_ms += 8 * 24 * 3_600_000;
    assert_eq!(driven.commit("new", &outsider, 1, 4096), ErrorCode::NONE);
    let kept = ["g", "0", "1"].map(|group| driven.log.offsets.get(group).is_some());
    assert_eq!(kept, [true, false, true]);
}

#[test]
fn random_requests_are_each_answered_once_and_leave_nothing_behind() {
    for seed in 0..200_u64 {
        let mut state = seed;
        let mut below = |limit: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) as usize % limit
        };
        let mut driven = Driven::new();
        for _ in 0..200 {
            let recent = driven.requests.saturating_sub(below(8));
            let known: JoinGroupResponse = driven.response(recent).unwrap_or_default();
            let instance = [None, None, Some("a"), Some("b")][below(4)];
            let protocols = [&["x"][..], &["y", "x"], &["y"]][below(3)];
            match below(8) {
                0..3 => drop(driven.send_join(
                    [3, 9][below(2)],
                    joining(&known.member_id, instance, protocols),
                )),
                3..5 => drop(driven.sync(&known)),
                5 => drop(driven.heartbeat(&known, instance)),
                6 => driven.leave(&known.member_id),
                _ => driven.pass(below(1200) as u64),
            }
        }
        (0..20).for_each(|_| driven.pass(1000));
        driven.out.sort_by_key(|(token, _)| *token);
        assert!(
            driven
                .out
                .iter()
                .map(|(token, _)| *token)
                .eq(1..=driven.requests),
            "seed {seed}"
        );
        for (_, response) in &driven.out {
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
            driven.coordinator.memory,
            driven.coordinator.next_deadline(),
        );
        assert_eq!(left, (0, None), "seed {seed}");
    }
}
