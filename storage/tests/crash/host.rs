//! An I/O driver that executes the log's I/O one step at a time, in random order.
//!
//! The writes of a request run in either order. Then they are flushed, with the whole file or
//! alone, and finally the completion is reported to the writer. Requests overtake each other at
//! every step, and background jobs are interleaved. A delayed completion simulates a stalled disk.

use super::disk::{Mistake, TestDisk};
use super::model::Violation;
use crate::common::dir;
use fastrand::Rng;
use quorate_format::{
    EntryBody, WholeEntry, batches, journal_blocks_in_stamps, stamp_empty_blocks,
};
use quorate_raft::{ElectionState, NodeId};
use quorate_storage::{
    BlockWrite, DerivedState, Disk, DiskFile, GroupIo, Io, Job, JobDone, LogConfig, LogEvent,
    LogWriter, OpenedLog, ProducerLimits, SegmentIndex, StorageError, ZeroFillPolicy, open_log,
    open_quorum_state,
};
use std::collections::VecDeque;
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
    /// The durable end offset at the time the newest flushed write group was started.
    pub before_newest: i64,
    /// The most write groups that were in flight together.
    pub depth_reached: usize,
    /// The size of each unreported write group, and the durable end offset when it was started.
    started_groups: VecDeque<(u64, i64)>,
    /// The file position and data of the previous write in place.
    last_data: Option<(u64, Vec<u8>)>,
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
    is_entry_written: bool,
    /// Whether another request was still in flight when this one started.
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
        before_newest: 0,
        depth_reached: 0,
        started_groups: VecDeque::new(),
    })
}

impl Host {
    fn poll(&mut self) {
        while let Some(io) = self.writer.poll() {
            let task = match io {
                Io::Group(io) => {
                    if io.batch_bytes() > 0 {
                        let durable = self.writer.flushed_end().0;
                        self.started_groups
                            .push_back((io.batch_bytes() as u64, durable));
                        self.depth_reached = self.depth_reached.max(self.started_groups.len());
                    }
                    Task::Group(GroupTask {
                        is_data_written: io.data.is_none(),
                        is_entry_written: io.entry.is_none(),
                        is_overlapped: self.groups().next().is_some(),
                        flushed: None,
                        io,
                    })
                }
                Io::Job(job) => Task::Job(job),
            };
            self.tasks.push(task);
        }
        self.writer.fill_next_group();
        assert!(self.tasks.len() < 16, "too much under way");
    }

    fn groups(&self) -> impl Iterator<Item = &GroupTask> {
        self.tasks.iter().filter_map(|task| match task {
            Task::Group(group) => Some(group),
            Task::Job(_) | Task::Done(..) => None,
        })
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.disk.mistake == Some(mistake)
    }

    /// Returns whether a truncation job is in flight.
    pub fn is_truncating(&self) -> bool {
        self.tasks.iter().any(|task| match task {
            Task::Job(job) => job.name().starts_with("truncate"),
            Task::Done(_, name) => name.starts_with("truncate"),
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
        if rng.usize(..100) < 2 {
            self.writer.settle();
        }
        self.poll();
        if self.tasks.is_empty() {
            return None;
        }
        let index = rng.usize(..self.tasks.len());
        Some(self.step_of(index, rng))
    }

    fn step_of(&mut self, index: usize, rng: &mut Rng) -> Result<Option<LogEvent>, StorageError> {
        match self.tasks.remove(index) {
            Task::Group(mut group) if group.flushed.is_none() => {
                self.advance(&mut group, rng);
                // A failure must be reported before any later success.
                if let Some(Err(error)) = group.flushed {
                    return self.writer.on_group_done(group.io, Err(error));
                }
                if group.flushed.is_some() && self.has(Mistake::AcknowledgedOutOfOrder) {
                    for task in &mut self.tasks[..index] {
                        if let Task::Group(earlier) = task
                            && earlier.io.batch_bytes() > 0
                        {
                            earlier.flushed = Some(Ok(()));
                        }
                    }
                }
                self.tasks.insert(index, Task::Group(group));
                if self
                    .groups()
                    .all(|group| group.is_data_written && group.is_entry_written)
                {
                    self.writer.on_group_written();
                }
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
        if let Some(LogEvent::Flushed(flushed)) = &event {
            let mut bytes = flushed.located.end_position - flushed.located.position;
            while bytes > 0 {
                let (size, durable) = self.started_groups.pop_front().expect("a started group");
                (bytes, self.before_newest) = (bytes - size, durable);
            }
        }
        event
    }

    /// Performs a request's next write, or its flush. As in the io_uring driver, short and
    /// interrupted writes are retried, and other errors are fatal.
    fn advance(&mut self, group: &mut GroupTask, rng: &mut Rng) {
        let io = &group.io;
        let is_placement = io.entry.is_none();
        let written = if self.has(Mistake::FlushOvertakesWrite) {
            group.flushed = Some(io.file.sync_data());
            self.write_data(io).and_then(|()| self.write_entry(io))
        } else if !group.is_data_written && (group.is_entry_written || rng.bool()) {
            group.is_data_written = true;
            self.write_data(io)
        } else if !group.is_entry_written {
            group.is_entry_written = true;
            self.write_entry(io)
        } else {
            let is_skipped = group.is_overlapped && self.has(Mistake::EarlierFlushCounts)
                || is_placement && self.has(Mistake::PlacementIsNotFlushed);
            group.flushed = Some(match rng.bool() {
                _ if is_skipped => Ok(()),
                true => io.file.sync_data(),
                false => io.writes().try_for_each(|write| io.file.sync_write(write)),
            });
            Ok(())
        };
        if written.is_err() {
            group.flushed = Some(written);
        }
    }

    fn write_entry(&mut self, io: &GroupIo<TestDisk>) -> io::Result<()> {
        let Some(entry) = &io.entry else {
            return Ok(());
        };
        if self.has(Mistake::MarkVouchesTooEarly) && io.data.is_none() {
            return write_whole(&*io.file, &vouching(entry, io.file.len()?), entry.position);
        }
        if self.has(Mistake::JournalReusedEarly) {
            let blocks = journal_blocks(entry, io.file.len()?);
            let start = io.file.len()? - blocks * 4096;
            if let Some(before) = ((entry.position - start) / 4096).checked_sub(1) {
                let mut unused = [0; 4096];
                stamp_empty_blocks(blocks, before, &mut unused);
                write_whole(&*io.file, &unused, entry.position - 4096)?;
            }
        }
        write_whole(&*io.file, &entry.blocks, entry.position)
    }

    fn write_data(&mut self, io: &GroupIo<TestDisk>) -> io::Result<()> {
        let Some(data) = &io.data else {
            return Ok(());
        };
        write_whole(&*io.file, &data.blocks, data.position)?;
        if self.has(Mistake::TailIsWrittenTwice) {
            let before = self
                .last_data
                .replace((data.position, data.blocks.to_vec()));
            if let Some((position, blocks)) = before
                && position + blocks.len() as u64 == data.position + 4096
            {
                write_whole(&*io.file, &blocks, position)?;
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

/// Returns the size of the journal for which `entry` was encoded.
fn journal_blocks(entry: &BlockWrite, file_bytes: u64) -> u64 {
    let mut end_of_file = entry.blocks.to_vec();
    end_of_file.resize((file_bytes - entry.position) as usize, 0);
    journal_blocks_in_stamps(&end_of_file).expect("a stamped entry")
}

/// Returns a copy of a small group's entry, altered to claim that all earlier groups are durable.
fn vouching(write: &BlockWrite, file_bytes: u64) -> Vec<u8> {
    let whole = WholeEntry::decode(&write.blocks).expect("a whole entry");
    let mut entry = whole.entry.clone();
    if entry.mark.durable_position < entry.mark.start_position {
        entry.mark.durable_position = entry.mark.start_position;
        entry.mark.durable_offset = entry.start_offset;
        entry.mark.durable_epoch = entry.mark.end_epoch;
    }
    let batches = whole.batches().expect("a small group");
    let mut blocks = write.blocks.to_vec();
    let ring = journal_blocks(write, file_bytes);
    entry.encode(
        whole.identity,
        ring,
        EntryBody::Batches(&batches),
        &mut blocks,
    );
    blocks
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
