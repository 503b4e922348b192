//! The state of the simulated application in runs with a state machine. `calls.rs` drives it.

use crate::checkers::proposals::Proposals;
use crate::subject::Subject;
use crate::world::queue::Nanos;
use bytes::Bytes;
use quorate_raft::{Epoch, Offset};
use quorate_state::driver::{Agent, Call, Calls, Order, Progress, Report};
use quorate_state::{Applied, Pending};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The state of the simulated application, shared by all nodes.
pub(crate) struct Program {
    pub(crate) subject: Box<dyn Subject>,
    pub(crate) calls: Calls,
    pub(crate) proposals: Proposals,
    pub(crate) open: Vec<Open>,
    /// Every batch that any node has appended, by epoch and base offset.
    pub(crate) batches: BTreeMap<(Epoch, Offset), Bytes>,
    /// The offset up to which the reference state machine has applied the committed log.
    pub(crate) reference_offset: Offset,
    /// The arrival time of the latest request for each `(sender, receiver)` pair, used to keep
    /// requests in order.
    pub(crate) arrivals: BTreeMap<(usize, usize), Nanos>,
}

impl Program {
    pub(crate) fn new(subject: Box<dyn Subject>) -> Self {
        Self {
            subject,
            calls: Calls::new(usize::MAX / 2, usize::MAX),
            proposals: Proposals::default(),
            open: Vec::new(),
            batches: BTreeMap::new(),
            reference_offset: Offset(0),
            arrivals: BTreeMap::new(),
        }
    }
}

/// An application call that has not completed yet.
pub(crate) enum Open {
    /// A proposal, with the timestamp that identifies it.
    Proposal(i64, Pending<Applied<()>>),
    /// A read, with the minimum applied offset that it must observe.
    Read(u64, Pending<u64>),
    Request(u64, Pending<Vec<u8>>),
    Raise(Pending<()>),
}

/// The state machine agent of a running node, and its queues.
pub(crate) struct Embedded {
    pub(crate) agent: Agent,
    pub(crate) progress: Arc<Progress>,
    pub(crate) orders: VecDeque<Order>,
    /// The time until which the state machine is stalled. Applies only while faults are being
    /// injected.
    pub(crate) stalls_until: Nanos,
    /// The senders of unanswered requests, by request number.
    pub(crate) senders: BTreeMap<u64, Sender>,
}

/// The return address of a forwarded request: node index, incarnation number and request id.
pub(crate) type Sender = (usize, u64, u64);

pub(crate) enum AgentInput {
    Call(Call),
    Request(Sender, ApiRequest),
    Response(u64, Option<ApiResponse>),
    /// The results of work that the state machine has completed.
    Reports(Vec<Report>),
}
