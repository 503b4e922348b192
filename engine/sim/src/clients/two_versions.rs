//! A state machine with an old and a new application version, for testing rolling upgrades.
//! `faults/upgrades.rs` chooses the version that each node runs.

use crate::machines::{ChecksumMachine, NEW_COMMAND, command};
use crate::subject::{Rollout, Subject, Typed};
use quorate_format::{BatchHeader, LoggedMachine};
use quorate_raft::Offset;
use quorate_state::driver::{Call, Calls, Order, Progress, Report, Spec};
use quorate_state::{Applied, Error, Pending, Proposal};
use quorate_storage::sim_disk::SimDisk;
use std::rc::Rc;
use std::sync::Arc;

pub(crate) struct TwoVersions {
    old: Typed<ChecksumMachine<1>>,
    new: Typed<ChecksumMachine<2>>,
    rollout: Rollout,
}

impl TwoVersions {
    pub(crate) fn new() -> Self {
        Self {
            old: Typed::new(Rc::new(ChecksumMachine::default), Rc::new(command)),
            new: Typed::new(Rc::new(ChecksumMachine::default), Rc::new(command)),
            rollout: Rollout::default(),
        }
    }

    fn of(&self, node: usize) -> &dyn Subject {
        if self.rollout.upgraded.contains(&node) {
            &self.new
        } else {
            &self.old
        }
    }

    fn of_mut(&mut self, node: usize) -> &mut dyn Subject {
        if self.rollout.upgraded.contains(&node) {
            &mut self.new
        } else {
            &mut self.old
        }
    }
}

impl Subject for TwoVersions {
    fn spec(&self, node: usize) -> Spec {
        self.of(node).spec(node)
    }

    fn is_compacted(&self) -> bool {
        false
    }

    fn start(&mut self, node: usize) -> Arc<Progress> {
        self.of_mut(node).start(node)
    }

    fn command(&self, random: u64) -> Proposal<'static> {
        command(random)
    }

    /// Creates a proposal. Upgraded nodes sometimes propose the new command, whether or not its
    /// version is active.
    fn propose(
        &self,
        node: usize,
        calls: &Calls,
        proposal: &Proposal<'_>,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error> {
        if !self.rollout.upgraded.contains(&node) || time_ms % 8 != 0 {
            return self.of(node).propose(node, calls, proposal, time_ms);
        }
        let mut proposal = proposal.clone();
        let header = (NEW_COMMAND.into(), Vec::new().into());
        proposal.records[0].headers.push(header);
        self.new.propose_with_version(calls, &proposal, 2, time_ms)
    }

    fn read(&self, node: usize, calls: &Calls) -> Result<(Call, Pending<u64>), Error> {
        self.of(node).read(node, calls)
    }

    fn snapshot_now(&self, calls: &Calls) -> Result<(Call, Pending<u64>), Error> {
        self.new.snapshot_now(calls)
    }

    fn newest_applied(&self) -> u64 {
        self.old.newest_applied().max(self.new.newest_applied())
    }

    /// Applies a committed batch to the reference state machines. The old one fails on a new
    /// command, which detects any such command committed before the version was raised.
    fn follow(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String> {
        if let Some(machine) = LoggedMachine::in_batch(batch) {
            self.rollout.active = machine.lowest_version;
        }
        if self.rollout.active < 2 {
            self.old.follow(header, batch)?;
        }
        self.new.follow(header, batch)
    }

    fn carry_out(
        &mut self,
        node: usize,
        order: Order,
        disk: &SimDisk,
    ) -> Result<Option<Report>, String> {
        self.of_mut(node).carry_out(node, order, disk)
    }

    fn check_final(&self, node: usize, end: Offset) -> Result<(), String> {
        self.of(node).check_final(node, end)
    }

    fn rollout(&mut self) -> Option<&mut Rollout> {
        Some(&mut self.rollout)
    }
}
