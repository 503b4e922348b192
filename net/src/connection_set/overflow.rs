//! Handles client connections above the connection limit.
//!
//! A few such connections are read up to their first request. The `quorate` command may stay, so
//! that applications cannot lock out the operator. Any other client is disconnected, and Quorate's
//! own client is told why. The command's name grants no permission: it authenticates as usual.

use super::open::{Admission, Open};
use super::{ConnectionCount, ConnectionSet};
use crate::Inbound;
use quorate_raft::Instant;
use quorate_wire::apis::api_versions_response;
use quorate_wire::hints::ClientHints;
use quorate_wire::{ApiRequest, ListenerKind};

/// The time in which a connection above the limit must send its first request.
const FIRST_REQUEST_TIMEOUT_MS: u64 = 1_000;

/// How long a command keeps its connection above the limit while most such places are taken.
const COMMAND_MS: u64 = 10_000;

const TOO_MANY: &str = "the node has too many connections. Close some clients, or raise \
                        quorate.connections.max and the node's limit of open files";

impl ConnectionSet {
    /// Counts a new connection, or returns `None` if it must be closed at once.
    pub(super) fn admit(&self) -> Option<Admission> {
        let count = &self.limits.connections;
        if count.try_add_connection() {
            return Some(Admission::WithinLimit);
        }
        (self.kind == ListenerKind::Client && count.try_add_overflow())
            .then_some(Admission::Unidentified)
    }

    /// Closes a connection above the limit. `request` is the one that it has just sent, if any.
    #[cold]
    pub(super) fn reject_over_limit(&mut self, index: u32, request: Option<&Inbound>) {
        let Some(open) = self.slots[index as usize].open.as_mut() else {
            return;
        };
        if let Some(request) = request {
            open.announce_close(request, TOO_MANY);
            open.send_last_output();
        }
        self.stats.refused += 1;
        self.warnings
            .log_connection_limit(self.now, &*open.socket, self.open);
        self.close(index);
    }

    /// Closes the connections above the limit whose time is up.
    pub(super) fn close_overflow(&mut self, now: Instant) {
        let is_crowded = self.limits.connections.is_overflow_crowded();
        let is_due = |open: &Open| match open.admission {
            Admission::WithinLimit => false,
            Admission::Unidentified => now.ms_since(open.accepted_at) > FIRST_REQUEST_TIMEOUT_MS,
            Admission::Command => is_crowded && now.ms_since(open.accepted_at) > COMMAND_MS,
        };
        for index in 0..self.slots.len() as u32 {
            if self
                .open_at(index)
                .is_some_and(|open| !open.closing && is_due(open))
            {
                self.reject_over_limit(index, None);
            }
        }
    }
}

impl Open {
    /// Returns whether a connection above the limit may stay for `inbound`. Readers such as
    /// `quorate watch` never end, so they may not take the last places.
    #[cold]
    pub(super) fn may_exceed_limit(&mut self, inbound: &Inbound, count: &ConnectionCount) -> bool {
        self.admission = Admission::Command;
        let is_reader = matches!(inbound.request, ApiRequest::Fetch(_));
        inbound.is_from_command() && !(is_reader && count.is_overflow_crowded())
    }

    /// Tells Quorate's client why its connection will be closed, if `inbound` is its ApiVersions
    /// request. The response has no error, because older clients would not retry after one.
    #[cold]
    pub(super) fn announce_close(&mut self, inbound: &Inbound, reason: &str) {
        if let ApiRequest::ApiVersions(request) = &inbound.request
            && ClientHints::are_understood_by(request)
        {
            let version = inbound.slot.version();
            let mut response = api_versions_response(ListenerKind::Client, version, request);
            let hints = ClientHints {
                notice: Some(reason.to_owned()),
                ..ClientHints::default()
            };
            hints.add_to(&mut response);
            let _ = self.protocol.respond_with(inbound.slot, &response.into());
        }
    }
}
