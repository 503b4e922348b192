//! Tracks the delivery of large responses. The kernel buffers megabytes at once, so progress is
//! measured by the bytes that TCP has acknowledged.
//!
//! The progress of peers is reported to the Raft core. On every listener, it also keeps a slow
//! reader from being closed as idle or stalled: a send completes only after much of the kernel's
//! buffer has drained, which takes minutes on a slow link.

use super::{ConnectionId, ConnectionSet};
use quorate_raft::Instant;
use quorate_ring::delivered;

/// The interval for polling the delivery progress of large responses.
const POLL_INTERVAL_MS: u64 = 100;

/// The least amount that counts as progress of a reader. A reader that takes a byte now and then
/// must not keep its memory for ever.
const READ_PROGRESS_BYTES_MIN: usize = 8 * 1024;

/// The delivery progress of large responses to peers.
#[derive(Default)]
pub(super) struct DeliveryTracker {
    /// The tracked connections, each with its acknowledged byte count at the last poll.
    acked_bytes_by_connection: Vec<(ConnectionId, u64)>,
    next_poll_at: Instant,
    /// Newly acknowledged bytes per connection, not yet reported to the caller.
    unreported_acked_bytes: Vec<(ConnectionId, usize)>,
}

impl DeliveryTracker {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.acked_bytes_by_connection.is_empty()).then_some(self.next_poll_at)
    }
}

impl ConnectionSet {
    /// Starts tracking the delivery of a large response to a peer.
    pub(super) fn track_response_delivery(&mut self, index: u32) {
        let entry = &self.connections[index as usize];
        let id = ConnectionId {
            index,
            generation: entry.generation,
        };
        let is_watched = self
            .delivery_tracker
            .acked_bytes_by_connection
            .iter()
            .any(|(known, _)| *known == id);
        let socket = entry.connection.as_ref().map(|open| &open.socket);
        if !is_watched && let Some(Ok(before)) = socket.map(delivered) {
            if self.delivery_tracker.acked_bytes_by_connection.is_empty() {
                self.delivery_tracker.next_poll_at = self.now.plus_ms(POLL_INTERVAL_MS);
            }
            self.delivery_tracker
                .acked_bytes_by_connection
                .push((id, before.bytes));
        }
    }

    /// Polls the delivery progress of large responses, if a poll is due.
    pub(super) fn poll_delivery_progress(&mut self, now: Instant) {
        if self
            .delivery_tracker
            .next_deadline()
            .is_none_or(|due| due > now)
        {
            return;
        }
        let Self {
            connections,
            delivery_tracker,
            ..
        } = self;
        delivery_tracker.next_poll_at = now.plus_ms(POLL_INTERVAL_MS);
        delivery_tracker
            .acked_bytes_by_connection
            .retain_mut(|(id, before)| {
                let entry = &connections[id.index as usize];
                let is_same = entry.generation == id.generation;
                let open = entry
                    .connection
                    .as_ref()
                    .filter(|open| is_same && !open.is_closing);
                let Some(open) = open else {
                    return false;
                };
                let Ok(reached) = delivered(&open.socket) else {
                    return false;
                };
                let bytes = reached.bytes.saturating_sub(*before);
                if bytes > 0 {
                    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                    delivery_tracker.unreported_acked_bytes.push((*id, bytes));
                }
                *before = reached.bytes;
                open.is_sending || !reached.is_all
            });
    }

    /// Marks the connections as active whose peers are still receiving their responses.
    pub(super) fn note_slow_readers(&mut self, now: Instant) {
        let entries = self.connections.iter_mut();
        for open in entries.filter_map(|entry| entry.connection.as_mut()) {
            let is_large = open.is_sending || open.undelivered_bytes >= 2 * READ_PROGRESS_BYTES_MIN;
            // A busy connection is in no danger, and needs no system call.
            if !is_large || now.ms_since(open.last_send_progress_at) < POLL_INTERVAL_MS {
                continue;
            }
            let Ok(reached) = delivered(&open.socket) else {
                continue;
            };
            if reached.bytes >= open.acked_bytes + READ_PROGRESS_BYTES_MIN as u64 {
                open.acked_bytes = reached.bytes;
                (open.last_active_at, open.last_send_progress_at) = (now, now);
            }
            if reached.is_all {
                open.undelivered_bytes = 0;
            }
        }
    }

    /// Returns how many bytes of large responses each peer has acknowledged since the last call.
    pub fn take_progress(&mut self) -> Vec<(ConnectionId, usize)> {
        std::mem::take(&mut self.delivery_tracker.unreported_acked_bytes)
    }
}

#[cfg(test)]
mod tests {
    use crate::connection_set::one_client::SingleClientFixture;
    use quorate_ring::delivered;
    use rustix::net::sockopt::{set_socket_recv_buffer_size, set_socket_send_buffer_size};
    use std::io::Read;

    /// Returns a fixture whose client has begun to receive a response of `bytes`. The node's socket
    /// buffers far more than the client's, as on a slow link.
    fn receiving(bytes: usize) -> SingleClientFixture {
        let mut one = SingleClientFixture::new();
        set_socket_recv_buffer_size(&one.client, 16 << 10).unwrap();
        one.client.set_nonblocking(true).unwrap();
        let open = one.connection_set.connections[0].connection.as_mut();
        let open = open.unwrap();
        set_socket_send_buffer_size(&open.socket, 1 << 20).unwrap();
        open.protocol_state.send_raw(&vec![0; bytes]);
        one.connection_set.charge_memory_and_mark_dirty(0);
        // Each iteration sends 64 KiB, until the socket is full.
        for _ in 0..64 {
            one.run_iteration();
        }
        one
    }

    /// Returns the bytes that the client has acknowledged, unless its connection was closed.
    fn acked_bytes(one: &SingleClientFixture) -> Option<u64> {
        let open = one.connection_set.connection_by_index(0);
        let open = open.filter(|open| !open.is_closing)?;
        Some(delivered(&open.socket).unwrap().bytes)
    }

    /// Reads until 12 KiB more are acknowledged, and lets a second pass. That is about 0.1 Mbit/s.
    fn read_for_a_second(one: &mut SingleClientFixture) {
        let acked = |one: &SingleClientFixture| acked_bytes(one).expect("it stays open");
        let before = acked(one);
        while acked(one) < before + (12 << 10) {
            let _ = one.client.read(&mut [0; 1024]);
        }
        one.now = one.now.plus_ms(1_000);
        one.run_iteration();
    }

    /// Lets ten seconds pass without an acknowledgement, and counts the closed connections. The
    /// kernel delays the last acknowledgements by its own clock, so each one restarts the count.
    fn closed_after_a_pause(one: &mut SingleClientFixture) -> u64 {
        let mut silent_seconds = 0;
        let mut before = acked_bytes(one);
        while silent_seconds < 10 {
            one.now = one.now.plus_ms(1_000);
            one.run_iteration();
            let acked = acked_bytes(one);
            silent_seconds = u32::from(acked == before) * (silent_seconds + 1);
            before = acked;
        }
        one.connection_set.stats().idle_closed + one.connection_set.stats().shed
    }

    #[test]
    fn slow_reader_outlasts_the_idle_timeout_until_it_stops_reading() {
        let mut one = receiving(1 << 20);
        one.connection_set.limits.idle_ms = 2_000;
        (0..8).for_each(|_| read_for_a_second(&mut one));
        assert_eq!(closed_after_a_pause(&mut one), 1);
    }

    #[test]
    fn slow_reader_is_not_shed_for_memory_until_it_stops_reading() {
        let mut one = receiving(16 << 20);
        one.connection_set.limits.answers.charge_bytes(1 << 30);
        (0..8).for_each(|_| read_for_a_second(&mut one));
        assert_eq!(closed_after_a_pause(&mut one), 1);
    }
}
