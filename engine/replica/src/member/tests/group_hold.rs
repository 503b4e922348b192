//! Tests which drivers see a hold, and what ends it.

use super::*;
use quorate_raft::{DiskTrouble, FetchRequest, RequestToken};

const FLUSH_MS: u64 = 8;
/// A number of commits after which the leader trusts its forecasts.
const COMMITS: u64 = 40;

impl Harness {
    /// Sends a Fetch of voter 2, which acknowledges the whole log and waits for more records.
    fn acknowledge(&mut self, token: u64) {
        let epoch = self.member.replica.raft().epoch();
        let fetch = Request::Fetch(FetchRequest {
            replica: introduction(2).replica,
            current_leader_epoch: epoch,
            fetch_offset: self.appended,
            last_fetched_epoch: epoch,
            max_wait_ms: 500,
            max_bytes: 1 << 20,
            high_watermark: Some(self.appended),
            wants_lag: false,
            session: None,
            trouble: DiskTrouble::default(),
            cleanup: None,
            connection: 0,
        });
        let replica = &mut self.member.replica;
        replica.on_stamped_request(
            self.now,
            RequestToken(token),
            Some(&introduction(2)),
            None,
            &fetch,
        );
        self.run_iteration();
    }
}

/// Returns a leader whose two clients have appended again after every commit. Since the last
/// commit, only one of them has.
fn leader_that_expects_a_client(enables_hold: bool) -> Harness {
    let mut harness = Harness::leader(3);
    if enables_hold {
        harness.member.enable_write_group_hold();
    }
    harness
        .member
        .replica
        .on_introduced(harness.now, 2, &introduction(2));
    let version = harness.member.replica.raft().holders_version();
    harness.member.replica.on_holders_stored(version);
    harness.acknowledge(0);
    for commit in 1..=COMMITS {
        harness.produce();
        harness.produce();
        harness.advance_time(FLUSH_MS);
        harness.member.record_flush_duration(FLUSH_MS * 1_000_000);
        harness.flush();
        harness.acknowledge(commit);
    }
    assert_eq!(harness.results, [ErrorCode::NONE; 2 * COMMITS as usize]);
    harness.replicated = 0;
    harness.produce();
    harness
}

fn holding_leader() -> Harness {
    let harness = leader_that_expects_a_client(true);
    assert!(harness.member.write_hold_deadline().is_some());
    assert_eq!(harness.replicated, 0);
    harness
}

#[track_caller]
fn assert_not_held(harness: &Harness) {
    assert_eq!(harness.member.write_hold_deadline(), None);
    assert_eq!(harness.replicated, 1);
}

#[test]
fn group_commit_delay_is_disabled_unless_the_driver_enables_it() {
    let harness = leader_that_expects_a_client(false);
    assert_not_held(&harness);
    assert!(harness.appended > harness.flushed);
}

#[test]
fn group_commit_delay_ends_when_the_expected_append_arrives() {
    let mut harness = holding_leader();
    harness.produce();
    assert_not_held(&harness);
}

#[test]
fn group_commit_delay_times_out_after_three_quarters_of_the_flush_time() {
    let mut harness = holding_leader();
    let hold_ms = FLUSH_MS * 3 / 4;
    let deadline = harness.now.instant.plus_ms(hold_ms);
    assert!(
        harness
            .member
            .schedule_next_iteration()
            .is_some_and(|at| at <= deadline)
    );
    harness.advance_time(hold_ms - 1);
    assert_eq!(harness.replicated, 0);
    harness.advance_time(1);
    assert_not_held(&harness);
}

#[test]
fn group_commit_delay_ends_when_a_proposal_is_forwarded() {
    let mut harness = holding_leader();
    harness.member.on_forwarded_proposal();
    harness.run_iteration();
    assert_not_held(&harness);
}

#[test]
fn group_commit_delay_ends_when_the_leader_resigns() {
    let mut harness = holding_leader();
    harness.member.stop_at_once(harness.now);
    harness.run_iteration();
    assert_eq!(harness.member.write_hold_deadline(), None);
}
