//! Closes connections that are idle, send requests too slowly, or hold memory without progress
//! while memory is short.
//!
//! Every close is counted, and closes under memory pressure are logged as warnings.

use super::{ConnectionId, ConnectionSet, OpenConnection};
use quorate_raft::Instant;
use quorate_security::SecurityError;

/// How long a send or a large receive may make no progress under memory pressure.
const STALL_TIMEOUT_MS: u64 = 5_000;

/// How long a large frame may take to arrive under memory pressure.
const LARGE_FRAME_TIMEOUT_MS: u64 = 30_000;

/// How long a request may take to arrive. It matches the request timeout of Kafka's clients.
const REQUEST_RECEIVE_TIMEOUT_MS: u64 = 30_000;

/// How long a TLS handshake and a login may take.
const AUTHENTICATION_TIMEOUT_MS: u64 = 10_000;

/// The minimum transfer rate for large requests. To allow for slow networks, the timeout for
/// receiving a request grows by one second each time this many bytes arrive.
const RECEIVE_BYTES_PER_SECOND_MIN: u64 = 16 * 1024;

/// The idle time after which an admin client's connection is considered unused.
const ADMIN_IDLE_THRESHOLD_MS: u64 = 500;

impl ConnectionSet {
    /// Closes connections whose request takes too long to arrive. Otherwise a client that sends a
    /// byte now and then would keep its connection for ever.
    pub(super) fn close_slow_senders(&mut self, now: Instant) {
        let least_ms = REQUEST_RECEIVE_TIMEOUT_MS.min(self.limits.idle_ms);
        let is_late = |open: &OpenConnection| {
            let earned_ms =
                open.protocol_state.buffered() as u64 * 1000 / RECEIVE_BYTES_PER_SECOND_MIN;
            open.is_receiving
                && open.protocol_state.is_request_arriving()
                && open.partial_request_wait_ms(now) > least_ms + earned_ms
        };
        // A client that has not logged in has less time, and costs little meanwhile.
        let lingers = |open: &OpenConnection| {
            open.is_authenticating() && now.ms_since(open.accepted_at) > AUTHENTICATION_TIMEOUT_MS
        };
        for index in 0..self.connections.len() {
            let open = self.connections[index].connection.as_ref();
            if open.is_some_and(|open| !open.is_closing && lingers(open)) {
                self.stats.late_closed += 1;
                let words = "it did not finish the TLS handshake or the login within 10 s";
                self.close_unauthorized(index as u32, &SecurityError::new(words));
            }
        }
        let closed = self.close_matching_connections(is_late);
        if closed > 0 {
            self.stats.late_closed += closed;
            self.warning_throttles.log_slow_requests(now, closed);
        }
    }

    /// Closes connections that have exceeded the idle timeout.
    pub(super) fn close_idle(&mut self, now: Instant) {
        let idle_ms = self.limits.idle_ms;
        let is_idle = |open: &OpenConnection| {
            let is_silent =
                now.ms_since(open.last_active_at) > idle_ms && open.requests_in_flight == 0;
            let is_not_reading =
                open.is_sending && now.ms_since(open.last_send_progress_at) > idle_ms;
            is_silent || is_not_reading
        };
        let closed = self.close_matching_connections(is_idle);
        self.stats.idle_closed += closed;
    }

    /// Closes the connection if it belongs to an idle librdkafka admin client.
    pub(super) fn close_idle_admin_client(&mut self, connection: ConnectionId) {
        let entry = &self.connections[connection.index as usize];
        let is_idle = |open: &OpenConnection| {
            let is_unused = open.requests_in_flight == 0
                && self.now.ms_since(open.last_active_at) > ADMIN_IDLE_THRESHOLD_MS;
            is_unused && !open.is_sending && open.protocol_state.is_librdkafka_admin()
        };
        if entry.generation == connection.generation
            && entry.connection.as_ref().is_some_and(is_idle)
        {
            self.stats.idle_closed += 1;
            self.close(connection.index);
        }
    }

    /// Closes stalled connections if a memory budget is exhausted.
    pub(super) fn close_stalled_to_free_memory(&mut self, now: Instant) {
        if self.limits.answers.is_exhausted() {
            let is_not_reading = |open: &OpenConnection| {
                open.is_sending && now.ms_since(open.last_send_progress_at) > STALL_TIMEOUT_MS
            };
            let closed = self.close_matching_connections(is_not_reading);
            self.record_shed_connections(
                closed,
                "left their responses unread while the memory for responses was used up \
                 (quorate.answers.max.bytes)",
            );
        }
        if self.limits.requests.has_waiters() && self.limits.requests.is_exhausted() {
            let is_stalled = |open: &OpenConnection| {
                let asked_at = open.receive_submitted_at;
                let late = now.ms_since(open.last_active_at.max(asked_at)) > STALL_TIMEOUT_MS
                    || open.partial_request_wait_ms(now) > LARGE_FRAME_TIMEOUT_MS;
                // Who is not read from, because of others or of its own requests, can do nothing.
                open.is_receiving && open.has_large_frame() && late
            };
            let favoured = self
                .budget_exempt_connection
                .and_then(|index| self.connection_by_index(index));
            let is_blocked = favoured.is_some_and(is_stalled);
            let mut closed = self.close_matching_connections(is_stalled);
            if is_blocked {
                closed += self.close_memory_waiters();
            }
            self.record_shed_connections(
                closed,
                "left a request unfinished while the memory for requests was used up \
                 (quorate.in.flight.max.bytes)",
            );
        }
    }

    /// Frees request memory by closing connections that are waiting for memory with a partially
    /// received request. Returns the number closed.
    ///
    /// While memory is exhausted, only one connection at a time may read. This method runs when
    /// that connection stalls, so that the others need not time out one by one. It closes the
    /// longest-waiting connections first, and stops once the budget has free space. Newer ones may
    /// be healthy clients whose data has simply not been read.
    fn close_memory_waiters(&mut self) -> u64 {
        let mut bytes = self.limits.requests.excess_bytes();
        bytes = bytes.saturating_sub(self.closing_connections_bytes());
        let mut due = Vec::new();
        for index in &self.waiting_for_memory {
            let Some(open) = self
                .connection_by_index(*index)
                .filter(|open| open.requests_in_flight == 0)
            else {
                continue;
            };
            if bytes == 0 {
                break;
            }
            bytes = bytes.saturating_sub(open.charged_memory.request_bytes_over_allowance());
            due.push(*index);
        }
        due.iter().for_each(|index| self.close(*index));
        due.len() as u64
    }

    /// Returns the request budget still held by closing connections until their I/O completes.
    fn closing_connections_bytes(&self) -> usize {
        let open = self
            .connections
            .iter()
            .filter_map(|entry| entry.connection.as_ref());
        let closing = open.filter(|open| open.is_closing);
        closing
            .map(|open| open.charged_memory.request_bytes_over_allowance())
            .sum()
    }

    fn record_shed_connections(&mut self, closed: u64, why: &str) {
        if closed > 0 {
            self.stats.shed += closed;
            tracing::warn!(connections = closed, "closed connections that {why}");
        }
    }

    /// Closes all connections that satisfy `is_due`, and returns their number.
    pub(super) fn close_matching_connections(
        &mut self,
        is_due: impl Fn(&OpenConnection) -> bool,
    ) -> u64 {
        let mut closed = 0;
        for index in 0..self.connections.len() {
            let open = self.connections[index].connection.as_ref();
            if open.is_some_and(|open| !open.is_closing && is_due(open)) {
                self.close(index as u32);
                closed += 1;
            }
        }
        closed
    }
}

#[cfg(test)]
mod tests {
    use crate::connection_set::one_client::SingleClientFixture;
    use std::io::Write;

    impl SingleClientFixture {
        fn arrived(&self) -> usize {
            self.connection_set
                .connection_by_index(0)
                .unwrap()
                .protocol_state
                .buffered()
        }

        /// Sends `bytes` every second, and returns whether the connection is still open after
        /// `seconds`.
        fn survives(&mut self, seconds: u64, bytes: &[u8]) -> bool {
            for _ in 0..seconds {
                let before = self.arrived();
                self.client.write_all(bytes).unwrap();
                while self.arrived() < before + bytes.len() {
                    self.run_iteration();
                }
                self.now = self.now.plus_ms(1_000);
                self.run_iteration();
                if self.connection_set.stats().late_closed > 0 {
                    return false;
                }
            }
            true
        }
    }

    /// Returns the first bytes of a 9 MB Produce request.
    fn start() -> Vec<u8> {
        [&9_000_000_i32.to_be_bytes()[..], &[0, 0, 0, 4]].concat()
    }

    #[test]
    fn connection_that_trickles_a_request_is_closed_after_30_s() {
        let mut one = SingleClientFixture::new();
        assert!(one.survives(1, &start()));
        assert!(one.survives(29, &[0]));
        assert!(!one.survives(3, &[0]));
    }

    #[test]
    fn large_request_on_a_slow_link_gets_an_extended_timeout() {
        let mut one = SingleClientFixture::new();
        assert!(one.survives(1, &start()));
        assert!(one.survives(200, &[0; 17 * 1024]));
    }

    #[test]
    fn preallocated_frame_buffer_does_not_extend_the_request_timeout() {
        let mut one = SingleClientFixture::new();
        assert!(one.survives(1, &start()));
        assert!(one.survives(80, &[0; 16 * 1024]));
        assert!(one.connection_set.buffered_request_bytes > 9_000_000);
        assert!(!one.survives(40, &[0]));
    }

    /// Checks that idle time before a request does not count toward the timeout for receiving it.
    #[test]
    fn request_after_a_long_idle_period_gets_its_full_timeout() {
        let mut one = SingleClientFixture::new();
        one.now = one.now.plus_ms(500_000);
        one.run_iteration();
        assert!(one.survives(1, &start()));
        assert!(one.survives(25, &[0]));
    }
}
