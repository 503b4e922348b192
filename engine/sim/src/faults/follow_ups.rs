//! Schedules and dispatches the follow-up steps of multi-step faults.

use crate::checkers::Violation;
use crate::faults::plan::Phase;
use crate::world::node::Outage;
use crate::world::queue::{Nanos, S};
use crate::world::{Event, FaultFollowUp, World};

impl World {
    pub(crate) fn schedule_fault_follow_up(&mut self, delay: Nanos, follow_up: FaultFollowUp) {
        self.event_queue
            .push(self.now + delay, Event::FollowUp(follow_up));
    }

    pub(crate) fn run_fault_follow_up(
        &mut self,
        follow_up: FaultFollowUp,
    ) -> Result<(), Violation> {
        let rng = &mut self.rng.fork();
        match follow_up {
            FaultFollowUp::Probe => return self.probe_commit_progress(),
            FaultFollowUp::SetClock(node) => self.reset_wall_clock(node),
            FaultFollowUp::EndSecondHistory => self.stop_split_brain_quorum(),
            FaultFollowUp::NewProgram(node, incarnation) => {
                self.restart_outdated_node(node, incarnation)
            }
            FaultFollowUp::NewRelease(_) if matches!(self.phase, Phase::Quiet { .. }) => {
                self.schedule_fault_follow_up(S, follow_up)
            }
            _ if self.phase != Phase::Faults => {}
            FaultFollowUp::NewRelease(node) => self.install_new_release(node),
            FaultFollowUp::QuietPeriod if self.is_in_long_partition() => {
                self.schedule_fault_follow_up(S, follow_up)
            }
            FaultFollowUp::QuietPeriod => self.begin_fault_free_period(),
            FaultFollowUp::Change(change) => self.send_operator_request(change),
            FaultFollowUp::Hang(node) => _ = self.begin_outage(node, Outage::Hung, rng),
            FaultFollowUp::MissPolicy(node) => self.crash_node_and_change_policy(node, rng),
            FaultFollowUp::Wipe(node) => return self.wipe_disk(node, rng),
        }
        Ok(())
    }
}
