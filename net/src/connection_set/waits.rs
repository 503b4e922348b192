//! Sends responses and rejections from access control. Some are deferred until a password hash, a
//! listing or the failed-login delay has finished.

use super::{ConnectionId, ConnectionSet};
use crate::Inbound;
use quorate_raft::Instant;
use quorate_security::{Login, PendingListResponse, SecurityError};
use quorate_wire::{ApiResponse, EncodeError};
use std::sync::mpsc::TryRecvError;

/// The response to a failed login waits this long. It is Kafka's default.
const FAILED_LOGIN_DELAY_MS: u64 = 100;

/// The interval for polling the results of background jobs.
const JOB_POLL_INTERVAL_MS: u64 = 2;

enum DeferredResponse {
    Password,
    Refusal(Instant, SecurityError),
    List(Box<(Inbound, ApiResponse)>, PendingListResponse),
}

#[derive(Default)]
pub(super) struct DeferredResponses {
    entries: Vec<(ConnectionId, DeferredResponse)>,
    pub(super) next_poll_at: Option<Instant>,
}

impl ConnectionSet {
    fn defer_response(&mut self, index: u32, wait: DeferredResponse) {
        let generation = self.connections[index as usize].generation;
        self.queue_deferred_response(ConnectionId { index, generation }, wait);
    }

    fn queue_deferred_response(&mut self, id: ConnectionId, wait: DeferredResponse) {
        let due = match wait {
            DeferredResponse::Refusal(until, _) => {
                until.max(self.now.plus_ms(JOB_POLL_INTERVAL_MS))
            }
            _ => self.now.plus_ms(JOB_POLL_INTERVAL_MS),
        };
        self.deferred_responses.next_poll_at =
            Instant::earliest([self.deferred_responses.next_poll_at, Some(due)]);
        self.deferred_responses.entries.push((id, wait));
    }

    pub(super) fn defer_until_password_checked(&mut self, index: u32) {
        self.defer_response(index, DeferredResponse::Password);
    }

    /// Suspends the connection's I/O, and rejects it after the failed-login delay.
    pub(super) fn reject_login_after_delay(&mut self, index: u32, error: SecurityError) {
        if let Some(open) = self.connections[index as usize].connection.as_mut() {
            open.is_login_rejection_delayed = true;
            if !open
                .protocol_state
                .login()
                .is_some_and(Login::may_have_stale_users)
            {
                open.security.on_login_failed();
            }
        }
        let until = self.now.plus_ms(FAILED_LOGIN_DELAY_MS);
        self.defer_response(index, DeferredResponse::Refusal(until, error));
    }

    /// Sends a response that the security layer produced instead of the request handler. A listing
    /// of users or ACL rules is sent when a worker has built it.
    pub(super) fn send_security_response(
        &mut self,
        index: u32,
        inbound: Inbound,
        response: ApiResponse,
    ) {
        let Some(open) = self.connections[index as usize].connection.as_mut() else {
            return;
        };
        if let Some(listed) = open.security.take_pending_listing() {
            let exchange = Box::new((inbound, response));
            return self.defer_response(index, DeferredResponse::List(exchange, listed));
        }
        let said = open.protocol_state.respond_with(inbound.slot, &response);
        self.on_security_response_queued(index, said);
    }

    /// Sends a listing of users or ACL rules once it is ready and the response budget allows it.
    fn poll_user_or_acl_listing(
        &mut self,
        id: ConnectionId,
        exchange: Box<(Inbound, ApiResponse)>,
        listed: PendingListResponse,
    ) {
        let body = if self.limits.answers.is_exhausted() {
            Err(TryRecvError::Empty)
        } else {
            listed.try_recv()
        };
        match (
            body,
            self.connections[id.index as usize].connection.as_mut(),
        ) {
            (Err(TryRecvError::Empty), _) => {
                self.queue_deferred_response(id, DeferredResponse::List(exchange, listed))
            }
            (Ok(body), Some(open)) => {
                let said = (open.protocol_state)
                    .respond(exchange.0.slot, |out| body.map(|body| out.put(&body)));
                self.on_security_response_queued(id.index, said);
            }
            _ => self.send_security_response(id.index, exchange.0, exchange.1),
        }
    }

    fn on_security_response_queued(&mut self, index: u32, said: Result<(), EncodeError>) {
        self.mark_ready(index);
        self.charge_memory_and_mark_dirty(index);
        if let Err(error) = said {
            tracing::error!(%error, "cannot encode a response to a user or ACL request");
            self.close(index);
        }
    }

    /// Closes a connection that failed authentication or authorization, after trying to send any
    /// pending error.
    pub(super) fn close_unauthorized(&mut self, index: u32, error: &SecurityError) {
        let Some(open) = self.connections[index as usize].connection.as_mut() else {
            return;
        };
        self.stats.broken += 1;
        self.warning_throttles
            .log_access_denied(self.now, &*open.socket, error);
        open.flush_before_close();
        self.close(index);
    }

    pub(super) fn poll_deferred_responses(&mut self) {
        for (id, wait) in std::mem::take(&mut self.deferred_responses).entries {
            let entry = &self.connections[id.index as usize];
            if entry.generation != id.generation || entry.connection.is_none() {
                continue;
            }
            match wait {
                DeferredResponse::Password => self.mark_ready(id.index),
                DeferredResponse::Refusal(until, error) if until <= self.now => {
                    self.close_unauthorized(id.index, &error)
                }
                DeferredResponse::Refusal(..) => self.queue_deferred_response(id, wait),
                DeferredResponse::List(exchange, listed) => {
                    self.poll_user_or_acl_listing(id, exchange, listed)
                }
            }
        }
    }
}
