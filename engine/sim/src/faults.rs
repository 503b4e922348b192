//! Injects the planned faults into a run.
//!
//! `plan` fixes the time and kind of each fault before the run starts. The target and the duration
//! are chosen when the fault fires, from the fault's own seed and the current state of the quorum.
//! A fault whose preconditions do not hold is skipped, or retried for a limited time.
//!
//! Transient faults, such as partitions and pauses, end by themselves. Lasting faults, such as a
//! dead process or a lost disk, need the simulated operator. They are followed by a *lull*: a
//! period without transient faults, in which the remaining majority must commit.
//!
//! The hold of a write group is too short for random faults to meet it often, so some holds repeat
//! a planned fault of the leader. The bootstrap scenarios and most planted bugs run without
//! the hold.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
pub(crate) mod damage;
pub(crate) mod follow_ups;
pub(crate) mod outages;
pub(crate) mod plan;
pub(crate) mod policies;
pub(crate) mod quiet_periods;
pub(crate) mod recovery;
pub(crate) mod releases;
pub(crate) mod settling;
pub(crate) mod slow_parts;
pub(crate) mod strays;
pub(crate) mod throttling;
pub(crate) mod upgrades;
pub(crate) mod voters;
pub(crate) mod wipes;

use crate::faults::plan::{Fault, POSTPONABLE_FAULT_INTERVAL, Phase, Planned};
use crate::rng::Rng;
use crate::trace::EventSource;
use crate::world::disk::{schedule_io_error, schedule_power_failure};
use crate::world::network::NO_EXCHANGE;
use crate::world::node::{Input, Outage};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::node_index_to_id;
use crate::world::{Event, FaultFollowUp, World};
use quorate_raft::{
    EndQuorumEpochRequest, Epoch, Offset, OffsetAndEpoch, ReplicaKey, Request, VoteRequest,
};
use std::sync::Arc;

/// The largest clock jump: one day.
const CLOCK_JUMP_MS_MAX: u64 = 24 * 3600 * 1000;

impl World {
    pub(crate) fn run_planned_fault(&mut self, planned: Planned) {
        let rng = &mut Rng::new(planned.seed);
        match self.phase {
            Phase::Faults if self.must_fault_wait_for_bootstrap(planned.fault) => {
                return self.postpone_fault(planned, rng);
            }
            Phase::Faults => {}
            Phase::Quiet { .. } => return self.postpone_fault(planned, rng),
            _ => return,
        }
        let any = rng.index(self.scenario.nodes());
        let leader = self.leader();
        let text = format_args!(
            "fault {}: {:?} (leader: {:?})",
            planned.number,
            planned.fault,
            leader.map(|leader| leader + 1)
        );
        self.trace.print_line(self.now, EventSource::World, text);
        self.stop_process_on_cloned_disk();
        let meets_hold = leader.is_some_and(|leader| self.is_holding_write_group(leader));
        if self.inject_fault(planned.fault, any, leader.unwrap_or(any), rng) {
            self.stats.faults += 1;
            self.stats.faults_during_hold += u64::from(meets_hold);
        } else if self.now < planned.at + 2 * POSTPONABLE_FAULT_INTERVAL {
            let text = format_args!("fault {} has to wait", planned.number);
            self.trace.print_line(self.now, EventSource::World, text);
            self.postpone_fault(planned, rng);
        }
    }

    fn postpone_fault(&mut self, planned: Planned, rng: &mut Rng) {
        let seed = rng.next_u64();
        let delay = rng.between(100 * MS, 500 * MS);
        let event = Event::Fault(Planned { seed, ..planned });
        self.event_queue.push(self.now + delay, event);
    }

    /// Injects a fault. Returns false if its preconditions do not hold and it should be retried
    /// later.
    fn inject_fault(&mut self, fault: Fault, any: usize, leader: usize, rng: &mut Rng) -> bool {
        match fault {
            Fault::Crash => self.crash_and_restart(any, rng),
            Fault::CrashLeader => self.crash_and_restart(leader, rng),
            Fault::CrashAll => {
                (0..self.scenario.nodes()).for_each(|node| self.crash_and_restart(node, rng));
            }
            Fault::CrashInDiskOperation => {
                schedule_power_failure(&self.nodes[any].disk, rng.between(1, 300));
            }
            Fault::Shutdown => self.deliver_input(any, Input::Shutdown),
            Fault::ShutdownLeader => self.deliver_input(leader, Input::Shutdown),
            Fault::CutLink => {
                let until = self.now + self.random_duration(rng);
                self.stats.partitions += 1;
                self.network
                    .cut_link(any, rng.index(self.scenario.nodes()), until);
            }
            Fault::CutOff => self.isolate_node(any, rng),
            Fault::CutOffLeader => self.isolate_node(leader, rng),
            Fault::Split => self.partition_network(rng),
            Fault::BreakConnections => self.break_connections(any),
            Fault::HalfOpen => {
                self.stats.partitions += 1;
                self.network.make_connections_half_open(any);
            }
            Fault::SlowLinks => self.slow_down_links(any, rng),
            Fault::ThinLinks => {
                let until = self.now + 4 * self.random_duration(rng);
                self.throttle_links(any, rng, until);
            }
            Fault::EpochLeap => self.send_corrupt_epoch(any, rng),
            Fault::Pause => self.pause_node(any, rng),
            Fault::PauseLeader => self.pause_node(leader, rng),
            Fault::JumpClock => self.jump_clock(any, rng),
            Fault::SlowDisk => {
                self.stats.pauses += 1;
                self.nodes[any].slow_disk_until = self.now + self.random_duration(rng);
            }
            Fault::FailDisk => {
                self.stats.disk_failures += 1;
                schedule_io_error(&self.nodes[any].disk, rng.between(1, 100), rng);
            }
            Fault::Damage => self.corrupt_old_segment(any, rng),
            Fault::FillDisk => self.fill_disk(any, rng),
            Fault::FillLeadersDisk => self.fill_disk(leader, rng),
            Fault::LoseDisk => self.lose_disk(any),
            Fault::Transfer => self.request_leader_transfer(leader, any),
            Fault::Stray => self.inject_stray_voter_process(any, leader, rng),
            Fault::Overload => self.send_overload_burst(leader, rng),
            Fault::Hang => return self.begin_outage(any, Outage::Hung, rng),
            Fault::HangLeader => return self.begin_outage(leader, Outage::Hung, rng),
            Fault::HangAtChange => return self.hang_leader_during_voter_change(any),
            Fault::KillLeader => return self.begin_outage(leader, Outage::Dead, rng),
            Fault::RefusePort => {
                return self.refuse_connections(rng.pick(&[leader, leader, any]), rng);
            }
            Fault::DamageSnapshot => return self.corrupt_snapshot(any, rng),
            Fault::OlderRelease => return self.downgrade_node(any, rng),
            Fault::Move => return self.restart_nodes_at_new_addresses(any, rng),
            Fault::WrongAddress => return self.advertise_wrong_address(any, rng),
            Fault::Wipe => return self.schedule_disk_wipe(any, rng),
            Fault::ChangeAfterFault => return self.fail_node_then_change_voters(any, rng),
            Fault::MissPolicy => return self.change_cleanup_policy_twice(any, rng),
            Fault::WallClockAhead => {
                return self.set_wall_clock_ahead(rng.pick(&[leader, any]), rng);
            }
        }
        true
    }

    /// Returns a random fault duration of up to four fetch timeouts, capped at 5 s.
    pub(crate) fn random_duration(&self, rng: &mut Rng) -> Nanos {
        let fetch_timeout = self.scenario.fetch_timeout_ms() * MS;
        let longest = rng.pick(&[fetch_timeout / 2, fetch_timeout, 4 * fetch_timeout]);
        rng.between(10 * MS, longest.min(5 * S))
    }

    fn choose_partition_end_time(&mut self, rng: &mut Rng) -> Nanos {
        let usual = self.now + self.random_duration(rng);
        self.begin_long_partition().unwrap_or(usual)
    }

    fn isolate_node(&mut self, node: usize, rng: &mut Rng) {
        let until = self.choose_partition_end_time(rng);
        let direction = rng.below(3);
        self.stats.partitions += 1;
        for other in 0..self.nodes.len() {
            if direction != 1 {
                self.network.cut_link(node, other, until);
            }
            if direction != 2 {
                self.network.cut_link(other, node, until);
            }
        }
    }

    fn partition_network(&mut self, rng: &mut Rng) {
        let until = self.choose_partition_end_time(rng);
        let side: Vec<bool> = self.nodes.iter().map(|_| rng.chance(500)).collect();
        self.stats.partitions += 1;
        for from in 0..side.len() {
            for to in (0..side.len()).filter(|to| side[*to] != side[from]) {
                self.network.cut_link(from, to, until);
            }
        }
    }

    fn slow_down_links(&mut self, node: usize, rng: &mut Rng) {
        let until = self.now + self.random_duration(rng);
        let is_inbound = rng.chance(500);
        self.stats.pauses += 1;
        for other in 0..self.nodes.len() {
            let (from, to) = if is_inbound {
                (other, node)
            } else {
                (node, other)
            };
            self.network.slow_down(from, to, until);
        }
    }

    fn pause_node(&mut self, node: usize, rng: &mut Rng) {
        self.stats.pauses += 1;
        self.nodes[node].paused_until = self.now + self.random_duration(rng);
    }

    fn jump_clock(&mut self, node: usize, rng: &mut Rng) {
        let ms = rng.between(1, rng.clone().pick(&[100, 5_000, CLOCK_JUMP_MS_MAX]));
        let ms = i64::try_from(ms).expect("a day");
        self.stats.clock_jumps += 1;
        let is_ahead = rng.chance(500);
        if is_ahead && (node < self.scenario.voters || self.voter_sets.has_voters_in_log) {
            self.suspend_lease_checks();
        }
        if is_ahead {
            self.consumer_group_member.on_clock_jump(ms);
            let size = ms.unsigned_abs() * MS;
            self.checkers.expiries.on_clock_jump(self.now, size);
        }
        self.nodes[node]
            .clocks
            .jump(if is_ahead { ms } else { -ms });
        self.schedule_fault_follow_up(rng.between(S, 20 * S), FaultFollowUp::SetClock(node));
        if let Some(running) = &mut self.nodes[node].running_state {
            running.next_timer_at = None;
        }
        self.schedule_node_wakeup(node, self.now);
    }

    /// Sends `node` a vote request with a high bit of the epoch flipped. Skips a node with an empty
    /// log, which would accept that epoch.
    fn send_corrupt_epoch(&mut self, node: usize, rng: &mut Rng) {
        let Some(running) = &self.nodes[node].running_state else {
            return;
        };
        let raft = running.member.replica.raft();
        if raft.log_end_offset() == Offset(0) || self.scenario.voters < 2 {
            return;
        }
        let other = usize::from(node == 0);
        let request = Request::Vote(VoteRequest {
            voter: None,
            epoch: Epoch(raft.epoch().0 | 1 << rng.between(25, 30)),
            replica: self.nodes[other].node_config.replica,
            last: OffsetAndEpoch {
                offset: raft.log_end_offset(),
                epoch: raft.last_epoch(),
            },
            pre_vote: false,
        });
        let input = Input::Request {
            token: NO_EXCHANGE,
            sender: Some(Arc::clone(&self.nodes[other].process_identity)),
            stamp: None,
            request,
        };
        self.deliver_input(node, input);
    }

    /// Requests a leadership transfer to node `to`, which may be unable to lead.
    fn request_leader_transfer(&mut self, leader: usize, to: usize) {
        let Some(running) = &self.nodes[leader].running_state else {
            return;
        };
        let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
            leader_id: node_index_to_id(leader),
            epoch: running.member.replica.raft().epoch(),
            preferred_candidates: vec![ReplicaKey::of(node_index_to_id(to))],
            endpoint: None,
            has_slow_disk: false,
        });
        let input = Input::Request {
            token: NO_EXCHANGE,
            sender: None,
            stamp: None,
            request,
        };
        self.deliver_input(leader, input);
    }

    /// Temporarily leaves a node's disk with little or no free space. Another program may also
    /// take every block that the node frees.
    fn fill_disk(&mut self, node: usize, rng: &mut Rng) {
        let disk = &self.nodes[node].disk;
        let used = disk.used_room();
        disk.limit_room(Some(rng.pick(&[
            0,
            used,
            used + 4096,
            used + 64 * 1024,
            used + 128 * 1024,
        ])));
        let until = self.now + 4 * self.random_duration(rng);
        self.event_queue.push(until, Event::FreeDiskSpace(node));
    }
}
