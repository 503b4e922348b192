//! Executes a node's I/O on the simulated disk, in place of the ring and the background threads.
//!
//! A write group needs two writes, for the data and the mark, which may complete in either order,
//! followed by one flush. The next group may be written while the previous one is being flushed.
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
use quorate_replica::replica::FULL_DISK_RETRY_MS;
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    DiskFile, GroupIo, Io, ZeroFillPolicy, is_no_room, write_history, write_quorum_state,
    write_quorum_state_without_voters, write_voter_holders,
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
    /// Returns the slot of the in-flight write group that `step` applies to.
    fn write_group_for_step(
        &mut self,
        step: WriteGroupStep,
    ) -> &mut Option<Box<WriteGroupInFlight>> {
        match step {
            WriteGroupStep::Flush | WriteGroupStep::Report => &mut self.group_being_flushed,
            WriteGroupStep::All | WriteGroupStep::FirstWrite | WriteGroupStep::SecondWrite => {
                &mut self.group_being_written
            }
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
        let incarnation = self.nodes[node].incarnation;
        while let Some(io) = running.log_writer.poll() {
            match io {
                Io::Group(io) => {
                    assert!(
                        running.group_being_written.is_none(),
                        "one group is written at a time"
                    );
                    // A write can overlap the previous flush only if it runs in separate steps.
                    let overlaps = running.group_being_flushed.is_some();
                    self.stats.overlaps += u64::from(overlaps);
                    let is_full = io.data.len() >= self.scenario.group_bytes_max;
                    running.group_being_written = Some(Box::new(WriteGroupInFlight {
                        io,
                        started_at: self.now,
                        writes_mark_before_data: self.rng.chance(500),
                        is_written: false,
                    }));
                    let is_stepwise = self.rng.chance(SPLIT_IO_STEPS_PER_MILLE)
                        || self.nodes[node].slow_parts.flush_delay > 0;
                    let (step, steps) = if is_stepwise || overlaps || is_full {
                        (WriteGroupStep::FirstWrite, 1)
                    } else {
                        (WriteGroupStep::All, STEPS_PER_WRITE_GROUP)
                    };
                    let at = self.now + self.disk_delay(node) * steps / 2;
                    self.event_queue.push(
                        at,
                        Event::Group {
                            node,
                            incarnation,
                            step,
                        },
                    );
                }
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
        step: WriteGroupStep,
    ) -> Result<(), Violation> {
        if self.nodes[node].incarnation != incarnation {
            return Ok(());
        }
        let Some(running) = &mut self.nodes[node].running_state else {
            return Ok(());
        };
        // A disk error has discarded the in-flight groups.
        let Some(mut group) = running.write_group_for_step(step).take() else {
            return Ok(());
        };
        let mark_first = group.writes_mark_before_data;
        let done = match step {
            WriteGroupStep::All => {
                let written = write_group_data_or_mark(&group.io, false)
                    .and_then(|()| write_group_data_or_mark(&group.io, true));
                match written {
                    Ok(()) => self.flush(node, &group.io)?.map(|()| None),
                    Err(error) => Err(error),
                }
            }
            WriteGroupStep::FirstWrite => write_group_data_or_mark(&group.io, mark_first)
                .map(|()| Some(WriteGroupStep::SecondWrite)),
            WriteGroupStep::SecondWrite => write_group_data_or_mark(&group.io, !mark_first)
                .map(|()| Some(WriteGroupStep::Flush)),
            WriteGroupStep::Flush => self
                .flush(node, &group.io)?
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
                running.group_being_written = Some(group);
                self.begin_flush_and_next_io(node);
            }
            Ok(Some(step)) => {
                *running.write_group_for_step(step) = Some(group);
                self.schedule_write_group_step(node, step);
            }
            Ok(None) => {
                let result = Ok(());
                self.deliver_input(node, Input::GroupDone { group, result });
            }
            Err(error) => {
                (running.group_being_written, running.group_being_flushed) = (None, None);
                let result = Err(error);
                self.on_disk_error(node, Input::GroupDone { group, result });
            }
        }
        Ok(())
    }

    fn schedule_write_group_step(&mut self, node: usize, step: WriteGroupStep) {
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
                step,
            },
        );
    }

    /// Starts flushing the written group unless the previous flush is still running, and then
    /// starts the writer's next I/O.
    fn begin_flush_and_next_io(&mut self, node: usize) {
        let Some(mut running) = self.nodes[node].running_state.take() else {
            return;
        };
        if self.begin_flush(node, &mut running) && running.is_alive() {
            self.start_io(node, &mut running);
        }
        self.nodes[node].running_state = Some(running);
    }

    /// Starts flushing the written group unless the previous flush is still running. Returns
    /// whether the next group can be written, which is left to the caller.
    pub(crate) fn begin_flush(&mut self, node: usize, running: &mut RunningNode) -> bool {
        if running.group_being_flushed.is_none()
            && let Some(group) = running
                .group_being_written
                .take_if(|group| group.is_written)
        {
            running.group_being_flushed = Some(group);
            self.schedule_write_group_step(node, WriteGroupStep::Flush);
        }
        let is_written = running.group_being_written.is_none();
        if is_written {
            running.log_writer.on_group_written();
        }
        is_written
    }

    fn flush(&mut self, node: usize, io: &GroupIo<SimDisk>) -> Result<io::Result<()>, Violation> {
        let is_skipped = self.scenario.has_planted_bug(Mutant::FlushSkipped);
        let result = if is_skipped {
            Ok(())
        } else {
            io.file.sync_data()
        };
        if result.is_ok() {
            let running = self.nodes[node].running_state.as_mut();
            let background = running.map(|running| &mut running.background_thread);
            match background.filter(|background| background.is_rename_pending()) {
                Some(background) => {
                    background.data_awaiting_segment_rename = Some(io.data.to_vec())
                }
                None => self.checkers.durability_by_node[node].on_flush(&io.data)?,
            }
        }
        self.trace.record_event(
            self.now,
            node,
            "has flushed its segment from byte {a} on",
            io.data_position,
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

fn write_group_data_or_mark(io: &GroupIo<SimDisk>, is_mark: bool) -> io::Result<()> {
    let (buf, position) = if is_mark {
        (&io.mark, io.mark_position)
    } else {
        (&io.data, io.data_position)
    };
    // The real ring driver would retry a short write.
    match io.file.write_at(buf, position)? {
        written if written == buf.len() => Ok(()),
        _ => Err(io::Error::from(io::ErrorKind::WriteZero)),
    }
}
