//! The latency histogram used by all benchmarks.

use super::Outcome;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// The upper limit of the histogram. Longer latencies are clamped.
const LATENCY_MAX: Duration = Duration::from_secs(60);

/// A histogram of latencies, kept in nanoseconds with three significant digits.
pub(crate) struct Latencies {
    histogram: Histogram<u64>,
    first_sample: Option<Duration>,
    last_sample: Duration,
}

impl Default for Latencies {
    fn default() -> Self {
        let max = LATENCY_MAX.as_nanos() as u64;
        let histogram = Histogram::new_with_max(max, 3).expect("a valid range and precision");
        Latencies {
            histogram,
            first_sample: None,
            last_sample: Duration::ZERO,
        }
    }
}

impl FromIterator<Duration> for Latencies {
    fn from_iter<I: IntoIterator<Item = Duration>>(samples: I) -> Self {
        let mut all = Self::default();
        samples.into_iter().for_each(|sample| all.record(sample));
        all
    }
}

impl Latencies {
    pub(crate) fn merged<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut all = Self::default();
        parts.into_iter().for_each(|part| all.merge(part));
        all
    }

    pub(crate) fn record(&mut self, latency: Duration) {
        let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        self.histogram.saturating_record(nanos);
        self.first_sample.get_or_insert(latency);
        self.last_sample = latency;
    }

    /// Returns by how much the last latency given to [`Self::record`] exceeds the first one.
    pub(crate) fn last_minus_first(&self) -> Duration {
        self.last_sample
            .saturating_sub(self.first_sample.unwrap_or_default())
    }

    pub(crate) fn mean(&self) -> Option<Duration> {
        (self.count() > 0).then(|| Duration::from_nanos(self.histogram.mean() as u64))
    }

    pub(crate) fn record_many(&mut self, nanos: u64, count: u64) {
        self.histogram.saturating_record_n(nanos, count);
    }

    /// Merges all samples of `other` into this histogram.
    pub(crate) fn merge(&mut self, other: &Latencies) {
        self.histogram
            .add(&other.histogram)
            .expect("histograms of the same range");
    }

    pub(crate) fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// Returns the latency at quantile `fraction` (0 to 1), in microseconds.
    pub(crate) fn quantile_us(&self, fraction: f64) -> f64 {
        nanos_to_us(self.histogram.value_at_quantile(fraction))
    }

    /// Returns the latency at quantile `fraction` in microseconds, or `None` if there are too few
    /// samples to estimate it.
    pub(crate) fn try_quantile_us(&self, fraction: f64) -> Option<f64> {
        let above = self.count() as f64 * (1.0 - fraction);
        (above >= 0.999).then(|| self.quantile_us(fraction))
    }

    pub(crate) fn max_us(&self) -> f64 {
        nanos_to_us(self.histogram.max())
    }
}

/// A series of histograms in HdrHistogram's interval log format, with values in nanoseconds.
///
/// Each histogram is written at once, so an interrupted benchmark keeps its finished runs. The
/// default log has no file, and discards its histograms.
#[derive(Default)]
pub(crate) struct HistogramLog {
    path: Option<PathBuf>,
    has_header: bool,
}

impl HistogramLog {
    /// Checks that `path` is writable. An existing file is replaced only by the first histogram.
    pub(crate) fn open(path: Option<&Path>) -> Result<Self, String> {
        if let Some(path) = path {
            append(path, &[]).map_err(|error| write_error(path, &error))?;
        }
        Ok(Self {
            path: path.map(Path::to_owned),
            has_header: false,
        })
    }

    /// Adds the latencies of an interval that has just ended. The words of `label` become its tag.
    pub(crate) fn add(
        &mut self,
        label: &str,
        duration: Duration,
        latencies: &Latencies,
    ) -> Outcome<()> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        let words = label.split(|letter: char| !letter.is_alphanumeric());
        let tag = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
        let start = UNIX_EPOCH.elapsed()?.saturating_sub(duration);
        let mut line = Vec::new();
        IntervalLogWriterBuilder::new()
            .begin_log_with(&mut line, &mut V2DeflateSerializer::new())?
            .write_histogram(&latencies.histogram, start, duration, Tag::new(&tag))?;
        if !self.has_header {
            fs::write(path, "#[Histogram log format version 1.3]\n")
                .map_err(|error| write_error(path, &error))?;
            self.has_header = true;
        }
        Ok(append(path, &line).map_err(|error| write_error(path, &error))?)
    }
}

fn append(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(bytes)
}

fn write_error(path: &Path, error: &io::Error) -> String {
    format!("cannot write {}: {error}", path.display())
}

/// Converts nanoseconds to microseconds, rounded to one decimal because further digits are noise.
pub(crate) fn nanos_to_us(nanos: u64) -> f64 {
    (nanos as f64 / 100.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_in_microseconds() {
        let mut latencies = Latencies::default();
        (1..=1000).for_each(|us| latencies.record(Duration::from_micros(us)));
        assert_eq!(latencies.count(), 1000);
        assert!((latencies.quantile_us(0.5) - 500.0).abs() < 1.0);
        assert!((latencies.quantile_us(0.99) - 990.0).abs() < 1.0);
        assert!((latencies.max_us() - 1000.0).abs() < 1.0);
        assert!(latencies.try_quantile_us(0.999).is_some());
        assert_eq!(latencies.try_quantile_us(0.9999), None);
    }

    #[test]
    fn a_histogram_log_truncates_its_file_on_the_first_write_and_then_appends() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = || fs::read_to_string(file.path()).unwrap();
        fs::write(file.path(), "Tag=old\n").unwrap();
        let mut log = HistogramLog::open(Some(file.path())).unwrap();
        assert_eq!(read(), "Tag=old\n");
        for runs in 1..=2 {
            log.add("new", Duration::ZERO, &Latencies::default())
                .unwrap();
            assert_eq!(read().matches("Tag=new").count(), runs);
            assert!(!read().contains("Tag=old"));
        }
    }

    #[test]
    fn a_latency_above_the_histogram_range_is_clamped_to_its_maximum() {
        let mut latencies = Latencies::default();
        latencies.record(Duration::from_secs(3600));
        assert!(latencies.max_us() > 5.9e7);
    }
}
