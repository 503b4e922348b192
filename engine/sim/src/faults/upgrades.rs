//! Rolling upgrades of the application. Nodes are upgraded and rolled back in any order, and try to
//! raise the state machine version at any time. A rollback must remain possible until the version
//! is raised.

use crate::checkers::Violation;
use crate::clients::program::{PendingCall, StateMachineAgentInput};
use crate::faults::voters::node_id_to_index;
use crate::machines::ChecksumMachine;
use crate::subject::RollingUpgrade;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::node_index_to_id;
use crate::world::{FaultFollowUp, World};
use quorate_format::StateMachineRecord;
use quorate_raft::{Raft, Role};
use quorate_state::Error;

/// The earliest time at which the state machine version is raised. Before it, nodes are only
/// upgraded and rolled back.
const EARLIEST_VERSION_BUMP_TIME: Nanos = 25 * S;
/// How long rollbacks stay disabled after a rejected version raise, because a duplicate of the
/// request may still be in flight.
const ROLLBACK_DELAY_AFTER_REJECTION: Nanos = 3 * S;

impl World {
    fn rolling_upgrade_mut(&mut self) -> Option<&mut RollingUpgrade> {
        self.application
            .as_mut()?
            .state_machine_under_test
            .rolling_upgrade_mut()
    }

    /// Chooses the old or the new application version for a starting node. A new quorum uses the
    /// old one.
    pub(crate) fn choose_application_version(&mut self, node: usize) {
        let now = self.now;
        let prefers_new = self.rng.chance(750);
        let Some(rollout) = self
            .rolling_upgrade_mut()
            .filter(|rollout| rollout.committed_version > 0)
        else {
            return;
        };
        let is_refused = rollout
            .version_bump_rejected_at
            .is_none_or(|at| at + ROLLBACK_DELAY_AFTER_REJECTION < now);
        if prefers_new || rollout.possible_version_bumps > 0 || !is_refused {
            let is_upgrade = rollout.upgraded_nodes.insert(node);
            self.stats.upgrades += u64::from(is_upgrade);
        } else if rollout.upgraded_nodes.remove(&node) {
            self.trace
                .record_event(now, node, "gets the old program again", 0, 0);
            self.stats.rollbacks += 1;
        }
    }

    /// Occasionally requests the new state machine version on an upgraded node, whether or not the
    /// other nodes are ready.
    pub(crate) fn maybe_request_version_bump(&mut self, node: usize) {
        let is_due = self.now >= EARLIEST_VERSION_BUMP_TIME && self.rng.chance(10);
        let Some(rollout) = self
            .rolling_upgrade_mut()
            .filter(|rollout| rollout.committed_version == 1)
        else {
            return;
        };
        if is_due && rollout.upgraded_nodes.contains(&node) {
            rollout.possible_version_bumps += 1;
            let program = self.application.as_mut().expect("it has the rollout");
            let made = program.call_factory.raise_version::<ChecksumMachine<2>>(2);
            let (call, open) = made.expect("there is no limit");
            program.pending_calls.push(PendingCall::Raise(open));
            self.trace
                .record_event(self.now, node, "raises the version", 0, 0);
            self.deliver_input(
                node,
                Input::Agent(Box::new(StateMachineAgentInput::Call(call))),
            );
        }
    }

    pub(crate) fn on_version_bump_result(
        &mut self,
        result: &Result<(), Error>,
    ) -> Result<(), String> {
        let now = self.now;
        let rollout = self.rolling_upgrade_mut().expect("the call was made");
        match result {
            Ok(()) if rollout.committed_version < 2 => {
                return Err("a raise ended before its commit".into());
            }
            Ok(()) => self.stats.raised_versions += 1,
            Err(Error::Unknown(_)) => {}
            Err(_) => {
                rollout.possible_version_bumps -= 1;
                rollout.version_bump_rejected_at = Some(now);
            }
        }
        Ok(())
    }

    /// Checks a control batch that `raft` appends. A leader may raise the state machine version
    /// only on request, and only if all voters run the new application.
    pub(crate) fn check_version_bump(
        &mut self,
        raft: &Raft,
        batch: &[u8],
    ) -> Result<(), Violation> {
        let version = StateMachineRecord::from_control_batch(batch)
            .map(|machine| machine.lowest_voter_version);
        let is_raise = version == Some(2) && raft.role() == Role::Leader;
        let Some(rollout) = self.rolling_upgrade_mut().filter(|_| is_raise) else {
            return Ok(());
        };
        let mut voters = raft.voters().voters().iter().map(|voter| voter.key.id);
        let fault = match voters.find(|id| !rollout.upgraded_nodes.contains(&node_id_to_index(*id)))
        {
            Some(id) => format!("the version rose, but voter {id} runs the old program"),
            None if rollout.possible_version_bumps == 0 => {
                "the version rose without a call".to_owned()
            }
            None => return Ok(()),
        };
        Err(Violation::State(fault))
    }

    /// Handles a node that stopped on its own. This is a violation unless the node runs the old
    /// application and the version may have been raised.
    pub(crate) fn on_state_machine_stopped(
        &mut self,
        node: usize,
        reason: &str,
    ) -> Result<(), Violation> {
        let is_outdated = self.rolling_upgrade_mut().is_some_and(|rollout| {
            rollout.possible_version_bumps > 0 && !rollout.upgraded_nodes.contains(&node)
        });
        if !is_outdated || !reason.contains("Start the newer binary") {
            return Err(Violation::State(format!(
                "node {}: {reason}",
                node_index_to_id(node)
            )));
        }
        self.schedule_fault_follow_up(
            0,
            FaultFollowUp::NewProgram(node, self.nodes[node].incarnation),
        );
        Ok(())
    }

    pub(crate) fn restart_outdated_node(&mut self, node: usize, incarnation: u64) {
        if self.nodes[node].incarnation == incarnation {
            self.crash(node);
            self.schedule_node_start(node, 20 * MS, 100 * MS);
        }
    }
}
