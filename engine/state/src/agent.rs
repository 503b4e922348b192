//! The agent, which connects a state machine to the replica on the raft loop.
//!
//! The agent submits the application's proposals and reads to the leader, and sends committed
//! batches to the applier thread. On the leader it also serves the agents of other nodes. It never
//! calls a method of the state, so a slow state machine cannot block the raft loop.
//!
//! A proposal passes through these modules:
//!
//! ```text
//! admission --> proposals --> uplink --> leading --> (commit) --> feed --> applier
//! flow control  numbering     to leader  deduplication            in log order
//! ```
//!
//! The leader's own proposals skip `uplink` and `leading`. Only committed batches reach the
//! applier, and each proposal is applied at most once.
//!
//! In each loop iteration the driver passes in any number of calls, requests, responses and applier
//! reports. It then calls [`Agent::run_iteration`] before the member's iteration ends, and drains
//! [`Agent::outbox`].

mod admin;
mod admission;
mod backups;
mod bulk_proposals;
pub(crate) mod context;
mod feed;
mod hashes;
mod leading;
mod maintenance;
mod pace;
mod parts;
mod proposals;
mod reads;
mod requests;
mod roster;
mod status;
mod tasks;
mod uplink;
mod versions;
mod window;

use crate::call::{Call, CallKind};
use crate::error::Error;
use crate::order::ApplierReport;
use crate::progress::Progress;
use crate::record::DEFAULT_CALL_TIMEOUT;
use crate::spec::StateMachineSpec;
use context::{AgentConfig, Context, FIRST_REQUEST_ID, Limits, Outbox};
use parts::AgentComponents;
use proposals::PendingProposal;
use quorate_net::connection_set::Origin;
use quorate_raft::{Instant, Offset};
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::replica::{Fault, Replica};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use reads::PendingRead;
use requests::LocalRequest;
use std::sync::Arc;

/// Connects a node's Raft replica to the thread that runs its state machine (the applier), and
/// coordinates the node's proposals, reads and snapshots.
pub struct Agent {
    /// Outgoing messages, which the event loop must deliver after each iteration.
    pub outbox: Outbox,
    config: AgentConfig,
    shared_progress: Arc<Progress>,
    components: AgentComponents,
    /// The reason why the agent has stopped, if it has.
    stop_reason: Option<String>,
}

impl Agent {
    /// Creates an agent that shares `shared_progress` with the state machine's thread.
    ///
    /// `random` becomes the producer id that identifies this process's proposals in the log, so it
    /// must differ on every start.
    pub fn new(
        replica: &mut Replica,
        state_machine_spec: StateMachineSpec,
        limits: Limits,
        shared_progress: Arc<Progress>,
        random: u64,
    ) -> Self {
        replica.attach_state_machine(state_machine_spec.record_filter);
        let incarnation_id = replica.raft().introduction().start;
        Self {
            outbox: Outbox::default(),
            config: AgentConfig {
                state_machine_spec,
                limits,
                incarnation_id,
                producer_id: (random >> 1).cast_signed(),
            },
            components: AgentComponents::new(shared_progress.applied_offset()),
            shared_progress,
            stop_reason: None,
        }
    }

    /// Returns whether a network request must be passed to [`Self::on_request`].
    #[must_use]
    pub fn handles_request(request: &ApiRequest) -> bool {
        matches!(
            request,
            ApiRequest::Propose(_) | ApiRequest::AskState(_) | ApiRequest::FetchState(_)
        )
    }

    /// Returns whether `id` is in the range of request ids reserved for the agent. The response to
    /// such a request must be passed to [`Self::on_response`].
    #[must_use]
    pub fn owns_request_id(id: u64) -> bool {
        id >= FIRST_REQUEST_ID
    }

    /// Returns the reason if the state machine has failed or the agent was closed. The node must
    /// then stop.
    #[must_use]
    pub fn stop_reason(&self) -> Option<&str> {
        self.stop_reason.as_deref()
    }

    /// Returns whether startup loading is over: the snapshot was loaded, was unreadable or was not
    /// needed.
    #[must_use]
    pub fn is_startup_load_done(&self) -> bool {
        self.components.apply_feed.is_startup_load_done
    }

    /// Returns whether any application call is still pending.
    #[must_use]
    pub fn has_pending_calls(&self) -> bool {
        self.components.has_pending_calls()
    }

    /// Sets the shutdown deadline, so that proposals which could not finish by then are not sent.
    pub fn set_shutdown_deadline(&mut self, deadline: Instant) {
        self.components.admission_control.shutdown_deadline = Some(deadline);
    }

    /// Restores the alarm that replicas had different state hashes at offset `differs_at`, if the
    /// alarm was raised before the last restart.
    pub fn restore_divergence_alarm(&mut self, differs_at: Offset) {
        self.components.divergence_detector.divergence_offset = Some(differs_at);
    }

    /// Clears the state divergence alarm at the operator's request.
    pub fn dismiss_divergence_alarm(&mut self) {
        self.components.divergence_detector.dismiss_alarm();
    }

    /// Returns when [`Self::run_iteration`] must next be called.
    #[must_use]
    pub fn deadline(&self, replica: &Replica) -> Option<Instant> {
        self.stop_reason
            .is_none()
            .then(|| self.components.deadline(replica))?
    }

    /// Runs `step` unless the agent is closed, and closes the agent if `step` fails.
    fn run_unless_closed(
        &mut self,
        now: Now,
        replica: &mut Replica,
        step: impl FnOnce(&mut AgentComponents, &mut Context) -> Result<(), String>,
    ) {
        if self.stop_reason.is_some() {
            return;
        }
        let cx = &mut Context {
            now,
            replica,
            config: &self.config,
            shared_progress: &self.shared_progress,
            outbox: &mut self.outbox,
        };
        self.components.reset_on_leader_change(cx);
        if let Err(reason) = step(&mut self.components, cx) {
            self.close(reason);
        }
    }

    /// Handles a call from the application.
    pub fn on_application_call(&mut self, now: Now, replica: &mut Replica, call: Call) {
        if let Some(reason) = &self.stop_reason {
            return call.fail_with_error(Error::Stopped(reason.clone()));
        }
        let timeout = if let CallKind::Propose { timeout, .. } = call.0 {
            timeout
        } else {
            DEFAULT_CALL_TIMEOUT
        };
        let timeout = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
        let deadline = Instant(now.instant.0.saturating_add(timeout));
        self.run_unless_closed(now, replica, |parts, cx| {
            parts.next_timeout_check_at =
                Instant::earliest([parts.next_timeout_check_at, Some(deadline)]);
            match call.0 {
                CallKind::Propose {
                    batch,
                    only_in_epoch,
                    needs_version,
                    is_ordered,
                    caller,
                    ..
                } => {
                    let open = PendingProposal {
                        batch,
                        required_leader_epoch: only_in_epoch,
                        deadline,
                        admitted_at: now.instant,
                        result_promise: caller,
                    };
                    let versions = &parts.version_tracker;
                    let reads = &mut parts.linearizable_reads;
                    parts.admission_control.enqueue_proposal(
                        cx,
                        open,
                        (needs_version, is_ordered),
                        (versions, reads),
                        &parts.proposals,
                    );
                }
                CallKind::Read {
                    query,
                    is_stale,
                    caller,
                } => {
                    let read = PendingRead {
                        query,
                        deadline,
                        result_promise: caller,
                    };
                    if is_stale {
                        parts.calls_in_applier.start_local_read(cx, read)
                    } else {
                        _ = parts.linearizable_reads.enqueue(Some(read));
                    }
                }
                CallKind::Ask(request, result_promise) => parts
                    .ask_leader_requests
                    .enqueue_local_request(LocalRequest {
                        request,
                        deadline,
                        result_promise,
                    }),
                CallKind::Admin(call) => parts.admin_calls.enqueue_call(cx, call, deadline),
            }
            Ok(())
        });
    }

    /// Handles a network request for which [`Self::handles_request`] returns `true`. `has_room`
    /// says whether memory is available for a large response.
    pub fn on_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        to: (Lane, Origin),
        request: ApiRequest,
        has_room: bool,
    ) {
        if self.stop_reason.is_some() || self.components.is_shutting_down {
            return self
                .outbox
                .respond_not_leader(to, request.api(), "the leader is stopping");
        }
        self.run_unless_closed(now, replica, |parts, cx| {
            match request {
                ApiRequest::Propose(request) if !request.tasks.is_empty() => {
                    match cx.identify_sender(request.epoch, request.node_id, request.start) {
                        Ok(_) => {
                            let response = parts.execute_admin_task(cx, &request.tasks[0]);
                            cx.outbox.respond(to, response);
                        }
                        Err(text) => cx.outbox.respond_not_leader(to, ApiKey::Propose, text),
                    }
                }
                ApiRequest::Propose(request) => {
                    let own = (!request.states.is_empty()).then(|| parts.local_node_state(cx));
                    parts.leader_state.handle_propose(cx, to, request, own);
                }
                ApiRequest::AskState(request) => parts
                    .ask_leader_requests
                    .accept_remote_request(cx, to, request),
                ApiRequest::FetchState(request) => {
                    parts.backups.handle_fetch_state(cx, to, &request, has_room)
                }
                other => unreachable!("{} is not for an agent", other.api()),
            }
            Ok(())
        });
    }

    /// Handles the leader's response to one of this agent's requests. `None` means that the request
    /// failed.
    pub fn on_response(
        &mut self,
        now: Now,
        replica: &mut Replica,
        id: u64,
        response: Option<ApiResponse>,
    ) {
        self.run_unless_closed(now, replica, |parts, cx| {
            if parts.ask_leader_requests.awaits_response(id) {
                parts.ask_leader_requests.on_response(
                    now.instant,
                    id,
                    response.and_then(|one| one.try_into().ok()),
                );
                return Ok(());
            }
            let response = response.and_then(|one| one.try_into().ok());
            if parts.admin_calls.awaits_response(id) {
                parts.admin_calls.on_response(now.instant, id, response);
                return Ok(());
            }
            parts.on_propose_response(cx, id, response)
        });
    }

    /// Handles a result from the state machine's thread, such as a loaded snapshot or a fatal
    /// error.
    pub fn on_applier_report(&mut self, now: Now, replica: &mut Replica, report: ApplierReport) {
        self.run_unless_closed(now, replica, |parts, cx| {
            match report {
                ApplierReport::View(view) => {
                    parts
                        .divergence_detector
                        .on_state_captured(Arc::clone(&view));
                    cx.replica.queue_state_snapshot(now, view);
                }
                ApplierReport::NoView(end) => {
                    parts.snapshot_declined_offset = end;
                    parts
                        .divergence_detector
                        .on_determinism_check_snapshot(now.instant, false);
                }
                ApplierReport::Response(id, bytes) => parts
                    .ask_leader_requests
                    .on_state_machine_response(cx, id, bytes),
                ApplierReport::Loaded(hash) => {
                    parts
                        .apply_feed
                        .on_snapshot_loaded(now.instant, true, &mut parts.proposals);
                    // A compacted snapshot holds records, so it does not copy another node's state.
                    let end = parts.apply_feed.next_to_queue.offset;
                    let copied = (!cx.config.state_machine_spec.is_compacted).then_some(end);
                    parts
                        .divergence_detector
                        .on_snapshot_loaded(copied.unwrap_or_default(), hash);
                    parts.version_tracker.on_snapshot_loaded();
                    parts.leader_link.next_state_report_at = now.instant;
                }
                ApplierReport::Unreadable(error) => {
                    parts
                        .apply_feed
                        .on_snapshot_loaded(now.instant, false, &mut parts.proposals);
                    cx.replica.on_state_snapshot_unreadable(error);
                }
                ApplierReport::Failed(reason) => return Err(reason),
            }
            Ok(())
        });
    }

    /// Runs one iteration, doing all work that is due. If `is_leaving`, the node is shutting down
    /// and no longer sends or appends proposals.
    pub fn run_iteration(&mut self, now: Now, replica: &mut Replica, is_leaving: bool) {
        self.components.is_shutting_down = is_leaving;
        // Checking in every iteration would take quadratic time under a flood of calls.
        let should_check = cfg!(debug_assertions) && self.components.is_tick_due(now.instant);
        self.run_unless_closed(now, replica, AgentComponents::run_iteration);
        if should_check {
            self.check_invariants();
        }
    }

    /// Stops the agent and fails all pending calls. Does nothing if it is already closed.
    pub fn close(&mut self, reason: String) {
        if self.stop_reason.is_none() {
            self.shared_progress.publish_status(|status| {
                (status.leader, status.leads) = (None, false);
                (status.health.is_current, status.health.fault) = (false, Some(Fault::Stopped));
            });
            self.components
                .close(&mut self.outbox, &Error::Stopped(reason.clone()));
            self.stop_reason = Some(reason);
        }
    }

    /// Checks the invariants of all components and of the relations between them.
    ///
    /// This takes time linear in the number of pending calls. The simulator calls it after every
    /// iteration, and debug builds call it from [`Self::run_iteration`] on every tick.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug. No input from a peer or from the
    /// application can cause that.
    pub fn check_invariants(&self) {
        self.components.check_invariants();
        self.outbox.check_invariants(&self.shared_progress);
        assert!(
            self.stop_reason.is_none() || !self.has_pending_calls(),
            "a closed agent has completed every call"
        );
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.close("its Raft loop has exited".to_owned());
    }
}
