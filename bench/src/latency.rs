//! The latency histogram used by all benchmarks.

use hdrhistogram::Histogram;
use std::time::Duration;

/// The upper limit of the histogram. Longer latencies are clamped.
const LATENCY_MAX: Duration = Duration::from_secs(60);

/// Returns the median, or `None` if `values` is empty.
pub(crate) fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// A histogram of latencies, kept in nanoseconds with three significant digits.
pub(crate) struct Latencies {
    histogram: Histogram<u64>,
}

impl Latencies {
    pub(crate) fn new() -> Latencies {
        let max = LATENCY_MAX.as_nanos() as u64;
        let histogram = Histogram::new_with_max(max, 3).expect("a valid range and precision");
        Latencies { histogram }
    }

    pub(crate) fn record(&mut self, latency: Duration) {
        let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        self.histogram.saturating_record(nanos);
    }

    /// Merges all samples of `other` into this histogram.
    pub(crate) fn add(&mut self, other: &Latencies) {
        self.histogram
            .add(&other.histogram)
            .expect("histograms of the same range");
    }

    pub(crate) fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// Returns the latency at quantile `fraction` (0 to 1), in microseconds.
    pub(crate) fn quantile_us(&self, fraction: f64) -> f64 {
        micros(self.histogram.value_at_quantile(fraction))
    }

    /// Returns the latency at quantile `fraction` in microseconds, or `None` if there are too few
    /// samples to estimate it.
    pub(crate) fn known_quantile_us(&self, fraction: f64) -> Option<f64> {
        let above = self.count() as f64 * (1.0 - fraction);
        (above >= 0.999).then(|| self.quantile_us(fraction))
    }

    pub(crate) fn max_us(&self) -> f64 {
        micros(self.histogram.max())
    }
}

/// Converts nanoseconds to microseconds, rounded to one decimal because further digits are noise.
fn micros(nanos: u64) -> f64 {
    (nanos as f64 / 100.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_in_microseconds() {
        let mut latencies = Latencies::new();
        (1..=1000).for_each(|us| latencies.record(Duration::from_micros(us)));
        assert_eq!(latencies.count(), 1000);
        assert!((latencies.quantile_us(0.5) - 500.0).abs() < 1.0);
        assert!((latencies.quantile_us(0.99) - 990.0).abs() < 1.0);
        assert!((latencies.max_us() - 1000.0).abs() < 1.0);
        assert!(latencies.known_quantile_us(0.999).is_some());
        assert_eq!(latencies.known_quantile_us(0.9999), None);
    }

    #[test]
    fn stall_beyond_the_range_counts_as_the_longest() {
        let mut latencies = Latencies::new();
        latencies.record(Duration::from_secs(3600));
        assert!(latencies.max_us() > 5.9e7);
    }
}
