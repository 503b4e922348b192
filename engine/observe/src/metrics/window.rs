//! Sliding-window averages, maxima and rates that match Kafka's sensors.
//!
//! Kafka combines two samples of 30 s each (`MetricConfig`: `metrics.num.samples` and
//! `metrics.sample.window.ms`), so a reading covers the last 30 to 60 s. Each window has a single
//! writer.

use super::cell::Counter;
use quorate_raft::Instant;

/// Length of a sample, in ns.
const SAMPLE_DURATION_NS: u64 = 30_000_000_000;

/// A sliding window that aggregates the values of the last 30 to 60 s.
#[derive(Debug, Default)]
pub struct Window {
    samples: [Sample; 2],
    /// The index of the sample that is being filled.
    current_sample_index: Counter,
}

#[derive(Debug, Default)]
struct Sample {
    /// The sample's start time in ns on the node's clock, plus 1 so that 0 can mean unused.
    started_at_ns: Counter,
    sum: Counter,
    count: Counter,
    max: Counter,
}

/// The aggregated contents of a [`Window`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WindowRead {
    /// Sum of the values.
    pub sum: u64,
    /// The number of values.
    pub count: u64,
    /// The largest value.
    pub max: u64,
    /// The time span that the values cover. It is at least one full sample, as in Kafka's `Rate`.
    pub span_ns: u64,
}

impl Window {
    /// Records `count` occurrences of `value`.
    pub fn record(&self, now: Instant, value: u64, count: u64) {
        let mut sample = &self.samples[self.current_index()];
        let start = sample.started_at_ns.get();
        if start == 0 || now.0 >= start - 1 + SAMPLE_DURATION_NS {
            if start != 0 {
                self.current_sample_index
                    .set(1 - self.current_sample_index.get());
            }
            sample = &self.samples[self.current_index()];
            sample.sum.set(0);
            sample.count.set(0);
            sample.max.set(0);
            sample.started_at_ns.set(now.0 + 1);
        }
        sample.sum.add(value.saturating_mul(count));
        sample.count.add(count);
        sample.max.raise(value);
    }

    fn current_index(&self) -> usize {
        usize::from(self.current_sample_index.get() == 1)
    }

    /// Returns the window's aggregates at `now`. May miss a few values if a new sample starts
    /// concurrently.
    #[must_use]
    pub fn read(&self, now: Instant) -> WindowRead {
        let mut read = WindowRead {
            span_ns: SAMPLE_DURATION_NS,
            ..WindowRead::default()
        };
        for sample in &self.samples {
            let Some(start) = sample.started_at_ns.get().checked_sub(1) else {
                continue;
            };
            let age = now.0.saturating_sub(start);
            if age < 2 * SAMPLE_DURATION_NS {
                read.sum += sample.sum.get();
                read.count += sample.count.get();
                read.max = read.max.max(sample.max.get());
                read.span_ns = read.span_ns.max(age);
            }
        }
        read
    }
}

impl WindowRead {
    /// Returns the mean value, or 0 if there are no values.
    #[must_use]
    #[allow(clippy::cast_precision_loss)] // only used for display
    pub fn average(&self) -> f64 {
        if self.count == 0 {
            return 0.0;
        }
        self.sum as f64 / self.count as f64
    }

    /// Returns the sum of the values as a rate per second.
    #[must_use]
    #[allow(clippy::cast_precision_loss)] // only used for display
    pub fn per_second(&self) -> f64 {
        self.sum as f64 * 1e9 / self.span_ns as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant(seconds * 1_000_000_000)
    }

    #[test]
    fn window_values_expire_after_two_sample_periods() {
        let window = Window::default();
        assert_eq!(window.read(at(5)).count, 0);
        window.record(at(0), 10, 1);
        window.record(at(29), 30, 3);
        let read = window.read(at(29));
        assert_eq!((read.sum, read.count, read.max), (100, 4, 30));
        assert_eq!(read.average(), 25.0);
        window.record(at(31), 1, 1);
        assert_eq!(window.read(at(59)).count, 5);
        assert_eq!(window.read(at(60)).count, 1, "the first sample is over");
        assert_eq!(window.read(at(91)).count, 0);
        window.record(at(200), 7, 1);
        let read = window.read(at(200));
        assert_eq!((read.count, read.max), (1, 7));
    }

    #[test]
    fn rate_is_averaged_over_at_least_30_seconds() {
        let window = Window::default();
        window.record(at(100), 300, 1);
        assert_eq!(window.read(at(101)).per_second(), 10.0);
        assert_eq!(window.read(at(150)).per_second(), 6.0);
    }
}
