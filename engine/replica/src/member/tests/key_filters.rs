//! Tests the scheduling, limits and fairness of fetches with a key filter.

use super::*;
use crate::client_service::BatchCheck;
use quorate_format::{ConditionSettings, ConditionSupport, Decompressor, batches, records};
use quorate_wire::fetch::{FetchOptions, FetchPartitionResponse, KEY_PREFIX_BYTES_MAX, KeyFilter};

/// A test leader whose filter jobs run only on demand.
struct Filtering {
    harness: Harness,
    slices: VecDeque<BatchCheck>,
    /// The Fetch responses sent so far, each with its connection number.
    responses: Vec<(u64, FetchPartitionResponse)>,
}

impl Filtering {
    /// Creates a leader with ten 20 kB records at offsets 1 to 10, each needing its own filter job.
    fn new() -> Self {
        let mut leader = Self {
            harness: Harness::leader(1),
            slices: VecDeque::new(),
            responses: Vec::new(),
        };
        (0..10).for_each(|_| leader.put("other", &[0; 20_000]));
        leader
    }

    fn put(&mut self, key: &str, value: &[u8]) {
        self.put_all([key.to_owned()], value);
    }

    /// Commits one batch that gives all `keys` the same value.
    fn put_all(&mut self, keys: impl IntoIterator<Item = String>, value: &[u8]) {
        let mut builder = BatchBuilder::produced();
        for key in keys {
            builder.push(NewRecord {
                key: Some(key.as_bytes()),
                ..NewRecord::value(1_000, value)
            });
        }
        self.harness.send(0, 60_000, builder.build());
        self.harness.report_flush();
        self.run_iteration();
    }

    fn fetch(&mut self, connection: u64, from: i64, prefix: &[u8]) {
        let partition = FetchPartition {
            fetch_offset: Offset(from),
            partition_max_bytes: 30_000,
            options: FetchOptions {
                key_filter: KeyFilter {
                    prefix: Some(Bytes::copy_from_slice(prefix)),
                    ..Default::default()
                },
                ..Default::default()
            },
            ..Default::default()
        };
        self.send_fetch(connection, partition);
    }

    /// Sends a Fetch of the first round of a list that began when the log ended at `end`.
    fn fetch_for_list(&mut self, connection: u64, from: i64, prefix: String, end: Offset) {
        let partition = FetchPartition {
            fetch_offset: Offset(from),
            partition_max_bytes: 4 << 20,
            options: FetchOptions {
                key_filter: KeyFilter {
                    prefix: Some(prefix.into()),
                    wanted_end: end,
                    skips_replaced: true,
                    ..Default::default()
                },
                ..Default::default()
            },
            ..Default::default()
        };
        self.send_fetch(connection, partition);
    }

    fn send_fetch(&mut self, connection: u64, partition: FetchPartition) {
        self.harness.submit_fetch(connection, partition);
        self.run_iteration();
    }

    fn run_iteration(&mut self) {
        self.harness.member.finish_turn(self.harness.now);
        while let Some(work) = self.harness.member.next_work(self.harness.now) {
            if let Work::Answer(answer) = &work
                && let Some(ApiResponse::Fetch(fetch)) = answer.response()
            {
                let partition = fetch.responses[0].partitions[0].clone();
                self.responses
                    .push((answer.origin.connection.number(), partition));
            } else if let Work::Check(slice) = work {
                assert!(slice.is_consumer_filter_job());
                self.slices.push_back(slice);
            } else {
                self.harness.carry_out(work);
            }
        }
        assert!(self.slices.len() <= 4, "{} slices", self.slices.len());
    }

    /// Runs up to `slices_max` filter jobs and returns how many ran.
    fn work(&mut self, slices_max: usize) -> usize {
        let mut done = 0;
        while done < slices_max
            && let Some(slice) = self.slices.pop_front()
        {
            let filtered = slice.run(&mut Decompressor::new());
            self.harness.member.on_checked(self.harness.now, filtered);
            self.run_iteration();
            done += 1;
        }
        done
    }

    /// Drains the responses as tuples of connection number, record offsets and next offset.
    fn results(&mut self) -> Vec<(u64, Vec<i64>, i64)> {
        let results = self.responses.drain(..).map(|(connection, response)| {
            assert_eq!(response.error_code, ErrorCode::NONE);
            let bytes = response.records.concat();
            let found = batches(&bytes).flat_map(|one| records(&bytes[one.unwrap().1]).unwrap());
            let offsets = found.map(|record| record.unwrap().offset.0).collect();
            (connection, offsets, response.next_offset.0)
        });
        results.collect()
    }
}

#[test]
fn at_most_four_filtered_scans_run_at_once_and_caught_up_watches_are_exempt() {
    let mut leader = Filtering::new();
    (1..=50).for_each(|connection| leader.fetch(connection, 1, b"app/"));
    leader.fetch(51, 11, b"app/");
    leader.put("app/a", b"");
    assert_eq!(leader.results(), [(51, vec![11], 12)]);
    assert_eq!(leader.work(450), 450);
    assert_eq!(leader.results(), [], "each reader has had nine slices");
    assert_eq!(leader.work(usize::MAX), 50);
    let all: Vec<_> = (1..=50).map(|number| (number, vec![11], 12)).collect();
    assert_eq!(leader.results(), all);
}

#[test]
fn queued_filtered_fetch_gets_an_empty_response_after_one_second() {
    let mut leader = Filtering::new();
    (1..=5).for_each(|connection| leader.fetch(connection, 1, b"app/"));
    leader.harness.now.instant = leader.harness.now.instant.plus_ms(1_000);
    leader.run_iteration();
    assert_eq!(leader.results(), [(5, vec![], -1)]);
}

#[test]
fn watch_on_an_idle_prefix_gets_one_response_with_its_new_position() {
    let mut leader = Filtering::new();
    leader.fetch(1, 11, b"app/");
    (0..100).for_each(|_| leader.put("other", b""));
    assert_eq!((leader.work(1), leader.results()), (0, vec![]));
    leader.harness.now.instant = leader.harness.now.instant.plus_ms(500);
    leader.run_iteration();
    assert_eq!(leader.results(), [(1, vec![], 111)]);
}

#[test]
fn filter_jobs_of_closed_connections_hold_their_slots_until_they_finish() {
    let mut leader = Filtering::new();
    for connection in 1..=20 {
        leader.fetch(connection, 1, b"app/");
        let gone = [ConnectionId::of_number(connection)];
        leader.harness.member.service.forget(Lane::Clients, &gone);
    }
    leader.fetch(21, 10, b"");
    assert_eq!(leader.work(usize::MAX), 5);
    assert_eq!(leader.results(), [(21, vec![10], 11)]);
    assert_eq!(leader.harness.member.service.waiting_fetches(), 0);
}

#[test]
fn filtered_fetch_returns_its_scan_progress_when_leadership_is_lost() {
    let mut leader = Filtering::new();
    leader.fetch(1, 1, b"app/");
    leader.fetch(2, 11, b"app/");
    assert_eq!(leader.work(usize::MAX), 10);
    let member = &mut leader.harness.member;
    (member.service).on_leadership_lost(&mut member.replica, &mut member.responses);
    leader.run_iteration();
    let (_, refused) = leader.responses.remove(0);
    assert_eq!(refused.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(leader.results(), [(1, vec![], 11)]);
}

#[test]
fn too_long_prefix_is_refused_at_once() {
    let mut leader = Filtering::new();
    leader.fetch(1, 1, &vec![0; KEY_PREFIX_BYTES_MAX + 1]);
    assert_eq!(leader.responses[0].1.error_code, ErrorCode::INVALID_REQUEST);
    assert_eq!(leader.work(1), 0);
}

/// With a job for each value, the lists would take turns for so long that none ends for a minute.
#[test]
fn a_thousand_lists_of_scattered_keys_need_one_filter_job_each() {
    const OWNERS: i64 = 1_000;
    const KEYS_PER_OWNER: i64 = 8;
    let mut leader = Filtering::new();
    let Harness { member, now, .. } = &mut leader.harness;
    let settings = ConditionSettings {
        support_level: ConditionSupport::On,
        ..Default::default()
    };
    (member.replica.append_condition_settings(*now, settings)).unwrap();
    leader.run_iteration();
    leader.harness.flush();
    let first = leader.harness.appended.0;
    for start in (0..OWNERS * KEYS_PER_OWNER).step_by(100) {
        let key = |number| format!("{:03}/{}", number % OWNERS, number / OWNERS);
        leader.put_all((start..start + 100).map(key), &[0; 100]);
    }
    let end = leader.harness.appended;
    for owner in 0..OWNERS {
        leader.fetch_for_list(1 + owner as u64, 0, format!("{owner:03}/"), end);
    }
    let mut jobs = 0;
    while leader.harness.member.service.waiting_fetches() > 0 {
        leader.run_iteration();
        jobs += leader.work(usize::MAX);
    }
    assert_eq!(jobs, OWNERS as usize);
    let results = leader.results();
    assert_eq!(results.len(), OWNERS as usize);
    for (connection, offsets, next) in results {
        let own_first = first + connection as i64 - 1;
        let own = (0..KEYS_PER_OWNER).map(|key| own_first + key * OWNERS);
        assert_eq!((offsets, next), (own.collect(), end.0));
    }
}
