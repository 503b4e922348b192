//! Tests of when a leader starts an automatic leadership transfer, and which successor it chooses.
//!
//! A voter is locked while it reports that it is not allowed to lead.

use crate::replica::*;
use quorate_raft::*;

const STEP_MS: u64 = 100;
const TERM_MIN_MS: u64 = 500;

/// Creates voter 1 of three, with the given leader priorities.
fn voter(priorities: &[(NodeId, i32)]) -> Replica {
    let mut config = config(1, &[1, 2, 3]);
    config.hand_over.priorities = priorities.to_vec();
    config.hand_over.term_min_ms = TERM_MIN_MS;
    Replica::start(config, 1, None, log_state(&[(1, 0)], 3))
}

/// Runs `leader` for up to `ms` while the `live` voters fetch from the end of its log. Returns the
/// first successor that it names if it resigns.
fn run(leader: &mut Replica, ms: u64, live: &[NodeId], locked: &[NodeId]) -> Option<NodeId> {
    run_with_stamps(leader, ms, live, |id| SenderMetadata {
        is_ineligible_to_lead: locked.contains(&id),
        ..SenderMetadata::default()
    })
}

/// Works like [`run`] with all voters live, of which those in `building` lack their key index.
fn run_while_building(leader: &mut Replica, ms: u64, building: &[NodeId]) -> Option<NodeId> {
    run_with_stamps(leader, ms, &[2, 3], |id| SenderMetadata {
        is_building_key_index: building.contains(&id),
        ..SenderMetadata::default()
    })
}

fn run_with_stamps(
    leader: &mut Replica,
    ms: u64,
    live: &[NodeId],
    stamp_of: impl Fn(NodeId) -> SenderMetadata,
) -> Option<NodeId> {
    (0..ms / STEP_MS).find_map(|_| {
        for id in live {
            let stamp = Some(stamp_of(*id));
            let request = Request::Fetch(FetchRequest {
                max_wait_ms: 50,
                high_watermark: leader.raft.high_watermark(),
                ..fetch_request(*id, 2, at(4, 2))
            });
            let token = leader.new_token();
            leader.act(|raft, now, out| {
                raft.on_peer_request(now, token, None, stamp, &request, out);
            });
        }
        leader.elapse(STEP_MS);
        let mut sent = leader.take_sent().into_iter();
        sent.find_map(|(_, _, request)| match request {
            Request::EndQuorumEpoch(end) => Some(end.preferred_candidates[0].id),
            _ => None,
        })
    })
}

#[test]
fn leader_with_a_damaged_log_does_not_transfer_to_an_ineligible_voter() {
    let mut leader = voter(&[]).elected();
    assert_eq!(run(&mut leader, STEP_MS, &[2, 3], &[2]), None);
    let range = OffsetRange {
        first: Offset(0),
        end: Offset(1),
    };
    leader.act(|raft, now, out| raft.on_log_damaged(now, range, out));
    assert_eq!(run(&mut leader, 10_000, &[2, 3], &[2]), Some(3));
}

#[test]
fn leader_with_a_full_disk_keeps_leading_until_a_successor_is_eligible() {
    let mut leader = voter(&[]).elected();
    leader.act(|raft, now, out| raft.on_disk_room(now, false, out));
    assert_eq!(run(&mut leader, 10_000, &[2, 3], &[2, 3]), None);
    assert_eq!(run(&mut leader, 10_000, &[2, 3], &[2]), Some(3));
}

#[test]
fn priority_transfer_skips_a_voter_that_is_ineligible_to_lead() {
    let mut leader = voter(&[(2, 9), (3, 5)]).elected();
    assert_eq!(run(&mut leader, 10_000, &[2, 3], &[2]), Some(3));
}

#[test]
fn leader_that_cannot_go_on_chooses_a_last_resort_only_if_no_other_voter_can_lead() {
    let causes: [fn(&mut Replica); 4] = [
        |leader| leader.act(Raft::shutdown),
        |leader| leader.act(|raft, now, out| raft.on_disk_room(now, false, out)),
        |leader| {
            let (first, end) = (Offset(0), Offset(1));
            leader.act(|raft, now, out| raft.on_log_damaged(now, OffsetRange { first, end }, out));
        },
        // The leader's disk has stalled, which takes a fetch timeout to detect.
        |_| {},
    ];
    for (number, cause) in causes.into_iter().enumerate() {
        for (locked, successor) in [(&[][..], 3), (&[3], 2)] {
            let mut leader = voter(&[(2, -1)]);
            leader.is_stalled = number == 3;
            let mut leader = leader.elected();
            assert_eq!(run(&mut leader, STEP_MS, &[2, 3], locked), None);
            cause(&mut leader);
            let named = run(&mut leader, 10_000, &[2, 3], locked);
            assert_eq!(named, Some(successor), "cause {number}");
        }
    }
}

#[test]
fn leader_without_a_key_index_does_not_choose_a_last_resort() {
    let mut leader = voter(&[(2, -1)]).elected();
    leader.act(|raft, now, _| raft.set_building_key_index(now, true));
    assert_eq!(run_while_building(&mut leader, 10_000, &[3]), None);
    assert_eq!(run_while_building(&mut leader, 1_000, &[]), Some(3));
}

#[test]
fn last_resort_leads_until_another_voter_can_even_without_a_key_index() {
    let mut leader = voter(&[(1, -1)]).elected();
    assert_eq!(run(&mut leader, 10_000, &[2, 3], &[2, 3]), None);
    assert!(run_while_building(&mut leader, 500, &[2, 3]).is_some());
}

#[test]
fn leader_stays_if_all_voters_are_last_resorts() {
    let mut leader = voter(&[(1, -1), (2, -1), (3, -1)]).elected();
    assert_eq!(run(&mut leader, 10_000, &[2, 3], &[]), None);
}

#[test]
fn leader_without_a_key_index_leads_until_another_voter_has_one() {
    let mut leader = voter(&[]).elected();
    leader.act(|raft, now, _| raft.set_building_key_index(now, true));
    assert_eq!(run_while_building(&mut leader, 10_000, &[2, 3]), None);
    assert_eq!(run_while_building(&mut leader, 1_000, &[2]), Some(3));
}

#[test]
fn leader_whose_key_index_is_built_quickly_keeps_leading() {
    let mut leader = voter(&[]).elected();
    leader.act(|raft, now, _| raft.set_building_key_index(now, true));
    assert_eq!(run_while_building(&mut leader, 800, &[]), None);
    leader.act(|raft, now, _| raft.set_building_key_index(now, false));
    assert_eq!(run_while_building(&mut leader, 10_000, &[]), None);
}

#[test]
fn priority_transfer_waits_for_the_key_index_of_the_preferred_voter() {
    let mut leader = voter(&[(2, 9)]).elected();
    assert_eq!(run_while_building(&mut leader, 10_000, &[2]), None);
    assert_eq!(run_while_building(&mut leader, 10_000, &[]), Some(2));
}

#[test]
fn resigning_leader_names_a_voter_without_a_key_index_last() {
    for (building, successor) in [(2, 3), (3, 2)] {
        let mut leader = voter(&[]).elected();
        assert_eq!(run_while_building(&mut leader, STEP_MS, &[building]), None);
        leader.act(|raft, now, out| raft.end_own_epoch(now, "a test asks for it", out));
        assert_eq!(run(&mut leader, STEP_MS, &[], &[]), Some(successor));
    }
}

/// Checks that a leader with a stalled disk transfers leadership as soon as another voter is
/// allowed to lead.
///
/// The stall is detected after 2 s. A transfer to a voter that may not lead would then block the
/// transfer to voter 3 until it times out, 1 s later.
#[test]
fn leader_with_a_stalled_disk_transfers_as_soon_as_a_successor_is_eligible() {
    let mut stalled = voter(&[]);
    stalled.is_stalled = true;
    let mut leader = stalled.elected();
    assert_eq!(run(&mut leader, 2_200, &[2, 3], &[2, 3]), None);
    assert_eq!(run(&mut leader, 500, &[2, 3], &[2]), Some(3));
}

/// Creates a leader that prefers voter 2, and is transferring leadership to the silent voter 3 at
/// an operator's request. Its periodic check for a higher-priority voter has become due during that
/// transfer. Also returns the token of the operator's request.
fn review_during_transfer() -> (Replica, RequestToken) {
    let mut leader = voter(&[(2, 9)]).elected();
    let token = leader.request(Request::EndQuorumEpoch(EndQuorumEpochRequest {
        leader_id: 1,
        epoch: Epoch(2),
        preferred_candidates: vec![ReplicaKey::of(3)],
        endpoint: None,
        has_slow_disk: false,
    }));
    assert_eq!(run(&mut leader, TERM_MIN_MS + STEP_MS, &[2], &[]), None);
    assert_eq!(leader.answer(token), None);
    (leader, token)
}

#[test]
fn leader_priority_check_does_not_abort_a_manual_leadership_transfer() {
    let (mut leader, token) = review_during_transfer();
    assert_eq!(run(&mut leader, STEP_MS, &[2, 3], &[]), Some(3));
    let Some(Response::EndQuorumEpoch(response)) = leader.answer(token) else {
        panic!("the operator got no response");
    };
    assert_eq!(response.error, ErrorCode::NONE);
}

#[test]
fn leader_priority_checks_resume_after_a_manual_transfer_times_out() {
    let (mut leader, _) = review_during_transfer();
    assert!(leader.raft.next_deadline() > Some(leader.now));
    assert_eq!(run(&mut leader, 3_000, &[2], &[]), Some(2));
}
