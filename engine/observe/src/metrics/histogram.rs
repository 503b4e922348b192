//! Log-linear histograms with eight buckets per power of two, for a relative error of at most 12.5
//! %.
//!
//! Each histogram has a single writer and uses no locked instructions. The bucket is computed from
//! the value's leading bits, so recording takes the same few instructions for any value.

use super::cell::Counter;

/// The base-2 logarithm of the number of buckets per power of two.
const SUB_BUCKET_BITS: u32 = 3;
const SUB_BUCKET_COUNT: u64 = 1 << SUB_BUCKET_BITS;
/// The number of powers of two covered. Values of 2^40 (18 minutes in ns, or 1 TiB) and above share
/// the last bucket.
const VALUE_BITS_MAX: u32 = 40;
const BUCKET_COUNT: usize =
    ((VALUE_BITS_MAX - SUB_BUCKET_BITS + 1) * SUB_BUCKET_COUNT as u32) as usize;

/// A single-writer histogram with log-linear buckets.
#[derive(Debug)]
pub struct Histogram {
    /// Two counters per bucket, indexed by [`counter_index`].
    buckets: [Counter; 2 * BUCKET_COUNT],
    sum: Counter,
}

impl Default for Histogram {
    fn default() -> Self {
        Self {
            buckets: std::array::from_fn(|_| Counter::default()),
            sum: Counter::default(),
        }
    }
}

/// Returns the index of the bucket that contains `value`.
fn bucket_for_value(value: u64) -> usize {
    let bits = u64::BITS - value.leading_zeros();
    let bucket = match bits.checked_sub(SUB_BUCKET_BITS + 1) {
        None => value,
        Some(shift) => {
            u64::from(shift + 1) * SUB_BUCKET_COUNT + (value >> shift) % SUB_BUCKET_COUNT
        }
    };
    usize::try_from(bucket).map_or(BUCKET_COUNT - 1, |bucket| bucket.min(BUCKET_COUNT - 1))
}

/// Returns the index of the counter for `value`.
///
/// Each bucket has one counter for its lowest value and one for the rest. Counts and sizes often
/// equal a bucket bound, and this keeps both "below" and "at most" exact for them.
fn counter_index(value: u64) -> usize {
    let is_least =
        value.leading_zeros() + value.trailing_zeros() + SUB_BUCKET_BITS + 1 >= u64::BITS;
    2 * bucket_for_value(value) + usize::from(!is_least || value >> VALUE_BITS_MAX > 0)
}

/// Returns an upper bound for the values in the counter at index `place`.
fn counter_upper_bound(place: usize) -> u64 {
    place
        .checked_sub(1)
        .map_or(0, |before| bucket_upper_bound(before / 2))
}

/// Returns the exclusive upper bound of `bucket`.
fn bucket_upper_bound(bucket: usize) -> u64 {
    let bucket = bucket as u64 + 1;
    match (bucket / SUB_BUCKET_COUNT).checked_sub(1) {
        None => bucket,
        Some(shift) => (SUB_BUCKET_COUNT + bucket % SUB_BUCKET_COUNT) << shift,
    }
}

impl Histogram {
    /// Records one value.
    pub fn record(&self, value: u64) {
        self.record_many(value, 1);
    }

    /// Records `count` occurrences of `value`.
    pub fn record_many(&self, value: u64, count: u64) {
        self.buckets[counter_index(value)].add(count);
        self.sum.add(value.saturating_mul(count));
    }

    /// Returns a snapshot of the histogram.
    #[must_use]
    pub fn read(&self) -> Counts {
        Counts {
            buckets: self.buckets.iter().map(Counter::get).collect(),
            sum: self.sum.get(),
        }
    }
}

/// A snapshot of a histogram, or the difference between two snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    buckets: Vec<u64>,
    sum: u64,
}

impl Counts {
    /// Returns the number of recorded values.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Returns the sum of the recorded values.
    #[must_use]
    pub fn sum(&self) -> u64 {
        self.sum
    }

    /// Returns the counts of the values recorded since the snapshot `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let old = earlier.buckets.iter().copied().chain(std::iter::repeat(0));
        let buckets = self.buckets.iter().zip(old);
        Self {
            buckets: buckets.map(|(new, old)| new.saturating_sub(old)).collect(),
            sum: self.sum.saturating_sub(earlier.sum),
        }
    }

    /// Returns the number of values less than or equal to `bound`. Exact if `bound` is a power of
    /// two or 1.5 times one.
    #[must_use]
    pub fn at_most(&self, bound: u64) -> u64 {
        self.buckets
            .iter()
            .take(2 * bucket_for_value(bound) + 1)
            .sum()
    }

    /// Returns the `per_mille / 1000` quantile, overestimated by at most 12.5 %, or `None` if there
    /// are no values.
    #[must_use]
    pub fn quantile(&self, per_mille: u64) -> Option<u64> {
        let count = self.count();
        let wanted = count.saturating_mul(per_mille).div_ceil(1000).max(1);
        let mut seen = 0;
        let found = self.buckets.iter().position(|values| {
            seen += values;
            seen >= wanted
        });
        found.filter(|_| count > 0).map(counter_upper_bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_bound_exceeds_a_value_by_at_most_an_eighth() {
        let octaves = (0..VALUE_BITS_MAX).flat_map(|octave| [1u64 << octave, (1 << octave) + 1]);
        for value in (0..5000).chain(octaves) {
            let bucket = bucket_for_value(value);
            let bound = bucket_upper_bound(bucket);
            assert!(value < bound, "{value}");
            assert!(bound - value <= 1 + value / 8, "{value} {bound}");
            assert!(
                bucket == 0 || bucket_upper_bound(bucket - 1) <= value,
                "{value}"
            );
        }
        assert_eq!(bucket_for_value(u64::MAX), BUCKET_COUNT - 1);
        assert_eq!(
            bucket_for_value((1 << VALUE_BITS_MAX) - 1),
            BUCKET_COUNT - 1
        );
    }

    #[test]
    fn counts_are_exact_at_powers_of_two_and_their_midpoints() {
        let histogram = Histogram::default();
        (1..=4096).for_each(|value| histogram.record(value));
        let counts = histogram.read();
        for bound in [1, 2, 3, 8, 12, 1024, 1536, 2048, 3072, 4096] {
            assert_eq!(counts.at_most(bound), bound);
        }
        assert_eq!(counts.at_most(1 << 39), 4096);
        assert_eq!((counts.count(), counts.sum()), (4096, 4097 * 2048));
    }

    #[test]
    fn bucket_includes_its_upper_bound() {
        for bound in [1, 2, 16, 64, 4096, 3 << 20] {
            let histogram = Histogram::default();
            (bound - 1..=bound + 1).for_each(|value| histogram.record(value));
            let counts = histogram.read();
            assert_eq!(counts.at_most(bound), 2);
            assert_eq!(counts.quantile(500), Some(bound));
        }
    }

    #[test]
    fn quantiles_cover_only_values_since_the_earlier_reading() {
        let histogram = Histogram::default();
        histogram.record_many(1_000_000, 1000);
        let before = histogram.read();
        assert_eq!(before.since(&before).quantile(500), None);
        histogram.record_many(100, 98);
        histogram.record_many(10_000, 2);
        let since = histogram.read().since(&before);
        assert_eq!(since.count(), 100);
        assert!((100..=112).contains(&since.quantile(500).unwrap()));
        assert!((100..=112).contains(&since.quantile(980).unwrap()));
        assert!((10_000..=11_250).contains(&since.quantile(990).unwrap()));
        assert_eq!(since.sum(), 98 * 100 + 2 * 10_000);
    }
}
