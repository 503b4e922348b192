//! Adapts the bytes that a lane has in flight to the speed of its connection.
//!
//! A write cannot overtake bytes that are already on their way. On a slow link, a fixed limit would
//! therefore make a heartbeat wait for seconds. So the limit doubles in each round trip while
//! responses are prompt, and halves while they show that batches are queueing up.

use std::time::Duration;

const WINDOW_BYTES_MIN: usize = 64 << 10;

/// The highest limit, which bounds the client's memory.
const WINDOW_BYTES_MAX: usize = 4 << 20;

/// The time that a response may take beyond twice the fastest one.
const QUEUEING_DELAY_MAX: Duration = Duration::from_millis(100);

pub(super) struct SendWindow {
    in_flight_bytes: usize,
    limit_bytes: usize,
    min_round_trip: Duration,
}

impl SendWindow {
    pub(super) fn new() -> Self {
        Self {
            in_flight_bytes: 0,
            limit_bytes: WINDOW_BYTES_MIN,
            min_round_trip: Duration::MAX,
        }
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.in_flight_bytes < self.limit_bytes
    }

    /// Returns the size limit for a merged batch at which a few of them fill the window.
    pub(super) fn batch_bytes_max(&self) -> usize {
        self.limit_bytes / 4
    }

    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.in_flight_bytes += bytes;
    }

    pub(super) fn on_response(&mut self, bytes: usize, latency: Duration) {
        self.min_round_trip = self.min_round_trip.min(latency);
        if latency > 2 * self.min_round_trip + QUEUEING_DELAY_MAX {
            self.limit_bytes = self
                .limit_bytes
                .saturating_sub(bytes / 2)
                .max(WINDOW_BYTES_MIN);
        } else if self.in_flight_bytes >= self.limit_bytes / 4 {
            // A light load says nothing about the speed of the link.
            self.limit_bytes = (self.limit_bytes + bytes).min(WINDOW_BYTES_MAX);
        }
        self.in_flight_bytes -= bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    /// Returns the most bytes in flight when a backlog is sent over a link with 10 ms of latency.
    fn peak_bytes(bytes_per_s: f64) -> usize {
        let mut window = SendWindow::new();
        let mut sent = VecDeque::new();
        let mut now = 0.0;
        let mut link_free_at = 0.0_f64;
        let mut peak = 0;
        for _ in 0..10_000 {
            while window.has_capacity() {
                link_free_at = link_free_at.max(now) + 10_000.0 / bytes_per_s;
                sent.push_back((now, link_free_at + 0.01));
                window.on_sent(10_000);
            }
            peak = peak.max(window.in_flight_bytes);
            let (sent_at, answered_at) = sent.pop_front().unwrap();
            now = answered_at;
            window.on_response(10_000, Duration::from_secs_f64(now - sent_at));
        }
        peak
    }

    #[test]
    fn send_window_bounds_queueing_delay_on_slow_links_and_opens_fully_on_fast_links() {
        assert!(peak_bytes(250_000.0) < 125_000);
        assert!(peak_bytes(1_250_000.0) < 625_000);
        assert!(peak_bytes(1e9) >= WINDOW_BYTES_MAX);
    }
}
