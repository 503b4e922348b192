//! Election tests that send synthetic messages to a single replica.
//!
//! They cover request validation in Kafka's order, the rules for granting votes, and the limits on
//! what a faulty or malicious peer can cause.

use crate::replica::*;
use quorate_raft::*;

// Votes.

/// Conformance 35, 66, 90. Checks that a Vote request with an invalid epoch, log position or sender
/// is rejected without raising the epoch.
#[test]
fn vote_request_with_an_invalid_position_is_refused_and_raises_no_epoch() {
    let mut replica = Replica::voter(3, None, 5);
    for request in [
        vote_request(2, 9, at(-5, 1)),
        vote_request(2, 9, at(5, -1)),
        vote_request(2, 9, at(5, 9)),
        vote_request(2, i32::MAX, at(5, 1)),
        vote_request(2, i32::MAX - 1, at(5, 1)),
        pre_vote_request(2, 9, at(5, 10)),
        pre_vote_request(2, i32::MAX, at(5, 1)),
        vote_request(1, 9, at(5, 1)),
        vote_request(1, 3, at(5, 1)),
    ] {
        let response = replica.vote(request.clone());
        assert_eq!(response.error, ErrorCode::INVALID_REQUEST, "{request:?}");
        assert!(!response.granted);
        assert_eq!(replica.raft.epoch(), Epoch(3));
    }
}

#[test]
fn vote_of_an_older_epoch_is_fenced() {
    let mut replica = Replica::voter(3, None, 5);
    let response = replica.vote(vote_request(2, 2, at(5, 1)));
    assert_eq!(response.error, ErrorCode::FENCED_LEADER_EPOCH);
    assert_eq!(response.leader.epoch, Epoch(3));
}

#[test]
fn vote_is_granted_once_per_epoch_and_repeated_for_the_same_candidate() {
    let mut replica = Replica::voter(3, None, 5);
    assert!(replica.vote(vote_request(2, 4, at(5, 1))).granted);
    assert!(!replica.vote(vote_request(3, 4, at(9, 3))).granted);
    assert!(
        replica.vote(vote_request(2, 4, at(0, 0))).granted,
        "the log is not compared again"
    );
    assert!(
        replica.vote(vote_request(3, 5, at(9, 3))).granted,
        "a new epoch"
    );
}

/// Conformance 22, 59. Checks that a vote for one data directory is not granted again to another
/// directory with the same node id.
#[test]
fn vote_is_bound_to_the_candidates_directory_id() {
    let ask = |voted: ReplicaKey, directory: u8| {
        let election = ElectionState {
            epoch: Epoch(3),
            leader_id: None,
            voted: Some(voted),
        };
        let mut replica = Replica::restored(config(1, &[1, 2, 3]), election, log_state(&[], 0));
        let mut request = vote_request(2, 3, at(0, 0));
        request.replica.directory_id = DirectoryId([directory; 16]);
        let response = replica.request_from_kafka(&Request::Vote(request));
        matches!(response, Some(Response::Vote(vote)) if vote.granted)
    };
    assert!(ask(ReplicaKey::of(2), 2) && ask(ReplicaKey::of(2), 9));
    assert!(ask(key(2), 2));
    assert!(!ask(key(2), 9) && !ask(key(2), 0), "another, and none");
}

/// The voter has forgotten which process got its vote, and a copy of the directory may be asking.
#[test]
fn restarted_voter_does_not_repeat_its_vote_to_a_process_with_a_start_id() {
    let voted = ElectionState {
        voted: Some(key(2)),
        ..election(3, None)
    };
    let mut replica = Replica::restored(config(1, &[1, 2, 3]), voted, log_state(&[], 0));
    assert!(!replica.vote(vote_request(2, 3, at(0, 0))).granted);
}

#[test]
fn candidate_with_a_shorter_log_gets_no_vote_but_raises_the_epoch() {
    let mut replica = Replica::voter(3, None, 5);
    assert!(!replica.vote(vote_request(2, 4, at(4, 1))).granted);
    assert_eq!(replica.raft.epoch(), Epoch(4));
    assert!(
        replica.vote(vote_request(3, 4, at(5, 1))).granted,
        "the vote was not given away"
    );
}

/// A removed or unknown node requests votes with ever larger epochs. Adopting those epochs would
/// let it depose every leader (hashicorp/raft 524, canonical/raft 137).
#[test]
fn unknown_node_cannot_depose_the_leader() {
    let mut replica = Replica::leader();
    for epoch in [3, 1_000_000, i32::MAX - 2] {
        let response = replica.vote(vote_request(7, epoch, at(100, 2)));
        assert_eq!((response.error, response.granted), (ErrorCode::NONE, false));
        let response = replica.vote(pre_vote_request(7, epoch, at(100, 2)));
        assert_eq!((response.error, response.granted), (ErrorCode::NONE, false));
        assert_eq!(replica.begin(7, epoch).error, ErrorCode::INVALID_REQUEST);
        assert_eq!(
            replica.end(7, epoch, &[1]).error,
            ErrorCode::INVALID_REQUEST
        );
        assert_eq!(replica.raft.role(), Role::Leader);
        assert_eq!(replica.raft.epoch(), Epoch(2));
    }
}

/// Conformance 68, 91. Checks that a Vote request addressed to another voter is rejected, but still
/// raises the epoch.
#[test]
fn misaddressed_vote_request_is_refused_but_raises_the_epoch() {
    let mut replica = Replica::voter(3, None, 5);
    let meant_for = |key, epoch| VoteRequest {
        voter: Some(key),
        ..vote_request(2, epoch, at(5, 1))
    };
    let wrong_directory = ReplicaKey { id: 1, ..key(9) };
    for (epoch, wrong) in [(4, ReplicaKey::of(3)), (5, wrong_directory)] {
        let response = replica.vote(meant_for(wrong, epoch));
        assert_eq!(response.error, ErrorCode::INVALID_VOTER_KEY);
        assert_eq!(replica.raft.epoch(), Epoch(epoch));
    }
    assert!(replica.vote(meant_for(key(1), 5)).granted);
}

/// Conformance 71, 88, 133. Checks that neither a leader nor a follower grants a vote in its
/// current epoch.
#[test]
fn leader_and_follower_give_no_vote_in_their_epoch() {
    let mut leader = Replica::leader();
    let response = leader.vote(vote_request(2, 2, at(9, 1)));
    assert!(response.error.is_none() && !response.granted);
    assert_eq!(response.leader.leader_id, Some(1));
    assert!(!leader.vote(pre_vote_request(2, 2, at(9, 2))).granted);

    let mut follower = Replica::voter(2, Some(2), 3);
    assert!(!follower.vote(vote_request(3, 2, at(9, 1))).granted);
}

#[test]
fn follower_rejects_pre_votes_after_a_fetch_until_the_leader_resigns() {
    let mut replica = Replica::voter(2, Some(2), 3);
    let request = pre_vote_request(3, 2, at(3, 1));
    assert!(
        replica.vote(request.clone()).granted,
        "before the first Fetch"
    );
    replica.answer_fetch(2, fetch_response(2, 2, None), &[]);
    assert!(!replica.vote(request.clone()).granted, "after it");
    assert!(replica.end(2, 2, &[3, 1]).error.is_none());
    assert!(
        replica.vote(request.clone()).granted,
        "after EndQuorumEpoch"
    );
    assert!(
        !replica.vote(pre_vote_request(3, 2, at(2, 1))).granted,
        "never for a shorter log"
    );
    assert_eq!(
        replica.raft.role(),
        Role::Prospective,
        "which cannot win without this one"
    );
}

#[test]
fn follower_grants_pre_votes_after_a_not_leader_error_from_its_leader() {
    let mut replica = Replica::voter(2, Some(2), 3);
    replica.answer_fetch(2, fetch_response(2, 2, None), &[]);
    let resigned = FetchResponse {
        error: ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ..fetch_response(2, 2, None)
    };
    replica.answer_fetch(2, resigned, &[]);
    assert!(replica.vote(pre_vote_request(3, 2, at(3, 1))).granted);
}

/// Conformance 94. Checks that a replica starts a real election if a peer does not support
/// pre-votes.
#[test]
fn peer_without_pre_vote_support_gets_a_real_vote_request() {
    let mut replica = Replica::voter(1, None, 3);
    replica.elapse(5_000);
    assert_eq!(replica.raft.role(), Role::Prospective);
    let (from, id, _) = replica
        .take_sent()
        .into_iter()
        .rfind(|(.., request)| matches!(request, Request::Vote(_)))
        .expect("a pre-vote");
    let failure = RequestFailure::UnsupportedVersion;
    replica.act(|raft, now, out| raft.on_request_failed(now, from, id, failure, out));
    assert_eq!(
        (replica.raft.role(), replica.raft.epoch()),
        (Role::Candidate, Epoch(2))
    );
}

/// Conformance 72. Checks that a lost election is retried without waiting for the election timeout.
#[test]
fn lost_election_is_repeated_long_before_the_election_timeout() {
    let mut replica = Replica::voter(1, None, 3);
    replica.elapse(5_000);
    replica.answer_all(|_| Some(granted_vote(1)));
    assert_eq!(replica.raft.role(), Role::Candidate);
    replica.answer_all(|_| {
        let Response::Vote(vote) = granted_vote(2) else {
            unreachable!()
        };
        let refused = VoteResponse {
            granted: false,
            ..vote
        };
        Some(Response::Vote(refused))
    });
    assert_eq!(replica.raft.role(), Role::Candidate);
    replica.elapse(25);
    assert_eq!(
        (replica.raft.role(), replica.raft.epoch()),
        (Role::Prospective, Epoch(2))
    );
}

#[test]
fn response_with_the_maximum_epoch_is_rejected() {
    let mut replica = Replica::voter(2, Some(2), 3);
    replica.answer_fetch(2, fetch_response(2, i32::MAX, None), &[]);
    assert_eq!(replica.raft.epoch(), Epoch(2));
    assert_eq!(replica.conflicts(), 1);
}

// BeginQuorumEpoch and EndQuorumEpoch.

/// Conformance 166, 172. Checks that a message from a second leader of the same epoch is rejected
/// and reported as a conflict.
#[test]
fn second_leader_in_an_epoch_is_an_error_and_changes_nothing() {
    // A leader that is known only from the disk may be from before a rollback of all voters.
    let mut restarted = Replica::voter(2, Some(2), 3);
    assert!(!restarted.begin(3, 2).error.is_none());
    assert_eq!(restarted.raft.epoch(), Epoch(3));

    let mut follower = Replica::voter(2, Some(2), 3);
    follower.answer_fetch(2, fetch_response(2, 2, Some(3)), &[]);
    assert_eq!(follower.begin(3, 2).error, ErrorCode::INVALID_REQUEST);
    assert_eq!(follower.end(3, 2, &[1]).error, ErrorCode::INVALID_REQUEST);
    assert_eq!(follower.raft.leader_id(), Some(2));

    let mut leader = Replica::leader();
    assert_eq!(leader.begin(3, 2).error, ErrorCode::INVALID_REQUEST);
    assert!(leader.begin(1, 2).error.is_none(), "itself");
    assert_eq!(
        leader.begin(1, 3).error,
        ErrorCode::INVALID_REQUEST,
        "itself, but not in 3"
    );
    assert_eq!(leader.raft.role(), Role::Leader);
    assert_eq!((follower.conflicts(), leader.conflicts()), (2, 2));
}

#[test]
fn misaddressed_begin_quorum_epoch_is_rejected_but_its_leader_is_followed() {
    let mut replica = Replica::voter(1, None, 3);
    let token = replica.request(Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: Some(ReplicaKey::of(3)),
        leader_id: 2,
        epoch: Epoch(4),
        endpoint: None,
        holders: Vec::new(),
    }));
    let Some(Response::BeginQuorumEpoch(response)) = replica.answer(token) else {
        panic!("no answer");
    };
    assert_eq!(response.error, ErrorCode::INVALID_VOTER_KEY);
    assert_eq!(response.leader.leader_id, Some(2));
    assert_eq!(replica.raft.role(), Role::Follower);
}

#[test]
fn begin_quorum_epoch_with_an_old_or_invalid_epoch_is_an_error() {
    let mut replica = Replica::voter(3, None, 3);
    assert_eq!(replica.begin(2, 2).error, ErrorCode::FENCED_LEADER_EPOCH);
    assert_eq!(
        replica.end(2, -1, &[1]).error,
        ErrorCode::FENCED_LEADER_EPOCH
    );
    assert_eq!(replica.begin(2, i32::MAX).error, ErrorCode::INVALID_REQUEST);
    assert_eq!(replica.end(-2, 3, &[1]).error, ErrorCode::INVALID_REQUEST);
    assert_eq!(replica.raft.role(), Role::Unattached);
}

#[test]
fn first_successor_campaigns_at_once_and_others_after_a_backoff() {
    for (preferred, pause_ms) in [(&[1, 3][..], 0), (&[3, 1], 500), (&[3], 1000)] {
        let mut replica = Replica::voter(2, Some(2), 3);
        assert!(replica.end(2, 2, preferred).error.is_none());
        if pause_ms > 0 {
            replica.elapse(pause_ms - 1);
            assert_eq!(replica.raft.role(), Role::Follower);
            replica.elapse(1);
        }
        assert_eq!(replica.raft.role(), Role::Prospective, "{preferred:?}");
    }
}

/// Conformance 170. Checks that a follower starts a pre-vote almost immediately if its leader
/// resigns without naming successors.
#[test]
fn followers_campaign_promptly_if_the_leader_resigns_without_successors() {
    let mut replica = Replica::voter(2, Some(2), 3);
    assert!(replica.end(2, 2, &[]).error.is_none());
    replica.elapse(10);
    assert_eq!(replica.raft.role(), Role::Prospective);
}

/// Checks that a leader which lost its majority starts an election as soon as a replica with a
/// shorter log asks for its support.
///
/// If only a bare majority is alive, the resigned leader has the only log that can win. Waiting
/// would waste two election timeouts.
#[test]
fn resigned_leader_campaigns_at_once_if_a_candidate_has_a_shorter_log() {
    for (asking, role) in [(at(3, 1), Role::Prospective), (at(4, 2), Role::Resigned)] {
        let mut replica = Replica::leader();
        replica.elapse(3_000);
        assert_eq!(replica.raft.role(), Role::Resigned);
        replica.vote(pre_vote_request(2, 2, asking));
        replica.elapse(1);
        replica.elapse(1);
        assert_eq!(replica.raft.role(), role, "{asking:?}");
    }
}

#[test]
fn preferred_successor_entry_with_a_different_directory_id_is_ignored() {
    let mut replica = Replica::voter(2, Some(2), 3);
    let token = replica.request(Request::EndQuorumEpoch(EndQuorumEpochRequest {
        leader_id: 2,
        epoch: Epoch(2),
        preferred_candidates: vec![ReplicaKey { id: 1, ..key(9) }],
        endpoint: None,
        has_slow_disk: false,
    }));
    assert!(replica.answer(token).is_some());
    assert_eq!(replica.raft.role(), Role::Follower);
}

// Shutdown and disk failure.

/// Conformance 119. Checks that a replica starts no election after it is asked to shut down.
#[test]
fn replica_that_shuts_down_never_stands_for_election() {
    let mut replica = Replica::voter(2, Some(2), 3);
    replica.act(|raft, now, out| raft.shutdown(now, out));
    assert!(replica.done.contains(&Output::ShutdownComplete));
    replica.elapse(60_000);
    assert_eq!(replica.raft.role(), Role::Follower);
}

/// Conformance 70, 118. Checks that a leader completes its shutdown only after it has seen a newer
/// epoch and responded to the Vote request.
#[test]
fn leader_that_shuts_down_waits_for_a_newer_epoch() {
    let mut leader = Replica::leader();
    leader.act(|raft, now, out| raft.shutdown(now, out));
    leader.elapse(60_000);
    assert_eq!(
        leader.raft.role(),
        Role::Resigned,
        "its epoch is left to the successor"
    );
    assert!(!leader.done.contains(&Output::ShutdownComplete));
    let vote = leader.request(Request::Vote(vote_request(2, 3, at(4, 2))));
    let position = |wanted: &dyn Fn(&Output) -> bool| leader.done.iter().position(wanted);
    let answered =
        position(&|output| matches!(output, Output::Respond { token, .. } if *token == vote));
    let complete = position(&|output| *output == Output::ShutdownComplete);
    assert!(
        answered.is_some() && answered < complete,
        "the vote leaves first"
    );
}

/// Conformance 118. Checks that a leader completes its shutdown once all other voters have refused
/// its connections.
#[test]
fn leader_that_shuts_down_does_not_wait_for_voters_that_are_gone() {
    let mut leader = Replica::leader();
    leader.done.clear();
    leader.act(|raft, now, out| raft.shutdown(now, out));
    let refused = RequestFailure::Refused;
    for (index, (from, id, _)) in leader.take_sent().into_iter().enumerate() {
        assert!(
            !leader.done.contains(&Output::ShutdownComplete),
            "{index} of 2 are gone"
        );
        leader.act(|raft, now, out| raft.on_request_failed(now, from, id, refused, out));
    }
    assert!(leader.done.contains(&Output::ShutdownComplete));
}

/// Conformance 117, 129. Checks that a resigning leader names the voter with the longest flushed
/// log as its first successor.
#[test]
fn voter_with_the_longest_flushed_log_is_the_first_successor() {
    let mut leader = Replica::leader();
    leader.fetch(fetch_request(2, 2, at(2, 1)));
    leader.fetch(fetch_request(3, 2, at(3, 1)));
    leader.done.clear();
    leader.act(|raft, now, out| raft.shutdown(now, out));
    for (_, _, request) in leader.take_sent() {
        let Request::EndQuorumEpoch(end) = request else {
            panic!("{request:?}");
        };
        assert_eq!(end.preferred_candidates, [key(3), key(2)]);
    }
}

#[test]
fn replica_stops_acknowledging_records_after_a_storage_failure() {
    let mut replica = Replica::voter(2, Some(2), 3);
    let (from, id, _) = replica.take_sent().pop().expect("a Fetch");
    replica.act(|raft, now, out| raft.on_storage_failed(now, out));
    let response = Response::Fetch(fetch_response(2, 2, None));
    let batches = [batch(3, 5, 2)];
    replica.act(|raft, now, out| raft.on_response(now, from, id, &response, &batches, out));
    replica.elapse(60_000);
    assert_eq!(replica.raft.flushed_offset(), Offset(3));
    assert!(replica.take_sent().is_empty());
}

// Early pre-votes.

/// The leader announces a new address while a Fetch to its old address is in flight. The refused
/// connection must not trigger an early election.
#[test]
fn connection_refusal_at_the_leaders_old_address_does_not_mark_it_dead() {
    let mut replica = Replica::voter(3, Some(2), 5);
    replica.answer_fetch(2, fetch_response(2, 3, None), &[]);
    let sent = replica.take_sent();
    let (_, old_fetch, _) = sent.last().expect("the next Fetch").clone();
    let moved = Endpoint {
        host: "elsewhere".into(),
        port: 1,
    };
    replica.request(Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: None,
        leader_id: 2,
        epoch: Epoch(3),
        endpoint: Some(moved.clone()),
        holders: Vec::new(),
    }));
    let refused = RequestFailure::Refused;
    replica.act(|raft, now, out| raft.on_request_failed(now, 2, old_fetch, refused, out));
    replica.elapse(15);
    assert_eq!(replica.raft.role(), Role::Follower);
    assert!(!replica.vote(pre_vote_request(3, 3, at(5, 1))).granted);
    let mut sent = replica.done.iter().filter_map(|output| match output {
        Output::Send { to, request, .. } => Some((to, request)),
        _ => None,
    });
    let is_there = |(to, request): (&Peer, &Request)| {
        to.endpoint == moved && matches!(request, Request::Fetch(_))
    };
    assert!(sent.any(is_there), "no Fetch at its new address");
}

/// An emptied directory still takes itself for a configured voter. If a voter lacks pre-votes,
/// nothing else keeps that directory from deposing each winner of a slow election.
#[test]
fn wiped_voter_delays_its_campaign_so_that_a_slow_election_can_finish() {
    let mut replica = Replica::voter(3, None, 0);
    let to_lost_directory = |epoch| VoteRequest {
        voter: Some(ReplicaKey { id: 1, ..key(9) }),
        ..vote_request(2, epoch, at(5, 1))
    };
    // The first request shows that a vote takes 900 ms to store.
    let first = Request::Vote(to_lost_directory(4));
    let token = replica.new_token();
    let mut out = Outputs::new();
    replica
        .raft
        .on_request(replica.now, token, &first, &mut out);
    replica.now = replica.now.plus_ms(900);
    replica.settle(out);
    assert_eq!(
        replica.vote(to_lost_directory(5)).error,
        ErrorCode::INVALID_VOTER_KEY
    );
    replica.elapse(3_500);
    assert_eq!(replica.raft.role(), Role::Unattached);
    replica.elapse(200);
    assert_eq!(replica.raft.role(), Role::Prospective);
}
