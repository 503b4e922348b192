//! Handles client connections above the connection limit.
//!
//! A few such connections are read up to their first request. The `quorate` command may stay, so
//! that applications cannot lock out the operator. Any other client is disconnected, and Quorate's
//! own client is told why. The command's name grants no permission: it authenticates as usual.
//!
//! Controller listeners have a policy of their own, in `reserve.rs`.

use super::open::{ConnectionLimitStatus, OpenConnection};
use super::{ConnectionCount, ConnectionSet};
use crate::Inbound;
use quorate_raft::Instant;
use quorate_wire::apis::api_versions_response;
use quorate_wire::hints::ClientHints;
use quorate_wire::{ApiRequest, ListenerKind};
use std::os::fd::AsFd;
use std::sync::Arc;

/// The time in which a connection above the limit must send its first request.
const FIRST_REQUEST_TIMEOUT_MS: u64 = 1_000;

/// How long a command keeps its connection above the limit while most such places are taken.
const OVER_LIMIT_CLI_TIMEOUT_MS: u64 = 10_000;

const TOO_MANY_CONNECTIONS_MESSAGE: &str = "the node has too many connections. Close some \
                        clients, or raise quorate.connections.max and the node's limit of open \
                        files";

impl ConnectionSet {
    /// Counts a new connection, or returns `None` if it must be closed at once.
    pub(super) fn try_admit_connection(&self) -> Option<ConnectionLimitStatus> {
        let count = &self.limits.connections;
        if count.try_add_connection() {
            return Some(ConnectionLimitStatus::WithinLimit);
        }
        match self.listener_kind {
            ListenerKind::Controller => Some(ConnectionLimitStatus::Reserved),
            ListenerKind::Client => count
                .try_add_over_limit_connection()
                .then_some(ConnectionLimitStatus::Unidentified),
        }
    }

    /// Counts and logs a connection that the limit has kept out.
    pub(super) fn record_refusal(&mut self, socket: impl AsFd) {
        self.stats.refused += 1;
        let limit = (self.listener_kind, self.limits.connections.max());
        self.warning_throttles
            .log_connection_limit(self.now, socket, self.open_count, limit);
    }

    /// Closes a connection above the limit. `request` is the one that it has just sent, if any.
    #[cold]
    pub(super) fn reject_over_limit(&mut self, index: u32, request: Option<&Inbound>) {
        let Some(open) = self.connections[index as usize].connection.as_mut() else {
            return;
        };
        if let Some(request) = request {
            open.send_close_reason(request, TOO_MANY_CONNECTIONS_MESSAGE);
            open.flush_before_close();
        }
        let socket = Arc::clone(&open.socket);
        self.record_refusal(&*socket);
        self.close(index);
    }

    /// Closes the connections above the limit whose time is up.
    pub(super) fn close_expired_over_limit(&mut self, now: Instant) {
        let is_crowded = self.limits.connections.is_over_limit_quota_low();
        let is_due = |open: &OpenConnection| match open.limit_status {
            ConnectionLimitStatus::WithinLimit | ConnectionLimitStatus::Reserved => false,
            ConnectionLimitStatus::Unidentified => {
                now.ms_since(open.accepted_at) > FIRST_REQUEST_TIMEOUT_MS
            }
            ConnectionLimitStatus::Command => {
                is_crowded && now.ms_since(open.accepted_at) > OVER_LIMIT_CLI_TIMEOUT_MS
            }
        };
        for index in 0..self.connections.len() as u32 {
            if self
                .connection_by_index(index)
                .is_some_and(|open| !open.is_closing && is_due(open))
            {
                self.reject_over_limit(index, None);
            }
        }
    }
}

impl OpenConnection {
    /// Returns whether a connection above the limit may stay for `inbound`. Readers such as
    /// `quorate watch` never end, so they may not take the last places.
    #[cold]
    pub(super) fn may_exceed_connection_limit(
        &mut self,
        inbound: &Inbound,
        count: &ConnectionCount,
    ) -> bool {
        if self.limit_status == ConnectionLimitStatus::Reserved {
            // The sender is identified only after its request has been authorized.
            return true;
        }
        self.limit_status = ConnectionLimitStatus::Command;
        let is_reader = matches!(inbound.request, ApiRequest::Fetch(_));
        inbound.is_from_cli() && !(is_reader && count.is_over_limit_quota_low())
    }

    /// Tells Quorate's client why its connection will be closed, if `inbound` is its ApiVersions
    /// request. The response has no error, because older clients would not retry after one.
    #[cold]
    pub(super) fn send_close_reason(&mut self, inbound: &Inbound, reason: &str) {
        if let ApiRequest::ApiVersions(request) = &inbound.request
            && ClientHints::are_supported_by_client(request)
        {
            let version = inbound.slot.version();
            let mut response = api_versions_response(ListenerKind::Client, version, request);
            let hints = ClientHints {
                close_reason: Some(reason.to_owned()),
                ..ClientHints::default()
            };
            hints.add_to_response(&mut response);
            let _ = self
                .protocol_state
                .respond_with(inbound.slot, &response.into());
        }
    }
}
