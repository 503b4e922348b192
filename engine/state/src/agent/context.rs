//! The context and output queues shared by the agent's components.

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

/// The start of the request id range reserved for the agent. The node's other requests use lower
/// ids.
pub(super) const FIRST_REQUEST_ID: u64 = 1 << 62;
/// How long a leader holds a request while it waits for a majority.
pub(super) const HOLD_MS: u64 = 2_000;
/// The default delay before a retry.
pub(super) const RETRY_MS: u64 = 10;
pub(super) const NOT_LEADER: &str = "the node that received the request is not the leader";
pub(super) const NO_MAJORITY: &str = "the leader cannot reach a majority of the voters";

/// The node's configured limits that the agent must respect.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum request frame size (`quorate.frame.max.bytes`).
    pub frame_bytes_max: usize,
    /// The amount of unflushed log above which proposals wait (`log.unflushed.max.bytes`).
    pub unflushed_bytes_max: usize,
}

/// The messages produced in one iteration of the event loop, which the loop must then deliver.
#[derive(Default)]
pub struct Outbox {
    /// Work items for the state machine's thread, to be executed in sequence.
    pub orders: Vec<Order>,
    /// Non-linearizable reads for the state machine's thread. They may run ahead of its other
    /// queued work.
    pub local_reads: Vec<Order>,
    /// Requests for the leader, with their deadlines. Requests of the same API must stay in order.
    pub forwards: Vec<(Forward, Instant)>,
    /// Responses to other nodes and to clients.
    pub answers: Vec<Answer>,
    sent: u64,
    ordered_bytes: u64,
}

/// The connection and request to which a response must be sent.
pub(super) type Requester = (Lane, Origin);

impl Outbox {
    pub(super) fn order(&mut self, step: Step) {
        let order = Order(step);
        self.ordered_bytes += order.bytes();
        self.orders.push(order);
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.sent += 1;
        FIRST_REQUEST_ID + self.sent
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

    /// Responds with `NOT_LEADER_OR_FOLLOWER`, which makes the sender find the leader and retry.
    pub(super) fn redirect(&mut self, to: Requester, api: ApiKey, text: &str) {
        self.refuse(to, api, ErrorCode::NOT_LEADER_OR_FOLLOWER, text);
    }

    /// Checks that the state machine's thread has finished no more work than it was given.
    pub(super) fn check_invariants(&self, progress: &Progress) {
        assert!(progress.done_bytes.load(Ordering::Acquire) <= self.ordered_bytes);
    }
}

/// The current epoch and leader, as seen by the local replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Leadership {
    pub epoch: Epoch,
    pub leader: Option<NodeId>,
    pub leads: bool,
}

impl Leadership {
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

/// The agent's immutable configuration.
pub(super) struct Setup {
    pub spec: Spec,
    pub limits: Limits,
    /// The id that distinguishes this process from earlier starts of the node.
    pub start: u64,
    /// The random producer id that marks this process's proposals in the log.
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

    /// Returns the high watermark if this node is the leader and has committed a record in its
    /// epoch.
    pub(super) fn committed_as_leader(&self) -> Option<Offset> {
        self.raft()
            .high_watermark()
            .filter(|_| self.raft().role() == Role::Leader)
    }

    /// Returns the amount of work queued for the state machine and not yet finished, in bytes.
    pub(super) fn backlog(&self) -> u64 {
        self.out.ordered_bytes - self.progress.done_bytes.load(Ordering::Acquire)
    }

    pub(super) fn applier_has_capacity(&self) -> bool {
        self.backlog() < WINDOW_BYTES
    }

    pub(super) fn disk_has_space(&self) -> bool {
        self.replica.unflushed_bytes() <= self.setup.limits.unflushed_bytes_max
    }

    /// Returns the replica that sent a request, given its node `id` and the `start` id of its
    /// process.
    ///
    /// Fails unless this node is the leader of `epoch`. Also fails unless the sending process
    /// fetches from this leader, because Fetch is where a process proves that it belongs to this
    /// cluster and log.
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

    /// Builds an empty Propose request from this process for the current epoch.
    pub(super) fn propose_request(&self) -> ProposeRequest {
        ProposeRequest {
            epoch: self.raft().epoch(),
            node_id: self.raft().node_id(),
            start: self.setup.start.cast_signed(),
            ..ProposeRequest::default()
        }
    }

    /// Sends a request to the leader. If its address is unknown, the request is dropped and times
    /// out.
    pub(super) fn send(&mut self, id: u64, request: impl Into<ApiRequest>, deadline: Instant) {
        let forward = Forward::new(id, self.raft().leader_info(), request.into());
        self.out
            .forwards
            .extend(forward.map(|forward| (forward, deadline)));
    }
}

/// Expands the 31-bit `sequence` from a batch header to the proposal's full 64-bit sequence number.
/// `later` is the full number of the same proposal or a later one, and supplies the high bits.
pub(super) fn number_of(sequence: i32, later: i64) -> i64 {
    later.wrapping_sub(later.wrapping_sub(sequence.into()) & i64::from(i32::MAX))
}
