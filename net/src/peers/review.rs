//! Closes the links to peers whose certificates are no longer trusted.

use super::Peers;
use quorate_raft::{Instant, RequestFailure};

/// The interval for revalidating the certificates of peer links.
const CERTIFICATE_CHECK_INTERVAL_MS: u64 = 1_000;

impl Peers {
    /// Periodically closes links whose peer certificate is revoked or no longer trusted, failing
    /// their requests.
    #[inline]
    pub fn on_tick(&mut self, now: Instant) {
        if now >= self.next_certificate_check_at {
            self.revalidate_certificates(now);
        }
    }

    #[cold]
    fn revalidate_certificates(&mut self, now: Instant) {
        self.next_certificate_check_at = now.plus_ms(CERTIFICATE_CHECK_INTERVAL_MS);
        let Some(security) = self.guard.as_ref().map(|guard| guard.peers()) else {
            return;
        };
        for index in 0..self.links.len() {
            let Some(link) = self.links[index].as_mut().filter(|link| !link.is_closing) else {
                continue;
            };
            if let Err(error) =
                security.revalidate_server(&mut link.channel, &link.peer.endpoint.host)
            {
                tracing::warn!(peer = link.peer.id, %error, "closing the connection to a peer");
                (self.reachability).on_unreachable(now, &link.peer, error.to_string());
                self.fail_link(index, RequestFailure::Disconnected);
            }
        }
    }
}
