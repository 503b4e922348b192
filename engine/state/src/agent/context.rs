//! The inputs and outputs of each part of the agent in a turn.

use crate::order::{Order, Step, WINDOW_BYTES};
use crate::progress::Progress;
use crate::spec::Spec;
use quorate_net::connection_set::Origin;
use quorate_raft::{Epoch, ErrorCode, Instant, NodeId, Offset, Raft, ReplicaKey, Role};
use quorate_replica::Now;
use quorate_replica::client_service::{Answer, Forward, Lane, Reply};
use quorate_replica::replica::Replica;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::ask_state::UNKNOWN_SENDER;
use quorate_wire::propose::ProposeRequest;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use std::sync::atomic::Ordering;

/// The ids of the agent's requests begin here. The node's other requests stay below.
pub(super) const FIRST_ID: u64 = 1 << 62;
/// A leader holds a request for a majority so long.
pub(super) const HOLD_MS: u64 = 2_000;
/// The pause before something is tried again.
pub(super) const RETRY_MS: u64 = 10;
pub(super) const NOT_LEADER: &str = "the node that was asked does not lead";
pub(super) const NO_MAJORITY: &str = "the leader reaches no majority of the voters";

/// The limits of the node.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `quorate.frame.max.bytes`
    pub frame_bytes_max: usize,
    /// `log.unflushed.max.bytes`
    pub unflushed_bytes_max: usize,
}

/// The driver must pass this on after each turn of the agent.
#[derive(Default)]
pub struct Outbox {
    /// To the applier.
    pub orders: Vec<Order>,
    /// To the applier too. They may pass all other orders.
    pub local_reads: Vec<Order>,
    /// To the leader, each with its deadline. Requests of one API keep their order.
    pub forwards: Vec<(Forward, Instant)>,
    /// To other nodes and to clients.
    pub answers: Vec<Answer>,
    sent: u64,
    ordered_bytes: u64,
}

/// The connection of a request.
pub(super) type Requester = (Lane, Origin);

impl Outbox {
    pub(super) fn order(&mut self, step: Step) {
        let order = Order(step);
        self.ordered_bytes += order.bytes();
        self.orders.push(order);
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.sent += 1;
        FIRST_ID + self.sent
    }

    pub(super) fn respond(&mut self, (lane, origin): Requester, response: impl Into<ApiResponse>) {
        self.answers.push(Answer {
            lane,
            origin,
            reply: Reply::Response(response.into()),
        });
    }

    pub(super) fn refuse(&mut self, to: Requester, api: ApiKey, error: ErrorCode, text: &str) {
        let refusal = with_error(&ApiRequest::empty(api), 0, error, text);
        self.respond(to, refusal.expect("only a Produce can lack a response"));
    }

    /// Has the sender look for the leader, and ask again.
    pub(super) fn send_away(&mut self, to: Requester, api: ApiKey, text: &str) {
        self.refuse(to, api, ErrorCode::NOT_LEADER_OR_FOLLOWER, text);
    }
}

/// The leadership, as the replica knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    pub epoch: Epoch,
    pub leader: Option<NodeId>,
    pub leads: bool,
}

impl View {
    pub(super) fn of(raft: &Raft) -> Self {
        let role = raft.role();
        let leader = raft
            .leader_id()
            .filter(|_| matches!(role, Role::Leader | Role::Follower));
        Self {
            epoch: raft.epoch(),
            leader,
            leads: role == Role::Leader,
        }
    }
}

/// The facts that no turn changes.
pub(super) struct Setup {
    pub spec: Spec,
    pub limits: Limits,
    /// The start id of this process.
    pub start: u64,
    /// The producer id in its batches.
    pub session: i64,
}

pub(super) struct Context<'a> {
    pub now: Now,
    pub replica: &'a mut Replica,
    pub setup: &'a Setup,
    pub progress: &'a Progress,
    pub out: &'a mut Outbox,
}

impl Context<'_> {
    pub(super) fn raft(&self) -> &Raft {
        self.replica.raft()
    }

    /// The high watermark, if this node leads and has committed in its epoch.
    pub(super) fn committed_as_leader(&self) -> Option<Offset> {
        self.raft()
            .high_watermark()
            .filter(|_| self.raft().role() == Role::Leader)
    }

    /// The bytes of orders that the applier has not finished.
    pub(super) fn backlog(&self) -> u64 {
        self.out.ordered_bytes - self.progress.done_bytes.load(Ordering::Acquire)
    }

    pub(super) fn applier_has_room(&self) -> bool {
        self.backlog() < WINDOW_BYTES
    }

    pub(super) fn disk_has_room(&self) -> bool {
        self.replica.unflushed_bytes() <= self.setup.limits.unflushed_bytes_max
    }

    /// The replica behind a request, if this node may serve it as the leader of `epoch`. A process
    /// that fetches has passed all checks of its cluster, its history and its identity.
    pub(super) fn sender(
        &self,
        epoch: Epoch,
        id: NodeId,
        start: i64,
    ) -> Result<ReplicaKey, &'static str> {
        self.check_leads(epoch)?;
        let found = (self.raft()).replica_with_start(self.now.instant, id, start.cast_unsigned());
        found.filter(|_| start != 0).ok_or(UNKNOWN_SENDER)
    }

    pub(super) fn check_leads(&self, epoch: Epoch) -> Result<(), &'static str> {
        let raft = self.raft();
        let leads = raft.role() == Role::Leader
            && raft.epoch() == epoch
            && self.replica.logged_machine().is_some();
        leads.then_some(()).ok_or(NOT_LEADER)
    }

    /// An empty request of this process to the leader of its epoch.
    pub(super) fn propose_request(&self) -> ProposeRequest {
        ProposeRequest {
            epoch: self.raft().epoch(),
            node_id: self.raft().node_id(),
            start: self.setup.start.cast_signed(),
            ..ProposeRequest::default()
        }
    }

    /// Sends a request to the leader. Without an address, it stays without a response.
    pub(super) fn send(&mut self, id: u64, request: impl Into<ApiRequest>, deadline: Instant) {
        let forward = Forward::new(id, self.raft().leader_info(), request.into());
        self.out
            .forwards
            .extend(forward.map(|forward| (forward, deadline)));
    }
}

/// The number of a proposal, from its low bits in a batch and a later number.
pub(super) fn number_of(sequence: i32, later: i64) -> i64 {
    later.wrapping_sub(later.wrapping_sub(sequence.into()) & i64::from(i32::MAX))
}
