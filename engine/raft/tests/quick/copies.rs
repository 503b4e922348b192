//! Tests how a voter treats the voters of a clone of its quorum, and those of another timeline
//! after a rollback. Both have its history id.

use crate::replica::*;
use quorate_raft::*;

/// A voter's node id, and the numbers from which its directory id and its address are made.
type Member = (NodeId, NodeId, NodeId);

const SOLE_VOTER: &[Member] = &[(1, 1, 1)];
const ORIGINAL: &[Member] = &[(1, 1, 1), (2, 2, 2), (3, 3, 3)];
const CLONE: &[Member] = &[(1, 1, 11), (2, 12, 12), (3, 13, 13)];

fn to_voter(&(id, directory, address): &Member) -> Voter {
    Voter {
        key: ReplicaKey {
            id,
            ..key(directory)
        },
        endpoint: endpoint(address),
    }
}

/// Opens the member with index `own`, whose log has committed `members` at `voters_offset`.
fn open(members: &[Member], own: usize, voters_offset: i64) -> Replica {
    open_as(members[own], members, voters_offset)
}

fn open_as(own: Member, members: &[Member], voters_offset: i64) -> Replica {
    open_with_config(own, members, voters_offset, &[])
}

/// Works like [`open_as`]. If voters are `configured`, the replica led before its restart.
fn open_with_config(
    own: Member,
    members: &[Member],
    voters_offset: i64,
    configured: &[Member],
) -> Replica {
    let Voter { key, endpoint } = to_voter(&own);
    let record = VotersRecord {
        offset: Offset(voters_offset),
        voters: VoterSet::new(members.iter().map(to_voter).collect()),
        order: members.iter().map(|member| member.0).collect(),
        reassignment: None,
    };
    let history = StoredHistory {
        history_id: HistoryId {
            restore_origin_id: 0,
            id: 5,
        },
        committed_offset: Offset(voters_offset + 1),
        joined_epoch: Epoch(1),
        ..StoredHistory::default()
    };
    let election = ElectionState {
        epoch: Epoch(1),
        leader_id: (!configured.is_empty()).then_some(key.id),
        ..ElectionState::default()
    };
    let stored = StoredState {
        voters: vec![record],
        history,
        election,
        log: log_state(&[(1, 0)], voters_offset + 1),
        ..StoredState::default()
    };
    let configured = VoterSet::new(configured.iter().map(to_voter).collect());
    let config = Config::with_defaults(key, configured, endpoint);
    let mut replica = Replica::open(config, stored);
    replica.elapse(1);
    replica
}

/// Lets the second of `members` ask `callee` for its vote in epoch 9, at the address with this
/// number. Returns whether the callee has refused the caller as a node of another quorum.
fn is_refused(callee: &mut Replica, members: &[Member], address: NodeId) -> bool {
    is_refused_at(callee, members, address, Some(key(1)))
}

/// Works like [`is_refused`], given the replica that the caller has found at that address.
fn is_refused_at(
    callee: &mut Replica,
    members: &[Member],
    address: NodeId,
    reached: Option<ReplicaKey>,
) -> bool {
    let caller = open(members, 1, 8);
    let request = Request::Vote(VoteRequest {
        replica: to_voter(&members[1]).key,
        ..vote_request(2, 9, at(9, 1))
    });
    let to = Peer {
        id: 1,
        endpoint: endpoint(address),
    };
    let stamp = Some(caller.raft.sender_metadata_for(&to, &request, reached));
    let token = callee.new_token();
    callee.act(|raft, now, out| raft.on_peer_request(now, token, None, stamp, &request, out));
    let response = callee.answer(token).expect("a response");
    let is_refused = response.error() == ErrorCode::INCONSISTENT_VOTER_SET;
    assert_eq!(callee.raft.epoch() < Epoch(9), is_refused, "{response:?}");
    is_refused
}

#[test]
fn voter_refuses_a_voter_of_its_clone_at_any_address() {
    for address in [11, 13, 1] {
        let mut original = open(ORIGINAL, 0, 5);
        assert!(is_refused(&mut original, CLONE, address));
        let reasons = original.raft.rejected_peers().iter();
        let reasons = Vec::from_iter(reasons.map(|peer| peer.mismatch));
        assert_eq!(reasons, [PeerRejectionReason::Misdirected]);
        assert_eq!(original.conflicts(), 0);
    }
}

#[test]
fn voter_accepts_a_caller_that_differs_only_in_its_addresses_or_only_in_its_members() {
    let renamed: &[Member] = &[(1, 1, 11), (2, 2, 12), (3, 3, 13)];
    let replaced: &[Member] = &[(1, 1, 1), (2, 12, 12), (3, 13, 3)];
    // The last name leads to another voter of the same quorum, as after a swap of addresses.
    for (members, address) in [(renamed, 11), (replaced, 1), (replaced, 3)] {
        let mut callee = open(ORIGINAL, 0, 5);
        assert!(!is_refused(&mut callee, members, address), "{members:?}");
    }
}

/// Lets `caller` fetch from voter 1 at its original address, after that voter has got a new address
/// and a disk has been replaced. `crcs` are the checksums that the caller and the voter know for
/// the only epoch. The voter's log ends at offset 9. Returns whether it refuses the caller.
fn is_refused_at_old_address(mut caller: Replica, crcs: [Option<u32>; 2]) -> bool {
    let mut callee = open(&[(1, 1, 11), (2, 2, 12), (3, 13, 13)], 0, 8);
    let start = EpochStart {
        epoch: Epoch(1),
        start_offset: Offset(0),
    };
    caller.raft.on_epoch_start_read(start, crcs[0]);
    callee.raft.on_epoch_start_read(start, crcs[1]);
    let request = Request::Fetch(fetch_request(caller.raft.node_id(), 1, at(6, 1)));
    let to = Peer {
        id: 1,
        endpoint: endpoint(1),
    };
    let stamp = Some(caller.raft.sender_metadata_for(&to, &request, Some(key(1))));
    let token = callee.new_token();
    callee.act(|raft, now, out| raft.on_peer_request(now, token, None, stamp, &request, out));
    callee.answer(token).expect("a response").error() == ErrorCode::INCONSISTENT_VOTER_SET
}

#[test]
fn observer_at_an_old_address_is_refused_only_if_it_has_an_epoch_of_a_clone() {
    for (crcs, expected) in [
        ([Some(7), Some(7)], false),
        ([Some(7), None], false),
        ([None, Some(7)], false),
        ([Some(7), Some(8)], true),
    ] {
        let observer = open_as((4, 4, 4), ORIGINAL, 5);
        let is_refused = is_refused_at_old_address(observer, crcs);
        assert_eq!(is_refused, expected, "{crcs:?}");
    }
}

#[test]
fn removed_voter_at_an_old_address_is_accepted_only_if_it_is_known_to_lag() {
    for (voters_offset, crcs, expected) in [
        (5, [Some(7), Some(7)], false),
        (9, [Some(7), Some(7)], true),
        (5, [Some(7), Some(8)], true),
        (5, [Some(7), None], true),
        (5, [None, Some(7)], true),
    ] {
        let is_refused = is_refused_at_old_address(open(ORIGINAL, 2, voters_offset), crcs);
        assert_eq!(is_refused, expected, "{voters_offset} {crcs:?}");
    }
}

/// A voter that was removed while the others moved must find them, but a voter of a clone must not
/// verify the address of the original.
#[test]
fn probe_names_the_listed_address_of_its_receiver_only_while_there_is_a_leader() {
    let mut caller = open(CLONE, 1, 8);
    let probe = Request::Fetch(fetch_request(2, 0, at(0, 0)));
    let to = Peer {
        id: -1_000_000,
        endpoint: endpoint(1),
    };
    let names_address = |caller: &Replica| {
        let stamp = caller.raft.sender_metadata_for(&to, &probe, Some(key(1)));
        stamp.listed_address_checksum != 0
    };
    caller.elapse(100);
    assert!(names_address(&caller));
    (0..30).for_each(|_| caller.elapse(100));
    assert!(!names_address(&caller));
}

/// The quorum may need the vote of that observer.
#[test]
fn moved_observer_accepts_a_voter_that_knows_of_its_promotion() {
    let mut observer = open_as((1, 1, 21), &ORIGINAL[1..], 5);
    assert!(!is_refused(&mut observer, ORIGINAL, 21));
}

#[test]
fn sole_voter_stops_as_outgrown_only_if_the_callers_log_lists_its_address() {
    use PeerRejectionReason::{GrownClone, Misdirected, Outgrown};
    for (members, address, reached, reason) in [
        (CLONE, 11, Some(key(1)), Misdirected),
        (CLONE, 1, Some(key(1)), Misdirected),
        (CLONE, 1, None, GrownClone),
        (ORIGINAL, 1, Some(key(1)), Outgrown),
    ] {
        let mut alone = open(SOLE_VOTER, 0, 1);
        assert_eq!(alone.raft.role(), Role::Leader);
        assert!(is_refused_at(&mut alone, members, address, reached));
        assert_eq!(alone.raft.rejected_peers()[0].mismatch, reason);
        assert_eq!(alone.raft.clone_evidence().is_some(), reason == Outgrown);
    }
}

#[test]
fn sole_voter_waits_for_a_call_before_it_leads_only_if_its_configuration_lists_others() {
    let restart = |configured| open_with_config(SOLE_VOTER[0], SOLE_VOTER, 1, configured);
    assert_eq!(restart(SOLE_VOTER).raft.role(), Role::Leader);
    let [mut outgrown, mut shrunk] = [ORIGINAL, ORIGINAL].map(restart);
    for alone in [&mut outgrown, &mut shrunk] {
        alone.elapse(1_900);
        assert_eq!(alone.raft.role(), Role::Resigned);
    }
    assert!(is_refused(&mut outgrown, ORIGINAL, 1));
    assert!(outgrown.raft.clone_evidence().is_some());
    (0..2).for_each(|_| shrunk.elapse(100));
    assert_eq!(shrunk.raft.role(), Role::Leader);
}

/// An announcement of an earlier epoch may have been delayed since before the quorum shrank.
#[test]
fn sole_voter_stops_if_another_node_leads_its_log_in_its_epoch_or_a_later_one() {
    for (epochs_ahead, stops) in [(-1, false), (0, true), (3, true)] {
        let mut alone = open(SOLE_VOTER, 0, 1);
        let epoch = alone.raft.epoch().0 + epochs_ahead;
        let request = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
            voter: None,
            epoch: Epoch(epoch),
            leader_id: 2,
            endpoint: Some(endpoint(2)),
            holders: Vec::new(),
        });
        let to = Peer {
            id: 1,
            endpoint: endpoint(1),
        };
        let rival = open(ORIGINAL, 1, 8).elected();
        let stamp = Some(rival.raft.sender_metadata_for(&to, &request, None));
        let token = alone.new_token();
        alone.act(|raft, now, out| raft.on_peer_request(now, token, None, stamp, &request, out));
        assert_eq!(alone.raft.clone_evidence().is_some(), stops, "{epoch}");
        assert_eq!(alone.raft.role(), Role::Leader);
    }
}

#[test]
fn leader_resigns_if_a_voter_follows_another_leader_in_its_epoch() {
    let mut leader = open(ORIGINAL, 0, 5).elected();
    // The first announcements time out, and are sent again.
    (0..25).for_each(|_| leader.elapse(100));
    let epoch = leader.raft.epoch();
    leader.answer_all(|request| {
        let response = EpochResponse {
            error: ErrorCode::INVALID_REQUEST,
            leader: LeaderInfo {
                epoch,
                leader_id: Some(4),
                endpoint: Some(endpoint(4)),
            },
        };
        matches!(request, Request::BeginQuorumEpoch(_))
            .then_some(Response::BeginQuorumEpoch(response))
    });
    assert!(leader.conflicts() > 0);
    assert_eq!(leader.raft.role(), Role::Resigned);
}
