//! The lifecycle of nodes: starting, crashing, stopping and losing a disk. A simulated operator
//! replaces lost disks by following the documented procedure.

use crate::checkers::{DurableLog, Violation};
use crate::clients::program::StateMachineAgentInput;
use crate::faults::plan::Phase;
use crate::rng::Rng;
use crate::scenario::FirstCommand;
use crate::world::disk::{cut_power, schedule_power_failure};
use crate::world::network::DeliveryOutcome;
use crate::world::node::{DiskLossState, Input, Node, StartError};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{NodeConfig, empty_disk, node_index_to_id};
use crate::world::{Event, World};
use quorate_raft::{ReplicaDescription, ReplicaKey, RequestFailure};
use quorate_state::Error;
use quorate_storage::Disk;
use quorate_storage::sim_disk::SimDisk;
use std::sync::Arc;

/// The interval at which the operator checks whether a lost disk can be replaced.
const DISK_REPLACEMENT_POLL_INTERVAL: Nanos = 200 * MS;

impl World {
    /// Schedules a node to start after a random delay in `low..=high`, unless a start is already
    /// scheduled.
    pub(crate) fn schedule_node_start(&mut self, node: usize, low: Nanos, high: Nanos) {
        if !std::mem::replace(&mut self.nodes[node].is_start_scheduled, true) {
            let at = self.now + self.rng.between(low, high);
            self.event_queue.push(at, Event::Start(node));
        }
    }

    pub(crate) fn start_node(&mut self, node: usize) -> Result<(), Violation> {
        self.nodes[node].is_start_scheduled = false;
        let place = &self.nodes[node];
        let is_replaced = self.scenario.misconfigured_sole_voter() == Some(node)
            && self.is_stray_process_long_lived();
        if place.running_state.is_some()
            || place.disk_loss_state == DiskLossState::Disk
            || place.outage.is_some()
            || is_replaced
        {
            return Ok(());
        }
        self.undo_damage(node);
        self.maybe_replace_saved_key_index(node);
        self.maybe_fail_while_starting(node);
        // Once the voter set is in the log, an operator may remove it from the configuration.
        if self.voter_sets.has_voters_in_log && self.has_voters_in_log(node) && self.rng.chance(300)
        {
            self.nodes[node].node_config.voters.clear();
        }
        self.refresh_configured_addresses(node);
        self.cancel_incompatible_downgrade(node);
        let seed = self.rng.next_u64();
        let id = node_index_to_id(node);
        let known = self.checkers.durability_by_node[node].read_back();
        let known_end = known.end();
        let committed = self.checkers.committed_log.log();
        match self.nodes[node].start(self.now, &self.scenario, seed, known, committed) {
            Ok(found) => {
                let (end, epoch) = (found.log.end(), found.election.epoch);
                self.trace.record_event(
                    self.now,
                    node,
                    "starts with a log to {a}, in epoch {b}",
                    end.0 as u64,
                    epoch.0 as u64,
                );
                self.stats.starts += 1;
                self.configure_write_group_hold(node);
                self.start_state_machine(node);
                if node < self.scenario.voters || self.voter_sets.has_voters_in_log {
                    self.suspend_lease_checks();
                }
                self.checkers.votes.on_recovered(id, found.election)?;
                self.checkers.votes.on_persisted(id, found.election)?;
                for batch in found.log.from(known_end) {
                    self.checkers.log_matching.on_batch(id, *batch)?;
                }
                self.voter_sets.on_log_recovered(node, found.log.entries());
                self.checkers.durability_by_node[node].on_recovered(found.log)?;
                self.schedule_node_wakeup(node, self.now);
                Ok(())
            }
            Err(StartError::Crashed) => {
                self.trace
                    .record_event(self.now, node, "crashes while it starts", 0, 0);
                self.stats.crashes += 1;
                cut_power(&self.nodes[node].disk, &mut self.rng);
                self.schedule_node_start(node, 10 * MS, 500 * MS);
                Ok(())
            }
            Err(StartError::DiskFailed(error)) if self.phase == Phase::Faults => {
                self.trace
                    .print_line(self.now, node, format_args!("does not start: {error}"));
                self.schedule_node_start(node, 10 * MS, 500 * MS);
                Ok(())
            }
            Err(error) => Err(error.into_violation(id)),
        }
    }

    /// Occasionally schedules a power failure for the first disk operations of a starting node.
    fn maybe_fail_while_starting(&mut self, node: usize) {
        if self.phase == Phase::Faults && self.rng.chance(150) {
            let operations = self.rng.between(1, 80);
            schedule_power_failure(&self.nodes[node].disk, operations);
        }
    }

    /// Crashes a running node, usually with a power loss, and schedules its restart.
    pub(crate) fn crash_and_restart(&mut self, node: usize, rng: &mut Rng) {
        if self.nodes[node].running_state.is_none() {
            return;
        }
        self.crash(node);
        if rng.chance(700) {
            cut_power(&self.nodes[node].disk, rng);
        }
        let high = rng.pick(&[100 * MS, 3 * S]);
        self.schedule_node_start(node, 20 * MS, high);
    }

    /// Handles a power failure during a disk operation by crashing the node and scheduling its
    /// restart.
    pub(crate) fn crash_on_power_failure(&mut self, node: usize) {
        self.crash(node);
        cut_power(&self.nodes[node].disk, &mut self.rng);
        self.schedule_node_start(node, 20 * MS, S);
    }

    /// Kills a node's process and counts the crash. The disk is unaffected.
    pub(crate) fn crash(&mut self, node: usize) {
        if self.nodes[node].running_state.is_some() {
            self.stats.crashes += 1;
            self.trace.record_event(self.now, node, "crashes", 0, 0);
        }
        self.stop_node(node);
    }

    /// Discards a node's in-memory state and closes its connections, after a crash or a clean
    /// shutdown.
    pub(crate) fn stop_node(&mut self, node: usize) {
        let Some(running) = self.nodes[node].running_state.take() else {
            return;
        };
        self.undo_damage(node);
        self.stats.rolls += running.log_writer.stats().rolls;
        for input in running.inbox {
            if let Input::Agent(input) = input
                && let StateMachineAgentInput::Call(call) = *input
            {
                call.fail_with_error(Error::Stopped("its process has ended".to_owned()));
            }
        }
        self.checkers
            .committed_log
            .on_stopped(node_index_to_id(node));
        self.checkers
            .leader_step_down
            .on_stopped(node_index_to_id(node));
        self.break_connections(node);
        self.network.clear_half_open_connections(node);
        if !self.is_stray_process(node)
            && self.nodes[node].node_config.replica == self.stray_process_replica_key()
        {
            self.stop_process_on_cloned_disk();
        }
        let process = Arc::clone(&self.nodes[node].process_identity);
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            let at = self.now + self.network.sample_latency();
            let input = Input::Left(Arc::clone(&process));
            let incarnation = Some(self.nodes[other].incarnation);
            let event = Event::Arrives {
                node: other,
                incarnation,
                input,
            };
            self.event_queue.push(at, event);
        }
    }

    /// Breaks all connections between `node` and its peers, failing the requests in flight.
    pub(crate) fn break_connections(&mut self, node: usize) {
        for (token, exchange) in self.network.take_requests_from_node(node) {
            self.notify_request_abandoned(exchange.to, exchange.to_incarnation, token);
            if self.nodes[node].running_state.is_some() {
                let from = exchange.destination_id;
                let id = exchange.request_id;
                let failure = RequestFailure::Disconnected;
                self.deliver_input(node, Input::Failed { from, id, failure });
            }
        }
        for token in self.network.unanswered_request_ids(node) {
            let Some(exchange) = self.network.exchange_mut(token) else {
                continue;
            };
            let from = exchange.from;
            let to_incarnation = exchange.to_incarnation;
            self.notify_request_abandoned(node, to_incarnation, token);
            if let DeliveryOutcome::Arrives(at) | DeliveryOutcome::Breaks(at) =
                self.network.transmit_response(self.now, node, from)
            {
                let event = Event::Broken(token, RequestFailure::Disconnected);
                self.event_queue.push(at, event);
            }
        }
    }

    /// Crashes a node and destroys its disk, if a majority remains without it. Only one voter loses
    /// its disk at a time.
    pub(crate) fn lose_disk(&mut self, node: usize) {
        let is_whole = |node: &Node| node.disk_loss_state == DiskLossState::Nothing;
        let is_needed = node < self.scenario.voters || self.has_dynamic_voters();
        let can_lose = if is_needed {
            self.scenario.misconfigured_sole_voter().is_none()
                && self.nodes_without_stray_process().iter().all(is_whole)
                && self.has_majority_without_node(node)
        } else {
            is_whole(&self.nodes[node]) && !self.has_split_brain_quorum
        };
        if can_lose {
            self.destroy_disk(node);
        }
    }

    pub(crate) fn destroy_disk(&mut self, node: usize) {
        self.crash(node);
        self.trace
            .record_event(self.now, node, "loses its disk", 0, 0);
        self.stats.lost_disks += 1;
        self.nodes[node].disk_loss_state = DiskLossState::Disk;
        self.nodes[node].emulated_log_version = None;
        self.event_queue.push(
            self.now + DISK_REPLACEMENT_POLL_INTERVAL,
            Event::Operator(node),
        );
    }

    /// Takes the operator's next step for a node that lost its disk, until the node has caught up.
    ///
    /// With a static voter set, a new disk is formatted only when all other voters are up and in
    /// sync (docs/existing-installations.md), so that they have everything that the lost disk
    /// acknowledged.
    pub(crate) fn advance_disk_loss_recovery(&mut self, node: usize) -> Result<(), Violation> {
        let is_voter = node < self.scenario.voters;
        if matches!(self.phase, Phase::Quiet { .. }) || self.has_split_brain_quorum {
            self.event_queue.push(
                self.now + DISK_REPLACEMENT_POLL_INTERVAL,
                Event::Operator(node),
            );
            return Ok(());
        }
        if self.has_dynamic_voters() {
            return self.advance_disk_replacement(node);
        }
        match self.nodes[node].disk_loss_state {
            DiskLossState::Nothing => return Ok(()),
            DiskLossState::Disk if !is_voter || self.are_voters_in_sync(|other| other != node) => {
                self.replace_disk(node)?;
            }
            // The other voters vote for the new directory only after they have persisted its id.
            DiskLossState::Refilling
                if self.are_voters_in_sync(|_| true) && self.is_known_to_all_voters(node) =>
            {
                self.nodes[node].disk_loss_state = DiskLossState::Nothing;
                return Ok(());
            }
            DiskLossState::Disk | DiskLossState::Refilling => {}
        }
        self.event_queue.push(
            self.now + DISK_REPLACEMENT_POLL_INTERVAL,
            Event::Operator(node),
        );
        Ok(())
    }

    /// Takes the next step in replacing a lost disk when the voter set is in the log. A new
    /// directory is a distinct replica, so the disk can be formatted immediately. A reassignment
    /// then swaps it in for the old one.
    fn advance_disk_replacement(&mut self, node: usize) -> Result<(), Violation> {
        let loss = self.nodes[node].disk_loss_state;
        let key = self.nodes[node].node_config.replica;
        let old = ReplicaKey {
            directory_id: self.nodes[node].lost_directory_id,
            ..key
        };
        match loss {
            DiskLossState::Nothing => return Ok(()),
            DiskLossState::Disk => self.replace_disk(node)?,
            DiskLossState::Refilling if old != key && self.is_in_any_voter_set(old) => {
                self.request_lost_voter_replacement()
            }
            // Wait, because two empty logs could form a majority of the initial voters.
            DiskLossState::Refilling if !self.has_caught_up(node) => {}
            // Reformatting reused the old directory id. The node counts once all voters know it.
            DiskLossState::Refilling if old == key && !self.is_known_to_all_voters(node) => {}
            DiskLossState::Refilling => {
                self.nodes[node].disk_loss_state = DiskLossState::Nothing;
                return Ok(());
            }
        }
        self.event_queue.push(
            self.now + DISK_REPLACEMENT_POLL_INTERVAL,
            Event::Operator(node),
        );
        Ok(())
    }

    fn has_caught_up(&self, node: usize) -> bool {
        self.checkers.durability_by_node[node].flushed().end()
            >= self.checkers.committed_log.log().end()
    }

    pub(crate) fn replace_disk(&mut self, node: usize) -> Result<(), Violation> {
        let is_named = !self.scenario.ignores_process_ids();
        let disks = self.nodes[node].replacement_disk_count + u8::from(is_named);
        let mut node_config = NodeConfig::new(&self.scenario, node_index_to_id(node), disks);
        // With `quorate start` the voter list stays the same. The operator removes a list of one
        // voter, though, because the empty node would bootstrap a new quorum.
        let keeps_list = self.scenario.effective_format_mode() == FirstCommand::Start
            && self.scenario.voters > 1;
        if self.voter_sets.has_voters_in_log && !keeps_list {
            node_config.voters.clear();
        }
        self.install_disk_and_start(node, node_config, empty_disk())
    }

    /// Advances a new disk's id generator. Every simulated disk counts from 1, and a replacement
    /// must not repeat the ids of a lost disk.
    pub(crate) fn make_disk_ids_unique(&self, disk: &SimDisk) {
        const IDS_PER_DISK: u64 = 100;
        for _ in 0..self.stats.lost_disks * IDS_PER_DISK {
            disk.unique_id().expect("a new disk works");
        }
    }

    /// Installs a replacement disk and configuration in a node, and starts it.
    pub(crate) fn install_disk_and_start(
        &mut self,
        node: usize,
        node_config: NodeConfig,
        disk: SimDisk,
    ) -> Result<(), Violation> {
        let id = node_index_to_id(node);
        self.make_disk_ids_unique(&disk);
        let place = &mut self.nodes[node];
        place.replacement_disk_count = place
            .replacement_disk_count
            .max(node_config.replica.directory_id.0[15]);
        place.lost_directory_id = place.node_config.replica.directory_id;
        place.node_config = node_config;
        place.disk = disk;
        place.injected_corruption = None;
        self.voter_sets.on_log_recovered(node, &[]);
        self.nodes[node].disk_loss_state = DiskLossState::Refilling;
        self.trace
            .record_event(self.now, node, "gets a new disk", 0, 0);
        let voters = (0..self.scenario.voters).map(node_index_to_id);
        self.checkers.votes.on_disk_lost(id, voters);
        if self.nodes[node].lost_directory_id == self.nodes[node].node_config.replica.directory_id {
            self.checkers.votes.on_directory_reused(id);
        }
        let old = ReplicaKey {
            id,
            directory_id: self.nodes[node].lost_directory_id,
        };
        self.checkers.key_values.forget_files(id);
        let lost = std::mem::replace(
            &mut self.checkers.durability_by_node[node],
            DurableLog::new(id),
        );
        self.checkers.lost_disk_logs.insert(old, lost);
        self.start_node(node)
    }

    /// Returns whether the leader (`quorum describe`) reports all voters selected by `asked` as
    /// alive and in sync.
    ///
    /// They must have everything committed, and everything that the unselected voters have
    /// acknowledged, because the leader may still commit based on a lost disk's acknowledgements.
    /// The leader's view is used because a log of equal length may have diverged.
    fn are_voters_in_sync(&self, asked: impl Fn(usize) -> bool) -> bool {
        let Some(leader) = self.leader() else {
            return false;
        };
        let now = self.nodes[leader].clocks(self.now).instant;
        // A paused leader would not respond, and a responding one has handled all earlier input.
        let place = &self.nodes[leader];
        let is_paused = place.paused_until.max(place.slow_parts.runs_at(self.now)) > self.now
            || place.outage.is_some();
        let running = self.nodes[leader].running_state.as_ref();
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
