//! Fetches with a key filter: the work that they hand out, its bound and its order.

use super::*;
use crate::client_service::BatchCheck;
use quorate_format::{Decompressor, batches, records};
use quorate_wire::fetch::{
    FetchPartition, FetchPartitionResponse, FetchRequest, FetchTopic, KeyFilter, PREFIX_BYTES_MAX,
};

/// A leader whose thread for filters works only when told.
struct Filtering {
    driven: Driven,
    slices: VecDeque<BatchCheck>,
    /// With the number of the connection.
    responses: Vec<(u64, FetchPartitionResponse)>,
}

impl Filtering {
    /// The log has ten records of 20 kB at the offsets 1 to 10. Each is a slice of its own.
    fn new() -> Self {
        let mut leader = Self {
            driven: Driven::leader(1),
            slices: VecDeque::new(),
            responses: Vec::new(),
        };
        (0..10).for_each(|_| leader.put("other", &[0; 20_000]));
        leader
    }

    fn put(&mut self, key: &str, value: &[u8]) {
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord {
            key: Some(key.as_bytes()),
            ..NewRecord::value(1_000, value)
        });
        self.driven.send(0, 60_000, builder.build());
        self.driven.report_flush();
        self.turn();
    }

    fn fetch(&mut self, connection: u64, from: i64, prefix: &[u8]) {
        let partition = FetchPartition {
            fetch_offset: Offset(from),
            partition_max_bytes: 30_000,
            key_filter: KeyFilter {
                prefix: Some(Bytes::copy_from_slice(prefix)),
                ..Default::default()
            },
            ..Default::default()
        };
        let request = FetchRequest {
            max_wait_ms: 500,
            min_bytes: 1,
            topics: vec![FetchTopic {
                topic: TOPIC.into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let Driven { member, now, .. } = &mut self.driven;
        let origin = Origin {
            connection: ConnectionId::of_number(connection),
            slot: Slot::nowhere(ApiKey::Fetch, 12),
            version: 12,
            frame_bytes: 0,
            received: now.instant,
        };
        member.on_client_request(*now, Lane::Clients, origin, request.into());
        self.turn();
    }

    fn turn(&mut self) {
        self.driven.member.finish_turn(self.driven.now);
        while let Some(work) = self.driven.member.next_work(self.driven.now) {
            if let Work::Answer(answer) = &work
                && let Some(ApiResponse::Fetch(fetch)) = answer.response()
            {
                let partition = fetch.responses[0].partitions[0].clone();
                self.responses
                    .push((answer.origin.connection.number(), partition));
            } else if let Work::Check(slice) = work {
                assert!(slice.is_for_reader());
                self.slices.push_back(slice);
            } else {
                self.driven.carry_out(work);
            }
        }
        assert!(self.slices.len() <= 4, "{} slices", self.slices.len());
    }

    /// Filters so many slices at most. Returns their number.
    fn work(&mut self, slices_max: usize) -> usize {
        let mut done = 0;
        while done < slices_max
            && let Some(slice) = self.slices.pop_front()
        {
            let filtered = slice.run(&mut Decompressor::new());
            self.driven.member.on_checked(self.driven.now, filtered);
            self.turn();
            done += 1;
        }
        done
    }

    /// The connection, the offsets of the records and the next offset of each new response.
    fn told(&mut self) -> Vec<(u64, Vec<i64>, i64)> {
        let told = self.responses.drain(..).map(|(connection, response)| {
            assert_eq!(response.error_code, ErrorCode::NONE);
            let bytes = response.records.concat();
            let found = batches(&bytes).flat_map(|one| records(&bytes[one.unwrap().1]).unwrap());
            let offsets = found.map(|record| record.unwrap().offset.0).collect();
            (connection, offsets, response.next_offset.0)
        });
        told.collect()
    }
}

#[test]
fn readers_take_turns_at_four_slices_and_a_watch_at_the_end_needs_no_turn() {
    let mut leader = Filtering::new();
    (1..=50).for_each(|connection| leader.fetch(connection, 1, b"app/"));
    leader.fetch(51, 11, b"app/");
    leader.put("app/a", b"");
    assert_eq!(leader.told(), [(51, vec![11], 12)]);
    assert_eq!(leader.work(450), 450);
    assert_eq!(leader.told(), [], "each reader has had nine slices");
    assert_eq!(leader.work(usize::MAX), 50);
    let all: Vec<_> = (1..=50).map(|number| (number, vec![11], 12)).collect();
    assert_eq!(leader.told(), all);
}

#[test]
fn reader_without_a_turn_gets_a_response_after_a_second() {
    let mut leader = Filtering::new();
    (1..=5).for_each(|connection| leader.fetch(connection, 1, b"app/"));
    leader.driven.now.instant = leader.driven.now.instant.plus_ms(1_000);
    leader.turn();
    assert_eq!(leader.told(), [(5, vec![], -1)]);
}

#[test]
fn quiet_prefix_gets_one_response_with_its_new_position() {
    let mut leader = Filtering::new();
    leader.fetch(1, 11, b"app/");
    (0..100).for_each(|_| leader.put("other", b""));
    assert_eq!((leader.work(1), leader.told()), (0, vec![]));
    leader.driven.now.instant = leader.driven.now.instant.plus_ms(500);
    leader.turn();
    assert_eq!(leader.told(), [(1, vec![], 111)]);
}

#[test]
fn slices_of_closed_connections_count_until_they_are_back() {
    let mut leader = Filtering::new();
    for connection in 1..=20 {
        leader.fetch(connection, 1, b"app/");
        let gone = [ConnectionId::of_number(connection)];
        leader.driven.member.service.forget(Lane::Clients, &gone);
    }
    leader.fetch(21, 10, b"");
    assert_eq!(leader.work(usize::MAX), 5);
    assert_eq!(leader.told(), [(21, vec![10], 11)]);
    assert_eq!(leader.driven.member.service.waiting_fetches(), 0);
}

#[test]
fn former_leader_tells_the_progress_of_a_filter_before_its_error() {
    let mut leader = Filtering::new();
    leader.fetch(1, 1, b"app/");
    leader.fetch(2, 11, b"app/");
    assert_eq!(leader.work(usize::MAX), 10);
    let member = &mut leader.driven.member;
    (member.service).on_leadership_lost(&mut member.replica, &mut member.responses);
    leader.turn();
    let (_, refused) = leader.responses.remove(0);
    assert_eq!(refused.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(leader.told(), [(1, vec![], 11)]);
}

#[test]
fn too_long_prefix_is_refused_at_once() {
    let mut leader = Filtering::new();
    leader.fetch(1, 1, &vec![0; PREFIX_BYTES_MAX + 1]);
    assert_eq!(leader.responses[0].1.error_code, ErrorCode::INVALID_REQUEST);
    assert_eq!(leader.work(1), 0);
}
