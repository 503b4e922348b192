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
use crate::world::disk::{has_space_for_votes, is_blank, newest_segment, recycle};
use crate::world::node::GroupStep;
use crate::world::node::{GroupInFlight, Input, ROLL, Running, Task};
use crate::world::queue::{MS, Nanos};
use crate::world::setup::{id_of, log_dir};
use crate::world::{Event, World};
use quorate_replica::replica::FULL_DISK_RETRY_MS;
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    DiskFile, GroupIo, Io, ZeroFill, is_no_room, write_history, write_quorum_state,
    write_quorum_state_without_voters, write_voter_holders,
};
use std::io;
use std::path::Path;

/// The probability, per mille, that a group's writes and flush are separate events, so that faults
/// can occur between them. Full and overlapping groups always run this way; the rest are atomic.
const STEPWISE_PER_MILLE: u64 = 150;
/// The number of steps of a write group: two writes, the flush and the completion.
const GROUP_STEPS: u64 = 4;
/// The latency multiplier of a slow disk.
const SLOW_FACTOR: u64 = 20;
/// The delay between two steps of preallocating a segment.
const PREPARE_PAUSE: Nanos = 2 * MS;
/// The zero-filling modes that the simulator cycles through. A real node chooses a mode from its
/// measurements.
const ZERO_FILL_MODES: [ZeroFill; 4] = [
    ZeroFill::Write,
    ZeroFill::Write,
    ZeroFill::Yield,
    ZeroFill::Skip,
];
const ZERO_FILL_PERIOD: Nanos = 700 * MS;

impl Running {
    /// Returns the slot of the in-flight write group that `step` applies to.
    fn group_at(&mut self, step: GroupStep) -> &mut Option<Box<GroupInFlight>> {
        match step {
            GroupStep::Flush | GroupStep::Report => &mut self.flushing,
            GroupStep::All | GroupStep::FirstWrite | GroupStep::SecondWrite => &mut self.group,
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
        if disk.slow_until <= self.now {
            return delay;
        }
        let delay = delay * SLOW_FACTOR;
        disk.slow_io_ends_at = disk.slow_io_ends_at.max(self.now + GROUP_STEPS / 2 * delay);
        delay
    }

    /// Starts all I/O that the log writer has ready, unless the member holds its group.
    pub(crate) fn start_io(&mut self, node: usize, running: &mut Running) {
        if running.member.held_until().is_some() {
            return self.start_background(node, running);
        }
        self.wait_for_space(running);
        // The seeds that detect the mutants were chosen with zero-filling always on.
        if self.scenario.mutant.is_none() {
            let choice = (self.now / ZERO_FILL_PERIOD) as usize + node;
            running
                .writer
                .set_zero_fill(ZERO_FILL_MODES[choice % ZERO_FILL_MODES.len()]);
        }
        let incarnation = self.nodes[node].incarnation;
        while let Some(io) = running.writer.poll() {
            match io {
                Io::Group(io) => {
                    assert!(running.group.is_none(), "one group is written at a time");
                    // A write can overlap the previous flush only if it runs in separate steps.
                    let overlaps = running.flushing.is_some();
                    self.stats.overlaps += u64::from(overlaps);
                    let is_full = io.data.len() >= self.scenario.group_bytes_max;
                    running.group = Some(Box::new(GroupInFlight {
                        io,
                        started_at: self.now,
                        mark_first: self.rng.chance(500),
                        is_written: false,
                    }));
                    let is_stepwise = self.rng.chance(STEPWISE_PER_MILLE);
                    let (step, steps) = if is_stepwise || overlaps || is_full {
                        (GroupStep::FirstWrite, 1)
                    } else {
                        (GroupStep::All, GROUP_STEPS)
                    };
                    let at = self.now + self.disk_delay(node) * steps / 2;
                    self.queue.push(
                        at,
                        Event::Group {
                            node,
                            incarnation,
                            step,
                        },
                    );
                }
                Io::Job(job) if job.is_prepare() => running.background.prepare.push_back(job),
                Io::Job(job) => running.background.tasks.push_back(Task::Storage(job)),
            }
        }
        // A real loop is sometimes too busy to fill the next group in advance.
        if self.rng.chance(700) {
            running.writer.fill_next_group();
        }
        self.start_background(node, running);
    }

    fn wait_for_space(&mut self, running: &mut Running) {
        if !running.writer.waits_for_room() {
            running.full_disk_retry_at = None;
        } else if running.full_disk_retry_at.is_some_and(|at| at <= self.now) {
            running.full_disk_retry_at = None;
            running.writer.try_again();
        } else if running.full_disk_retry_at.is_none() {
            running.full_disk_retry_at = Some(self.now + FULL_DISK_RETRY_MS * MS);
        }
    }

    /// Starts the next background task, if there is one and the thread is idle.
    fn start_background(&mut self, node: usize, running: &mut Running) {
        if running.background.is_busy() {
            return;
        }
        let mut at = self.now + self.disk_delay(node);
        let mut next = running.background.tasks.pop_front();
        if next.is_none() {
            next = running.background.prepare.pop_front().map(Task::Storage);
            at += PREPARE_PAUSE;
        }
        // This mutant is detectable only if persisting a vote is slow.
        let has_slow_votes =
            self.scenario.has_slow_votes || self.scenario.mutant == Some(Mutant::SlowVotesIgnored);
        if matches!(next, Some(Task::PersistElection { .. })) && has_slow_votes {
            // In some runs, the three writes of an election always outlast the election timeout.
            let (least, most) = if self.scenario.seed.is_multiple_of(5) {
                (4, 7)
            } else {
                (1, 5)
            };
            let tenth = self.scenario.election_timeout_ms * MS / 10;
            at += self.rng.between(least * tenth, most * tenth);
        }
        if next.is_some() {
            running.background.current = next;
            let incarnation = self.nodes[node].incarnation;
            self.queue.push(
                at,
                Event::Background {
                    node,
                    incarnation,
                    is_done: false,
                },
            );
        }
    }

    pub(crate) fn on_group_step(
        &mut self,
        node: usize,
        incarnation: u64,
        step: GroupStep,
    ) -> Result<(), Violation> {
        if self.nodes[node].incarnation != incarnation {
            return Ok(());
        }
        let Some(running) = &mut self.nodes[node].running else {
            return Ok(());
        };
        // A disk error has discarded the in-flight groups.
        let Some(mut group) = running.group_at(step).take() else {
            return Ok(());
        };
        let mark_first = group.mark_first;
        let done = match step {
            GroupStep::All => {
                let written = write(&group.io, false).and_then(|()| write(&group.io, true));
                match written {
                    Ok(()) => self.flush(node, &group.io)?.map(|()| None),
                    Err(error) => Err(error),
                }
            }
            GroupStep::FirstWrite => {
                write(&group.io, mark_first).map(|()| Some(GroupStep::SecondWrite))
            }
            GroupStep::SecondWrite => {
                write(&group.io, !mark_first).map(|()| Some(GroupStep::Flush))
            }
            GroupStep::Flush => self
                .flush(node, &group.io)?
                .map(|()| Some(GroupStep::Report)),
            GroupStep::Report => Ok(None),
        };
        let running = self.nodes[node].running.as_mut().expect("it still runs");
        match done {
            Ok(Some(GroupStep::Flush)) => {
                group.is_written = true;
                running.group = Some(group);
                self.flush_next(node);
            }
            Ok(Some(step)) => {
                *running.group_at(step) = Some(group);
                self.next_step(node, step);
            }
            Ok(None) => {
                let result = Ok(());
                self.deliver(node, Input::GroupDone { group, result });
            }
            Err(error) => {
                (running.group, running.flushing) = (None, None);
                let result = Err(error);
                self.on_disk_error(node, Input::GroupDone { group, result });
            }
        }
        Ok(())
    }

    fn next_step(&mut self, node: usize, step: GroupStep) {
        let incarnation = self.nodes[node].incarnation;
        let at = self.now + self.disk_delay(node) / 2;
        self.queue.push(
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
    fn flush_next(&mut self, node: usize) {
        let Some(mut running) = self.nodes[node].running.take() else {
            return;
        };
        if self.begin_flush(node, &mut running) && running.keeps_running() {
            self.start_io(node, &mut running);
        }
        self.nodes[node].running = Some(running);
    }

    /// Starts flushing the written group unless the previous flush is still running. Returns
    /// whether the next group can be written, which is left to the caller.
    pub(crate) fn begin_flush(&mut self, node: usize, running: &mut Running) -> bool {
        if running.flushing.is_none()
            && let Some(group) = running.group.take_if(|group| group.is_written)
        {
            running.flushing = Some(group);
            self.next_step(node, GroupStep::Flush);
        }
        let is_written = running.group.is_none();
        if is_written {
            running.writer.on_group_written();
        }
        is_written
    }

    fn flush(&mut self, node: usize, io: &GroupIo<SimDisk>) -> Result<io::Result<()>, Violation> {
        let is_skipped = self.scenario.mutant == Some(Mutant::FlushSkipped);
        let result = if is_skipped {
            Ok(())
        } else {
            io.file.sync_data()
        };
        if result.is_ok() {
            let running = self.nodes[node].running.as_mut();
            let background = running.map(|running| &mut running.background);
            match background.filter(|background| background.is_rename_pending()) {
                Some(background) => background.awaiting_segment_rename = Some(io.data.to_vec()),
                None => self.checkers.logs[node].on_flush(&io.data)?,
            }
        }
        self.trace.note(
            self.now,
            node,
            "has flushed its segment from byte {a} on",
            io.data_position,
            u64::from(result.is_ok()),
        );
        Ok(result)
    }

    pub(crate) fn on_background(
        &mut self,
        node: usize,
        incarnation: u64,
        is_done: bool,
    ) -> Result<(), Violation> {
        if self.nodes[node].incarnation != incarnation {
            return Ok(());
        }
        let Some(mut running) = self.nodes[node].running.take() else {
            return Ok(());
        };
        if is_done {
            let result = running.background.result.take().expect("a task is done");
            self.start_background(node, &mut running);
            self.nodes[node].running = Some(running);
            self.deliver(node, result);
            return Ok(());
        }
        let task = running.background.current.take().expect("a task is begun");
        let is_roll = matches!(&task, Task::Storage(job) if job.name() == ROLL);
        let result = self.carry_out_task(node, task)?;
        let is_done = matches!(&result, Input::JobDone(done) if done.is_ok());
        running.background.has_roll_failed |= is_roll && !is_done;
        if is_roll
            && is_done
            && let Some(data) = running.background.awaiting_segment_rename.take()
        {
            self.checkers.logs[node].on_flush(&data)?;
        }
        running.background.result = Some(result);
        self.nodes[node].running = Some(running);
        if self.nodes[node].disk.is_crashed() {
            self.crash_of_disk(node);
            return Ok(());
        }
        let at = self.now + self.disk_delay(node) / 4;
        self.queue.push(
            at,
            Event::Background {
                node,
                incarnation,
                is_done: true,
            },
        );
        Ok(())
    }

    fn carry_out_task(&mut self, node: usize, task: Task) -> Result<Input, Violation> {
        let disk = &self.nodes[node].disk;
        Ok(match task {
            Task::Storage(job) => {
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
            Task::Read { id, plan } => {
                self.stats.disk_reads += 1;
                Input::ReadDone {
                    id,
                    result: plan.run(disk),
                }
            }
            Task::ReadSnapshot { id, read } => Input::ReadDone {
                id,
                result: read.run(disk),
            },
            Task::Snapshot(task) => self.carry_out_snapshot(node, task)?,
            Task::Repair(repair) => self.carry_out_repair(node, repair)?,
            Task::WriteHistory(write) => {
                Input::HistoryWritten(write_history(disk, &log_dir(), &write))
            }
            Task::StoreHolders { version, holders } => {
                let own = self.nodes[node].node_config.replica.directory_id;
                Input::HoldersStored {
                    version,
                    result: write_voter_holders(disk, &log_dir(), own, &holders),
                }
            }
            Task::PersistElection {
                seq,
                election,
                are_voters_logged,
            } => {
                let result = if self.scenario.mutant == Some(Mutant::VoteNotPersisted) {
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
                    return Err(self.stuck(self.now, "a full disk has kept a node from voting"));
                }
                let is_ok = u64::from(result.is_ok());
                let epoch = u64::from(election.epoch.0.unsigned_abs());
                self.trace.note(
                    self.now,
                    node,
                    "persists its election of epoch {a}",
                    epoch,
                    is_ok,
                );
                if self.is_stray(node) && self.voters.are_logged {
                    self.checkers.votes.on_candidate(election.epoch);
                }
                if result.is_ok() && !self.is_stray(node) {
                    self.checkers.votes.on_persisted(id_of(node), election)?;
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
        let end = self.checkers.logs[node].flushed().end();
        if base != end {
            return Ok(());
        }
        if self.scenario.mutant == Some(Mutant::CutWithoutZeroing) {
            recycle(disk, before, &path);
        }
        if disk
            .content(&path)
            .is_some_and(|content| is_blank(&content))
        {
            return Ok(());
        }
        let node = id_of(node);
        Err(Violation::NotZeroed { node, end })
    }

    /// Handles a failed disk operation: crashes the node after a power failure, and otherwise
    /// delivers the error to it.
    fn on_disk_error(&mut self, node: usize, input: Input) {
        if self.nodes[node].disk.is_crashed() {
            self.crash_of_disk(node);
        } else {
            self.deliver(node, input);
        }
    }
}

fn write(io: &GroupIo<SimDisk>, is_mark: bool) -> io::Result<()> {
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
