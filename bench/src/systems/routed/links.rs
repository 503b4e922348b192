//! A model of the links between hosts, which decides whether and when each packet arrives.
//!
//! Each direction between two hosts has its own delay and probability of loss. In addition, the
//! packets from one host to the voters can share a bottleneck. It sends them one after the other at
//! a fixed rate, and drops those that would wait too long, as a router with a full queue does.

use std::ops::Range;
use std::time::{Duration, Instant};

/// The index of a host.
pub(crate) type Host = usize;

/// The hosts of the three voters.
pub(crate) const VOTERS: Range<Host> = 0..3;
/// The host of the measured clients.
pub(crate) const CLIENTS: Host = 3;
/// The host of the clients that send bulk data, which must not share a queue with the others.
pub(crate) const BULK_CLIENTS: Host = 4;
pub(super) const HOST_COUNT: usize = 5;

/// The longest time that a packet waits for a bottleneck.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(100);

/// One direction between two hosts.
#[derive(Clone, Copy, Default)]
struct Path {
    delay: Duration,
    loss: f64,
}

#[derive(Clone, Copy)]
struct Bottleneck {
    bytes_per_s: f64,
    /// The time at which the last queued packet will have been sent.
    busy_until: Option<Instant>,
}

/// The state of all links. By default, they deliver each packet at once.
#[derive(Default)]
pub(crate) struct Links {
    /// The paths, indexed by source and destination.
    paths: [[Path; HOST_COUNT]; HOST_COUNT],
    bottlenecks: [Option<Bottleneck>; HOST_COUNT],
    random: fastrand::Rng,
}

impl Links {
    /// Delays the packets between two hosts by half of `round_trip` in each direction.
    pub(crate) fn set_round_trip(&mut self, one: Host, other: Host, round_trip: Duration) {
        self.paths[one][other].delay = round_trip / 2;
        self.paths[other][one].delay = round_trip / 2;
    }

    /// Drops each packet between two hosts with the given probability, in both directions.
    pub(crate) fn set_loss(&mut self, one: Host, other: Host, probability: f64) {
        self.paths[one][other].loss = probability;
        self.paths[other][one].loss = probability;
    }

    /// Limits the total rate at which `host` sends to the voters.
    pub(crate) fn limit_rate_to_voters(&mut self, host: Host, bits_per_s: f64) {
        self.bottlenecks[host] = Some(Bottleneck {
            bytes_per_s: bits_per_s / 8.0,
            busy_until: None,
        });
    }

    /// Returns when a packet that is sent `now` arrives, or `None` if it is lost.
    pub(crate) fn arrival(
        &mut self,
        source: Host,
        destination: Host,
        bytes: usize,
        now: Instant,
    ) -> Option<Instant> {
        let sent_at = match &mut self.bottlenecks[source] {
            Some(bottleneck) if VOTERS.contains(&destination) => bottleneck.enqueue(bytes, now)?,
            _ => now,
        };
        let path = self.paths[source][destination];
        (self.random.f64() >= path.loss).then(|| sent_at + path.delay)
    }
}

impl Bottleneck {
    /// Returns when the packet will have been sent, or `None` if the queue is full.
    fn enqueue(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        let start = self.busy_until.map_or(now, |until| until.max(now));
        if start - now > QUEUE_TIME_MAX {
            return None;
        }
        self.busy_until = Some(start + Duration::from_secs_f64(bytes as f64 / self.bytes_per_s));
        self.busy_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_trip_is_split_between_both_directions_of_one_link() {
        let (mut links, now) = (Links::default(), Instant::now());
        links.set_round_trip(0, 1, Duration::from_millis(100));
        let delayed = Some(now + Duration::from_millis(50));
        assert_eq!(links.arrival(0, 1, 100, now), delayed);
        assert_eq!(links.arrival(1, 0, 100, now), delayed);
        assert_eq!(links.arrival(1, 2, 100, now), Some(now));
    }

    #[test]
    fn a_lossy_link_drops_its_share_of_the_packets() {
        let (mut links, now) = (Links::default(), Instant::now());
        links.random.seed(1);
        links.set_loss(0, 1, 0.1);
        let arrivals = (0..10_000).map(|_| links.arrival(1, 0, 100, now));
        let lost = arrivals.filter(Option::is_none).count();
        assert!((900..1100).contains(&lost), "{lost}");
    }

    #[test]
    fn packets_to_both_followers_share_a_bottleneck_that_drops_when_its_queue_is_full() {
        let (mut links, now) = (Links::default(), Instant::now());
        links.limit_rate_to_voters(0, 4e6);
        let after = |ms| Some(now + Duration::from_millis(ms));
        assert_eq!(links.arrival(0, 1, 30_000, now), after(60));
        assert_eq!(links.arrival(0, 2, 30_000, now), after(120));
        assert_eq!(links.arrival(0, 1, 100, now), None);
        assert_eq!(links.arrival(0, CLIENTS, 100, now), Some(now));
    }
}
