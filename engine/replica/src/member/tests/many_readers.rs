//! Tests that readers take turns behind commits, and that a commit wakes only its own watches.

use super::*;
use quorate_format::{Codec, Decompressor, batches, compress_batch};
use quorate_wire::fetch::{FetchOptions, KeyFilter};

/// A Fetch response: its connection, the offsets of its records, and its `next_offset`.
type Delivery = (u64, Vec<i64>, i64);

/// A sole voter whose iterations run as in the raft loop.
struct Leader(Harness);

impl Leader {
    /// Creates a leader whose log ends with a record at offset 1.
    fn new() -> Self {
        let mut leader = Self(Harness::leader(1));
        leader.put(&[b"first"], b"");
        leader
    }

    /// Commits one batch with a record for each key, and returns what that iteration delivers.
    fn put(&mut self, keys: &[&[u8]], value: &[u8]) -> Vec<Delivery> {
        self.commit(batch(keys, value))
    }

    fn commit(&mut self, batch: Vec<u8>) -> Vec<Delivery> {
        self.0.submit_produce(0, -1, 60_000, batch);
        let mut deliveries = self.run_iteration();
        self.0.report_flush();
        deliveries.extend(self.run_iteration());
        assert_eq!(self.0.results.pop(), Some(ErrorCode::NONE));
        deliveries
    }

    /// Passes a Fetch to the member, without ending the iteration.
    fn fetch(&mut self, connection: u64, from: i64, prefix: Option<&[u8]>) {
        let partition = FetchPartition {
            fetch_offset: Offset(from),
            partition_max_bytes: 1 << 20,
            options: FetchOptions {
                key_filter: KeyFilter {
                    prefix: prefix.map(Bytes::copy_from_slice),
                    ..Default::default()
                },
                ..Default::default()
            },
            ..Default::default()
        };
        self.0.submit_fetch(connection, partition);
    }

    fn run_iteration(&mut self) -> Vec<Delivery> {
        let mut deliveries = self.execute_work();
        self.0.member.end_loop_iteration(self.0.now);
        deliveries.extend(self.execute_work());
        deliveries
    }

    fn execute_work(&mut self) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        while let Some(work) = self.0.member.next_work(self.0.now) {
            if let Work::Answer(answer) = &work
                && let Some(ApiResponse::Fetch(fetch)) = answer.response()
            {
                let partition = &fetch.responses[0].partitions[0];
                assert_eq!(partition.error_code, ErrorCode::NONE);
                let offsets = record_offsets(&partition.records.concat());
                let connection = answer.origin.connection.number();
                deliveries.push((connection, offsets, partition.next_offset.0));
            } else if let Work::Answer(answer) = &work
                && let Some(ApiResponse::ListOffsets(_)) = answer.response()
            {
                // Only the Fetch in front of it matters here.
            } else if let Work::Check(job) = work {
                let done = job.run(&mut Decompressor::new());
                self.0.member.on_checked(self.0.now, done);
            } else {
                self.0.carry_out(work);
            }
        }
        deliveries
    }

    /// Runs iterations until no reader waits for its turn, and returns their deliveries.
    fn settle(&mut self) -> Vec<Delivery> {
        let mut deliveries = self.run_iteration();
        while self.wait_for_next_share() {
            deliveries.extend(self.run_iteration());
        }
        deliveries
    }

    /// Lets a pause pass. Returns whether any reader waits for its turn.
    fn wait_for_next_share(&mut self) -> bool {
        let at = self.0.member.service.next_reader_share_at();
        self.0.now.instant = self.0.now.instant.max(at.unwrap_or_default());
        at.is_some()
    }

    fn end_waits(&mut self) -> Vec<Delivery> {
        self.0.now.instant = self.0.now.instant.plus_ms(FETCH_WAIT_MS);
        self.settle()
    }
}

fn batch(keys: &[&[u8]], value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    for key in keys {
        builder.push(NewRecord {
            key: Some(key),
            ..NewRecord::value(1_000, value)
        });
    }
    builder.build()
}

fn record_offsets(bytes: &[u8]) -> Vec<i64> {
    let mut decompressor = Decompressor::new();
    let mut offsets = Vec::new();
    for batch in batches(bytes) {
        let records = decompressor.records(&bytes[batch.unwrap().1]).unwrap();
        offsets.extend(records.map(|record| record.unwrap().offset.0));
    }
    offsets
}

#[test]
fn ten_readers_are_served_in_the_iteration_of_the_commit() {
    let mut leader = Leader::new();
    for offset in 2..10 {
        (1..=10).for_each(|connection| leader.fetch(connection, offset, None));
        assert_eq!(leader.settle(), []);
        let all: Vec<_> = (1..=10).map(|number| (number, vec![offset], -1)).collect();
        assert_eq!(leader.put(&[b"key"], b""), all);
    }
}

#[test]
fn thousand_readers_take_turns_and_get_several_commits_in_one_response() {
    let mut leader = Leader::new();
    (1..=1000).for_each(|connection| leader.fetch(connection, 2, None));
    assert_eq!(leader.settle(), []);
    let mut served = Vec::new();
    for offset in 2.. {
        let deliveries = leader.put(&[b"key"], b"");
        assert!((1..=20).contains(&deliveries.len()), "{}", deliveries.len());
        for (connection, offsets, _) in deliveries {
            // The commit's first iteration still serves the earlier commits.
            assert!(offsets[0] == 2 && offsets.last() >= Some(&(offset - 1)));
            served.push(connection);
            // A reader that is back at once must not overtake the others.
            leader.fetch(connection, 2, None);
        }
        let next_iteration_at = leader.0.member.schedule_next_iteration();
        assert!(next_iteration_at.is_some_and(|at| at < leader.0.now.instant.plus_ms(1)));
        leader.wait_for_next_share();
        if served.len() >= 1000 {
            break;
        }
    }
    assert!(served[..1000].iter().copied().eq(1..=1000));
    assert_eq!(leader.0.member.service.reader_stats().reader_count(), 1000);
}

#[test]
fn share_does_not_grow_with_the_time_between_commits() {
    for interval_ms in [0, 1, 5, 100] {
        let mut leader = Leader::new();
        (1..=1000).for_each(|connection| leader.fetch(connection, 2, None));
        leader.settle();
        leader.0.now.instant = leader.0.now.instant.plus_ms(interval_ms);
        assert_eq!(leader.put(&[b"key"], b"").len(), 4);
        // The Fetch of a fast reader begins an iteration, but does not end the pause.
        if interval_ms == 0 {
            leader.fetch(1, 3, None);
            assert_eq!(leader.run_iteration(), []);
            leader.wait_for_next_share();
        }
        assert_eq!(leader.run_iteration().len(), 16);
    }
}

#[test]
fn query_for_an_offset_ends_the_idle_fetch_of_its_own_connection() {
    let mut leader = Leader::new();
    (1..=3).for_each(|connection| leader.fetch(connection, 2, None));
    assert_eq!(leader.settle(), []);
    let query = ApiRequest::empty(quorate_wire::ApiKey::ListOffsets);
    leader.0.submit(2, 4, 0, query);
    let answered = leader
        .settle()
        .into_iter()
        .map(|(connection, ..)| connection);
    assert_eq!(Vec::from_iter(answered), [2]);
}

#[test]
fn readers_whose_waits_end_together_take_turns_and_stop_counting_later() {
    let mut leader = Leader::new();
    (1..=500).for_each(|connection| leader.fetch(connection, 2, None));
    (501..=1000).for_each(|connection| leader.fetch(connection, 2, Some(b"app/")));
    leader.settle();
    leader.0.now.instant = leader.0.now.instant.plus_ms(FETCH_WAIT_MS);
    assert_eq!(leader.run_iteration().len(), 16);
    assert_eq!(leader.settle().len(), 1000 - 16);
    leader.0.advance_time(5_000);
    assert_eq!(leader.0.member.service.reader_stats().reader_count(), 0);
}

#[test]
fn commit_of_other_keys_gives_no_watch_a_turn_and_advances_all_positions() {
    let mut leader = Leader::new();
    for connection in 1..=1000 {
        leader.fetch(connection, 2, Some(format!("w/{connection}/").as_bytes()));
    }
    leader.settle();
    for _ in 0..10 {
        assert_eq!(leader.put(&[b"w/", b"w/7", b"x/1/"], b""), []);
        assert_eq!(leader.0.member.service.next_reader_share_at(), None);
    }
    assert_eq!(leader.put(&[b"w/1000/a"], b""), [(1000, vec![32], 33)]);
    let others: Vec<_> = (1..1000).map(|number| (number, vec![], 33)).collect();
    assert_eq!(leader.end_waits(), others);
}

#[test]
fn watches_get_exactly_the_records_of_their_prefixes() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut text = |length_max| -> Vec<u8> {
        let length = random.usize(..=length_max);
        (0..length).map(|_| random.u8(0..3)).collect()
    };
    let prefixes: Vec<_> = (0..60).map(|_| text(4)).collect();
    let mut leader = Leader::new();
    for (connection, prefix) in (0..).zip(&prefixes) {
        leader.fetch(connection, 2, Some(prefix));
    }
    leader.settle();
    let mut received = vec![Vec::new(); prefixes.len()];
    let mut log = Vec::new();
    for round in 0..300 {
        let keys = [text(5), text(5)];
        let mut deliveries = leader.put(&[&keys[0], &keys[1]], b"");
        log.extend(keys);
        if round % 50 == 49 {
            deliveries.extend(leader.end_waits());
        }
        // In between, the readers lag behind and come back at different offsets.
        while !deliveries.is_empty() {
            for (connection, offsets, next) in std::mem::take(&mut deliveries) {
                let index = connection as usize;
                received[index].extend(offsets);
                let next = if next < 0 { log.len() as i64 + 2 } else { next };
                leader.fetch(connection, next, Some(&prefixes[index]));
            }
            if round % 5 == 4 {
                deliveries = leader.settle();
            }
        }
    }
    for (prefix, received) in prefixes.iter().zip(received) {
        let matching = (2..).zip(&log).filter(|(_, key)| key.starts_with(prefix));
        let expected: Vec<i64> = matching.map(|(offset, _)| offset).collect();
        assert_eq!(received, expected, "{prefix:?}");
    }
}

#[test]
fn watch_gets_its_key_from_a_compressed_batch_of_any_size() {
    for value_bytes in [10, 300_000] {
        let mut leader = Leader::new();
        leader.fetch(1, 2, Some(b"a/"));
        leader.fetch(2, 2, Some(b"b/"));
        leader.settle();
        let plain = batch(&[b"c/1", b"a/1"], &vec![0; value_bytes]);
        let mut deliveries = leader.commit(compress_batch(&plain, Codec::Zstd).unwrap());
        deliveries.extend(leader.settle());
        let [(1, offsets, 4)] = &deliveries[..] else {
            panic!("{deliveries:?}")
        };
        assert!(offsets.contains(&3));
        assert_eq!(leader.end_waits(), [(2, vec![], 4)]);
    }
}

#[test]
fn watch_of_a_closed_connection_is_dropped() {
    let mut leader = Leader::new();
    (1..=2).for_each(|connection| leader.fetch(connection, 2, Some(b"a/")));
    leader.settle();
    let gone = [ConnectionId::of_number(1)];
    leader.0.member.service.forget(Lane::Clients, &gone);
    assert_eq!(leader.put(&[b"a/1"], b""), [(2, vec![2], 3)]);
    assert_eq!(leader.0.member.service.waiting_fetches(), 0);
}
