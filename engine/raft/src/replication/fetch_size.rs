//! Adapts the size of a replica's Fetches and snapshot chunks to a slow link.
//!
//! A response that is lost halfway is requested again from its beginning, so a link that keeps
//! breaking needs responses that fit between the breaks. A replica that catches up also has to
//! fetch regularly, because the leader retains its log and snapshot only for active replicas.
//!
//! A replica that has all committed records keeps its size on a slow link. If a majority is in that
//! state, the leader's own link is the bottleneck, and `arrival` lets that leader resign.

use quorate_types::Instant;

/// The smallest size limit, in bytes.
const FETCH_BYTES_MIN: u64 = 1024;

/// The limit on the size of the next response, and the measurement from which it follows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchSizeLimit {
    /// The limit in bytes, or `None` while the link carries the configured size.
    limit_bytes: Option<i32>,
    /// When the incomplete response began to arrive, and its bytes so far.
    arriving: Option<(Instant, u64)>,
}

impl FetchSizeLimit {
    /// Returns the size to ask for.
    pub(crate) fn max_bytes(&self, configured: i32) -> i32 {
        self.limit_bytes.unwrap_or(configured).min(configured)
    }

    /// Counts the bytes of an incomplete response.
    pub(crate) fn on_bytes_arrived(&mut self, now: Instant, bytes: usize) {
        self.arriving.get_or_insert((now, 0)).1 += bytes as u64;
    }

    /// Halves the size that the link has shown to carry, if the previous response never completed.
    pub(crate) fn before_new_request(&mut self) {
        if let Some((_, bytes)) = self.arriving.take() {
            self.set_limit(bytes / 2);
        }
    }

    /// Adapts the limit after a complete response. While the replica `is_behind` the high
    /// watermark, a response should take about `target_ms`.
    pub(crate) fn on_response(&mut self, now: Instant, is_behind: bool, target_ms: u64) {
        let (began_at, bytes) = self.arriving.take().unwrap_or((now, 0));
        let took_ms = now.ms_since(began_at);
        if is_behind && took_ms > 2 * target_ms {
            self.set_limit(bytes * target_ms / took_ms);
        } else if !is_behind || took_ms < target_ms / 2 {
            self.limit_bytes = self.limit_bytes.and_then(|bytes| bytes.checked_mul(2));
        }
    }

    /// Returns whether a complete response could change the limit.
    pub(crate) fn is_adapting(&self) -> bool {
        self.limit_bytes.is_some() || self.arriving.is_some()
    }

    fn set_limit(&mut self, bytes: u64) {
        self.limit_bytes = i32::try_from(bytes.max(FETCH_BYTES_MIN)).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIGURED: i32 = 1_000_000;
    const TARGET_MS: u64 = 500;

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    #[test]
    fn only_a_lagging_replica_shrinks_its_fetches_after_a_slow_response() {
        for (took_ms, is_behind, expected) in [
            (10_000, true, 50_000),
            (10_000, false, CONFIGURED),
            (1_000, true, CONFIGURED),
            (5_000_000, true, 1024),
        ] {
            let mut limit = FetchSizeLimit::default();
            limit.on_bytes_arrived(ms(0), 1_000_000);
            limit.on_response(ms(took_ms), is_behind, TARGET_MS);
            limit.before_new_request();
            assert_eq!(limit.max_bytes(CONFIGURED), expected, "{took_ms} ms");
        }
    }

    #[test]
    fn size_shrinks_after_a_lost_response_and_recovers_with_quick_ones() {
        let mut limit = FetchSizeLimit::default();
        limit.on_bytes_arrived(ms(0), 80_000);
        limit.before_new_request();
        assert_eq!(limit.max_bytes(CONFIGURED), 40_000);
        limit.on_bytes_arrived(ms(0), 39_000);
        limit.on_response(ms(400), true, TARGET_MS);
        assert_eq!(limit.max_bytes(CONFIGURED), 40_000, "the size fits");
        limit.on_response(ms(400), true, TARGET_MS);
        assert_eq!(limit.max_bytes(CONFIGURED), 80_000);
        (0..20).for_each(|_| limit.on_response(ms(400), true, TARGET_MS));
        assert_eq!(limit.max_bytes(CONFIGURED), CONFIGURED);
        assert!(!limit.is_adapting());
    }
}
