//! The accepted connections of one event loop, and their resource limits.
//!
//! In each iteration, the loop passes ring completions to the [`ConnectionSet`], takes decoded and
//! authorized requests from the connections in round-robin order (`requests.rs`), queues
//! responses, and calls `flush` to start the next sends and receives.
//!
//! The set limits connections, request bytes, response bytes and idle time. It applies backpressure
//! by not reading from a client that is over a limit. An invalid frame closes only its own
//! connection.
//!
//! Memory is bounded at two levels. Each connection has a small guaranteed share, so that a greedy
//! client cannot starve small requests. Anything beyond that comes from a shared budget. Memory use
//! is bounded by the budget plus [`SHARE_BYTES`] per connection, and as much again for one receive
//! each.
//!
//! On a controller listener, neither the connection limit nor the memory budget for responses keeps
//! a voter out (`callers.rs`).

mod admitted_nodes;
mod budget;
mod callers;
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
mod requests;
mod reserve;
mod responses;
mod review;
mod sockets;
mod starved;
mod traffic;
mod waits;
mod warnings;

pub use admitted_nodes::{AdmittedNodes, node_call_client_id};
pub use budget::{AnswerBudget, AnswerRoom, ConnectionCount, RequestBudget};
pub use http_pages::HttpPages;
use open::{ConnectionEntry, ConnectionLimitStatus, OpenConnection};
pub use origin::{ConnectionId, Origin};

use crate::{Connection, Limits};
use callers::{Caller, KnownVoters};
use delivery::DeliveryTracker;
use pauses::ResponsePacer;
use quorate_raft::Instant;
use quorate_ring::{CompletionKind, Ring};
use quorate_security::{ConnectionSecurity, Gate};
use quorate_wire::ListenerKind;
use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use warnings::WarningThrottles;

/// The initial receive buffer size, which fits small requests and keeps idle connections cheap.
const RECEIVE_BUFFER_BYTES_MIN: usize = 4 * 1024;

/// The memory guaranteed to each connection, even when the budget shared by all connections is used
/// up. A connection gets this many bytes for requests, and as many again for responses.
pub const SHARE_BYTES: usize = 64 * 1024;

/// Pause before accepting again when the process is out of descriptors or memory.
const ACCEPT_RETRY_MS: u64 = 100;

/// The interval between scans for idle, slow or stalled connections.
const TIMEOUT_SCAN_INTERVAL_MS: u64 = 1_000;

/// The retry interval for connections waiting for memory that another loop may free.
const MEMORY_WAIT_RETRY_MS: u64 = 20;

/// The resource limits of a connection set.
#[derive(Clone, Debug)]
pub struct SetLimits {
    /// The limit on open connections, shared with other event loops. Excess connections are closed,
    /// except for those of voters and a few of the `quorate` command.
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

const OP_ACCEPT: u64 = 0;
const OP_RECEIVE: u64 = 1;
const OP_SEND: u64 = 2;
const USER_DATA_OP_SHIFT: u32 = 48;
const USER_DATA_INDEX_MASK: u64 = (1 << USER_DATA_OP_SHIFT) - 1;

/// The connections that one event loop has accepted, either on client listeners or on controller
/// listeners.
pub struct ConnectionSet {
    listener_kind: ListenerKind,
    completion_tag: u64,
    limits: SetLimits,
    listeners: Vec<Arc<OwnedFd>>,
    /// The security configuration of each listener, or empty if security is disabled.
    gates: Vec<Gate>,
    paused_listeners: Vec<(usize, Instant)>,
    connections: Vec<ConnectionEntry>,
    free_indices: Vec<u32>,
    open_count: usize,
    /// The total size of partial and outstanding requests on all connections.
    buffered_request_bytes: usize,
    /// Connections whose reads are paused for lack of memory, oldest first.
    waiting_for_memory: VecDeque<u32>,
    /// The one connection that may finish receiving its request although the memory budget for
    /// requests is exhausted. This exception prevents a deadlock.
    budget_exempt_connection: Option<u32>,
    /// Connections that were closed with requests still outstanding.
    abandoned_connections: Vec<ConnectionId>,
    /// Whether `abandoned_connections` also lists connections that were closed between two
    /// requests.
    should_report_every_close: bool,
    /// Connections whose input may hold a whole request.
    ready_connections: VecDeque<u32>,
    /// Connections whose I/O must be updated at the end of the iteration.
    connections_to_flush: Vec<u32>,
    /// A reusable buffer for a response body that is sent to many connections.
    shared_response_buffer: Vec<u8>,
    delivery_tracker: DeliveryTracker,
    response_pacer: ResponsePacer,
    next_timeout_scan_at: Instant,
    /// The index of the next connection to revalidate after certificates, users or ACL rules
    /// changed. Resuming here ensures that every connection is reached even if changes are
    /// frequent.
    revalidation_cursor: usize,
    now: Instant,
    stats: SetStats,
    received_bytes: u64,
    sent_bytes: u64,
    warning_throttles: WarningThrottles,
    deferred_responses: waits::DeferredResponses,
    http_pages: HttpPages,
    /// The nodes to which an application has limited a controller listener.
    pub admitted_nodes: AdmittedNodes,
    known_voters: KnownVoters,
    reserve: reserve::Reserve,
}

impl ConnectionSet {
    /// Creates an empty connection set that accepts on `listeners`. Its I/O operations carry `tag`
    /// in the top byte of their user data, so that the event loop can route their completions to
    /// it.
    #[must_use]
    pub fn listen(
        listener_kind: ListenerKind,
        tag: u8,
        listeners: Vec<Arc<OwnedFd>>,
        gates: Vec<Gate>,
        limits: SetLimits,
    ) -> Self {
        Self {
            listener_kind,
            completion_tag: u64::from(tag) << 56,
            limits,
            paused_listeners: (0..listeners.len()).map(|i| (i, Instant(0))).collect(),
            listeners,
            gates,
            http_pages: HttpPages::default(),
            admitted_nodes: AdmittedNodes::default(),
            known_voters: KnownVoters::default(),
            reserve: reserve::Reserve::default(),
            connections: Vec::new(),
            free_indices: Vec::new(),
            open_count: 0,
            buffered_request_bytes: 0,
            waiting_for_memory: VecDeque::new(),
            budget_exempt_connection: None,
            abandoned_connections: Vec::new(),
            should_report_every_close: false,
            ready_connections: VecDeque::new(),
            connections_to_flush: Vec::new(),
            shared_response_buffer: Vec::new(),
            delivery_tracker: DeliveryTracker::default(),
            response_pacer: ResponsePacer::default(),
            next_timeout_scan_at: Instant(0),
            revalidation_cursor: 0,
            now: Instant(0),
            stats: SetStats::default(),
            received_bytes: 0,
            sent_bytes: 0,
            warning_throttles: WarningThrottles::default(),
            deferred_responses: waits::DeferredResponses::default(),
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
        self.open_count
    }

    /// Returns the total size of partially received and outstanding requests.
    #[must_use]
    pub fn request_bytes(&self) -> usize {
        self.buffered_request_bytes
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
        let sweep = (self.open_count > 0).then_some(self.next_timeout_scan_at);
        let timers = [
            self.response_pacer.resume_at,
            self.deferred_responses.next_poll_at,
            self.delivery_tracker.next_deadline(),
        ];
        // Another loop may free the memory that these connections are waiting for.
        let waits = self.waits_for_answers() || !self.waiting_for_memory.is_empty();
        if !waits && timers == [None; 3] && self.paused_listeners.is_empty() {
            return sweep;
        }
        let accept = self.paused_listeners.iter().map(|(_, at)| *at).min();
        let retry = waits.then(|| self.now.plus_ms(MEMORY_WAIT_RETRY_MS));
        Instant::earliest([accept, sweep, retry, Instant::earliest(timers)])
    }

    /// Runs due timers, which restart accepts, poll background jobs and close idle or stalled
    /// connections.
    #[inline]
    pub fn on_tick(&mut self, ring: &mut Ring, now: Instant) {
        self.now = now;
        if self.response_pacer.resume_at.is_some_and(|end| end <= now) {
            self.resume_paused_sends();
        }
        if self
            .deferred_responses
            .next_poll_at
            .is_some_and(|due| due <= now)
        {
            self.poll_deferred_responses();
        }
        let is_waiting =
            !self.paused_listeners.is_empty() || self.delivery_tracker.next_deadline().is_some();
        if is_waiting || now >= self.next_timeout_scan_at {
            self.fire_timers(ring, now);
        }
    }

    #[cold]
    fn fire_timers(&mut self, ring: &mut Ring, now: Instant) {
        let listeners = &self.listeners;
        let tag = self.completion_tag;
        self.paused_listeners.retain(|(index, at)| {
            let due = *at <= now;
            if due {
                ring.accept(
                    &listeners[*index],
                    tag | OP_ACCEPT << USER_DATA_OP_SHIFT | *index as u64,
                );
            }
            !due
        });
        self.poll_delivery_progress(now);
        if now >= self.next_timeout_scan_at {
            self.next_timeout_scan_at = now.plus_ms(TIMEOUT_SCAN_INTERVAL_MS);
            self.note_slow_readers(now);
            self.close_idle(now);
            self.close_idle_for_refused_observers(now);
            self.close_slow_senders(now);
            self.close_expired_over_limit(now);
            self.close_stalled_to_free_memory(now);
            self.revalidate_connections(now);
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
        let index = (user & USER_DATA_INDEX_MASK & !self.completion_tag) as u32;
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
        let Some(admission) = self.try_admit_connection() else {
            return self.record_refusal(&socket);
        };
        // Responses are small and latency-sensitive, so disable Nagle's algorithm.
        let _ = rustix::net::sockopt::set_tcp_nodelay(&socket, true);
        let index = self.free_indices.pop().unwrap_or_else(|| {
            self.connections.push(ConnectionEntry::default());
            (self.connections.len() - 1) as u32
        });
        self.stats.accepted += 1;
        self.open_count += 1;
        let protocol =
            Connection::new(self.listener_kind, self.limits.connection).with_hashing_thread();
        let gate = self.gates.get(listener);
        let address = warnings::peer_address(&socket);
        let entered = gate.map(|gate| ConnectionSecurity::enter(gate, address.ip()));
        let (security, login, fault) = match entered {
            None => (ConnectionSecurity::default(), None, None),
            Some(Ok((security, login))) => (security, login, None),
            Some(Err(error)) => (ConnectionSecurity::default(), None, Some(error)),
        };
        let traffic = self.limits.connections.traffic.add_connection(address);
        let protocol = protocol.with_login(login);
        let mut open = OpenConnection::new(socket, admission, security, protocol, traffic, now);
        if self.listener_kind == ListenerKind::Controller {
            open.caller = Caller::Unidentified;
        }
        self.connections[index as usize].connection = Some(open);
        if admission == ConnectionLimitStatus::Reserved {
            self.add_to_reserve(index);
        }
        self.mark_dirty(index);
        if let Some(error) = fault {
            self.close_unauthorized(index, &error);
        }
    }

    /// Returns the IP address from which an open connection comes.
    #[must_use]
    pub fn source_ip(&self, connection: ConnectionId) -> Option<std::net::IpAddr> {
        let entry = self.connections.get(connection.index as usize)?;
        let open = entry.connection.as_ref()?;
        (entry.generation == connection.generation).then(|| warnings::peer_ip(&open.socket))
    }

    /// Sets whether [`Self::take_abandoned`] also returns connections that had no request
    /// outstanding when they were closed.
    pub fn set_report_every_close(&mut self, is_on: bool) {
        self.should_report_every_close = is_on;
    }

    /// Returns whether [`Self::take_abandoned`] would return any connections.
    #[must_use]
    pub fn has_abandoned_connections(&self) -> bool {
        !self.abandoned_connections.is_empty()
    }

    /// Takes the connections that were closed with requests outstanding, so that the caller can
    /// cancel that work.
    pub fn take_abandoned(&mut self) -> Vec<ConnectionId> {
        std::mem::take(&mut self.abandoned_connections)
    }

    /// Updates the memory accounting of a connection and schedules it for the next flush.
    fn charge_memory_and_mark_dirty(&mut self, index: u32) {
        if self
            .update_memory_accounting(index)
            .is_some_and(|open| !std::mem::replace(&mut open.needs_flush, true))
        {
            self.connections_to_flush.push(index);
        }
    }

    #[inline(always)]
    fn update_memory_accounting(&mut self, index: u32) -> Option<&mut OpenConnection> {
        let open = self.connections[index as usize].connection.as_mut()?;
        let now = open.memory_usage();
        let before = std::mem::replace(&mut open.charged_memory, now);
        self.buffered_request_bytes =
            self.buffered_request_bytes - before.request_bytes + now.request_bytes;
        if before.request_bytes.max(now.request_bytes) > SHARE_BYTES {
            self.limits.requests.update_usage(
                before.request_bytes_over_allowance(),
                now.request_bytes_over_allowance(),
            );
        }
        if now.response_bytes > before.response_bytes {
            self.limits
                .answers
                .charge_bytes(now.response_bytes - before.response_bytes);
        } else if now.response_bytes < before.response_bytes {
            self.limits
                .answers
                .release_bytes(before.response_bytes - now.response_bytes);
        }
        Some(open)
    }

    /// Marks a request as done without a response (acks=0).
    pub fn skip(&mut self, origin: Origin) {
        let index = origin.connection.index;
        if let Some(open) = self.finish_request(origin) {
            open.protocol_state.skip(origin.slot);
            // No send will follow, so whole requests that wait behind it are looked for now.
            self.mark_ready(index);
            self.charge_memory_and_mark_dirty(index);
        }
    }

    /// Closes a request's connection instead of responding.
    pub fn hang_up(&mut self, origin: Origin) {
        if origin.slot.is_answered() {
            self.close_idle_admin_client(origin.connection);
        } else if self.finish_request(origin).is_some() {
            self.close(origin.connection.index);
        }
    }

    fn finish_request(&mut self, origin: Origin) -> Option<&mut OpenConnection> {
        let ConnectionId { index, generation } = origin.connection;
        let entry = &mut self.connections[index as usize];
        let open = entry
            .connection
            .as_mut()
            .filter(|_| entry.generation == generation)?;
        open.requests_in_flight -= 1;
        open.in_flight_request_bytes -= origin.frame_bytes;
        Some(open)
    }

    /// Queues a connection to be checked for a complete request.
    fn mark_ready(&mut self, index: u32) {
        if let Some(open) = self.connections[index as usize].connection.as_mut()
            && !open.is_in_ready_queue
        {
            open.is_in_ready_queue = true;
            self.ready_connections.push_back(index);
        }
    }

    fn mark_dirty(&mut self, index: u32) {
        if let Some(open) = self.connections[index as usize].connection.as_mut()
            && !open.needs_flush
        {
            open.needs_flush = true;
            self.connections_to_flush.push(index);
        }
    }

    fn close(&mut self, index: u32) {
        let entry = &mut self.connections[index as usize];
        let Some(open) = entry.connection.as_mut() else {
            return;
        };
        if !open.is_closing {
            open.is_closing = true;
            if open.limit_status == ConnectionLimitStatus::Reserved {
                self.reserve.remove(index);
            }
            // Whatever is in flight on the socket ends now.
            let _ = rustix::net::shutdown(&open.socket, rustix::net::Shutdown::Both);
            if open.requests_in_flight > 0 || self.should_report_every_close {
                let generation = entry.generation;
                self.abandoned_connections
                    .push(ConnectionId { index, generation });
            }
        }
        self.mark_dirty(index);
    }

    /// Starts pending sends and receives on the connections that changed. Call at the end of each
    /// iteration.
    #[inline]
    pub fn flush(&mut self, ring: &mut Ring) {
        if !self.connections_to_flush.is_empty()
            || !self.waiting_for_memory.is_empty()
            || self.budget_exempt_connection.is_some()
        {
            self.start_io(ring);
        }
    }

    /// Frees a closing connection once it has no I/O in flight.
    #[inline(never)]
    fn free_closed_connection(&mut self, index: u32) {
        let entry = &mut self.connections[index as usize];
        let Some(open) = &entry.connection else {
            return;
        };
        if open.is_receiving || open.is_sending {
            return;
        }
        let counted = open.charged_memory;
        let admission = open.limit_status;
        if open.is_waiting_for_memory {
            self.resume_reading(index);
        }
        self.buffered_request_bytes -= counted.request_bytes;
        self.limits
            .requests
            .update_usage(counted.request_bytes_over_allowance(), 0);
        self.limits.answers.release_bytes(counted.response_bytes);
        match admission {
            ConnectionLimitStatus::WithinLimit => self.limits.connections.remove_connection(),
            ConnectionLimitStatus::Reserved => {}
            ConnectionLimitStatus::Unidentified | ConnectionLimitStatus::Command => {
                self.limits.connections.remove_over_limit_connection()
            }
        }
        let entry = &mut self.connections[index as usize];
        entry.connection = None;
        entry.generation = entry.generation.wrapping_add(1);
        self.free_indices.push(index);
        self.open_count -= 1;
    }
}
