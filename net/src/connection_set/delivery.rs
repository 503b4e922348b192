//! Tracks the delivery of large responses to peers. The kernel buffers megabytes at once, so
//! progress is measured by the bytes that TCP has acknowledged.

use super::{ConnectionId, ConnectionSet};
use quorate_raft::Instant;
use quorate_ring::delivered;

/// The interval for polling the delivery progress of large responses.
const POLL_INTERVAL_MS: u64 = 100;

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

    /// Returns how many bytes of large responses each peer has acknowledged since the last call.
    pub fn take_progress(&mut self) -> Vec<(ConnectionId, usize)> {
        std::mem::take(&mut self.delivery_tracker.unreported_acked_bytes)
    }
}
