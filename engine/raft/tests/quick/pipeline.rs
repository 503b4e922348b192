//! Tests of pipelined Fetches, using a single replica and synthetic messages.
//!
//! A *session* is a sequence of Fetches that the leader serves as one stream. The tests cover how
//! many Fetches a follower keeps in flight, which offsets it acknowledges, where the leader
//! continues, and what ends a session.

use crate::replica::*;
use quorate_raft::*;

/// A follower whose log flushes are controlled by the test. It follows voter 2 in epoch 2, and
/// starts with log end offset 5.
struct Follower {
    replica: Replica,
    in_flight: Vec<(RequestId, FetchRequest)>,
}

impl Follower {
    fn new(depth: usize) -> Self {
        let mut config = config(1, &[1, 2, 3]);
        config.fetch_pipeline_depth = depth;
        let replica = Replica::start(config, 2, Some(2), log_state(&[(1, 0)], 5));
        let mut follower = Self {
            replica,
            in_flight: Vec::new(),
        };
        follower.take_sent();
        follower
    }

    fn take_sent(&mut self) {
        for (to, id, request) in self.replica.take_sent() {
            let Request::Fetch(fetch) = request else {
                panic!("{request:?}")
            };
            assert_eq!(to, 2);
            if fetch.session.is_none_or(|session| session.is_first()) {
                self.in_flight.clear();
            }
            self.in_flight.push((id, fetch));
        }
    }

    /// Responds to the in-flight Fetch at `index` with `batches`. `next_offset` is the offset at
    /// which the leader will continue the session.
    fn answer(&mut self, index: usize, batches: &[BatchMeta], next_offset: Option<i64>) {
        let (id, _) = self.in_flight.remove(index);
        let response = Response::Fetch(FetchResponse {
            next_offset: next_offset.map(Offset),
            ..fetch_response(2, 2, Some(5))
        });
        let mut out = Outputs::new();
        let replica = &mut self.replica;
        let now = replica.now;
        replica
            .raft
            .on_response(now, 2, id, &response, batches, &mut out);
        replica.done.append(&mut out);
        self.take_sent();
    }

    fn flush(&mut self, end: i64) {
        let mut out = Outputs::new();
        let replica = &mut self.replica;
        let generation = replica.raft.generation();
        let now = replica.now;
        replica
            .raft
            .on_flushed(now, generation, Offset(end), &mut out);
        replica.done.append(&mut out);
        self.take_sent();
    }

    /// Returns the offset that each in-flight Fetch acknowledges.
    fn acknowledged(&self) -> Vec<i64> {
        let fetches = self.in_flight.iter();
        fetches.map(|(_, fetch)| fetch.fetch_offset.0).collect()
    }
}

#[test]
fn follower_fetches_ahead_but_acknowledges_only_flushed_records() {
    let mut follower = Follower::new(3);
    assert_eq!(follower.acknowledged(), [5], "the first goes alone");
    follower.answer(0, &[batch(5, 8, 2)], Some(8));
    assert_eq!(follower.acknowledged(), [5, 5], "one answer is not flushed");
    follower.answer(0, &[batch(8, 9, 2)], Some(9));
    follower.answer(0, &[batch(9, 12, 2)], Some(12));
    assert!(follower.acknowledged().is_empty(), "the window is full");
    follower.flush(8);
    assert_eq!(follower.acknowledged(), [8]);
    follower.flush(12);
    assert_eq!(follower.acknowledged(), [8, 12, 12]);
    assert_eq!(follower.replica.conflicts(), 0);
}

#[test]
fn pipeline_depth_follows_the_round_trip_time_and_each_flush_is_acknowledged() {
    let mut follower = Follower::new(1);
    let mut end = 5;
    for (round_trip_us, depth) in [
        (100, 1),
        (1_000, 4),
        (700, 4),
        (20_000, 16),
        (1_200, 5),
        (100, 1),
    ] {
        follower.replica.raft.on_round_trip(round_trip_us);
        for _ in 0..2 {
            end += 1;
            follower.answer(0, &[batch(end - 1, end, 2)], Some(end));
            follower.flush(end);
            assert_eq!(follower.acknowledged().last(), Some(&end));
        }
        assert_eq!(follower.in_flight.len(), depth, "{round_trip_us} us");
    }
}

#[test]
fn leader_without_pipelining_support_gets_plain_kafka_fetches() {
    let mut follower = Follower::new(3);
    for end in 6..9 {
        follower.answer(0, &[batch(end - 1, end, 2)], None);
        assert!(follower.acknowledged().is_empty(), "not flushed");
        follower.flush(end);
        assert_eq!(follower.acknowledged(), [end]);
    }
}

#[test]
fn follower_restarts_its_session_after_a_missing_response_or_an_offset_mismatch() {
    let missing = |follower: &mut Follower| follower.answer(1, &[batch(9, 10, 2)], Some(10));
    let gap = |follower: &mut Follower| follower.answer(0, &[batch(9, 10, 2)], Some(10));
    let elsewhere = |follower: &mut Follower| follower.answer(0, &[], Some(9));
    let ended = |follower: &mut Follower| follower.answer(0, &[], None);
    for break_it in [missing, gap, elsewhere, ended] {
        let mut follower = Follower::new(4);
        follower.answer(0, &[batch(5, 8, 2)], Some(8));
        let session = follower.in_flight[0].1.session.expect("a session");
        break_it(&mut follower);
        follower.flush(8);
        assert_eq!(follower.acknowledged(), [8], "one, when all is flushed");
        let next = follower.in_flight[0].1.session.expect("another session");
        assert!(next.is_first() && next.id != session.id);
        assert_eq!(follower.replica.raft.log_end_offset(), Offset(8));
        assert_eq!(follower.replica.conflicts(), 0);
    }
}

#[test]
fn broken_connection_resets_the_pipelined_fetch_session_only_once() {
    let mut follower = Follower::new(3);
    follower.answer(0, &[], Some(5));
    assert_eq!(follower.acknowledged(), [5, 5, 5]);
    let mut out = Outputs::new();
    for (id, _) in std::mem::take(&mut follower.in_flight) {
        let replica = &mut follower.replica;
        let failure = RequestFailure::Disconnected;
        replica
            .raft
            .on_request_failed(replica.now, 2, id, failure, &mut out);
    }
    follower.replica.done.append(&mut out);
    follower.take_sent();
    assert_eq!(follower.acknowledged(), [5]);
}

fn session(id: i64, answers: u64, position: OffsetAndEpoch) -> Request {
    Request::Fetch(FetchRequest {
        session: Some(FetchSession { id, answers }),
        high_watermark: Some(Offset(4)),
        ..fetch_request(2, 2, position)
    })
}

/// Returns `records_from` and `next_offset` from the response to the Fetch `token`, or `None` if
/// the leader has not responded yet.
fn response_offsets(leader: &Replica, token: RequestToken) -> Option<(Option<i64>, Option<i64>)> {
    match leader.answer(token)? {
        Response::Fetch(answer) => Some((
            answer.records_from.map(|offset| offset.0),
            answer.next_offset.map(|offset| offset.0),
        )),
        other => panic!("{other:?}"),
    }
}

/// Creates a leader whose whole log, offsets 0..4, is committed, ready for voter 2 to open a Fetch
/// session.
fn leader_with_session() -> Replica {
    let mut leader = Replica::leader();
    leader.fetch(fetch_request(3, 2, at(4, 2)));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)));
    leader
}

fn append(leader: &mut Replica, records: u32) {
    let now = leader.now;
    leader.raft.append(now, records).expect("the leader");
    leader.act(|_, _, _| ());
}

fn sent(leader: &mut Replica, token: RequestToken, end: i64) {
    leader.raft.on_records_sent(key(2), token, Offset(end));
    leader.act(|_, _, _| ());
}

#[test]
fn pipelined_response_starts_at_the_last_sent_offset_and_not_the_fetch_offset() {
    let mut leader = leader_with_session();
    let first = leader.request(session(7, 0, at(4, 2)));
    let second = leader.request(session(7, 1, at(4, 2)));
    let third = leader.request(session(7, 1, at(4, 2)));
    append(&mut leader, 6);
    assert_eq!(response_offsets(&leader, first), Some((Some(4), Some(4))));
    append(&mut leader, 1);
    assert_eq!(
        response_offsets(&leader, second),
        None,
        "where it begins is not known"
    );
    sent(&mut leader, first, 9);
    assert_eq!(response_offsets(&leader, second), Some((Some(9), Some(9))));
    sent(&mut leader, second, 11);
    assert_eq!(response_offsets(&leader, third), None, "all is sent");
    leader.request(session(7, 1, at(10, 2)));
    leader.elapse(500);
    assert_eq!(response_offsets(&leader, third), Some((None, Some(11))));
}

#[test]
fn high_watermark_update_consumes_only_one_pipelined_fetch() {
    let mut leader = leader_with_session();
    let first = leader.request(session(7, 0, at(4, 2)));
    let others = [4, 4].map(|end| leader.request(session(7, 1, at(end, 2))));
    append(&mut leader, 1);
    sent(&mut leader, first, 5);
    leader.fetch(fetch_request(3, 2, at(5, 2)));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(4)), "not flushed");
    leader.act(|raft, now, out| raft.on_flushed(now, raft.generation(), Offset(5), out));
    assert_eq!(leader.raft.high_watermark(), Some(Offset(5)));
    assert_eq!(response_offsets(&leader, others[0]), Some((None, Some(5))));
    assert_eq!(response_offsets(&leader, others[1]), None);
}

#[test]
fn fetch_from_an_ended_pipeline_session_does_not_count_towards_commit() {
    let mut leader = leader_with_session();
    leader.request(session(7, 0, at(4, 2)));
    leader.request(session(8, 0, at(3, 1)));
    append(&mut leader, 2);
    let late = leader.request(session(7, 1, at(6, 2)));
    assert_eq!(response_offsets(&leader, late), Some((None, None)));
    let back = leader.request(session(8, 1, at(2, 1)));
    assert_eq!(
        response_offsets(&leader, back),
        Some((None, None)),
        "it takes back"
    );
    let description = leader.raft.describe(leader.now).expect("the leader");
    let end = |id| {
        let voters = description.voters.iter();
        let mut found = voters.filter(|voter| voter.replica.id == id);
        found.next().and_then(|voter| voter.log_end_offset)
    };
    assert_eq!(end(2), Some(Offset(3)));
}
