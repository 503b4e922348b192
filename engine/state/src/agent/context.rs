//! The context and output queues shared by the agent's components.

use crate::order::{APPLY_QUEUE_BYTES_MAX, ApplierTask, ApplierTaskKind};
use crate::progress::Progress;
use crate::spec::StateMachineSpec;
use quorate_net::connection_set::Origin;
use quorate_raft::{Epoch, ErrorCode, Instant, NodeId, Offset, Raft, ReplicaKey, Role};
use quorate_replica::Now;
use quorate_replica::client_service::{Answer, Forward, Lane, Reply};
use quorate_replica::replica::Replica;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::propose::ProposeRequest;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use std::sync::atomic::Ordering;

/// The start of the request id range reserved for the agent. The node's other requests use lower
/// ids.
pub(super) const FIRST_REQUEST_ID: u64 = 1 << 62;
/// How long a leader holds a request while it waits for a majority.
pub(super) const MAJORITY_WAIT_TIMEOUT_MS: u64 = 2_000;
/// The default delay before a retry.
pub(super) const RETRY_DELAY_MS: u64 = 10;
pub(super) const NOT_LEADER_MESSAGE: &str = "the node that received the request is not the leader";
const UNKNOWN_SENDER_MESSAGE: &str =
    "this node does not fetch from the leader, or the leader refuses it";
pub(super) const NO_MAJORITY_MESSAGE: &str = "the leader cannot reach a majority of the voters";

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
    pub applier_tasks: Vec<ApplierTask>,
    /// Non-linearizable reads for the state machine's thread. They may run ahead of its other
    /// queued work.
    pub local_reads: Vec<ApplierTask>,
    /// Requests for the leader, with their deadlines. Requests of the same API must stay in order.
    pub requests_to_leader: Vec<(Forward, Instant)>,
    /// Responses to other nodes and to clients.
    pub responses: Vec<Answer>,
    request_id_counter: u64,
    total_queued_task_bytes: u64,
}

/// The connection and request to which a response must be sent.
pub(super) type Requester = (Lane, Origin);

impl Outbox {
    pub(super) fn queue_applier_task(&mut self, step: ApplierTaskKind) {
        let order = ApplierTask(step);
        self.total_queued_task_bytes += order.queue_cost_bytes();
        self.applier_tasks.push(order);
    }

    pub(super) fn next_request_id(&mut self) -> u64 {
        self.request_id_counter += 1;
        FIRST_REQUEST_ID + self.request_id_counter
    }

    pub(super) fn respond(&mut self, (lane, origin): Requester, response: impl Into<ApiResponse>) {
        self.responses.push(Answer {
            lane,
            origin,
            reply: Reply::Response(response.into()),
        });
    }

    pub(super) fn respond_with_error(
        &mut self,
        to: Requester,
        api: ApiKey,
        error: ErrorCode,
        text: &str,
    ) {
        let refusal = with_error(&ApiRequest::empty(api), 0, error, text);
        self.respond(to, refusal.expect("only a Produce can lack a response"));
    }

    /// Responds with `NOT_LEADER_OR_FOLLOWER`, which makes the sender find the leader and retry.
    pub(super) fn respond_not_leader(&mut self, to: Requester, api: ApiKey, text: &str) {
        self.respond_with_error(to, api, ErrorCode::NOT_LEADER_OR_FOLLOWER, text);
    }

    /// Checks that the state machine's thread has finished no more work than it was given.
    pub(super) fn check_invariants(&self, progress: &Progress) {
        assert!(
            progress.completed_task_bytes.load(Ordering::Acquire) <= self.total_queued_task_bytes
        );
    }
}

/// The current epoch and leader, as seen by the local replica. A leader that refuses the replica,
/// or is refused by it, counts as none, so that it gets no proposals or requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Leadership {
    pub epoch: Epoch,
    pub leader: Option<NodeId>,
    pub is_leader: bool,
}

impl Leadership {
    pub(super) fn from_raft(raft: &Raft) -> Self {
        let role = raft.role();
        let leader = raft
            .leader_id()
            .filter(|_| matches!(role, Role::Leader | Role::Follower) && !raft.is_refused());
        Self {
            epoch: raft.epoch(),
            leader,
            is_leader: role == Role::Leader,
        }
    }
}

/// The agent's immutable configuration.
pub(super) struct AgentConfig {
    pub state_machine_spec: StateMachineSpec,
    pub limits: Limits,
    /// The id that distinguishes this process from earlier starts of the node.
    pub incarnation_id: u64,
    /// The random producer id that marks this process's proposals in the log.
    pub producer_id: i64,
}

pub(super) struct Context<'a> {
    pub now: Now,
    pub replica: &'a mut Replica,
    pub config: &'a AgentConfig,
    pub shared_progress: &'a Progress,
    pub outbox: &'a mut Outbox,
}

impl Context<'_> {
    pub(super) fn raft(&self) -> &Raft {
        self.replica.raft()
    }

    /// Returns the high watermark if this node is the leader and has committed a record in its
    /// epoch.
    pub(super) fn high_watermark_if_leader(&self) -> Option<Offset> {
        self.raft()
            .high_watermark()
            .filter(|_| self.raft().role() == Role::Leader)
    }

    /// Returns the amount of work queued for the state machine and not yet finished, in bytes.
    pub(super) fn apply_backlog_bytes(&self) -> u64 {
        self.outbox.total_queued_task_bytes
            - self
                .shared_progress
                .completed_task_bytes
                .load(Ordering::Acquire)
    }

    pub(super) fn applier_has_capacity(&self) -> bool {
        self.apply_backlog_bytes() < APPLY_QUEUE_BYTES_MAX
    }

    pub(super) fn disk_has_space(&self) -> bool {
        self.replica.unflushed_bytes() <= self.config.limits.unflushed_bytes_max
    }

    /// Returns the replica that sent a request, given its node `id` and the `start` id of its
    /// process.
    ///
    /// Fails unless this node is the leader of `epoch`. Also fails unless the sending process
    /// fetches from this leader, because Fetch is where a process proves that it belongs to this
    /// cluster and log.
    pub(super) fn identify_sender(
        &self,
        epoch: Epoch,
        id: NodeId,
        start: i64,
    ) -> Result<ReplicaKey, &'static str> {
        self.check_is_leader(epoch)?;
        let found =
            (self.raft()).find_replica_by_start_id(self.now.instant, id, start.cast_unsigned());
        found.filter(|_| start != 0).ok_or(UNKNOWN_SENDER_MESSAGE)
    }

    pub(super) fn check_is_leader(&self, epoch: Epoch) -> Result<(), &'static str> {
        let raft = self.raft();
        let leads = raft.role() == Role::Leader
            && raft.epoch() == epoch
            && self.replica.state_machine_descriptor().is_some();
        leads.then_some(()).ok_or(NOT_LEADER_MESSAGE)
    }

    /// Builds an empty Propose request from this process for the current epoch.
    pub(super) fn new_propose_request(&self) -> ProposeRequest {
        ProposeRequest {
            epoch: self.raft().epoch(),
            node_id: self.raft().node_id(),
            start: self.config.incarnation_id.cast_signed(),
            ..ProposeRequest::default()
        }
    }

    /// Sends a request to the leader. If its address is unknown, the request is dropped and times
    /// out.
    pub(super) fn send_to_leader(
        &mut self,
        id: u64,
        request: impl Into<ApiRequest>,
        deadline: Instant,
    ) {
        let forward = Forward::new(id, self.raft().leader_info(), request.into());
        self.outbox
            .requests_to_leader
            .extend(forward.map(|forward| (forward, deadline)));
    }
}

/// Expands the 31-bit `sequence` from a batch header to the proposal's full 64-bit sequence number.
/// `later` is the full number of the same proposal or a later one, and supplies the high bits.
pub(super) fn expand_sequence_number(sequence: i32, later: i64) -> i64 {
    later.wrapping_sub(later.wrapping_sub(sequence.into()) & i64::from(i32::MAX))
}
