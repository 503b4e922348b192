//! Updates the keys of a compacted log many times, while consumers read and a voter is replaced.
//! Disk usage must stay proportional to the live state, and every consumer must end with that
//! state.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::{
    Background, TestResult, WAIT_TIMEOUT, assert_passing, client_config, consumer_from,
    fault_voters, run, wait_for,
};
use crate::quorum::transfer::ensure_leader;
use quorate_client as client;
use quorate_client::{Client, ClientOptions};
use quorate_format::{Decompressor, batches};
use quorate_raft::Offset;
use quorate_testbed::{TOPIC, Voters};
use quorate_wire::ListenerKind;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The default number of updates, which would exceed the limit of the disk's usage without
/// compaction. The environment variable `UPDATES` overrides it.
const UPDATES: u64 = 1_000_000;
const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 200;
const SEGMENT_BYTES: u64 = 8 << 20;

/// The new records after which a snapshot is due. Kafka's default of 20 MiB is as large as this
/// test's whole state.
const SNAPSHOT_INTERVAL_BYTES: u64 = 4 << 20;

/// The maximum number of updates per second. The log would grow beyond the expected size if the
/// producer outpaced the snapshots.
const PACE: u64 = 50_000;

/// The key that is written last.
const END: &[u8] = b"end";

/// The number of each key's latest update, or 0 if the key does not exist.
type State = Vec<u64>;

/// Returns the key and the value of an update. Every 97th update is a tombstone.
fn update(number: u64) -> (u64, Option<Vec<u8>>) {
    let chance = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
    let mut value = format!("{number} ").into_bytes();
    value.resize(VALUE_BYTES, b'v');
    (chance % KEYS, (!number.is_multiple_of(97)).then_some(value))
}

/// Applies a consumed record to `state`. Returns whether the record is the end marker.
fn take(state: &mut State, key: &[u8], value: Option<&[u8]>) -> bool {
    if key == END {
        return true;
    }
    let key: usize = std::str::from_utf8(key)
        .expect("text")
        .parse()
        .expect("a key");
    let number = value.map(|value| {
        let digits = value.split(|byte| *byte == b' ').next().expect("a number");
        let digits = std::str::from_utf8(digits).expect("text");
        digits.parse().expect("a number")
    });
    state[key] = number.unwrap_or(0);
    false
}

/// Reads the log up to the end marker with librdkafka, and returns the resulting state.
fn read_with_librdkafka(bootstrap: &str) -> State {
    let consumer = consumer_from(bootstrap, 0);
    let mut state = vec![0; KEYS as usize];
    loop {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(record)) => {
                if take(&mut state, record.key().expect("a key"), record.payload()) {
                    return state;
                }
            }
            Some(Err(KafkaError::PartitionEOF(_))) | None => {}
            Some(Err(error)) => assert_passing(&error),
        }
    }
}

/// Reads the log up to the end marker with the client library, and returns the resulting state.
fn read_with_client(addresses: &[(String, u16)]) -> State {
    let mut state = vec![0; KEYS as usize];
    let read = async {
        let options = ClientOptions::default();
        let client = Client::builder(addresses, ListenerKind::Client)
            .options(options)
            .connect()
            .await;
        let mut client = client.expect("a leader");
        let mut next = Offset(0);
        let mut decompressor = Decompressor::new();
        loop {
            let fetched = client.fetch(next, 500, 1 << 20).await.expect("records");
            for batch in batches(&fetched.records) {
                let (header, range) = batch.expect("a whole batch");
                next = next.max(header.end_offset());
                if header.is_control() {
                    continue;
                }
                let records = decompressor.records(&fetched.records[range]);
                for record in records.expect("records") {
                    let record = record.expect("a record");
                    if take(&mut state, record.key.expect("a key"), record.value) {
                        return;
                    }
                }
            }
        }
    };
    client::run(read).expect("a loop");
    state
}

/// Returns the total size of the segments and snapshots in `dir`.
fn log_disk_bytes(dir: &PathBuf) -> u64 {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    let holds = |name: &str| name.ends_with(".log") || name.contains(".checkpoint");
    let files = files.filter(|file| file.file_name().to_str().is_some_and(holds));
    files
        .map(|file| file.metadata().map_or(0, |of| of.len()))
        .sum()
}

fn run_client(voters: &Voters, arguments: &[&str]) {
    run(voters.client(arguments), "", WAIT_TIMEOUT).expect_success();
}

/// Removes a follower from the voter set, wipes its directory, and adds it again.
fn replace(voters: &mut Voters) -> TestResult {
    let leader = voters.leader()?.leader_id;
    let id = leader % 3 + 1;
    run_client(voters, &["quorum", "remove-voter", "--id", &id.to_string()]);
    voters.kill(id)?;
    fs::remove_dir_all(voters.data_dir(id))?;
    voters.start(id)?;
    let epoch = voters.leader()?.leader_epoch;
    wait_for("the new disk to belong to a voter", || {
        let arguments = ["quorum", "add-voter", "--id", &id.to_string()];
        let added = run(voters.client(&arguments), "", WAIT_TIMEOUT);
        let leader = voters.leader().ok()?;
        // An election can fail the command although the change is committed.
        let is_done = added.status.success() || leader.leader_epoch > epoch;
        (is_done && leader.current_voters.len() == 3).then_some(())
    });
    Ok(())
}

#[test]
fn disk_usage_stays_near_the_state_size_and_all_readers_converge() -> TestResult {
    let updates = std::env::var("UPDATES");
    let updates = updates.map_or(UPDATES, |count| count.parse().expect("a number"));
    let mut voters = fault_voters(3)
        .setting(format!("metadata.log.segment.bytes={SEGMENT_BYTES}"))
        .setting(format!(
            "metadata.log.max.record.bytes.between.snapshots={SNAPSHOT_INTERVAL_BYTES}"
        ))
        .start()?;
    run_client(
        &voters,
        &["quorum", "policy", "--set", "cleanup.policy=compact"],
    );
    let bootstrap = voters.bootstrap();
    let addresses = voters
        .ids()
        .map(|id| ("127.0.0.1".to_owned(), voters.port(id)));
    let addresses: Vec<_> = addresses.collect();
    let dirs: Vec<PathBuf> = voters.ids().map(|id| voters.log_dir(id)).collect();
    let largest = Background::start(move |stop| {
        let mut largest = 0;
        while !stop.load(Ordering::Acquire) {
            largest = dirs.iter().map(log_disk_bytes).fold(largest, u64::max);
            // This is the sampling interval.
            std::thread::sleep(Duration::from_millis(20));
        }
        largest
    });
    let readers = [0, 1].map(|kind| {
        let bootstrap = bootstrap.clone();
        let addresses = addresses.clone();
        Background::start(move |_| match kind {
            0 => read_with_librdkafka(&bootstrap),
            _ => read_with_client(&addresses),
        })
    });

    let producer: BaseProducer = client_config(&bootstrap)
        .set("enable.idempotence", "true")
        .set("linger.ms", "5")
        .set("queue.buffering.max.messages", "100000")
        .create()?;
    let send = |key: &[u8], value: Option<&[u8]>| {
        let mut record = BaseRecord::<[u8], [u8]>::to(TOPIC).key(key);
        record.payload = value;
        while let Err((error, back)) = producer.send(record) {
            let full = KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull);
            assert_eq!(error, full);
            producer.poll(Duration::from_millis(10));
            record = back;
        }
    };
    let mut state: State = vec![0; KEYS as usize];
    let mut due = Instant::now();
    for number in 1..=updates {
        let (key, value) = update(number);
        state[key as usize] = if value.is_some() { number } else { 0 };
        send(key.to_string().as_bytes(), value.as_deref());
        if number == updates / 2 {
            replace(&mut voters)?;
            due = Instant::now();
        }
        if number.is_multiple_of(PACE / 100) {
            // Limit the producer to `PACE` updates per second.
            due += Duration::from_millis(10);
            producer.poll(due.saturating_duration_since(Instant::now()));
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
    }
    send(END, Some(b"."));
    producer.flush(WAIT_TIMEOUT)?;

    let largest = {
        largest.stop();
        largest.join()
    };
    let live = state.iter().filter(|number| **number > 0).count() as u64;
    let live_bytes = live * (VALUE_BYTES as u64 + 5);
    println!("{updates} updates; live state {live_bytes} bytes; on a disk at most {largest} bytes");
    // These are the manual's sizes for a compacted log, and for a leader whose replica catches up.
    let usual_bytes = live_bytes * 7 / 2 + 4 * SEGMENT_BYTES + 3 * SNAPSHOT_INTERVAL_BYTES;
    assert!(largest <= usual_bytes + 2 * live_bytes, "{largest}");
    for reader in readers {
        assert!(
            reader.join() == state,
            "a reader beside the writer has another state"
        );
    }
    for id in 1..=3 {
        ensure_leader(&voters, id);
        let read = read_with_librdkafka(&voters.address(id));
        assert!(read == state, "a reader of voter {id} has another state");
    }
    Ok(())
}
