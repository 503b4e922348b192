//! The program around each node in a run with a state machine. `calls.rs` lets it act.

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

/// All nodes share this.
pub(crate) struct Program {
    pub(crate) subject: Box<dyn Subject>,
    pub(crate) calls: Calls,
    pub(crate) proposals: Proposals,
    pub(crate) open: Vec<Open>,
    /// All batches that were appended, and how far the reference has followed the committed ones.
    pub(crate) batches: BTreeMap<(Epoch, Offset), Bytes>,
    pub(crate) followed: Offset,
    /// When the last request from one node to another arrives.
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
            followed: Offset(0),
            arrivals: BTreeMap::new(),
        }
    }
}

/// A call without a result.
pub(crate) enum Open {
    /// With its time.
    Proposal(i64, Pending<Applied<()>>),
    /// With the offset that it must see.
    Read(u64, Pending<u64>),
    Request(u64, Pending<Vec<u8>>),
    Raise(Pending<()>),
}

/// The part that lives while a node runs.
pub(crate) struct Embedded {
    pub(crate) agent: Agent,
    pub(crate) progress: Arc<Progress>,
    pub(crate) orders: VecDeque<Order>,
    /// The state takes no orders before this time, unless the faults pause or end.
    pub(crate) stalls_until: Nanos,
    /// The senders of the requests that have no response yet, by their numbers.
    pub(crate) senders: BTreeMap<u64, Sender>,
}

/// A node, its life, and its id of a request.
pub(crate) type Sender = (usize, u64, u64);

pub(crate) enum AgentInput {
    Call(Call),
    Request(Sender, ApiRequest),
    Response(u64, Option<ApiResponse>),
    /// The applier has done some orders.
    Reports(Vec<Report>),
}
