//! Counts of what passes the links to peers. The raft loop writes them, and any thread reads them.

use std::sync::atomic::{AtomicU64, Ordering};

/// The totals of all links since the start.
#[derive(Debug, Default)]
#[repr(align(128))]
#[non_exhaustive]
pub struct Traffic {
    /// Bytes that the sockets received.
    pub received_bytes: Total,
    /// Bytes that the sockets sent.
    pub sent_bytes: Total,
    /// Requests, without those that set a link up.
    pub requests: Total,
    /// Responses to these requests.
    pub responses: Total,
    /// Bytes that the controller listeners received.
    #[doc(hidden)]
    pub accepted_received_bytes: Total,
    /// Bytes that they sent.
    #[doc(hidden)]
    pub accepted_sent_bytes: Total,
}

impl super::Peers {
    /// Takes over the bytes of the connections that other nodes have opened.
    #[doc(hidden)]
    pub fn count_accepted(&self, (received, sent): (u64, u64)) {
        (self.traffic.accepted_received_bytes.0).store(received, Ordering::Relaxed);
        (self.traffic.accepted_sent_bytes.0).store(sent, Ordering::Relaxed);
    }
}

/// A count with one writer, which therefore needs no locked instruction.
#[derive(Debug, Default)]
pub struct Total(AtomicU64);

impl Total {
    pub(super) fn add(&self, count: usize) {
        self.0
            .store(self.get().wrapping_add(count as u64), Ordering::Relaxed);
    }

    /// The count.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
