//! Schedules and dispatches the follow-up steps of multi-step faults.

use crate::checkers::Violation;
use crate::faults::plan::Phase;
use crate::world::node::Outage;
use crate::world::queue::{Nanos, S};
use crate::world::{Event, FollowUp, World};

impl World {
    pub(crate) fn schedule_follow_up(&mut self, delay: Nanos, follow_up: FollowUp) {
        self.queue
            .push(self.now + delay, Event::FollowUp(follow_up));
    }

    pub(crate) fn on_follow_up(&mut self, follow_up: FollowUp) -> Result<(), Violation> {
        let rng = &mut self.rng.fork();
        match follow_up {
            FollowUp::Probe => return self.probe(),
            FollowUp::SetClock(node) => self.set_clock(node),
            FollowUp::EndSecondHistory => self.end_second_history(),
            FollowUp::NewProgram(node, incarnation) => self.restart_outdated(node, incarnation),
            FollowUp::NewRelease(_) if matches!(self.phase, Phase::Quiet { .. }) => {
                self.schedule_follow_up(S, follow_up)
            }
            _ if self.phase != Phase::Faults => {}
            FollowUp::NewRelease(node) if !self.may_upgrade(node) => {
                self.schedule_follow_up(S, follow_up)
            }
            FollowUp::NewRelease(node) => self.install_new_release(node),
            FollowUp::QuietPeriod if self.is_in_long_partition() => {
                self.schedule_follow_up(S, follow_up)
            }
            FollowUp::QuietPeriod => self.begin_quiet_period(),
            FollowUp::Change(change) => self.request_change(change),
            FollowUp::Hang(node) => _ = self.begin_outage(node, Outage::Hung, rng),
            FollowUp::MissPolicy(node) => self.miss_policy(node, rng),
            FollowUp::Wipe(node) => return self.wipe(node, rng),
        }
        Ok(())
    }
}
