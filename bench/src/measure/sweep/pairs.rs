//! Compares two systems by the ratios of their results in the same rounds.
//!
//! The machine's speed drifts more between rounds than within one, so these ratios vary less than
//! the results themselves.

use super::summary::{Load, Metric, Summary, Table};
use crate::measure::statistics::{median, median_confidence_bounds};
use crate::measure::table::with_headings;

/// The fewest pairs whose range contains the true median with a confidence of 95 %.
const CONFIDENT_PAIRS_MIN: usize = 6;

impl Summary<'_> {
    /// Returns a table with the ratio of each of `ours` to each later one of them, and to every
    /// other system. Each system is represented by its best variant in that cell.
    pub(crate) fn ratio_table(&self, ours: &[&str]) -> Table {
        let headings = ["load", "figure", "system", "divided by", "median ratio"];
        let mut table = with_headings(&[&headings[..], &["95 % interval", "pairs"]].concat());
        for cell @ (load, figure) in self.cells() {
            for (index, own) in ours.iter().enumerate() {
                let mut rivals = self.systems();
                rivals.retain(|rival| !ours[..=index].contains(rival));
                for rival in rivals {
                    let Some(ratios) = ratio_cells(self.paired_ratios(own, rival, cell)) else {
                        continue;
                    };
                    let names = [&load.label(), figure.label(), own, rival].map(str::to_owned);
                    table.push(names.into_iter().chain(ratios).collect());
                }
            }
        }
        table
    }

    /// Returns the ratio of `own` to `rival` in each round in which both have a result.
    fn paired_ratios(&self, own: &str, rival: &str, cell: (Load, Metric)) -> Vec<f64> {
        let rival_values = self.best_values_by_round(rival, cell);
        let own_values = self.best_values_by_round(own, cell).into_iter();
        own_values
            .filter_map(|(round, value)| Some(value / rival_values.get(&round)?))
            .collect()
    }
}

/// Formats the median of `ratios`, its confidence interval and their number.
fn ratio_cells(mut ratios: Vec<f64>) -> Option<[String; 3]> {
    ratios.sort_unstable_by(f64::total_cmp);
    let interval = if ratios.len() < CONFIDENT_PAIRS_MIN {
        "-".to_owned()
    } else {
        let (low, high) = median_confidence_bounds(ratios.len());
        format!("{:.2} to {:.2}", ratios[low], ratios[high])
    };
    let count = ratios.len().to_string();
    Some([format!("{:.2}", median(ratios)?), interval, count])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::sweep::RunResult;

    fn runs(system: &str, variant: &str, rates: &[f64]) -> Vec<RunResult> {
        let runs = (1..).zip(rates).map(|(round, rate)| RunResult {
            system: system.to_owned(),
            variant: variant.to_owned(),
            round,
            in_flight: 64,
            connections: 1,
            commits_per_s: Some(*rate),
            ..RunResult::default()
        });
        runs.collect()
    }

    #[test]
    fn ratios_are_taken_within_rounds_against_the_best_variant() {
        let runs = [
            runs("ours", "", &[110.0, 240.0, 390.0, 560.0, 750.0, 960.0]),
            runs("rival", "fast", &[100.0, 200.0, 300.0, 400.0, 500.0, 600.0]),
            runs("rival", "slow", &[900.0, 1.0, 1.0, 1.0, 1.0, 1.0]),
            runs("brief", "", &[55.0, 120.0]),
        ];
        let table = Summary(&runs.concat()).ratio_table(&["ours"]);
        assert_eq!(table.len(), 3);
        assert_eq!(
            table[1][2..],
            ["ours", "rival", "1.35", "1.10 to 1.60", "6"]
        );
        assert_eq!(table[2][2..], ["ours", "brief", "2.00", "-", "2"]);
    }
}
