//! Tests of voter identity: which process is accepted when two claim the same voter id, and how
//! processes configured with a different voter set are rejected.
//!
//! The *holder* of a voter id is the process whose votes and acknowledgements count for that id.

use crate::replica::*;
use quorate_raft::*;

const FETCH_TIMEOUT_MS: u64 = 2_000;
const REPLACEMENT_MS: u64 = 3 * FETCH_TIMEOUT_MS;

fn process(id: NodeId, directory: u8, start: u64) -> Introduction {
    Introduction {
        replica: ReplicaKey {
            id,
            directory_id: DirectoryId([directory; 16]),
        },
        start,
        voters: vec![1, 2, 3],
        endpoint: endpoint(id * 10 + NodeId::from(directory)),
        client_endpoint: None,
    }
}

/// Returns the identity that the legitimate process of voter `id` sends when it connects. Its
/// directory matches `key(id)`.
fn rightful(id: NodeId) -> Introduction {
    process(id, u8::try_from(id).unwrap(), first_start_id())
}

/// Starts voter 1 with three records of epoch 1, and with these stored holders.
fn voter(epoch: i32, leader_id: Option<NodeId>, holders: &[Holder]) -> Replica {
    let config = config(1, &[1, 2, 3]);
    let mut stored = stored_state(&config, election(epoch, leader_id), log_state(&[(1, 0)], 3));
    stored.holders = holders.to_vec();
    Replica::open(config, stored).with_manual_identity_files()
}

/// Creates node 1 as the leader of epoch 2, with log end offset 4.
fn leader() -> Replica {
    Replica::leader().with_manual_identity_files()
}

fn send(replica: &mut Replica, token: u64, sender: &Introduction, request: &Request) -> Response {
    let token = RequestToken(1_000 + token);
    let (_, stamp) = healthy_peer(&replica.raft, sender.replica);
    replica.act(|raft, now, out| {
        raft.on_peer_request(now, token, Some(sender), Some(stamp), request, out)
    });
    replica.answer(token).expect("it is answered")
}

/// Sends a non-waiting Fetch for `offset` from `sender` in epoch 2, and returns the error code.
fn fetch(replica: &mut Replica, sender: &Introduction, offset: i64) -> ErrorCode {
    let request = Request::Fetch(FetchRequest {
        replica: sender.replica,
        max_wait_ms: 0,
        ..fetch_request(2, 2, at(offset, if offset > 3 { 2 } else { 1 }))
    });
    let token = replica.done.len() as u64 + replica.now.0;
    send(replica, token, sender, &request).error()
}

fn vote(replica: &mut Replica, sender: &Introduction, epoch: i32) -> VoteResponse {
    let request = VoteRequest {
        replica: sender.replica,
        ..vote_request(2, epoch, at(4, 2))
    };
    let token = replica.done.len() as u64 + replica.now.0;
    match send(replica, token, sender, &Request::Vote(request)) {
        Response::Vote(response) => response,
        other => panic!("{other:?}"),
    }
}

/// Advances the clock by `ms` while the voters in `ids` keep fetching at the end of the log.
fn elapse_with(replica: &mut Replica, ms: u64, ids: &[NodeId]) {
    for _ in 0..ms / 500 {
        for id in ids {
            assert_eq!(fetch(replica, &rightful(*id), 4), ErrorCode::NONE);
        }
        replica.elapse(500);
        store_and_answer(replica);
    }
}

/// Lets the leader and voter 3 persist the table of voter identities: completes the leader's own
/// write, and accepts its pending BeginQuorumEpoch requests. Voter 2 stays silent.
fn store_and_answer(replica: &mut Replica) {
    let version = replica.raft.holders_version();
    replica.raft.on_holders_stored(version);
    replica
        .done
        .retain(|output| !matches!(output, Output::Send { to, .. } if to.id == 2));
    replica.answer_all(|request| match request {
        Request::BeginQuorumEpoch(begin) => Some(Response::BeginQuorumEpoch(EpochResponse {
            error: ErrorCode::NONE,
            leader: LeaderInfo {
                epoch: begin.epoch,
                leader_id: Some(begin.leader_id),
                endpoint: None,
            },
        })),
        _ => None,
    });
}

#[test]
fn fetch_with_a_wrong_directory_id_is_rejected_and_not_counted_towards_commit() {
    let mut leader = leader();
    assert_eq!(fetch(&mut leader, &rightful(2), 3), ErrorCode::NONE);
    let stray = process(2, 9, 7);
    // Voters 2 and 3 are both silent, so no other directory may replace voter 2.
    leader.elapse(1_000);
    assert_eq!(fetch(&mut leader, &stray, 4), ErrorCode::INVALID_VOTER_KEY);
    assert_eq!(leader.raft.high_watermark(), None);
    assert_eq!(leader.raft.acknowledged_by(2), Some(Offset(3)));
    let refused: Vec<_> = leader.raft.refused_peers().cloned().collect();
    assert_eq!(refused.len(), 1);
    assert_eq!(refused[0].reason, RefusalReason::OtherDirectory);
    assert_eq!(refused[0].replica, stray.replica);
    assert_eq!(refused[0].endpoint, Some(stray.endpoint));
    assert_eq!(refused[0].holder, rightful(2).replica.directory_id);
    assert_eq!(refused[0].holder_endpoint, Some(rightful(2).endpoint));
    assert_eq!(fetch(&mut leader, &rightful(2), 4), ErrorCode::NONE);
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
}

#[test]
fn replacement_disk_of_a_dead_voter_is_accepted_once_all_other_voters_are_notified() {
    let mut leader = leader();
    fetch(&mut leader, &rightful(2), 4);
    fetch(&mut leader, &rightful(3), 4);
    let new = process(2, 9, 7);
    elapse_with(&mut leader, REPLACEMENT_MS - 500, &[3]);
    assert_eq!(fetch(&mut leader, &new, 0), ErrorCode::INVALID_VOTER_KEY);
    elapse_with(&mut leader, 1_000, &[3]);
    // The voter id first becomes vacant, which means that neither process counts for it.
    assert_eq!(fetch(&mut leader, &new, 0), ErrorCode::INVALID_VOTER_KEY);
    let vacant = leader.raft.holders()[0];
    assert_eq!(
        (vacant.id, vacant.directory_id),
        (2, DirectoryId::UNDEFINED)
    );
    assert_eq!(leader.raft.acknowledged_by(2), None);
    // Voter 3 has not persisted the vacancy yet.
    assert_eq!(fetch(&mut leader, &new, 0), ErrorCode::INVALID_VOTER_KEY);
    store_and_answer(&mut leader);
    fetch(&mut leader, &rightful(3), 4);
    assert_eq!(fetch(&mut leader, &new, 0), ErrorCode::NONE);
    assert_eq!(leader.raft.acknowledged_by(2), Some(Offset(0)));
    // The old directory is rejected when it returns.
    let old = fetch(&mut leader, &rightful(2), 4);
    assert_eq!(old, ErrorCode::INVALID_VOTER_KEY);
    assert_eq!(leader.raft.acknowledged_by(2), Some(Offset(0)));
}

#[test]
fn replacement_disk_is_not_accepted_while_another_voter_is_out_of_sync() {
    let mut leader = leader();
    fetch(&mut leader, &rightful(2), 4);
    elapse_with(&mut leader, REPLACEMENT_MS + 1_000, &[3]);
    leader.elapse(FETCH_TIMEOUT_MS);
    let new = process(2, 9, 7);
    assert_eq!(fetch(&mut leader, &new, 0), ErrorCode::INVALID_VOTER_KEY);
    assert_eq!(leader.raft.holders()[0].directory_id, DirectoryId([2; 16]));
}

#[test]
fn cloned_data_directory_is_rejected_while_the_original_process_is_alive() {
    let mut leader = leader();
    let copy = process(2, 2, 8);
    fetch(&mut leader, &rightful(2), 4);
    assert_eq!(fetch(&mut leader, &copy, 4), ErrorCode::INVALID_VOTER_KEY);
    // The copy is not reported yet, because it could be an ordinary restart.
    assert_eq!(leader.raft.refused_peers().count(), 0);
    for _ in 0..5 {
        fetch(&mut leader, &rightful(2), 4);
        leader.elapse(500);
        assert_eq!(fetch(&mut leader, &copy, 4), ErrorCode::INVALID_VOTER_KEY);
    }
    let refused = leader.raft.refused_peers().next();
    assert_eq!(refused.unwrap().reason, RefusalReason::CopiedDirectory);
}

#[test]
fn restarted_process_is_accepted_once_its_old_connection_closes() {
    let mut leader = leader();
    let restarted = process(2, 2, 8);
    fetch(&mut leader, &rightful(2), 4);
    let old = rightful(2);
    leader.act(|raft, now, _| raft.on_sender_left(now, &old));
    leader.elapse(100);
    assert_eq!(fetch(&mut leader, &restarted, 4), ErrorCode::NONE);
    assert_eq!(fetch(&mut leader, &old, 4), ErrorCode::INVALID_VOTER_KEY);
}

#[test]
fn restarted_process_that_lost_acknowledged_records_is_refused() {
    let mut leader = leader();
    fetch(&mut leader, &rightful(2), 4);
    leader.elapse(FETCH_TIMEOUT_MS);
    let restored = process(2, 2, 8);
    assert_eq!(
        fetch(&mut leader, &restored, 3),
        ErrorCode::INVALID_VOTER_KEY
    );
    assert_eq!(fetch(&mut leader, &restored, 4), ErrorCode::NONE);
}

#[test]
fn vote_is_not_granted_again_to_another_process_with_the_same_directory_id() {
    let mut voter = voter(1, None, &[]);
    assert!(vote(&mut voter, &rightful(2), 3).granted);
    assert!(vote(&mut voter, &rightful(2), 3).granted, "asked again");
    voter.elapse(FETCH_TIMEOUT_MS);
    let copy = process(2, 2, 8);
    assert!(!vote(&mut voter, &copy, 3).granted);
}

#[test]
fn impostor_candidate_changes_neither_vote_nor_epoch() {
    let known = Holder {
        id: 2,
        directory_id: DirectoryId([2; 16]),
        start: first_start_id(),
    };
    let mut voter = voter(1, None, &[known]);
    let answer = vote(&mut voter, &process(2, 9, 7), 5);
    assert_eq!(answer.error, ErrorCode::INVALID_VOTER_KEY);
    assert_eq!(voter.raft.epoch(), Epoch(1));
}

#[test]
fn process_with_a_different_voter_list_is_refused_and_not_told_the_leader() {
    let mut leader = leader();
    let other = Introduction {
        voters: vec![2],
        ..rightful(2)
    };
    let answer = vote(&mut leader, &other, 9);
    assert_eq!(answer.error, ErrorCode::INCONSISTENT_VOTER_SET);
    assert_eq!(answer.leader, LeaderInfo::default());
    assert_eq!(leader.raft.epoch(), Epoch(2));
    assert_eq!(
        fetch(&mut leader, &other, 4),
        ErrorCode::INCONSISTENT_VOTER_SET
    );
    assert_eq!(leader.raft.high_watermark(), None);
    let refused = leader.raft.refused_peers().next();
    assert_eq!(refused.unwrap().voters, [2]);
}

/// Grants the votes that `candidate` has requested, as the processes that it has last reached.
fn grant_votes(candidate: &mut Replica) {
    for (from, id, request) in candidate.take_sent() {
        if let Request::Vote(vote) = request {
            let (_, stamp) = healthy_peer(&candidate.raft, key(from));
            let response = granted_vote(vote.epoch.0);
            candidate.act(|raft, now, out| {
                raft.on_peer_response(
                    now,
                    (from, id),
                    Some(stamp),
                    &response,
                    &[],
                    Vec::new(),
                    out,
                );
            });
        }
    }
}

/// Creates a candidate in epoch 2 that has requested votes from voters 2 and 3.
fn candidate(holders: &[Holder]) -> Replica {
    let mut candidate = voter(1, None, holders);
    candidate.elapse(5_000);
    grant_votes(&mut candidate);
    assert_eq!(candidate.raft.role(), Role::Candidate);
    candidate
}

#[test]
fn votes_of_impostors_and_of_processes_with_different_voter_lists_are_ignored() {
    let known = Holder {
        id: 2,
        directory_id: DirectoryId([2; 16]),
        start: first_start_id(),
    };
    let mut candidate = candidate(&[known]);
    let lone = Introduction {
        voters: vec![3],
        ..rightful(3)
    };
    let strays = [(2, process(2, 9, 7)), (3, lone)];
    candidate.act(|raft, now, _| {
        for (peer, process) in &strays {
            raft.on_introduced(now, *peer, process);
        }
    });
    grant_votes(&mut candidate);
    assert_eq!(candidate.raft.role(), Role::Candidate);
    assert_eq!(candidate.raft.refused_peers().count(), 2);
}

#[test]
fn vote_of_a_restarted_voter_with_an_unchanged_directory_id_counts() {
    let known = Holder {
        id: 2,
        directory_id: DirectoryId([2; 16]),
        start: first_start_id(),
    };
    let mut candidate = candidate(&[known]);
    let restarted = process(2, 2, 8);
    candidate.act(|raft, now, _| raft.on_introduced(now, 2, &restarted));
    grant_votes(&mut candidate);
    assert_eq!(candidate.raft.role(), Role::Leader);
}

#[test]
fn follower_uses_the_leaders_voter_identity_table_once_it_is_stored() {
    let mut follower = voter(2, Some(3), &[]);
    let holders = vec![Holder {
        id: 2,
        directory_id: DirectoryId([2; 16]),
        start: first_start_id(),
    }];
    let begin = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: Some(ReplicaKey::of(1)),
        leader_id: 3,
        epoch: Epoch(2),
        endpoint: Some(endpoint(3)),
        holders: holders.clone(),
    });
    let early = send(&mut follower, 1, &rightful(3), &begin);
    assert_eq!(early.error(), ErrorCode::REQUEST_TIMED_OUT);
    assert_eq!(follower.raft.holders(), holders);
    let version = follower.raft.holders_version();
    follower.raft.on_holders_stored(version);
    let stored = send(&mut follower, 2, &rightful(3), &begin);
    assert_eq!(stored.error(), ErrorCode::NONE);
}

/// A removed voter's stored identity must be deleted at startup. Otherwise it would lock out that
/// node id if it returned with a new disk.
#[test]
fn startup_deletes_the_stored_identity_of_a_removed_voter() {
    for (ids, must_store) in [([2, 3], false), ([2, 4], true)] {
        let holders = ids.map(|id| Holder {
            id,
            directory_id: key(id).directory_id,
            start: first_start_id(),
        });
        let replica = voter(1, None, &holders);
        let stored = replica.raft.stored_voter_table_version();
        assert_eq!(replica.raft.holders_version() > stored, must_store);
    }
}

/// Lets `process` respond to the probes that are due.
fn answer_probes(replica: &mut Replica, process: &Introduction) {
    replica.elapse(100);
    let response = Response::Fetch(FetchResponse {
        error: ErrorCode::FENCED_LEADER_EPOCH,
        ..fetch_response(1, 2, None)
    });
    for output in std::mem::take(&mut replica.done) {
        if let Output::Send { to, id, .. } = output
            && is_probe_peer_id(to.id)
        {
            replica.act(|raft, now, out| {
                raft.on_introduced(now, to.id, process);
                raft.on_response(now, to.id, id, &response, &[], out);
            });
        }
    }
}

#[test]
fn duplicate_process_is_declared_a_clone_only_if_the_original_is_proven_alive() {
    let first = rightful(2);
    let second = process(2, 2, 8);
    for (is_probe_later, responder, expected) in [
        (true, Some(&first), ErrorCode::DUPLICATE_VOTER),
        (false, Some(&first), ErrorCode::NONE),
        (true, Some(&second), ErrorCode::NONE),
        (true, None, ErrorCode::NONE),
    ] {
        let mut leader = leader();
        fetch(&mut leader, &first, 4);
        if !is_probe_later {
            // An earlier process causes the probe.
            fetch(&mut leader, &process(2, 2, 7), 4);
            leader.elapse(100);
        }
        assert_eq!(fetch(&mut leader, &second, 4), ErrorCode::INVALID_VOTER_KEY);
        // A request may have been delayed, so it proves nothing.
        fetch(&mut leader, &first, 4);
        if let Some(responder) = responder {
            answer_probes(&mut leader, responder);
        }
        leader.act(|raft, now, _| raft.on_sender_left(now, &first));
        leader.elapse(100);
        assert_eq!(fetch(&mut leader, &second, 4), expected);
        if expected == ErrorCode::DUPLICATE_VOTER {
            assert_eq!(fetch(&mut leader, &process(2, 2, 9), 4), ErrorCode::NONE);
        }
    }
}

#[test]
fn clone_rejection_from_a_stale_leader_does_not_stop_the_process() {
    for (epoch, is_clone) in [(1, false), (2, true)] {
        let mut follower = voter(2, Some(3), &[]);
        let response = FetchResponse {
            error: ErrorCode::DUPLICATE_VOTER,
            ..fetch_response(3, epoch, None)
        };
        follower.answer_fetch(3, response, &[]);
        assert_eq!(follower.raft.clone_evidence().is_some(), is_clone);
    }
}
