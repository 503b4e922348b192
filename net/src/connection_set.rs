//! The accepted connections of one event loop, and their resource limits.
//!
//! In each iteration, the loop passes ring completions to the [`ConnectionSet`], takes decoded and
//! authorized requests from the connections in round-robin order, queues responses, and calls
//! `flush` to start the next sends and receives.
//!
//! The set limits connections, request bytes, response bytes and idle time. It applies backpressure
//! by not reading from a client that is over a limit. An invalid frame closes only its own
//! connection.
//!
//! Memory is bounded at two levels. Each connection has a small guaranteed share, so that a greedy
//! client cannot starve small requests. Anything beyond that comes from a shared budget. Memory use
//! is bounded by the budget plus [`SHARE_BYTES`] per connection, and as much again for one receive
//! each.

mod budget;
mod delivery;
pub mod descriptors;
mod http_pages;
#[cfg(test)]
mod one_client;
mod open;
mod origin;
mod overflow;
mod pauses;
mod pressure;
mod responses;
mod review;
mod sockets;
mod starved;
mod waits;
mod warnings;

pub use budget::{AnswerBudget, AnswerRoom, ConnectionCount, RequestBudget};
pub use http_pages::HttpPages;
use open::{Admission, Entry, Open, RewriteHooks};
pub use origin::{ConnectionId, Origin};

use crate::{Connection, ConnectionError, LastRequest, Limits};
use delivery::DeliveryTracker;
use pauses::Pauses;
use quorate_raft::Instant;
use quorate_ring::{CompletionKind, Ring};
use quorate_security::{ConnectionSecurity, Gate, Verdict};
use quorate_wire::{ApiRequest, ListenerKind};
use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use warnings::Warnings;

/// The initial receive buffer size, which fits small requests and keeps idle connections cheap.
const RECEIVE_BYTES_MIN: usize = 4 * 1024;

/// The memory guaranteed to each connection, even when the budget shared by all connections is used
/// up. A connection gets this many bytes for requests, and as many again for responses.
pub const SHARE_BYTES: usize = 64 * 1024;

/// Pause before accepting again when the process is out of descriptors or memory.
const ACCEPT_RETRY_MS: u64 = 100;

/// The interval between scans for idle, slow or stalled connections.
const SWEEP_MS: u64 = 1_000;

/// The retry interval for connections waiting for memory that another loop may free.
const EXHAUSTED_RETRY_MS: u64 = 20;

/// The resource limits of a connection set.
#[derive(Clone, Debug)]
pub struct SetLimits {
    /// The limit on open connections, shared with other event loops. Excess connections are closed,
    /// except for a few of the `quorate` command.
    pub connections: Arc<ConnectionCount>,
    /// The shared memory budget for partially received and unanswered requests. The first
    /// [`SHARE_BYTES`] of each connection do not count against it.
    pub requests: Arc<RequestBudget>,
    /// The memory budget for unsent responses, shared with other event loops.
    pub answers: Arc<AnswerBudget>,
    /// The timeout after which a connection is closed if it is idle or not reading its responses.
    pub idle_ms: u64,
    /// The limits of each individual connection.
    pub connection: Limits,
}

/// Counters for logs and metrics.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetStats {
    /// Connections accepted.
    pub accepted: u64,
    /// Connections refused because of the limit.
    pub refused: u64,
    /// Connections closed for an invalid request or a security failure.
    pub broken: u64,
    /// Connections closed for being idle.
    pub idle_closed: u64,
    /// Connections closed because a request took too long to arrive.
    pub late_closed: u64,
    /// Stalled connections closed to free memory.
    pub shed: u64,
}

const ACCEPT: u64 = 0;
const RECEIVE: u64 = 1;
const SEND: u64 = 2;
const OP_SHIFT: u32 = 48;
const INDEX_MASK: u64 = (1 << OP_SHIFT) - 1;

/// The connections that one event loop has accepted, either on client listeners or on controller
/// listeners.
pub struct ConnectionSet {
    kind: ListenerKind,
    tag: u64,
    limits: SetLimits,
    listeners: Vec<Arc<OwnedFd>>,
    /// The security configuration of each listener, or empty if security is disabled.
    pub(crate) gates: Vec<Gate>,
    pub(crate) editor: Option<RewriteHooks>,
    paused_listeners: Vec<(usize, Instant)>,
    slots: Vec<Entry>,
    free: Vec<u32>,
    open: usize,
    /// The total size of partial and outstanding requests on all connections.
    request_bytes: usize,
    /// Connections whose reads are paused for lack of memory, oldest first.
    waiting_for_memory: VecDeque<u32>,
    /// The one connection that may finish receiving its request although the memory budget for
    /// requests is exhausted. This exception prevents a deadlock.
    budget_exempt: Option<u32>,
    /// Connections that were closed with requests still outstanding.
    abandoned: Vec<ConnectionId>,
    /// Whether `abandoned` also lists connections that were closed between two requests.
    reports_every_close: bool,
    /// Connections whose input may hold a whole request.
    ready: VecDeque<u32>,
    /// Connections whose I/O must be updated at the end of the iteration.
    dirty: Vec<u32>,
    /// A reusable buffer for a response body that is sent to many connections.
    shared_body: Vec<u8>,
    delivery: DeliveryTracker,
    pauses: Pauses,
    next_sweep: Instant,
    /// The index of the next connection to revalidate after certificates, users or ACL rules
    /// changed. Resuming here ensures that every connection is reached even if changes are
    /// frequent.
    next_to_revalidate: usize,
    now: Instant,
    stats: SetStats,
    received_bytes: u64,
    sent_bytes: u64,
    warnings: Warnings,
    waits: waits::Waits,
    http_pages: HttpPages,
}

impl ConnectionSet {
    /// Creates an empty connection set that accepts on `listeners`. Its I/O operations carry `tag`
    /// in the top byte of their user data, so that the event loop can route their completions to
    /// it.
    #[must_use]
    #[doc(hidden)]
    pub fn listen(
        kind: ListenerKind,
        tag: u8,
        listeners: Vec<Arc<OwnedFd>>,
        gates: Vec<Gate>,
        limits: SetLimits,
    ) -> Self {
        Self {
            kind,
            tag: u64::from(tag) << 56,
            limits,
            paused_listeners: (0..listeners.len()).map(|i| (i, Instant(0))).collect(),
            listeners,
            gates,
            editor: None,
            http_pages: HttpPages::default(),
            slots: Vec::new(),
            free: Vec::new(),
            open: 0,
            request_bytes: 0,
            waiting_for_memory: VecDeque::new(),
            budget_exempt: None,
            abandoned: Vec::new(),
            reports_every_close: false,
            ready: VecDeque::new(),
            dirty: Vec::new(),
            shared_body: Vec::new(),
            delivery: DeliveryTracker::default(),
            pauses: Pauses::default(),
            next_sweep: Instant(0),
            next_to_revalidate: 0,
            now: Instant(0),
            stats: SetStats::default(),
            received_bytes: 0,
            sent_bytes: 0,
            warnings: Warnings::default(),
            waits: waits::Waits::default(),
        }
    }

    /// Returns the connection counters.
    #[must_use]
    pub fn stats(&self) -> SetStats {
        self.stats
    }

    /// Returns the number of open connections.
    #[must_use]
    pub fn open(&self) -> usize {
        self.open
    }

    /// Returns the total size of partially received and outstanding requests.
    #[must_use]
    pub fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    /// Returns the total size of unsent responses, across all event loops that share the memory
    /// budget.
    #[must_use]
    pub fn answer_bytes(&self) -> usize {
        self.limits.answers.used()
    }

    /// Returns when [`Self::on_tick`] next has work to do.
    #[must_use]
    #[inline(always)]
    pub fn next_deadline(&self) -> Option<Instant> {
        let sweep = (self.open > 0).then_some(self.next_sweep);
        let timers = [
            self.pauses.end,
            self.waits.due,
            self.delivery.next_deadline(),
        ];
        // Another loop may free the memory that these connections are waiting for.
        let waits = self.waits_for_answers() || !self.waiting_for_memory.is_empty();
        if !waits && timers == [None; 3] && self.paused_listeners.is_empty() {
            return sweep;
        }
        let accept = self.paused_listeners.iter().map(|(_, at)| *at).min();
        let retry = waits.then(|| self.now.plus_ms(EXHAUSTED_RETRY_MS));
        Instant::earliest([accept, sweep, retry, Instant::earliest(timers)])
    }

    /// Runs due timers, which restart accepts, poll background jobs and close idle or stalled
    /// connections.
    #[inline]
    pub fn on_tick(&mut self, ring: &mut Ring, now: Instant) {
        self.now = now;
        if self.pauses.end.is_some_and(|end| end <= now) {
            self.end_pause();
        }
        if self.waits.due.is_some_and(|due| due <= now) {
            self.end_waits();
        }
        let is_waiting =
            !self.paused_listeners.is_empty() || self.delivery.next_deadline().is_some();
        if is_waiting || now >= self.next_sweep {
            self.fire_timers(ring, now);
        }
    }

    #[cold]
    fn fire_timers(&mut self, ring: &mut Ring, now: Instant) {
        let listeners = &self.listeners;
        let tag = self.tag;
        self.paused_listeners.retain(|(index, at)| {
            let due = *at <= now;
            if due {
                ring.accept(&listeners[*index], tag | ACCEPT << OP_SHIFT | *index as u64);
            }
            !due
        });
        self.poll_delivery(now);
        if now >= self.next_sweep {
            self.next_sweep = now.plus_ms(SWEEP_MS);
            self.close_idle(now);
            self.close_slow_senders(now);
            self.close_overflow(now);
            self.shed_stalled(now);
            self.review(now);
        }
    }

    /// Handles the completion of an accept, receive or send that this connection set started.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) {
        // The last tick was before the wait. A login may have expired since.
        self.now = now;
        let index = (user & INDEX_MASK & !self.tag) as u32;
        match kind {
            CompletionKind::Accepted { socket } => self.on_accepted(now, index as usize, socket),
            CompletionKind::AcceptEnded { .. } => {
                self.paused_listeners
                    .push((index as usize, now.plus_ms(ACCEPT_RETRY_MS)));
            }
            CompletionKind::Received { buf, result } => self.on_received(now, index, buf, result),
            CompletionKind::Sent { buf, result } => self.on_sent(ring, now, index, buf, result),
            other => panic!("not a completion of a connection: {other:?}"),
        }
    }

    #[cold]
    #[inline(never)]
    fn on_accepted(&mut self, now: Instant, listener: usize, socket: OwnedFd) {
        let Some(admission) = self.admit() else {
            self.stats.refused += 1;
            self.warnings.log_connection_limit(now, &socket, self.open);
            return;
        };
        // Responses are small and latency-sensitive, so disable Nagle's algorithm.
        let _ = rustix::net::sockopt::set_tcp_nodelay(&socket, true);
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Entry::default());
            (self.slots.len() - 1) as u32
        });
        self.stats.accepted += 1;
        self.open += 1;
        let protocol = Connection::new(self.kind, self.limits.connection).with_hashing_thread();
        let gate = self.gates.get(listener);
        let entered = gate.map(|gate| ConnectionSecurity::enter(gate, warnings::host_of(&socket)));
        let (security, login, fault) = match entered {
            None => (ConnectionSecurity::default(), None, None),
            Some(Ok((security, login))) => (security, login, None),
            Some(Err(error)) => (ConnectionSecurity::default(), None, Some(error)),
        };
        let open = Open::new(socket, admission, security, protocol.with_login(login), now);
        self.slots[index as usize].open = Some(open);
        self.mark_dirty(index);
        if let Some(error) = fault {
            self.refuse(index, &error);
        }
    }

    /// Returns whether [`Self::next_request`] may return a request.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty() && !self.limits.answers.is_exhausted()
    }

    /// Returns whether requests are blocked because the response budget is exhausted.
    #[must_use]
    pub fn waits_for_answers(&self) -> bool {
        !self.ready.is_empty() && self.limits.answers.is_exhausted()
    }

    /// Returns the next complete request, visiting connections round-robin. Returns `None` while
    /// the memory budget for responses is exhausted.
    pub fn next_request(&mut self) -> Option<(Origin, ApiRequest)> {
        self.read_request(&mut [LastRequest::single()])
            .map(|(origin, request)| (origin, request.take()))
    }

    /// Like [`Self::next_request`], but avoids allocations by decoding into one of the reusable
    /// requests in `places`. Each connection set needs its own `places`.
    #[doc(hidden)]
    pub fn read_request<'a, const N: usize>(
        &mut self,
        places: &'a mut [LastRequest; N],
    ) -> Option<(Origin, &'a mut ApiRequest)> {
        while !self.limits.answers.is_exhausted() {
            let index = self.ready.pop_front()?;
            let is_tight = self.limits.answers.is_tight();
            let entry = &mut self.slots[index as usize];
            let Some(open) = entry.open.as_mut() else {
                continue;
            };
            open.is_ready = false;
            // A completed send marks the connection as ready again.
            if open.closing
                || open.is_rejection_delayed
                || (is_tight && open.charged_memory.answers >= SHARE_BYTES)
            {
                continue;
            }
            let last = &mut places[index as usize % N];
            match open.protocol.read_request(last) {
                Ok(true) => {
                    let inbound = &mut last.inbound;
                    if open.admission != Admission::WithinLimit
                        && !open.may_exceed_limit(inbound, &self.limits.connections)
                    {
                        self.reject_over_limit(index, Some(inbound));
                        *last = LastRequest::default();
                        continue;
                    }
                    open.frame_wait_ns = 0;
                    let login = open.protocol.login();
                    let version = inbound.header.api_version;
                    match open
                        .security
                        .authorize(self.now, login, &inbound.request, version)
                    {
                        Verdict::Pass if inbound.slot.is_older_backup() => {
                            let refusal = open.security.refuse_backup(self.now, &inbound.request);
                            if let Some(refusal) = refusal {
                                self.send_security_response(
                                    index,
                                    std::mem::take(inbound),
                                    refusal,
                                );
                                continue;
                            }
                        }
                        Verdict::Pass => {}
                        Verdict::Answer(response) => {
                            let request = &mut inbound.request;
                            let Some(refusal) = open
                                .security
                                .remove_denied_groups(self.now, request, version)
                            else {
                                self.send_security_response(
                                    index,
                                    std::mem::take(inbound),
                                    *response,
                                );
                                continue;
                            };
                            inbound.slot.access = open.security.access();
                            open.denied_groups.push((inbound.slot, refusal));
                            last.template.clear();
                        }
                        Verdict::HangUp(error) => {
                            if self.kind == ListenerKind::Client
                                && let Some(notice) = open.security.client_notice()
                            {
                                open.announce_close(inbound, notice);
                            }
                            *last = LastRequest::default();
                            match error {
                                Some(error) => self.refuse(index, &error),
                                None => self.close(index),
                            }
                            continue;
                        }
                    }
                    open.set_verified_sender(inbound);
                    if let Some((edit, _)) = self.editor {
                        edit(&open.security, &mut inbound.request, version);
                        last.template.clear();
                    }
                    if let ApiRequest::Produce(_) = inbound.request {
                        self.pauses.on_produce(open.received, inbound.frame_bytes);
                    }
                    open.requests_open += 1;
                    open.in_flight_bytes += inbound.frame_bytes;
                    let origin = Origin {
                        connection: ConnectionId {
                            index,
                            generation: entry.generation,
                        },
                        slot: inbound.slot,
                        version: inbound.header.api_version,
                        frame_bytes: inbound.frame_bytes,
                        received: open.received,
                    };
                    if open.protocol.may_have_request() || open.protocol.login().is_some() {
                        self.mark_ready(index);
                    }
                    self.account_and_mark_dirty(index);
                    return Some((origin, &mut places[index as usize % N].inbound.request));
                }
                Ok(false) if open.protocol.is_checking_password() => self.wait_for_password(index),
                Ok(false) => {
                    open.security.note_login(self.now, open.protocol.login());
                    self.account_and_mark_dirty(index);
                }
                Err(ConnectionError::Login(error)) => self.refuse_login(index, error),
                Err(error) => {
                    *last = LastRequest::default();
                    let socket = Arc::clone(&open.socket);
                    if !self.serve_http(index, &error) {
                        let reason = self.refuse_http(index, &error);
                        self.warnings
                            .log_invalid_request(self.now, &*socket, reason);
                        self.stats.broken += 1;
                        self.close(index);
                    }
                }
            }
        }
        None
    }

    /// Sets whether [`Self::take_abandoned`] also returns connections that had no request
    /// outstanding when they were closed.
    #[doc(hidden)]
    pub fn report_every_close(&mut self, is_on: bool) {
        self.reports_every_close = is_on;
    }

    /// Returns whether [`Self::take_abandoned`] would return any connections.
    #[doc(hidden)]
    #[must_use]
    pub fn has_abandoned(&self) -> bool {
        !self.abandoned.is_empty()
    }

    /// Takes the connections that were closed with requests outstanding, so that the caller can
    /// cancel that work.
    pub fn take_abandoned(&mut self) -> Vec<ConnectionId> {
        std::mem::take(&mut self.abandoned)
    }

    /// Updates the memory accounting of a connection and schedules it for the next flush.
    fn account_and_mark_dirty(&mut self, index: u32) {
        if self
            .count(index)
            .is_some_and(|open| !std::mem::replace(&mut open.is_dirty, true))
        {
            self.dirty.push(index);
        }
    }

    #[inline(always)]
    fn count(&mut self, index: u32) -> Option<&mut Open> {
        let open = self.slots[index as usize].open.as_mut()?;
        let now = open.account();
        let before = std::mem::replace(&mut open.charged_memory, now);
        self.request_bytes = self.request_bytes - before.requests + now.requests;
        if before.requests.max(now.requests) > SHARE_BYTES {
            self.limits
                .requests
                .change(before.request_excess(), now.request_excess());
        }
        if now.answers > before.answers {
            self.limits.answers.add(now.answers - before.answers);
        } else if now.answers < before.answers {
            self.limits.answers.sub(before.answers - now.answers);
        }
        Some(open)
    }

    /// Marks a request as done without a response (acks=0).
    pub fn skip(&mut self, origin: Origin) {
        let index = origin.connection.index;
        if let Some(open) = self.finish(origin) {
            open.protocol.skip(origin.slot);
            // No send will follow, so whole requests that wait behind it are looked for now.
            self.mark_ready(index);
            self.account_and_mark_dirty(index);
        }
    }

    /// Closes a request's connection instead of responding.
    pub fn hang_up(&mut self, origin: Origin) {
        if origin.slot.is_answered() {
            self.close_idle_admin(origin.connection);
        } else if self.finish(origin).is_some() {
            self.close(origin.connection.index);
        }
    }

    fn finish(&mut self, origin: Origin) -> Option<&mut Open> {
        let ConnectionId { index, generation } = origin.connection;
        let entry = &mut self.slots[index as usize];
        let open = entry
            .open
            .as_mut()
            .filter(|_| entry.generation == generation)?;
        open.requests_open -= 1;
        open.in_flight_bytes -= origin.frame_bytes;
        Some(open)
    }

    /// Queues a connection to be checked for a complete request.
    fn mark_ready(&mut self, index: u32) {
        if let Some(open) = self.slots[index as usize].open.as_mut()
            && !open.is_ready
        {
            open.is_ready = true;
            self.ready.push_back(index);
        }
    }

    fn mark_dirty(&mut self, index: u32) {
        if let Some(open) = self.slots[index as usize].open.as_mut()
            && !open.is_dirty
        {
            open.is_dirty = true;
            self.dirty.push(index);
        }
    }

    fn close(&mut self, index: u32) {
        let entry = &mut self.slots[index as usize];
        let Some(open) = entry.open.as_mut() else {
            return;
        };
        if !open.closing {
            open.closing = true;
            // Whatever is in flight on the socket ends now.
            let _ = rustix::net::shutdown(&open.socket, rustix::net::Shutdown::Both);
            if open.requests_open > 0 || self.reports_every_close {
                let generation = entry.generation;
                self.abandoned.push(ConnectionId { index, generation });
            }
        }
        self.mark_dirty(index);
    }

    /// Starts pending sends and receives on the connections that changed. Call at the end of each
    /// iteration.
    #[inline]
    pub fn flush(&mut self, ring: &mut Ring) {
        if !self.dirty.is_empty()
            || !self.waiting_for_memory.is_empty()
            || self.budget_exempt.is_some()
        {
            self.start_io(ring);
        }
    }

    /// Frees a closing connection once it has no I/O in flight.
    #[inline(never)]
    fn release(&mut self, index: u32) {
        let entry = &mut self.slots[index as usize];
        let Some(open) = &entry.open else { return };
        if open.receiving || open.sending {
            return;
        }
        let counted = open.charged_memory;
        let admission = open.admission;
        if open.is_starved {
            self.resume_reading(index);
        }
        self.request_bytes -= counted.requests;
        self.limits.requests.change(counted.request_excess(), 0);
        self.limits.answers.sub(counted.answers);
        match admission {
            Admission::WithinLimit => self.limits.connections.leave(),
            Admission::Unidentified | Admission::Command => {
                self.limits.connections.leave_overflow()
            }
        }
        let entry = &mut self.slots[index as usize];
        entry.open = None;
        entry.generation = entry.generation.wrapping_add(1);
        self.free.push(index);
        self.open -= 1;
    }
}
