//! Measures one voter's speed, and collects the reports of the others.
//!
//! On each tick of a timer, the voter probes all others. The lateness of that timer shows how long
//! a request waits while the process does not run, whether a CPU quota, a hypervisor or a signal
//! has stopped it.
//!
//! A steady quorum ticks once a second, however far apart its voters are. A late timer or a changed
//! round trip makes the voter tick twenty times a second for a while, and its probes ask the others
//! to do the same. Random intervals keep the ticks from locking onto a periodic fault.

use super::NOTICEABLE_DELAY_US;
use super::report::{
    BURST_BYTES_MAX, BurstTest, HostLoad, NodeSpeed, OutgoingProbe, RoundTrip, SpeedProbe,
    SpeedReport,
};
use super::window::RecentDelays;
use crate::node_map::NodeMap;
use crate::rng::Rng;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, Peer};

/// The least length of a period of measurement, and the time between ticks in a steady quorum.
const PERIOD_MS: u64 = 1_000;

/// The mean time between ticks after a change.
const URGENT_INTERVAL_MS: u64 = 50;

/// How long a voter ticks often after a change.
const URGENT_FOR_MS: u64 = 3_000;

/// How long a probe may take, including the setup of a connection to a distant voter.
pub const SPEED_PROBE_TIMEOUT_MS: u64 = 10_000;

/// The longest pause between the probes of a voter that does not report, such as a Kafka node.
const RETRY_MAX_MS: u64 = 60_000;

/// The age at which a voter's report is no longer used.
const REPORT_TTL_MS: u64 = 5_000;

/// How long an idle voter still reports the duration of its last flushes.
const FLUSH_TTL_MS: u64 = 60_000;

/// The interval over which the peak of a voter's traffic is measured.
const TRAFFIC_INTERVAL_MS: u64 = 100;

/// How long a burst test lasts. A traffic shaper lets an idle link exceed its rate for a while, so
/// a single burst would pass where the leader's steady traffic does not.
const BURST_TEST_MS: u64 = 2_500;

/// A burst test that the leader has asked this voter to run.
#[derive(Clone, Copy, Debug)]
struct BurstRun {
    test: BurstTest,
    ends_at: Instant,
    /// The duration of the bursts, in which the last few count most.
    recent_us: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct PendingProbe {
    number: u64,
    sent_at: Instant,
    /// The number of the burst test that this probe runs, if any.
    burst_number: Option<u64>,
}

/// The measurements of the link to another voter, and that voter's last report.
#[derive(Clone, Debug, Default)]
struct PeerMeter {
    pending_probe: Option<PendingProbe>,
    /// Whether the last probe has succeeded. Otherwise the next one includes a connection's setup.
    is_connected: bool,
    consecutive_failures: u32,
    retry_at: Instant,
    round_trips: RecentDelays,
    last_report: Option<(Instant, SpeedReport)>,
}

impl PeerMeter {
    fn on_failure(&mut self, now: Instant) {
        let pause_ms = PERIOD_MS << self.consecutive_failures.min(16);
        *self = Self {
            consecutive_failures: self.consecutive_failures.saturating_add(1),
            retry_at: now.plus_ms(pause_ms.min(RETRY_MAX_MS)),
            ..Self::default()
        };
    }

    /// Returns the recent round trips. A probe that is overdue counts with its age.
    fn round_trip(&self, now: Instant, interval_us: u64) -> Option<RoundTrip> {
        let mut delays = self.round_trips;
        let timed = self.pending_probe.filter(|one| one.burst_number.is_none());
        let age_us = timed.map_or(0, |probe| now.us_since(probe.sent_at));
        // Without other measurements, a young probe would pass for a very short round trip.
        let overdue_us = delays.mean_us().unwrap_or(PERIOD_MS * 1000);
        if self.is_connected && age_us > overdue_us {
            delays.record(age_us, interval_us);
        }
        Some(RoundTrip {
            mean_us: delays.mean_us()?,
            shortest_us: delays.shortest_us()?,
        })
    }
}

/// The largest number of bytes that a voter has recently moved within one short interval.
#[derive(Clone, Copy, Debug, Default)]
struct TrafficPeak {
    interval_start: (Instant, HostLoad),
    /// The peaks of the current and the previous period.
    peak_bytes: [u64; 2],
}

impl TrafficPeak {
    fn on_tick(&mut self, now: Instant, load: HostLoad) {
        let (began_at, before) = self.interval_start;
        let sent = load.sent_bytes.saturating_sub(before.sent_bytes);
        let received = load.received_bytes.saturating_sub(before.received_bytes);
        let elapsed_ms = now.ms_since(began_at);
        // Rare ticks cannot tell a burst from steady traffic.
        if elapsed_ms < PERIOD_MS {
            self.peak_bytes[0] = self.peak_bytes[0].max(sent).max(received);
        }
        if elapsed_ms >= TRAFFIC_INTERVAL_MS {
            self.interval_start = (now, load);
        }
    }
}

/// A voter's measurements of itself and of its links.
#[derive(Debug)]
pub(crate) struct SpeedMeter {
    local_id: NodeId,
    rng: Rng,
    next_tick_at: Instant,
    period_began_at: Instant,
    /// The time until which this voter asks the others to tick often.
    urgent_until: Instant,
    /// The time until which other voters have asked this one to tick often.
    peers_urgent_until: Instant,
    stalls: RecentDelays,
    /// The total duration in ns and the number of the flushes in the current period.
    period_flushes: (u64, u64),
    last_flush_period_at: Instant,
    own_speed: NodeSpeed,
    traffic: TrafficPeak,
    peers: NodeMap<PeerMeter>,
    last_probe_number: u64,
    running_burst: Option<BurstRun>,
    finished_burst: Option<(u64, u64)>,
}

impl SpeedMeter {
    pub(crate) fn new(now: Instant, local_id: NodeId, rng: Rng) -> Self {
        Self {
            local_id,
            rng,
            next_tick_at: now.plus_ms(PERIOD_MS),
            period_began_at: now,
            urgent_until: now,
            peers_urgent_until: now,
            stalls: RecentDelays::default(),
            period_flushes: (0, 0),
            last_flush_period_at: now,
            own_speed: NodeSpeed::default(),
            traffic: TrafficPeak::default(),
            peers: NodeMap::new(),
            last_probe_number: 0,
            running_burst: None,
            finished_burst: None,
        }
    }

    pub(crate) fn next_tick_at(&self) -> Instant {
        self.next_tick_at
    }

    #[inline]
    pub(crate) fn record_flush(&mut self, nanos: u64) {
        self.period_flushes.0 += nanos;
        self.period_flushes.1 += 1;
    }

    /// Makes this voter and the others tick often for a while.
    pub(crate) fn measure_often(&mut self, now: Instant) {
        self.urgent_until = now.plus_ms(URGENT_FOR_MS);
        self.tick_soon(now);
    }

    /// Makes the next tick due now.
    pub(crate) fn tick_now(&mut self, now: Instant) {
        self.next_tick_at = self.next_tick_at.min(now);
    }

    fn tick_soon(&mut self, now: Instant) {
        self.next_tick_at = self.next_tick_at.min(now.plus_ms(2 * URGENT_INTERVAL_MS));
    }

    fn is_urgent(&self, now: Instant) -> bool {
        now < self.urgent_until.max(self.peers_urgent_until)
    }

    fn interval_us(&self, now: Instant) -> u64 {
        match self.is_urgent(now) {
            true => URGENT_INTERVAL_MS * 1000,
            false => PERIOD_MS * 1000,
        }
    }

    /// Handles the timer, and returns the probes to send to the other `voters`.
    pub(crate) fn on_tick(
        &mut self,
        now: Instant,
        load: HostLoad,
        voters: Vec<Peer>,
    ) -> Vec<OutgoingProbe> {
        let late_us = now.us_since(self.next_tick_at);
        self.stalls.record(late_us, self.interval_us(now));
        if late_us >= NOTICEABLE_DELAY_US {
            self.measure_often(now);
        }
        let pause_ms = match self.is_urgent(now) {
            true => URGENT_INTERVAL_MS / 2 + self.rng.next_below(URGENT_INTERVAL_MS),
            false => PERIOD_MS + self.rng.next_below(PERIOD_MS / 4),
        };
        self.next_tick_at = now.plus_ms(pause_ms);
        self.own_speed.cpu = load.cpu;
        self.traffic.on_tick(now, load);
        self.peers
            .retain(|id, _| voters.iter().any(|voter| voter.id == *id));
        let probes = voters.into_iter();
        probes.filter_map(|to| self.start_probe(now, to)).collect()
    }

    fn start_probe(&mut self, now: Instant, to: Peer) -> Option<OutgoingProbe> {
        let peer = self.peers.get_or_insert(to.id, PeerMeter::default());
        let is_overdue = |one: PendingProbe| now.ms_since(one.sent_at) >= SPEED_PROBE_TIMEOUT_MS;
        if peer.pending_probe.is_some_and(is_overdue) {
            peer.on_failure(now);
        }
        if peer.pending_probe.is_some() || now < peer.retry_at {
            return None;
        }
        let burst = self.running_burst.map(|run| run.test);
        let burst = burst.filter(|test| test.candidate == to.id && peer.is_connected);
        self.last_probe_number += 1;
        peer.pending_probe = Some(PendingProbe {
            number: self.last_probe_number,
            sent_at: now,
            burst_number: burst.map(|test| test.number),
        });
        Some(OutgoingProbe {
            to,
            number: self.last_probe_number,
            probe: SpeedProbe {
                sender: self.local_id,
                is_urgent: now < self.urgent_until,
                padding_bytes: burst.map_or(0, |test| test.bytes.min(BURST_BYTES_MAX)),
                operator_transfer_epoch: None,
            },
            needs_new_connection: !peer.is_connected,
        })
    }

    /// Handles another voter's probe, which also shows that probing that voter would work.
    pub(crate) fn on_probe(&mut self, now: Instant, probe: &SpeedProbe) {
        let Some(peer) = self.peers.get_mut(&probe.sender) else {
            return;
        };
        peer.retry_at = peer.retry_at.min(now.plus_ms(PERIOD_MS));
        if probe.is_urgent {
            self.peers_urgent_until = now.plus_ms(PERIOD_MS);
            self.tick_soon(now);
        }
    }

    /// Handles the outcome of probe `number`. `report` is `None` if the probe has failed.
    pub(crate) fn on_outcome(&mut self, now: Instant, number: u64, report: Option<SpeedReport>) {
        let interval_us = self.interval_us(now);
        let found = self.peers.iter_mut().find_map(|(id, peer)| {
            let probe = peer.pending_probe.take_if(|probe| probe.number == number)?;
            Some((*id, peer, probe))
        });
        let Some((id, peer, probe)) = found else {
            return;
        };
        let Some(report) = report.filter(|report| report.node == id) else {
            return peer.on_failure(now);
        };
        let took_us = now.us_since(probe.sent_at);
        let usual_us = peer.round_trips.shortest_us().unwrap_or(took_us);
        let is_timed = peer.is_connected && probe.burst_number.is_none();
        if is_timed {
            peer.round_trips.record(took_us, interval_us);
        }
        let wanted_burst = report.wanted_burst;
        (peer.is_connected, peer.consecutive_failures) = (true, 0);
        peer.last_report = Some((now, report));
        if is_timed && took_us.abs_diff(usual_us) >= NOTICEABLE_DELAY_US {
            self.measure_often(now);
        }
        if let Some(number) = probe.burst_number {
            self.on_burst_received(now, number, took_us);
        }
        if let Some(test) = wanted_burst {
            self.on_burst_wanted(now, test);
        }
    }

    fn on_burst_wanted(&mut self, now: Instant, test: BurstTest) {
        let is_running = self.running_burst.is_some_and(|run| run.test == test);
        let is_finished = self.finished_burst.is_some_and(|one| one.0 == test.number);
        if !is_running && !is_finished {
            self.running_burst = Some(BurstRun {
                test,
                ends_at: now.plus_ms(BURST_TEST_MS),
                recent_us: None,
            });
        }
    }

    fn on_burst_received(&mut self, now: Instant, number: u64, took_us: u64) {
        let run = self.running_burst.as_mut();
        let Some(run) = run.filter(|run| run.test.number == number) else {
            return;
        };
        let recent_us = (3 * run.recent_us.unwrap_or(took_us) + took_us) / 4;
        run.recent_us = Some(recent_us);
        if now >= run.ends_at {
            (self.running_burst, self.finished_burst) = (None, Some((number, recent_us)));
        }
    }

    /// Returns the length of the current period in ms, if it is long enough to end.
    pub(crate) fn finished_period_ms(&self, now: Instant) -> Option<u64> {
        let length_ms = now.ms_since(self.period_began_at);
        (length_ms >= PERIOD_MS).then_some(length_ms.min(2 * PERIOD_MS))
    }

    pub(crate) fn begin_period(&mut self, now: Instant) {
        let length_us = now.us_since(self.period_began_at).max(1);
        self.period_began_at = now;
        let (flush_ns, flush_count) = core::mem::take(&mut self.period_flushes);
        if let Some(mean_ns) = flush_ns.checked_div(flush_count) {
            (self.own_speed.flush_us, self.last_flush_period_at) = (mean_ns / 1000, now);
        } else if now.ms_since(self.last_flush_period_at) >= FLUSH_TTL_MS {
            self.own_speed.flush_us = 0;
        }
        self.own_speed.disk_busy_per_mille = u32::try_from(flush_ns / length_us).unwrap_or(1000);
        self.traffic.peak_bytes = [0, self.traffic.peak_bytes[0]];
        self.stalls.begin_period();
        for peer in self.peers.values_mut() {
            peer.round_trips.begin_period();
        }
    }

    /// Returns the most bytes that this voter has lately sent or received in a tenth of a second.
    /// They are measured only while the voter ticks often.
    pub(crate) fn peak_traffic_bytes(&self) -> u64 {
        self.traffic.peak_bytes[0].max(self.traffic.peak_bytes[1])
    }

    /// Returns this voter's measurements, without the fields that only the replica knows.
    pub(crate) fn own_report(&self, now: Instant) -> SpeedReport {
        let interval_us = self.interval_us(now);
        let round_trips = self.peers.iter().filter_map(|(id, peer)| {
            let round_trip = peer.round_trip(now, interval_us)?;
            Some((*id, round_trip))
        });
        SpeedReport {
            node: self.local_id,
            speed: NodeSpeed {
                stall_us: self.stalls.mean_us().unwrap_or(0),
                ..self.own_speed
            },
            round_trips: round_trips.collect(),
            finished_burst: self.finished_burst,
            ..SpeedReport::default()
        }
    }

    /// Returns the recent reports of the other voters.
    pub(crate) fn peer_reports(&self, now: Instant) -> impl Iterator<Item = &SpeedReport> {
        let reports = self.peers.values().flat_map(|peer| &peer.last_report);
        reports
            .filter(move |(at, _)| now.ms_since(*at) < REPORT_TTL_MS)
            .map(|(_, report)| report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Endpoint;

    /// Node 1, whose probes reach node 2.
    struct Prober {
        meter: SpeedMeter,
        now: Instant,
    }

    impl Prober {
        fn new() -> Self {
            let now = Instant::default();
            let meter = SpeedMeter::new(now, 1, Rng::new(1));
            Self { meter, now }
        }

        /// Runs for `seconds`, and returns the number of probes. Each gets the report of node
        /// `responder` after `round_trip_ms`.
        fn run(&mut self, seconds: u64, responder: Option<NodeId>, round_trip_ms: u64) -> usize {
            let (end, mut count) = (self.now.plus_ms(seconds * 1000), 0);
            while self.meter.next_tick_at() < end {
                self.now = self.meter.next_tick_at();
                let endpoint = Endpoint::new("h", 1);
                let voters = [Peer { id: 2, endpoint }].to_vec();
                for probe in self.meter.on_tick(self.now, HostLoad::default(), voters) {
                    let report = responder.map(|node| SpeedReport {
                        node,
                        ..SpeedReport::default()
                    });
                    let arrival = self.now.plus_ms(round_trip_ms);
                    self.meter.on_outcome(arrival, probe.number, report);
                    count += 1;
                }
                if self.meter.finished_period_ms(self.now).is_some() {
                    self.meter.begin_period(self.now);
                }
            }
            count
        }
    }

    #[test]
    fn steady_link_is_probed_rarely_at_any_distance_and_a_change_often() {
        let mut prober = Prober::new();
        assert!((48..=60).contains(&prober.run(60, Some(2), 1)));
        assert!(prober.run(10, Some(2), 100) > 50);
        assert!((48..=60).contains(&prober.run(60, Some(2), 100)));
        let (peer, round_trip) = prober.meter.own_report(prober.now).round_trips[0];
        assert_eq!((peer, round_trip.mean_us), (2, 100_000));
    }

    fn start_probe(meter: &mut SpeedMeter, now: Instant) -> OutgoingProbe {
        let endpoint = Endpoint::new("h", 1);
        let voters = [Peer { id: 2, endpoint }].to_vec();
        meter.on_tick(now, HostLoad::default(), voters).remove(0)
    }

    #[test]
    fn probe_in_flight_is_no_measurement_until_it_is_overdue() {
        let Prober { mut meter, now } = Prober::new();
        let report = SpeedReport {
            node: 2,
            ..SpeedReport::default()
        };
        let connecting = start_probe(&mut meter, now);
        meter.on_outcome(now, connecting.number, Some(report));
        start_probe(&mut meter, now);
        assert_eq!(meter.own_report(now.plus_ms(40)).round_trips, []);
        let (_, overdue) = meter.own_report(now.plus_ms(1_500)).round_trips[0];
        assert_eq!(overdue.mean_us, 1_500_000);
    }

    #[test]
    fn burst_test_outlasts_the_credit_of_a_traffic_shaper_and_runs_once() {
        let Prober { mut meter, mut now } = Prober::new();
        let report = SpeedReport {
            node: 2,
            wanted_burst: Some(BurstTest {
                number: 7,
                candidate: 2,
                bytes: 50_000,
            }),
            ..SpeedReport::default()
        };
        let mut bursts = 0;
        for _ in 0..200 {
            let outgoing = start_probe(&mut meter, now);
            bursts += u32::from(outgoing.probe.padding_bytes > 0);
            let took_ms = if bursts > 20 { 100 } else { 1 };
            meter.on_outcome(now.plus_ms(took_ms), outgoing.number, Some(report.clone()));
            now = now.plus_ms(took_ms.max(URGENT_INTERVAL_MS));
        }
        let (number, took_us) = meter.own_report(now).finished_burst.unwrap();
        assert!(number == 7 && took_us > 90_000, "{took_us}");
        assert!((30..40).contains(&bursts), "{bursts}");
    }

    #[test]
    fn voter_without_reports_or_at_a_wrong_address_stays_unmeasured_and_is_rarely_asked() {
        for responder in [None, Some(3)] {
            let mut prober = Prober::new();
            assert!(prober.run(600, responder, 1) < 20);
            assert_eq!(prober.meter.own_report(prober.now).round_trips, []);
            assert_eq!(prober.meter.peer_reports(prober.now).count(), 0);
            let probe = SpeedProbe {
                sender: 2,
                ..SpeedProbe::default()
            };
            prober.meter.on_probe(prober.now, &probe);
            assert!(prober.run(5, Some(2), 1) >= 2, "it was upgraded");
        }
    }
}
