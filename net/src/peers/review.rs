//! Closes the links to peers whose certificates are no longer trusted.

use super::Peers;
use quorate_raft::{Instant, RequestFailure};

/// The interval for revalidating the certificates of peer links.
const REVIEW_MS: u64 = 1_000;

impl Peers {
    /// Periodically closes links whose peer certificate is revoked or no longer trusted, failing
    /// their requests.
    #[doc(hidden)]
    #[inline]
    pub fn on_tick(&mut self, now: Instant) {
        if now >= self.next_review {
            self.review(now);
        }
    }

    #[cold]
    fn review(&mut self, now: Instant) {
        self.next_review = now.plus_ms(REVIEW_MS);
        let Some(security) = self.guard.as_ref().map(|guard| guard.peers()) else {
            return;
        };
        for index in 0..self.links.len() {
            let Some(link) = self.links[index].as_mut().filter(|link| !link.closing) else {
                continue;
            };
            if let Err(error) = security.review(&mut link.channel, &link.peer.endpoint.host) {
                tracing::warn!(peer = link.peer.id, %error, "closing the connection to a peer");
                (self.reachability).on_unreachable(now, &link.peer, error.to_string());
                self.fail(index, RequestFailure::Disconnected);
            }
        }
    }
}
