//! Tests of large Fetch responses on slow links, with the default timeouts.
//!
//! A transfer that sustains `RESPONSE_RATE_MIN` restarts the timers of both follower and leader,
//! but never extends the leader's lease. A slower one continues too, unless another voter could
//! lead.

use crate::replica::*;
use quorate_raft::*;

/// The number of bytes transferred in 100 ms at a rate just above `RESPONSE_RATE_MIN`.
const ENOUGH: usize = RESPONSE_RATE_MIN as usize / 10 + 200;

/// Creates a follower of voter 2 that has fetched once and is waiting for the next response.
fn follower() -> Replica {
    let mut follower = Replica::voter(3, Some(2), 2);
    follower.answer_fetch(2, fetch_response(2, 3, None), &[]);
    follower
}

/// Advances the clock by `ms`, reporting the arrival of `bytes` bytes from voter 2 every 100 ms.
fn arrive(follower: &mut Replica, ms: u64, bytes: usize) {
    for _ in 0..ms / 100 {
        follower.elapse(100);
        let now = follower.now;
        follower.raft.on_response_arriving(now, 2, bytes);
    }
}

#[test]
fn follower_extends_its_fetch_timeout_only_while_bytes_arrive() {
    let mut follower = follower();
    arrive(&mut follower, 30_000, ENOUGH);
    assert_eq!(follower.raft.role(), Role::Follower);
    let batches = [batch(2, 3, 3)];
    follower.answer_fetch(2, fetch_response(2, 3, None), &batches);
    assert_eq!(
        follower.raft.log_end_offset(),
        Offset(3),
        "the request still counts"
    );
    follower.elapse(2_000);
    assert_eq!(follower.raft.role(), Role::Prospective);
}

#[test]
fn follower_finishes_a_response_below_the_minimum_rate_but_grants_pre_votes() {
    let mut follower = follower();
    arrive(&mut follower, 30_000, ENOUGH / 100);
    assert_eq!(follower.raft.role(), Role::Follower);
    assert!(follower.vote(pre_vote_request(3, 3, at(2, 1))).granted);
    follower.answer_fetch(2, fetch_response(2, 3, None), &[batch(2, 3, 3)]);
    assert_eq!(follower.raft.log_end_offset(), Offset(3));
}

#[test]
fn follower_campaigns_when_a_slow_response_stops_arriving() {
    let mut follower = follower();
    arrive(&mut follower, 5_000, ENOUGH / 100);
    follower.elapse(2_000);
    assert_eq!(follower.raft.role(), Role::Prospective);
}

/// Returns the size that the follower's outstanding Fetch or FetchSnapshot asks for.
fn requested_bytes(follower: &Replica) -> i32 {
    let size = follower.done.iter().rev().find_map(|output| match output {
        Output::Send { request, .. } => match request {
            Request::Fetch(fetch) => Some(fetch.max_bytes),
            Request::FetchSnapshot(fetch) => Some(fetch.max_bytes),
            _ => None,
        },
        _ => None,
    });
    size.expect("a request for records")
}

#[test]
fn lagging_follower_on_a_thin_link_asks_for_half_a_second_of_records() {
    let mut follower = follower();
    arrive(&mut follower, 10_100, 10_000);
    follower.answer_fetch(2, fetch_response(2, 3, Some(900)), &[batch(2, 3, 3)]);
    assert_eq!(requested_bytes(&follower), 50_500);
}

#[test]
fn follower_asks_for_less_after_a_response_was_lost_halfway() {
    let mut follower = follower();
    arrive(&mut follower, 1_000, 10_000);
    let (from, id, _) = follower.take_sent().pop().expect("a Fetch");
    let failure = RequestFailure::Disconnected;
    follower.act(|raft, now, out| raft.on_request_failed(now, from, id, failure, out));
    assert_eq!(requested_bytes(&follower), 50_000);
}

#[test]
fn snapshot_download_continues_after_a_failed_pre_vote() {
    let (mut follower, id) = (follower(), at(50, 3));
    let offer = FetchResponse {
        snapshot: Some(id),
        ..fetch_response(2, 3, Some(60))
    };
    follower.answer_fetch(2, offer.clone(), &[]);
    follower.answer_all(|_| {
        Some(Response::FetchSnapshot(FetchSnapshotResponse {
            error: ErrorCode::NONE,
            leader: offer.leader.clone(),
            id,
            size: 9_000,
            position: 0,
            bytes: 4_000,
        }))
    });
    follower.act(|raft, now, out| raft.on_snapshot_stored(now, id, 4_000, out));
    follower.elapse(2_000);
    assert_eq!(follower.raft.role(), Role::Prospective);
    assert_eq!(follower.raft.loading_snapshot(), Some((id, 4_000)));
    follower.take_sent();
    follower.begin(2, 3);
    let (_, _, request) = follower.take_sent().pop().expect("a request");
    assert!(matches!(request, Request::FetchSnapshot(chunk) if chunk.position == 4_000));
}

#[test]
fn pipelined_fetches_do_not_time_out_while_a_large_response_is_arriving() {
    let mut config = config(1, &[1, 2, 3]);
    config.fetch_pipeline_depth = 4;
    let mut follower = Replica::start(config, 3, Some(2), log_state(&[(1, 0)], 2));
    let goes_on = FetchResponse {
        next_offset: Some(Offset(2)),
        ..fetch_response(2, 3, None)
    };
    follower.answer_fetch(2, goes_on, &[]);
    assert!(
        follower
            .raft
            .following()
            .is_some_and(|one| one.is_pipelining)
    );
    arrive(&mut follower, 10_000, ENOUGH);
    assert!(
        follower
            .raft
            .following()
            .is_some_and(|one| one.is_pipelining)
    );
}

/// An error response does not restart the fetch timer. This matches Kafka, which counts only
/// successful Fetches.
#[test]
fn fetch_error_response_does_not_restart_the_fetch_timer() {
    let mut follower = follower();
    for _ in 0..4 {
        follower.elapse(500);
        let mut done = follower.done.iter();
        let has_fetched = done.any(|output| {
            matches!(output, Output::Send { to, request: Request::Fetch(_), .. } if to.id == 2)
        });
        if has_fetched {
            let error = ErrorCode::KAFKA_STORAGE_ERROR;
            let refused = FetchResponse {
                error,
                ..fetch_response(2, 3, None)
            };
            follower.answer_fetch(2, refused, &[]);
        }
    }
    assert_eq!(follower.raft.role(), Role::Prospective);
}

/// Checks that a replica which the leader refuses as a voter starts no election.
///
/// While the leader rejects a replica's voter key, an election would be pointless, because the
/// other voters would reject the replica too.
#[test]
fn replica_refused_as_a_voter_waits_instead_of_campaigning() {
    let mut follower = Replica::voter(3, Some(2), 2);
    for _ in 0..20 {
        let refused = FetchResponse {
            error: ErrorCode::INVALID_VOTER_KEY,
            ..fetch_response(2, 3, None)
        };
        follower.answer_fetch(2, refused, &[]);
        follower.elapse(1_500);
    }
    assert_eq!(follower.raft.role(), Role::Follower);
}

/// Checks that BeginQuorumEpoch restarts the fetch timer only until a Fetch fails.
///
/// BeginQuorumEpoch proves that the leader is alive, but not that it can serve Fetch requests.
#[test]
fn begin_quorum_epoch_restarts_the_timer_only_until_a_fetch_fails() {
    let begin_after_failures = |failures: usize| {
        let mut follower = follower();
        for _ in 0..failures {
            let (from, id, _) = follower.take_sent().pop().expect("a Fetch");
            let failure = RequestFailure::UnsupportedVersion;
            follower.act(|raft, now, out| raft.on_request_failed(now, from, id, failure, out));
        }
        follower.elapse(1_500);
        follower.begin(2, 3);
        follower.elapse(500);
        follower.raft.role()
    };
    assert_eq!(begin_after_failures(0), Role::Follower);
    assert_eq!(begin_after_failures(1), Role::Prospective);
}

#[test]
fn leader_with_responses_in_transit_stays_leader_but_has_no_lease() {
    let mut leader = Replica::leader();
    for _ in 0..2 {
        leader.fetch(fetch_request(2, 2, at(4, 2)));
    }
    assert!(leader.raft.leads_for_sure(leader.now));
    for _ in 0..100 {
        leader.elapse(100);
        let now = leader.now;
        leader.raft.on_response_leaving(now, 0, ENOUGH);
    }
    assert_eq!(leader.raft.role(), Role::Leader);
    assert!(!leader.raft.leads_for_sure(leader.now));
    leader.elapse(3_000);
    assert_eq!(
        leader.raft.role(),
        Role::Resigned,
        "nothing arrives any more"
    );
}

/// Lets each of `voters` fetch once, and then receive its response at half the minimum rate for up
/// to 30 s. Returns whether the leader has stayed.
fn stays_on_thin_links(leader: &mut Replica, voters: &[NodeId]) -> bool {
    let epoch = leader.raft.epoch().0;
    let connection = |id: NodeId| u64::from(id.unsigned_abs());
    for id in voters {
        leader.fetch(FetchRequest {
            connection: connection(*id),
            ..fetch_request(*id, epoch, at(3, 1))
        });
    }
    (0..300).all(|_| {
        leader.elapse(100);
        for id in voters {
            let now = leader.now;
            leader
                .raft
                .on_response_leaving(now, connection(*id), ENOUGH / 2);
        }
        leader.raft.role() == Role::Leader
    })
}

#[test]
fn leader_on_thin_links_resigns_once_and_stays_if_it_is_elected_again() {
    let mut leader = Replica::leader();
    assert!(!stays_on_thin_links(&mut leader, &[2, 3]));
    assert_eq!(leader.raft.role(), Role::Resigned);
    leader.elapse(2_000);
    leader.take_sent();
    let mut leader = leader.elected();
    assert!(stays_on_thin_links(&mut leader, &[2, 3]));
}

#[test]
fn leader_on_a_thin_link_stays_if_the_others_have_no_majority() {
    let mut leader = Replica::leader();
    assert!(stays_on_thin_links(&mut leader, &[2]));
    leader.elapse(3_000);
    assert_eq!(leader.raft.role(), Role::Resigned, "nothing arrives");
}

#[test]
fn voter_that_receives_slowly_is_described_as_fetching() {
    let mut leader = Replica::leader();
    assert!(stays_on_thin_links(&mut leader, &[2]));
    let now = leader.now;
    assert!(leader.raft.is_delivering_to(now, 2));
    assert!(!leader.raft.is_delivering_to(now, 3));
    let voters = leader.raft.describe(now).unwrap().voters;
    assert_eq!(voters[1].last_fetch, Some(now));
}

#[test]
fn successor_of_a_leader_on_thin_links_stays_but_that_of_a_slow_disk_does_not() {
    for was_receiving in [true, false] {
        let mut voter = Replica::voter(1, Some(2), 3);
        if was_receiving {
            voter.raft.on_response_arriving(voter.now, 2, ENOUGH / 2);
        }
        voter.take_sent();
        voter.request(Request::EndQuorumEpoch(EndQuorumEpochRequest {
            leader_id: 2,
            epoch: Epoch(1),
            preferred_candidates: vec![key(3), key(1)],
            endpoint: Some(endpoint(2)),
            has_slow_disk: true,
        }));
        let mut leader = voter.elected();
        assert_eq!(stays_on_thin_links(&mut leader, &[2, 3]), was_receiving);
    }
}
