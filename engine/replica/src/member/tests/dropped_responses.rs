//! Tests that a response which the Raft core ignores has no effect on the replica.

use super::*;
use quorate_format::{
    Cleanup, CleanupPolicy, LoggedVoter, LoggedVoters, VoterListener, voters_batch,
};
use quorate_raft::FetchResponse;

/// A deposed leader may answer an old Fetch with a record that is never committed.
#[test]
fn cleanup_policy_in_a_dropped_fetch_response_is_not_applied() {
    let mut harness = Harness::leader(3);
    let voter = LoggedVoter {
        key: introduction(2).replica,
        listeners: vec![VoterListener {
            name: "CONTROLLER".to_owned(),
            endpoint: endpoint(),
        }],
        versions: (0, 1),
    };
    let voters = LoggedVoters {
        voters: vec![voter],
        policy: Some(CleanupPolicy {
            cleanup: Cleanup::Delete,
            ..CleanupPolicy::default()
        }),
        ..LoggedVoters::default()
    };
    let records = voters_batch(Offset(1), Epoch(1), 0, false, &voters).into();
    let response = Response::Fetch(FetchResponse {
        error: ErrorCode::NONE,
        leader: LeaderInfo::default(),
        high_watermark: None,
        log_start_offset: Offset(0),
        diverging: None,
        records_from: None,
        cleanup: None,
        lag: None,
        next_offset: None,
        snapshot: None,
    });
    harness.receive_response(2, RequestId(u64::MAX), &response, &records);
    let replica = &harness.member.replica;
    assert_eq!(replica.cleanup_policy().cleanup, Cleanup::Keep);
}
