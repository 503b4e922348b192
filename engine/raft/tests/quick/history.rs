//! Tests of history ids, the persisted committed offset, and log version upgrades.
//!
//! A history id is shared by all replicas of one log, and distinguishes that log from others with
//! the same offsets and epochs. Each message carries a `SenderMetadata` with the sender's history
//! id and log versions. The *gate* delays a new log version until every voter has stored it.

use crate::replica::*;
use quorate_raft::*;

fn metadata_with_history(id: u64) -> SenderMetadata {
    SenderMetadata {
        history_id: HistoryId {
            restore_origin_id: 0,
            id,
        },
        readable_log_version: 1,
        ..SenderMetadata::default()
    }
}

/// Starts node 1 with these voters, from a directory without stored holders. Its log holds offsets
/// `0..end`, all from epoch 1.
fn open_node(
    voters: &[NodeId],
    election: ElectionState,
    end: i64,
    history: StoredHistory,
) -> Replica {
    let epochs: &[(i32, i64)] = if end > 0 { &[(1, 0)] } else { &[] };
    let stored = StoredState {
        election,
        log: log_state(epochs, end),
        history,
        ..StoredState::default()
    };
    Replica::open(config(1, voters), stored).with_manual_identity_files()
}

/// Starts voter 1 of three, which has stored the history `id` and the offset `committed`.
fn voter(election: ElectionState, end: i64, id: u64, committed: i64) -> Replica {
    let history = StoredHistory {
        history_id: metadata_with_history(id).history_id,
        committed_offset: Offset(committed),
        ..StoredHistory::default()
    };
    open_node(&[1, 2, 3], election, end, history)
}

/// Creates voter 1 as the leader of epoch 2, in a log with the history `id`.
fn leader(id: u64) -> Replica {
    voter(election(1, None), 3, id, 0).elected()
}

/// Starts a sole voter with an empty log, which is restored from a backup unless `origin` is 0.
fn sole_voter(origin: u64, id: u64) -> Replica {
    let history = StoredHistory {
        history_id: HistoryId {
            restore_origin_id: origin,
            id,
        },
        ..StoredHistory::default()
    };
    open_node(&[1], election(0, None), 0, history)
}

/// Returns the files of a node whose log has three records, of which one lists the voters `ids`.
fn stored_with_voters(election: ElectionState, ids: &[NodeId]) -> StoredState {
    StoredState {
        voters: vec![record_of(ids)],
        log_version: 1,
        ..stored_state(&config(1, &[]), election, log_state(&[(1, 0)], 3))
    }
}

fn process(replica: ReplicaKey, start: u64) -> Introduction {
    Introduction {
        replica,
        start,
        voters: Vec::new(),
        endpoint: endpoint(replica.id),
        client_endpoint: None,
    }
}

/// Builds a voters record at offset 1 that lists the voters `ids`.
fn record_of(ids: &[NodeId]) -> VotersRecord {
    let voter = |id: &NodeId| Voter {
        key: key(*id),
        endpoint: endpoint(*id),
    };
    VotersRecord {
        offset: Offset(1),
        voters: VoterSet::new(ids.iter().map(voter).collect()),
        order: ids.to_vec(),
        reassignment: None,
    }
}

/// Delivers `request` to the replica with `stamp` attached, and returns the response.
///
/// A stamp is the metadata on each Raft message that identifies the sender's log and the formats
/// that it can read.
fn send(replica: &mut Replica, stamp: Option<SenderMetadata>, request: &Request) -> Response {
    let token = RequestToken(1_000 + replica.done.len() as u64);
    let (process, _) = healthy_peer(&replica.raft, sender_of(request));
    // A Kafka node sends neither.
    let sender = stamp.and(Some(&process));
    replica.act(|raft, now, out| raft.on_peer_request(now, token, sender, stamp, request, out));
    replica.answer(token).expect("a response")
}

/// Sends a Fetch from replica `id` at the leader's log end offset, and returns the error code.
fn fetch(leader: &mut Replica, id: NodeId, stamp: Option<SenderMetadata>) -> ErrorCode {
    let epoch = leader.raft.epoch().0;
    let end = leader.raft.log_end_offset().0;
    let request = FetchRequest {
        max_wait_ms: 0,
        ..fetch_request(id, epoch, at(end, epoch))
    };
    send(leader, stamp, &Request::Fetch(request)).error()
}

/// Advances the clock by 100 ms, then responds to the follower's Fetch on behalf of leader 2.
fn respond(
    follower: &mut Replica,
    stamp: Option<SenderMetadata>,
    response: FetchResponse,
    batches: &[BatchMeta],
) {
    follower.elapse(100);
    let (_, id, _) = follower.take_sent().pop().expect("a Fetch");
    let response = Response::Fetch(response);
    follower.act(|raft, now, out| {
        raft.on_peer_response(now, (2, id), stamp, &response, batches, Vec::new(), out);
    });
}

/// Completes and returns the replica's next write of its history file, if one is due.
///
/// The history files store the log's identity, its committed offset and the bootstrap state.
fn complete_history_write(replica: &mut Replica) -> Option<HistoryWrite> {
    let write = replica.raft.next_history_write(replica.now)?;
    replica.raft.on_history_written(replica.now, true);
    Some(write)
}

/// Sends Fetches from voters 2 and 3 for just over one fetch timeout, completing the leader's
/// history writes along the way.
///
/// The history files store the log's identity, its committed offset and the bootstrap state.
fn fetch_for_a_while(leader: &mut Replica, stamps: [Option<SenderMetadata>; 2]) {
    for _ in 0..5 {
        leader.elapse(500);
        fetch(leader, 2, stamps[0]);
        fetch(leader, 3, stamps[1]);
        complete_history_write(leader);
    }
}

#[test]
fn request_from_an_unrelated_log_history_changes_no_state() {
    let mut leader = leader(5);
    let other = Some(metadata_with_history(6));
    assert_eq!(
        fetch(&mut leader, 2, other),
        ErrorCode::INCONSISTENT_VOTER_SET
    );
    assert_eq!(leader.raft.acknowledged_by(2), None);
    let vote = Request::Vote(vote_request(2, 9, at(99, 8)));
    let Response::Vote(response) = send(&mut leader, other, &vote) else {
        panic!("no vote response")
    };
    assert_eq!(
        (response.granted, response.leader),
        (false, LeaderInfo::default())
    );
    assert_eq!(
        (leader.raft.role(), leader.raft.epoch()),
        (Role::Leader, Epoch(2))
    );
    assert_eq!(leader.raft.rejected_peers().len(), 1);
    // The same Fetch is accepted with a matching history id, or without a stamp.
    assert_eq!(
        fetch(&mut leader, 2, Some(metadata_with_history(5))),
        ErrorCode::NONE
    );
    assert_eq!(fetch(&mut leader, 3, None), ErrorCode::NONE);
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
}

#[test]
fn records_with_another_history_id_are_not_appended_even_if_contiguous() {
    let founding = SenderMetadata {
        is_bootstrapping: true,
        ..metadata_with_history(0)
    };
    for (stamp, end) in [
        (metadata_with_history(6), 3),
        (founding, 3),
        (metadata_with_history(5), 5),
    ] {
        let mut follower = voter(election(1, Some(2)), 3, 5, 0);
        respond(
            &mut follower,
            Some(stamp),
            fetch_response(2, 1, Some(5)),
            &[batch(3, 5, 1)],
        );
        assert_eq!(follower.raft.log_end_offset(), Offset(end), "{stamp:?}");
    }
}

fn unsupported_stamp(id: u64) -> Option<SenderMetadata> {
    Some(SenderMetadata {
        is_unsupported_release: true,
        ..metadata_with_history(id)
    })
}

#[test]
fn requests_of_an_unsupported_release_change_nothing_until_it_is_upgraded() {
    let mut leader = leader(5);
    let epoch = leader.raft.epoch();
    let refused = ErrorCode::INCONSISTENT_VOTER_SET;
    assert_eq!(fetch(&mut leader, 2, unsupported_stamp(5)), refused);
    assert_eq!(leader.raft.acknowledged_by(2), None);
    let vote = Request::Vote(vote_request(2, 9, at(99, 8)));
    let response = send(&mut leader, unsupported_stamp(5), &vote);
    assert_eq!((response.error(), leader.raft.epoch()), (refused, epoch));
    assert_eq!(
        leader.raft.rejected_peers()[0].mismatch,
        PeerRejectionReason::UnsupportedRelease
    );

    assert_eq!(
        fetch(&mut leader, 2, Some(metadata_with_history(5))),
        ErrorCode::NONE
    );
    assert!(leader.raft.acknowledged_by(2).is_some());
}

#[test]
fn follower_takes_no_records_from_a_leader_of_an_unsupported_release() {
    let mut follower = voter(election(1, Some(2)), 3, 5, 0);
    let response = fetch_response(2, 1, Some(5));
    let batches = [batch(3, 5, 1)];
    respond(&mut follower, unsupported_stamp(5), response, &batches);
    assert_eq!(follower.raft.log_end_offset(), Offset(3));
    assert_eq!(
        follower.raft.rejected_peers()[0].mismatch,
        PeerRejectionReason::UnsupportedRelease
    );
}

#[test]
fn leader_without_a_history_id_cannot_truncate_committed_records_after_a_restart() {
    for (committed, truncations) in [(3, 0), (1, 1)] {
        let mut follower = voter(election(2, Some(2)), 3, 5, committed);
        let response = FetchResponse {
            diverging: Some(at(1, 1)),
            ..fetch_response(2, 2, None)
        };
        respond(&mut follower, None, response, &[]);
        assert_eq!(follower.truncations(), truncations);
        assert_eq!(follower.raft.rejected_peers().len(), 1 - truncations);
    }
}

#[test]
fn follower_reports_a_new_history_id_as_pending_until_it_is_durable() {
    let mut follower = voter(election(1, Some(2)), 3, 0, 0);
    let choosing = SenderMetadata {
        is_bootstrapping: true,
        ..metadata_with_history(0)
    };
    // A leader that sends no stamp is a Kafka node, and will never send a history id.
    for (stamp, is_pending) in [
        (None, false),
        (Some(choosing), true),
        (Some(metadata_with_history(5)), true),
    ] {
        respond(&mut follower, stamp, fetch_response(2, 1, None), &[]);
        assert_eq!(
            follower.raft.is_storing_history_id(),
            is_pending,
            "{stamp:?}"
        );
    }
    complete_history_write(&mut follower).expect("the id");
    assert!(!follower.raft.is_storing_history_id());
}

#[test]
fn follower_stores_the_history_id_durably_and_the_committed_offset_lazily() {
    let mut follower = voter(election(1, Some(2)), 3, 0, 0);
    respond(
        &mut follower,
        Some(metadata_with_history(5)),
        fetch_response(2, 1, Some(3)),
        &[],
    );
    let write = complete_history_write(&mut follower).expect("the id");
    assert_eq!((write.content.history_id.id, write.needs_fsync), (5, true));
    respond(
        &mut follower,
        Some(metadata_with_history(5)),
        fetch_response(2, 1, Some(5)),
        &[batch(3, 5, 1)],
    );
    assert_eq!(complete_history_write(&mut follower), None);
    follower.elapse(1_000);
    let write = complete_history_write(&mut follower).expect("the offset");
    assert_eq!(
        (write.content.committed_offset, write.needs_fsync),
        (Offset(5), false)
    );
    assert_eq!(follower.raft.history_write_deadline(), None);
}

#[test]
fn first_leader_announces_the_history_id_only_once_committed_and_stored() {
    let mut leader = voter(election(0, None), 0, 0, 0).elected();
    let announced = |leader: &Replica| {
        let stamp = leader.raft.sender_metadata();
        (stamp.history_id.id, stamp.is_bootstrapping)
    };
    let first = complete_history_write(&mut leader)
        .expect("a write")
        .content;
    assert_eq!((first.history_id.id, first.joined_epoch), (0, Epoch(1)));
    assert_eq!(announced(&leader), (0, true));
    assert_ne!(
        fetch(&mut leader, 3, Some(metadata_with_history(5))),
        ErrorCode::NONE
    );
    fetch(&mut leader, 2, Some(metadata_with_history(0)));
    assert_eq!(announced(&leader), (0, true));
    complete_history_write(&mut leader);
    assert_eq!(announced(&leader), (GENERATED_HISTORY_ID, false));
}

#[test]
fn leader_of_a_legacy_log_generates_a_history_id_only_if_all_voters_lack_an_id() {
    let none = Some(metadata_with_history(0));
    for (stamps, id) in [
        ([none, none], GENERATED_HISTORY_ID),
        ([none, None], GENERATED_HISTORY_ID),
        ([none, Some(metadata_with_history(5))], 5),
    ] {
        let mut leader = leader(0);
        fetch_for_a_while(&mut leader, stamps);
        assert_eq!(leader.raft.history_id().id, id, "{stamps:?}");
    }
}

#[test]
fn log_version_upgrade_needs_all_voters_to_support_and_then_persist_the_version() {
    let mut leader = leader(5);
    let upgrade = |leader: &mut Replica| {
        for id in [2, 3] {
            let voter = Voter {
                key: key(id),
                endpoint: endpoint(id),
            };
            leader.raft.on_voter_candidate(voter);
        }
        leader.raft.upgrade_voters(leader.now, &mut Outputs::new())
    };
    let waits_for = |ids: &[NodeId]| Err(VoterChangeError::Unsupported(ids.to_vec()));
    let wanted = |leader: &Replica| leader.raft.sender_metadata().requested_log_version;
    let stored = Some(SenderMetadata {
        stored_log_version: 1,
        ..metadata_with_history(5)
    });
    let reads_only_version_0 = Some(SenderMetadata {
        readable_log_version: 0,
        ..metadata_with_history(5)
    });
    fetch(&mut leader, 2, Some(metadata_with_history(5)));
    fetch(&mut leader, 3, reads_only_version_0);
    assert_eq!(
        (upgrade(&mut leader), wanted(&leader)),
        (waits_for(&[3]), 0)
    );
    fetch(&mut leader, 3, Some(metadata_with_history(5)));
    assert_eq!(
        (upgrade(&mut leader), wanted(&leader)),
        (waits_for(&[2, 3, 1]), 1)
    );
    assert_eq!(
        complete_history_write(&mut leader)
            .expect("a write")
            .log_version,
        Some(1)
    );
    fetch(&mut leader, 2, stored);
    assert_eq!(upgrade(&mut leader), waits_for(&[3]));
    fetch(&mut leader, 3, stored);
    assert_eq!(upgrade(&mut leader), Ok(Offset(5)));
    assert_ne!(fetch(&mut leader, 4, reads_only_version_0), ErrorCode::NONE);
    assert_eq!(
        leader.raft.rejected_peers()[0].mismatch,
        PeerRejectionReason::UnreadableLog { needed: 1 }
    );
}

#[test]
fn observer_that_cannot_read_a_new_log_version_gets_neither_its_records_nor_a_vote() {
    const HISTORY_ID: u64 = 5;
    const OBSERVER: NodeId = 4;
    let mut leader = leader(HISTORY_ID);
    let has_stored_version_1 = Some(SenderMetadata {
        stored_log_version: 1,
        ..metadata_with_history(HISTORY_ID)
    });
    let voter = |id| Voter {
        key: key(id),
        endpoint: endpoint(id),
    };
    for id in [2, 3] {
        fetch(&mut leader, id, has_stored_version_1);
        leader.raft.on_voter_candidate(voter(id));
    }
    // The first attempt fails, because the leader has yet to store the version itself.
    let first_attempt = leader.raft.upgrade_voters(leader.now, &mut Outputs::new());
    assert!(first_attempt.is_err());
    complete_history_write(&mut leader);

    // The observer fetches at the end of the log, so its Fetch is parked.
    let (token, epoch, log_end) = (RequestToken(7_000), 2, 4);
    let too_old = Some(SenderMetadata {
        readable_log_version: 0,
        ..metadata_with_history(HISTORY_ID)
    });
    let waiting = Request::Fetch(FetchRequest {
        high_watermark: None, // so that a newer one does not end the wait
        ..fetch_request(OBSERVER, epoch, at(log_end, epoch))
    });
    leader.act(|raft, now, out| raft.on_peer_request(now, token, None, too_old, &waiting, out));
    assert_eq!(leader.answer(token), None);
    leader.act(|raft, now, out| assert!(raft.upgrade_voters(now, out).is_ok()));
    let Some(Response::Fetch(response)) = leader.answer(token) else {
        panic!("the Fetch still waits")
    };
    assert_eq!(response.records_from, None);

    // The observer was caught up before the upgrade, but it cannot become a voter.
    for id in [2, 3] {
        fetch(&mut leader, id, has_stored_version_1);
    }
    let change = VoterChange::Add(voter(OBSERVER));
    let added = (leader.raft).change_voters(leader.now, &change, &mut Outputs::new());
    assert_eq!(added, Err(VoterChangeError::Unsupported(vec![OBSERVER])));
}

#[test]
fn static_voter_log_starting_with_a_snapshot_requires_a_newer_log_version() {
    let restored = LogState {
        start_offset: Offset(5),
        ..log_state(&[], 5)
    };
    let config = config(1, &[1, 2, 3]);
    let stored = stored_state(&config, election(1, None), restored);
    let mut voter = Replica::open(config, stored).with_manual_identity_files();
    assert_eq!(
        complete_history_write(&mut voter)
            .expect("a write")
            .log_version,
        Some(1)
    );
    assert_eq!(complete_history_write(&mut voter), None);
}

#[test]
fn voter_reports_a_log_version_only_after_persisting_it() {
    let mut follower = voter(election(1, Some(2)), 3, 5, 0);
    let wanting = SenderMetadata {
        requested_log_version: 1,
        ..metadata_with_history(5)
    };
    respond(
        &mut follower,
        Some(wanting),
        fetch_response(2, 1, Some(3)),
        &[],
    );
    let stored = |follower: &Replica| follower.raft.sender_metadata().stored_log_version;
    assert!(follower.raft.next_history_write(follower.now).is_some());
    follower.raft.on_history_written(follower.now, false);
    assert_eq!(
        (stored(&follower), complete_history_write(&mut follower)),
        (0, None)
    );
    follower.elapse(1_000);
    assert_eq!(
        complete_history_write(&mut follower)
            .expect("a retry")
            .log_version,
        Some(1)
    );
    assert_eq!(stored(&follower), 1);
}

#[test]
fn reformatted_sole_voter_does_not_lead_while_its_old_quorum_contacts_it() {
    // A history created before this start may be the one that holds the data, so its leader stays.
    for (restore_origin_id, id, role) in [
        (0, 0, Role::Resigned),
        (9, 0, Role::Leader),
        (0, 6, Role::Leader),
    ] {
        let mut alone = sole_voter(restore_origin_id, id);
        alone.elapse(1);
        complete_history_write(&mut alone);
        // An observer from another history does not make the leader resign.
        fetch(&mut alone, 4, Some(metadata_with_history(5)));
        assert_eq!(alone.raft.role(), Role::Leader);
        for _ in 0..20 {
            let vote = Request::Vote(pre_vote_request(2, 1, at(60, 1)));
            send(&mut alone, Some(metadata_with_history(5)), &vote);
            alone.elapse(1_000);
            assert_eq!(alone.raft.role(), role);
        }
        for _ in 0..20 {
            alone.elapse(1_000);
        }
        assert_eq!(alone.raft.role(), Role::Leader);
    }
}

/// Node 1 considers itself an observer, but may be a voter in other replicas' logs. It must grant
/// voter 2 a pre-vote even though no leader has announced that voter's new disk.
#[test]
fn observer_votes_for_a_voter_whose_disk_was_replaced() {
    let process = |id, disk| process(key(id), new_process_start_id(disk, 1));
    let holder = Holder {
        id: 2,
        directory_id: key(2).directory_id,
        start: process(2, 7).start,
    };
    let stored = StoredState {
        holders: vec![holder],
        ..stored_with_voters(election(0, None), &[2, 3, 4])
    };
    let mut replica = Replica::open(config(1, &[]), stored);
    replica.raft.on_introduced(replica.now, 2, &process(2, 7));
    let mut vote = pre_vote_request(2, 1, at(3, 1));
    vote.replica = key(2);
    let token = RequestToken(9);
    let request = Request::Vote(vote);
    let sender = process(2, 8);
    replica.act(|raft, now, out| {
        raft.on_peer_request(
            now,
            token,
            Some(&sender),
            Some(metadata_with_history(HISTORY_ID)),
            &request,
            out,
        )
    });
    let response = replica.answer(token);
    assert!(
        matches!(&response, Some(Response::Vote(vote)) if vote.granted),
        "{response:?}"
    );
}

#[test]
fn sole_voter_of_a_legacy_log_waits_to_learn_the_history_id_from_observers() {
    for (observer, id) in [
        (Some(metadata_with_history(5)), 5),
        (None, GENERATED_HISTORY_ID),
    ] {
        let mut alone = open_node(&[1], election(1, None), 3, StoredHistory::default());
        for _ in 0..6 {
            alone.elapse(500);
            complete_history_write(&mut alone);
            fetch(&mut alone, 4, observer);
        }
        assert_eq!(alone.raft.history_id().id, id);
    }
}

/// Voter 2 was reformatted with static voters, and keeps raising its epoch if a peer does not
/// support pre-votes. Those epochs must not interrupt the real voters' election.
#[test]
fn epochs_of_a_wiped_voter_do_not_disrupt_an_election() {
    let emptied = ReplicaKey { id: 2, ..key(9) };
    let stored = stored_with_voters(election(1, None), &[1, 2, 3]);
    let mut replica = Replica::open(config(1, &[]), stored);
    replica
        .raft
        .on_introduced(replica.now, 2, &process(emptied, 1));
    let epoch = replica.raft.epoch();
    let vote = VoteRequest {
        replica: emptied,
        ..vote_request(2, 7, at(0, 0))
    };
    send(&mut replica, None, &Request::Vote(vote));
    while replica.raft.role() != Role::Prospective {
        replica.elapse(100);
    }
    let (_, id, _) = (replica.take_sent().into_iter())
        .find(|(to, _, request)| *to == 2 && matches!(request, Request::Vote(_)))
        .expect("a pre-vote");
    let fenced = Response::Vote(VoteResponse {
        error: ErrorCode::FENCED_LEADER_EPOCH,
        leader: LeaderInfo {
            epoch: Epoch(7),
            ..LeaderInfo::default()
        },
        granted: false,
    });
    replica.act(|raft, now, out| {
        raft.on_peer_response(now, (2, id), None, &fenced, &[], Vec::new(), out);
    });
    let state = (replica.raft.role(), replica.raft.epoch());
    assert_eq!(state, (Role::Prospective, epoch));
}

#[test]
fn vote_from_an_empty_log_is_ignored_only_by_a_candidate_with_a_legacy_log() {
    for (joined_epoch, last_epoch, role) in [
        (1, None, Role::Candidate),
        (0, Some(Epoch(1)), Role::Candidate),
        (0, None, Role::Prospective),
    ] {
        let history = StoredHistory {
            joined_epoch: Epoch(joined_epoch),
            ..StoredHistory::default()
        };
        let mut replica = open_node(&[1, 2, 3], election(1, None), 3, history);
        replica
            .raft
            .on_introduced(replica.now, 2, &process(key(2), 1));
        while replica.raft.role() != Role::Prospective {
            replica.elapse(100);
        }
        let (_, id, _) = (replica.take_sent().into_iter())
            .rfind(|(to, _, request)| *to == 2 && matches!(request, Request::Vote(_)))
            .expect("a pre-vote");
        let mut voter = metadata_with_history(0);
        voter.log_lineage.last_epoch = last_epoch;
        replica.act(|raft, now, out| {
            raft.on_peer_response(
                now,
                (2, id),
                Some(voter),
                &granted_vote(1),
                &[],
                Vec::new(),
                out,
            );
        });
        assert_eq!(replica.raft.role(), role, "{joined_epoch} {last_epoch:?}");
    }
}

#[test]
fn sole_voter_stores_its_history_id_before_its_first_record() {
    let config = config(1, &[1]);
    let options = start_options(&config);
    let mut written = None;
    let store_history = |write: &HistoryWrite| {
        assert!(write.needs_fsync);
        written = Some(write.content.history_id.id);
        true // The write has succeeded.
    };
    let (empty, out) = (StoredState::default(), &mut Outputs::new());
    let raft = Raft::open(config, empty, options, store_history, Instant(0), out);
    assert_eq!(written, Some(GENERATED_HISTORY_ID));
    assert_eq!(raft.history_id().id, GENERATED_HISTORY_ID);
    assert_eq!(raft.log_end_offset(), Offset(0));
}

#[test]
fn restored_sole_voter_does_not_lead_if_a_quorum_from_the_same_backup_contacts_it() {
    let mut alone = sole_voter(9, 0);
    let peer = SenderMetadata {
        history_id: HistoryId {
            restore_origin_id: 9,
            id: 5,
        },
        ..metadata_with_history(5)
    };
    let vote = Request::Vote(pre_vote_request(2, 1, at(60, 1)));
    send(&mut alone, Some(peer), &vote);
    assert_eq!(alone.raft.role(), Role::Resigned);
}

#[test]
fn empty_replica_persists_the_leader_epoch_before_accepting_records() {
    let mut follower = voter(election(4, Some(2)), 0, 0, 0);
    let serve = |follower: &mut Replica| {
        respond(
            follower,
            None,
            fetch_response(2, 4, Some(9)),
            &[batch(0, 3, 1)],
        );
        follower.raft.log_end_offset()
    };
    assert_eq!(serve(&mut follower), Offset(0));
    let write = complete_history_write(&mut follower).expect("the epoch");
    assert_eq!(
        (write.content.joined_epoch, write.needs_fsync),
        (Epoch(4), true)
    );
    assert_eq!(serve(&mut follower), Offset(3));
}

/// A wiped node reuses its old directory id, and restarts after fetching only an old part of the
/// log that lists it as the sole voter. It must not elect itself.
#[test]
fn wiped_node_does_not_elect_itself_from_an_outdated_single_voter_set() {
    for (joined, leads) in [(4, false), (1, true)] {
        let mut stored = stored_with_voters(election(4, None), &[1]);
        stored.history = StoredHistory {
            joined_epoch: Epoch(joined),
            ..StoredHistory::default()
        };
        let mut replica = Replica::open(config(1, &[]), stored);
        for _ in 0..20 {
            replica.elapse(1_000);
        }
        assert_eq!(replica.raft.role() == Role::Leader, leads);
    }
}

/// A voter was down while the voter set moved into the log and node 4 was added. It accepts node 4
/// as candidate and leader only if it has already stored log version 1.
#[test]
fn voter_votes_for_an_unlisted_candidate_only_after_a_log_version_upgrade() {
    for (log_version, is_heard) in [(0, false), (1, true)] {
        let config = config(1, &[1, 2, 3]);
        let stored = StoredState {
            log_version,
            ..stored_state(&config, election(1, None), log_state(&[(1, 0)], 3))
        };
        let mut voter = Replica::open(config, stored);
        assert_eq!(voter.vote(vote_request(4, 3, at(9, 2))).granted, is_heard);
        assert_eq!(voter.begin(4, 3).error.is_none(), is_heard);
    }
}
