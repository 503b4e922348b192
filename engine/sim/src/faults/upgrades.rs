//! Rolling upgrades of the application. Nodes are upgraded and rolled back in any order, and try to
//! raise the state machine version at any time. A rollback must remain possible until the version
//! is raised.

use crate::checkers::Violation;
use crate::clients::program::{AgentInput, Open};
use crate::faults::voters::index_of_id;
use crate::machines::ChecksumMachine;
use crate::subject::Rollout;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::id_of;
use crate::world::{FollowUp, World};
use quorate_format::LoggedMachine;
use quorate_raft::{Raft, Role};
use quorate_state::Error;

/// The earliest time at which the state machine version is raised. Before it, nodes are only
/// upgraded and rolled back.
const FIRST_RAISE: Nanos = 25 * S;
/// How long rollbacks stay disabled after a rejected version raise, because a duplicate of the
/// request may still be in flight.
const AFTER_REFUSAL: Nanos = 3 * S;

impl World {
    fn rollout(&mut self) -> Option<&mut Rollout> {
        self.program.as_mut()?.subject.rollout()
    }

    /// Chooses the old or the new application version for a starting node. A new quorum uses the
    /// old one.
    pub(crate) fn choose_program(&mut self, node: usize) {
        let now = self.now;
        let prefers_new = self.rng.chance(750);
        let Some(rollout) = self.rollout().filter(|rollout| rollout.active > 0) else {
            return;
        };
        let is_refused = rollout.refused_at.is_none_or(|at| at + AFTER_REFUSAL < now);
        if prefers_new || rollout.raises > 0 || !is_refused {
            let is_upgrade = rollout.upgraded.insert(node);
            self.stats.upgrades += u64::from(is_upgrade);
        } else if rollout.upgraded.remove(&node) {
            self.trace
                .note(now, node, "gets the old program again", 0, 0);
            self.stats.rollbacks += 1;
        }
    }

    /// Occasionally requests the new state machine version on an upgraded node, whether or not the
    /// other nodes are ready.
    pub(crate) fn maybe_raise_version(&mut self, node: usize) {
        let is_due = self.now >= FIRST_RAISE && self.rng.chance(10);
        let Some(rollout) = self.rollout().filter(|rollout| rollout.active == 1) else {
            return;
        };
        if is_due && rollout.upgraded.contains(&node) {
            rollout.raises += 1;
            let program = self.program.as_mut().expect("it has the rollout");
            let made = program.calls.raise_version::<ChecksumMachine<2>>(2);
            let (call, open) = made.expect("there is no limit");
            program.open.push(Open::Raise(open));
            self.trace.note(self.now, node, "raises the version", 0, 0);
            self.deliver(node, Input::Agent(Box::new(AgentInput::Call(call))));
        }
    }

    pub(crate) fn on_raised(&mut self, result: &Result<(), Error>) -> Result<(), String> {
        let now = self.now;
        let rollout = self.rollout().expect("the call was made");
        match result {
            Ok(()) if rollout.active < 2 => return Err("a raise ended before its commit".into()),
            Ok(()) => self.stats.raised_versions += 1,
            Err(Error::Unknown(_)) => {}
            Err(_) => {
                rollout.raises -= 1;
                rollout.refused_at = Some(now);
            }
        }
        Ok(())
    }

    /// Checks a control batch that `raft` appends. A leader may raise the state machine version
    /// only on request, and only if all voters run the new application.
    pub(crate) fn check_raise(&mut self, raft: &Raft, batch: &[u8]) -> Result<(), Violation> {
        let version = LoggedMachine::in_batch(batch).map(|machine| machine.lowest_version);
        let is_raise = version == Some(2) && raft.role() == Role::Leader;
        let Some(rollout) = self.rollout().filter(|_| is_raise) else {
            return Ok(());
        };
        let mut voters = raft.voters().voters().iter().map(|voter| voter.key.id);
        let fault = match voters.find(|id| !rollout.upgraded.contains(&index_of_id(*id))) {
            Some(id) => format!("the version rose, but voter {id} runs the old program"),
            None if rollout.raises == 0 => "the version rose without a call".to_owned(),
            None => return Ok(()),
        };
        Err(Violation::State(fault))
    }

    /// Handles a node that stopped on its own. This is a violation unless the node runs the old
    /// application and the version may have been raised.
    pub(crate) fn on_agent_closed(&mut self, node: usize, reason: &str) -> Result<(), Violation> {
        let is_outdated = self
            .rollout()
            .is_some_and(|rollout| rollout.raises > 0 && !rollout.upgraded.contains(&node));
        if !is_outdated || !reason.contains("Start the newer binary") {
            return Err(Violation::State(format!("node {}: {reason}", id_of(node))));
        }
        self.schedule_follow_up(0, FollowUp::NewProgram(node, self.nodes[node].incarnation));
        Ok(())
    }

    pub(crate) fn restart_outdated(&mut self, node: usize, incarnation: u64) {
        if self.nodes[node].incarnation == incarnation {
            self.crash(node);
            self.start_later(node, 20 * MS, 100 * MS);
        }
    }
}
