//! The lifecycle of nodes: starting, crashing, stopping and losing a disk. A simulated operator
//! replaces lost disks by following the documented procedure.

use crate::checkers::{DurableLog, Violation};
use crate::clients::program::AgentInput;
use crate::faults::plan::Phase;
use crate::rng::Rng;
use crate::scenario::FirstCommand;
use crate::world::disk::{arm_crash, cut_power};
use crate::world::network::Delivery;
use crate::world::node::{Input, Loss, Node, StartError};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{NodeConfig, empty_disk, id_of};
use crate::world::{Event, World};
use quorate_raft::{ReplicaDescription, ReplicaKey, RequestFailure};
use quorate_state::Error;
use quorate_storage::Disk;
use quorate_storage::sim_disk::SimDisk;
use std::sync::Arc;

/// The interval at which the operator checks whether a lost disk can be replaced.
const OPERATOR_INTERVAL: Nanos = 200 * MS;

impl World {
    /// Schedules a node to start after a random delay in `low..=high`, unless a start is already
    /// scheduled.
    pub(crate) fn start_later(&mut self, node: usize, low: Nanos, high: Nanos) {
        if !std::mem::replace(&mut self.nodes[node].is_starting, true) {
            let at = self.now + self.rng.between(low, high);
            self.queue.push(at, Event::Start(node));
        }
    }

    pub(crate) fn start(&mut self, node: usize) -> Result<(), Violation> {
        self.nodes[node].is_starting = false;
        let place = &self.nodes[node];
        let is_replaced = self.scenario.lone_voter() == Some(node) && self.is_stray_lasting();
        if place.running.is_some()
            || place.loss == Loss::Disk
            || place.outage.is_some()
            || is_replaced
        {
            return Ok(());
        }
        self.undo_damage(node);
        self.maybe_fail_while_starting(node);
        // Once the voter set is in the log, an operator may remove it from the configuration.
        if self.voters.are_logged && self.has_voters_in_log(node) && self.rng.chance(300) {
            self.nodes[node].node_config.voters.clear();
        }
        self.read_addresses(node);
        self.check_release(node);
        let seed = self.rng.next_u64();
        let id = id_of(node);
        let known = self.checkers.logs[node].read_back();
        let known_end = known.end();
        let committed = self.checkers.committed.log();
        match self.nodes[node].start(self.now, &self.scenario, seed, known, committed) {
            Ok(found) => {
                let (end, epoch) = (found.log.end(), found.election.epoch);
                self.trace.note(
                    self.now,
                    node,
                    "starts with a log to {a}, in epoch {b}",
                    end.0 as u64,
                    epoch.0 as u64,
                );
                self.stats.starts += 1;
                self.configure_hold(node);
                self.start_state_machine(node);
                if node < self.scenario.voters || self.voters.are_logged {
                    self.suspend_lease_checks();
                }
                self.checkers.votes.on_recovered(id, found.election)?;
                self.checkers.votes.on_persisted(id, found.election)?;
                for batch in found.log.from(known_end) {
                    self.checkers.contents.on_batch(id, *batch)?;
                }
                self.voters.on_log_recovered(node, found.log.entries());
                self.checkers.logs[node].on_recovered(found.log)?;
                self.wake(node, self.now);
                Ok(())
            }
            Err(StartError::Crashed) => {
                self.trace
                    .note(self.now, node, "crashes while it starts", 0, 0);
                self.stats.crashes += 1;
                cut_power(&self.nodes[node].disk, &mut self.rng);
                self.start_later(node, 10 * MS, 500 * MS);
                Ok(())
            }
            Err(StartError::DiskFailed(error)) if self.phase == Phase::Faults => {
                self.trace
                    .print_line(self.now, node, format_args!("does not start: {error}"));
                self.start_later(node, 10 * MS, 500 * MS);
                Ok(())
            }
            Err(error) => Err(error.into_violation(id)),
        }
    }

    /// Occasionally schedules a power failure for the first disk operations of a starting node.
    fn maybe_fail_while_starting(&mut self, node: usize) {
        if self.phase == Phase::Faults && self.rng.chance(150) {
            let operations = self.rng.between(1, 80);
            arm_crash(&self.nodes[node].disk, operations);
        }
    }

    /// Crashes a running node, usually with a power loss, and schedules its restart.
    pub(crate) fn crash_and_restart(&mut self, node: usize, rng: &mut Rng) {
        if self.nodes[node].running.is_none() {
            return;
        }
        self.crash(node);
        if rng.chance(700) {
            cut_power(&self.nodes[node].disk, rng);
        }
        let high = rng.pick(&[100 * MS, 3 * S]);
        self.start_later(node, 20 * MS, high);
    }

    /// Handles a power failure during a disk operation by crashing the node and scheduling its
    /// restart.
    pub(crate) fn crash_of_disk(&mut self, node: usize) {
        self.crash(node);
        cut_power(&self.nodes[node].disk, &mut self.rng);
        self.start_later(node, 20 * MS, S);
    }

    /// Kills a node's process and counts the crash. The disk is unaffected.
    pub(crate) fn crash(&mut self, node: usize) {
        if self.nodes[node].running.is_some() {
            self.stats.crashes += 1;
            self.trace.note(self.now, node, "crashes", 0, 0);
        }
        self.stop(node);
    }

    /// Discards a node's in-memory state and closes its connections, after a crash or a clean
    /// shutdown.
    pub(crate) fn stop(&mut self, node: usize) {
        let Some(running) = self.nodes[node].running.take() else {
            return;
        };
        self.undo_damage(node);
        self.stats.rolls += running.writer.stats().rolls;
        for input in running.inbox {
            if let Input::Agent(input) = input
                && let AgentInput::Call(call) = *input
            {
                call.refuse(Error::Stopped("its process has ended".to_owned()));
            }
        }
        self.checkers.committed.on_stopped(id_of(node));
        self.checkers.leaderships.on_stopped(id_of(node));
        self.break_connections(node);
        self.network.forget_connections(node);
        if !self.is_stray(node) && self.nodes[node].node_config.replica == self.stray_replica() {
            self.end_copy();
        }
        let process = Arc::clone(&self.nodes[node].process);
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            let at = self.now + self.network.delay();
            let input = Input::Left(Arc::clone(&process));
            let incarnation = Some(self.nodes[other].incarnation);
            let event = Event::Arrives {
                node: other,
                incarnation,
                input,
            };
            self.queue.push(at, event);
        }
    }

    /// Breaks all connections between `node` and its peers, failing the requests in flight.
    pub(crate) fn break_connections(&mut self, node: usize) {
        for (token, exchange) in self.network.take_sent_by(node) {
            self.notify_abandoned(exchange.to, exchange.to_incarnation, token);
            if self.nodes[node].running.is_some() {
                let from = exchange.addressed;
                let id = exchange.id;
                let failure = RequestFailure::Disconnected;
                self.deliver(node, Input::Failed { from, id, failure });
            }
        }
        for token in self.network.unanswered_by(node) {
            let Some(exchange) = self.network.get_mut(token) else {
                continue;
            };
            let from = exchange.from;
            let to_incarnation = exchange.to_incarnation;
            self.notify_abandoned(node, to_incarnation, token);
            if let Delivery::Arrives(at) | Delivery::Breaks(at) =
                self.network.transmit_back(self.now, node, from)
            {
                let event = Event::Broken(token, RequestFailure::Disconnected);
                self.queue.push(at, event);
            }
        }
    }

    /// Crashes a node and destroys its disk, if a majority remains without it. Only one voter loses
    /// its disk at a time.
    pub(crate) fn lose_disk(&mut self, node: usize) {
        let is_whole = |node: &Node| node.loss == Loss::Nothing;
        let is_needed = node < self.scenario.voters || self.has_dynamic_voters();
        let can_lose = if is_needed {
            self.scenario.lone_voter().is_none()
                && self.legitimate_nodes().iter().all(is_whole)
                && self.has_majority_without(node)
        } else {
            is_whole(&self.nodes[node]) && !self.has_second_history
        };
        if can_lose {
            self.take_disk(node);
        }
    }

    pub(crate) fn take_disk(&mut self, node: usize) {
        self.crash(node);
        self.trace.note(self.now, node, "loses its disk", 0, 0);
        self.stats.lost_disks += 1;
        self.nodes[node].loss = Loss::Disk;
        self.nodes[node].older_release = None;
        self.queue
            .push(self.now + OPERATOR_INTERVAL, Event::Operator(node));
    }

    /// Takes the operator's next step for a node that lost its disk, until the node has caught up.
    ///
    /// With a static voter set, a new disk is formatted only when all other voters are up and in
    /// sync (docs/existing-installations.md), so that they have everything that the lost disk
    /// acknowledged.
    pub(crate) fn operate(&mut self, node: usize) -> Result<(), Violation> {
        let is_voter = node < self.scenario.voters;
        if matches!(self.phase, Phase::Quiet { .. }) || self.has_second_history {
            self.queue
                .push(self.now + OPERATOR_INTERVAL, Event::Operator(node));
            return Ok(());
        }
        if self.has_dynamic_voters() {
            return self.advance_disk_replacement(node);
        }
        match self.nodes[node].loss {
            Loss::Nothing => return Ok(()),
            Loss::Disk if !is_voter || self.are_in_sync(|other| other != node) => {
                self.replace_disk(node)?;
            }
            // The other voters vote for the new directory only after they have persisted its id.
            Loss::Refilling if self.are_in_sync(|_| true) && self.is_known_to_all_voters(node) => {
                self.nodes[node].loss = Loss::Nothing;
                return Ok(());
            }
            Loss::Disk | Loss::Refilling => {}
        }
        self.queue
            .push(self.now + OPERATOR_INTERVAL, Event::Operator(node));
        Ok(())
    }

    /// Takes the next step in replacing a lost disk when the voter set is in the log. A new
    /// directory is a distinct replica, so the disk can be formatted immediately. A reassignment
    /// then swaps it in for the old one.
    fn advance_disk_replacement(&mut self, node: usize) -> Result<(), Violation> {
        let loss = self.nodes[node].loss;
        let key = self.nodes[node].node_config.replica;
        let old = ReplicaKey {
            directory_id: self.nodes[node].lost_directory,
            ..key
        };
        match loss {
            Loss::Nothing => return Ok(()),
            Loss::Disk => self.replace_disk(node)?,
            Loss::Refilling if old != key && self.is_some_voter(old) => self.ask_to_replace(),
            // Wait, because two empty logs could form a majority of the initial voters.
            Loss::Refilling if !self.has_caught_up(node) => {}
            // Reformatting reused the old directory id. The node counts once all voters know it.
            Loss::Refilling if old == key && !self.is_known_to_all_voters(node) => {}
            Loss::Refilling => {
                self.nodes[node].loss = Loss::Nothing;
                return Ok(());
            }
        }
        self.queue
            .push(self.now + OPERATOR_INTERVAL, Event::Operator(node));
        Ok(())
    }

    fn has_caught_up(&self, node: usize) -> bool {
        self.checkers.logs[node].flushed().end() >= self.checkers.committed.log().end()
    }

    pub(crate) fn replace_disk(&mut self, node: usize) -> Result<(), Violation> {
        let is_named = !self.scenario.ignores_process_ids();
        let disks = self.nodes[node].disks + u8::from(is_named);
        let mut node_config = NodeConfig::new(&self.scenario, id_of(node), disks);
        // With `quorate start` the voter list stays the same. The operator removes a list of one
        // voter, though, because the empty node would bootstrap a new quorum.
        let keeps_list =
            self.scenario.first_command() == FirstCommand::Start && self.scenario.voters > 1;
        if self.voters.are_logged && !keeps_list {
            node_config.voters.clear();
        }
        self.insert_disk(node, node_config, empty_disk())
    }

    /// Advances a new disk's id generator. Every simulated disk counts from 1, and a replacement
    /// must not repeat the ids of a lost disk.
    pub(crate) fn make_unique(&self, disk: &SimDisk) {
        const IDS_PER_DISK: u64 = 100;
        for _ in 0..self.stats.lost_disks * IDS_PER_DISK {
            disk.unique_id().expect("a new disk works");
        }
    }

    /// Installs a replacement disk and configuration in a node, and starts it.
    pub(crate) fn insert_disk(
        &mut self,
        node: usize,
        node_config: NodeConfig,
        disk: SimDisk,
    ) -> Result<(), Violation> {
        let id = id_of(node);
        self.make_unique(&disk);
        let place = &mut self.nodes[node];
        place.disks = place.disks.max(node_config.replica.directory_id.0[15]);
        place.lost_directory = place.node_config.replica.directory_id;
        place.node_config = node_config;
        place.disk = disk;
        place.injected_corruption = None;
        self.voters.on_log_recovered(node, &[]);
        self.nodes[node].loss = Loss::Refilling;
        self.trace.note(self.now, node, "gets a new disk", 0, 0);
        let voters = (0..self.scenario.voters).map(id_of);
        self.checkers.votes.on_disk_lost(id, voters);
        if self.nodes[node].lost_directory == self.nodes[node].node_config.replica.directory_id {
            self.checkers.votes.on_directory_reused(id);
        }
        let old = ReplicaKey {
            id,
            directory_id: self.nodes[node].lost_directory,
        };
        self.checkers.states.forget_files(id);
        let lost = std::mem::replace(&mut self.checkers.logs[node], DurableLog::new(id));
        self.checkers.lost.insert(old, lost);
        self.start(node)
    }

    /// Returns whether the leader (`quorum describe`) reports all voters selected by `asked` as
    /// alive and in sync.
    ///
    /// They must have everything committed, and everything that the unselected voters have
    /// acknowledged, because the leader may still commit based on a lost disk's acknowledgements.
    /// The leader's view is used because a log of equal length may have diverged.
    fn are_in_sync(&self, asked: impl Fn(usize) -> bool) -> bool {
        let Some(leader) = self.leader() else {
            return false;
        };
        let now = self.nodes[leader].clocks(self.now).instant;
        // A paused leader would not respond, and a responding one has handled all earlier input.
        let place = &self.nodes[leader];
        let is_paused = place.paused_until > self.now || place.outage.is_some();
        let running = self.nodes[leader].running.as_ref();
        let running = running.filter(|running| !is_paused && running.inbox.is_empty());
        let Some(quorum) = running.and_then(|running| running.member.replica.raft().describe(now))
        else {
            return false;
        };
        // The leader's information may still describe the node's previous disk.
        let is_there = |node: usize, voter: &ReplicaDescription| {
            let timeout_ms = self.scenario.fetch_timeout_ms();
            let fetched = voter.last_fetch;
            voter.replica == self.nodes[node].node_config.replica
                && fetched.is_some_and(|at| now.ms_since(at) <= timeout_ms)
        };
        let voters = || quorum.voters.iter().enumerate();
        let lost = voters().filter(|(index, _)| !asked(*index));
        let believed = lost.filter_map(|(_, voter)| voter.log_end_offset).max();
        let needed = quorum.high_watermark.max(believed);
        quorum.high_watermark.is_some()
            && voters()
                .filter(|(index, _)| asked(*index))
                .all(|(node, voter)| voter.log_end_offset >= needed && is_there(node, voter))
    }
}
