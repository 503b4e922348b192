//! Group commit: many appends share one write and one fsync.
//!
//! An fsync costs far more than copying a batch. So while one *write group* is in flight, arriving
//! batches are collected in the next one, which starts when the disk is free. There is no timer: an
//! idle log writes a single batch at once, and groups grow with the load, up to `group_bytes_max`.
//!
//! ```text
//! append -> queue -> filling group -> write -> fsync -> LogEvent::Flushed
//! ```
//!
//! A small group is written to the segment's journal, and to its place later (`grouping.rs`).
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
//! - Small groups are in flight up to the depth that the driver sets. A large one starts only when
//!   at most one group is in flight, which is fully written, and then only if it is full.
//! - Each group has one epoch, lies in one segment, and has a journal entry that lets recovery
//!   distinguish a torn write from corruption.
//! - A journal block is reused only after a durable entry has called its batches placed.
//! - All batches are durable in their place before a roll, a truncation or a shutdown begins.
//! - An epoch is in the epoch checkpoint before its first batch is written.
//! - A group in a new segment is reported only after the segment's file name is durable.
//! - A failed flush is fatal and never retried, because the state of the data is then unknown.
//!   Running out of space while preparing files is retriable.

mod active_segment;
mod buffers;
mod completion;
mod epochs;
mod grouping;
mod jobs;
mod journal_cursor;
mod maintenance;
mod preparation;
mod queue;
mod schedule;
mod trimming;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::log::command::{LogCommand, StampedBatch};
use crate::log::config::LogConfig;
use crate::log::derived::StateAt;
use crate::log::events::WriterStats;
use crate::log::in_place::OpenSegment;
use crate::log::job::Job;
use crate::log::seal::UnsealedSegment;
use crate::log::spare::{SegmentPreallocation, SpareSegment};
use crate::log::voter_sets::VoterSets;
use crate::log::write_group::{GROUP_IOS_MAX, GroupIo, JOURNAL_DEPTH_MAX};
use active_segment::ActiveSegment;
use buffers::WriteBuffers;
use epochs::Epochs;
use grouping::{SubmittedGroup, WriteGroupBuilder};
use maintenance::{Maintenance, MaintenanceJob};
pub use preparation::ZeroFillPolicy;
use queue::{Entry, Queue, QueuedBatch};
use quorate_format::{BATCH_BYTES_LIMIT, BATCH_HEADER_BYTES, BatchHeader, LogIdentity};
use quorate_raft::{Epoch, EpochStart, Generation, Mutant, Offset, OffsetAndEpoch, PlantedBug};
use quorate_ring::AlignedBuf;
use std::collections::VecDeque;
use std::mem;

/// The interval for [`LogWriter::settle`]. Batches should be in place and recorded within 200 ms
/// of their commit, which takes two intervals and up to two writes.
pub const JOURNAL_SETTLE_INTERVAL_MS: u64 = 80;

/// The next I/O to start.
#[derive(Debug)]
pub enum Io<D: Disk> {
    /// Writes to the active segment, to be made durable with asynchronous I/O.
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

/// A job that must finish before the next write group starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ForegroundJob {
    /// A write of the epoch checkpoint or `quorate-log`. Maintenance jobs may run concurrently.
    Checkpoint,
    /// A job that consumes the preallocated segment or changes the directory, and runs alone.
    Exclusive,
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
    epochs: Epochs,
    /// The latest voter sets, including those in unflushed batches.
    voter_sets: VoterSets,
    /// Whether `quorate-log` declares that the log stores its voter set. This must be true before a
    /// voters batch is written.
    stores_voter_set: bool,
    queue: Queue,
    foreground_job: Option<ForegroundJob>,
    /// The journal entries whose groups have not been reported yet, in order.
    submitted_groups: VecDeque<SubmittedGroup>,
    /// Whether the writes of `submitted_groups` have completed, so that only flushes remain.
    are_groups_written: bool,
    /// Whether a placement is in flight.
    is_placing: bool,
    /// The number of groups in flight from which a small group waits.
    journal_depth: usize,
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
    buffers: WriteBuffers,
    /// The derived state to persist when the log closes.
    derived_state: Option<StateAt>,
    stats: WriterStats,
    maintenance: Maintenance,
    planted_bug: PlantedBug,
}

impl<D: Disk> LogWriter<D> {
    pub(crate) fn new(start: InitialWriterState<D>) -> Self {
        let end = start.log_end;
        let layout = start.config.segment_layout(0);
        let mut buffers = WriteBuffers::new(&start.config);
        Self {
            active_segment: ActiveSegment::new(start.active_segment, &mut buffers.open),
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
            epochs: Epochs::from_stored(start.epochs),
            voter_sets: start.voter_sets,
            stores_voter_set: start.stores_voter_set,
            queue: Queue::default(),
            foreground_job: None,
            submitted_groups: VecDeque::with_capacity(GROUP_IOS_MAX),
            are_groups_written: false,
            is_placing: false,
            journal_depth: 1,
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
            planted_bug: PlantedBug::default(),
        }
    }

    /// Sets how many small groups may be in flight together. The default is 1. It may change at any
    /// time, and applies to the groups that start later.
    ///
    /// # Panics
    /// Panics unless `depth` is from 1 to [`JOURNAL_DEPTH_MAX`].
    pub fn set_journal_depth(&mut self, depth: usize) {
        assert!((1..=JOURNAL_DEPTH_MAX).contains(&depth), "depth {depth}");
        self.journal_depth = depth;
    }

    /// Plants `mutant`. Does nothing without the `mutants` feature of `quorate-raft`.
    pub fn plant_bug(&mut self, mutant: Option<Mutant>) {
        self.planted_bug = PlantedBug::new(mutant);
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
        let in_flight: usize = self
            .submitted_groups
            .iter()
            .map(SubmittedGroup::bytes)
            .sum();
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

    /// Returns whether the journal has batches that no durable entry calls placed, or lacks the
    /// entry with which a new segment becomes idle.
    #[must_use]
    pub fn has_unsettled_batches(&self) -> bool {
        self.state == WriterState::Open && !self.active_segment.journal.is_settled()
    }

    /// Schedules the write that puts all submitted batches in their place. A small one waits for
    /// the next group, or for the next call. That call also schedules an entry that records the
    /// placement, unless a group has done that. Call this every [`JOURNAL_SETTLE_INTERVAL_MS`]
    /// while [`Self::has_unsettled_batches`] is true.
    pub fn settle(&mut self) {
        self.active_segment.journal.settle();
    }

    /// Returns the writer's counters since the log was opened.
    #[must_use]
    pub fn stats(&self) -> &WriterStats {
        &self.stats
    }

    /// Returns the reusable buffers, for registration with io_uring before the first write. An
    /// oversized batch uses a temporary buffer instead.
    pub fn group_buffers(&mut self) -> impl Iterator<Item = &mut AlignedBuf> {
        self.buffers.iter_mut()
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
        let journal = &self.active_segment.journal;
        self.queue.len() == 0
            && !journal.is_placement_due()
            && !journal.is_half_used()
            && !journal.is_record_due()
            && self.state == WriterState::Open
            && self.is_preallocation_done()
            && self.unsealed_segment.is_none()
            && !maintenance.is_end_checkpoint_requested
            && maintenance.requested_recovery_point.is_none()
            && maintenance.requested_log_start.is_none()
    }

    /// Returns the next I/O to start. After every input, call this until it returns `None`.
    ///
    /// At most [`GROUP_IOS_MAX`] requests for the active segment are in flight. Jobs such as a
    /// truncation or an epoch checkpoint update never overlap with write groups. One maintenance
    /// job or segment rename may overlap with them.
    #[must_use]
    pub fn poll(&mut self) -> Option<Io<D>> {
        if matches!(self.state, WriterState::Closed | WriterState::Failed) {
            return None;
        }
        let main = match (self.foreground_job, self.submitted_groups.is_empty()) {
            (None, true) => self.next_foreground_io(),
            (None, false) if !self.is_renaming_segment => self.next_write_group_io(),
            _ => None,
        };
        main.or_else(|| self.next_journal_upkeep())
            .or_else(|| self.next_maintenance_job())
    }

    /// Makes the preallocated file `spare` the active segment. The caller schedules the file's
    /// rename.
    fn begin_next_segment(&mut self, spare: SpareSegment<D::File>) {
        let end_position = self.active_segment.sealed_length();
        let sealed = self.activate_empty_segment(self.flushed_end.offset, spare);
        if end_position > 0 {
            self.segments.push(self.active_segment.base_offset);
            let before = self.unsealed_segment.replace(UnsealedSegment {
                file: sealed.file,
                end_position,
                indexes: sealed.indexes.finish(),
            });
            assert!(before.is_none(), "two segments are not finished");
            self.stats.rolls += 1;
        }
    }

    fn activate_empty_segment(
        &mut self,
        base: Offset,
        spare: SpareSegment<D::File>,
    ) -> ActiveSegment<D> {
        self.activate_segment(OpenSegment::empty(
            base,
            spare,
            self.config.index_interval_bytes,
        ))
    }

    /// Makes `segment` the active one, and returns the previous one.
    fn activate_segment(&mut self, segment: OpenSegment<D::File>) -> ActiveSegment<D> {
        assert!(
            self.next_write_group.batch_count() == 0
                && self.submitted_groups.is_empty()
                && !self.is_placing,
            "writes for the old segment"
        );
        let next = ActiveSegment::new(segment, &mut self.buffers.open);
        mem::replace(&mut self.active_segment, next)
    }
}
