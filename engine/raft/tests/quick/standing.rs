//! Tests of when a replica counts as following its leader: never during a refusal, and again after
//! each harmless event that resembles one.

use crate::replica::*;
use quorate_raft::*;

const LEADER: NodeId = 2;
const VOTER: NodeId = 1;
const OBSERVER: NodeId = 4;

fn stamp(id: u64) -> SenderMetadata {
    SenderMetadata {
        history_id: HistoryId {
            restore_origin_id: 0,
            id,
        },
        ..SenderMetadata::default()
    }
}

/// Starts replica `id` under the leader of epoch 2. Its log has history 5 and ends at offset 10,
/// and the records before offset 8 are known to be committed.
fn started(id: NodeId) -> Replica {
    let config = config(id, &[1, 2, 3]);
    let mut stored = stored_state(&config, election(2, Some(LEADER)), log_state(&[(1, 0)], 10));
    stored.history.committed_offset = Offset(8);
    Replica::open(config, stored)
}

fn following(id: NodeId) -> Replica {
    let mut replica = started(id);
    respond(&mut replica, accepted());
    assert_eq!(standing(&replica), Standing::Follows);
    replica
}

fn standing(replica: &Replica) -> Standing {
    replica.raft.standing(replica.now)
}

/// Waits for the replica's next request to the leader, and returns its id.
fn next_request(replica: &mut Replica) -> RequestId {
    for _ in 0..150 {
        let sent = replica.take_sent();
        if let Some((_, id, _)) = sent.iter().rfind(|(to, ..)| *to == LEADER) {
            return *id;
        }
        replica.elapse(10);
    }
    panic!("no request to the leader");
}

fn respond_as(replica: &mut Replica, history: u64, response: FetchResponse, batches: &[BatchMeta]) {
    let request = (LEADER, next_request(replica));
    let (stamp, response) = (Some(stamp(history)), Response::Fetch(response));
    replica.act(|raft, now, out| {
        raft.on_peer_response(now, request, stamp, &response, batches, Vec::new(), out);
    });
}

fn respond(replica: &mut Replica, response: FetchResponse) {
    respond_as(replica, 5, response, &[]);
}

fn accepted() -> FetchResponse {
    fetch_response(LEADER, 2, Some(8))
}

fn failed(error: ErrorCode) -> FetchResponse {
    FetchResponse {
        error,
        ..accepted()
    }
}

fn diverging(offset: i64) -> FetchResponse {
    FetchResponse {
        diverging: Some(at(offset, 1)),
        ..accepted()
    }
}

fn snapshot(offset: i64) -> FetchResponse {
    FetchResponse {
        snapshot: Some(at(offset, 2)),
        ..accepted()
    }
}

#[test]
fn each_refusal_ends_every_claim_until_a_fetch_succeeds() {
    let hidden = FetchResponse {
        leader: LeaderInfo::default(),
        ..failed(ErrorCode::INCONSISTENT_VOTER_SET)
    };
    let refusals = [
        (6, accepted(), None),
        (5, hidden, None),
        (5, diverging(7), None),
        (5, diverging(10), None),
        (5, snapshot(7), None),
        (5, snapshot(8), None),
        (5, accepted(), Some(batch(11, 12, 2))),
        (5, failed(ErrorCode::INVALID_VOTER_KEY), None),
        (5, failed(ErrorCode::DUPLICATE_VOTER), None),
        (5, failed(ErrorCode::OFFSET_OUT_OF_RANGE), None),
        (5, fetch_response(LEADER, 1, Some(8)), None),
        (5, fetch_response(3, 2, Some(8)), None),
    ];
    for id in [VOTER, OBSERVER] {
        for (history, response, batch) in &refusals {
            let mut replica = following(id);
            respond_as(&mut replica, *history, response.clone(), batch.as_slice());
            assert_eq!(standing(&replica), Standing::Refused, "{id}: {response:?}");
            let named = replica.raft.leader_for_clients();
            assert_eq!((named.leader_id, named.endpoint), (None, None));
            if id == OBSERVER {
                respond(&mut replica, accepted());
                assert_eq!(standing(&replica), Standing::Follows, "{response:?}");
                assert_eq!(replica.raft.leader_for_clients().leader_id, Some(LEADER));
            }
        }
    }
}

#[test]
fn refused_response_does_not_count_as_catching_up() {
    let mut replica = following(OBSERVER);
    replica.elapse(300);
    respond(&mut replica, diverging(7));
    assert_eq!(replica.raft.behind_ms(replica.now), Some(300));
}

#[test]
fn refusal_outlasts_an_election_unless_the_replica_wins_it() {
    let mut replica = started(VOTER);
    respond(&mut replica, diverging(7));
    replica.begin(3, 3);
    assert_eq!(standing(&replica), Standing::Refused);
    let leader = replica.elected();
    assert_eq!(standing(&leader), Standing::Follows);
    assert_eq!(leader.raft.leader_for_clients().leader_id, Some(VOTER));
}

#[test]
fn replica_follows_only_after_the_leader_has_confirmed_its_truncated_log() {
    let mut replica = started(VOTER);
    assert_eq!(standing(&replica), Standing::Seeking);
    respond(&mut replica, diverging(8));
    assert_eq!(standing(&replica), Standing::Aligning);
    respond(&mut replica, accepted());
    assert_eq!(standing(&replica), Standing::Follows);
}

#[test]
fn snapshot_that_replaces_an_outdated_log_is_no_refusal() {
    let mut replica = following(VOTER);
    respond(&mut replica, snapshot(20));
    assert_eq!(standing(&replica), Standing::Aligning);
    assert!(replica.raft.loading_snapshot().is_some());
}

#[test]
fn old_snapshot_that_the_replica_has_asked_for_is_no_refusal() {
    let mut replica = following(VOTER);
    replica.raft.look_for_snapshot();
    respond(&mut replica, snapshot(7));
    assert_eq!(standing(&replica), Standing::Follows);
}

#[test]
fn election_or_a_busy_leader_is_no_refusal() {
    for (response, expected) in [
        (failed(ErrorCode::REQUEST_TIMED_OUT), Standing::Follows),
        (failed(ErrorCode::NOT_LEADER_OR_FOLLOWER), Standing::Follows),
        (fetch_response(3, 3, None), Standing::Seeking),
    ] {
        let mut replica = following(VOTER);
        respond(&mut replica, response.clone());
        assert_eq!(standing(&replica), expected, "{response:?}");
        assert!(replica.raft.leader_for_clients().leader_id.is_some());
    }
}

#[test]
fn new_connection_to_the_leader_needs_a_new_confirmation() {
    let mut replica = following(VOTER);
    let id = next_request(&mut replica);
    replica.act(|raft, now, out| {
        raft.on_request_failed(now, LEADER, id, RequestFailure::Disconnected, out);
    });
    assert_eq!(standing(&replica), Standing::Aligning);
    respond(&mut replica, accepted());
    assert_eq!(standing(&replica), Standing::Follows);
}

#[test]
fn observer_of_a_silent_leader_keeps_its_role_but_does_not_follow() {
    let mut replica = following(OBSERVER);
    replica.elapse(2_001);
    assert_eq!(replica.raft.role(), Role::Follower);
    assert_eq!(standing(&replica), Standing::Seeking);
}
