//! Peer traffic counters, written by the Raft loop and readable from any thread.

use std::sync::atomic::{AtomicU64, Ordering};

/// The total peer traffic since startup.
#[derive(Debug, Default)]
#[repr(align(128))]
#[non_exhaustive]
pub struct Traffic {
    /// Bytes that the sockets received.
    pub received_bytes: Total,
    /// Bytes that the sockets sent.
    pub sent_bytes: Total,
    /// Requests sent to peers, excluding handshakes.
    pub requests: Total,
    /// Responses received from peers, excluding handshakes.
    pub responses: Total,
    /// Bytes that the controller listeners received.
    pub listener_received_bytes: Total,
    /// Bytes that the controller listeners sent.
    pub listener_sent_bytes: Total,
}

impl super::Peers {
    /// Publishes the byte totals of connections accepted on controller listeners.
    pub fn publish_listener_traffic(&self, (received, sent): (u64, u64)) {
        (self.traffic.listener_received_bytes.0).store(received, Ordering::Relaxed);
        (self.traffic.listener_sent_bytes.0).store(sent, Ordering::Relaxed);
    }
}

/// A counter that any thread may read but only one thread writes, so it needs no atomic
/// read-modify-write.
#[derive(Debug, Default)]
pub struct Total(AtomicU64);

impl Total {
    pub(super) fn add(&self, count: usize) {
        self.0
            .store(self.get().wrapping_add(count as u64), Ordering::Relaxed);
    }

    /// Returns the current value.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
