//! Shared helpers for the log tests: batch builders, a synchronous I/O driver and a seeded RNG.
#![allow(dead_code)] // each test binary uses only some of the helpers

use bytes::Bytes;
use fastrand::Rng;
use quorate_format::{BatchBuilder, BatchHeader, NewRecord, batches};
use quorate_raft::{Epoch, Generation, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    DerivedState, Disk, Io, LogConfig, LogEvent, LogWriter, OpenedLog, ProducerLimits,
    RecoveryError, SegmentIndex, StampedBatch, StateAt, StorageError, open_log,
};
use std::path::{Path, PathBuf};

/// The topic id used by the test logs.
pub const TOPIC: [u8; 16] = [7; 16];

/// The quorum epoch passed to recovery. It is higher than the epoch of any test batch.
pub const QUORUM_EPOCH: Epoch = Epoch(1_000_000);

pub fn dir() -> PathBuf {
    PathBuf::from("/log/topic-0")
}

pub fn config_in(dir: PathBuf, segment_bytes: u64) -> LogConfig {
    LogConfig {
        segment_bytes,
        group_bytes_max: 8 * 1024,
        ..LogConfig::new(dir, TOPIC)
    }
}

pub fn config(segment_bytes: u64) -> LogConfig {
    config_in(dir(), segment_bytes)
}

/// Returns a configuration with the smallest journal, so that a batch of more than one block is
/// written in its place.
pub fn config_with_least_journal(segment_bytes: u64) -> LogConfig {
    LogConfig {
        journal_bytes: Some(16 << 10),
        ..config(segment_bytes)
    }
}

/// Builds a single-record batch of exactly `size` bytes, with contents derived from `tag`.
pub fn batch(base: Offset, epoch: Epoch, size: usize, tag: u64) -> StampedBatch {
    let mut value = vec![0; size];
    let mut rng = Rng::with_seed(tag);
    value.iter_mut().for_each(|byte| *byte = rng.u8(..) | 1);
    for overhead in 60..90 {
        let Some(len) = size.checked_sub(overhead) else {
            break;
        };
        let mut builder = BatchBuilder::new(base, epoch);
        builder.push(NewRecord::value(tag as i64, &value[..len]));
        let bytes = builder.build();
        if bytes.len() == size {
            return stamped(bytes);
        }
    }
    panic!("no batch has {size} bytes");
}

pub fn stamped(bytes: Vec<u8>) -> StampedBatch {
    let meta = BatchHeader::parse_whole(&bytes).unwrap().meta();
    StampedBatch {
        bytes: Bytes::from(bytes),
        base_offset: meta.base_offset,
        end_offset: meta.end_offset,
        epoch: meta.epoch,
    }
}

/// An open log whose I/O is executed synchronously under the test's control.
pub struct Driver<D: Disk> {
    pub disk: D,
    pub writer: LogWriter<D>,
    pub index: SegmentIndex,
    pub opened: Opened,
    pub in_flight: Vec<Io<D>>,
    depth: usize,
}

/// The log state found by recovery.
#[derive(Debug)]
pub struct Opened {
    pub log_start: Offset,
    pub log_end: Offset,
    pub epochs: Vec<(i32, i64)>,
    pub report: quorate_storage::RecoveryReport,
}

pub fn open<D: Disk>(disk: &D, config: LogConfig) -> Result<Driver<D>, RecoveryError> {
    let opened = open_log(disk.clone(), config, QUORUM_EPOCH)?;
    let OpenedLog {
        writer,
        index,
        log_start,
        log_end,
        epochs,
        report,
        ..
    } = opened;
    let epochs = epochs
        .iter()
        .map(|entry| (entry.epoch.0, entry.start_offset.0))
        .collect();
    Ok(Driver {
        disk: disk.clone(),
        writer,
        index,
        opened: Opened {
            log_start,
            log_end,
            epochs,
            report,
        },
        in_flight: Vec::new(),
        depth: 1,
    })
}

impl<D: Disk> Driver<D> {
    pub fn set_journal_depth(&mut self, depth: usize) {
        self.depth = depth;
        self.writer.set_journal_depth(depth);
    }

    /// Puts all batches in their place and records that, as a node does when it has been idle.
    pub fn settle(&mut self) {
        self.run_until_idle().unwrap();
        for _interval in 0..2 {
            self.writer.settle();
            self.run_until_idle().unwrap();
        }
        assert!(!self.writer.has_unsettled_batches());
    }

    /// Moves all I/O that the writer has ready into `in_flight`, without executing it.
    pub fn start(&mut self) {
        while let Some(io) = self.writer.poll() {
            self.in_flight.push(io);
        }
        self.writer.fill_next_group();
        let beside = self
            .in_flight
            .iter()
            .filter(|io| may_overlap_group(io))
            .count();
        let is_upkeep = |io: &&Io<D>| matches!(io, Io::Group(io) if io.batch_bytes() == 0);
        let upkeep = self.in_flight.iter().filter(is_upkeep).count();
        assert!(
            beside <= 1 && upkeep <= 2 && self.in_flight.len() <= beside + upkeep + self.depth,
            "too much in flight"
        );
    }

    /// Executes the in-flight I/O at `index` and reports the result to the writer.
    pub fn complete(&mut self, index: usize) -> Result<Option<LogEvent>, StorageError> {
        let event = match self.in_flight.remove(index) {
            Io::Group(group) => {
                let result = group.run_blocking();
                self.writer.on_group_done(group, result)?
            }
            Io::Job(job) => {
                let done = job.run();
                self.writer.on_job_done(done)?
            }
        };
        if let Some(event) = &event {
            self.index.on_event(event);
        }
        Ok(event)
    }

    /// Executes I/O in order until the writer is idle, and returns the resulting events.
    pub fn run_until_idle(&mut self) -> Result<Vec<LogEvent>, StorageError> {
        let mut events = Vec::new();
        loop {
            self.start();
            if self.in_flight.is_empty() {
                return Ok(events);
            }
            events.extend(self.complete(0)?);
        }
    }

    /// Queues one batch at the end of the log, without flushing it.
    pub fn append(&mut self, epoch: i32, size: usize, tag: u64) -> StampedBatch {
        let batch = batch(self.writer.appended_end(), Epoch(epoch), size, tag);
        self.writer.append(batch.clone());
        batch
    }

    /// Appends `count` batches of `size` bytes, flushing after each one.
    pub fn fill(&mut self, epoch: i32, count: usize, size: usize) -> Vec<StampedBatch> {
        (0..count)
            .map(|index| {
                let batch = self.append(epoch, size, index as u64);
                self.run_until_idle().unwrap();
                batch
            })
            .collect()
    }

    pub fn truncate(&mut self, end: i64, generation: u64) {
        self.writer.truncate(Offset(end), Generation(generation));
    }

    /// Returns an empty producer state at the log end, which fits batches without producer ids.
    pub fn producers(&self) -> StateAt {
        let none = DerivedState::new(ProducerLimits::default(), self.index.log_start());
        none.snapshot(self.writer.appended_end())
    }

    pub fn close(mut self) {
        self.writer.close(Some(self.producers()));
        let events = self.run_until_idle().unwrap();
        assert_eq!(events.last(), Some(&LogEvent::Closed));
        assert!(self.writer.poll().is_none());
    }

    /// Reads all flushed batches from the disk.
    pub fn read_all(&self) -> Vec<Vec<u8>> {
        let end = self.index.flushed_end();
        let mut out = Vec::new();
        let mut next = self.index.log_start();
        while next < end {
            let plan = self
                .index
                .plan(next, 4096, end)
                .expect("an offset of the log");
            let bytes = plan.run(&self.disk).unwrap();
            for batch in batches(&bytes) {
                let (header, range) = batch.unwrap();
                assert_eq!(header.base_offset, next, "continuity of what is read");
                next = header.end_offset();
                out.push(bytes[range].to_vec());
            }
        }
        out
    }
}

pub fn is_prepare<D: Disk>(io: &Io<D>) -> bool {
    matches!(io, Io::Job(job) if job.is_prepare())
}

/// Returns whether `io` may run concurrently with a write group.
fn may_overlap_group<D: Disk>(io: &Io<D>) -> bool {
    is_prepare(io) || matches!(io, Io::Job(job) if job.name() == "roll")
}

pub fn bytes_of(batches: &[StampedBatch]) -> Vec<Vec<u8>> {
    batches.iter().map(|batch| batch.bytes.to_vec()).collect()
}

pub fn log_path(base: i64) -> PathBuf {
    dir().join(format!("{base:020}.log"))
}

/// Returns the name and contents of each file in `dir`, so that tests can detect modifications.
pub fn all_files(disk: &SimDisk, dir: &Path) -> Vec<(String, Vec<u8>)> {
    let names = disk.list(dir).unwrap();
    let content = |name: String| {
        let content = disk.content(&dir.join(&name)).unwrap();
        (name, content)
    };
    names.into_iter().map(content).collect()
}
