//! Enables the group hold on simulated nodes, counts the holds, and aims faults at them.
//!
//! A hold is shorter than a flush, so a fault at a random time would hardly ever meet one. Some
//! holds therefore repeat a fault from the run's plan. Removing that fault from the plan also
//! removes its repetitions, so a failing run can still be minimized.

use crate::faults::plan::{Fault, Phase, Planned};
use crate::world::node::RunningNode;
use crate::world::{Event, World};
use quorate_raft::Instant;

/// The faults that a hold may repeat. Each of them affects the leader at once.
const LEADER_FAULTS_DURING_HOLD: [Fault; 5] = [
    Fault::CrashLeader,
    Fault::ShutdownLeader,
    Fault::CutOffLeader,
    Fault::PauseLeader,
    Fault::Transfer,
];
/// The probability, per mille, that a hold repeats a fault.
const FAULT_DURING_HOLD_PER_MILLE: u64 = 50;
/// The number of faults during holds after which a run repeats no more.
const FAULTS_DURING_HOLDS_MAX: u64 = 2;

impl World {
    /// Returns whether the leaders of this run hold write groups.
    pub(crate) fn holds_write_groups(&self) -> bool {
        self.scenario.holds_write_groups && self.scenario.is_full_run()
    }

    /// Enables the hold on a node that has just started, if the run has holds.
    pub(crate) fn configure_write_group_hold(&mut self, node: usize) {
        if self.holds_write_groups()
            && let Some(running) = &mut self.nodes[node].running_state
        {
            running.member.enable_write_group_hold();
        }
    }

    pub(crate) fn is_holding_write_group(&self, node: usize) -> bool {
        let running = self.nodes[node].running_state.as_ref();
        running.is_some_and(|running| running.member.write_hold_deadline().is_some())
    }

    /// Records whether an iteration has begun or ended a hold. `before` is the deadline of the hold
    /// that was in progress at its start.
    pub(crate) fn update_group_hold_stats(
        &mut self,
        node: usize,
        running: &RunningNode,
        before: Option<Instant>,
    ) {
        match (before, running.member.write_hold_deadline()) {
            (None, Some(_)) => {
                self.trace
                    .record_event(self.now, node, "holds its group", 0, 0);
                self.stats.holds_started += 1;
                self.maybe_inject_fault_during_hold();
            }
            (Some(deadline), None) => {
                self.trace
                    .record_event(self.now, node, "ends its hold", 0, 0);
                self.stats.holds_timed_out +=
                    u64::from(self.nodes[node].instant_to_sim_time(deadline) <= self.now);
            }
            _ => {}
        }
    }

    fn maybe_inject_fault_during_hold(&mut self) {
        if self.phase != Phase::Faults
            || self.stats.faults_during_hold >= FAULTS_DURING_HOLDS_MAX
            || !self.rng.chance(FAULT_DURING_HOLD_PER_MILLE)
        {
            return;
        }
        let mut candidates = self.scenario.faults.clone();
        candidates.retain(|planned| LEADER_FAULTS_DURING_HOLD.contains(&planned.fault));
        if !candidates.is_empty() {
            let repeated = Planned {
                at: self.now,
                seed: self.rng.next_u64(),
                ..self.rng.pick(&candidates)
            };
            self.event_queue.push(self.now, Event::Fault(repeated));
        }
    }
}
