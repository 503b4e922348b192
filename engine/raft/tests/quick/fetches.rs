//! Replication tests that send synthetic Fetch requests and responses to a single replica.
//!
//! They cover acknowledgements, the high watermark, parked Fetches (which wait at the leader for
//! new records), and responses that must never truncate the log.

use crate::replica::*;
use quorate_raft::*;

// Fetch requests at the leader.

/// Conformance 148. Checks that a Fetch is validated in the same order as in Kafka, so that it gets
/// the same error code.
#[test]
fn fetch_is_validated_in_kafkas_order() {
    let mut leader = Replica::leader();
    let good = fetch_request(2, 2, at(3, 1));
    let bad = |change: fn(&mut FetchRequest)| {
        let mut request = good.clone();
        // The epoch is stale too, to show that field ranges are validated first.
        request.current_leader_epoch = Epoch(1);
        change(&mut request);
        request
    };
    for request in [
        bad(|request| request.fetch_offset = Offset(-5)),
        bad(|request| request.last_fetched_epoch = Epoch(-1)),
        bad(|request| request.last_fetched_epoch = Epoch(2)),
        bad(|request| request.max_wait_ms = -1),
    ] {
        assert_eq!(leader.fetch_error(request), ErrorCode::INVALID_REQUEST);
    }
    let fenced = fetch_request(2, 1, at(3, 1));
    assert_eq!(leader.fetch_error(fenced), ErrorCode::FENCED_LEADER_EPOCH);
    let unknown = fetch_request(2, 3, at(3, 1));
    assert_eq!(leader.fetch_error(unknown), ErrorCode::UNKNOWN_LEADER_EPOCH);
    assert_eq!(leader.raft.epoch(), Epoch(2), "a Fetch raises no epoch");
    let mut follower = Replica::voter(2, Some(2), 3);
    assert_eq!(
        follower.fetch_error(good),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
}

/// Conformance 131. Checks that a Fetch counts towards a commit only if it comes from another voter
/// whose log matches the leader's.
#[test]
fn only_a_voter_fetch_with_a_matching_log_counts_towards_commit() {
    let mut leader = Replica::leader();
    for position in [at(4, 1), at(5, 2), at(i64::MAX, 2), at(4, 0)] {
        let response = leader
            .fetch(fetch_request(2, 2, position))
            .expect("at once");
        assert!(
            response.error.is_none() && response.diverging.is_some(),
            "{position:?}"
        );
        assert!(response.records_from.is_none());
    }
    assert_eq!(leader.raft.high_watermark(), None);
    let beyond = leader
        .fetch(fetch_request(2, 2, at(9, 2)))
        .expect("at once");
    assert_eq!(beyond.diverging, Some(at(4, 2)), "back to the end");
    // A Fetch from an observer, without an id, or with the leader's own id acknowledges nothing.
    for id in [7, -1, 1] {
        let mut request = fetch_request(2, 2, at(4, 2));
        request.replica = key(id);
        assert_eq!(leader.fetch(request), None, "parked");
    }
    assert_eq!(leader.raft.high_watermark(), None);
    leader.fetch(fetch_request(2, 2, at(4, 2)));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
}

/// Conformance 127. Checks that the leader accepts a lower fetch offset from a voter without
/// lowering the high watermark.
#[test]
fn lower_fetch_offset_is_accepted_without_lowering_the_high_watermark() {
    let mut leader = Replica::leader();
    leader.fetch(fetch_request(2, 2, at(4, 2)));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
    leader.fetch(fetch_request(2, 2, at(1, 1)));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
    let description = leader.raft.describe(leader.now).expect("the leader");
    assert_eq!(description.voters[1].log_end_offset, Some(Offset(1)));
}

#[test]
fn leader_replicates_records_before_its_flush_and_commits_them_after_it() {
    let mut leader = Replica::leader();
    let parked = leader.request(Request::Fetch(fetch_request(2, 2, at(4, 2))));
    assert!(
        leader.answer(parked).is_some(),
        "the high watermark is news"
    );
    let mut request = fetch_request(2, 2, at(4, 2));
    request.high_watermark = Some(Offset(4));
    let parked = leader.request(Request::Fetch(request.clone()));
    assert!(leader.answer(parked).is_none());
    let now = leader.now;
    let appended = leader.raft.append(now, 10).expect("the leader");
    assert_eq!(
        (appended.base_offset, appended.epoch),
        (Offset(4), Epoch(2))
    );
    leader.act(|_, _, _| ());
    let Some(Response::Fetch(response)) = leader.answer(parked) else {
        panic!("still parked");
    };
    assert_eq!(response.records_from, Some(Offset(4)));
    request.fetch_offset = Offset(14);
    leader.fetch(request.clone());
    assert_eq!(
        leader.raft.high_watermark(),
        Some(Offset(4)),
        "one disk of three"
    );
    request.replica = key(3);
    leader.fetch(request);
    assert_eq!(
        leader.raft.high_watermark(),
        Some(Offset(14)),
        "two, not the leader's"
    );
    assert_eq!(leader.raft.flushed_offset(), Offset(4));
}

#[test]
fn caught_up_follower_gets_no_new_records_while_the_leader_withholds_them() {
    let mut leader = Replica::leader();
    leader.raft.set_withholding_records(true);
    let now = leader.now;
    leader.raft.append(now, 10).expect("the leader");
    let mut current = fetch_request(2, 2, at(4, 2));
    current.high_watermark = Some(Offset(4));
    let parked = leader.request(Request::Fetch(current));
    leader.act(|_, _, _| ());
    assert!(leader.answer(parked).is_none());
    let lagging = leader.fetch(fetch_request(7, 2, at(0, 0)));
    assert_eq!(lagging.expect("no hold").records_from, Some(Offset(0)));
    leader.raft.set_withholding_records(false);
    leader.act(|_, _, _| ());
    let Some(Response::Fetch(response)) = leader.answer(parked) else {
        panic!("still parked");
    };
    assert_eq!(response.records_from, Some(Offset(4)));
}

#[test]
fn parked_fetch_gets_an_empty_response_at_its_timeout() {
    let mut leader = Replica::leader();
    let parked = leader.request(Request::Fetch(fetch_request(7, 2, at(4, 2))));
    leader.elapse(499);
    assert!(leader.answer(parked).is_none());
    leader.elapse(1);
    let Some(Response::Fetch(response)) = leader.answer(parked) else {
        panic!("still parked");
    };
    assert!(response.error.is_none() && response.records_from.is_none());
    let mut at_once = fetch_request(7, 2, at(4, 2));
    at_once.max_wait_ms = 0;
    assert!(leader.fetch(at_once).is_some());
}

/// Conformance 153. Checks that a new Fetch is answered immediately if it reports an outdated high
/// watermark, but not if it omits that field.
#[test]
fn fetch_is_answered_at_once_only_if_it_reports_an_outdated_high_watermark() {
    let mut leader = Replica::leader();
    let mut silent = fetch_request(7, 2, at(4, 2));
    silent.high_watermark = None;
    let parked = leader.request(Request::Fetch(silent.clone()));
    leader.fetch(fetch_request(2, 2, at(4, 2)));
    assert!(
        leader.answer(parked).is_some(),
        "but a move completes every parked Fetch"
    );
    assert_eq!(
        leader.fetch(silent),
        None,
        "no news for somebody who says nothing"
    );
    assert!(
        leader.fetch(fetch_request(7, 2, at(4, 2))).is_some(),
        "-1 is behind"
    );
}

#[test]
fn high_watermark_update_may_wait_to_piggyback_on_records() {
    let mut leader = Replica::lingering_leader(5);
    let parked = leader.request(Request::Fetch(fetch_request(3, 2, at(4, 2))));
    let second = leader.request(Request::Fetch(fetch_request(2, 2, at(4, 2))));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
    leader.elapse(4);
    assert!(leader.answer(parked).is_none() && leader.answer(second).is_none());
    leader.elapse(1);
    for token in [parked, second] {
        let Some(Response::Fetch(response)) = leader.answer(token) else {
            panic!("still parked");
        };
        assert_eq!(response.high_watermark, Some(Offset(4)));
    }
    let again = leader.request(Request::Fetch(fetch_request(2, 2, at(4, 2))));
    let now = leader.now;
    leader.raft.append(now, 1).expect("the leader");
    leader.act(|_, _, _| ());
    let Some(Response::Fetch(response)) = leader.answer(again) else {
        panic!("records do not linger");
    };
    assert_eq!(response.high_watermark, Some(Offset(4)));
    assert_eq!(response.records_from, Some(Offset(4)));
}

#[test]
fn replica_with_readers_gets_a_new_high_watermark_after_one_millisecond() {
    let mut leader = Replica::lingering_leader(5);
    let stamp = Some(SenderMetadata {
        has_readers: true,
        ..SenderMetadata::default()
    });
    let (with_readers, request) = (leader.new_token(), fetch_request(3, 2, at(4, 2)));
    let request = Request::Fetch(request);
    leader
        .act(|raft, now, out| raft.on_peer_request(now, with_readers, None, stamp, &request, out));
    let other = leader.request(Request::Fetch(fetch_request(2, 2, at(4, 2))));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
    assert!(leader.answer(with_readers).is_none());
    leader.elapse(1);
    assert!(leader.answer(with_readers).is_some() && leader.answer(other).is_none());
}

#[test]
fn leadership_loss_answers_parked_fetches_except_those_of_closed_connections() {
    let mut leader = Replica::leader();
    let parked = leader.request(Request::Fetch(fetch_request(2, 2, at(3, 1))));
    assert!(leader.answer(parked).is_some(), "records are there");
    let parked = leader.request(Request::Fetch(fetch_request(7, 2, at(4, 2))));
    let forgotten = leader.request(Request::Fetch(fetch_request(8, 2, at(4, 2))));
    leader.raft.forget_request(forgotten);
    assert!(leader.begin(2, 3).error.is_none());
    let Some(Response::Fetch(response)) = leader.answer(parked) else {
        panic!("still parked");
    };
    assert_eq!(response.error, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(response.leader.leader_id, Some(2));
    assert!(leader.answer(forgotten).is_none());
}

/// A Fetch arrives before the leader's election state is durable. The leader must not send even an
/// empty response until it has appended its first record.
#[test]
fn fetch_response_waits_until_the_leader_has_persisted_its_election_state() {
    let mut leader = Replica::voter(1, None, 3);
    leader.elapse(5_000);
    leader.answer_all(|_| Some(granted_vote(1)));
    let (from, id, _) = leader.take_sent().pop().expect("a Vote");
    let now = leader.now;
    let mut out = Outputs::new();
    leader
        .raft
        .on_response(now, from, id, &granted_vote(2), &[], &mut out);
    assert_eq!(leader.raft.role(), Role::Leader);
    assert!(leader.raft.append(now, 1).is_err());
    let request = Request::Fetch(fetch_request(2, 2, at(1, 1)));
    leader
        .raft
        .on_request(now, RequestToken(50), &request, &mut out);
    leader.raft.finish_turn(now, &mut out);
    leader.settle(out);
    let Some(Response::Fetch(response)) = leader.answer(RequestToken(50)) else {
        panic!("still parked");
    };
    assert_eq!(response.records_from, Some(Offset(1)));
    let first = leader
        .done
        .iter()
        .position(|o| matches!(o, Output::AppendLeaderChange { .. }));
    let answer = leader
        .done
        .iter()
        .position(|o| matches!(o, Output::RespondFetch { .. }));
    assert!(first.is_some() && first < answer);
}

/// Conformance 111. Checks that the leader of five voters resigns if only one other voter keeps
/// fetching.
#[test]
fn leader_of_five_resigns_when_only_one_voter_fetches() {
    let voters = config(1, &[1, 2, 3, 4, 5]);
    let mut leader = Replica::start(voters, 1, None, log_state(&[(1, 0)], 3));
    leader.elapse(5_000);
    leader.answer_all(|_| Some(granted_vote(1)));
    leader.answer_all(|_| Some(granted_vote(2)));
    assert_eq!(leader.raft.role(), Role::Leader);
    let fetch = |leader: &mut Replica, id| drop(leader.fetch(fetch_request(id, 2, at(3, 1))));
    for _ in 0..10 {
        leader.elapse(1_499);
        fetch(&mut leader, 2);
        leader.elapse(1_499);
        fetch(&mut leader, 3);
        assert_eq!(
            leader.raft.role(),
            Role::Leader,
            "two others and itself are a majority"
        );
    }
    for _ in 0..2 {
        leader.elapse(1_499);
        // Observers do not count, so the leader and one follower are not a majority.
        fetch(&mut leader, 2);
        fetch(&mut leader, 7);
        fetch(&mut leader, 8);
    }
    assert_eq!(leader.raft.role(), Role::Leader);
    leader.elapse(2);
    assert_eq!(leader.raft.role(), Role::Resigned);
}

/// Conformance 135. Checks that the leader's quorum description lists the voters and the observers
/// that fetched recently.
#[test]
fn describe_shows_voters_and_recent_observers() {
    let mut leader = Replica::leader();
    leader.fetch(fetch_request(2, 2, at(3, 1)));
    leader.fetch(fetch_request(7, 2, at(0, 0)));
    leader.elapse(10);
    let description = leader.raft.describe(leader.now).expect("the leader");
    assert_eq!(
        (description.leader_id, description.leader_epoch),
        (1, Epoch(2))
    );
    assert_eq!(description.high_watermark, None);
    let ends = description.voters.iter().map(|voter| voter.log_end_offset);
    assert_eq!(
        ends.collect::<Vec<_>>(),
        [Some(Offset(4)), Some(Offset(3)), None]
    );
    assert_eq!(description.voters[0].last_caught_up, Some(leader.now));
    assert_eq!(description.voters[1].replica, key(2));
    assert_eq!(description.observers.len(), 1);
    assert_eq!(description.observers[0].replica, key(7));
    assert!(
        Replica::voter(1, Some(2), 3)
            .raft
            .describe(Instant::default())
            .is_none()
    );
}

/// As in KIP-595, the leader reports its log end offset, including uncommitted records, and when
/// the observer was last caught up.
#[test]
fn observer_is_told_how_far_behind_it_is() {
    let mut leader = Replica::leader();
    let mut lag_at = |offset, epoch, after_ms| {
        leader.elapse(after_ms);
        let mut request = fetch_request(7, 2, at(offset, epoch));
        request.wants_lag = true;
        request.max_wait_ms = 0;
        leader.fetch(request).expect("an answer").lag
    };
    let lag = |caught_up_ms_ago| Lag {
        leader_end: Offset(4),
        caught_up_ms_ago,
    };
    assert_eq!(lag_at(1, 1, 0), Some(lag(None)));
    assert_eq!(lag_at(4, 2, 10), Some(lag(Some(0))));
    assert_eq!(lag_at(3, 1, 25), Some(lag(Some(25))));
    let unasked = leader.fetch(fetch_request(7, 2, at(1, 1)));
    assert_eq!(unasked.expect("an answer").lag, None);

    let mut observer = Replica::start(config(4, &[1, 2, 3]), 2, Some(2), log_state(&[(1, 0)], 3));
    observer.elapse(5);
    let answer = FetchResponse {
        lag: Some(lag(Some(25))),
        ..fetch_response(2, 2, None)
    };
    observer.answer_fetch(2, answer, &[]);
    let following = observer.raft.following().expect("a leader");
    assert_eq!(following.lag, Some((observer.now, lag(Some(25)))));
}

// Fetch responses at the follower.

/// Creates a follower of voter 2 in epoch 2 with high watermark 5. Its log holds offsets 0..5 from
/// epoch 1 and 5..8 from epoch 2.
fn follower_with_commits() -> Replica {
    let mut replica = Replica::voter(2, Some(2), 5);
    replica.answer_fetch(2, fetch_response(2, 2, Some(5)), &[batch(5, 8, 2)]);
    assert_eq!(replica.raft.high_watermark(), Some(Offset(5)));
    assert_eq!(replica.raft.flushed_offset(), Offset(8));
    replica
}

/// Conformance 143, 285. Checks that a follower reports a conflict instead of truncating committed
/// records.
#[test]
fn follower_does_not_truncate_on_divergence_below_the_high_watermark() {
    let mut replica = follower_with_commits();
    for (round, diverging) in [at(4, 1), at(0, 0), at(i64::MIN, 1), at(4, -7)]
        .into_iter()
        .enumerate()
    {
        let response = FetchResponse {
            diverging: Some(diverging),
            ..fetch_response(2, 2, Some(5))
        };
        replica.answer_fetch(2, response, &[]);
        assert_eq!(replica.conflicts(), round + 1, "{diverging:?}");
        assert_eq!(replica.raft.log_end_offset(), Offset(8));
        replica.elapse(1_300);
    }
    assert_eq!(replica.truncations(), 0);
    assert_eq!(
        replica.raft.role(),
        Role::Follower,
        "the leader is alive, whatever it says"
    );
}

#[test]
fn follower_does_not_truncate_on_divergence_below_the_log_start() {
    let log = LogState {
        start_offset: Offset(4),
        end_offset: Offset(9),
        epochs: log_state(&[(1, 4)], 9).epochs,
    };
    for diverging in [at(3, 1), at(0, 0), at(i64::MIN, 1)] {
        let mut replica = Replica::start(config(1, &[1, 2, 3]), 2, Some(2), log.clone());
        let response = FetchResponse {
            diverging: Some(diverging),
            ..fetch_response(2, 2, None)
        };
        replica.answer_fetch(2, response, &[]);
        assert_eq!((replica.truncations(), replica.conflicts()), (0, 1));
        assert_eq!(replica.raft.log_end_offset(), Offset(9));
    }
}

#[test]
fn divergence_above_the_high_watermark_truncates() {
    let mut replica = follower_with_commits();
    let response = FetchResponse {
        diverging: Some(at(5, 1)),
        ..fetch_response(2, 2, Some(5))
    };
    replica.answer_fetch(2, response, &[]);
    assert_eq!(replica.raft.log_end_offset(), Offset(5));
    assert_eq!(replica.raft.generation(), Generation(1));
    assert_eq!(replica.conflicts(), 0);
    let (_, _, Request::Fetch(next)) = replica.take_sent().pop().expect("a Fetch") else {
        panic!("not a Fetch");
    };
    assert_eq!(
        (next.fetch_offset, next.last_fetched_epoch),
        (Offset(5), Epoch(1))
    );
}

#[test]
fn divergence_with_nothing_to_truncate_does_not_loop() {
    let mut replica = follower_with_commits();
    let response = FetchResponse {
        diverging: Some(at(8, 2)),
        ..fetch_response(2, 2, Some(5))
    };
    replica.answer_fetch(2, response, &[]);
    assert_eq!((replica.conflicts(), replica.truncations()), (1, 0));
    let is_to_leader = |sent: &(NodeId, RequestId, Request)| sent.0 == 2;
    assert!(!replica.take_sent().iter().any(is_to_leader), "not at once");
}

/// Conformance 141, 142. Checks that a follower's high watermark never decreases, becomes unknown
/// or exceeds its log end.
#[test]
fn high_watermark_is_monotonic_and_never_passes_the_log_end() {
    let mut replica = follower_with_commits();
    replica.answer_fetch(2, fetch_response(2, 2, Some(4)), &[]);
    replica.answer_fetch(2, fetch_response(2, 2, None), &[]);
    replica.answer_fetch(2, fetch_response(2, 2, Some(-3)), &[]);
    assert_eq!(replica.conflicts(), 3);
    assert_eq!(replica.raft.high_watermark(), Some(Offset(5)));
    replica.answer_fetch(2, fetch_response(2, 2, Some(i64::MAX)), &[]);
    assert_eq!(replica.raft.high_watermark(), Some(Offset(8)));
}

/// Conformance 155. Checks that a follower does not append fetched batches with non-contiguous
/// offsets or invalid epochs.
#[test]
fn invalid_records_are_not_appended_and_are_fetched_again() {
    let mut replica = follower_with_commits();
    let gap = [batch(9, 10, 2)];
    let older = [batch(8, 9, 2), batch(9, 10, 1)];
    let newer = [batch(8, 9, 3)];
    for (round, batches) in [&gap[..], &older, &newer].into_iter().enumerate() {
        replica.answer_fetch(2, fetch_response(2, 2, Some(5)), batches);
        assert_eq!(replica.raft.log_end_offset(), Offset(8));
        assert_eq!(replica.conflicts(), round + 1);
        replica.elapse(1_300);
    }
    assert_eq!(replica.raft.role(), Role::Follower);
}

/// Redpanda 30815: a follower kept starting elections while its leader responded with errors. Here
/// the follower's pre-votes are rejected, and it resumes fetching without raising the epoch.
#[test]
fn follower_with_fetch_errors_resumes_following_after_a_rejected_pre_vote() {
    let mut replica = Replica::voter(2, Some(2), 3);
    let error = FetchResponse {
        error: ErrorCode::UNKNOWN_SERVER_ERROR,
        ..fetch_response(2, 2, None)
    };
    replica.elapse(1_500);
    replica.answer_fetch(2, error, &[]);
    replica.elapse(500);
    assert_eq!(replica.raft.role(), Role::Prospective);
    replica.answer_all(|_| {
        Some(Response::Vote(VoteResponse {
            error: ErrorCode::NONE,
            leader: fetch_response(2, 2, None).leader,
            granted: false,
        }))
    });
    assert_eq!(replica.raft.role(), Role::Follower);
    assert_eq!(replica.raft.epoch(), Epoch(2));
}

#[test]
fn voter_whose_connection_is_gone_is_not_named_as_successor() {
    let mut leader = Replica::leader();
    let [_, parked] = [3, 2].map(|id| {
        leader.fetch(fetch_request(id, 2, at(4, 2)));
        let mut waits = fetch_request(id, 2, at(4, 2));
        waits.high_watermark = Some(Offset(4));
        leader.request(Request::Fetch(waits))
    });
    leader.raft.forget_request(parked);
    leader.act(|raft, now, out| raft.shutdown(now, out));
    let sent = leader.take_sent();
    let ends = sent.iter().filter_map(|(_, _, request)| match request {
        Request::EndQuorumEpoch(end) => Some(end),
        _ => None,
    });
    let named: Vec<_> = ends.map(|end| end.preferred_candidates.clone()).collect();
    assert_eq!(named, [[key(3)], [key(3)]]);
}

/// Conformance 152. Checks that a late Fetch response from the previous leader is ignored.
#[test]
fn late_response_from_an_earlier_role_is_ignored() {
    let mut replica = Replica::voter(2, Some(2), 3);
    let (from, id, _) = replica.take_sent().pop().expect("a Fetch");
    replica.begin(3, 3);
    let response = Response::Fetch(fetch_response(2, 2, Some(5)));
    let batches = [batch(3, 5, 2)];
    replica.act(|raft, now, out| raft.on_response(now, from, id, &response, &batches, out));
    assert_eq!(replica.raft.log_end_offset(), Offset(3));
    assert_eq!(replica.raft.leader_id(), Some(3));
}

#[test]
fn wiped_former_leader_does_not_follow_its_own_node_id() {
    let mut replica = Replica::voter(0, None, 0);
    let (from, id, _) = replica.take_sent().pop().expect("a Fetch");
    let response = Response::Fetch(FetchResponse {
        error: ErrorCode::FENCED_LEADER_EPOCH,
        ..fetch_response(1, 7, None)
    });
    replica.act(|raft, now, out| raft.on_response(now, from, id, &response, &[], out));
    assert_eq!(replica.raft.epoch(), Epoch(7));
    assert_eq!(
        (replica.raft.role(), replica.raft.leader_id()),
        (Role::Unattached, None)
    );
}

/// A flush completion that was in flight during a truncation must not make the next Fetch
/// acknowledge truncated records.
#[test]
fn flush_report_from_before_a_truncation_is_ignored() {
    let mut replica = follower_with_commits();
    let (from, id, _) = replica.take_sent().pop().expect("a Fetch");
    let response = Response::Fetch(FetchResponse {
        diverging: Some(at(6, 2)),
        ..fetch_response(2, 2, Some(5))
    });
    let now = replica.now;
    let mut out = Outputs::new();
    let raft = &mut replica.raft;
    raft.on_response(now, from, id, &response, &[], &mut out);
    raft.on_flushed(now, Generation(0), Offset(8), &mut out);
    assert_eq!(
        (raft.flushed_offset(), raft.log_end_offset()),
        (Offset(6), Offset(6))
    );
    let is_send = |output: &Output| matches!(output, Output::Send { .. });
    assert!(!out.iter().any(is_send), "the cut is not on disk");
    raft.on_flushed(now, Generation(1), Offset(6), &mut out);
    assert!(out.iter().any(is_send));
}

#[test]
fn responses_awaiting_a_disk_write_are_sent_before_responses_caused_by_timers() {
    let mut replica = Replica::voter(1, None, 3);
    replica.elapse(5_000);
    replica.answer_all(|request| match request {
        Request::Vote(vote) if vote.pre_vote => Some(granted_vote(vote.epoch.0)),
        _ => None,
    });
    let (from, id, _) = replica.take_sent().remove(0);
    let now = replica.now;
    let mut out = Outputs::new();
    let raft = &mut replica.raft;
    raft.on_response(now, from, id, &granted_vote(2), &[], &mut out);
    assert_eq!(raft.role(), Role::Leader);
    let written = out.iter().find_map(|output| match output {
        Output::PersistElection { seq, .. } => Some(*seq),
        _ => None,
    });
    let parked = RequestToken(900);
    let held = RequestToken(901);
    let fetch = Request::Fetch(fetch_request(2, 2, at(3, 1)));
    raft.on_request(now, parked, &fetch, &mut out);
    let late = Request::Fetch(fetch_request(3, 1, at(3, 1)));
    raft.on_request(now, held, &late, &mut out);
    out.clear();
    raft.on_election_persisted(now.plus_ms(600), written.expect("an election"), &mut out);
    let answered: Vec<RequestToken> = out
        .iter()
        .filter_map(|output| match output {
            Output::RespondFetch { token, .. } => Some(*token),
            _ => None,
        })
        .collect();
    assert_eq!(answered, [held, parked]);
}

/// Returns the tokens of the Fetches that `out` answers with records.
fn served_tokens(out: Outputs) -> Vec<RequestToken> {
    let served = out.into_iter().filter_map(|output| match output {
        Output::RespondFetch {
            token, response, ..
        } => response.records_from.and(Some(token)),
        _ => None,
    });
    served.collect()
}

#[test]
fn many_observers_are_answered_in_turn_and_never_delay_a_voter() {
    let mut leader = Replica::leader();
    leader.fetch(fetch_request(2, 2, at(4, 2)));
    let waiting_fetch = |id| {
        Request::Fetch(FetchRequest {
            high_watermark: Some(Offset(4)),
            ..fetch_request(id, 2, at(4, 2))
        })
    };
    let mut observers: Vec<_> = (10..210)
        .map(|id| leader.request(waiting_fetch(id)))
        .collect();
    let voter = leader.request(waiting_fetch(2));
    let now = leader.now;
    leader.raft.append(now, 1).expect("the leader");

    let mut out = Outputs::new();
    leader.raft.finish_turn(now, &mut out);
    leader.raft.continue_turn(now, &mut out);
    // An observer that arrives now has records too, but must not overtake the others.
    let latecomer = leader.new_token();
    (leader.raft).on_request(now, latecomer, &waiting_fetch(210), &mut out);
    observers.push(latecomer);
    let mut served = served_tokens(out);
    assert_eq!(served.pop(), Some(voter));
    assert_eq!(served, observers[..4]);

    // The waits of the deferred observers end, which must not release them all at once.
    let now = now.plus_ms(600);
    while served.len() < observers.len() {
        assert!(leader.raft.next_deadline() <= Some(now));
        let mut out = Outputs::new();
        leader.raft.on_tick(now, &mut out);
        leader.raft.finish_turn(now, &mut out);
        let share = served_tokens(out);
        assert!((1..=16).contains(&share.len()), "{}", share.len());
        served.extend(share);
    }
    assert_eq!(served, observers);
    leader.raft.finish_turn(now, &mut Outputs::new());
    assert!(
        leader.raft.next_deadline() > Some(now),
        "the loop may sleep"
    );
}
