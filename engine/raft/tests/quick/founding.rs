//! Tests of the first election and commit when bootstrap requires all voters
//! (`BootstrapPolicy::All`).

use crate::replica::*;
use quorate_raft::*;

fn process(replica: ReplicaKey) -> Introduction {
    Introduction {
        replica,
        start: first_start_id(),
        voters: vec![1, 2, 3],
        endpoint: endpoint(replica.id),
        client_endpoint: None,
    }
}

fn newcomer() -> Replica {
    let options = StartOptions {
        bootstrap_policy: BootstrapPolicy::All,
        ..StartOptions::new(process(key(1)), GENERATED_HISTORY_ID)
    };
    Replica::open_with(config(1, &[1, 2, 3]), StoredState::default(), options)
        .with_manual_identity_files()
}

/// Creates node 1 and elects it with the votes of nodes 2 and 3. Its voters record has not been
/// replicated yet.
fn first_leader() -> Replica {
    elect(newcomer())
}

fn elect(mut leader: Replica) -> Replica {
    let empty = Some(leader.raft.sender_metadata());
    for id in [2, 3] {
        leader.raft.on_introduced(leader.now, id, &process(key(id)));
    }
    leader.elapse(5_000);
    for _ in ["pre-vote", "vote"] {
        for (to, id, request) in leader.take_sent() {
            let Request::Vote(vote) = request else {
                continue;
            };
            let response = granted_vote(vote.epoch.0);
            leader.act(|raft, now, out| {
                raft.on_peer_response(now, (to, id), empty, &response, &[], Vec::new(), out);
            });
        }
    }
    assert_eq!(leader.raft.role(), Role::Leader);
    assert!(leader.delays_victory || leader.raft.has_voters_in_log());
    leader
}

fn fetch(leader: &mut Replica, replica: ReplicaKey, position: OffsetAndEpoch) {
    let request = FetchRequest {
        replica,
        max_wait_ms: 0,
        ..fetch_request(replica.id, leader.raft.epoch().0, position)
    };
    assert_eq!(leader.fetch_error(request), ErrorCode::NONE);
}

/// The first commit needs every voter. Otherwise a voter that is still empty could bootstrap a
/// second quorum after the other two are wiped.
#[test]
fn first_commit_waits_until_each_voter_has_the_bootstrap_records() {
    let mut leader = first_leader();
    let end = leader.raft.log_end_offset();
    fetch(&mut leader, key(3), at(0, 0));
    fetch(&mut leader, key(2), at(end.0, 1));
    assert_eq!(leader.raft.high_watermark(), None);
    let awaited = leader.raft.voters_blocking_bootstrap(leader.now);
    assert_eq!(awaited, [(3, BootstrapBlocker::Silent)]);
    fetch(&mut leader, key(3), at(end.0, 1));
    assert_eq!(leader.raft.high_watermark(), Some(end));
    assert_eq!(leader.raft.voters_blocking_bootstrap(leader.now), []);
}

/// The first commit needs the leader's own flush. Otherwise a crash would leave the leader with an
/// empty log, and its vote would not count towards a majority.
#[test]
fn first_commit_waits_until_the_leader_has_flushed_the_bootstrap_records() {
    let mut stalled = newcomer();
    stalled.is_stalled = true;
    let mut leader = elect(stalled);
    let end = leader.raft.log_end_offset();
    for id in [2, 3] {
        fetch(&mut leader, key(id), at(end.0, 1));
    }
    assert_eq!(leader.raft.high_watermark(), None);
    leader.act(|raft, now, out| raft.on_flushed(now, raft.generation(), end, out));
    assert_eq!(leader.raft.high_watermark(), Some(end));
}

#[test]
fn bootstrap_does_not_wait_for_a_voter_wiped_after_its_vote() {
    let mut leader = first_leader();
    let end = leader.raft.log_end_offset();
    fetch(
        &mut leader,
        ReplicaKey::new(3, DirectoryId([99; 16])),
        at(0, 0),
    );
    fetch(&mut leader, key(2), at(end.0, 1));
    assert_eq!(leader.raft.high_watermark(), Some(end));
}

/// Returns whether `leader`, which resigns because no follower fetches, is re-elected within a
/// minute when only `voters` grant their votes.
fn is_elected_again(
    leader: &mut Replica,
    voters: &[NodeId],
    stamp: Option<SenderMetadata>,
) -> bool {
    (0..300).any(|_| {
        leader.elapse(200);
        grant_votes(leader, voters, stamp);
        leader.raft.role() == Role::Leader && leader.raft.epoch() > Epoch(1)
    })
}

/// The vote of empty voter 2 counts only in a unanimous election. Its directory may be a copy from
/// before the bootstrap, while the original has since committed records with voter 3.
#[test]
fn vote_of_a_voter_with_an_empty_log_counts_only_in_a_unanimous_election() {
    let mut leader = first_leader();
    let empty = Some(newcomer().raft.sender_metadata());
    assert!(!is_elected_again(&mut leader, &[2], empty));
    assert!(is_elected_again(&mut leader, &[2, 3], empty));
}

#[test]
fn rejected_node_of_an_unsupported_release_still_prevents_a_second_bootstrap() {
    let mut node = newcomer();
    let stamp = Some(SenderMetadata {
        is_unsupported_release: true,
        history_id: HistoryId {
            restore_origin_id: 0,
            id: 5,
        },
        ..SenderMetadata::default()
    });
    let vote = Request::Vote(vote_request(2, 9, at(99, 8)));
    node.act(|raft, now, out| raft.on_peer_request(now, RequestToken(1), None, stamp, &vote, out));
    assert_eq!(
        node.raft.rejected_peers()[0].mismatch,
        PeerRejectionReason::UnsupportedRelease
    );
    assert!(node.raft.awaits_existing_quorum());
}

#[test]
fn leader_elected_mid_bootstrap_needs_all_voters_for_the_first_commit() {
    let mut leader = first_leader();
    let stamp = Some(leader.raft.sender_metadata());
    assert!(is_elected_again(&mut leader, &[2], stamp));
    let end = at(leader.raft.log_end_offset().0, leader.raft.epoch().0);
    fetch(&mut leader, key(2), end);
    assert_eq!(leader.raft.high_watermark(), None);
    fetch(&mut leader, key(3), end);
    assert_eq!(leader.raft.high_watermark(), Some(end.offset));
}

/// Checks that the bootstrap of a new quorum ends once its first commit is persisted.
///
/// The bootstrap phase must end, because a node does not log conflicts while it lasts.
#[test]
fn bootstrap_ends_when_the_first_commit_is_stored() {
    let mut leader = first_leader();
    let end = at(leader.raft.log_end_offset().0, 1);
    assert!(leader.raft.is_bootstrapping());
    for id in [2, 3] {
        fetch(&mut leader, key(id), end);
    }
    while leader.raft.next_history_write(leader.now).is_some() {
        leader.raft.on_history_written(leader.now, true);
    }
    assert!(leader.raft.took_part_in_bootstrap() && !leader.raft.is_bootstrapping());
}

/// Checks that a majority of empty voters never creates a quorum while another voter does not
/// respond.
///
/// The silent voter may never have started, or may be the only one that still has its disk. Tests
/// with real nodes can only watch this situation for a few seconds.
#[test]
fn majority_with_empty_logs_never_bootstraps_while_a_voter_is_unresponsive() {
    const HOUR_MS: u64 = 3_600_000;
    const STEP_MS: u64 = 200;
    let mut node = newcomer();
    let empty = Some(node.raft.sender_metadata());
    let mut wins_with = |voters: &[NodeId]| {
        (0..HOUR_MS / STEP_MS).any(|_| {
            for id in voters {
                node.raft.on_introduced(node.now, *id, &process(key(*id)));
            }
            node.elapse(STEP_MS);
            grant_votes(&mut node, voters, empty);
            node.raft.role() == Role::Leader
        })
    };
    assert!(!wins_with(&[2]));
    assert!(wins_with(&[2, 3]));
}

/// Grants the votes and pre-votes that `node` has requested from `voters`.
fn grant_votes(node: &mut Replica, voters: &[NodeId], stamp: Option<SenderMetadata>) {
    for (to, id, request) in node.take_sent() {
        if let Request::Vote(vote) = request
            && voters.contains(&to)
        {
            let response = granted_vote(vote.epoch.0);
            node.act(|raft, now, out| {
                raft.on_peer_response(now, (to, id), stamp, &response, &[], Vec::new(), out);
            });
        }
    }
}

/// Such an observer could otherwise be added as a voter that has no record and cannot vote.
#[test]
fn empty_observer_is_not_caught_up_with_a_leader_that_has_no_high_watermark() {
    for delays_victory in [false, true] {
        let mut candidate = newcomer();
        candidate.delays_victory = delays_victory;
        let mut leader = elect(candidate);
        leader.fetch(fetch_request(7, 1, at(0, 0)));
        for output in std::mem::take(&mut leader.done) {
            if let Output::PersistElection { seq, .. } = output {
                leader.act(|raft, now, out| raft.on_election_persisted(now, seq, out));
            }
        }
        assert_eq!(leader.raft.high_watermark(), None);
        let description = leader.raft.describe(leader.now).expect("a leader");
        assert_eq!(description.observers[0].last_caught_up, None);
    }
}

/// Sends a BeginQuorumEpoch from node 2 at `host`, whose log has the history `id`, or none if that
/// is 0. Returns whether `node` has entered the new epoch.
fn follows(node: &mut Replica, host: &str, id: u64) -> bool {
    let epoch = Epoch(node.raft.epoch().0 + 1);
    let sender = Introduction {
        endpoint: Endpoint::new(host, 9093),
        ..process(key(2))
    };
    let mut stamp = SenderMetadata::default();
    stamp.history_id.id = id;
    let request = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: Some(key(1)),
        leader_id: 2,
        epoch,
        endpoint: Some(sender.endpoint.clone()),
        holders: Vec::new(),
    });
    let token = node.new_token();
    node.act(|raft, now, out| {
        raft.on_peer_request(now, token, Some(&sender), Some(stamp), &request, out);
    });
    node.raft.epoch() == epoch
}

#[test]
fn founder_with_records_but_no_history_id_ignores_an_unlisted_quorum() {
    let mut founder = first_leader();
    assert!(follows(&mut founder, "node2", 0));
    assert!(!founder.raft.history_id().is_known());
    assert!(!follows(&mut founder, "other-quorum", 6));
    assert!(follows(&mut founder, "node2", 5));
}

#[test]
fn founder_follows_a_peer_under_an_alias_that_it_met_before_the_history_began() {
    let mut founder = first_leader();
    assert!(follows(&mut founder, "alias", 0));
    assert!(follows(&mut founder, "alias", 5));
}

#[test]
fn empty_node_that_has_met_its_quorum_accepts_only_that_history_from_unlisted_hosts() {
    let mut node = newcomer();
    assert!(follows(&mut node, "node2", 5));
    assert!(!follows(&mut node, "other-quorum", 6));
    assert!(follows(&mut node, "added-later", 5));
}
