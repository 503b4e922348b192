//! Tracks the delivery of large responses to peers. The kernel buffers megabytes at once, so
//! progress is measured by the bytes that TCP has acknowledged.

use super::{ConnectionId, ConnectionSet};
use quorate_raft::Instant;
use quorate_ring::delivered;

/// The interval for polling the delivery progress of large responses.
const POLL_MS: u64 = 100;

/// The delivery progress of large responses to peers.
#[derive(Default)]
pub(super) struct DeliveryTracker {
    /// The tracked connections, each with its acknowledged byte count at the last poll.
    connections: Vec<(ConnectionId, u64)>,
    next_poll: Instant,
    /// Newly acknowledged bytes per connection, not yet reported to the caller.
    progress: Vec<(ConnectionId, usize)>,
}

impl DeliveryTracker {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.connections.is_empty()).then_some(self.next_poll)
    }
}

impl ConnectionSet {
    /// Starts tracking the delivery of a large response to a peer.
    pub(super) fn track_delivery(&mut self, index: u32) {
        let entry = &self.slots[index as usize];
        let id = ConnectionId {
            index,
            generation: entry.generation,
        };
        let is_watched = self
            .delivery
            .connections
            .iter()
            .any(|(known, _)| *known == id);
        let socket = entry.open.as_ref().map(|open| &open.socket);
        if !is_watched && let Some(Ok(before)) = socket.map(delivered) {
            if self.delivery.connections.is_empty() {
                self.delivery.next_poll = self.now.plus_ms(POLL_MS);
            }
            self.delivery.connections.push((id, before.bytes));
        }
    }

    /// Polls the delivery progress of large responses, if a poll is due.
    pub(super) fn poll_delivery(&mut self, now: Instant) {
        if self.delivery.next_deadline().is_none_or(|due| due > now) {
            return;
        }
        let Self {
            slots, delivery, ..
        } = self;
        delivery.next_poll = now.plus_ms(POLL_MS);
        delivery.connections.retain_mut(|(id, before)| {
            let entry = &slots[id.index as usize];
            let is_same = entry.generation == id.generation;
            let open = entry.open.as_ref().filter(|open| is_same && !open.closing);
            let Some(open) = open else {
                return false;
            };
            let Ok(reached) = delivered(&open.socket) else {
                return false;
            };
            let bytes = reached.bytes.saturating_sub(*before);
            if bytes > 0 {
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                delivery.progress.push((*id, bytes));
            }
            *before = reached.bytes;
            open.sending || !reached.is_all
        });
    }

    /// Returns how many bytes of large responses each peer has acknowledged since the last call.
    pub fn take_progress(&mut self) -> Vec<(ConnectionId, usize)> {
        std::mem::take(&mut self.delivery.progress)
    }
}
