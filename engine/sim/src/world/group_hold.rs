//! Enables the group hold on simulated nodes, counts the holds, and aims faults at them.
//!
//! A hold is shorter than a flush, so a fault at a random time would hardly ever meet one. Some
//! holds therefore repeat a fault from the run's plan. Removing that fault from the plan also
//! removes its repetitions, so a failing run can still be minimized.

use crate::faults::plan::{Fault, Phase, Planned};
use crate::holds::Holding;
use crate::world::node::Running;
use crate::world::{Event, World};
use quorate_raft::Instant;

/// The faults that a hold may repeat. Each of them affects the leader at once.
const FAULTS: [Fault; 5] = [
    Fault::CrashLeader,
    Fault::ShutdownLeader,
    Fault::CutOffLeader,
    Fault::PauseLeader,
    Fault::Transfer,
];
/// The probability, per mille, that a hold repeats a fault.
const FAULT_PER_MILLE: u64 = 50;
/// The number of faults during holds after which a run repeats no more.
const FAULTS_MAX: u64 = 2;

impl World {
    /// Applies the run's [`Holding`] to a node that has just started.
    pub(crate) fn configure_hold(&mut self, node: usize) {
        let running = self.nodes[node].running.as_mut().expect("it has started");
        if self.holding != Holding::Off {
            running.member.enable_group_hold();
        }
        if self.holding == Holding::NeverEnds {
            running.member.never_end_holds();
        }
    }

    pub(crate) fn is_holding(&self, node: usize) -> bool {
        let running = self.nodes[node].running.as_ref();
        running.is_some_and(|running| running.member.held_until().is_some())
    }

    /// Records whether an iteration has begun or ended a hold. `before` is the deadline of the hold
    /// that was in progress at its start.
    pub(crate) fn observe_hold(&mut self, node: usize, running: &Running, before: Option<Instant>) {
        match (before, running.member.held_until()) {
            (None, Some(_)) => {
                self.trace.note(self.now, node, "holds its group", 0, 0);
                self.holds.begun += 1;
                self.maybe_repeat_fault();
            }
            (Some(deadline), None) => {
                self.trace.note(self.now, node, "ends its hold", 0, 0);
                self.holds.expired += u64::from(self.nodes[node].time_of(deadline) <= self.now);
            }
            _ => {}
        }
    }

    fn maybe_repeat_fault(&mut self) {
        if self.phase != Phase::Faults
            || self.holds.faults >= FAULTS_MAX
            || !self.rng.chance(FAULT_PER_MILLE)
        {
            return;
        }
        let mut candidates = self.scenario.faults.clone();
        candidates.retain(|planned| FAULTS.contains(&planned.fault));
        if !candidates.is_empty() {
            let repeated = Planned {
                at: self.now,
                seed: self.rng.next_u64(),
                ..self.rng.pick(&candidates)
            };
            self.queue.push(self.now, Event::Fault(repeated));
        }
    }
}
