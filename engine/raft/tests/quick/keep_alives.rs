//! Tests of the Fetches with which a follower stays in contact while its disk is slow.

use crate::replica::*;
use quorate_raft::*;

/// Creates a follower of voter 2 that has flushed two records and is still flushing a third.
fn flushing_follower() -> Replica {
    let mut follower = Replica::voter(3, Some(2), 2);
    follower.is_stalled = true;
    follower.answer_fetch(2, fetch_response(2, 3, None), &[batch(2, 3, 3)]);
    follower
}

/// Runs the follower for `ms`, and answers each Fetch with the unflushed batch again, as Kafka
/// does. Returns the Fetches.
fn answer_fetches(follower: &mut Replica, ms: u64) -> Vec<FetchRequest> {
    let mut fetches = Vec::new();
    for _ in 0..ms / 100 {
        follower.elapse(100);
        for (from, id, request) in follower.take_sent() {
            if let Request::Fetch(fetch) = request {
                fetches.push(fetch);
                let response = Response::Fetch(fetch_response(2, 3, None));
                let batches = [batch(2, 3, 3)];
                follower.act(|raft, now, out| {
                    raft.on_response(now, from, id, &response, &batches, out);
                });
            }
        }
    }
    fetches
}

#[test]
fn follower_with_a_slow_flush_keeps_fetching_and_acknowledges_only_flushed_records() {
    let mut follower = flushing_follower();
    let fetches = answer_fetches(&mut follower, 10_000);
    assert_eq!(fetches.len(), 20);
    for fetch in fetches {
        assert_eq!((fetch.fetch_offset, fetch.max_bytes), (Offset(2), 0));
    }
    assert_eq!(follower.raft.role(), Role::Follower);
    assert_eq!(follower.raft.log_end_offset(), Offset(3));
    assert_eq!(follower.conflicts(), 0);
}

#[test]
fn follower_with_a_quick_flush_sends_no_keep_alive() {
    let mut follower = flushing_follower();
    assert_eq!(answer_fetches(&mut follower, 400), []);
}

#[test]
fn follower_stops_its_keep_alives_once_its_disk_counts_as_dead() {
    let mut follower = flushing_follower();
    assert_eq!(answer_fetches(&mut follower, 61_000).len(), 120);
    follower.elapse(1_000);
    assert_eq!(follower.raft.role(), Role::Prospective);
}

/// A disk counts as full long before its last segment is, so it may still complete the flush.
#[test]
fn follower_with_a_full_disk_reports_that_in_its_keep_alives() {
    let mut follower = flushing_follower();
    follower.act(|raft, now, out| raft.on_disk_room(now, false, out));
    let fetches = answer_fetches(&mut follower, 1_500);
    assert_eq!(fetches.len(), 3);
    assert!(fetches.iter().all(|fetch| fetch.trouble.is_full));
}

#[test]
fn leader_stays_for_keep_alives_and_sends_them_no_records() {
    // The second position has diverged from the leader's log.
    for position in [at(3, 1), at(9, 1)] {
        let mut leader = Replica::leader();
        let request = Request::Fetch(FetchRequest {
            max_wait_ms: 0,
            max_bytes: 0,
            ..fetch_request(2, 2, position)
        });
        for _ in 0..20 {
            leader.elapse(500);
            let (token, stamp) = (leader.new_token(), Some(SenderMetadata::default()));
            leader.act(|raft, now, out| {
                raft.on_peer_request(now, token, None, stamp, &request, out);
            });
            let Some(Response::Fetch(response)) = leader.answer(token) else {
                panic!("the keep-alive got no response");
            };
            assert_eq!(response.error, ErrorCode::NONE);
            assert_eq!(response.records_from, None);
        }
        assert_eq!(leader.raft.role(), Role::Leader);
        assert_eq!(leader.raft.high_watermark(), None);
    }
}
