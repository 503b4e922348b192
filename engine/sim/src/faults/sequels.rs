//! The later steps of faults that have several.

use crate::checkers::Violation;
use crate::faults::plan::Phase;
use crate::world::node::Outage;
use crate::world::queue::{Nanos, S};
use crate::world::{Event, Sequel, World};

impl World {
    pub(crate) fn later(&mut self, delay: Nanos, sequel: Sequel) {
        self.queue.push(self.now + delay, Event::Sequel(sequel));
    }

    pub(crate) fn on_sequel(&mut self, sequel: Sequel) -> Result<(), Violation> {
        let rng = &mut self.rng.fork();
        match sequel {
            Sequel::Probe => return self.probe(),
            Sequel::SetClock(node) => self.set_clock(node),
            Sequel::EndSecondHistory => self.end_second_history(),
            Sequel::NewProgram(node, life) => self.restart_outdated(node, life),
            Sequel::NewRelease(_) if matches!(self.phase, Phase::Lull { .. }) => {
                self.later(S, sequel)
            }
            _ if self.phase != Phase::Faults => {}
            Sequel::NewRelease(node) if !self.may_upgrade(node) => self.later(S, sequel),
            Sequel::NewRelease(node) => self.install_new_release(node),
            Sequel::Lull if self.is_in_long_partition() => self.later(S, sequel),
            Sequel::Lull => self.begin_lull(),
            Sequel::Change(change) => self.ask(change),
            Sequel::Hang(node) => _ = self.begin_outage(node, Outage::Hung, rng),
            Sequel::MissPolicy(node) => self.miss_policy(node, rng),
            Sequel::Wipe(node) => return self.wipe(node, rng),
        }
        Ok(())
    }
}
