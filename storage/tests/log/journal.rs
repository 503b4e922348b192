//! Tests for the journal. `engine/node/tests/cases.md` names those that come from the bug reports
//! of other write-ahead logs.

mod damage;
mod older_releases;
mod readers;
mod writing;

use crate::common::{Driver, config, dir, log_path, open};
use bytes::Bytes;
use quorate_raft::{Offset, OffsetAndEpoch};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Disk, GroupIo, Io, LogConfig, PeerRepairOutcome, PeerRepairSource, repair_log_from_peers,
};

const SEGMENT: usize = 64 * 1024;
const RING_BLOCKS: usize = 16;
/// The size of a batch whose entry has content in two sectors.
const SMALL: usize = 600;
/// The size of a batch that is written in place.
const LARGE: usize = 20_000;

fn journal_config() -> LogConfig {
    LogConfig {
        journal_bytes: Some(RING_BLOCKS as u64 * 4096),
        ..config(SEGMENT as u64)
    }
}

/// Returns the file position of the entry with this sequence number.
fn entry_position(sequence: usize) -> usize {
    SEGMENT + sequence % RING_BLOCKS * 4096
}

/// Creates a log with `count` small groups. The first has the sequence number 1.
fn log_with(count: usize) -> Driver<SimDisk> {
    let mut driver = open(&SimDisk::new(), journal_config()).unwrap();
    driver.fill(1, count, SMALL);
    driver
}

/// Appends a batch, and returns all requests that the writer then starts.
fn submit(driver: &mut Driver<SimDisk>, size: usize, tag: u64) -> Vec<GroupIo<SimDisk>> {
    driver.append(1, size, tag);
    poll(driver)
}

fn poll(driver: &mut Driver<SimDisk>) -> Vec<GroupIo<SimDisk>> {
    let group = |io| match io {
        Io::Group(group) => group,
        Io::Job(job) => panic!("the job {}", job.name()),
    };
    std::iter::from_fn(|| driver.writer.poll())
        .map(group)
        .collect()
}

/// Returns a placement that has waited in vain for a group to take it along.
fn start_placement(driver: &mut Driver<SimDisk>) -> GroupIo<SimDisk> {
    driver.writer.settle();
    driver.writer.settle();
    poll(driver).remove(0)
}

/// Executes a request, and returns the end offset that the writer reports for it, if any.
fn finish(driver: &mut Driver<SimDisk>, io: GroupIo<SimDisk>) -> Option<i64> {
    driver.in_flight.push(Io::Group(io));
    let event = driver.complete(driver.in_flight.len() - 1).unwrap();
    event.map(|_| driver.index.flushed_end().0)
}

/// Returns the records that a start finds after a power cut.
fn after_power_cut(disk: &SimDisk) -> Vec<Vec<u8>> {
    open(&disk.durable_only(), journal_config())
        .unwrap()
        .read_all()
}

/// Removes the spare and leaves no room for another, so that a start continues the active segment.
fn fill_disk(disk: &SimDisk) {
    let _ = disk.remove(&dir().join("segment.spare"));
    disk.sync_dir(&dir()).unwrap();
    disk.limit_room(Some(disk.used_room() + 4 * 4096));
}

fn edit_segment(disk: &SimDisk, edit: impl FnOnce(&mut Vec<u8>)) -> SimDisk {
    let copy = disk.duplicate();
    copy.edit(&log_path(0), edit);
    copy
}

/// A voter that has these batches, each with one record.
struct Peer<'a>(&'a [Vec<u8>]);

impl PeerRepairSource for Peer<'_> {
    fn fetch_records(&mut self, from: Offset) -> Option<Bytes> {
        Some(self.0.get(from.0 as usize)?.clone().into())
    }

    fn has_peer_removed_records(&self) -> bool {
        false
    }

    fn fetch_snapshot_chunk(&mut self, _: Offset, _: u64) -> Option<(OffsetAndEpoch, u64, Bytes)> {
        None
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Start {
    Whole,
    Repaired,
    Refused,
}

/// Starts like a node whose peers have `records`. If the log opens, it must have exactly those.
fn start(disk: &SimDisk, records: &[Vec<u8>]) -> Start {
    for outcome in [Start::Whole, Start::Repaired, Start::Repaired] {
        match open(disk, journal_config()) {
            Ok(driver) => {
                assert!(driver.read_all() == records, "{}", driver.opened.report);
                return outcome;
            }
            Err(damage) => {
                let repair = repair_log_from_peers(disk, &dir(), &damage, &mut Peer(records));
                if repair.unwrap() != PeerRepairOutcome::Done {
                    return Start::Refused;
                }
            }
        }
    }
    panic!("the repairs do not end");
}
