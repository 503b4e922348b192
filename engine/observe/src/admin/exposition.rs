//! A writer for the Prometheus text exposition format, version 0.0.4. The `prometheus` module
//! defines which metrics a node exposes. `quorate-etcd` uses this writer for its own metrics.

use crate::metrics::{Counts, Histogram, NamedCounters};
use std::fmt::{Display, Write as _};

/// A builder for the body of a metrics response.
#[derive(Debug, Default)]
pub struct Exposition {
    text: String,
}

/// The type of a metric family.
#[derive(Clone, Copy, Debug)]
pub enum MetricType {
    /// A value that only grows.
    Counter,
    /// A value that can rise and fall.
    Gauge,
    /// Counts of observations in buckets.
    Histogram,
}

/// The labels of a sample as name-value pairs. Values are escaped, but names are not.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

impl Exposition {
    /// Writes the `HELP` and `TYPE` lines that start a metric family. An empty `help` is omitted.
    pub fn begin_family(&mut self, name: &str, kind: MetricType, help: &str) {
        let kind = match kind {
            MetricType::Counter => "counter",
            MetricType::Gauge => "gauge",
            MetricType::Histogram => "histogram",
        };
        if !help.is_empty() {
            self.write_raw_line(format_args!("# HELP {name} {help}"));
        }
        self.write_raw_line(format_args!("# TYPE {name} {kind}"));
    }

    /// Writes a line that is already in the exposition format.
    pub fn write_raw_line(&mut self, line: impl Display) {
        writeln!(self.text, "{line}").expect("it is a String");
    }

    /// Writes one sample of the current family.
    pub fn write_sample(&mut self, name: &str, labels: Labels<'_>, value: impl Display) {
        self.text.push_str(name);
        for (index, (label, value)) in labels.iter().enumerate() {
            self.text.push(if index == 0 { '{' } else { ',' });
            write!(self.text, "{label}=\"").expect("it is a String");
            push_escaped(&mut self.text, value);
            self.text.push('"');
        }
        if !labels.is_empty() {
            self.text.push('}');
        }
        writeln!(self.text, " {value}").expect("it is a String");
    }

    /// Writes a family with a single unlabelled sample.
    pub fn write_single_metric(
        &mut self,
        name: &str,
        kind: MetricType,
        help: &str,
        value: impl Display,
    ) {
        self.begin_family(name, kind, help);
        self.write_sample(name, &[], value);
    }

    /// Writes one sample per counter, with the counter's name as the value of the extra label
    /// `label`.
    pub(super) fn write_named_counters(
        &mut self,
        name: &str,
        labels: Labels<'_>,
        label: &str,
        counters: &NamedCounters,
    ) {
        for (value, count) in counters.read() {
            let labels: Vec<_> = labels.iter().copied().chain([(label, value)]).collect();
            self.write_sample(name, &labels, count);
        }
    }

    /// Writes the buckets, sum and count of a histogram in the current family.
    pub(super) fn write_histogram(
        &mut self,
        name: &str,
        labels: Labels<'_>,
        scale: &BucketScale,
        histogram: &Histogram,
    ) {
        let counts: Counts = histogram.read();
        let buckets = scale
            .bounds()
            .map(|bound| (scale.format_value(bound), counts.at_most(bound)));
        let sum = scale.format_value(counts.sum());
        self.write_buckets(name, labels, buckets, sum, counts.count());
    }

    /// Writes a histogram in the current family from its finite upper bounds, each with its
    /// cumulative count.
    pub fn write_buckets(
        &mut self,
        name: &str,
        labels: Labels<'_>,
        buckets: impl Iterator<Item = (String, u64)>,
        sum: impl Display,
        count: u64,
    ) {
        let bucket = format!("{name}_bucket");
        for (bound, within) in buckets.chain([("+Inf".to_owned(), count)]) {
            let labels: Vec<_> = labels.iter().copied().chain([("le", &*bound)]).collect();
            self.write_sample(&bucket, &labels, within);
        }
        self.write_sample(&format!("{name}_sum"), labels, sum);
        self.write_sample(&format!("{name}_count"), labels, count);
    }

    /// Returns the metrics in Prometheus's text format.
    pub fn into_text(self) -> String {
        self.text
    }
}

/// The bucket bounds and the unit with which a histogram is exposed.
///
/// The bounds are powers of two and optionally their midpoints, because the counts for those are
/// exact (see [`Counts::at_most`]). As in Prometheus, a bucket includes its upper bound.
#[derive(Clone, Copy, Debug)]
pub(super) struct BucketScale {
    /// The base-2 logarithm of the lowest bucket bound.
    pub lowest_bound_log2: u32,
    /// The base-2 logarithm of the highest bucket bound.
    pub highest_bound_log2: u32,
    /// The divisor that converts recorded values to the exposed unit.
    pub unit_divisor: u32,
    /// Whether the midpoints between powers of two are also bucket bounds.
    pub has_midpoint_bounds: bool,
}

/// Buckets for durations from 16 µs to 17 s, recorded in ns and exposed in seconds.
pub(super) const DURATION_BUCKETS: BucketScale = BucketScale {
    lowest_bound_log2: 14,
    highest_bound_log2: 34,
    unit_divisor: 1_000_000_000,
    has_midpoint_bounds: true,
};

/// Buckets for sizes from 64 bytes to 16 MiB.
pub(super) const SIZE_BUCKETS: BucketScale = BucketScale {
    lowest_bound_log2: 6,
    highest_bound_log2: 24,
    unit_divisor: 1,
    has_midpoint_bounds: false,
};

/// Buckets for counts from 1 to 16,384.
pub(super) const COUNT_BUCKETS: BucketScale = BucketScale {
    lowest_bound_log2: 0,
    highest_bound_log2: 14,
    unit_divisor: 1,
    has_midpoint_bounds: false,
};

impl BucketScale {
    fn bounds(self) -> impl Iterator<Item = u64> {
        (self.lowest_bound_log2..=self.highest_bound_log2).flat_map(move |bit| {
            let whole = 1u64 << bit;
            let middle = (self.has_midpoint_bounds && bit < self.highest_bound_log2)
                .then_some(whole + whole / 2);
            [Some(whole), middle].into_iter().flatten()
        })
    }

    #[allow(clippy::cast_precision_loss)] // only used for display
    fn format_value(self, value: u64) -> String {
        match self.unit_divisor {
            1 => value.to_string(),
            divisor => (value as f64 / f64::from(divisor)).to_string(),
        }
    }
}

fn push_escaped(text: &mut String, value: &str) {
    for char in value.chars() {
        match char {
            '\\' => text.push_str("\\\\"),
            '"' => text.push_str("\\\""),
            '\n' => text.push_str("\\n"),
            _ => text.push(char),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_values_are_escaped() {
        let mut page = Exposition::default();
        page.begin_family("a", MetricType::Gauge, "Help.");
        page.write_sample("a", &[("x", "q\"\\\n"), ("y", "")], -1);
        assert_eq!(
            page.into_text(),
            "# HELP a Help.\n# TYPE a gauge\na{x=\"q\\\"\\\\\\n\",y=\"\"} -1\n"
        );
    }

    #[test]
    fn a_histogram_is_cumulative_and_ends_with_infinity() {
        let histogram = Histogram::default();
        for value in [0, 1, 2, 3, 40_000] {
            histogram.record(value);
        }
        let mut page = Exposition::default();
        let scale = BucketScale {
            lowest_bound_log2: 1,
            highest_bound_log2: 3,
            ..COUNT_BUCKETS
        };
        page.write_histogram("h", &[("s", "t")], &scale, &histogram);
        assert_eq!(
            page.into_text(),
            "h_bucket{s=\"t\",le=\"2\"} 3\nh_bucket{s=\"t\",le=\"4\"} 4\n\
             h_bucket{s=\"t\",le=\"8\"} 4\nh_bucket{s=\"t\",le=\"+Inf\"} 5\n\
             h_sum{s=\"t\"} 40006\nh_count{s=\"t\"} 5\n"
        );
    }

    #[test]
    fn times_are_shown_in_seconds() {
        assert_eq!(DURATION_BUCKETS.format_value(1 << 30), "1.073741824");
        assert_eq!(DURATION_BUCKETS.bounds().count(), 41);
        assert_eq!(DURATION_BUCKETS.bounds().next(), Some(16_384));
    }
}
