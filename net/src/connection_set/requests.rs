//! Takes decoded and authorized requests from the connections, in round-robin order.
//!
//! Before the event loop sees a request, it must pass the connection limit, access control and, on
//! a controller listener, the check for observers above the limit. Every append takes this path, so
//! the checks are inlined and look the connection up only once. A check that fails returns a
//! [`Rejection`], which is handled out of line.

use super::open::{ConnectionLimitStatus, OpenConnection};
use super::{ConnectionId, ConnectionSet, Origin, SHARE_BYTES};
use crate::{ConnectionError, Inbound, RequestDecodeCache};
use quorate_raft::Instant;
use quorate_security::{SecurityError, Verdict};
use quorate_wire::{ApiRequest, ApiResponse, ListenerKind};
use std::sync::Arc;

/// The reason why a connection's input does not reach the event loop.
enum Rejection {
    /// The input is not a valid request, or the login has failed.
    Invalid(ConnectionError),
    /// The connection is above the limit, and its request earns it no exception.
    OverLimit,
    /// The sender is an observer, for which the controller listener has no regular slot.
    ObserverOverLimit,
    /// Access control or the connection set responds to the request itself.
    Answered(Box<ApiResponse>),
    /// Access control closes the connection, and may give a reason for the log.
    Unauthorized(Option<SecurityError>),
}

impl ConnectionSet {
    /// Returns whether [`Self::next_request`] may return a request.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.ready_connections.is_empty()
            && (!self.limits.answers.is_exhausted() || self.first_ready_voter().is_some())
    }

    /// Returns whether requests are blocked because the response budget is exhausted.
    #[must_use]
    pub fn waits_for_answers(&self) -> bool {
        !self.ready_connections.is_empty() && self.limits.answers.is_exhausted()
    }

    /// Returns the next complete request, visiting connections round-robin. While the memory budget
    /// for responses is exhausted, only voters are served.
    pub fn next_request(&mut self) -> Option<(Origin, ApiRequest)> {
        self.read_request(&mut [RequestDecodeCache::single_use()])
            .map(|(origin, request)| (origin, request.take()))
    }

    /// Like [`Self::next_request`], but avoids allocations by decoding into one of the reusable
    /// requests in `caches`. Each connection set needs its own `caches`.
    pub fn read_request<'a, const N: usize>(
        &mut self,
        caches: &'a mut [RequestDecodeCache; N],
    ) -> Option<(Origin, &'a mut ApiRequest)> {
        loop {
            let index = self.pop_ready_connection()?;
            let cache = index as usize % N;
            match self.read_from_connection(index, &mut caches[cache]) {
                Ok(Some(origin)) => return Some((origin, &mut caches[cache].last_request.request)),
                Ok(None) => {}
                Err(rejection) => self.reject(index, &mut caches[cache], rejection),
            }
        }
    }

    /// Removes the next connection to serve from the ready queue, and returns its index.
    #[inline(always)]
    fn pop_ready_connection(&mut self) -> Option<u32> {
        if self.limits.answers.is_exhausted() {
            self.ready_connections.remove(self.first_ready_voter()?)
        } else {
            self.ready_connections.pop_front()
        }
    }

    /// Decodes the next request of a connection into `cache`, checks it, and counts it as in
    /// flight. Returns `None` if the connection has no request to serve at the moment.
    #[inline(always)]
    fn read_from_connection(
        &mut self,
        index: u32,
        cache: &mut RequestDecodeCache,
    ) -> Result<Option<Origin>, Rejection> {
        let is_memory_low = self.limits.answers.is_at_soft_limit();
        let entry = &mut self.connections[index as usize];
        let Some(open) = entry.connection.as_mut() else {
            return Ok(None);
        };
        open.is_in_ready_queue = false;
        if open.is_reading_suspended(is_memory_low) {
            return Ok(None);
        }
        let has_request = open.protocol_state.read_request(cache);
        if !has_request.map_err(Rejection::Invalid)? {
            self.on_input_without_request(index);
            return Ok(None);
        }

        if open.limit_status != ConnectionLimitStatus::WithinLimit
            && !open.may_exceed_connection_limit(&cache.last_request, &self.limits.connections)
        {
            return Err(Rejection::OverLimit);
        }
        open.partial_request_wait_ns = 0;
        let authorized = open.authorize(self.now, cache);
        let inbound = &mut cache.last_request;
        open.count_request(inbound);
        authorized?;
        if let ApiRequest::DescribeTraffic(request) = &inbound.request {
            let report = self.limits.connections.traffic.report(request.requests_min);
            return Err(Rejection::Answered(Box::new(report.into())));
        }
        if self.admitted_nodes.is_limited()
            && let Some(refusal) = self.admitted_nodes.refusal(&self.known_voters, inbound)
        {
            return Err(Rejection::Answered(refusal));
        }
        if open.caller.is_provisional() {
            open.caller = self.known_voters.identify(open, inbound);
            if !self.reserve.try_admit_caller(index, open, &self.limits) {
                return Err(Rejection::ObserverOverLimit);
            }
        }
        open.attach_verified_identity(inbound);

        if matches!(inbound.request, ApiRequest::Produce(_)) {
            self.response_pacer
                .on_produce(open.last_received_at, inbound.frame_bytes);
        }
        let generation = entry.generation;
        let origin = open.begin_request(ConnectionId { index, generation }, inbound);
        if open.protocol_state.may_have_buffered_request() || open.protocol_state.login().is_some()
        {
            self.mark_ready(index);
        }
        self.charge_memory_and_mark_dirty(index);
        Ok(Some(origin))
    }

    /// Handles input that holds only a part of a request, or steps of a login.
    #[inline(always)]
    fn on_input_without_request(&mut self, index: u32) {
        let Some(open) = self.connections[index as usize].connection.as_mut() else {
            return;
        };
        if open.protocol_state.is_checking_password() {
            return self.defer_until_password_checked(index);
        }
        open.security
            .note_login(self.now, open.protocol_state.login());
        self.charge_memory_and_mark_dirty(index);
    }

    /// Responds to the rejected request in `cache`, or closes its connection. Empties `cache`,
    /// because no memory budget covers it.
    #[cold]
    fn reject(&mut self, index: u32, cache: &mut RequestDecodeCache, rejection: Rejection) {
        let inbound = cache.take_request();
        match rejection {
            Rejection::Invalid(ConnectionError::Login(error)) => {
                self.reject_login_after_delay(index, error);
            }
            Rejection::Invalid(error) => self.on_invalid_input(index, &error),
            Rejection::OverLimit => self.reject_over_limit(index, Some(&inbound)),
            Rejection::ObserverOverLimit => self.refuse_observer(index),
            Rejection::Answered(response) => self.send_security_response(index, inbound, *response),
            Rejection::Unauthorized(error) => self.on_unauthorized(index, &inbound, error),
        }
    }

    /// Closes a connection whose input is not Kafka's protocol, unless it asks for an HTTP page
    /// that this listener serves.
    fn on_invalid_input(&mut self, index: u32, error: &ConnectionError) {
        let Some(open) = self.connection_by_index(index) else {
            return;
        };
        let socket = Arc::clone(&open.socket);
        if self.serve_http(index, error) {
            return;
        }
        let reason = self.refuse_http(index, error);
        self.warning_throttles
            .log_invalid_request(self.now, &*socket, reason);
        self.stats.broken += 1;
        self.close(index);
    }

    /// Closes a connection on behalf of access control. If the node is refusing all clients, the
    /// client first gets the reason.
    fn on_unauthorized(&mut self, index: u32, inbound: &Inbound, error: Option<SecurityError>) {
        if self.listener_kind == ListenerKind::Client
            && let Some(open) = self.connections[index as usize].connection.as_mut()
            && let Some(notice) = open.security.client_rejection_notice()
        {
            open.send_close_reason(inbound, notice);
        }
        match error {
            Some(error) => self.close_unauthorized(index, &error),
            None => self.close(index),
        }
    }
}

impl OpenConnection {
    /// Returns whether the connection's requests must stay in its input buffer. If that is for lack
    /// of memory, a completed send puts the connection back into the ready queue.
    #[inline(always)]
    fn is_reading_suspended(&self, is_memory_low: bool) -> bool {
        self.is_closing
            || self.is_login_rejection_delayed
            || (is_memory_low && self.charged_memory.response_bytes >= SHARE_BYTES)
    }

    /// Applies access control to the request in `cache`.
    #[inline(always)]
    fn authorize(&mut self, now: Instant, cache: &mut RequestDecodeCache) -> Result<(), Rejection> {
        let inbound = &cache.last_request;
        let login = self.protocol_state.login();
        let version = inbound.header.api_version;
        let verdict = (self.security).authorize(now, login, &inbound.request, version);
        match verdict {
            Verdict::Pass => self.check_client_release(now, inbound),
            Verdict::Answer(_) if self.keep_allowed_groups(now, cache) => Ok(()),
            Verdict::Answer(response) => Err(Rejection::Answered(response)),
            Verdict::HangUp(error) => Err(Rejection::Unauthorized(error)),
        }
    }

    /// Counts a request, also a denied one. The first after the handshake names the client.
    #[inline(always)]
    fn count_request(&mut self, inbound: &Inbound) {
        self.traffic.counters.requests.add(1);
        if !self.traffic.is_named && !matches!(inbound.request, ApiRequest::ApiVersions(_)) {
            let user = self.security.forwarded_identity();
            let user = user.map(|sender| (sender.principal, sender.host));
            let client_id = inbound.header.client_id.as_deref();
            self.traffic.set_name(user, client_id.unwrap_or_default());
        }
    }

    /// Refuses a request if the client's release is too old to get a correct result from it.
    #[inline(always)]
    fn check_client_release(&self, now: Instant, inbound: &Inbound) -> Result<(), Rejection> {
        if inbound.slot.is_backup_without_users()
            && let Some(refusal) = self
                .security
                .reject_backup_without_users(now, &inbound.request)
        {
            return Err(Rejection::Answered(Box::new(refusal)));
        }
        Ok(())
    }

    /// Reduces a denied request to the consumer groups that the client may use, and returns whether
    /// there are any. The refusal of the other groups is added to the response later.
    #[cold]
    fn keep_allowed_groups(&mut self, now: Instant, cache: &mut RequestDecodeCache) -> bool {
        let inbound = &mut cache.last_request;
        let (request, version) = (&mut inbound.request, inbound.header.api_version);
        let Some(refusal) = self.security.remove_denied_groups(now, request, version) else {
            return false;
        };
        inbound.slot.connection_access = self.security.access();
        self.denied_group_responses.push((inbound.slot, refusal));
        cache.cached_encoding.clear();
        true
    }

    /// Counts a request as in flight, and returns the handle with which to respond to it.
    #[inline(always)]
    fn begin_request(&mut self, connection: ConnectionId, inbound: &Inbound) -> Origin {
        self.requests_in_flight += 1;
        self.in_flight_request_bytes += inbound.frame_bytes;
        Origin {
            connection,
            slot: inbound.slot,
            version: inbound.header.api_version,
            frame_bytes: inbound.frame_bytes,
            received: self.last_received_at,
        }
    }
}
