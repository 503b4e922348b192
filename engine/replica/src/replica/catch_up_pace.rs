//! Slows the catch-up of lagging replicas while it delays commits.
//!
//! Catch-up shares the leader's network link with commits. No fixed rate fits every link, so the
//! leader times some of its commits. While no replica catches up, they give the usual latency.
//! During a catch-up, each commit that takes much longer lowers the rate, and each other commit
//! raises it again. The pace applies to finished responses, so it is the same for records from
//! memory, records from disk and snapshots. `catch_up.rs` also limits the disk reads.
//!
//! The pace never endangers replication:
//!
//! - Records in memory are paced only for a replica that lacks what was committed a second ago.
//!   Healthy followers and observers never do, however many they are.
//! - Each replica may receive twice the append rate plus [`BYTES_PER_S_MIN`], so it catches up.
//! - No response waits longer than a parked Fetch does, so no replica suspects its leader.
//! - Nothing is paced without client appends, or while a commit is stalled, because that commit may
//!   be waiting for the lagging voter.

use quorate_raft::{Instant, Offset};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;

/// The lowest rate for each replica, on top of twice the append rate.
const BYTES_PER_S_MIN: u64 = 1 << 20;

/// The longest time for which a response waits.
const DELAY_MAX_NS: u64 = 100 * MS;

/// The shortest time between the starts of two timed commits.
const SAMPLE_INTERVAL_MS: u64 = 10;

/// How long clients count as active after a timed append, and a catch-up after a response.
const ACTIVITY_WINDOW_MS: u64 = 1_000;

/// The age of the committed records that a replica must lack in order to count as lagging.
const LAG_MIN_MS: u64 = 1_000;

/// A commit is late if it takes twice the usual latency plus this time.
const LATE_SLACK_NS: u64 = 5 * MS;

/// A commit is stalled if it takes four times the usual latency plus this time.
const STALL_SLACK_NS: u64 = 250 * MS;

/// The smallest size to which a response is limited.
const RESPONSE_BYTES_MIN: u64 = 32 << 10;

/// The rate at which a leader sends to all lagging replicas together.
#[derive(Debug)]
pub(super) struct CatchUpPace {
    bytes_per_s_max: u64,
    /// The current rate, if late commits have lowered it.
    lowered_bytes_per_s: Option<u64>,
    /// When the responses so far will have been sent at the current rate.
    busy_until: Instant,
    catching_up_until: Instant,
    /// The end offset of the timed append, or [`NO_SAMPLE`].
    sample_end: Offset,
    sample_started_at: Instant,
    next_sample_at: Instant,
    clients_active_until: Instant,
    usual_latency_ns: Option<u64>,
    /// The high watermark and the time at which the current period of about a second began.
    period_start: (Offset, Instant),
    bytes_appended_in_period: u64,
    appended_bytes_per_s: u64,
    /// The high watermark at the start of the previous period.
    lagging_below: Offset,
}

/// An offset that no commit reaches.
const NO_SAMPLE: Offset = Offset(i64::MAX);

impl CatchUpPace {
    pub(super) fn new(bytes_per_s_max: u64) -> Self {
        Self {
            bytes_per_s_max: bytes_per_s_max.max(1),
            lowered_bytes_per_s: None,
            busy_until: Instant(0),
            catching_up_until: Instant(0),
            sample_end: NO_SAMPLE,
            sample_started_at: Instant(0),
            next_sample_at: Instant(0),
            clients_active_until: Instant(0),
            usual_latency_ns: None,
            period_start: (Offset(0), Instant(0)),
            bytes_appended_in_period: 0,
            appended_bytes_per_s: 0,
            lagging_below: Offset(0),
        }
    }

    pub(super) fn set_rate_max(&mut self, bytes_per_s: u64) {
        self.bytes_per_s_max = bytes_per_s.max(1);
    }

    /// Forgets all measurements, because they belong to one term as the leader.
    pub(super) fn on_role_change(&mut self) {
        *self = Self::new(self.bytes_per_s_max);
    }

    /// Records that a client's append of `bytes` bytes has extended the log to `end`.
    #[inline]
    pub(super) fn on_append(&mut self, now: Instant, bytes: usize, end: Offset) {
        self.bytes_appended_in_period += bytes as u64;
        if now >= self.next_sample_at {
            (self.sample_end, self.sample_started_at) = (end, now);
            self.next_sample_at = Instant(u64::MAX);
            self.clients_active_until = now.plus_ms(ACTIVITY_WINDOW_MS);
        }
    }

    #[inline]
    pub(super) fn on_commit(&mut self, now: Instant, high_watermark: Offset) {
        if high_watermark >= self.sample_end {
            self.finish_sample(now, high_watermark);
        }
    }

    #[inline(never)]
    fn finish_sample(&mut self, now: Instant, high_watermark: Offset) {
        self.sample_end = NO_SAMPLE;
        self.next_sample_at = self.sample_started_at.plus_ms(SAMPLE_INTERVAL_MS);
        let period_ms = now.ms_since(self.period_start.1);
        if period_ms >= LAG_MIN_MS {
            let appended = std::mem::take(&mut self.bytes_appended_in_period);
            self.appended_bytes_per_s = appended.saturating_mul(1000) / period_ms;
            self.lagging_below = self.period_start.0;
            self.period_start = (high_watermark, now);
        }
        let latency_ns = now.0.saturating_sub(self.sample_started_at.0);
        let usual_ns = *self.usual_latency_ns.get_or_insert(latency_ns);
        let is_catching_up = now < self.catching_up_until;
        let rate = self.bytes_per_s();
        // If commits are late even at the lowest rate, the catch-up is not the cause.
        if !is_catching_up || rate <= BYTES_PER_S_MIN || latency_ns < usual_ns {
            self.usual_latency_ns = Some(usual_ns - usual_ns / 16 + latency_ns / 16);
        }
        // These steps balance when about a quarter of the commits are late.
        let late_ns = 2 * usual_ns + LATE_SLACK_NS;
        let rate = match latency_ns {
            ns if !is_catching_up || ns <= late_ns => rate + rate / 16,
            ns if ns <= 4 * late_ns => rate - rate / 6,
            _ => rate / 2,
        };
        self.lowered_bytes_per_s =
            Some(rate.max(BYTES_PER_S_MIN)).filter(|rate| *rate < self.bytes_per_s_max);
    }

    fn bytes_per_s(&self) -> u64 {
        self.lowered_bytes_per_s.unwrap_or(self.bytes_per_s_max)
    }

    /// Returns whether late commits have lowered the rate.
    pub(super) fn is_lowered(&self) -> bool {
        self.lowered_bytes_per_s.is_some()
    }

    /// Returns whether a replica that fetches from `offset` is catching up.
    #[inline]
    pub(super) fn is_lagging(&self, offset: Offset) -> bool {
        offset < self.lagging_below
    }

    fn is_active(&self, now: Instant) -> bool {
        let stall_ns = 4 * self.usual_latency_ns.unwrap_or(0) + STALL_SLACK_NS;
        let is_stalled = self.sample_end != NO_SAMPLE
            && now.0.saturating_sub(self.sample_started_at.0) >= stall_ns;
        now < self.clients_active_until && !is_stalled
    }

    /// Limits the size of a response, because a commit may have to wait behind all of it.
    pub(super) fn response_bytes_max(&self, now: Instant, requested: usize) -> usize {
        if !self.is_active(now) {
            return requested;
        }
        // A distant replica gets the bytes for the time that has passed since its last response.
        let idle_ms = now.ms_since(self.busy_until).min(ACTIVITY_WINDOW_MS);
        let bytes = (self.bytes_per_s() / 1000 * idle_ms.max(4))
            .max(self.appended_bytes_per_s / 2)
            .max(RESPONSE_BYTES_MIN);
        requested.min(usize::try_from(bytes).unwrap_or(usize::MAX))
    }

    /// Charges a response of `bytes` bytes, and returns when it may be sent.
    pub(super) fn schedule_response(&mut self, now: Instant, bytes: usize) -> Instant {
        self.catching_up_until = now.plus_ms(ACTIVITY_WINDOW_MS);
        if !self.is_active(now) {
            self.busy_until = now;
            return now;
        }
        let duration_ns = |bytes_per_s: u64| (bytes as u64).saturating_mul(SECOND) / bytes_per_s;
        let for_appends = 2 * self.appended_bytes_per_s;
        let delay_max_ns = duration_ns(BYTES_PER_S_MIN + for_appends).min(DELAY_MAX_NS);
        let send_at = self.busy_until.clamp(now, Instant(now.0 + delay_max_ns));
        let sent_at = Instant(send_at.0 + duration_ns(self.bytes_per_s() + for_appends));
        self.busy_until = self.busy_until.max(sent_at);
        send_at
    }

    /// Records a response that the limit on disk reads has already paced.
    pub(super) fn on_unpaced_response(&mut self) {
        self.catching_up_until =
            (self.catching_up_until).max(self.sample_started_at.plus_ms(ACTIVITY_WINDOW_MS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    const RATE_MAX: u64 = 32 << 20;

    /// Simulates a client that appends every 10 ms, and a replica that catches up from the 5th to
    /// the 25th second over the same link. From then on, commits take `added_ms` longer for another
    /// reason. Returns the median commit latency in ms and the catch-up rate in MB/s.
    fn catch_up(link_mb_per_s: u64, added_ms: u64) -> (u64, u64) {
        let mut pace = CatchUpPace::new(RATE_MAX);
        let (mut link_free_at, mut fetch_at, mut sent) = (0, 5 * SECOND, 0);
        let (mut commits, mut latencies_ms) = (VecDeque::new(), Vec::new());
        let mut response = None;
        for step in 0..250_000 {
            let now = Instant(step * MS / 10);
            if step % 100 == 0 {
                let end = Offset(step.cast_signed() + 1);
                pace.on_append(now, 200, end);
                let is_catching_up = now.0 >= 5 * SECOND;
                let fixed_ms = 2 + if is_catching_up { added_ms } else { 0 };
                let committed_at = link_free_at.max(now.0) + fixed_ms * MS;
                commits.push_back((committed_at, end));
                latencies_ms.extend(is_catching_up.then_some((committed_at - now.0) / MS));
            }
            while let Some((_, end)) = commits.pop_front_if(|(at, _)| *at <= now.0) {
                pace.on_commit(now, end);
            }
            if response.is_none() && now.0 >= fetch_at {
                let bytes = pace.response_bytes_max(now, 1 << 20);
                response = Some((pace.schedule_response(now, bytes), bytes as u64));
            }
            if let Some((_, bytes)) = response.take_if(|(at, _)| *at <= now) {
                link_free_at = link_free_at.max(now.0) + bytes * 1000 / link_mb_per_s;
                // A pipelining replica asks for more while a megabyte is still on its way.
                fetch_at = link_free_at.saturating_sub(SECOND / link_mb_per_s);
                sent += bytes;
            }
        }
        latencies_ms.sort_unstable();
        (latencies_ms[latencies_ms.len() / 2], sent / 20_000_000)
    }

    #[test]
    fn catch_up_uses_most_of_a_link_without_delaying_most_commits() {
        let cases = [
            ("narrow link", 6, 0, 9, 3..=6),
            ("wide link", 1000, 0, 2, 32..=34),
            (
                "commits that are slow for another reason",
                1000,
                40,
                42,
                20..=34,
            ),
        ];
        for (name, link_mb_per_s, added_ms, median_ms_max, mb_per_s) in cases {
            let (median_ms, rate) = catch_up(link_mb_per_s, added_ms);
            assert!(
                median_ms <= median_ms_max && mb_per_s.contains(&rate),
                "{name}: commits take {median_ms} ms, and the replica gets {rate} MB/s"
            );
        }
    }

    /// Returns a pace after 3 s in which clients have appended `bytes` bytes every 10 ms, and the
    /// time. The log ends at offset 300.
    fn after_appends(bytes: usize) -> (CatchUpPace, Instant) {
        let mut pace = CatchUpPace::new(BYTES_PER_S_MIN);
        for end in 1..=300 {
            let now = Instant(end * 10 * MS);
            pace.on_append(now, bytes, Offset(end.cast_signed()));
            pace.on_commit(now.plus_ms(1), Offset(end.cast_signed()));
        }
        (pace, Instant(3_010 * MS))
    }

    #[test]
    fn only_a_replica_that_is_a_second_behind_counts_as_lagging() {
        let (pace, _) = after_appends(100);
        assert!(pace.is_lagging(Offset(90)) && !pace.is_lagging(Offset(201)));
    }

    #[test]
    fn each_of_many_lagging_replicas_gets_twice_the_append_rate_and_no_long_silence() {
        for (appended_bytes, delay_ms_max) in [(100, 100), (500_000, 10)] {
            let (mut pace, now) = after_appends(appended_bytes);
            let latest = (0..100)
                .map(|_| pace.schedule_response(now, 1_000_000))
                .max();
            let delay_ms = latest.expect("there are responses").ms_since(now);
            assert!((1..=delay_ms_max).contains(&delay_ms), "{delay_ms} ms");
        }
    }

    #[test]
    fn nothing_is_paced_while_a_commit_is_stalled_or_clients_are_idle() {
        for (has_uncommitted, later_ms, is_paced) in [
            (true, 100, true),
            (true, 300, false),
            (false, 300, true),
            (false, 1_100, false),
        ] {
            let (mut pace, now) = after_appends(100);
            if has_uncommitted {
                pace.on_append(now, 100, Offset(301));
            }
            let now = now.plus_ms(later_ms);
            pace.schedule_response(now, 1 << 20);
            assert_eq!(pace.schedule_response(now, 1 << 20) > now, is_paced);
        }
    }
}
