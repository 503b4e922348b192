//! Summarizes repeated measurements.

/// Returns the median, or `None` if `values` is empty.
pub(crate) fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_unstable_by(f64::total_cmp);
    let upper = values.get(values.len() / 2)?;
    let lower = values[(values.len() - 1) / 2];
    Some(lower.midpoint(*upper))
}

/// Returns the median of each figure over all `rounds`, or NaN if there are none.
pub(crate) fn medians<const N: usize>(rounds: &[[f64; N]]) -> [f64; N] {
    let column = |index: usize| rounds.iter().map(|round| round[index]).collect();
    std::array::from_fn(|index| median(column(index)).unwrap_or(f64::NAN))
}

/// Divides the results of one system by those of another in the same rounds.
pub(crate) fn ratios(own: &[f64], other: &[f64]) -> Vec<f64> {
    let pairs = own.iter().zip(other);
    pairs.map(|(own, other)| own / other).collect()
}

/// Returns the indexes that bound the 95% confidence interval of the median of `count` sorted
/// values, using the normal approximation of the binomial distribution.
pub(crate) fn median_confidence_bounds(count: usize) -> (usize, usize) {
    let half = 1.96 * (count as f64).sqrt() / 2.0;
    let low = (count as f64 / 2.0 - half).floor().max(0.0) as usize;
    let high = (count as f64 / 2.0 + half).ceil() as usize;
    (low, high.min(count - 1))
}

/// The median and range of repeated measurements.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Spread {
    pub(crate) median: f64,
    pub(crate) lowest: f64,
    pub(crate) highest: f64,
    pub(crate) count: usize,
}

impl Spread {
    pub(crate) fn new(values: Vec<f64>) -> Option<Self> {
        Some(Self {
            lowest: values.iter().copied().reduce(f64::min)?,
            highest: values.iter().copied().reduce(f64::max)?,
            count: values.len(),
            median: median(values)?,
        })
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.lowest <= other.highest && other.lowest <= self.highest
    }

    /// Formats a table cell, which is a dash if nothing was measured.
    pub(crate) fn table_cell(spread: Option<Self>) -> String {
        spread.map_or("-".to_owned(), |spread| {
            let [median, lowest, highest] =
                [spread.median, spread.lowest, spread.highest].map(|value| format_number(value, 3));
            if lowest == highest {
                median
            } else {
                format!("{median} ({lowest} to {highest})")
            }
        })
    }
}

/// Formats a number with thousands separators, at most `digits` significant digits, and at most
/// two decimals.
pub(crate) fn format_number(value: f64, digits: i32) -> String {
    let decimals = (digits - 1 - value.max(1.0).log10().floor() as i32).min(2);
    let scale = 10_f64.powi(decimals.abs());
    let value = match decimals {
        0.. => (value * scale).round() / scale,
        _ => (value / scale).round() * scale,
    };
    let mut text = value.to_string();
    let mut position = text.find('.').unwrap_or(text.len());
    while position > 3 {
        position -= 3;
        text.insert(position, ',');
    }
    text
}

/// Formats the spread of the finite `values`, with `digits` decimals.
pub(crate) fn median_and_range(mut values: Vec<f64>, digits: usize) -> String {
    values.retain(|value| value.is_finite());
    let Some(all) = Spread::new(values) else {
        return "-".to_owned();
    };
    format_tiny_value(all.highest, digits).unwrap_or_else(|| {
        format!(
            "{:.digits$} ({:.digits$} to {:.digits$})",
            all.median, all.lowest, all.highest
        )
    })
}

/// Returns a text such as "below 0.01" if a positive `value` would round to zero.
pub(crate) fn format_tiny_value(value: f64, digits: usize) -> Option<String> {
    let step = 0.1_f64.powi(digits as i32);
    (value > 0.0 && value < step / 2.0).then(|| format!("below {step:.digits$}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_count_lies_between_the_middle_values() {
        assert_eq!(median(vec![9.0, 1.0, 4.0, 2.0]), Some(3.0));
        assert_eq!(median(vec![9.0, 1.0, 4.0]), Some(4.0));
        assert_eq!(median(Vec::new()), None);
    }

    #[test]
    fn the_confidence_interval_of_a_median_matches_the_statistical_table() {
        // Order statistics of the binomial with p = 1/2, from 0.
        assert_eq!(median_confidence_bounds(30), (9, 21));
        assert_eq!(median_confidence_bounds(100), (40, 60));
        assert_eq!(median_confidence_bounds(3), (0, 2));
    }
}
