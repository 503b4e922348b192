//! Group commit: many appends share one write and one fsync.
//!
//! An fsync costs far more than copying a batch. So while one *write group* is in flight, arriving
//! batches are collected in the next one, which starts when the disk is free. There is no timer: an
//! idle log writes a single batch at once, and groups grow with the load, up to `group_bytes_max`.
//!
//! ```text
//! append -> queue -> filling group -> write data + mark -> fsync -> LogEvent::Flushed
//! ```
//!
//! Batches arrive with offsets and epochs already assigned by the Raft leader. The writer is a
//! sans-I/O state machine that never blocks or reads a clock. [`LogWriter::poll`] returns the next
//! write group or background job, the driver (`disk_io.rs`) executes it, and the result returns
//! through [`LogWriter::on_group_done`] or [`LogWriter::on_job_done`].
//!
//! # Invariants
//!
//! - Appends, truncations and replacements take effect in queue order, and groups are reported
//!   durable in offset order.
//! - At most two groups are in flight. The second starts only when the first is fully written,
//!   since they may share a block, and only if a full group is queued.
//! - Each group has one epoch, lies in one segment, and carries a mark that lets recovery
//!   distinguish a torn write from corruption.
//! - An epoch is in the epoch checkpoint before its first batch is written.
//! - A group in a new segment is reported only after the segment's file name is durable.
//! - A failed flush is fatal and never retried, because the state of the data is then unknown.
//!   Running out of space while preparing files is retriable.

mod epochs;
mod grouping;
mod jobs;
mod maintenance;
mod preparation;
mod queue;
mod schedule;
mod trimming;

use crate::disk::Disk;
use crate::error::{Operation, StorageError};
use crate::log::command::{LogCommand, StampedBatch};
use crate::log::config::LogConfig;
use crate::log::derived::StateAt;
use crate::log::events::{Flushed, LogEvent, WriterStats};
use crate::log::in_place::OpenSegment;
use crate::log::job::Job;
use crate::log::seal::UnsealedSegment;
use crate::log::spare::{SegmentPreallocation, SpareSegment};
use crate::log::voter_sets::VoterSets;
use crate::log::write_group::GroupIo;
use crate::segment::{SegmentFile, SegmentLayout, segment_path};
use epochs::Epochs;
use grouping::{ActiveSegment, WriteBufferPool, WriteGroupBuilder};
use maintenance::{Maintenance, MaintenanceJob};
pub use preparation::ZeroFillPolicy;
use queue::{Entry, Queue, QueuedBatch};
use quorate_format::{BATCH_BYTES_LIMIT, BATCH_HEADER_BYTES, BatchHeader, LogIdentity};
use quorate_raft::{Epoch, EpochStart, Generation, Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::{io, mem};

/// The next I/O to start.
#[derive(Debug)]
pub enum Io<D: Disk> {
    /// A group of batches to write and flush together with asynchronous I/O.
    Group(GroupIo<D>),
    /// A blocking job to run on a worker thread.
    Job(Job<D>),
}

#[derive(Debug)]
enum SpareSegmentState<D: Disk> {
    Preparing(SegmentPreallocation<D::File>),
    /// A preallocation job currently owns the segment.
    InFlight,
    Ready(SpareSegment<D::File>),
}

/// A write group that has been handed to the I/O driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SubmittedWriteGroup {
    sequence: u64,
    /// The total size of the group's batches.
    bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InFlightIo {
    Nothing,
    /// One write group. Once `is_flushing` is set, all of its writes have completed.
    Group {
        group: SubmittedWriteGroup,
        is_flushing: bool,
    },
    /// A write group that is being flushed, and the group after it.
    TwoGroups(SubmittedWriteGroup, SubmittedWriteGroup),
    /// A write of the epoch checkpoint or `quorate-log`. Maintenance jobs may run concurrently.
    Checkpoint,
    /// An exclusive job, which consumes the preallocated segment or changes the directory.
    Job,
}

/// An unresolved out-of-space error.
#[derive(Debug)]
struct DiskFullState {
    error: StorageError,
    /// Whether a retry has been requested or is running.
    is_retrying: bool,
    /// Whether the failed job was a trim, which must then wait for the retry like other work.
    is_from_trim_job: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriterState {
    Open,
    /// The log will close once all queued batches are flushed.
    Closing,
    Closed,
    /// The disk failed; nothing more is done.
    Failed,
}

/// The writer's initial state, produced by recovery.
pub(crate) struct InitialWriterState<D: Disk> {
    pub disk: D,
    pub config: LogConfig,
    pub log_identity: LogIdentity,
    /// Base offsets of all segments, ascending; the last is the active one.
    pub segments: Vec<Offset>,
    pub active_segment: OpenSegment<D::File>,
    /// The previous segment, if the disk had no space for its indexes.
    pub unindexed_segment: Option<UnsealedSegment<D::File>>,
    pub epochs: Vec<EpochStart>,
    /// Where the log begins, and the epoch of the record before it.
    pub log_start: OffsetAndEpoch,
    pub log_end: OffsetAndEpoch,
    pub voter_sets: VoterSets,
    /// Whether `quorate-log` declares that the log stores its voter set.
    pub stores_voter_set: bool,
}

/// A sans-I/O state machine that appends to the log with group commit.
#[derive(Debug)]
pub struct LogWriter<D: Disk> {
    disk: D,
    config: LogConfig,
    log_identity: LogIdentity,
    /// Where the log begins, and the epoch of the record before it.
    log_start: OffsetAndEpoch,
    segments: Vec<Offset>,
    active_segment: ActiveSegment<D>,
    spare_segment: SpareSegmentState<D>,
    /// The previous segment, while it waits to be sealed and indexed.
    unsealed_segment: Option<UnsealedSegment<D::File>>,

    /// Whether the active segment's rename is still in flight. Flushed data is not reported as
    /// durable until the rename completes.
    is_renaming_segment: bool,
    /// A group of batches that is flushed, but cannot be reported durable until its segment file
    /// has been renamed.
    group_awaiting_segment_rename: Option<GroupIo<D>>,
    epochs: Epochs,
    /// The latest voter sets, including those in unflushed batches.
    voter_sets: VoterSets,
    /// Whether `quorate-log` declares that the log stores its voter set. This must be true before a
    /// voters batch is written.
    stores_voter_set: bool,
    queue: Queue,
    in_flight_io: InFlightIo,
    disk_full_state: Option<DiskFullState>,
    flushed_end: OffsetAndEpoch,
    /// The end offset and epoch of the last batch that was handed to the I/O driver.
    submitted_end: OffsetAndEpoch,
    appended_end: OffsetAndEpoch,
    generation: Generation,
    state: WriterState,
    /// Stays set if the disk fails later. The commands in between were ignored, so the next one
    /// would not continue the log.
    has_begun_to_close: bool,
    next_write_group: WriteGroupBuilder,
    zero_fill_policy: ZeroFillPolicy,
    buffers: WriteBufferPool,
    /// The derived state to persist when the log closes.
    derived_state: Option<StateAt>,
    stats: WriterStats,
    maintenance: Maintenance,
}

impl<D: Disk> LogWriter<D> {
    pub(crate) fn new(start: InitialWriterState<D>) -> Self {
        let end = start.log_end;
        let layout = SegmentLayout::with_data_capacity(start.config.segment_bytes);
        let buffers = WriteBufferPool::new(start.config.group_bytes_max);
        Self {
            active_segment: ActiveSegment::new(start.active_segment),
            disk: start.disk,
            config: start.config,
            log_identity: start.log_identity,
            log_start: start.log_start,
            segments: start.segments,
            spare_segment: SpareSegmentState::Preparing(SegmentPreallocation::new(
                layout,
                start.log_identity,
            )),
            unsealed_segment: start.unindexed_segment,

            is_renaming_segment: false,
            group_awaiting_segment_rename: None,
            epochs: Epochs::from_stored(start.epochs),
            voter_sets: start.voter_sets,
            stores_voter_set: start.stores_voter_set,
            queue: Queue::default(),
            in_flight_io: InFlightIo::Nothing,
            disk_full_state: None,
            flushed_end: end,
            submitted_end: end,
            appended_end: end,
            generation: Generation(0),
            state: WriterState::Open,
            has_begun_to_close: false,
            next_write_group: WriteGroupBuilder::default(),
            zero_fill_policy: ZeroFillPolicy::Write,
            buffers,
            derived_state: None,
            stats: WriterStats::default(),
            maintenance: Maintenance::new(end.offset),
        }
    }

    /// Applies a command. Commands after [`LogCommand::Close`] are ignored, which is safe because
    /// unflushed records are never acknowledged.
    pub fn on_command(&mut self, command: LogCommand) {
        match command {
            LogCommand::Append(batch) => self.append(batch),
            LogCommand::Truncate {
                end_offset,
                generation,
            } => self.truncate(end_offset, generation),
            LogCommand::Trim { start } => self.trim(start),
            LogCommand::Replace {
                at,
                generation,
                names_voters,
            } => self.replace(at, generation, names_voters),
            LogCommand::Prove(producers) => {
                self.maintenance.requested_recovery_point = Some(producers)
            }
            LogCommand::Close(producers) => self.close(producers),
        }
    }

    /// Queues a batch at the end of the log. It is durable once a `Flushed` event covers it.
    ///
    /// # Panics
    /// Panics if the batch does not start at the appended end, has an older epoch than the previous
    /// batch, exceeds `BATCH_BYTES_LIMIT`, or disagrees with its encoded header.
    pub fn append(&mut self, batch: StampedBatch) {
        if self.has_begun_to_close {
            return;
        }
        assert_eq!(
            batch.base_offset, self.appended_end.offset,
            "base offset of an append"
        );
        assert!(
            batch.end_offset > batch.base_offset,
            "a batch without records"
        );
        assert!(
            batch.epoch >= self.appended_end.epoch,
            "epoch {}",
            batch.epoch
        );
        let size = batch.bytes.len();
        assert!(
            (BATCH_HEADER_BYTES..=BATCH_BYTES_LIMIT).contains(&size),
            "a batch of {size} bytes"
        );
        let header = BatchHeader::parse(&batch.bytes).expect("an appended batch was checked");
        assert!(
            header.size == size
                && header.base_offset == batch.base_offset
                && header.end_offset() == batch.end_offset
                && header.epoch == batch.epoch,
            "the header of the batch at {} differs from its size, offsets or epoch",
            batch.base_offset
        );
        self.appended_end = OffsetAndEpoch::new(batch.end_offset, batch.epoch);

        let has_voter_set = self.voter_sets.observe_batch(&header, &batch.bytes);
        self.queue.push(Entry::Batch(QueuedBatch {
            has_voter_set,
            bytes: batch.bytes,
            base_offset: batch.base_offset,
            end_offset: batch.end_offset,
            max_timestamp: header.max_timestamp,
            epoch: batch.epoch,
        }));
    }

    /// Queues a truncation to `end_offset`, which runs after in-flight writes. Queued batches past
    /// that offset are dropped, and later appends start there.
    ///
    /// # Panics
    /// Panics if `end_offset` is past the appended end.
    pub fn truncate(&mut self, end_offset: Offset, generation: Generation) {
        if self.has_begun_to_close {
            return;
        }
        assert!(
            end_offset <= self.appended_end.offset,
            "truncation to {end_offset}, the log ends at {}",
            self.appended_end.offset
        );
        self.queue.truncate_to_offset(end_offset);
        self.reset_write_group_if_truncated();
        self.voter_sets.truncate_to(end_offset);
        self.queue.push(Entry::Truncate {
            end_offset,
            generation,
        });
        self.appended_end = OffsetAndEpoch::new(end_offset, self.epoch_before_offset(end_offset));
    }

    /// Requests removal of the records before `start`, which a durable snapshot must cover. `start`
    /// is a segment's base offset or the log end. A `Trimmed` event reports the resulting log
    /// start.
    pub fn trim(&mut self, start: OffsetAndEpoch) {
        if !self.has_begun_to_close {
            self.maintenance.requested_log_start = Some(start);
        }
    }

    /// Replaces the log and all queued batches with the snapshot that ends at `at`. Later appends
    /// start there. `names_voters` is whether the snapshot contains a voter set.
    pub fn replace(&mut self, at: OffsetAndEpoch, generation: Generation, names_voters: bool) {
        if self.has_begun_to_close {
            return;
        }
        self.queue.clear();
        self.reset_write_group_if_truncated();
        self.voter_sets = VoterSets::default();
        self.maintenance.requested_log_start = None;
        self.queue.push(Entry::Replace {
            at,
            generation,
            names_voters,
        });
        self.appended_end = at;
    }

    /// Returns the epoch of the last batch before `end`, including queued batches.
    fn epoch_before_offset(&self, end: Offset) -> Epoch {
        let epoch = self
            .queue
            .last_epoch()
            .or_else(|| self.epochs.epoch_before_offset(end));
        epoch.unwrap_or(self.log_start.epoch)
    }

    /// Starts a clean shutdown, which flushes and seals the log, writes the clean-shutdown marker
    /// and reports `Closed`.
    ///
    /// `producers` is the derived state at the appended end. Without it, the next startup scans the
    /// whole log.
    ///
    /// # Panics
    /// Panics if `producers` was captured at a different offset.
    pub fn close(&mut self, producers: Option<StateAt>) {
        if self.state == WriterState::Open {
            let taken_at = producers.as_ref().map(|snapshot| snapshot.end_offset);
            assert!(
                taken_at.is_none_or(|end| end == self.appended_end.offset),
                "producers at {taken_at:?}, the log ends at {}",
                self.appended_end.offset
            );
            self.derived_state = producers;
            self.state = WriterState::Closing;
            self.has_begun_to_close = true;
        }
    }

    /// Returns the number of appended bytes that are not yet durable.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        let in_flight = match self.in_flight_io {
            InFlightIo::Group { group, .. } => group.bytes,
            InFlightIo::TwoGroups(first, second) => first.bytes + second.bytes,
            InFlightIo::Nothing | InFlightIo::Checkpoint | InFlightIo::Job => 0,
        };
        self.queue.bytes() + in_flight
    }

    /// Returns the log end offset (exclusive), including unflushed batches.
    #[must_use]
    pub fn appended_end(&self) -> Offset {
        self.appended_end.offset
    }

    /// Returns the end offset (exclusive) of the durable log.
    #[must_use]
    pub fn flushed_end(&self) -> Offset {
        self.flushed_end.offset
    }

    /// Returns whether the next segment has been preallocated.
    #[must_use]
    pub fn has_spare(&self) -> bool {
        matches!(self.spare_segment, SpareSegmentState::Ready(_))
    }

    /// Returns the latest out-of-space error while the disk is full.
    #[must_use]
    pub fn why_full(&self) -> Option<&StorageError> {
        self.disk_full_state.as_ref().map(|no_room| &no_room.error)
    }

    /// Makes the next [`Self::poll`] retry work that ran out of disk space. Call this periodically
    /// while [`Self::waits_for_room`] is true.
    pub fn try_again(&mut self) {
        if let Some(no_room) = &mut self.disk_full_state {
            no_room.is_retrying = true;
        }
    }

    /// Returns whether the durable log has grown past the end recorded in `quorate-end.tmp`.
    #[must_use]
    pub fn has_unnoted_end(&self) -> bool {
        self.state == WriterState::Open
            && self.flushed_end.offset > self.maintenance.checkpointed_log_end
    }

    /// Schedules a job that records the log end in `quorate-end.tmp`. Call this about once a second
    /// while [`Self::has_unnoted_end`] is true.
    pub fn note_end(&mut self) {
        self.maintenance.is_end_checkpoint_requested = self.has_unnoted_end();
    }

    /// Returns the writer's counters since the log was opened.
    #[must_use]
    pub fn stats(&self) -> &WriterStats {
        &self.stats
    }

    /// Returns the reusable data buffers, for registration with io_uring before the first write. An
    /// oversized batch uses a temporary buffer instead.
    pub fn group_buffers(&mut self) -> impl Iterator<Item = &mut AlignedBuf> {
        self.buffers.data_buffers_mut()
    }

    /// Copies queued batches into the next write group. Call this after submitting a group, so that
    /// copying overlaps with I/O. Any remainder is copied when the group is formed.
    pub fn fill_next_group(&mut self) {
        self.buffer_queued_batches();
    }

    /// Returns the number of queued bytes that [`Self::fill_next_group`] has not copied yet.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        self.queue.bytes() - self.next_write_group.bytes()
    }

    /// Returns `true` only if [`Self::poll`] is certain to return `None`.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let maintenance = &self.maintenance;
        self.queue.len() == 0
            && self.state == WriterState::Open
            && self.is_preallocation_done()
            && self.unsealed_segment.is_none()
            && !maintenance.is_end_checkpoint_requested
            && maintenance.requested_recovery_point.is_none()
            && maintenance.requested_log_start.is_none()
    }

    /// Returns the next I/O to start. After every input, call this until it returns `None`.
    ///
    /// Up to two write groups can be in flight, one being written and one being flushed. Jobs such
    /// as a truncation or an epoch checkpoint update never overlap with write groups. One
    /// maintenance job or segment rename may overlap with them.
    #[must_use]
    pub fn poll(&mut self) -> Option<Io<D>> {
        if matches!(self.state, WriterState::Closed | WriterState::Failed) {
            return None;
        }
        let main = match self.in_flight_io {
            InFlightIo::Nothing => self.next_foreground_io(),
            InFlightIo::Group {
                is_flushing: true, ..
            } if !self.is_renaming_segment && self.should_write_during_flush() => {
                self.next_write_group_io()
            }
            _ => None,
        };
        main.or_else(|| self.next_maintenance_job())
    }

    /// Records that the latest write group is fully written and its flush submitted, so the next
    /// group may start. A driver that never calls this gets one group at a time.
    pub fn on_group_written(&mut self) {
        if let InFlightIo::Group { is_flushing, .. } = &mut self.in_flight_io {
            *is_flushing = true;
        }
    }

    /// Handles the completion of a write group and reclaims its buffers.
    ///
    /// # Errors
    /// Fails if `result` is an error. The writer then stops permanently.
    ///
    /// # Panics
    /// Panics if `io` is not the oldest group in flight.
    pub fn on_group_done(
        &mut self,
        io: GroupIo<D>,
        result: io::Result<()>,
    ) -> Result<Option<LogEvent>, StorageError> {
        if let Err(source) = result {
            self.state = WriterState::Failed;
            let path = segment_path(
                &self.config.dir,
                self.active_segment.base_offset,
                SegmentFile::Log,
            );
            let at = io.data_position;
            return Err(StorageError::new(Operation::WriteGroup, &path, at, source));
        }
        let (InFlightIo::Group { group, .. } | InFlightIo::TwoGroups(group, _)) = self.in_flight_io
        else {
            panic!("a group came back that was not in flight");
        };
        assert_eq!(
            group.sequence, io.summary.sequence,
            "sequence of the group that came back"
        );
        self.stats.groups += 1;
        self.stats.flushes += 1;
        self.stats.batches += io.summary.batch_count;
        self.stats.bytes += group.bytes as u64;
        if self.is_renaming_segment {
            self.group_awaiting_segment_rename = Some(io);
            return Ok(None);
        }
        Ok(Some(self.on_group_durable(io)))
    }

    fn on_group_durable(&mut self, io: GroupIo<D>) -> LogEvent {
        let end = &io.summary;
        assert_eq!(
            end.location.base_offset, self.flushed_end.offset,
            "start of a flushed group"
        );
        self.in_flight_io = match self.in_flight_io {
            InFlightIo::TwoGroups(_, group) => InFlightIo::Group {
                group,
                is_flushing: false,
            },
            _ => InFlightIo::Nothing,
        };
        self.flushed_end = OffsetAndEpoch::new(end.end_offset, end.end_epoch);
        self.active_segment.durable_position = end.location.end_position;
        let flushed = Flushed {
            generation: end.generation,
            end_offset: end.end_offset,
            epoch: end.end_epoch,
            located: end.location,
        };
        self.buffers.recycle_buffers(io.data, io.mark);
        LogEvent::Flushed(flushed)
    }

    /// Makes the preallocated file `spare` the active segment. The caller schedules the file's
    /// rename.
    fn begin_next_segment(&mut self, spare: SpareSegment<D::File>) {
        let is_empty = self.active_segment.write_position == 0;
        let next = self.new_active_segment(self.flushed_end.offset, spare);
        let sealed = mem::replace(&mut self.active_segment, next);
        if !is_empty {
            self.segments.push(self.active_segment.base_offset);
            let before = self.unsealed_segment.replace(UnsealedSegment {
                file: sealed.file,
                end_position: sealed.write_position,
                indexes: sealed.indexes.finish(),
            });
            assert!(before.is_none(), "two segments are not finished");
            self.stats.rolls += 1;
        }
    }

    fn new_active_segment(&self, base: Offset, spare: SpareSegment<D::File>) -> ActiveSegment<D> {
        assert_eq!(
            self.next_write_group.batch_count(),
            0,
            "batches for the old segment"
        );
        ActiveSegment::new(OpenSegment::empty(
            base,
            spare,
            self.config.index_interval_bytes,
        ))
    }
}
