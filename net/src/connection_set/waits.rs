//! Sends responses and rejections from access control. Some are deferred until a password hash, a
//! file write, a listing or the failed-login delay has finished.

use super::{ConnectionId, ConnectionSet};
use crate::Inbound;
use quorate_raft::{ErrorCode, Instant};
use quorate_security::{Listed, Login, Pending, SecurityError, Written};
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{ApiResponse, EncodeError};
use std::sync::mpsc::TryRecvError;

/// The response to a failed login waits this long. It is Kafka's default.
const FAILED_LOGIN_MS: u64 = 100;

/// The interval for polling the results of background jobs.
const POLL_MS: u64 = 2;

enum Wait {
    Password,
    Refusal(Instant, SecurityError),
    Change(Box<(Inbound, ApiResponse)>, Written),
    List(Box<(Inbound, ApiResponse)>, Listed),
}

#[derive(Default)]
pub(super) struct Waits {
    waiting: Vec<(ConnectionId, Wait)>,
    pub(super) due: Option<Instant>,
}

impl ConnectionSet {
    fn wait(&mut self, index: u32, wait: Wait) {
        let generation = self.slots[index as usize].generation;
        self.keep_waiting(ConnectionId { index, generation }, wait);
    }

    fn keep_waiting(&mut self, id: ConnectionId, wait: Wait) {
        let due = match wait {
            Wait::Refusal(until, _) => until.max(self.now.plus_ms(POLL_MS)),
            _ => self.now.plus_ms(POLL_MS),
        };
        self.waits.due = Instant::earliest([self.waits.due, Some(due)]);
        self.waits.waiting.push((id, wait));
    }

    pub(super) fn wait_for_password(&mut self, index: u32) {
        self.wait(index, Wait::Password);
    }

    /// Suspends the connection's I/O, and rejects it after the failed-login delay.
    pub(super) fn refuse_login(&mut self, index: u32, error: SecurityError) {
        if let Some(open) = self.slots[index as usize].open.as_mut() {
            open.is_rejection_delayed = true;
            if !open.protocol.login().is_some_and(Login::is_unsure) {
                open.security.on_login_failed();
            }
        }
        let until = self.now.plus_ms(FAILED_LOGIN_MS);
        self.wait(index, Wait::Refusal(until, error));
    }

    /// Sends a response that the security layer produced instead of the request handler. If the
    /// response depends on a background job, such as a file write, it is sent when the job
    /// finishes.
    pub(super) fn send_security_response(
        &mut self,
        index: u32,
        inbound: Inbound,
        response: ApiResponse,
    ) {
        let Some(open) = self.slots[index as usize].open.as_mut() else {
            return;
        };
        if let Some(pending) = open.security.take_pending() {
            let exchange = Box::new((inbound, response));
            let wait = match pending {
                Pending::Change(written) => Wait::Change(exchange, written),
                Pending::List(listed) => Wait::List(exchange, listed),
            };
            return self.wait(index, wait);
        }
        let said = open.protocol.respond_with(inbound.slot, &response);
        self.after_response(index, said);
    }

    /// Sends a listing of users or ACL rules once it is ready and the response budget allows it.
    fn poll_list(
        &mut self,
        id: ConnectionId,
        exchange: Box<(Inbound, ApiResponse)>,
        listed: Listed,
    ) {
        let body = if self.limits.answers.is_exhausted() {
            Err(TryRecvError::Empty)
        } else {
            listed.try_recv()
        };
        match (body, self.slots[id.index as usize].open.as_mut()) {
            (Err(TryRecvError::Empty), _) => self.keep_waiting(id, Wait::List(exchange, listed)),
            (Ok(body), Some(open)) => {
                let said =
                    (open.protocol).respond(exchange.0.slot, |out| body.map(|body| out.put(&body)));
                self.after_response(id.index, said);
            }
            _ => self.send_security_response(id.index, exchange.0, exchange.1),
        }
    }

    fn after_response(&mut self, index: u32, said: Result<(), EncodeError>) {
        self.mark_ready(index);
        self.account_and_mark_dirty(index);
        if let Err(error) = said {
            tracing::error!(%error, "cannot encode a response to a user or ACL request");
            self.close(index);
        }
    }

    /// Closes a connection that failed authentication or authorization, after trying to send any
    /// pending error.
    pub(super) fn refuse(&mut self, index: u32, error: &SecurityError) {
        let Some(open) = self.slots[index as usize].open.as_mut() else {
            return;
        };
        self.stats.broken += 1;
        self.warnings
            .log_access_denied(self.now, &*open.socket, error);
        open.send_last_output();
        self.close(index);
    }

    pub(super) fn end_waits(&mut self) {
        for (id, wait) in std::mem::take(&mut self.waits).waiting {
            let entry = &self.slots[id.index as usize];
            if entry.generation != id.generation || entry.open.is_none() {
                continue;
            }
            match wait {
                Wait::Password => self.mark_ready(id.index),
                Wait::Refusal(until, error) if until <= self.now => self.refuse(id.index, &error),
                Wait::Refusal(..) => self.keep_waiting(id, wait),
                Wait::List(exchange, listed) => self.poll_list(id, exchange, listed),
                Wait::Change(exchange, written) => match written.try_recv() {
                    Err(TryRecvError::Empty) => {
                        self.keep_waiting(id, Wait::Change(exchange, written));
                    }
                    result => {
                        let (inbound, response) = *exchange;
                        let result = result.unwrap_or_else(|_| {
                            Err(SecurityError::new(
                                "the node is shutting down. Retry the change",
                            ))
                        });
                        let refusal = result.err().and_then(|error| {
                            let code = ErrorCode::INVALID_REQUEST;
                            let text = error.to_string();
                            with_error(&inbound.request, inbound.slot.version(), code, &text)
                        });
                        self.send_security_response(id.index, inbound, refusal.unwrap_or(response));
                    }
                },
            }
        }
    }
}
