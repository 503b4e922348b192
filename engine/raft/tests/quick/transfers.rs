//! Tests of when a leader starts an automatic leadership transfer, and which successor it chooses.
//!
//! A voter is locked while it reports that it is not allowed to lead.

use crate::replica::*;
use quorate_raft::*;

const STEP_MS: u64 = 100;
const TERM_MIN_MS: u64 = 500;

/// Creates voter 1 of three, with the given leader priorities.
fn voter(priorities: &[(NodeId, u32)]) -> Replica {
    let mut config = config(1, &[1, 2, 3]);
    config.hand_over.priorities = priorities.to_vec();
    config.hand_over.term_min_ms = TERM_MIN_MS;
    Replica::start(config, 1, None, log_state(&[(1, 0)], 3))
}

/// Runs `leader` for up to `ms` while the `live` voters fetch from the end of its log. Returns the
/// first successor that it names if it resigns.
fn run(leader: &mut Replica, ms: u64, live: &[NodeId], locked: &[NodeId]) -> Option<NodeId> {
    (0..ms / STEP_MS).find_map(|_| {
        for id in live {
            let stamp = Some(SenderMetadata {
                is_ineligible_to_lead: locked.contains(id),
                ..SenderMetadata::default()
            });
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
