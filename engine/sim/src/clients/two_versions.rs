//! A state machine with an old and a new application version, for testing rolling upgrades.
//! `faults/upgrades.rs` chooses the version that each node runs.

use crate::machines::{ChecksumMachine, V2_COMMAND_HEADER, random_proposal};
use crate::subject::{RollingUpgrade, StateMachineHarness, StateMachineUnderTest};
use quorate_format::{BatchHeader, StateMachineRecord};
use quorate_raft::Offset;
use quorate_state::driver::{
    ApplierReport, ApplierTask, Call, CallFactory, Progress, StateMachineSpec,
};
use quorate_state::{Applied, Error, Pending, Proposal};
use quorate_storage::sim_disk::SimDisk;
use std::rc::Rc;
use std::sync::Arc;

pub(crate) struct MixedVersionStateMachine {
    old_version_machine: StateMachineHarness<ChecksumMachine<1>>,
    new: StateMachineHarness<ChecksumMachine<2>>,
    rolling_upgrade: RollingUpgrade,
}

impl MixedVersionStateMachine {
    pub(crate) fn new() -> Self {
        Self {
            old_version_machine: StateMachineHarness::new(
                Rc::new(ChecksumMachine::default),
                Rc::new(random_proposal),
            ),
            new: StateMachineHarness::new(
                Rc::new(ChecksumMachine::default),
                Rc::new(random_proposal),
            ),
            rolling_upgrade: RollingUpgrade::default(),
        }
    }

    fn machine_for_node(&self, node: usize) -> &dyn StateMachineUnderTest {
        if self.rolling_upgrade.upgraded_nodes.contains(&node) {
            &self.new
        } else {
            &self.old_version_machine
        }
    }

    fn machine_for_node_mut(&mut self, node: usize) -> &mut dyn StateMachineUnderTest {
        if self.rolling_upgrade.upgraded_nodes.contains(&node) {
            &mut self.new
        } else {
            &mut self.old_version_machine
        }
    }
}

impl StateMachineUnderTest for MixedVersionStateMachine {
    fn spec(&self, node: usize) -> StateMachineSpec {
        self.machine_for_node(node).spec(node)
    }

    fn is_compacted(&self) -> bool {
        false
    }

    fn start(&mut self, node: usize) -> Arc<Progress> {
        self.machine_for_node_mut(node).start(node)
    }

    fn random_proposal(&self, random: u64) -> Proposal<'static> {
        random_proposal(random)
    }

    /// Creates a proposal. Upgraded nodes sometimes propose the new command, whether or not its
    /// version is active.
    fn propose(
        &self,
        node: usize,
        calls: &CallFactory,
        proposal: &Proposal<'_>,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error> {
        if !self.rolling_upgrade.upgraded_nodes.contains(&node) || time_ms % 8 != 0 {
            return self
                .machine_for_node(node)
                .propose(node, calls, proposal, time_ms);
        }
        let mut proposal = proposal.clone();
        let header = (V2_COMMAND_HEADER.into(), Vec::new().into());
        proposal.records[0].headers.push(header);
        self.new.propose_with_version(calls, &proposal, 2, time_ms)
    }

    fn read(&self, node: usize, calls: &CallFactory) -> Result<(Call, Pending<u64>), Error> {
        self.machine_for_node(node).read(node, calls)
    }

    fn snapshot_now(&self, calls: &CallFactory) -> Result<(Call, Pending<u64>), Error> {
        self.new.snapshot_now(calls)
    }

    fn highest_applied_offset(&self) -> u64 {
        self.old_version_machine
            .highest_applied_offset()
            .max(self.new.highest_applied_offset())
    }

    /// Applies a committed batch to the reference state machines. The old one fails on a new
    /// command, which detects any such command committed before the version was raised.
    fn apply_to_reference(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String> {
        if let Some(machine) = StateMachineRecord::from_control_batch(batch) {
            self.rolling_upgrade.committed_version = machine.lowest_voter_version;
        }
        if self.rolling_upgrade.committed_version < 2 {
            self.old_version_machine.apply_to_reference(header, batch)?;
        }
        self.new.apply_to_reference(header, batch)
    }

    fn execute_task(
        &mut self,
        node: usize,
        order: ApplierTask,
        disk: &SimDisk,
    ) -> Result<Option<ApplierReport>, String> {
        self.machine_for_node_mut(node)
            .execute_task(node, order, disk)
    }

    fn check_final(&self, node: usize, end: Offset) -> Result<(), String> {
        self.machine_for_node(node).check_final(node, end)
    }

    fn rolling_upgrade_mut(&mut self) -> Option<&mut RollingUpgrade> {
        Some(&mut self.rolling_upgrade)
    }
}
