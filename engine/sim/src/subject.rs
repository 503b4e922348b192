//! The state machine under test. Each node has its own instance, and a reference instance applies
//! the committed log exactly once, without faults. All outputs and snapshots must equal the
//! reference's.

use quorate_format::{BatchHeader, Decompressor, is_state_hash_check_batch};
use quorate_raft::Offset;
use quorate_state::driver::{
    Applier, ApplierReport, ApplierTask, Call, CallFactory, Progress, StateMachineSpec, apply_batch,
};
use quorate_state::{
    Applied, Committed, Error, Pending, Proposal, Save, Snapshot, StateMachine, Status,
};
use quorate_storage::sim_disk::SimDisk;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

/// A type-erased state machine under test. Errors are messages for the state machine's author.
pub(crate) trait StateMachineUnderTest {
    /// Returns the specification of the state machine version that `node` runs.
    fn spec(&self, node: usize) -> StateMachineSpec;
    fn is_compacted(&self) -> bool;
    /// Creates a fresh state machine instance for a starting node.
    fn start(&mut self, node: usize) -> Arc<Progress>;
    fn random_proposal(&self, random: u64) -> Proposal<'static>;
    fn propose(
        &self,
        node: usize,
        calls: &CallFactory,
        proposal: &Proposal<'_>,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error>;
    /// Creates a read call that returns the offset up to which the state machine has applied
    /// proposals.
    fn read(&self, node: usize, calls: &CallFactory) -> Result<(Call, Pending<u64>), Error>;
    fn snapshot_now(&self, calls: &CallFactory) -> Result<(Call, Pending<u64>), Error>;
    /// Returns the end offset of the latest proposal that any node has applied.
    fn highest_applied_offset(&self) -> u64;
    /// Applies the next committed batch to the reference state machine.
    fn apply_to_reference(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String>;
    fn execute_task(
        &mut self,
        node: usize,
        order: ApplierTask,
        disk: &SimDisk,
    ) -> Result<Option<ApplierReport>, String>;
    /// Compares a node's state with the reference after both have applied the whole log, which ends
    /// at `end`.
    fn check_final(&self, node: usize, end: Offset) -> Result<(), String>;
    /// Returns the state of the rolling upgrade, if the state machine has two versions.
    fn rolling_upgrade_mut(&mut self) -> Option<&mut RollingUpgrade> {
        None
    }
}

/// The progress of a rolling upgrade between two application versions.
#[derive(Default)]
pub(crate) struct RollingUpgrade {
    pub(crate) upgraded_nodes: BTreeSet<usize>,
    /// The state machine version committed in the log, or 0 before the first commit.
    pub(crate) committed_version: u16,
    /// The number of version raise calls that have not definitely failed.
    pub(crate) possible_version_bumps: u32,
    /// The time at which a version raise was last rejected, in ns.
    pub(crate) version_bump_rejected_at: Option<u64>,
}

/// A state machine wrapper that records outputs for comparison with the reference.
struct RecordingMachine<S: StateMachine> {
    state: S,
    applied_end_offset: u64,
    outputs: RefCell<Vec<(u64, S::Output)>>,
}

impl<S: StateMachine> StateMachine for RecordingMachine<S> {
    const NAME: &'static str = S::NAME;
    const VERSION: u16 = S::VERSION;
    const OLDEST_VERSION: Option<u16> = S::OLDEST_VERSION;
    const COMPACTED: bool = S::COMPACTED;
    type Output = ();

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<()> {
        self.applied_end_offset = batch.end;
        self.outputs
            .get_mut()
            .push((batch.records[0].0, self.state.apply(batch)?));
        Ok(())
    }

    fn snapshot(&self) -> Option<Save> {
        self.state.snapshot()
    }

    fn snapshot_as(&self, version: u16) -> Option<Save> {
        self.state.snapshot_as(version)
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.applied_end_offset = snapshot.end;
        self.state.restore(snapshot)
    }

    fn on_status(&mut self, status: &Status) {
        self.state.on_status(status);
    }

    fn on_request(&mut self, _: &[u8]) -> Vec<u8> {
        self.applied_end_offset.to_be_bytes().to_vec()
    }
}

pub(crate) struct StateMachineHarness<S: StateMachine> {
    new: Rc<dyn Fn() -> S>,
    proposal_generator: Rc<dyn Fn(u64) -> Proposal<'static>>,
    appliers_by_node: BTreeMap<usize, Applier<RecordingMachine<S>>>,
    highest_applied_offset: u64,
    reference_machine: S,
    /// The reference's outputs, by the base offset of each proposal.
    reference_outputs: BTreeMap<u64, S::Output>,
    /// The checksum of the reference's snapshot at each state check record, by the record's end
    /// offset.
    reference_checksums: BTreeMap<u64, Option<u32>>,
}

impl<S: StateMachine> StateMachineHarness<S> {
    pub(crate) fn new(
        new: Rc<dyn Fn() -> S>,
        proposal_generator: Rc<dyn Fn(u64) -> Proposal<'static>>,
    ) -> Self {
        Self {
            reference_machine: new(),
            new,
            proposal_generator,
            appliers_by_node: BTreeMap::new(),
            highest_applied_offset: 0,
            reference_outputs: BTreeMap::new(),
            reference_checksums: BTreeMap::new(),
        }
    }

    pub(crate) fn propose_with_version(
        &self,
        calls: &CallFactory,
        proposal: &Proposal<'_>,
        version: u16,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error> {
        calls.propose::<RecordingMachine<S>>(proposal, version, time_ms)
    }
}

/// Returns the checksum of a snapshot of `state`, or `None` if it provides no snapshot.
fn snapshot_checksum(state: &impl StateMachine) -> Result<Option<u32>, String> {
    let Some(save) = state.snapshot() else {
        return Ok(None);
    };
    let mut bytes = Vec::new();
    save(&mut bytes).map_err(|error| format!("the state cannot save itself: {error}"))?;
    Ok(Some(quorate_format::crc32c(&bytes)))
}

fn check_snapshot_checksum(
    state: &impl StateMachine,
    expected: Option<u32>,
    end: u64,
    advice: &str,
) -> Result<(), String> {
    if snapshot_checksum(state)? == expected {
        Ok(())
    } else {
        Err(format!(
            "the snapshot at offset {end} differs from that of a reference state. {advice}"
        ))
    }
}

const NONDETERMINISM_HINT: &str =
    "The same proposals must lead to the same bytes, in the same order";
const INCOMPLETE_RESTORE_HINT: &str =
    "It was just restored, and restore must replace the whole state";

impl<S: StateMachine<Output: PartialEq + Debug>> StateMachineUnderTest for StateMachineHarness<S> {
    fn spec(&self, _: usize) -> StateMachineSpec {
        StateMachineSpec::for_state_machine::<S>().unwrap_or_else(|fault| panic!("{fault}"))
    }

    fn is_compacted(&self) -> bool {
        S::COMPACTED
    }

    fn start(&mut self, node: usize) -> Arc<Progress> {
        let state = RecordingMachine {
            state: (self.new)(),
            applied_end_offset: 0,
            outputs: RefCell::default(),
        };
        self.appliers_by_node.insert(node, Applier::new(state));
        self.appliers_by_node[&node].shared_progress()
    }

    fn random_proposal(&self, random: u64) -> Proposal<'static> {
        (self.proposal_generator)(random)
    }

    fn propose(
        &self,
        _: usize,
        calls: &CallFactory,
        proposal: &Proposal<'_>,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error> {
        self.propose_with_version(calls, proposal, 1, time_ms)
    }

    fn snapshot_now(&self, calls: &CallFactory) -> Result<(Call, Pending<u64>), Error> {
        calls.snapshot::<S>()
    }

    fn read(&self, _: usize, calls: &CallFactory) -> Result<(Call, Pending<u64>), Error> {
        calls.read(false, |state: &RecordingMachine<S>| {
            state.applied_end_offset
        })
    }

    fn highest_applied_offset(&self) -> u64 {
        self.highest_applied_offset
    }

    fn apply_to_reference(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String> {
        let offset = header.base_offset.0.cast_unsigned();
        let apply = || {
            apply_batch(
                &mut self.reference_machine,
                &mut Decompressor::new(),
                header,
                batch,
            )
        };
        let output = std::panic::catch_unwind(std::panic::AssertUnwindSafe(apply))
            .map_err(|panic| {
                format!(
                    "apply panicked at offset {offset}: {}",
                    quorate_state::driver::panic_message(&*panic)
                )
            })?
            .map_err(|error| format!("apply failed at offset {offset}: {error}"))?;
        self.reference_outputs
            .extend(output.map(|output| (offset, output)));
        if is_state_hash_check_batch(batch) {
            self.reference_checksums
                .insert(offset + 1, snapshot_checksum(&self.reference_machine)?);
        }
        Ok(())
    }

    fn execute_task(
        &mut self,
        node: usize,
        order: ApplierTask,
        disk: &SimDisk,
    ) -> Result<Option<ApplierReport>, String> {
        let applier = self.appliers_by_node.get_mut(&node).expect("it runs");
        let is_load = order.is_snapshot_load();
        let report = applier.execute_task(order, disk);
        let state = applier.state_machine();
        // A compacted snapshot has only some of the records, so their outputs differ.
        for (offset, found) in state.outputs.take().into_iter().filter(|_| !is_load) {
            self.highest_applied_offset = self.highest_applied_offset.max(state.applied_end_offset);
            let expected = self
                .reference_outputs
                .get(&offset)
                .ok_or_else(|| format!("offset {offset} was applied before its commit"))?;
            if found != *expected {
                return Err(format!(
                    "the output at offset {offset} is {found:?}, but a reference state gave \
                     {expected:?}. Either apply is not deterministic, or a snapshot lacks a part \
                     of the state"
                ));
            }
        }
        if let Some(ApplierReport::View(_) | ApplierReport::Loaded(_)) = report
            && let Some((end, sum)) = self
                .reference_checksums
                .get_key_value(&applier.shared_progress().status().applied)
        {
            check_snapshot_checksum(
                state,
                *sum,
                *end,
                if is_load {
                    INCOMPLETE_RESTORE_HINT
                } else {
                    NONDETERMINISM_HINT
                },
            )?;
        }
        Ok(report)
    }

    fn check_final(&self, node: usize, end: Offset) -> Result<(), String> {
        check_snapshot_checksum(
            self.appliers_by_node[&node].state_machine(),
            snapshot_checksum(&self.reference_machine)?,
            end.0.cast_unsigned(),
            NONDETERMINISM_HINT,
        )
    }
}
