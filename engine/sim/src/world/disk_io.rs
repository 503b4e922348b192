//! Executes a node's I/O on the simulated disk, in place of the ring and the background threads.
//!
//! A request to the active segment has one or two writes, which may complete in either order,
//! followed by one flush. Requests in flight overtake each other at every step.
//! Background jobs run one at a time, concurrently with the groups. Every step takes simulated
//! time, so the node can crash between steps. Successful flushes are reported to the durability
//! checker.

use crate::checkers::Violation;
use crate::faults::plan::Phase;
use crate::mutant::Mutant;
use crate::world::disk::{
    fill_segment_with_stale_data, has_space_for_votes, is_segment_blank, newest_segment,
};
use crate::world::node::WriteGroupStep;
use crate::world::node::{
    BackgroundTask, Input, RunningNode, SEGMENT_ROLL_JOB_NAME, WriteGroupInFlight,
};
use crate::world::queue::{MS, Nanos};
use crate::world::setup::{log_dir, node_index_to_id};
use crate::world::{Event, World};
use quorate_format::WholeEntry;
use quorate_replica::replica::FULL_DISK_RETRY_MS;
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    DiskFile, GroupIo, Io, JOURNAL_SETTLE_INTERVAL_MS, ZeroFillPolicy, is_no_room, write_history,
    write_quorum_state, write_quorum_state_without_voters, write_voter_holders,
};
use std::io;
use std::path::Path;

/// The probability, per mille, that a group's writes and flush are separate events, so that faults
/// can occur between them. Full and overlapping groups always run this way; the rest are atomic.
const SPLIT_IO_STEPS_PER_MILLE: u64 = 150;
/// The number of steps of a write group: two writes, the flush and the completion.
const STEPS_PER_WRITE_GROUP: u64 = 4;
/// The latency multiplier of a slow disk.
const SLOW_DISK_LATENCY_FACTOR: u64 = 20;
/// The delay between two steps of preallocating a segment.
const PREALLOCATION_STEP_DELAY: Nanos = 2 * MS;
/// The zero-filling modes that the simulator cycles through. A real node chooses a mode from its
/// measurements.
const ZERO_FILL_MODES: [ZeroFillPolicy; 4] = [
    ZeroFillPolicy::Write,
    ZeroFillPolicy::Write,
    ZeroFillPolicy::Yield,
    ZeroFillPolicy::Skip,
];
const ZERO_FILL_MODE_DURATION: Nanos = 700 * MS;

/// Returns whether a task replaces a small file that an election or its first commit waits for.
fn replaces_file(task: &BackgroundTask) -> bool {
    match task {
        BackgroundTask::PersistElection { .. }
        | BackgroundTask::StoreHolders { .. }
        | BackgroundTask::WriteHistory(_) => true,
        BackgroundTask::Storage(job) => matches!(job.name(), "write epoch checkpoint" | "truncate"),
        _ => false,
    }
}

impl RunningNode {
    /// Tells the log writer if only flushes are left of its groups, and returns whether that is so.
    pub(crate) fn notify_if_groups_written(&mut self) -> bool {
        let mut groups = self.groups_in_flight.values();
        let is_written = groups.all(|group| group.is_written || group.io.batch_bytes() == 0);
        if is_written {
            self.log_writer.on_group_written();
        }
        is_written
    }

    /// Puts the batches of the journal in their place periodically, like a real node.
    fn settle_journal(&mut self, now: Nanos) {
        if !self.log_writer.has_unsettled_batches() {
            self.settle_at = None;
        } else if self.settle_at.is_none_or(|at| at <= now)
            && self
                .settle_at
                .replace(now + JOURNAL_SETTLE_INTERVAL_MS * MS)
                .is_some()
        {
            self.log_writer.settle();
        }
    }
}

impl World {
    fn disk_delay(&mut self, node: usize) -> Nanos {
        let delay = match self.phase {
            Phase::Faults => self.scenario.disk.next(&mut self.rng),
            _ => self.scenario.disk.healthy().next(&mut self.rng),
        };
        let disk = &mut self.nodes[node];
        if disk.slow_disk_until <= self.now {
            return delay;
        }
        let delay = delay * SLOW_DISK_LATENCY_FACTOR;
        disk.slow_io_ends_at = disk
            .slow_io_ends_at
            .max(self.now + STEPS_PER_WRITE_GROUP / 2 * delay);
        delay
    }

    /// Returns when I/O that would complete at `at` completes on a disk that adds `delay` to it.
    fn delayed_by_slow_disk(&mut self, node: usize, at: Nanos, delay: Nanos) -> Nanos {
        if delay > 0 {
            let ends_at = &mut self.nodes[node].slow_io_ends_at;
            *ends_at = (at + delay).max(*ends_at);
        }
        at + delay
    }

    /// Starts all I/O that the log writer has ready, unless the member holds its group.
    pub(crate) fn start_io(&mut self, node: usize, running: &mut RunningNode) {
        if running.member.write_hold_deadline().is_some() {
            return self.start_background_task(node, running);
        }
        self.wait_for_space(running);
        if self.scenario.is_full_run() {
            let choice = (self.now / ZERO_FILL_MODE_DURATION) as usize + node;
            running
                .log_writer
                .set_zero_fill_policy(ZERO_FILL_MODES[choice % ZERO_FILL_MODES.len()]);
        }
        running.settle_journal(self.now);
        while let Some(io) = running.log_writer.poll() {
            match io {
                Io::Group(io) => self.start_write_group(node, running, io),
                Io::Job(job) if job.is_prepare() => {
                    running.background_thread.preallocation_jobs.push_back(job)
                }
                Io::Job(job) => running
                    .background_thread
                    .tasks
                    .push_back(BackgroundTask::Storage(job)),
            }
        }
        // A real loop is sometimes too busy to fill the next group in advance.
        if self.rng.chance(700) {
            running.log_writer.fill_next_group();
        }
        self.start_background_task(node, running);
    }

    fn start_write_group(&mut self, node: usize, running: &mut RunningNode, io: GroupIo<SimDisk>) {
        let in_flight = || running.groups_in_flight.values();
        assert!(
            io.data.is_none()
                || in_flight().all(|other| other.is_written || other.io.data.is_none()),
            "one write in place at a time"
        );
        // A write can overlap another group's only if it runs in separate steps.
        let overlaps = io.batch_bytes() > 0 && in_flight().any(|other| other.io.batch_bytes() > 0);
        self.stats.overlaps += u64::from(overlaps);
        let is_full = io
            .data
            .as_ref()
            .is_some_and(|data| data.blocks.len() >= self.scenario.group_bytes_max);
        running.started_group_count += 1;
        let id = running.started_group_count;
        if io.batch_bytes() > 0 {
            running.unchecked_groups.insert(id, None);
        }
        let group = WriteGroupInFlight {
            io,
            started_at: self.now,
            writes_entry_before_data: self.rng.chance(500),
            is_written: false,
        };
        running.groups_in_flight.insert(id, Box::new(group));
        let is_stepwise = self.rng.chance(SPLIT_IO_STEPS_PER_MILLE)
            || self.nodes[node].slow_parts.flush_delay > 0;
        let (step, steps) = if is_stepwise || overlaps || is_full {
            (WriteGroupStep::FirstWrite, 1)
        } else {
            (WriteGroupStep::All, STEPS_PER_WRITE_GROUP)
        };
        let at = self.now + self.disk_delay(node) * steps / 2;
        let incarnation = self.nodes[node].incarnation;
        self.event_queue.push(
            at,
            Event::Group {
                node,
                incarnation,
                id,
                step,
            },
        );
    }

    fn wait_for_space(&mut self, running: &mut RunningNode) {
        if !running.log_writer.waits_for_room() {
            running.full_disk_retry_at = None;
        } else if running.full_disk_retry_at.is_some_and(|at| at <= self.now) {
            running.full_disk_retry_at = None;
            running.log_writer.try_again();
        } else if running.full_disk_retry_at.is_none() {
            running.full_disk_retry_at = Some(self.now + FULL_DISK_RETRY_MS * MS);
        }
    }

    /// Starts the next background task, if there is one and the thread is idle.
    fn start_background_task(&mut self, node: usize, running: &mut RunningNode) {
        if running.background_thread.is_busy() {
            return;
        }
        let mut at = self.now + self.disk_delay(node);
        let mut next = running.background_thread.tasks.pop_front();
        if next.is_none() {
            next = running
                .background_thread
                .preallocation_jobs
                .pop_front()
                .map(BackgroundTask::Storage);
            at += PREALLOCATION_STEP_DELAY;
        }
        // This mutant is detectable only if persisting a vote is slow.
        let has_slow_votes =
            self.scenario.has_slow_votes || self.scenario.has_planted_bug(Mutant::SlowVotesIgnored);
        if matches!(next, Some(BackgroundTask::PersistElection { .. })) && has_slow_votes {
            // In some runs, the three writes of an election always outlast the election timeout.
            let (least, most) = if self.scenario.seed.is_multiple_of(5) {
                (4, 7)
            } else {
                (1, 5)
            };
            let tenth = self.scenario.election_timeout_ms * MS / 10;
            at += self.rng.between(least * tenth, most * tenth);
        }
        if let Some(task) = &next {
            let delay = u64::from(replaces_file(task)) * self.nodes[node].slow_parts.file_delay();
            let at = self.delayed_by_slow_disk(node, at, delay);
            running.background_thread.current_task = next;
            let incarnation = self.nodes[node].incarnation;
            self.event_queue.push(
                at,
                Event::Background {
                    node,
                    incarnation,
                    is_done: false,
                },
            );
        }
    }

    pub(crate) fn on_write_group_step(
        &mut self,
        node: usize,
        incarnation: u64,
        id: u64,
        step: WriteGroupStep,
    ) -> Result<(), Violation> {
        if self.nodes[node].incarnation != incarnation {
            return Ok(());
        }
        let Some(running) = &mut self.nodes[node].running_state else {
            return Ok(());
        };
        // A disk error has discarded the in-flight groups.
        let Some(mut group) = running.groups_in_flight.remove(&id) else {
            return Ok(());
        };
        let entry_first = group.writes_entry_before_data;
        let done = match step {
            WriteGroupStep::All => {
                let written = write_data_or_entry(&group.io, false)
                    .and_then(|()| write_data_or_entry(&group.io, true));
                match written {
                    Ok(()) => self.flush(node, id, &group.io)?.map(|()| None),
                    Err(error) => Err(error),
                }
            }
            WriteGroupStep::FirstWrite => write_data_or_entry(&group.io, entry_first)
                .map(|()| Some(WriteGroupStep::SecondWrite)),
            WriteGroupStep::SecondWrite => {
                write_data_or_entry(&group.io, !entry_first).map(|()| Some(WriteGroupStep::Flush))
            }
            WriteGroupStep::Flush => self
                .flush(node, id, &group.io)?
                .map(|()| Some(WriteGroupStep::Report)),
            WriteGroupStep::Report => Ok(None),
        };
        let running = self.nodes[node]
            .running_state
            .as_mut()
            .expect("it still runs");
        match done {
            Ok(Some(WriteGroupStep::Flush)) => {
                group.is_written = true;
                running.groups_in_flight.insert(id, group);
                self.schedule_write_group_step(node, id, WriteGroupStep::Flush);
                self.start_io_during_flush(node);
            }
            Ok(Some(step)) => {
                running.groups_in_flight.insert(id, group);
                self.schedule_write_group_step(node, id, step);
            }
            Ok(None) => {
                let result = Ok(());
                self.deliver_input(node, Input::GroupDone { group, result });
            }
            Err(error) => {
                running.groups_in_flight.clear();
                let result = Err(error);
                self.on_disk_error(node, Input::GroupDone { group, result });
            }
        }
        Ok(())
    }

    fn schedule_write_group_step(&mut self, node: usize, id: u64, step: WriteGroupStep) {
        let incarnation = self.nodes[node].incarnation;
        let mut at = self.now + self.disk_delay(node) / 2;
        if matches!(step, WriteGroupStep::Flush) {
            at = self.delayed_by_slow_disk(node, at, self.nodes[node].slow_parts.flush_delay);
        }
        self.event_queue.push(
            at,
            Event::Group {
                node,
                incarnation,
                id,
                step,
            },
        );
    }

    /// Starts the writer's next I/O, if it has waited for the writes that have just completed.
    fn start_io_during_flush(&mut self, node: usize) {
        let Some(mut running) = self.nodes[node].running_state.take() else {
            return;
        };
        if running.notify_if_groups_written() && running.is_alive() {
            self.start_io(node, &mut running);
        }
        self.nodes[node].running_state = Some(running);
    }

    fn flush(
        &mut self,
        node: usize,
        id: u64,
        io: &GroupIo<SimDisk>,
    ) -> Result<io::Result<()>, Violation> {
        let is_skipped = self.scenario.has_planted_bug(Mutant::FlushSkipped);
        let result = if is_skipped {
            Ok(())
        } else {
            io.file.sync_data()
        };
        if result.is_ok()
            && let Some(running) = &mut self.nodes[node].running_state
            && let Some(batches) = running.unchecked_groups.get_mut(&id)
        {
            *batches = Some(written_batches(io));
            while let Some(first) = running.unchecked_groups.first_entry()
                && first.get().is_some()
            {
                let batches = first.remove().expect("the group is flushed");
                if running.background_thread.is_rename_pending() {
                    running.background_thread.data_awaiting_segment_rename = Some(batches);
                } else {
                    self.checkers.durability_by_node[node].on_flush(&batches)?;
                }
            }
        }
        self.trace.record_event(
            self.now,
            node,
            "has flushed its segment from byte {a} on",
            io.writes().next().map_or(0, |write| write.position),
            u64::from(result.is_ok()),
        );
        Ok(result)
    }

    pub(crate) fn on_background_task_event(
        &mut self,
        node: usize,
        incarnation: u64,
        is_done: bool,
    ) -> Result<(), Violation> {
        if self.nodes[node].incarnation != incarnation {
            return Ok(());
        }
        let Some(mut running) = self.nodes[node].running_state.take() else {
            return Ok(());
        };
        if is_done {
            let result = running
                .background_thread
                .undelivered_result
                .take()
                .expect("a task is done");
            self.start_background_task(node, &mut running);
            self.nodes[node].running_state = Some(running);
            self.deliver_input(node, result);
            return Ok(());
        }
        let task = running
            .background_thread
            .current_task
            .take()
            .expect("a task is begun");
        let is_roll =
            matches!(&task, BackgroundTask::Storage(job) if job.name() == SEGMENT_ROLL_JOB_NAME);
        let result = self.run_background_task(node, task)?;
        let is_done = matches!(&result, Input::JobDone(done) if done.is_ok());
        running.background_thread.has_segment_roll_failed |= is_roll && !is_done;
        if is_roll
            && is_done
            && let Some(data) = running
                .background_thread
                .data_awaiting_segment_rename
                .take()
        {
            self.checkers.durability_by_node[node].on_flush(&data)?;
        }
        running.background_thread.undelivered_result = Some(result);
        self.nodes[node].running_state = Some(running);
        if self.nodes[node].disk.is_crashed() {
            self.crash_on_power_failure(node);
            return Ok(());
        }
        let at = self.now + self.disk_delay(node) / 4;
        self.event_queue.push(
            at,
            Event::Background {
                node,
                incarnation,
                is_done: true,
            },
        );
        Ok(())
    }

    fn run_background_task(
        &mut self,
        node: usize,
        task: BackgroundTask,
    ) -> Result<Input, Violation> {
        let disk = &self.nodes[node].disk;
        Ok(match task {
            BackgroundTask::Storage(job) => {
                self.trace
                    .print_line(self.now, node, format_args!("disk: {}", job.name()));
                let is_cut = job.name() == "truncate";
                let before = is_cut.then(|| newest_segment(disk)).flatten();
                let done = job.run();
                if let Some((_, before)) = before {
                    self.check_truncation(node, &before)?;
                }
                Input::JobDone(Box::new(done))
            }
            BackgroundTask::Read { id, plan } => {
                self.stats.disk_reads += 1;
                Input::ReadDone {
                    id,
                    result: plan.run(disk),
                }
            }
            BackgroundTask::ReadSnapshot { id, read } => Input::ReadDone {
                id,
                result: read.run(disk),
            },
            BackgroundTask::Snapshot(task) => self.run_snapshot_task(node, task)?,
            BackgroundTask::Repair(repair) => self.run_segment_repair(node, repair)?,
            BackgroundTask::WriteHistory(write) => {
                Input::HistoryWritten(write_history(disk, &log_dir(), &write))
            }
            BackgroundTask::StoreHolders { version, holders } => {
                let own = self.nodes[node].node_config.replica.directory_id;
                Input::HoldersStored {
                    version,
                    result: write_voter_holders(disk, &log_dir(), own, &holders),
                }
            }
            BackgroundTask::PersistElection {
                seq,
                election,
                are_voters_logged,
            } => {
                let result = if self.scenario.has_planted_bug(Mutant::VoteNotPersisted) {
                    Ok(())
                } else if are_voters_logged {
                    write_quorum_state_without_voters(disk, &log_dir(), &election)
                } else {
                    write_quorum_state(
                        disk,
                        &log_dir(),
                        &election,
                        &self.nodes[node].node_config.voters,
                    )
                };
                if result.as_ref().is_err_and(is_no_room) && has_space_for_votes(disk) {
                    return Err(self
                        .liveness_violation(self.now, "a full disk has kept a node from voting"));
                }
                let is_ok = u64::from(result.is_ok());
                let epoch = u64::from(election.epoch.0.unsigned_abs());
                self.trace.record_event(
                    self.now,
                    node,
                    "persists its election of epoch {a}",
                    epoch,
                    is_ok,
                );
                if self.is_stray_process(node) && self.voter_sets.has_voters_in_log {
                    self.checkers.votes.on_candidate(election.epoch);
                }
                if result.is_ok() && !self.is_stray_process(node) {
                    self.checkers
                        .votes
                        .on_persisted(node_index_to_id(node), election)?;
                }
                Input::Persisted { seq, result }
            }
        })
    }

    /// Checks that the new segment after a truncation contains no stale data.
    fn check_truncation(&self, node: usize, before: &Path) -> Result<(), Violation> {
        let disk = &self.nodes[node].disk;
        let Some((base, path)) = newest_segment(disk) else {
            return Ok(());
        };
        let end = self.checkers.durability_by_node[node].flushed().end();
        if base != end {
            return Ok(());
        }
        if self.scenario.has_planted_bug(Mutant::CutWithoutZeroing) {
            fill_segment_with_stale_data(disk, before, &path);
        }
        if disk
            .content(&path)
            .is_some_and(|content| is_segment_blank(&content))
        {
            return Ok(());
        }
        let node = node_index_to_id(node);
        Err(Violation::NotZeroed { node, end })
    }

    /// Handles a failed disk operation: crashes the node after a power failure, and otherwise
    /// delivers the error to it.
    fn on_disk_error(&mut self, node: usize, input: Input) {
        if self.nodes[node].disk.is_crashed() {
            self.crash_on_power_failure(node);
        } else {
            self.deliver_input(node, input);
        }
    }
}

/// Returns the bytes that a group has written for its own batches, to the journal or in place.
fn written_batches(io: &GroupIo<SimDisk>) -> Vec<u8> {
    let entry = io
        .entry
        .as_ref()
        .and_then(|entry| WholeEntry::decode(&entry.blocks));
    let whole = entry.expect("a group has a whole entry");
    match &io.data {
        Some(data) => {
            data.blocks[(whole.entry.mark.start_position - data.position) as usize..].to_vec()
        }
        None => whole
            .batches()
            .expect("a small group's entry has its batches"),
    }
}

fn write_data_or_entry(io: &GroupIo<SimDisk>, is_entry: bool) -> io::Result<()> {
    let Some(write) = (if is_entry { &io.entry } else { &io.data }) else {
        return Ok(());
    };
    // The real ring driver would retry a short write.
    match io.file.write_at(&write.blocks, write.position)? {
        written if written == write.blocks.len() => Ok(()),
        _ => Err(io::Error::from(io::ErrorKind::WriteZero)),
    }
}
