//! Explains the commit latency: how high it is, which stage is slowest, and on which voter.
//!
//! The leader samples its appends, and times how long each voter takes to have them on disk. A
//! record commits when a majority has it, so the voter that completes the majority is responsible
//! for the latency. `attribution` splits that voter's time among its link, its CPU and its disk.
//!
//! An append that is still waiting counts with its age, so a stall shows before it ends. The
//! histograms in `metrics` cannot do that, and they do not distinguish the followers.

mod attribution;
mod millis;
mod recent;
mod report;
mod round_trip;
mod slow_parts;

pub(crate) use attribution::VoterMeasurements;
pub use report::{CommitLatency, LatencyReport, Stage, StatusPage, VoterLatency};
pub use round_trip::RoundTripEstimator;
pub use slow_parts::SlowPart;
pub(crate) use slow_parts::SlowPartLog;

use quorate_raft::{Instant, NodeId, Offset};
use recent::RecentMean;
use std::collections::{BTreeMap, VecDeque};

/// The shortest time between two sampled appends.
const SAMPLE_INTERVAL_MS: u64 = 5;

/// The wait after which a voter counts as stalled, unless it is always about that slow.
const STALL_THRESHOLD_US: u64 = 1_000_000;

/// The most appends that are timed at once for one voter, which covers more than a second.
const TIMED_APPENDS_MAX: usize = 256;

/// Times appends until some offset has passed them. Timing one after another would count a pause
/// only once, however many appends wait for its end.
#[derive(Debug, Default)]
struct AppendTimer {
    /// The end offset and the time of each append that is being timed, oldest first.
    timed_appends: VecDeque<(Offset, Instant)>,
    recent_latencies: RecentMean,
}

impl AppendTimer {
    fn on_append(&mut self, now: Instant, end: Offset) {
        if self.timed_appends.len() < TIMED_APPENDS_MAX {
            self.timed_appends.push_back((end, now));
        }
    }

    /// Completes the appends up to the `reached` offset, and returns whether any remain.
    fn on_offset_reached(&mut self, now: Instant, reached: Option<Offset>) -> bool {
        let is_reached = |(end, _): &mut (Offset, Instant)| Some(*end) <= reached;
        while let Some((_, since)) = self.timed_appends.pop_front_if(is_reached) {
            self.recent_latencies.record(now, now.us_since(since));
        }
        !self.timed_appends.is_empty()
    }

    fn oldest_age_us(&self, now: Instant) -> Option<u64> {
        Some(now.us_since(self.timed_appends.front()?.1))
    }

    /// Returns the age of the oldest timed append if it has waited unusually long.
    fn stall_duration_us(&self, now: Instant) -> Option<u64> {
        let usual = self.recent_latencies.mean(now).unwrap_or(0);
        self.oldest_age_us(now)
            .filter(|age| *age >= STALL_THRESHOLD_US.max(2 * usual))
    }

    fn latency_us(&self, now: Instant) -> Option<u64> {
        self.stall_duration_us(now)
            .or(self.recent_latencies.mean(now))
            .or(self.oldest_age_us(now))
    }
}

/// The latency samples of one leadership.
#[derive(Debug, Default)]
pub(crate) struct LatencySampler {
    next_sample_at: Instant,
    queue_latency: RecentMean,
    commit_timer: AppendTimer,
    voter_timers: BTreeMap<NodeId, AppendTimer>,
    has_sample_in_flight: bool,
}

impl LatencySampler {
    /// Starts timing an append up to `end`, if a sample is due.
    #[inline]
    pub(crate) fn on_append(
        &mut self,
        now: Instant,
        received: Instant,
        end: Offset,
        voters: impl Iterator<Item = NodeId> + Clone,
    ) {
        if now < self.next_sample_at {
            return;
        }
        self.next_sample_at = now.plus_ms(SAMPLE_INTERVAL_MS);
        self.has_sample_in_flight = true;
        self.queue_latency.record(now, now.us_since(received));
        self.commit_timer.on_append(now, end);
        self.voter_timers
            .retain(|id, _| voters.clone().any(|voter| voter == *id));
        for id in voters {
            self.voter_timers.entry(id).or_default().on_append(now, end);
        }
    }

    /// Completes the samples that the high watermark or a voter's flushed offset has passed.
    #[inline]
    pub(crate) fn on_offsets_advanced(
        &mut self,
        now: Instant,
        high_watermark: Option<Offset>,
        flushed_by: impl Fn(NodeId) -> Option<Offset>,
    ) {
        if !self.has_sample_in_flight {
            return;
        }
        self.has_sample_in_flight = self.commit_timer.on_offset_reached(now, high_watermark);
        for (id, voter) in &mut self.voter_timers {
            if !voter.timed_appends.is_empty() {
                self.has_sample_in_flight |= voter.on_offset_reached(now, flushed_by(*id));
            }
        }
    }

    /// Returns the recent latency of the current `voters`, or `None` if nothing was appended.
    pub(crate) fn commit_latency_breakdown(
        &self,
        now: Instant,
        leader: NodeId,
        voters: impl Iterator<Item = NodeId>,
        measurements: impl Fn(NodeId) -> VoterMeasurements,
    ) -> Option<CommitLatency> {
        // Requests wait in their sockets while the leader does not run, where no timer sees them.
        let leader_cpu_us = measurements(leader).cpu_us();
        let describe = |id| {
            let timer = self.voter_timers.get(&id)?;
            let mut voter = VoterLatency::unexplained(id, timer.latency_us(now)?);
            voter.is_stalled = timer.stall_duration_us(now).is_some();
            if id == leader {
                measurements(id).explain_leader(&mut voter);
            } else if timer.recent_latencies.mean(now).is_some() {
                measurements(id).explain_follower(&mut voter, leader_cpu_us);
            }
            Some(voter)
        };
        let voters: Vec<_> = voters.filter_map(describe).collect();
        let mut by_speed = Vec::from_iter(&voters);
        by_speed.sort_by_key(|voter| voter.total_us);
        let decisive = by_speed.get(voters.len() / 2)?;
        let queue_us = self.queue_latency.mean(now).unwrap_or(0);
        let stages = [
            (leader, (Stage::Queue, queue_us)),
            (leader, (Stage::Cpu, leader_cpu_us)),
            (decisive.id, decisive.slowest_stage()),
        ];
        let slowest = stages.into_iter().max_by_key(|(_, (_, us))| *us);
        let (voter_id, (slowest_stage, stage_us)) = slowest?;
        let mean_us = leader_cpu_us + queue_us + self.commit_timer.latency_us(now)?;
        Some(CommitLatency {
            mean_us,
            slowest_stage,
            // Equally slow voters take turns, so commits can be faster than each of them.
            stage_us: stage_us.min(mean_us),
            voter_id,
            voters,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::NodeSpeed;

    /// The commit latency in ms, the slowest stage and its voter.
    type Explanation = (u64, Stage, NodeId);

    /// Lets node 1 append once, and explains the result 5 s later. Each voter has the record after
    /// its entry in `flush_ms`.
    fn explain_measured(
        queue_ms: u64,
        flush_ms: [u64; 3],
        measurements: impl Fn(NodeId) -> VoterMeasurements,
    ) -> Explanation {
        let mut sampler = LatencySampler::default();
        let start = Instant(0).plus_ms(queue_ms);
        sampler.on_append(start, Instant(0), Offset(1), 1..=3);
        for ms in 0..5000 {
            let flushed_by = |id: NodeId| (flush_ms[id as usize - 1] <= ms).then_some(Offset(1));
            sampler.on_offsets_advanced(
                start.plus_ms(ms),
                (1..=3).filter_map(flushed_by).nth(1),
                flushed_by,
            );
        }
        let latency = sampler.commit_latency_breakdown(start.plus_ms(5000), 1, 1..=3, measurements);
        let latency = latency.unwrap();
        (
            latency.mean_us / 1000,
            latency.slowest_stage,
            latency.voter_id,
        )
    }

    /// Explains the latency of voters that report nothing, such as Kafka nodes.
    fn explain(queue_ms: u64, flush_ms: [u64; 3], round_trip_ms: u64) -> Explanation {
        explain_measured(queue_ms, flush_ms, |_| VoterMeasurements {
            speed: None,
            probe_round_trip_us: None,
            fetch_round_trip_us: Some(round_trip_ms * 1000),
        })
    }

    #[test]
    fn commit_latency_is_attributed_to_the_voter_that_completes_the_majority() {
        let never = u64::MAX;
        assert_eq!(explain(0, [1, 90, 40], 1), (40, Stage::Disk, 3));
        assert_eq!(explain(0, [1, 40, 90], 30), (40, Stage::Network, 2));
        assert_eq!(explain(0, [50, 31, never], 30), (50, Stage::Disk, 1));
        assert_eq!(explain(70, [1, 2, 3], 1), (72, Stage::Queue, 1));
        assert_eq!(
            explain(0, [1, never, never], 1),
            (5000, Stage::Acknowledgement, 2)
        );
    }

    #[test]
    fn disk_is_blamed_only_for_the_time_that_its_voter_confirms() {
        // The CPU waits of the voters, the followers' flushes, their total time and their link.
        for (stall_ms, flush_ms, total_ms, link_ms, expected) in [
            ([100, 0, 0], 1, 2, 1, (102, Stage::Cpu, 1)),
            ([0, 90, 90], 1, 100, 1, (100, Stage::Cpu, 2)),
            ([0, 0, 0], 60, 100, 1, (100, Stage::Disk, 2)),
            ([0, 0, 0], 1, 100, 80, (100, Stage::Network, 2)),
            ([0, 0, 0], 1, 100, 1, (100, Stage::Unknown, 2)),
            ([0, 0, 0], 0, 4, 1, (4, Stage::Disk, 2)),
        ] {
            let measurements = |id: NodeId| VoterMeasurements {
                speed: Some(NodeSpeed {
                    stall_us: stall_ms[id as usize - 1] * 1000,
                    flush_us: flush_ms * 1000,
                    ..NodeSpeed::default()
                }),
                probe_round_trip_us: Some(link_ms * 1000),
                // The round trip of a Fetch includes the follower's wait for a CPU.
                fetch_round_trip_us: Some((1 + stall_ms[1]) * 1000),
            };
            let totals_ms = [1, total_ms, total_ms + 1];
            assert_eq!(explain_measured(0, totals_ms, measurements), expected);
        }
    }

    #[test]
    fn pause_counts_for_every_append_that_waits_for_it() {
        let mut sampler = LatencySampler::default();
        let at = |ms: i64| Instant(0).plus_ms(ms.unsigned_abs());
        // Nothing commits during the second half of the time.
        for ms in (0..400).step_by(10).chain([400]) {
            sampler.on_append(at(ms), at(ms), Offset(ms), 1..=1);
            let reached = Some(Offset(if ms < 400 { ms.min(200) } else { ms }));
            sampler.on_offsets_advanced(at(ms), reached, |_| reached);
        }
        let mean_ms = sampler.commit_timer.latency_us(at(400)).unwrap() / 1000;
        assert_eq!(mean_ms, 46);
    }
}
