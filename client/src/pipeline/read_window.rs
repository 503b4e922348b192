//! Limits the reads in flight to those that the link and the leader serve promptly.
//!
//! A request that has been sent takes its share of the link even after its caller has given up. So
//! a backlog has to wait in the client, where it can still be shed.

use std::time::Duration;

const IN_FLIGHT_READS_MIN: usize = 4;
const IN_FLIGHT_READS_INITIAL: usize = 64;
const IN_FLIGHT_READS_MAX: usize = 256;

/// The longest time that a request should wait behind the others in flight.
const QUEUEING_DELAY_MAX: Duration = Duration::from_millis(200);

pub(super) struct ReadWindow {
    pub(super) in_flight_limit: usize,
    queueing_delay_max: Duration,
    /// The shortest round trip on this connection.
    min_round_trip: Duration,
}

impl ReadWindow {
    pub(super) fn new(deadline: Duration) -> Self {
        Self {
            in_flight_limit: IN_FLIGHT_READS_INITIAL,
            queueing_delay_max: QUEUEING_DELAY_MAX.min(deadline / 8),
            min_round_trip: Duration::MAX,
        }
    }

    pub(super) fn on_disconnect(&mut self) {
        self.min_round_trip = Duration::MAX;
    }

    /// Adapts the limit to the `latency` of a request that was the last of `depth` in flight.
    pub(super) fn on_response(&mut self, depth: usize, latency: Duration) {
        self.min_round_trip = self.min_round_trip.min(latency);
        let allowed = self.min_round_trip + self.queueing_delay_max;
        if latency > allowed {
            let served_in_time = depth as f64 * allowed.div_duration_f64(latency);
            self.in_flight_limit = IN_FLIGHT_READS_MIN.max(served_in_time as usize);
        } else if 2 * depth > self.in_flight_limit {
            self.in_flight_limit = IN_FLIGHT_READS_MAX.min(self.in_flight_limit + 1);
        }
    }
}
