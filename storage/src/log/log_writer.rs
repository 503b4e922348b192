//! Collects many appends in one group, for one write and one fsync. The batches have their offsets
//! from `engine/raft/src/roles/leader.rs`. `disk_io.rs` writes the group.
//!
//! Sans-IO: [`LogWriter::poll`] hands out what is to be done next, and the completion comes back in
//! [`LogWriter::on_group_done`] or [`LogWriter::on_job_done`]. While a group is in flight the next
//! one fills: group commit without a timer. Never reads a clock, never blocks, never tries a flush
//! again.

mod epochs;
mod grouping;
mod jobs;
mod preparation;
mod queue;
mod schedule;
mod shortened;
mod upkeep;

use crate::disk::Disk;
use crate::error::{Operation, StorageError};
use crate::log::command::{LogCommand, StampedBatch};
use crate::log::config::LogConfig;
use crate::log::derived::StateAt;
use crate::log::events::{Flushed, LogEvent, WriterStats};
use crate::log::job::Job;
use crate::log::seal::Unfinished;
use crate::log::spare::{Spare, SpareInProgress};
use crate::log::voter_sets::VoterSets;
use crate::log::write_group::GroupIo;
use crate::segment::{Layout, SegmentFile, segment_path};
use epochs::Epochs;
use grouping::{Active, Filling, GroupBuffers};
pub use preparation::Zeros;
use queue::{Entry, Queue, Waiting};
use quorate_format::{BATCH_BYTES_LIMIT, BATCH_HEADER_BYTES, BatchHeader, LogIdentity};
use quorate_raft::{Epoch, EpochStart, Generation, Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::{io, mem};
use upkeep::{Chore, Upkeep};

/// The next I/O to start.
#[derive(Debug)]
pub enum Io<D: Disk> {
    /// To be written and flushed through the ring.
    Group(GroupIo<D>),
    /// To be run on a background thread.
    Job(Job<D>),
}

#[derive(Debug)]
enum SpareState<D: Disk> {
    Preparing(SpareInProgress<D::File>),
    /// A step is being carried out.
    InFlight,
    Ready(Spare<D::File>),
}

/// A group that was handed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sent {
    sequence: u64,
    /// Of its batches.
    bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InFlight {
    Nothing,
    /// Nothing of it is written any more if it is being flushed.
    Group {
        group: Sent,
        is_flushing: bool,
    },
    /// One that is being flushed, and the next.
    TwoGroups(Sent, Sent),
    /// The epoch checkpoint: nothing that preparation could meet.
    Checkpoint,
    /// A job that takes the spare or changes the directory.
    Job,
}

/// No room was found for something.
#[derive(Debug)]
struct NoRoom {
    why: StorageError,
    /// It is being tried again.
    is_trying: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    /// Closes when everything is flushed.
    Closing,
    Closed,
    /// The disk failed; nothing more is done.
    Failed,
}

/// What recovery hands to the writer.
pub(crate) struct WriterStart<D: Disk> {
    pub disk: D,
    pub config: LogConfig,
    pub identity: LogIdentity,
    /// Base offsets of all segments, ascending; the last is the active one and empty.
    pub segments: Vec<Offset>,
    pub active: Spare<D::File>,
    pub epochs: Vec<EpochStart>,
    /// Where the log begins, and the epoch of the record before it.
    pub start: OffsetAndEpoch,
    pub end_epoch: Epoch,
    pub voter_sets: VoterSets,
    /// Whether the identity on disk says that the log names the voters.
    pub names_voters: bool,
}

/// The writing end of the log.
#[derive(Debug)]
pub struct LogWriter<D: Disk> {
    disk: D,
    config: LogConfig,
    identity: LogIdentity,
    /// Where the log begins, and the epoch of the record before it.
    start: OffsetAndEpoch,
    segments: Vec<Offset>,
    active: Active<D>,
    spare: SpareState<D>,
    /// The segment before the active one, until it is finished.
    unfinished: Option<Unfinished<D::File>>,

    /// The active segment follows a full one, and its name is not durable yet: what is flushed in
    /// it does not count before.
    is_naming: bool,
    /// Such a group.
    unnamed: Option<GroupIo<D>>,
    epochs: Epochs,
    /// Of all that is appended.
    voter_sets: VoterSets,
    /// The identity on disk says that the log names the voters. It must before a batch does.
    names_voters: bool,
    queue: Queue,
    in_flight: InFlight,
    no_room: Option<NoRoom>,
    flushed: OffsetAndEpoch,
    /// Where the last group that was formed ends.
    grouped: OffsetAndEpoch,
    appended: OffsetAndEpoch,
    generation: Generation,
    state: State,
    filling: Filling,
    zeros: Zeros,
    buffers: GroupBuffers,
    /// To be stored when the log is closed.
    producers: Option<StateAt>,
    stats: WriterStats,
    upkeep: Upkeep,
}

impl<D: Disk> LogWriter<D> {
    pub(crate) fn new(start: WriterStart<D>) -> Self {
        let base = *start.segments.last().expect("a log has an active segment");
        let end = OffsetAndEpoch::new(base, start.end_epoch);
        let layout = Layout::for_data(start.config.segment_bytes);
        let buffers = GroupBuffers::new(start.config.group_bytes_max);
        Self {
            active: Active::begin(base, start.active, start.config.index_interval_bytes),
            disk: start.disk,
            config: start.config,
            identity: start.identity,
            start: start.start,
            segments: start.segments,
            spare: SpareState::Preparing(SpareInProgress::new(layout, start.identity)),
            unfinished: None,

            is_naming: false,
            unnamed: None,
            epochs: Epochs::stored(start.epochs),
            voter_sets: start.voter_sets,
            names_voters: start.names_voters,
            queue: Queue::default(),
            in_flight: InFlight::Nothing,
            no_room: None,
            flushed: end,
            grouped: end,
            appended: end,
            generation: Generation(0),
            state: State::Open,
            filling: Filling::default(),
            zeros: Zeros::Write,
            buffers,
            producers: None,
            stats: WriterStats::default(),
            upkeep: Upkeep::new(end.offset),
        }
    }

    /// Carries out a command. Ignores all commands after [`LogCommand::Close`]: records that come
    /// later are never flushed, so nobody acknowledges them.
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
            LogCommand::Prove(producers) => self.upkeep.recovery_point = Some(producers),
            LogCommand::Close(producers) => self.close(producers),
        }
    }

    fn is_closed(&self) -> bool {
        matches!(self.state, State::Closing | State::Closed)
    }

    /// Adds a batch behind all that was appended. Durable only after a `Flushed` passes it.
    ///
    /// # Panics
    /// If the batch does not begin at the appended end, its epoch is below the last one, it is
    /// larger than `BATCH_BYTES_LIMIT`, or its bytes say otherwise.
    pub fn append(&mut self, batch: StampedBatch) {
        if self.is_closed() {
            return;
        }
        assert_eq!(
            batch.base_offset, self.appended.offset,
            "base offset of an append"
        );
        assert!(
            batch.end_offset > batch.base_offset,
            "a batch without records"
        );
        assert!(batch.epoch >= self.appended.epoch, "epoch {}", batch.epoch);
        let size = batch.bytes.len();
        assert!(
            (BATCH_HEADER_BYTES..=BATCH_BYTES_LIMIT).contains(&size),
            "a batch of {size} bytes"
        );
        let header = BatchHeader::parse(&batch.bytes).expect("an appended batch was checked");
        assert_eq!(header.size, size, "size of an appended batch");
        assert_eq!(
            header.meta().base_offset,
            batch.base_offset,
            "stamped offset"
        );
        assert_eq!(header.end_offset(), batch.end_offset, "stamped end");
        assert_eq!(header.epoch, batch.epoch, "stamped epoch");
        self.appended = OffsetAndEpoch::new(batch.end_offset, batch.epoch);

        let names_voters = self.voter_sets.observe(&header, &batch.bytes);
        self.queue.push(Entry::Batch(Waiting {
            names_voters,
            bytes: batch.bytes,
            header,
            end_offset: batch.end_offset,
            epoch: batch.epoch,
        }));
    }

    /// Cuts the log to `end_offset`, behind the group in flight; waiting batches from there on are
    /// dropped. Later appends begin there.
    ///
    /// # Panics
    /// If the end lies behind the appended end.
    pub fn truncate(&mut self, end_offset: Offset, generation: Generation) {
        if self.is_closed() {
            return;
        }
        assert!(
            end_offset <= self.appended.offset,
            "truncation to {end_offset}, the log ends at {}",
            self.appended.offset
        );
        self.queue.drop_from(end_offset);
        self.refill_if_cut();
        self.voter_sets.truncate_to(end_offset);
        self.queue.push(Entry::Truncate {
            end_offset,
            generation,
        });
        self.appended = OffsetAndEpoch::new(end_offset, self.epoch_before(end_offset));
    }

    /// Lets the log begin at `start`, a segment's base or the end of the log. A snapshot that is on
    /// the disk holds what is before it. Afterwards `Trimmed`, with the start that was possible.
    pub fn trim(&mut self, start: OffsetAndEpoch) {
        if !self.is_closed() {
            self.upkeep.start = Some(start);
        }
    }

    /// Replaces the log, waiting batches included, by the snapshot that ends at `at`. Later appends
    /// begin there. `names_voters`: the snapshot does.
    pub fn replace(&mut self, at: OffsetAndEpoch, generation: Generation, names_voters: bool) {
        if self.is_closed() {
            return;
        }
        self.queue.clear();
        self.refill_if_cut();
        self.voter_sets = VoterSets::default();
        self.upkeep.start = None;
        self.queue.push(Entry::Replace {
            at,
            generation,
            names_voters,
        });
        self.appended = at;
    }

    /// Epoch of the last batch below `end`, waiting ones included.
    fn epoch_before(&self, end: Offset) -> Epoch {
        let epoch = self.queue.last_epoch().or_else(|| self.epochs.before(end));
        epoch.unwrap_or(self.start.epoch)
    }

    /// Flushes all that is appended, seals, and writes the clean-shutdown marker; then `Closed`.
    ///
    /// `producers`: what is known of producers at the appended end. Without it the next start reads
    /// the whole log.
    ///
    /// # Panics
    /// If the states were taken elsewhere.
    pub fn close(&mut self, producers: Option<StateAt>) {
        if self.state == State::Open {
            let taken_at = producers.as_ref().map(|snapshot| snapshot.end);
            assert!(
                taken_at.is_none_or(|end| end == self.appended.offset),
                "producers at {taken_at:?}, the log ends at {}",
                self.appended.offset
            );
            self.producers = producers;
            self.state = State::Closing;
        }
    }

    /// Bytes that are appended and not durable yet.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        let in_flight = match self.in_flight {
            InFlight::Group { group, .. } => group.bytes,
            InFlight::TwoGroups(first, second) => first.bytes + second.bytes,
            InFlight::Nothing | InFlight::Checkpoint | InFlight::Job => 0,
        };
        self.queue.bytes() + in_flight
    }

    /// End of what was appended (exclusive), durable or not.
    #[must_use]
    pub fn appended_end(&self) -> Offset {
        self.appended.offset
    }

    /// End of what is durable (exclusive).
    #[must_use]
    pub fn flushed_end(&self) -> Offset {
        self.flushed.offset
    }

    /// Whether the segment after the active one is prepared.
    #[must_use]
    pub fn has_spare(&self) -> bool {
        matches!(self.spare, SpareState::Ready(_))
    }

    /// What found no room, until there is room again.
    #[must_use]
    pub fn why_full(&self) -> Option<&StorageError> {
        self.no_room.as_ref().map(|no_room| &no_room.why)
    }

    /// Tries again what found no room, with the next [`Self::poll`]. To be called now and then
    /// while [`Self::waits_for_room`].
    pub fn try_again(&mut self) {
        if let Some(no_room) = &mut self.no_room {
            no_room.is_trying = true;
        }
    }

    /// Whether the log is further than the note that a killed node is checked against.
    #[must_use]
    pub fn has_unnoted_end(&self) -> bool {
        self.state == State::Open && self.flushed.offset > self.upkeep.noted_end
    }

    /// Notes with one of the next [`Self::poll`]s how far the log is. To be called about once a
    /// second while [`Self::has_unnoted_end`].
    pub fn note_end(&mut self) {
        self.upkeep.wants_note = self.has_unnoted_end();
    }

    /// Counts since the log was opened.
    #[must_use]
    pub fn stats(&self) -> &WriterStats {
        &self.stats
    }

    /// The memory of all groups but those of a single larger batch, to be made known to a ring
    /// before the first of them.
    pub fn group_buffers(&mut self) -> impl Iterator<Item = &mut AlignedBuf> {
        self.buffers.all_data()
    }

    /// Copies what waits into the next group. To be called while one is in flight, best after it
    /// was submitted: what is not copied by then is when the group is formed.
    pub fn fill_next_group(&mut self) {
        self.fill();
    }

    /// Bytes that [`Self::fill_next_group`] would look at, at most a group of them.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        self.queue.bytes() - self.filling.bytes()
    }

    /// Whether it is certain that [`Self::poll`] has nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let upkeep = &self.upkeep;
        self.queue.len() == 0
            && self.state == State::Open
            && self.is_prepared()
            && self.unfinished.is_none()
            && !upkeep.wants_note
            && upkeep.recovery_point.is_none()
            && upkeep.start.is_none()
    }

    /// The next I/O to start, if any. To be called until `None` after every input.
    ///
    /// At most one group is being written and one flushed, or one job is in flight, and at most one
    /// job beside it: preparation, or what gives the group's segment its name.
    #[must_use]
    pub fn poll(&mut self) -> Option<Io<D>> {
        if matches!(self.state, State::Closed | State::Failed) {
            return None;
        }
        let main = match self.in_flight {
            InFlight::Nothing => self.next_main(),
            InFlight::Group {
                is_flushing: true, ..
            } if !self.is_naming && self.is_worth_overlapping() => self.next_group(),
            _ => None,
        };
        main.or_else(|| self.next_prepare())
    }

    /// Takes note that the last group that was handed out is written, all of it, and that a flush
    /// that covers it was submitted: the next one may be written meanwhile. Who never says so is
    /// given one group at a time.
    pub fn on_group_written(&mut self) {
        if let InFlight::Group { is_flushing, .. } = &mut self.in_flight {
            *is_flushing = true;
        }
    }

    /// Takes back a group that was written and flushed, or failed.
    ///
    /// # Errors
    /// If it failed. Final: nothing more is written.
    /// # Panics
    /// If it is not the group in flight.
    pub fn on_group_done(
        &mut self,
        io: GroupIo<D>,
        result: io::Result<()>,
    ) -> Result<Option<LogEvent>, StorageError> {
        if let Err(source) = result {
            self.state = State::Failed;
            let path = segment_path(&self.config.dir, self.active.base, SegmentFile::Log);
            let at = io.data_position;
            return Err(StorageError::new(Operation::WriteGroup, &path, at, source));
        }
        let (InFlight::Group { group, .. } | InFlight::TwoGroups(group, _)) = self.in_flight else {
            panic!("a group came back that was not in flight");
        };
        assert_eq!(
            group.sequence, io.end.sequence,
            "sequence of the group that came back"
        );
        self.stats.groups += 1;
        self.stats.flushes += 1;
        self.stats.batches += io.end.batches;
        self.stats.bytes += group.bytes as u64;
        if self.is_naming {
            self.unnamed = Some(io);
            return Ok(None);
        }
        Ok(Some(self.on_group_durable(io)))
    }

    fn on_group_durable(&mut self, io: GroupIo<D>) -> LogEvent {
        let end = &io.end;
        assert_eq!(
            end.location.base_offset, self.flushed.offset,
            "start of a flushed group"
        );
        self.in_flight = match self.in_flight {
            InFlight::TwoGroups(_, group) => InFlight::Group {
                group,
                is_flushing: false,
            },
            _ => InFlight::Nothing,
        };
        self.flushed = OffsetAndEpoch::new(end.end_offset, end.end_epoch);
        self.active.durable_position = end.location.end_position;
        let flushed = Flushed {
            generation: end.generation,
            end_offset: end.end_offset,
            epoch: end.end_epoch,
            located: end.location,
        };
        self.buffers.give_back(io.data, io.mark);
        LogEvent::Flushed(flushed)
    }

    /// Goes on in `spare`, which is to get its name.
    fn begin_next_segment(&mut self, spare: Spare<D::File>) {
        let is_empty = self.active.position == 0;
        let next = self.begin_active(self.flushed.offset, spare);
        let sealed = mem::replace(&mut self.active, next);
        if !is_empty {
            self.segments.push(self.active.base);
            let before = self.unfinished.replace(Unfinished {
                file: sealed.file,
                position: sealed.position,
                indexes: sealed.indexes.finish(),
            });
            assert!(before.is_none(), "two segments are not finished");
            self.stats.rolls += 1;
        }
    }

    fn begin_active(&self, base: Offset, spare: Spare<D::File>) -> Active<D> {
        assert_eq!(self.filling.batches(), 0, "batches for the old segment");
        Active::begin(base, spare, self.config.index_interval_bytes)
    }
}
