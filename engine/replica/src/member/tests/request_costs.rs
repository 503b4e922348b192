//! Tests that no request, and no burst of requests, occupies one loop iteration for long.

use super::*;
use crate::client_service::BatchCheck;
use quorate_format::{
    Codec, ConditionSettings, ConditionSupport, Decompressor, Header, TTL_HEADER, compress_batch,
};
use quorate_wire::get_key::GetKeyRequest;
use quorate_wire::metadata::{MetadataRequest, MetadataTopicRequest};
use quorate_wire::produce::ProducePartitionResponse;
use quorate_wire::renewal::{RenewalBatch, RenewalRequest, RenewedKey};
use std::ops::Range;

/// The most keys that one iteration may add to the index.
const STEP_KEYS: usize = 16_384;
const LARGE_KEYS: usize = 2 * STEP_KEYS + 100;
const TTL: Header = (TTL_HEADER, Some(b"600000"));
const IF_ABSENT: Header = ("quorate.if.absent", Some(b""));

/// A sole voter with a key index, whose worker runs only on demand.
struct Leader {
    harness: Harness,
    jobs: VecDeque<BatchCheck>,
    responses: Vec<ApiResponse>,
    /// The most keys that one iteration has added to the index.
    step_keys_max: usize,
    key_count: usize,
}

impl Leader {
    fn new(live_keys_max: i64) -> Self {
        let mut harness = Harness::leader(1);
        let settings = ConditionSettings {
            support_level: ConditionSupport::On,
            expiry_start: Some(Offset(0)),
            live_keys_max,
            ..ConditionSettings::default()
        };
        let replica = &mut harness.member.replica;
        (replica.append_condition_settings(harness.now, settings)).unwrap();
        let mut leader = Self {
            harness,
            jobs: VecDeque::new(),
            responses: Vec::new(),
            step_keys_max: 0,
            key_count: 0,
        };
        leader.run_until_idle();
        leader
    }

    fn run_iteration(&mut self) {
        self.harness.member.finish_turn(self.harness.now);
        while let Some(work) = self.harness.member.next_work(self.harness.now) {
            match work {
                Work::Check(job) => self.jobs.push_back(job),
                Work::Answer(answer) => self.responses.extend(answer.response().cloned()),
                other => self.harness.carry_out(other),
            }
        }
        self.harness.store_history();
        let stats = self.harness.member.replica.key_index_stats().unwrap();
        let added = stats.key_count.saturating_sub(self.key_count);
        self.step_keys_max = self.step_keys_max.max(added);
        self.key_count = stats.key_count;
    }

    fn run_job(&mut self) -> Option<()> {
        let checked = self.jobs.pop_front()?.run(&mut Decompressor::new());
        self.harness.member.on_checked(self.harness.now, checked);
        Some(())
    }

    /// Runs jobs, flushes and the iterations that the member asks for within the next 10 ms.
    fn run_until_idle(&mut self) {
        loop {
            self.run_iteration();
            let Harness { member, now, .. } = &self.harness;
            let deadline = (member.next_deadline()).filter(|at| *at <= now.instant.plus_ms(10));
            if self.harness.flushed < self.harness.appended {
                self.harness.report_flush();
            } else if self.run_job().is_none() {
                let Some(at) = deadline else { return };
                self.harness.now.instant = at.max(self.harness.now.instant);
            }
        }
    }

    fn send(&mut self, connection: u64, batch: Vec<u8>) {
        self.harness.submit_produce(connection, -1, 60_000, batch);
    }

    fn send_together(&mut self, batches: impl Iterator<Item = Vec<u8>>) {
        let mut request = produce_request(-1, 60_000, Vec::new());
        let partition = |batch: Vec<u8>| ProducePartition {
            index: 0,
            records: Some(batch.into()),
        };
        request.topic_data[0].partition_data = batches.map(partition).collect();
        self.harness.submit(0, VERSION, 0, request.into());
    }

    fn send_read(&mut self, number: usize) {
        let request = GetKeyRequest {
            topic: TOPIC.into(),
            key: Some(number.to_string().into()),
        };
        self.harness.submit(9, 0, 0, request.into());
    }

    fn results(&self) -> Vec<&ProducePartitionResponse> {
        let produced = self.responses.iter().filter_map(|response| match response {
            ApiResponse::Produce(response) => Some(&response.responses[0].partition_responses),
            _ => None,
        });
        produced.flatten().collect()
    }

    fn error_codes(&self) -> Vec<ErrorCode> {
        self.results().iter().map(|one| one.error_code).collect()
    }

    fn read_offsets(&self) -> Vec<Offset> {
        let reads = self.responses.iter().filter_map(|response| match response {
            ApiResponse::GetKey(read) if read.error_code.is_none() => Some(read.offset),
            _ => None,
        });
        reads.collect()
    }
}

fn batch_of(keys: impl Iterator<Item = String>, headers: &[Header]) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    for key in keys {
        builder.push(NewRecord {
            key: Some(key.as_bytes()),
            headers,
            ..NewRecord::value(1_000, b"v")
        });
    }
    builder.build()
}

fn puts(numbers: Range<usize>, headers: &[Header]) -> Vec<u8> {
    batch_of(numbers.map(|number| number.to_string()), headers)
}

fn compressed(batch: &[u8]) -> Vec<u8> {
    compress_batch(batch, Codec::Zstd).unwrap()
}

#[test]
fn large_batch_is_indexed_in_steps_and_later_requests_see_all_of_it() {
    let mut leader = Leader::new(1_000_000);
    let last = LARGE_KEYS - 1;
    let last_offset = leader.harness.appended + i64::try_from(last).unwrap();
    let mut builder = BatchBuilder::produced();
    builder.push_batch(&puts(0..last, &[]));
    builder.push_batch(&puts(last..LARGE_KEYS, &[TTL, IF_ABSENT]));
    leader.send(0, builder.build());
    leader.run_iteration();
    leader.run_job().expect("a worker hashes the keys");
    leader.run_iteration();
    leader.send(1, puts(last..LARGE_KEYS, &[IF_ABSENT]));
    leader.send_read(last);
    let renewal = RenewalRequest {
        topic: TOPIC.into(),
        batch: Some(RenewalBatch {
            linger_ms: 0,
            keys: vec![RenewedKey {
                key: last.to_string().into(),
                offset: last_offset,
            }],
        }),
        ..Default::default()
    };
    (leader.harness).submit(2, VERSION, 0, ApiRequest::Renewal(renewal));
    leader.run_until_idle();

    let expected = [ErrorCode::NONE, ErrorCode::OFFSET_OUT_OF_RANGE];
    assert_eq!(leader.error_codes(), expected);
    assert_eq!(leader.read_offsets(), [last_offset]);
    let stats = leader.harness.member.replica.key_index_stats().unwrap();
    assert_eq!(stats.expiry_counts.renewals, 1);
    assert_eq!(stats.key_count, LARGE_KEYS);
    assert_eq!(leader.step_keys_max, STEP_KEYS);
}

#[test]
fn read_is_served_between_two_large_batches() {
    let mut leader = Leader::new(1_000_000);
    let first_offset = leader.harness.appended;
    leader.send(0, puts(0..STEP_KEYS + 1, &[]));
    leader.send(1, puts(0..STEP_KEYS + 1, &[]));
    leader.run_iteration();
    while leader.run_job().is_some() {}
    leader.send_read(0);
    leader.run_until_idle();
    assert_eq!(leader.error_codes(), [ErrorCode::NONE; 2]);
    assert_eq!(leader.read_offsets(), [first_offset]);
}

#[test]
fn limit_of_keys_holds_for_a_large_batch_and_for_the_one_behind_it() {
    let keys = STEP_KEYS + 1;
    let mut leader = Leader::new(i64::try_from(keys).unwrap());
    leader.send(0, puts(0..keys + 1, &[]));
    leader.send(0, puts(0..keys, &[]));
    leader.send(0, puts(keys..keys + 1, &[]));
    leader.run_until_idle();
    let refused = ErrorCode::POLICY_VIOLATION;
    assert_eq!(leader.error_codes(), [refused, ErrorCode::NONE, refused]);
    assert_eq!(leader.key_count, keys);
}

/// Followers, and nodes that build their index, take this path.
#[test]
fn large_batch_that_is_already_in_the_log_is_indexed_in_steps() {
    let mut leader = Leader::new(1_000_000);
    let batch = puts(0..LARGE_KEYS, &[]);
    let info = quorate_format::check_produced(&batch).unwrap();
    let Harness { member, now, .. } = &mut leader.harness;
    (member.replica.append_produced(*now, (&batch).into(), &info)).unwrap();
    leader.run_until_idle();
    assert_eq!(leader.key_count, LARGE_KEYS);
    assert_eq!(leader.step_keys_max, STEP_KEYS);
}

#[test]
fn many_batches_in_one_request_are_not_all_indexed_at_once() {
    let mut leader = Leader::new(1_000_000);
    let keys = STEP_KEYS / 2;
    leader.send_together((0..3).map(|part| puts(part * keys..(part + 1) * keys, &[])));
    leader.run_until_idle();
    let (stored, retriable) = (ErrorCode::NONE, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(leader.error_codes(), [stored, stored, retriable]);
}

#[test]
fn reads_of_keys_in_a_large_batch_take_turns() {
    let mut leader = Leader::new(1_000_000);
    leader.send(0, puts(0..STEP_KEYS + 1, &[]));
    leader.run_until_idle();
    (0..40).for_each(|_| leader.send_read(STEP_KEYS));
    leader.run_iteration();
    assert_eq!(leader.read_offsets().len(), 32);
    leader.run_until_idle();
    assert_eq!(leader.read_offsets().len(), 40);
}

#[test]
fn burst_of_tiny_compressed_requests_is_not_all_validated_inline() {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord::value(1_000, &vec![0; 100_000]));
    let batch = compressed(&builder.build());
    let mut leader = Leader::new(1_000_000);
    let before = leader.harness.appended;
    (0..30).for_each(|_| leader.send(0, batch.clone()));
    leader.run_iteration();
    assert_eq!(leader.harness.appended, before + 11);
    leader.run_until_idle();
    assert_eq!(leader.error_codes(), [ErrorCode::NONE; 30]);
}

#[test]
fn validation_pauses_while_waiting_requests_hold_many_keys() {
    let mut leader = Leader::new(1_000_000);
    // Without a flush, all bulk behind this batch has to wait.
    let filler = batch_of(["k".repeat(2 << 20)].into_iter(), &[]);
    leader.send(0, filler.clone());
    leader.send(0, filler);
    let batch = batch_of(std::iter::repeat_n("k".repeat(30_000), 32), &[TTL]);
    let batch = compressed(&batch);
    (0..40).for_each(|_| leader.send(0, batch.clone()));
    let mut validated_count = 0;
    leader.run_iteration();
    while leader.run_job().is_some() {
        validated_count += 1;
        leader.run_iteration();
    }
    assert!((17..=35).contains(&validated_count), "{validated_count}");
    leader.run_until_idle();
    assert_eq!(leader.error_codes(), [ErrorCode::NONE; 42]);
}

#[test]
fn invalid_records_are_listed_only_for_the_first_refused_batch() {
    let mut leader = Leader::new(1_000_000);
    (leader.harness.member.replica).attach_state_machine(|_| false);
    let mut builder = BatchBuilder::produced();
    (0..200).for_each(|_| builder.push(NewRecord::value(1_000, b"value")));
    let plain = builder.build();
    leader.send_together(std::iter::repeat_n(compressed(&plain), 2));
    leader.run_iteration();
    let listed = Vec::from_iter(leader.results().iter().map(|one| one.record_errors.len()));
    assert_eq!(listed, [100, 1]);
}

#[test]
fn metadata_describes_the_log_once_however_often_it_is_named() {
    let mut leader = Leader::new(1_000_000);
    let topic = |name: &str| MetadataTopicRequest {
        name: Some(name.to_owned()),
        ..Default::default()
    };
    let request = MetadataRequest {
        topics: Some([TOPIC, "other", TOPIC].map(topic).into()),
        ..Default::default()
    };
    leader.harness.submit(0, 12, 0, request.into());
    leader.run_iteration();
    let [ApiResponse::Metadata(response)] = &leader.responses[..] else {
        panic!("{:?}", leader.responses);
    };
    let partitions = response.topics.iter().map(|topic| topic.partitions.len());
    assert_eq!(Vec::from_iter(partitions), [1, 0]);
}
