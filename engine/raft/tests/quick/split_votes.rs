//! Tests of the retry after a split vote.

use crate::replica::*;
use quorate_raft::*;

/// Returns how many ms voter 2 waits after it has split the vote with `rival`, which is
/// `round_trip_ms` away. The third voter is dead.
fn wait_after_split_vote(rival: NodeId, round_trip_ms: u64) -> u64 {
    let mut voter = Replica::start(config(2, &[1, 2, 3]), 1, None, log_state(&[(1, 0)], 3));
    while voter.raft.role() != Role::Prospective {
        voter.answer_all(|_| {
            Some(Response::Fetch(FetchResponse {
                error: ErrorCode::NOT_LEADER_OR_FOLLOWER,
                leader: LeaderInfo::default(),
                ..fetch_response(1, 1, None)
            }))
        });
        voter.elapse(10);
    }
    voter.answer_all(|request| matches!(request, Request::Vote(_)).then(|| granted_vote(1)));
    assert_eq!(voter.raft.role(), Role::Candidate);
    let requests = voter.take_sent();
    voter.elapse(round_trip_ms);
    voter.request(Request::Vote(VoteRequest {
        voter: Some(key(2)),
        ..vote_request(rival, 2, at(3, 1))
    }));
    let Response::Vote(granted) = granted_vote(2) else {
        unreachable!("it is a vote");
    };
    let refusal = Response::Vote(VoteResponse {
        granted: false,
        ..granted
    });
    for (to, id, _) in requests {
        voter.act(|raft, now, out| match to == rival {
            true => raft.on_response(now, to, id, &refusal, &[], out),
            false => raft.on_request_failed(now, to, id, RequestFailure::Refused, out),
        });
    }
    let lost_at = voter.now;
    while voter.raft.role() == Role::Candidate {
        voter.elapse(1);
    }
    voter.now.ms_since(lost_at)
}

#[test]
fn distant_candidates_retry_a_round_trip_apart_after_a_split_vote() {
    let [first, second] = [3, 1].map(|rival| wait_after_split_vote(rival, 200));
    assert!(second >= first + 200, "{first} and {second} ms");
    let [first, second] = [3, 1].map(|rival| wait_after_split_vote(rival, 1));
    assert_eq!(first, second, "near candidates need no order");
}
