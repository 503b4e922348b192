//! An I/O driver that executes the log's I/O one step at a time, in random order.
//!
//! A write group's data and mark are written in either order. Then the group is flushed, and
//! finally its completion is reported to the writer. Background jobs are interleaved with these
//! steps. Several tasks can be in flight, and a delayed completion simulates a stalled disk.

use super::disk::{Mistake, TestDisk};
use super::model::Violation;
use crate::common::dir;
use fastrand::Rng;
use quorate_format::{LogIdentity, Mark, batches};
use quorate_raft::{ElectionState, NodeId, Offset};
use quorate_storage::{
    DerivedState, Disk, DiskFile, GroupIo, Io, Job, JobDone, LogConfig, LogEvent, LogWriter,
    OpenedLog, ProducerLimits, SegmentIndex, StorageError, ZeroFillPolicy, open_log,
    open_quorum_state,
};
use std::io;

/// The configured voters.
pub const VOTERS: [NodeId; 3] = [1, 2, 3];

/// An open log and its in-flight I/O.
pub struct Host {
    pub disk: TestDisk,
    pub writer: LogWriter<TestDisk>,
    pub index: SegmentIndex,
    pub election: ElectionState,
    /// The epochs found by recovery, each with its start offset.
    pub epochs: Vec<(i32, i64)>,
    pub log_end: i64,
    tasks: Vec<Task>,
    /// The file position and data of the previous write group.
    last_data: Option<(u64, Vec<u8>)>,
    last_mark: Option<Mark>,
}

enum Task {
    Group(GroupTask),
    Job(Job<TestDisk>),
    /// A background job that has run, but whose result has not been reported to the writer yet.
    Done(JobDone<TestDisk>, &'static str),
}

struct GroupTask {
    io: GroupIo<TestDisk>,
    is_data_written: bool,
    is_mark_written: bool,
    /// Whether the writer has been notified that the group is written and its flush submitted.
    is_flush_submitted: bool,
    /// Whether the previous write group was still in flight when this one started.
    is_overlapped: bool,
    flushed: Option<io::Result<()>>,
}

/// Loads the election state and then recovers the log, in the same order as a node at startup.
pub fn start(disk: &TestDisk, config: &LogConfig) -> Result<Host, Violation> {
    disk.set_recovering(true);
    let started = start_log(disk, config);
    disk.set_recovering(false);
    started
}

fn start_log(disk: &TestDisk, config: &LogConfig) -> Result<Host, Violation> {
    disk.create_dir_all(&dir())
        .map_err(|error| error.to_string())?;
    let election =
        open_quorum_state(disk, &dir(), VOTERS[0], &VOTERS).map_err(|error| error.to_string())?;
    let opened = open_log(disk.clone(), config.clone(), election.epoch);
    let opened = opened.map_err(|error| error.to_string())?;
    let OpenedLog {
        writer,
        index,
        log_end,
        epochs,
        ..
    } = opened;
    let epochs = epochs.iter();
    Ok(Host {
        disk: disk.clone(),
        writer,
        index,
        election,
        epochs: epochs.map(|e| (e.epoch.0, e.start_offset.0)).collect(),
        log_end: log_end.0,
        tasks: Vec::new(),
        last_data: None,
        last_mark: None,
    })
}

impl Host {
    fn poll(&mut self) {
        while let Some(io) = self.writer.poll() {
            self.tasks.push(match io {
                Io::Group(io) => Task::Group(GroupTask {
                    io,
                    is_data_written: false,
                    is_mark_written: false,
                    is_flush_submitted: false,
                    is_overlapped: self.has_group(),
                    flushed: None,
                }),
                Io::Job(job) => Task::Job(job),
            });
        }
        self.writer.fill_next_group();
        assert!(self.tasks.len() < 16, "too much under way");
    }

    /// Returns whether a write group is in flight.
    pub fn has_group(&self) -> bool {
        self.tasks.iter().any(|task| matches!(task, Task::Group(_)))
    }

    /// Returns whether a truncation job is in flight.
    pub fn is_truncating(&self) -> bool {
        self.tasks.iter().any(|task| match task {
            Task::Job(job) => job.name() == "truncate",
            Task::Done(_, name) => *name == "truncate",
            Task::Group(_) => false,
        })
    }

    /// Advances a random in-flight task by one step. Returns `None` if the writer is idle.
    pub fn step(&mut self, rng: &mut Rng) -> Option<Result<Option<LogEvent>, StorageError>> {
        // A real node does this about once a second.
        if rng.usize(..100) < 10 {
            self.writer.note_end();
            let choices = [
                ZeroFillPolicy::Write,
                ZeroFillPolicy::Yield,
                ZeroFillPolicy::Skip,
            ];
            self.writer
                .set_zero_fill_policy(choices[self.writer.stats().groups as usize % 3]);
        }
        self.poll();
        if self.tasks.is_empty() {
            return None;
        }
        let index = rng.usize(..self.tasks.len());
        Some(self.step_of(index, rng))
    }

    fn step_of(&mut self, index: usize, rng: &mut Rng) -> Result<Option<LogEvent>, StorageError> {
        // Write groups are flushed and completed in submission order.
        let is_group = |task: &Task| matches!(task, Task::Group(_));
        let first_group = self.tasks.iter().position(is_group);
        match self.tasks.remove(index) {
            Task::Group(mut group) if group.flushed.is_none() => {
                if group.is_data_written && group.is_mark_written && first_group != Some(index) {
                    self.tasks.insert(index, Task::Group(group));
                    return Ok(None);
                }
                if group.is_data_written && group.is_mark_written && !group.is_flush_submitted {
                    group.is_flush_submitted = true;
                    self.writer.on_group_written();
                } else {
                    self.advance(&mut group, rng);
                }
                self.tasks.insert(index, Task::Group(group));
                Ok(None)
            }
            Task::Group(group) => {
                let result = group.flushed.expect("it is flushed");
                let event = self.writer.on_group_done(group.io, result)?;
                Ok(self.observe_event(event))
            }
            Task::Job(job) => {
                let name = job.name();
                self.tasks.push(Task::Done(job.run(), name));
                Ok(None)
            }
            Task::Done(done, _) => {
                let event = self.writer.on_job_done(done)?;
                Ok(self.observe_event(event))
            }
        }
    }

    fn observe_event(&mut self, event: Option<LogEvent>) -> Option<LogEvent> {
        if let Some(event) = &event {
            self.index.on_event(event);
        }
        event
    }

    /// Performs a write group's next write, or its flush. As in the io_uring driver, short and
    /// interrupted writes are retried, and other errors are fatal.
    fn advance(&mut self, group: &mut GroupTask, rng: &mut Rng) {
        let io = &group.io;
        let is_early = self.disk.mistake == Some(Mistake::FlushOvertakesWrite);
        let writes_data =
            !group.is_data_written && (group.is_mark_written || rng.usize(..100) < 50);
        if is_early && group.is_mark_written && !group.is_data_written {
            let flushed = io.file.sync_data();
            group.flushed = Some(flushed.and_then(|()| self.write_data(io)));
            return;
        }
        if writes_data && !is_early {
            match self.write_data(io) {
                Ok(()) => group.is_data_written = true,
                Err(error) => group.flushed = Some(Err(error)),
            }
        } else if !group.is_mark_written {
            match self.write_mark(io) {
                Ok(()) => group.is_mark_written = true,
                Err(error) => group.flushed = Some(Err(error)),
            }
        } else if group.is_overlapped && self.disk.mistake == Some(Mistake::EarlierFlushCounts) {
            group.flushed = Some(Ok(()));
        } else {
            group.flushed = Some(io.file.sync_data());
        }
    }

    fn write_mark(&mut self, io: &GroupIo<TestDisk>) -> io::Result<()> {
        let file = &*io.file;
        let at = io.mark_position;
        match self.disk.mistake {
            Some(Mistake::MarksHaveTwoSlots) => {
                let slots = file.len()? - 4 * 4096;
                let other = slots + (at - slots + 2 * 4096) % (4 * 4096);
                write_whole(file, &[0; 4096], other)?;
            }
            Some(Mistake::MarkVouchesTooEarly) => {
                return write_whole(file, &self.vouching(&io.mark), at);
            }
            _ => {}
        }
        write_whole(file, &io.mark, at)
    }

    /// Returns a copy of the recovery metadata in `block`, altered to claim that all earlier writes
    /// are durable.
    fn vouching(&mut self, block: &[u8]) -> Vec<u8> {
        let identity = LogIdentity(block[16..32].try_into().unwrap());
        let base = i64::from_be_bytes(block[32..40].try_into().unwrap());
        let mut mark = Mark::decode(block, identity, Offset(base)).expect("a whole mark");
        if let Some(last) = self.last_mark.replace(mark.clone())
            && mark.durable_position < mark.start_position
        {
            mark.durable_position = mark.start_position;
            (mark.durable_offset, mark.durable_epoch) = (last.end_offset, last.end_epoch);
        }
        let mut block = vec![0; block.len()];
        mark.encode(identity, &mut block);
        block
    }

    fn write_data(&mut self, io: &GroupIo<TestDisk>) -> io::Result<()> {
        write_whole(&*io.file, &io.data, io.data_position)?;
        if self.disk.mistake == Some(Mistake::TailIsWrittenTwice) {
            let before = self.last_data.replace((io.data_position, io.data.to_vec()));
            if let Some((position, data)) = before
                && position + data.len() as u64 == io.data_position + 4096
            {
                write_whole(&*io.file, &data, position)?;
            }
        }
        Ok(())
    }

    /// Starts a clean shutdown. The producer state is empty, because test batches have no producer
    /// ids.
    pub fn close(&mut self) {
        let none = DerivedState::new(ProducerLimits::default(), self.index.log_start());
        self.writer
            .close(Some(none.snapshot(self.writer.appended_end())));
    }

    /// Executes I/O until the writer is idle, and returns the resulting events.
    pub fn run_until_idle(&mut self, rng: &mut Rng) -> Result<Vec<LogEvent>, StorageError> {
        let mut events = Vec::new();
        while let Some(stepped) = self.step(rng) {
            events.extend(stepped?);
        }
        Ok(events)
    }

    /// Reads all flushed batches from the disk.
    pub fn read_all(&self) -> Result<Vec<Vec<u8>>, Violation> {
        let end = self.index.flushed_end();
        let mut out = Vec::new();
        let mut next = self.index.log_start();
        while next < end {
            let plan = self.index.plan(next, 4096, end);
            let plan = plan.ok_or_else(|| format!("no plan to read offset {next}"))?;
            let bytes = plan.run(&self.disk).map_err(|error| error.to_string())?;
            for batch in batches(&bytes) {
                let (header, range) = batch.map_err(|error| error.to_string())?;
                if header.base_offset != next {
                    return Err(format!("read {} instead of {next}", header.base_offset));
                }
                next = header.end_offset();
                out.push(bytes[range].to_vec());
            }
        }
        Ok(out)
    }
}

fn write_whole(file: &impl DiskFile, buf: &[u8], position: u64) -> io::Result<()> {
    for _ in 0..16 {
        match file.write_at(buf, position) {
            Ok(written) if written == buf.len() => return Ok(()),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::from(io::ErrorKind::WriteZero))
}
