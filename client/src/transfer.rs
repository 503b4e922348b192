//! Lets large requests and responses finish on a slow or lossy link.
//!
//! Fixed timeouts would abort such a transfer, and its retry would fail in the same way. So each
//! connection observes its own progress, with three effects:
//!
//! - The time in which a long transfer makes progress does not count toward deadlines. The start of
//!   each transfer does count, so calls still expire under overload and in an outage.
//! - Fetches ask for no more than the link delivers in about two seconds, and for half as much as
//!   had arrived when a response broke off. Little is then lost with a connection, and other reads
//!   do not wait long behind a Fetch.
//! - A request that the socket has accepted may still wait in the kernel, a router or a proxy,
//!   where the client cannot see it move. Once an upload has been slow or has timed out, the wait
//!   for a response therefore grows with the size of the requests. On a fast link it does not, so
//!   that a dead connection is replaced quickly.
//!
//! The connections of a client share what they learn, because a retry uses a new connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// The duration from which a transfer counts as slow.
const SLOW_TRANSFER_TIME: Duration = Duration::from_millis(250);

/// The time in which the response to a Fetch should arrive, from its first byte to its last.
const FETCH_TIME_TARGET: Duration = Duration::from_secs(2);

const FETCH_BYTES_MIN: usize = 16 << 10;
const FETCH_BYTES_MAX: usize = i32::MAX as usize;

/// The slowest upload that is waited for. A node closes a connection that sends more slowly.
const UPLOAD_BYTES_PER_S_MIN: usize = 16 << 10;

/// The size from which the fate of an upload says something about the speed of the link.
const LARGE_UPLOAD_BYTES: usize = 32 << 10;

/// The longest extra wait for a slow upload, as a multiple of the response timeout.
const UPLOAD_WAIT_TIMEOUTS_MAX: u32 = 5;

/// What the connections of one client have learned about the link to the quorum.
pub(crate) struct LinkEstimate {
    fetch_bytes_max: AtomicUsize,
    is_upload_slow: AtomicBool,
}

impl Default for LinkEstimate {
    fn default() -> Self {
        Self {
            fetch_bytes_max: AtomicUsize::new(FETCH_BYTES_MAX),
            is_upload_slow: AtomicBool::new(false),
        }
    }
}

impl LinkEstimate {
    fn set_fetch_bytes_max(&self, bytes: usize) {
        let bytes = bytes.clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX);
        self.fetch_bytes_max.store(bytes, Relaxed);
    }
}

/// The bytes that have moved in one direction since the last response.
#[derive(Default)]
struct Flow {
    bytes: usize,
    started_at: Option<Instant>,
    /// The time from the start to the latest progress.
    duration: Duration,
}

impl Flow {
    /// Records progress, and returns the time that it adds to the slow part of the transfer.
    fn advance(&mut self, now: Instant) -> Duration {
        let duration = now - *self.started_at.get_or_insert(now);
        let before = std::mem::replace(&mut self.duration, duration);
        duration.saturating_sub(before.max(SLOW_TRANSFER_TIME))
    }
}

/// The progress of one connection toward its next response.
pub(crate) struct TransferProgress {
    link: Arc<LinkEstimate>,
    upload: Flow,
    download: Flow,
    /// The bytes written since the connection last had no request in flight.
    unanswered_bytes: usize,
    slow_time: Duration,
}

impl TransferProgress {
    pub(crate) fn new(link: Arc<LinkEstimate>) -> Self {
        Self {
            link,
            upload: Flow::default(),
            download: Flow::default(),
            unanswered_bytes: 0,
            slow_time: Duration::ZERO,
        }
    }

    /// Returns the size to ask for in a Fetch whose caller accepts `wanted` bytes.
    pub(crate) fn fetch_bytes(&self, wanted: i32) -> i32 {
        let limit = self.link.fetch_bytes_max.load(Relaxed);
        wanted.min(i32::try_from(limit).unwrap_or(i32::MAX))
    }

    /// Returns how long the server may be silent, given the response `timeout`.
    pub(crate) fn silence_limit(&self, timeout: Duration) -> Duration {
        if !self.link.is_upload_slow.load(Relaxed) {
            return timeout;
        }
        let upload_time =
            Duration::from_secs_f64(self.unanswered_bytes as f64 / UPLOAD_BYTES_PER_S_MIN as f64);
        timeout.saturating_add(upload_time.min(timeout.saturating_mul(UPLOAD_WAIT_TIMEOUTS_MAX)))
    }

    /// Returns the time since the last call that must not count toward deadlines.
    pub(crate) fn take_slow_time(&mut self) -> Duration {
        std::mem::take(&mut self.slow_time)
    }

    /// Records that the socket has accepted `bytes`. If `was_blocked`, it had been full.
    pub(crate) fn on_written(&mut self, bytes: usize, was_blocked: bool, now: Instant) {
        self.upload.bytes += bytes;
        self.unanswered_bytes = self.unanswered_bytes.saturating_add(bytes);
        self.upload.started_at.get_or_insert(now);
        if was_blocked {
            self.slow_time += self.upload.advance(now);
            if self.upload.duration > SLOW_TRANSFER_TIME {
                self.link.is_upload_slow.store(true, Relaxed);
            }
        }
    }

    pub(crate) fn on_received(&mut self, bytes: usize, now: Instant) {
        self.download.bytes += bytes;
        self.slow_time += self.download.advance(now);
        if self.download.duration > FETCH_TIME_TARGET {
            let share = FETCH_TIME_TARGET.div_duration_f64(self.download.duration);
            self.link
                .set_fetch_bytes_max((self.download.bytes as f64 * share) as usize);
        }
    }

    /// Records a complete response. If `is_last`, no other request is in flight.
    pub(crate) fn on_response(&mut self, is_last: bool) {
        let upload = std::mem::take(&mut self.upload);
        let download = std::mem::take(&mut self.download);
        let limit = self.link.fetch_bytes_max.load(Relaxed);
        if download.bytes >= limit / 2 && download.duration < FETCH_TIME_TARGET / 2 {
            self.link.set_fetch_bytes_max(limit.saturating_mul(2));
        }
        if upload.bytes >= LARGE_UPLOAD_BYTES
            && let Some((sent_at, answered_at)) = upload.started_at.zip(download.started_at)
            && answered_at - sent_at < SLOW_TRANSFER_TIME
            // A small request may have been answered while a large one is still being sent.
            && is_last
        {
            self.link.is_upload_slow.store(false, Relaxed);
        }
        if is_last {
            self.unanswered_bytes = 0;
        }
    }

    /// Adapts the next attempt after the connection has failed.
    pub(crate) fn on_failure(&self, has_timed_out: bool) {
        if self.download.bytes > 0 {
            let limit = self.link.fetch_bytes_max.load(Relaxed);
            self.link
                .set_fetch_bytes_max(limit.min(self.download.bytes / 2));
        }
        if has_timed_out && self.unanswered_bytes >= LARGE_UPLOAD_BYTES {
            self.link.is_upload_slow.store(true, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    /// Receives `pieces` of 1,000 bytes, one every `step_ms`.
    fn receive(progress: &mut TransferProgress, pieces: u32, step_ms: u64) {
        let start = Instant::now();
        for piece in 0..pieces {
            progress.on_received(1000, start + piece * Duration::from_millis(step_ms));
        }
    }

    #[test]
    fn fetch_size_follows_the_speed_of_the_link_down_and_up() {
        let mut progress = TransferProgress::new(Arc::default());
        receive(&mut progress, 1000, 40);
        progress.on_response(true);
        assert!((49_000..51_000).contains(&progress.fetch_bytes(4 << 20)));
        // Small responses say nothing about the speed.
        receive(&mut progress, 1, 0);
        progress.on_response(true);
        assert!(progress.fetch_bytes(4 << 20) < 51_000);
        for _ in 0..7 {
            let pieces = progress.fetch_bytes(4 << 20).unsigned_abs() / 1000;
            receive(&mut progress, pieces, 0);
            progress.on_response(true);
        }
        assert_eq!(progress.fetch_bytes(4 << 20), 4 << 20);
    }

    #[test]
    fn next_connection_fetches_half_of_what_arrived_before_a_break() {
        let link = Arc::<LinkEstimate>::default();
        let mut broken = TransferProgress::new(Arc::clone(&link));
        broken.on_failure(true);
        assert_eq!(broken.fetch_bytes(4 << 20), 4 << 20);
        receive(&mut broken, 300, 0);
        broken.on_failure(false);
        assert_eq!(TransferProgress::new(link).fetch_bytes(4 << 20), 150_000);
    }

    #[test]
    fn only_the_slow_part_of_a_transfer_is_exempt_from_deadlines() {
        let mut progress = TransferProgress::new(Arc::default());
        for _ in 0..100 {
            receive(&mut progress, 10, 20);
            progress.on_response(false);
        }
        assert_eq!(progress.take_slow_time(), Duration::ZERO);
        receive(&mut progress, 101, 100);
        assert_eq!(progress.take_slow_time(), Duration::from_millis(9750));
        // A hung server's kernel also accepts small requests.
        let start = Instant::now();
        progress.on_written(100, false, start);
        progress.on_written(100, false, start + TIMEOUT);
        assert_eq!(progress.take_slow_time(), Duration::ZERO);
    }

    #[test]
    fn large_request_gets_more_time_from_a_timeout_until_a_prompt_response() {
        let link = Arc::<LinkEstimate>::default();
        let now = Instant::now();
        let upload = |bytes| {
            let mut progress = TransferProgress::new(Arc::clone(&link));
            progress.on_written(bytes, false, now);
            progress
        };
        let limit_s = |bytes| upload(bytes).silence_limit(TIMEOUT).as_secs();
        upload(100).on_failure(true);
        upload(160 << 10).on_failure(false);
        assert_eq!(limit_s(160 << 10), 5);
        upload(160 << 10).on_failure(true);
        assert_eq!([100, 160 << 10, 8 << 20].map(limit_s), [5, 15, 30]);
        let mut prompt = upload(160 << 10);
        prompt.on_received(50, now);
        prompt.on_response(true);
        assert_eq!(limit_s(160 << 10), 5);
    }
}
