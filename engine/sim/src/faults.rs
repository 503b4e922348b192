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
//! a planned fault of the leader. The bootstrap scenarios and all mutants except `HoldNeverEnds`
//! run without the hold.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
pub(crate) mod damage;
pub(crate) mod follow_ups;
pub(crate) mod outages;
pub(crate) mod plan;
pub(crate) mod policies;
pub(crate) mod quiet_periods;
pub(crate) mod releases;
pub(crate) mod strays;
pub(crate) mod throttling;
pub(crate) mod upgrades;
pub(crate) mod voters;
pub(crate) mod wipes;

use crate::faults::plan::{Fault, Phase, Planned, WAITING_INTERVAL};
use crate::rng::Rng;
use crate::trace::EventSource;
use crate::world::disk::{arm_crash, arm_failure};
use crate::world::network::NO_EXCHANGE;
use crate::world::node::{Input, Outage};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::id_of;
use crate::world::{Event, FollowUp, World};
use quorate_raft::{
    EndQuorumEpochRequest, Epoch, Offset, OffsetAndEpoch, ReplicaKey, Request, VoteRequest,
};
use std::sync::Arc;

/// The largest clock jump: one day.
const JUMP_MAX_MS: u64 = 24 * 3600 * 1000;

impl World {
    pub(crate) fn fault(&mut self, planned: Planned) {
        let rng = &mut Rng::new(planned.seed);
        match self.phase {
            Phase::Faults if self.waits_for_bootstrap(planned.fault) => {
                return self.postpone(planned, rng);
            }
            Phase::Faults => {}
            Phase::Quiet { .. } => return self.postpone(planned, rng),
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
        self.end_copy();
        let meets_hold = leader.is_some_and(|leader| self.is_holding(leader));
        if self.inject_fault(planned.fault, any, leader.unwrap_or(any), rng) {
            self.stats.faults += 1;
            self.holds.faults += u64::from(meets_hold);
        } else if self.now < planned.at + 2 * WAITING_INTERVAL {
            let text = format_args!("fault {} has to wait", planned.number);
            self.trace.print_line(self.now, EventSource::World, text);
            self.postpone(planned, rng);
        }
    }

    fn postpone(&mut self, planned: Planned, rng: &mut Rng) {
        let seed = rng.next_u64();
        let delay = rng.between(100 * MS, 500 * MS);
        let event = Event::Fault(Planned { seed, ..planned });
        self.queue.push(self.now + delay, event);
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
                arm_crash(&self.nodes[any].disk, rng.between(1, 300));
            }
            Fault::Shutdown => self.deliver(any, Input::Shutdown),
            Fault::ShutdownLeader => self.deliver(leader, Input::Shutdown),
            Fault::CutLink => {
                let until = self.now + self.random_duration(rng);
                self.stats.partitions += 1;
                self.network
                    .cut(any, rng.index(self.scenario.nodes()), until);
            }
            Fault::CutOff => self.cut_off(any, rng),
            Fault::CutOffLeader => self.cut_off(leader, rng),
            Fault::Split => self.split(rng),
            Fault::BreakConnections => self.break_connections(any),
            Fault::HalfOpen => {
                self.stats.partitions += 1;
                self.network.half_open(any);
            }
            Fault::SlowLinks => self.slow_links(any, rng),
            Fault::ThinLinks => {
                let until = self.now + 4 * self.random_duration(rng);
                self.throttle_links(any, rng, until);
            }
            Fault::EpochLeap => self.send_corrupt_epoch(any, rng),
            Fault::Pause => self.pause(any, rng),
            Fault::PauseLeader => self.pause(leader, rng),
            Fault::JumpClock => self.jump_clock(any, rng),
            Fault::SlowDisk => {
                self.stats.pauses += 1;
                self.nodes[any].slow_until = self.now + self.random_duration(rng);
            }
            Fault::FailDisk => {
                self.stats.disk_failures += 1;
                arm_failure(&self.nodes[any].disk, rng.between(1, 100), rng);
            }
            Fault::Damage => self.damage(any, rng),
            Fault::FillDisk => self.fill_disk(any, rng),
            Fault::FillLeadersDisk => self.fill_disk(leader, rng),
            Fault::LoseDisk => self.lose_disk(any),
            Fault::Transfer => self.transfer(leader, any),
            Fault::Stray => self.start_stray(any, leader, rng),
            Fault::Overload => self.overload(leader, rng),
            Fault::Hang => return self.begin_outage(any, Outage::Hung, rng),
            Fault::HangLeader => return self.begin_outage(leader, Outage::Hung, rng),
            Fault::HangAtChange => return self.hang_at_change(any),
            Fault::KillLeader => return self.begin_outage(leader, Outage::Dead, rng),
            Fault::RefusePort => {
                return self.refuse_connections(rng.pick(&[leader, leader, any]), rng);
            }
            Fault::DamageSnapshot => return self.damage_snapshot(any, rng),
            Fault::OlderRelease => return self.roll_back(any, rng),
            Fault::Move => return self.move_nodes(any, rng),
            Fault::WrongAddress => return self.advertise_wrongly(any, rng),
            Fault::Wipe => return self.prepare_wipe(any, rng),
            Fault::ChangeAfterFault => return self.change_after_fault(any, rng),
            Fault::MissPolicy => return self.change_policy_twice(any, rng),
            Fault::WallClockAhead => return self.wall_clock_ahead(rng.pick(&[leader, any]), rng),
        }
        true
    }

    /// Returns a random fault duration of up to four fetch timeouts, capped at 5 s.
    pub(crate) fn random_duration(&self, rng: &mut Rng) -> Nanos {
        let fetch_timeout = self.scenario.fetch_timeout_ms() * MS;
        let longest = rng.pick(&[fetch_timeout / 2, fetch_timeout, 4 * fetch_timeout]);
        rng.between(10 * MS, longest.min(5 * S))
    }

    fn end_of_partition(&mut self, rng: &mut Rng) -> Nanos {
        let usual = self.now + self.random_duration(rng);
        self.begin_long_partition().unwrap_or(usual)
    }

    fn cut_off(&mut self, node: usize, rng: &mut Rng) {
        let until = self.end_of_partition(rng);
        let direction = rng.below(3);
        self.stats.partitions += 1;
        for other in 0..self.nodes.len() {
            if direction != 1 {
                self.network.cut(node, other, until);
            }
            if direction != 2 {
                self.network.cut(other, node, until);
            }
        }
    }

    fn split(&mut self, rng: &mut Rng) {
        let until = self.end_of_partition(rng);
        let side: Vec<bool> = self.nodes.iter().map(|_| rng.chance(500)).collect();
        self.stats.partitions += 1;
        for from in 0..side.len() {
            for to in (0..side.len()).filter(|to| side[*to] != side[from]) {
                self.network.cut(from, to, until);
            }
        }
    }

    fn slow_links(&mut self, node: usize, rng: &mut Rng) {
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

    fn pause(&mut self, node: usize, rng: &mut Rng) {
        self.stats.pauses += 1;
        self.nodes[node].paused_until = self.now + self.random_duration(rng);
    }

    fn jump_clock(&mut self, node: usize, rng: &mut Rng) {
        let ms = rng.between(1, rng.clone().pick(&[100, 5_000, JUMP_MAX_MS]));
        let ms = i64::try_from(ms).expect("a day");
        self.stats.clock_jumps += 1;
        let is_ahead = rng.chance(500);
        if is_ahead && (node < self.scenario.voters || self.voters.are_logged) {
            self.suspend_lease_checks();
        }
        if is_ahead {
            self.member.on_clock_jump(ms);
        }
        self.nodes[node]
            .clocks
            .jump(if is_ahead { ms } else { -ms });
        self.schedule_follow_up(rng.between(S, 20 * S), FollowUp::SetClock(node));
        if let Some(running) = &mut self.nodes[node].running {
            running.deadline = None;
        }
        self.wake(node, self.now);
    }

    /// Sends `node` a vote request with a high bit of the epoch flipped. Skips a node with an empty
    /// log, which would accept that epoch.
    fn send_corrupt_epoch(&mut self, node: usize, rng: &mut Rng) {
        let Some(running) = &self.nodes[node].running else {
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
            sender: Some(Arc::clone(&self.nodes[other].process)),
            stamp: None,
            request,
        };
        self.deliver(node, input);
    }

    /// Requests a leadership transfer to node `to`, which may be unable to lead.
    fn transfer(&mut self, leader: usize, to: usize) {
        let Some(running) = &self.nodes[leader].running else {
            return;
        };
        let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
            leader_id: id_of(leader),
            epoch: running.member.replica.raft().epoch(),
            preferred_candidates: vec![ReplicaKey::of(id_of(to))],
            endpoint: None,
            has_slow_disk: false,
        });
        let input = Input::Request {
            token: NO_EXCHANGE,
            sender: None,
            stamp: None,
            request,
        };
        self.deliver(leader, input);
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
        self.queue.push(until, Event::FreeDiskSpace(node));
    }
}
