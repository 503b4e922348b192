//! Tests which appends wait as bulk, in which order they continue, and the pace of catch-up.

use super::*;
use quorate_raft::{DiskTrouble, FetchRequest, RequestToken};

const LARGE_KB: usize = 900;
/// A commit latency at which the window holds two large appends.
const COMMIT_MS: u64 = 45;

fn batch_of(kilobytes: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord::value(1_000, &vec![7; kilobytes * 1000]));
    builder.build()
}

impl Harness {
    fn send_kb(&mut self, connection: u64, kilobytes: usize) {
        self.send(connection, 60_000, batch_of(kilobytes));
    }

    /// Returns the sizes in kilobytes of the batches that clients have appended, in log order.
    fn appended_kb(&self) -> Vec<usize> {
        let sizes = self.appended_sizes.iter().map(|bytes| bytes / 1000);
        sizes.filter(|kilobytes| *kilobytes > 0).collect()
    }

    fn commit_everything(&mut self) {
        for _ in 0..1000 {
            self.advance_time(COMMIT_MS);
            if self.flushed == self.appended {
                return assert_eq!(self.member.service.waiting_appends(), 0);
            }
            self.flush();
        }
        panic!("the appends never end");
    }

    /// Sends a Fetch of replica `id` for the records from `offset`.
    fn fetch_from(&mut self, id: NodeId, token: u64, offset: Offset) {
        let epoch = self.member.replica.raft().epoch();
        let fetch = Request::Fetch(FetchRequest {
            replica: introduction(id).replica,
            current_leader_epoch: epoch,
            fetch_offset: offset,
            last_fetched_epoch: epoch,
            max_wait_ms: 500,
            max_bytes: 1 << 20,
            high_watermark: None,
            wants_lag: false,
            session: None,
            trouble: DiskTrouble::default(),
            cleanup: None,
            connection: 0,
        });
        let replica = &mut self.member.replica;
        replica.on_stamped_request(self.now, RequestToken(token), None, None, &fetch);
        self.run_iteration();
    }
}

#[test]
fn small_append_overtakes_the_bulk_of_other_connections_but_not_of_its_own() {
    let mut harness = Harness::leader(1);
    for (connection, kilobytes) in [(1, 900), (1, 901), (1, 1), (2, 902), (3, 2)] {
        harness.send_kb(connection, kilobytes);
    }
    assert_eq!(harness.appended_kb(), [900, 2]);
    assert_eq!(harness.member.service.waiting_appends(), 5);
    harness.commit_everything();
    assert_eq!(harness.appended_kb(), [900, 2, 901, 902, 1]);
    assert_eq!(harness.results, [ErrorCode::NONE; 5]);
}

#[test]
fn leader_sleeps_while_bulk_waits_and_wakes_when_a_commit_makes_room() {
    let mut harness = Harness::leader(1);
    (0..4).for_each(|_| harness.send_kb(1, LARGE_KB));
    assert!(harness.member.service.next_deadline() > Some(harness.now.instant));
    harness.report_flush();
    harness.drain();
    assert!(harness.member.service.next_deadline() <= Some(harness.now.instant));
}

#[test]
fn pipelined_medium_appends_count_as_bulk_and_many_small_connections_do_not() {
    for (connections, appended) in [(1, 20..=60), (200, 200..=200)] {
        let mut harness = Harness::leader(1);
        for number in 0..200 {
            harness.send_kb(number % connections, 10);
        }
        assert!(appended.contains(&harness.appended_kb().len()));
        harness.commit_everything();
        assert_eq!(harness.results, [ErrorCode::NONE; 200]);
    }
}

#[test]
fn waiting_append_times_out_on_time_and_leaves_no_gap_in_its_connection() {
    let mut harness = Harness::leader(1);
    for (timeout_ms, kilobytes) in [(60_000, 900), (60_000, 201), (1_000, 202), (60_000, 203)] {
        harness.send(1, timeout_ms, batch_of(kilobytes));
    }
    harness.advance_time(900);
    assert_eq!((harness.appended_kb().len(), harness.results.len()), (1, 0));
    harness.advance_time(100);
    assert_eq!(harness.results, [ErrorCode::REQUEST_TIMED_OUT]);
    assert_eq!(harness.appended_kb(), [900, 201, 202]);
    harness.commit_everything();
    assert_eq!(harness.appended_kb(), [900, 201, 202, 203]);
}

#[test]
fn closed_connection_loses_its_waiting_appends_unless_they_need_no_response() {
    for (acks, expected) in [(-1, &[900, 903][..]), (0, &[900, 901, 902, 903])] {
        let mut harness = Harness::leader(1);
        for kilobytes in [900, 901, 902] {
            harness.send_with_acks(1, acks, 60_000, batch_of(kilobytes));
        }
        harness.send_kb(2, 903);
        let closed = [ConnectionId::of_number(1)];
        harness.member.service.forget(Lane::Clients, &closed);
        harness.commit_everything();
        assert_eq!(harness.appended_kb(), expected);
    }
}

#[test]
fn shutdown_rejects_waiting_appends_and_commits_the_others() {
    let mut harness = Harness::leader(1);
    (0..4).for_each(|_| harness.send_kb(1, LARGE_KB));
    harness.member.stop(harness.now);
    harness.run_iteration();
    assert_eq!(harness.results, [ErrorCode::NOT_LEADER_OR_FOLLOWER; 3]);
    harness.flush();
    assert_eq!(harness.results[3..], [ErrorCode::NONE]);
    assert_eq!(harness.appended_kb(), [LARGE_KB]);
}

#[test]
fn waiting_appends_are_held_during_a_change_of_leader_and_then_get_a_response() {
    let mut harness = Harness::leader(3);
    (0..4).for_each(|_| harness.send_kb(1, LARGE_KB));
    harness.member.replica.end_own_epoch(harness.now, "a test");
    harness.drain();
    harness.run_iteration();
    assert_eq!(harness.results, [ErrorCode::NOT_LEADER_OR_FOLLOWER]);
    (0..11).for_each(|_| harness.advance_time(100));
    assert_eq!(harness.results, [ErrorCode::NOT_LEADER_OR_FOLLOWER; 4]);
    assert_eq!(harness.appended_kb(), [LARGE_KB]);
}

#[test]
fn records_from_memory_are_paced_for_a_lagging_replica_but_not_for_a_current_one() {
    let mut harness = Harness::leader(1);
    let old = harness.appended;
    harness.send_kb(1, 400);
    for _ in 0..30 {
        harness.produce();
        harness.flush();
        harness.advance_time(100);
    }
    let recent = harness.appended;
    harness.send_kb(1, 400);
    harness.flush();
    (10..20).for_each(|id| harness.fetch_from(id, id.unsigned_abs().into(), old));
    assert_eq!(harness.replicated, 1);
    (20..30).for_each(|id| harness.fetch_from(id, id.unsigned_abs().into(), recent));
    assert_eq!(harness.replicated, 11);
    harness.member.replica.forget_request(RequestToken(19));
    harness.advance_time(100);
    assert_eq!(harness.replicated, 19);
}
