//! The state of the simulated application in runs with a state machine. `calls.rs` drives it.

use crate::checkers::proposals::ProposalChecker;
use crate::subject::StateMachineUnderTest;
use crate::world::queue::Nanos;
use bytes::Bytes;
use quorate_raft::{Epoch, Offset};
use quorate_state::driver::{Agent, ApplierReport, ApplierTask, Call, CallFactory, Progress};
use quorate_state::{Applied, Pending};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The state of the simulated application, shared by all nodes.
pub(crate) struct SimulatedApplication {
    pub(crate) state_machine_under_test: Box<dyn StateMachineUnderTest>,
    pub(crate) call_factory: CallFactory,
    pub(crate) proposal_checker: ProposalChecker,
    pub(crate) pending_calls: Vec<PendingCall>,
    /// Every batch that any node has appended, by epoch and base offset.
    pub(crate) appended_batches: BTreeMap<(Epoch, Offset), Bytes>,
    /// The offset up to which the reference state machine has applied the committed log.
    pub(crate) reference_applied_offset: Offset,
    /// The arrival time of the latest request for each `(sender, receiver)` pair, used to keep
    /// requests in order.
    pub(crate) last_arrival_by_link: BTreeMap<(usize, usize), Nanos>,
}

impl SimulatedApplication {
    pub(crate) fn new(state_machine_under_test: Box<dyn StateMachineUnderTest>) -> Self {
        Self {
            state_machine_under_test,
            call_factory: CallFactory::new(usize::MAX / 2, usize::MAX),
            proposal_checker: ProposalChecker::default(),
            pending_calls: Vec::new(),
            appended_batches: BTreeMap::new(),
            reference_applied_offset: Offset(0),
            last_arrival_by_link: BTreeMap::new(),
        }
    }
}

/// An application call that has not completed yet.
pub(crate) enum PendingCall {
    /// A proposal, with the timestamp that identifies it.
    Proposal(i64, Pending<Applied<()>>),
    /// A read, with the minimum applied offset that it must observe.
    Read(u64, Pending<u64>),
    Request(u64, Pending<Vec<u8>>),
    Raise(Pending<()>),
}

/// The state machine agent of a running node, and its queues.
pub(crate) struct StateMachineRuntime {
    pub(crate) agent: Agent,
    pub(crate) apply_progress: Arc<Progress>,
    pub(crate) apply_queue: VecDeque<ApplierTask>,
    /// The time until which the state machine is stalled. Applies only while faults are being
    /// injected.
    pub(crate) stalled_until: Nanos,
    /// The senders of unanswered requests, by request number.
    pub(crate) return_addresses: BTreeMap<u64, ReturnAddress>,
}

/// The return address of a forwarded request: node index, incarnation number and request id.
pub(crate) type ReturnAddress = (usize, u64, u64);

pub(crate) enum StateMachineAgentInput {
    Call(Call),
    Request(ReturnAddress, ApiRequest),
    Response(u64, Option<ApiResponse>),
    /// The results of work that the state machine has completed.
    Reports(Vec<ApplierReport>),
}
