//! Tests of the failure detector: how long a follower with the default timeouts waits for a silent
//! leader before it starts an election.

use crate::replica::*;
use quorate_raft::*;

/// Creates a follower of voter 2 that has received one Fetch response, carrying `stamp`, and is
/// waiting for the next.
///
/// A stamp is the metadata on each Raft message that identifies the sender's log and the formats
/// that it can read.
fn follower(has_fast_failure_detection: bool, stamp: Option<SenderMetadata>) -> Replica {
    let config = config(1, &[1, 2, 3]);
    let stored = stored_state(&config, election(3, Some(2)), log_state(&[(1, 0)], 2));
    let options = StartOptions {
        has_fast_failure_detection,
        ..start_options(&config)
    };
    let mut replica = Replica::open_with(config, stored, options);
    let out = respond(&mut replica, stamp, &[]);
    replica.settle(out);
    replica
}

fn default_follower() -> Replica {
    follower(true, Some(SenderMetadata::default()))
}

fn respond(replica: &mut Replica, stamp: Option<SenderMetadata>, batches: &[BatchMeta]) -> Outputs {
    let (from, id, _) = replica.take_sent().pop().unwrap();
    let response = Response::Fetch(fetch_response(2, 3, None));
    let mut out = Outputs::new();
    replica.raft.on_peer_response(
        replica.now,
        (from, id),
        stamp,
        &response,
        batches,
        Vec::new(),
        &mut out,
    );
    out
}

fn respond_after(replica: &mut Replica, ms: u64) {
    (0..ms).for_each(|_| replica.elapse(1));
    let out = respond(replica, Some(SenderMetadata::default()), &[]);
    replica.settle(out);
    assert_eq!(replica.raft.role(), Role::Follower);
}

/// Fires timers until the follower requests pre-votes, and asserts that this took `ms` plus at most
/// 10 ms of jitter.
#[track_caller]
fn assert_stands_after(replica: &mut Replica, ms: u64) {
    let began = replica.now;
    while replica.raft.role() == Role::Follower {
        replica.now = replica.raft.next_deadline().unwrap();
        replica.elapse(0);
    }
    let waited = replica.now.ms_since(began);
    assert!((ms..=ms + 10).contains(&waited), "{waited} ms");
}

#[test]
fn follower_requests_short_fetch_waits_and_campaigns_when_the_leader_is_silent() {
    let mut replica = default_follower();
    assert!(matches!(&replica.take_sent()[0].2, Request::Fetch(fetch) if fetch.max_wait_ms == 100));
    assert_stands_after(&mut replica, 350);
}

#[test]
fn explicit_fetch_timeout_disables_fast_failure_detection() {
    assert_stands_after(&mut follower(false, Some(SenderMetadata::default())), 2_000);
}

#[test]
fn fast_failure_detection_is_off_if_the_leader_is_a_kafka_node() {
    assert_stands_after(&mut follower(true, None), 2_000);
}

#[test]
fn slow_leader_responses_temporarily_raise_the_failure_detector_timeout() {
    let quiet = [100; 600];
    for (delays, ms) in [
        (vec![300], 950),
        (vec![300, 900], 2_000),
        ([&[300], &quiet[..]].concat(), 350),
    ] {
        let mut replica = default_follower();
        delays
            .iter()
            .for_each(|ms| respond_after(&mut replica, *ms));
        assert_stands_after(&mut replica, ms);
    }
}

#[test]
fn local_process_pause_is_not_mistaken_for_leader_silence() {
    let mut replica = default_follower();
    replica.elapse(1_000);
    assert_stands_after(&mut replica, 125);
}

#[test]
fn slow_local_disk_is_not_mistaken_for_leader_silence() {
    let mut replica = default_follower();
    respond(
        &mut replica,
        Some(SenderMetadata::default()),
        &[batch(2, 3, 3)],
    );
    assert_stands_after(&mut replica, 2_000);
}

#[test]
fn backoff_after_an_error_does_not_count_as_response_delay() {
    let mut replica = default_follower();
    let (from, id, _) = replica.take_sent().pop().unwrap();
    let refusal = Response::Fetch(FetchResponse {
        error: ErrorCode::INVALID_VOTER_KEY,
        ..fetch_response(2, 3, None)
    });
    replica.act(|raft, now, out| {
        raft.on_peer_response(
            now,
            (from, id),
            Some(SenderMetadata::default()),
            &refusal,
            &[],
            Vec::new(),
            out,
        )
    });
    respond_after(&mut replica, 600);
    assert_stands_after(&mut replica, 350);
}
