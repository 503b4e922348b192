//! Computes the figures of one system under one defect from its acknowledged writes.
//!
//! Times are in seconds since the defect began, so the healthy period has negative times. A write
//! belongs to the period in which it was acknowledged.
//!
//! A second is *slow* if it has no commit, or if its p50 is more than twice that of the healthy
//! period. A quorum has *healed* at the end of its last slow second, provided that the whole final
//! period follows. A single slow second between two fast ones does not count, because a healthy
//! machine has those too.

use super::defect::Defect;
use crate::measure::table::decimal;
use crate::systems::routed::quorum::System;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The latency above which a commit counts as slow.
const SLOW_COMMIT_MS: f64 = 50.0;

/// The length of the final period in seconds, unless that is more than half of the observation.
const FINAL_SECONDS: i32 = 10;

/// An acknowledged write.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) acked_s: f64,
    pub(super) latency_ms: f64,
}

/// Everything that was recorded of one system under one defect.
pub(super) struct Observation {
    pub(super) defect: Defect,
    pub(super) system: System,
    /// The measured seconds, from the start of the healthy period to the end of the defect.
    pub(super) seconds: Range<i32>,
    pub(super) samples: Vec<Sample>,
    pub(super) elections: u64,
    pub(super) has_other_leader: bool,
    /// The bytes that the flood has committed, if there was one.
    pub(super) flood_bytes: Option<usize>,
}

/// The result of one system under one defect.
#[derive(Serialize, Deserialize)]
pub(crate) struct Measurement {
    #[serde(flatten)]
    pub(crate) figures: Figures,
    pub(crate) timeline: Vec<Second>,
}

/// The summary of a measurement. A percentile is `None` if its period had no commit.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Figures {
    pub(crate) defect: Defect,
    pub(crate) system: System,
    /// The duration of the defect.
    pub(crate) seconds: i32,
    /// The length of the final period, which the percentiles "at the end" cover.
    pub(crate) final_seconds: i32,
    pub(crate) before_p50_ms: Option<f64>,
    pub(crate) before_p99_ms: Option<f64>,
    pub(crate) during_p50_ms: Option<f64>,
    pub(crate) during_p99_ms: Option<f64>,
    pub(crate) end_p50_ms: Option<f64>,
    pub(crate) end_p99_ms: Option<f64>,
    /// The number of small writes that were committed during the defect.
    pub(crate) commits: usize,
    pub(crate) above_50_ms_percent: Option<f64>,
    /// The longest time during the defect in which no small write was acknowledged.
    pub(crate) longest_pause_ms: f64,
    /// The number of epochs that began under load, including those that found no leader.
    pub(crate) elections: u64,
    /// Whether another voter leads at the end than at the start of the defect.
    pub(crate) has_other_leader: bool,
    /// The time until the quorum healed. It is 0 if it was never slow, and `None` if it stayed so.
    pub(crate) healed_after_s: Option<i32>,
    pub(crate) flood_mb_per_s: Option<f64>,
}

/// The commits of one second.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Second {
    pub(crate) defect: Defect,
    pub(crate) system: System,
    /// The start of the second, relative to the start of the defect.
    pub(crate) second: i32,
    pub(crate) commits: usize,
    pub(crate) p50_ms: Option<f64>,
    pub(crate) p99_ms: Option<f64>,
}

impl Observation {
    pub(super) fn summarize(&self) -> Measurement {
        let seconds = self.seconds.end;
        let final_seconds = FINAL_SECONDS.min(seconds / 2);
        let before = self.sorted_latencies(self.seconds.start..0);
        let during = self.sorted_latencies(0..seconds);
        let end = self.sorted_latencies(seconds - final_seconds..seconds);
        let slow_commits = during.iter().filter(|ms| **ms > SLOW_COMMIT_MS).count();
        let slow_percent = 100.0 * slow_commits as f64 / during.len() as f64;
        let slow_until = percentile(&before, 50).map(|healthy_ms| self.slow_until(healthy_ms));
        let mb_per_s = |bytes| round(bytes as f64 / 1e6 / f64::from(seconds));
        let figures = Figures {
            defect: self.defect,
            system: self.system,
            seconds,
            final_seconds,
            before_p50_ms: percentile(&before, 50),
            before_p99_ms: percentile(&before, 99),
            during_p50_ms: percentile(&during, 50),
            during_p99_ms: percentile(&during, 99),
            end_p50_ms: percentile(&end, 50),
            end_p99_ms: percentile(&end, 99),
            commits: during.len(),
            above_50_ms_percent: (!during.is_empty()).then(|| round(slow_percent)),
            longest_pause_ms: self.longest_pause_ms(),
            elections: self.elections,
            has_other_leader: self.has_other_leader,
            healed_after_s: slow_until.filter(|until| *until <= seconds - final_seconds),
            flood_mb_per_s: self.flood_bytes.map(mb_per_s),
        };
        let timeline = self.seconds.clone().map(|second| self.second(second));
        Measurement {
            figures,
            timeline: timeline.collect(),
        }
    }

    fn samples_in(&self, seconds: Range<i32>) -> impl Iterator<Item = &Sample> {
        let period = f64::from(seconds.start)..f64::from(seconds.end);
        let samples = self.samples.iter();
        samples.filter(move |sample| period.contains(&sample.acked_s))
    }

    fn sorted_latencies(&self, seconds: Range<i32>) -> Vec<f64> {
        sorted(self.samples_in(seconds).map(|sample| sample.latency_ms))
    }

    fn second(&self, second: i32) -> Second {
        let latencies = self.sorted_latencies(second..second + 1);
        Second {
            defect: self.defect,
            system: self.system,
            second,
            commits: latencies.len(),
            p50_ms: percentile(&latencies, 50),
            p99_ms: percentile(&latencies, 99),
        }
    }

    /// Returns the longest gap between commits. The start and the end of the defect also bound a
    /// gap, so an outage that never ends counts too.
    fn longest_pause_ms(&self) -> f64 {
        let samples = self.samples_in(0..self.seconds.end);
        let bounds = [0.0, f64::from(self.seconds.end)];
        let times = sorted(samples.map(|sample| sample.acked_s).chain(bounds));
        let gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
        round(gaps.fold(0.0, f64::max) * 1e3)
    }

    /// Returns the end of the last slow second that counts, or 0 if there is none.
    fn slow_until(&self, healthy_p50_ms: f64) -> i32 {
        let seconds = 0..self.seconds.end;
        let is_slow = |second| {
            let p50_ms = self.second(second).p50_ms;
            p50_ms.is_none_or(|ms| ms > 2.0 * healthy_p50_ms)
        };
        // The first second always counts, because the defect is the likely cause.
        let counts = |second: &i32| is_slow(*second) && (*second == 0 || is_slow(second - 1));
        seconds.rev().find(counts).map_or(0, |second| second + 1)
    }
}

impl Figures {
    /// Describes whether and when the quorum healed.
    pub(crate) fn healing(&self) -> String {
        match self.healed_after_s {
            None => "not healed".to_owned(),
            Some(0) => "p50 not doubled".to_owned(),
            Some(seconds) => format!("healed after {seconds} s"),
        }
    }

    pub(super) fn to_text(&self) -> String {
        let pair = |p50, p99| format!("{} and {}", decimal(p50, 1), decimal(p99, 1));
        let mut text = format!(
            "{}, {}: {}\n  p50 and p99 in ms: {} before, {} during, {} at the end\n  \
             {} commits, {} % above 50 ms, longest pause {:.0} ms, elections: {}",
            self.system.name(),
            self.defect.label(),
            self.healing(),
            pair(self.before_p50_ms, self.before_p99_ms),
            pair(self.during_p50_ms, self.during_p99_ms),
            pair(self.end_p50_ms, self.end_p99_ms),
            self.commits,
            decimal(self.above_50_ms_percent, 1),
            self.longest_pause_ms,
            self.elections,
        );
        if let Some(rate) = self.flood_mb_per_s {
            text += &format!(", flood {rate:.1} MB/s");
        }
        text
    }
}

fn sorted(values: impl Iterator<Item = f64>) -> Vec<f64> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable_by(f64::total_cmp);
    values
}

/// Returns the smallest of the `sorted` values that at least `percent` of them do not exceed.
fn percentile(sorted: &[f64], percent: usize) -> Option<f64> {
    let rank = (sorted.len() * percent).div_ceil(100);
    Some(round(sorted[rank.checked_sub(1)?]))
}

/// Rounds to two decimals, which keeps the data files readable.
fn round(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The latency that stands for a second without commits.
    const OUTAGE: f64 = 0.0;

    /// Summarizes a healthy second at 2 ms, followed by a second for each of `latencies_ms`. Each
    /// second has ten commits, 100 ms apart.
    fn figures(latencies_ms: &[f64]) -> Figures {
        let mut samples = Vec::new();
        for (second, &latency_ms) in (-1..).zip([2.0].iter().chain(latencies_ms)) {
            if latency_ms != OUTAGE {
                samples.extend((0..10).map(|tenth| Sample {
                    acked_s: f64::from(second) + f64::from(tenth) / 10.0,
                    latency_ms,
                }));
            }
        }
        let observation = Observation {
            defect: Defect::Delay,
            system: System::Quorate,
            seconds: -1..latencies_ms.len() as i32,
            samples,
            elections: 0,
            has_other_leader: false,
            flood_bytes: None,
        };
        observation.summarize().figures
    }

    #[test]
    fn a_percentile_is_the_value_at_the_nearest_rank() {
        let values = Vec::from_iter((1..=200).map(f64::from));
        assert_eq!(percentile(&values, 50), Some(100.0));
        assert_eq!(percentile(&values, 99), Some(198.0));
        assert_eq!(percentile(&values[..3], 99), Some(3.0));
        assert_eq!(percentile(&[], 50), None);
    }

    #[test]
    fn each_period_has_only_its_own_commits() {
        let figures = figures(&[100.0, 50.0, 3.0, 4.0]);
        assert_eq!(figures.before_p99_ms, Some(2.0));
        assert_eq!(figures.during_p50_ms, Some(4.0));
        assert_eq!(figures.during_p99_ms, Some(100.0));
        assert_eq!(figures.end_p50_ms, Some(3.0));
        assert_eq!(figures.end_p99_ms, Some(4.0));
        assert_eq!(figures.commits, 40);
        assert_eq!(figures.above_50_ms_percent, Some(25.0));
    }

    #[test]
    fn a_quorum_has_healed_once_its_p50_stays_within_twice_the_healthy_one() {
        for (latencies_ms, expected) in [
            ([2.0, 4.0, 4.0, 4.0, 2.0, 2.0], Some(0)),
            ([90.0, 2.0, 2.0, 2.0, 2.0, 2.0], Some(1)),
            ([90.0, 90.0, OUTAGE, 4.0, 4.0, 4.0], Some(3)),
            // A single slow second is noise, but two are a relapse.
            ([90.0, 90.0, 2.0, 2.0, 90.0, 2.0], Some(2)),
            ([90.0, 2.0, 2.0, 90.0, 90.0, 2.0], None),
            // The recovery comes too late to show that it lasts.
            ([90.0, 90.0, 90.0, 90.0, 2.0, 2.0], None),
            ([4.1; 6], None),
            ([2.0, 2.0, 2.0, 2.0, OUTAGE, OUTAGE], None),
        ] {
            let healed_after_s = figures(&latencies_ms).healed_after_s;
            assert_eq!(healed_after_s, expected, "{latencies_ms:?}");
        }
    }

    #[test]
    fn an_outage_counts_as_a_pause_also_if_it_never_ends() {
        assert_eq!(figures(&[2.0, 2.0]).longest_pause_ms, 100.0);
        assert_eq!(figures(&[2.0, OUTAGE, 2.0]).longest_pause_ms, 1100.0);
        assert_eq!(figures(&[2.0, OUTAGE, OUTAGE]).longest_pause_ms, 2100.0);
        let silent = figures(&[OUTAGE, OUTAGE]);
        assert_eq!(silent.longest_pause_ms, 2000.0);
        assert_eq!(silent.above_50_ms_percent, None);
    }
}
