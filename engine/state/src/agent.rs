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
//! reports. It then calls [`Agent::turn`] before the member's iteration ends, and drains
//! [`Agent::out`].

mod admin;
mod admission;
mod backups;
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

use crate::call::{Call, Kind};
use crate::error::Error;
use crate::order::Report;
use crate::progress::Progress;
use crate::record::TIMEOUT;
use crate::spec::Spec;
use context::{Context, FIRST_REQUEST_ID, Limits, Outbox, Setup};
use parts::Parts;
use proposals::Open;
use quorate_net::connection_set::Origin;
use quorate_raft::{Instant, Offset};
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::replica::{Fault, Replica};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use reads::Read;
use requests::LocalRequest;
use std::sync::Arc;

/// Connects a node's Raft replica to the thread that runs its state machine (the applier), and
/// coordinates the node's proposals, reads and snapshots.
pub struct Agent {
    /// Outgoing messages, which the event loop must deliver after each iteration.
    pub out: Outbox,
    setup: Setup,
    progress: Arc<Progress>,
    parts: Parts,
    /// The reason why the agent has stopped, if it has.
    stop_reason: Option<String>,
}

impl Agent {
    /// Creates an agent that shares `progress` with the state machine's thread.
    ///
    /// `random` becomes the producer id that identifies this process's proposals in the log, so it
    /// must differ on every start.
    pub fn new(
        replica: &mut Replica,
        spec: Spec,
        limits: Limits,
        progress: Arc<Progress>,
        random: u64,
    ) -> Self {
        replica.attach_machine(spec.admits);
        let start = replica.raft().introduction().map_or(0, |own| own.start);
        Self {
            out: Outbox::default(),
            setup: Setup {
                spec,
                limits,
                start,
                session: (random >> 1).cast_signed(),
            },
            parts: Parts::new(progress.applied()),
            progress,
            stop_reason: None,
        }
    }

    /// Returns whether a network request must be passed to [`Self::on_request`].
    #[must_use]
    pub fn serves(request: &ApiRequest) -> bool {
        matches!(
            request,
            ApiRequest::Propose(_) | ApiRequest::AskState(_) | ApiRequest::FetchState(_)
        )
    }

    /// Returns whether `id` is in the range of request ids reserved for the agent. The response to
    /// such a request must be passed to [`Self::on_response`].
    #[must_use]
    pub fn has_sent(id: u64) -> bool {
        id >= FIRST_REQUEST_ID
    }

    /// Returns the reason if the state machine has failed or the agent was closed. The node must
    /// then stop.
    #[must_use]
    pub fn closed(&self) -> Option<&str> {
        self.stop_reason.as_deref()
    }

    /// Returns whether startup loading is over: the snapshot was loaded, was unreadable or was not
    /// needed.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.parts.feed.has_begun
    }

    /// Returns whether any application call is still pending.
    #[must_use]
    pub fn has_open_calls(&self) -> bool {
        self.parts.has_open_calls()
    }

    /// Sets the shutdown deadline, so that proposals which could not finish by then are not sent.
    pub fn stop_by(&mut self, deadline: Instant) {
        self.parts.admission.stops_at = Some(deadline);
    }

    /// Restores the alarm that replicas had different state hashes at offset `differs_at`, if the
    /// alarm was raised before the last restart.
    pub fn resume_alarm(&mut self, differs_at: Offset) {
        self.parts.hashes.differs_at = Some(differs_at);
    }

    /// Clears the state divergence alarm at the operator's request.
    pub fn dismiss_alarm(&mut self) {
        self.parts.hashes.dismiss_alarm();
    }

    /// Returns when [`Self::turn`] must next be called.
    #[must_use]
    pub fn deadline(&self, replica: &Replica) -> Option<Instant> {
        self.stop_reason
            .is_none()
            .then(|| self.parts.deadline(replica))?
    }

    /// Runs `step` unless the agent is closed, and closes the agent if `step` fails.
    fn with(
        &mut self,
        now: Now,
        replica: &mut Replica,
        step: impl FnOnce(&mut Parts, &mut Context) -> Result<(), String>,
    ) {
        if self.stop_reason.is_some() {
            return;
        }
        let cx = &mut Context {
            now,
            replica,
            setup: &self.setup,
            progress: &self.progress,
            out: &mut self.out,
        };
        self.parts.reset_on_leader_change(cx);
        if let Err(reason) = step(&mut self.parts, cx) {
            self.close(reason);
        }
    }

    /// Handles a call from the application.
    pub fn on_call(&mut self, now: Now, replica: &mut Replica, call: Call) {
        if let Some(reason) = &self.stop_reason {
            return call.refuse(Error::Stopped(reason.clone()));
        }
        let timeout = if let Kind::Propose { timeout, .. } = call.0 {
            timeout
        } else {
            TIMEOUT
        };
        let timeout = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
        let deadline = Instant(now.instant.0.saturating_add(timeout));
        self.with(now, replica, |parts, cx| {
            parts.expire_at = Instant::earliest([parts.expire_at, Some(deadline)]);
            match call.0 {
                Kind::Propose {
                    batch,
                    only_in_epoch,
                    needs_version,
                    caller,
                    ..
                } => {
                    let open = Open {
                        batch,
                        only_in_epoch,
                        deadline,
                        admitted_at: now.instant,
                        caller,
                    };
                    let versions = &parts.versions;
                    let reads = &mut parts.reads;
                    parts
                        .admission
                        .take(cx, open, needs_version, versions, reads);
                }
                Kind::Read {
                    query,
                    is_stale,
                    caller,
                } => {
                    let read = Read {
                        query,
                        deadline,
                        caller,
                    };
                    if is_stale {
                        parts.running.start_local_read(cx, read)
                    } else {
                        _ = parts.reads.enqueue(Some(read));
                    }
                }
                Kind::Ask(request, caller) => parts.requests.take_own(LocalRequest {
                    request,
                    deadline,
                    caller,
                }),
                Kind::Admin(call) => parts.admin.take(cx, call, deadline),
            }
            Ok(())
        });
    }

    /// Handles a network request for which [`Self::serves`] returns `true`. `has_room` says whether
    /// memory is available for a large response.
    pub fn on_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        to: (Lane, Origin),
        request: ApiRequest,
        has_room: bool,
    ) {
        if self.stop_reason.is_some() || self.parts.is_leaving {
            return self
                .out
                .redirect(to, request.api(), "the leader is stopping");
        }
        self.with(now, replica, |parts, cx| {
            match request {
                ApiRequest::Propose(request) if !request.tasks.is_empty() => {
                    match cx.sender(request.epoch, request.node_id, request.start) {
                        Ok(_) => {
                            let response = parts.serve_task(cx, &request.tasks[0]);
                            cx.out.respond(to, response);
                        }
                        Err(text) => cx.out.redirect(to, ApiKey::Propose, text),
                    }
                }
                ApiRequest::Propose(request) => {
                    let own = (!request.states.is_empty()).then(|| parts.own_state(cx));
                    parts.leading.handle_propose(cx, to, request, own);
                }
                ApiRequest::AskState(request) => parts.requests.take(cx, to, request),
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
        self.with(now, replica, |parts, cx| {
            if parts.requests.awaits(id) {
                parts.requests.on_response(
                    now.instant,
                    id,
                    response.and_then(|one| one.try_into().ok()),
                );
                return Ok(());
            }
            let response = response.and_then(|one| one.try_into().ok());
            if parts.admin.awaits(id) {
                parts.admin.on_response(now.instant, id, response);
                return Ok(());
            }
            parts.on_proposed(cx, id, response)
        });
    }

    /// Handles a result from the state machine's thread, such as a loaded snapshot or a fatal
    /// error.
    pub fn on_report(&mut self, now: Now, replica: &mut Replica, report: Report) {
        self.with(now, replica, |parts, cx| {
            match report {
                Report::View(view) => {
                    parts.hashes.on_view(Arc::clone(&view));
                    cx.replica.save_state(now, view);
                }
                Report::NoView(end) => {
                    parts.no_snapshot_at = end;
                    parts.hashes.on_self_check_snapshot(now.instant, false);
                }
                Report::Response(id, bytes) => parts.requests.on_served(cx, id, bytes),
                Report::Loaded(hash) => {
                    parts
                        .feed
                        .on_loaded(now.instant, true, &mut parts.proposals);
                    // A compacted snapshot holds records, so it does not copy another node's state.
                    let end = parts.feed.next.offset;
                    let copied = (!cx.setup.spec.is_compacted).then_some(end);
                    parts.hashes.on_loaded(copied.unwrap_or_default(), hash);
                    parts.versions.on_loaded();
                    parts.uplink.state_at = now.instant;
                }
                Report::Unreadable(error) => {
                    parts
                        .feed
                        .on_loaded(now.instant, false, &mut parts.proposals);
                    cx.replica.on_state_unreadable(error);
                }
                Report::Failed(reason) => return Err(reason),
            }
            Ok(())
        });
    }

    /// Runs one iteration, doing all work that is due. If `is_leaving`, the node is shutting down
    /// and no longer sends or appends proposals.
    pub fn turn(&mut self, now: Now, replica: &mut Replica, is_leaving: bool) {
        self.parts.is_leaving = is_leaving;
        // Checking in every iteration would take quadratic time under a flood of calls.
        let should_check = cfg!(debug_assertions) && self.parts.is_tick_due(now.instant);
        self.with(now, replica, Parts::run_iteration);
        if should_check {
            self.check_invariants();
        }
    }

    /// Stops the agent and fails all pending calls. Does nothing if it is already closed.
    pub fn close(&mut self, reason: String) {
        if self.stop_reason.is_none() {
            self.progress.publish(|status| {
                (status.leader, status.leads) = (None, false);
                (status.health.is_current, status.health.fault) = (false, Some(Fault::Stopped));
            });
            self.parts
                .close(&mut self.out, &Error::Stopped(reason.clone()));
            self.stop_reason = Some(reason);
        }
    }

    /// Checks the invariants of all components and of the relations between them.
    ///
    /// This takes time linear in the number of pending calls. The simulator calls it after every
    /// iteration, and debug builds call it from [`Self::turn`] on every tick.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug. No input from a peer or from the
    /// application can cause that.
    #[doc(hidden)]
    pub fn check_invariants(&self) {
        self.parts.check_invariants();
        self.out.check_invariants(&self.progress);
        assert!(
            self.stop_reason.is_none() || !self.has_open_calls(),
            "a closed agent has completed every call"
        );
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.close("its Raft loop has exited".to_owned());
    }
}
