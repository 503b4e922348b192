//! The state machine under test. Each node has its own instance, and a reference instance applies
//! the committed log exactly once, without faults. All outputs and snapshots must equal the
//! reference's.

use quorate_format::{BatchHeader, Decompressor, is_state_check};
use quorate_raft::Offset;
use quorate_state::driver::{Applier, Call, Calls, Order, Progress, Report, Spec, apply_batch};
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
pub(crate) trait Subject {
    /// Returns the specification of the state machine version that `node` runs.
    fn spec(&self, node: usize) -> Spec;
    fn is_compacted(&self) -> bool;
    /// Creates a fresh state machine instance for a starting node.
    fn start(&mut self, node: usize) -> Arc<Progress>;
    fn command(&self, random: u64) -> Proposal<'static>;
    fn propose(
        &self,
        node: usize,
        calls: &Calls,
        proposal: &Proposal<'_>,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error>;
    /// Creates a read call that returns the offset up to which the state machine has applied
    /// proposals.
    fn read(&self, node: usize, calls: &Calls) -> Result<(Call, Pending<u64>), Error>;
    fn snapshot_now(&self, calls: &Calls) -> Result<(Call, Pending<u64>), Error>;
    /// Returns the end offset of the latest proposal that any node has applied.
    fn newest_applied(&self) -> u64;
    /// Applies the next committed batch to the reference state machine.
    fn follow(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String>;
    fn carry_out(
        &mut self,
        node: usize,
        order: Order,
        disk: &SimDisk,
    ) -> Result<Option<Report>, String>;
    /// Compares a node's state with the reference after both have applied the whole log, which ends
    /// at `end`.
    fn check_final(&self, node: usize, end: Offset) -> Result<(), String>;
    /// Returns the state of the rolling upgrade, if the state machine has two versions.
    fn rollout(&mut self) -> Option<&mut Rollout> {
        None
    }
}

/// The progress of a rolling upgrade between two application versions.
#[derive(Default)]
pub(crate) struct Rollout {
    pub(crate) upgraded: BTreeSet<usize>,
    /// The state machine version committed in the log, or 0 before the first commit.
    pub(crate) active: u16,
    /// The number of version raise calls that have not definitely failed.
    pub(crate) raises: u32,
    /// The time at which a version raise was last rejected, in ns.
    pub(crate) refused_at: Option<u64>,
}

/// A state machine wrapper that records outputs for comparison with the reference.
struct RecordingMachine<S: StateMachine> {
    state: S,
    end: u64,
    outputs: RefCell<Vec<(u64, S::Output)>>,
}

impl<S: StateMachine> StateMachine for RecordingMachine<S> {
    const NAME: &'static str = S::NAME;
    const VERSION: u16 = S::VERSION;
    const OLDEST_VERSION: Option<u16> = S::OLDEST_VERSION;
    const COMPACTED: bool = S::COMPACTED;
    type Output = ();

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<()> {
        self.end = batch.end;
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
        self.end = snapshot.end;
        self.state.restore(snapshot)
    }

    fn on_status(&mut self, status: &Status) {
        self.state.on_status(status);
    }

    fn on_request(&mut self, _: &[u8]) -> Vec<u8> {
        self.end.to_be_bytes().to_vec()
    }
}

pub(crate) struct Typed<S: StateMachine> {
    new: Rc<dyn Fn() -> S>,
    command: Rc<dyn Fn(u64) -> Proposal<'static>>,
    appliers: BTreeMap<usize, Applier<RecordingMachine<S>>>,
    newest_applied: u64,
    reference: S,
    /// The reference's outputs, by the base offset of each proposal.
    outputs: BTreeMap<u64, S::Output>,
    /// The checksum of the reference's snapshot at each state check record, by the record's end
    /// offset.
    sums: BTreeMap<u64, Option<u32>>,
}

impl<S: StateMachine> Typed<S> {
    pub(crate) fn new(
        new: Rc<dyn Fn() -> S>,
        command: Rc<dyn Fn(u64) -> Proposal<'static>>,
    ) -> Self {
        Self {
            reference: new(),
            new,
            command,
            appliers: BTreeMap::new(),
            newest_applied: 0,
            outputs: BTreeMap::new(),
            sums: BTreeMap::new(),
        }
    }

    pub(crate) fn propose_with_version(
        &self,
        calls: &Calls,
        proposal: &Proposal<'_>,
        version: u16,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error> {
        calls.propose::<RecordingMachine<S>>(proposal, version, time_ms)
    }
}

/// Returns the checksum of a snapshot of `state`, or `None` if it provides no snapshot.
fn sum_of(state: &impl StateMachine) -> Result<Option<u32>, String> {
    let Some(save) = state.snapshot() else {
        return Ok(None);
    };
    let mut bytes = Vec::new();
    save(&mut bytes).map_err(|error| format!("the state cannot save itself: {error}"))?;
    Ok(Some(quorate_format::crc32c(&bytes)))
}

fn compare(
    state: &impl StateMachine,
    expected: Option<u32>,
    end: u64,
    advice: &str,
) -> Result<(), String> {
    if sum_of(state)? == expected {
        Ok(())
    } else {
        Err(format!(
            "the snapshot at offset {end} differs from that of a reference state. {advice}"
        ))
    }
}

const SAME_BYTES: &str = "The same proposals must lead to the same bytes, in the same order";
const WHOLE_STATE: &str = "It was just restored, and restore must replace the whole state";

impl<S: StateMachine<Output: PartialEq + Debug>> Subject for Typed<S> {
    fn spec(&self, _: usize) -> Spec {
        Spec::of::<S>().unwrap_or_else(|fault| panic!("{fault}"))
    }

    fn is_compacted(&self) -> bool {
        S::COMPACTED
    }

    fn start(&mut self, node: usize) -> Arc<Progress> {
        let state = RecordingMachine {
            state: (self.new)(),
            end: 0,
            outputs: RefCell::default(),
        };
        self.appliers.insert(node, Applier::new(state));
        self.appliers[&node].progress()
    }

    fn command(&self, random: u64) -> Proposal<'static> {
        (self.command)(random)
    }

    fn propose(
        &self,
        _: usize,
        calls: &Calls,
        proposal: &Proposal<'_>,
        time_ms: i64,
    ) -> Result<(Call, Pending<Applied<()>>), Error> {
        self.propose_with_version(calls, proposal, 1, time_ms)
    }

    fn snapshot_now(&self, calls: &Calls) -> Result<(Call, Pending<u64>), Error> {
        calls.snapshot::<S>()
    }

    fn read(&self, _: usize, calls: &Calls) -> Result<(Call, Pending<u64>), Error> {
        calls.read(false, |state: &RecordingMachine<S>| state.end)
    }

    fn newest_applied(&self) -> u64 {
        self.newest_applied
    }

    fn follow(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String> {
        let offset = header.base_offset.0.cast_unsigned();
        let apply = || apply_batch(&mut self.reference, &mut Decompressor::new(), header, batch);
        let output = std::panic::catch_unwind(std::panic::AssertUnwindSafe(apply))
            .map_err(|panic| {
                format!(
                    "apply panicked at offset {offset}: {}",
                    quorate_state::driver::panic_text(&*panic)
                )
            })?
            .map_err(|error| format!("apply failed at offset {offset}: {error}"))?;
        self.outputs.extend(output.map(|output| (offset, output)));
        if is_state_check(batch) {
            self.sums.insert(offset + 1, sum_of(&self.reference)?);
        }
        Ok(())
    }

    fn carry_out(
        &mut self,
        node: usize,
        order: Order,
        disk: &SimDisk,
    ) -> Result<Option<Report>, String> {
        let applier = self.appliers.get_mut(&node).expect("it runs");
        let is_load = order.is_load();
        let report = applier.carry_out(order, disk);
        let state = applier.state();
        // A compacted snapshot has only some of the records, so their outputs differ.
        for (offset, found) in state.outputs.take().into_iter().filter(|_| !is_load) {
            self.newest_applied = self.newest_applied.max(state.end);
            let expected = self
                .outputs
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
        if let Some(Report::View(_) | Report::Loaded(_)) = report
            && let Some((end, sum)) = self
                .sums
                .get_key_value(&applier.progress().status().applied)
        {
            compare(
                state,
                *sum,
                *end,
                if is_load { WHOLE_STATE } else { SAME_BYTES },
            )?;
        }
        Ok(report)
    }

    fn check_final(&self, node: usize, end: Offset) -> Result<(), String> {
        compare(
            self.appliers[&node].state(),
            sum_of(&self.reference)?,
            end.0.cast_unsigned(),
            SAME_BYTES,
        )
    }
}
