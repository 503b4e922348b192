//! Recognizes packet loss on the link to the leader from the duration of Fetches.
//!
//! TCP repairs a loss quickly if later packets reveal it. With one Fetch in flight no packet
//! follows, so each loss waits for the retransmission timeout, which is at least 200 ms on Linux.
//! With pipelining, the next Fetch or response reveals the loss within a few milliseconds. But
//! pipelining costs CPU time, so a fast link should use it only while it loses packets.
//!
//! A link counts as lossy after several timeouts within half a minute. One pause of either machine
//! is not enough, however many Fetches it delays. Pipelining hides most further losses, so the
//! verdict lasts for minutes. If it expires too early, a few slow Fetches restore it.

use quorate_raft::Instant;

/// The round-trip time from which a Fetch has probably waited for TCP's retransmission timeout.
const RETRANSMISSION_TIMEOUT_US: u64 = 190_000;

/// The response size from which a slow link can explain such a round trip without any loss.
const LARGE_RESPONSE_BYTES: u64 = 64 << 10;

/// The period within which three timeouts mark the link as lossy.
const DETECTION_PERIOD_MS: u64 = 30_000;

/// How long a link counts as lossy after the last detection.
const LOSSY_PERIOD_MS: u64 = 300_000;

#[derive(Default)]
pub(super) struct LossDetector {
    /// The end times of the last two timeouts, the older one first.
    recent_timeouts: [Option<Instant>; 2],
    lossy_until: Instant,
}

impl LossDetector {
    /// Records a Fetch whose response of `bytes` bytes has arrived at `now`. `round_trip_us`
    /// excludes the time for which the leader held the Fetch.
    #[inline]
    pub(super) fn on_response(
        &mut self,
        sent: Instant,
        now: Instant,
        round_trip_us: u64,
        bytes: u64,
    ) {
        if round_trip_us < RETRANSMISSION_TIMEOUT_US || bytes >= LARGE_RESPONSE_BYTES {
            return;
        }
        let [older, newer] = self.recent_timeouts;
        // Fetches that were in flight together were delayed by the same event.
        if newer.is_some_and(|ended| sent < ended) {
            return;
        }
        if older.is_some_and(|ended| now.ms_since(ended) <= DETECTION_PERIOD_MS) {
            self.lossy_until = now.plus_ms(LOSSY_PERIOD_MS);
        }
        self.recent_timeouts = [newer, Some(now)];
    }

    pub(super) fn is_lossy(&self, now: Instant) -> bool {
        now < self.lossy_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The send time and the round trip of each Fetch, in milliseconds.
    type Fetches<'a> = &'a [(u64, u64)];

    #[test]
    fn only_repeated_timeouts_mark_a_link_as_lossy_and_only_for_minutes() {
        let timeouts = [(0, 204), (1_000, 204), (2_000, 204)];
        let renewed = [timeouts, [(200_000, 204), (201_000, 410), (202_000, 204)]].concat();
        let cases: [(&str, Fetches, u64, u64, bool); 9] = [
            ("three timeouts", &timeouts, 100, 3_000, true),
            ("two timeouts", &timeouts[..2], 100, 3_000, false),
            ("large responses", &timeouts, 1 << 20, 3_000, false),
            (
                "jitter",
                &[(0, 150), (500, 150), (900, 150)],
                100,
                3_000,
                false,
            ),
            (
                "one pause",
                &[(0, 900), (1, 900), (2, 900)],
                100,
                3_000,
                false,
            ),
            (
                "rare",
                &[(0, 204), (20_000, 204), (40_000, 204)],
                100,
                41_000,
                false,
            ),
            ("hidden by pipelining", &timeouts, 100, 290_000, true),
            ("healed", &timeouts, 100, 310_000, false),
            ("renewed", &renewed, 100, 490_000, true),
        ];
        for (name, fetches, bytes, asked_at_ms, is_lossy) in cases {
            let at = |ms| Instant(0).plus_ms(ms);
            let mut detector = LossDetector::default();
            for (sent_ms, ms) in fetches {
                detector.on_response(at(*sent_ms), at(sent_ms + ms), ms * 1000, bytes);
            }
            assert_eq!(detector.is_lossy(at(asked_at_ms)), is_lossy, "{name}");
        }
    }
}
