//! Checks that Kafka's raft log and Quorate can open each other's log directories.

use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, batch, committed_bytes, copy_files, fixed_voter,
    is_sealed, numbered_batch, quorate, read_all, run, wait_for,
};
use crate::interop::toolchain::{Ready, Toolchain};
use quorate_testbed::Voters;
use std::fs;
use std::path::{Path, PathBuf};

/// The smallest segment size that a node accepts, so that a few batches fill a segment.
const SEGMENT_BYTES: usize = 65_536;
/// The maximum number of kills until one interrupts a segment roll.
const KILLS_MAX: usize = 200;

/// The offset range and the last epoch that Kafka reports for a log.
#[derive(Debug, PartialEq, Eq)]
struct Extent {
    start: i64,
    end: i64,
    epoch: i32,
}

/// A log directory that is accessed through Kafka's raft log implementation.
struct KafkaLog<'a> {
    kafka: &'a Ready,
    dir: PathBuf,
}

impl KafkaLog<'_> {
    /// Runs `RaftLog.java`. Returns the resulting extent of the log, and whether Kafka logged a
    /// warning.
    fn run(&self, mode: &str, more: &[&str]) -> (Extent, bool) {
        let mut command = self.kafka.command("RaftLog.java");
        command.arg(mode).arg(&self.dir).args(more);
        let finished = run(command, "", WAIT_TIMEOUT);
        let has_warned = finished.stderr.contains(" WARN ");
        let stdout = finished.expect_success();
        let numbers: Vec<i64> = stdout
            .split_whitespace()
            .map(|number| number.parse().expect("a number"))
            .collect();
        let extent = Extent {
            start: numbers[0],
            end: numbers[1],
            epoch: numbers[2] as i32,
        };
        (extent, has_warned)
    }

    /// Reads the whole log with Kafka, and asserts that Kafka logs no warning.
    fn read(&self) -> (Extent, Vec<u8>) {
        let copy = self.dir.join("../read-by-kafka");
        let (extent, has_warned) = self.run("read", &[&copy.to_string_lossy()]);
        assert!(!has_warned, "{extent:?}");
        (extent, fs::read(copy).expect("what it read"))
    }
}

/// Formats a single voter with small segments.
fn small_voter() -> TestResult<Voters> {
    let segments = format!("internal.metadata.log.segment.bytes={SEGMENT_BYTES}");
    Ok(fixed_voter().setting(segments).format()?)
}

/// Appends a batch of one record as soon as the node leads, and returns the next offset.
fn produce(client: &mut RawClient, batch: &[u8]) -> i64 {
    const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    wait_for("the leader takes a batch", || {
        let produced = client.produce(batch).expect("an answer");
        let error = Some(produced.error).filter(|error| *error != NOT_LEADER_OR_FOLLOWER)?;
        assert_eq!(error, 0);
        Some(produced.offset + 1)
    })
}

/// Appends `count` batches of varying size, half of them from an idempotent producer. Returns the
/// offset after the last acknowledged record.
fn append(client: &mut RawClient, count: usize) -> i64 {
    let producer = client.init_producer_id(None).expect("an answer");
    let mut end = 0;
    for number in 0..count {
        let value = vec![b'a' + (number % 26) as u8; 1 + number * 977 % 20_000];
        let batch = match number % 2 {
            0 => batch(&value),
            _ => numbered_batch(&value, producer.id, producer.epoch, number as i32 / 2),
        };
        end = produce(client, &batch);
    }
    end
}

#[test]
fn log_directory_moves_back_and_forth_between_quorate_and_kafka() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let mut voter = small_voter()?;
    let mut end = 0;
    for _ in 0..3 {
        voter.start_all()?;
        end = append(&mut RawClient::connect(&voter.address(1))?, 60);
        voter.stop(1)?;
    }
    let ours = committed_bytes(&voter.log_dir(1), end);

    let log = KafkaLog {
        kafka: &kafka,
        dir: voter.log_dir(1),
    };
    let (extent, read) = log.read();
    let expected = Extent {
        start: 0,
        end,
        epoch: 3,
    };
    assert_eq!(extent, expected);
    assert!(read == ours, "Kafka read other batches");

    // Kafka writes two epochs, and then Quorate continues the log.
    let (written, _) = log.run("write", &["2", "100"]);
    assert_eq!(written.epoch, 5);
    let theirs = committed_bytes(&log.dir, written.end);
    voter.start_all()?;
    let end = append(&mut RawClient::connect(&voter.address(1))?, 10);
    let records = read_all(&voter.address(1)).len();
    voter.stop(1)?;
    let both = committed_bytes(&log.dir, end);
    assert!(both.starts_with(&theirs), "what Kafka wrote has changed");
    assert_eq!(records, 3 * 60 + 2 * 100 * 7 + 10);
    let (extent, read) = log.read();
    assert_eq!((extent.end, extent.epoch), (end, 6));
    assert!(read == both, "Kafka read other batches");
    Ok(())
}

/// Returns whether the second-to-last segment still has its zero padding, although the last segment
/// begins before offset `end`.
fn died_in_a_roll(dir: &Path, end: i64) -> bool {
    let entries = fs::read_dir(dir).expect("a log");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    let mut names: Vec<String> = names.filter_map(|name| name.into_string().ok()).collect();
    names.retain(|name| name.len() == 24 && name.ends_with(".log"));
    names.sort();
    let [.., full, last] = &names[..] else {
        return false;
    };
    let base: i64 = last[..20].parse().expect("an offset");
    base < end && !is_sealed(&dir.join(full))
}

/// Kills a voter repeatedly, until it dies with acknowledged records in a new segment and before it
/// has trimmed the full one. Returns the offset after the last acknowledged record.
fn kill_in_a_roll(voter: &mut Voters) -> TestResult<i64> {
    let value = vec![b'x'; SEGMENT_BYTES / 3];
    for kill in 1..=KILLS_MAX {
        voter.start_all()?;
        let mut client = RawClient::connect(&voter.address(1))?;
        let mut end = 0;
        for _ in 0..kill % 7 + 1 {
            end = produce(&mut client, &batch(&value));
        }
        voter.kill(1)?;
        if died_in_a_roll(&voter.log_dir(1), end) {
            println!("kill {kill} came in a roll");
            return Ok(end);
        }
    }
    panic!("none of {KILLS_MAX} kills came in a roll");
}

#[test]
fn kafka_opens_a_log_whose_node_was_killed_during_a_segment_roll() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let mut voter = small_voter()?;
    let end = kill_in_a_roll(&mut voter)?;
    let crashed = KafkaLog {
        kafka: &kafka,
        dir: voter.data_dir(1).join("crashed-0"),
    };
    copy_files(&voter.log_dir(1), &crashed.dir);
    let acknowledged = committed_bytes(&crashed.dir, end);

    // After Quorate has recovered the log and stopped cleanly, Kafka must not warn.
    voter.start_all()?;
    voter.stop(1)?;
    let log = KafkaLog {
        kafka: &kafka,
        dir: voter.log_dir(1),
    };
    let (extent, read) = log.read();
    assert!(extent.end >= end, "{extent:?}, acknowledged up to {end}");
    assert!(read.starts_with(&acknowledged));

    // Without that recovery, Kafka trims the zero padding of each segment that has no index yet.
    let (extent, has_warned) = crashed.run("read", &["/dev/null"]);
    assert!(
        has_warned && extent.end >= end,
        "{extent:?}, acknowledged up to {end}"
    );
    assert!(committed_bytes(&crashed.dir, end) == acknowledged);
    let dir = crashed.dir.to_string_lossy().into_owned();
    quorate(&["log", "verify", &dir], "", WAIT_TIMEOUT).expect_success();
    Ok(())
}
