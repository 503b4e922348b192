//! The first leader of a quorum that all voters begin.

mod replica;

use quorate_raft::*;
use replica::*;

fn process(replica: ReplicaKey) -> Introduction {
    Introduction {
        replica,
        start: 1,
        voters: vec![1, 2, 3],
        endpoint: endpoint(replica.id),
        client_endpoint: None,
        kraft_version: 1,
        loads_snapshots: true,
    }
}

fn newcomer() -> Replica {
    let mut stored = StoredState::plain(ElectionState::default(), log_state(&[], 0));
    stored.founding = Founding::All;
    stored.history = Some((StoredHistory::default(), 0, 77));
    stored.process = Some((process(key(1)), Vec::new()));
    Replica::open(config(1, &[1, 2, 3]), stored)
}

/// Node 1, for which 2 and 3 have voted. Only its own log names the voters.
fn first_leader() -> Replica {
    elect(newcomer())
}

fn elect(mut leader: Replica) -> Replica {
    let empty = leader.raft.stamp();
    for id in [2, 3] {
        leader.raft.on_introduced(leader.now, id, &process(key(id)));
    }
    leader.elapse(5_000);
    for _ in ["pre-vote", "vote"] {
        for (to, id, request) in leader.take_sent() {
            let Request::Vote(vote) = request else {
                continue;
            };
            let response = granted(vote.epoch.0);
            leader.act(|raft, now, out| {
                raft.on_stamped_response(now, (to, id), empty, &response, &[], Vec::new(), out);
            });
        }
    }
    assert!(leader.raft.role() == Role::Leader && leader.raft.has_voters_in_log());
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

/// Otherwise the voter without records could begin a second quorum with two emptied ones.
#[test]
fn nothing_is_committed_until_each_voter_has_the_first_records() {
    let mut leader = first_leader();
    let end = leader.raft.log_end_offset();
    fetch(&mut leader, key(3), at(0, 0));
    fetch(&mut leader, key(2), at(end.0, 1));
    assert_eq!(leader.raft.high_watermark(), None);
    let awaited = leader.raft.awaited_voters(leader.now);
    assert_eq!(awaited, [(3, Awaited::Silent)]);
    fetch(&mut leader, key(3), at(end.0, 1));
    assert_eq!(leader.raft.high_watermark(), Some(end));
    assert_eq!(leader.raft.awaited_voters(leader.now), []);
}

/// After a crash it would have no records, and its vote would make no majority.
#[test]
fn nothing_is_committed_until_the_leader_has_flushed_the_first_records_too() {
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
fn a_voter_that_was_emptied_after_its_vote_is_not_awaited() {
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

/// The first leader resigns for want of a majority. Whether `voters` elect it again in a minute.
fn is_elected_again(leader: &mut Replica, voters: &[NodeId], stamp: Option<Stamp>) -> bool {
    (0..300).any(|_| {
        leader.elapse(200);
        for (to, id, request) in leader.take_sent() {
            if let Request::Vote(vote) = request
                && voters.contains(&to)
            {
                let response = granted(vote.epoch.0);
                leader.act(|raft, now, out| {
                    raft.on_stamped_response(now, (to, id), stamp, &response, &[], Vec::new(), out);
                });
            }
        }
        leader.raft.role() == Role::Leader && leader.raft.epoch() > Epoch(1)
    })
}

/// Voter 2 may be a copy from before the founding, and have committed records with voter 3 since.
#[test]
fn a_founder_without_records_elects_a_leader_only_with_all_others() {
    let mut leader = first_leader();
    let empty = newcomer().raft.stamp();
    assert!(!is_elected_again(&mut leader, &[2], empty));
    assert!(is_elected_again(&mut leader, &[2, 3], empty));
}

#[test]
fn a_later_leader_waits_for_each_voter_too() {
    let mut leader = first_leader();
    let stamp = leader.raft.stamp();
    assert!(is_elected_again(&mut leader, &[2], stamp));
    let end = at(leader.raft.log_end_offset().0, leader.raft.epoch().0);
    fetch(&mut leader, key(2), end);
    assert_eq!(leader.raft.high_watermark(), None);
    fetch(&mut leader, key(3), end);
    assert_eq!(leader.raft.high_watermark(), Some(end.offset));
}

/// A node logs no conflicts during the founding, so that must end.
#[test]
fn the_founding_ends_when_the_first_commit_is_stored() {
    let mut leader = first_leader();
    let end = at(leader.raft.log_end_offset().0, 1);
    assert!(leader.raft.is_in_founding());
    for id in [2, 3] {
        fetch(&mut leader, key(id), end);
    }
    while leader.raft.next_history_write(leader.now).is_some() {
        leader.raft.on_history_written(leader.now, true);
    }
    assert!(leader.raft.is_founder() && !leader.raft.is_in_founding());
}
