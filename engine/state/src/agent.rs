//! The agent of a state machine, beside the replica on the raft loop. It calls no method of the
//! state, so it never waits for one.
//!
//! The driver passes any number of inputs, calls [`Agent::turn`] before the member ends its turn,
//! and empties [`Agent::out`].

mod admin;
mod admission;
mod backups;
mod chores;
pub(crate) mod context;
mod feed;
mod hashes;
mod leading;
mod pace;
mod proposals;
mod reads;
mod requests;
mod roster;
mod status;
mod tasks;
mod turn;
mod uplink;
mod versions;
mod window;

use crate::call::{Call, Kind};
use crate::error::Error;
use crate::order::Report;
use crate::progress::Progress;
use crate::record::TIMEOUT;
use crate::spec::Spec;
use context::{Context, FIRST_ID, Limits, Outbox, Setup};
use proposals::Open;
use quorate_net::connection_set::Origin;
use quorate_raft::{Instant, Offset};
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::replica::{Fault, Replica};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use reads::Read;
use requests::Own;
use std::sync::Arc;
use turn::Parts;

/// The agent of one node.
pub struct Agent {
    /// The driver must pass this on.
    pub out: Outbox,
    setup: Setup,
    progress: Arc<Progress>,
    parts: Parts,
    /// Why it takes no more calls.
    closed: Option<String>,
}

impl Agent {
    /// The agent for the applier of `progress`. `random` must be new at each start.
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
            closed: None,
        }
    }

    /// Whether a request of the network is for an agent.
    #[must_use]
    pub fn serves(request: &ApiRequest) -> bool {
        matches!(
            request,
            ApiRequest::Propose(_) | ApiRequest::AskState(_) | ApiRequest::FetchState(_)
        )
    }

    /// Whether an agent has sent the request with this id.
    #[must_use]
    pub fn has_sent(id: u64) -> bool {
        id >= FIRST_ID
    }

    /// Why the state has failed, or the agent was closed. The node must stop then.
    #[must_use]
    pub fn closed(&self) -> Option<&str> {
        self.closed.as_deref()
    }

    /// Whether the snapshot of the start is loaded, if there is a sound one.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.parts.feed.has_begun
    }

    /// Whether a call of the program has no result yet.
    #[must_use]
    pub fn has_open_calls(&self) -> bool {
        self.parts.has_open_calls()
    }

    /// The node stops at `deadline` at the latest, so proposals that need longer stay unsent.
    pub fn stop_by(&mut self, deadline: Instant) {
        self.parts.admission.stops_at = Some(deadline);
    }

    /// An alarm of differing states has lasted since before this start.
    pub fn resume_alarm(&mut self, differs_at: Offset) {
        self.parts.hashes.differs_at = Some(differs_at);
    }

    /// The operator has ended that alarm.
    pub fn dismiss_alarm(&mut self) {
        self.parts.hashes.dismiss();
    }

    /// When to take a turn at the latest.
    #[must_use]
    pub fn deadline(&self, replica: &Replica) -> Option<Instant> {
        self.closed
            .is_none()
            .then(|| self.parts.deadline(replica))?
    }

    /// Does `step`, unless the agent is closed. Its error closes the agent.
    fn with(
        &mut self,
        now: Now,
        replica: &mut Replica,
        step: impl FnOnce(&mut Parts, &mut Context) -> Result<(), String>,
    ) {
        if self.closed.is_some() {
            return;
        }
        let cx = &mut Context {
            now,
            replica,
            setup: &self.setup,
            progress: &self.progress,
            out: &mut self.out,
        };
        self.parts.follow_view(cx);
        if let Err(reason) = step(&mut self.parts, cx) {
            self.close(reason);
        }
    }

    /// Takes a call of the program.
    pub fn on_call(&mut self, now: Now, replica: &mut Replica, call: Call) {
        if let Some(reason) = &self.closed {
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
                    let (versions, reads) = (&parts.versions, &mut parts.reads);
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
                    match is_stale {
                        true => parts.running.start_local_read(cx, read),
                        false => _ = parts.reads.take(Some(read)),
                    }
                }
                Kind::Ask(request, caller) => parts.requests.take_own(Own {
                    request,
                    deadline,
                    caller,
                }),
                Kind::Admin(call) => parts.admin.take(cx, call, deadline),
            }
            Ok(())
        });
    }

    /// Takes a request that it [`serves`](Self::serves). `has_room`: the memory for large responses
    /// is not used up.
    pub fn on_request(
        &mut self,
        now: Now,
        replica: &mut Replica,
        to: (Lane, Origin),
        request: ApiRequest,
        has_room: bool,
    ) {
        if self.closed.is_some() || self.parts.is_leaving {
            return self
                .out
                .send_away(to, request.api(), "the leader is stopping");
        }
        self.with(now, replica, |parts, cx| {
            match request {
                ApiRequest::Propose(request) if !request.tasks.is_empty() => {
                    match cx.sender(request.epoch, request.node_id, request.start) {
                        Ok(_) => {
                            let response = parts.serve_task(cx, &request.tasks[0]);
                            cx.out.respond(to, response);
                        }
                        Err(text) => cx.out.send_away(to, ApiKey::Propose, text),
                    }
                }
                ApiRequest::Propose(request) => {
                    let own = (!request.states.is_empty()).then(|| parts.own_state(cx));
                    parts.leading.take(cx, to, request, own);
                }
                ApiRequest::AskState(request) => parts.requests.take(cx, to, request),
                ApiRequest::FetchState(request) => parts.backups.take(cx, to, &request, has_room),
                other => unreachable!("{} is not for an agent", other.api()),
            }
            Ok(())
        });
    }

    /// The leader has responded to a request of this agent, or the request has failed.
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

    /// Takes a report of the applier.
    pub fn on_report(&mut self, now: Now, replica: &mut Replica, report: Report) {
        self.with(now, replica, |parts, cx| {
            match report {
                Report::View(view) => {
                    parts.hashes.on_view(Arc::clone(&view));
                    cx.replica.save_state(now, view);
                }
                Report::NoView(end) => {
                    parts.viewless_at = end;
                    parts.hashes.on_save_at_rest(now.instant, false);
                }
                Report::Response(id, bytes) => parts.requests.on_served(cx, id, bytes),
                Report::Loaded(hash) => {
                    parts
                        .feed
                        .on_loaded(now.instant, true, &mut parts.proposals);
                    // A compacted snapshot holds records, and no state.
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

    /// Does all that is due. A node that `is_leaving` sends and appends no more proposals.
    pub fn turn(&mut self, now: Now, replica: &mut Replica, is_leaving: bool) {
        self.parts.is_leaving = is_leaving;
        self.with(now, replica, Parts::turn);
    }

    /// Ends all open calls, unless the agent is closed already.
    pub fn close(&mut self, reason: String) {
        if self.closed.is_none() {
            self.progress.publish(|status| {
                (status.leader, status.leads) = (None, false);
                (status.health.is_current, status.health.fault) = (false, Some(Fault::Stopped));
            });
            self.parts
                .close(&mut self.out, &Error::Stopped(reason.clone()));
            self.closed = Some(reason);
        }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.close("its loop has ended".to_owned());
    }
}
