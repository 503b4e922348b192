//! Explains the commit latency: how high it is, which stage is slowest, and on which voter.
//!
//! The leader samples its appends, and times how long each voter takes to have them on disk. A
//! record commits when a majority has it, so the voter that completes the majority is responsible
//! for the latency. That voter's time is split into its network round trip and its disk.
//!
//! An append that is still waiting counts with its age, so a stall shows before it ends. The
//! histograms in `metrics` cannot do that, and they do not distinguish the followers.

mod recent;
mod report;
mod round_trip;

pub use report::{CommitLatency, LatencyReport, Stage, StatusPage, VoterLatency};
pub use round_trip::RoundTripEstimator;

use quorate_raft::{Instant, NodeId, Offset};
use recent::RecentMean;
use std::collections::BTreeMap;

/// The shortest time between two sampled appends.
const SAMPLE_INTERVAL_MS: u64 = 5;

/// The wait after which a voter counts as stalled, unless it is always about that slow.
const STALL_THRESHOLD_US: u64 = 1_000_000;

/// Times one append after another until some offset has passed it.
#[derive(Debug, Default)]
struct AppendTimer {
    /// The end offset and the time of the append that is being timed.
    timed_append: Option<(Offset, Instant)>,
    recent_latencies: RecentMean,
}

impl AppendTimer {
    fn on_offset_reached(&mut self, now: Instant, reached: Option<Offset>) {
        if let Some((_, since)) = self.timed_append.take_if(|(end, _)| Some(*end) <= reached) {
            self.recent_latencies
                .record(now, micros_between(since, now));
        }
    }

    /// Returns the age of the timed append if it has waited unusually long.
    fn stall_duration_us(&self, now: Instant) -> Option<u64> {
        let usual = self.recent_latencies.mean(now).unwrap_or(0);
        Some(micros_between(self.timed_append?.1, now))
            .filter(|age| *age >= STALL_THRESHOLD_US.max(2 * usual))
    }

    fn latency_us(&self, now: Instant) -> Option<u64> {
        let age = self
            .timed_append
            .map(|(_, since)| micros_between(since, now));
        self.stall_duration_us(now)
            .or(self.recent_latencies.mean(now))
            .or(age)
    }
}

fn micros_between(from: Instant, to: Instant) -> u64 {
    to.0.saturating_sub(from.0) / 1000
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
        self.queue_latency
            .record(now, micros_between(received, now));
        self.commit_timer.timed_append.get_or_insert((end, now));
        self.voter_timers
            .retain(|id, _| voters.clone().any(|voter| voter == *id));
        for id in voters {
            self.voter_timers
                .entry(id)
                .or_default()
                .timed_append
                .get_or_insert((end, now));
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
        self.commit_timer.on_offset_reached(now, high_watermark);
        self.has_sample_in_flight = self.commit_timer.timed_append.is_some();
        for (id, voter) in &mut self.voter_timers {
            voter.on_offset_reached(now, flushed_by(*id));
            self.has_sample_in_flight |= voter.timed_append.is_some();
        }
    }

    /// Returns the recent latency of the current `voters`, or `None` if nothing was appended.
    pub(crate) fn commit_latency_breakdown(
        &self,
        now: Instant,
        leader: NodeId,
        voters: impl Iterator<Item = NodeId>,
        round_trip_us: impl Fn(NodeId) -> Option<u64>,
    ) -> Option<CommitLatency> {
        let describe = |id| {
            let voter = self.voter_timers.get(&id)?;
            let total_us = voter.latency_us(now)?;
            let network_us = if id == leader {
                Some(0)
            } else {
                voter.recent_latencies.mean(now).and(round_trip_us(id))
            };
            Some(VoterLatency {
                id,
                total_us,
                network_us: network_us.map(|us| us.min(total_us)),
                is_stalled: voter.stall_duration_us(now).is_some(),
            })
        };
        let voters: Vec<_> = voters.filter_map(describe).collect();
        let mut by_speed = Vec::from_iter(&voters);
        by_speed.sort_by_key(|voter| voter.total_us);
        let decisive = by_speed.get(voters.len() / 2)?;
        let queue_us = self.queue_latency.mean(now).unwrap_or(0);
        let (voter_id, (slowest_stage, stage_us)) = match decisive.slowest_stage() {
            (_, us) if us < queue_us => (leader, (Stage::Queue, queue_us)),
            stage => (decisive.id, stage),
        };
        let mean_us = queue_us + self.commit_timer.latency_us(now)?;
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

    /// Lets node 1 append once, and explains the result 5 s later. Each voter has the record after
    /// its entry in `flush_ms`.
    fn explain(queue_ms: u64, flush_ms: [u64; 3], round_trip_ms: u64) -> (u64, Stage, NodeId) {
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
        let latency = sampler.commit_latency_breakdown(start.plus_ms(5000), 1, 1..=3, |_| {
            Some(round_trip_ms * 1000)
        });
        let latency = latency.unwrap();
        (
            latency.mean_us / 1000,
            latency.slowest_stage,
            latency.voter_id,
        )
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
}
