//! Turns the runs of a sweep into tables and plots, with the median and range of each cell.

use super::{RunResult, SATURATION_RISE_US};
use crate::measure::Outcome;
use crate::measure::control::STALL_US;
use crate::measure::plot::{self, Panel};
use crate::measure::statistics::{Spread, format_number, median};
use crate::measure::table::{distinct, with_headings};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The cells of a table. The first row has the headings.
pub(crate) type Table = Vec<Vec<String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Load {
    /// A closed loop, with its commits in flight and its connections.
    Closed(usize, usize),
    /// An open loop, with its commits per second.
    Open(u32),
}

impl Load {
    pub(crate) fn from_run(run: &RunResult) -> Self {
        run.rate
            .map_or(Self::Closed(run.in_flight, run.connections), Self::Open)
    }

    pub(crate) fn label(self) -> String {
        match self {
            Self::Closed(1, _) => "one client".to_owned(),
            Self::Closed(clients, 1) => format!("{} in flight", format_number(clients as f64, 9)),
            Self::Closed(clients, connections) => {
                format!(
                    "{} on {connections} connections",
                    Self::Closed(clients, 1).label()
                )
            }
            Self::Open(rate) => format!("{}/s offered", format_number(rate.into(), 9)),
        }
    }

    fn metrics(self) -> &'static [Metric] {
        match self {
            Self::Closed(1, _) => &[Metric::P50, Metric::P99],
            Self::Closed(..) => &[Metric::Rate, Metric::P99],
            Self::Open(_) => &PERCENTILES,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metric {
    Rate,
    P50,
    P99,
    P999,
    /// The number of CPUs that the nodes keep busy.
    Cpus,
}

pub(crate) const PERCENTILES: [Metric; 3] = [Metric::P50, Metric::P99, Metric::P999];

impl Metric {
    fn value(self, run: &RunResult) -> Option<f64> {
        let micros = match self {
            Self::Rate => return run.commits_per_s,
            Self::Cpus => return run.nodes_cpus,
            Self::P50 => run.p50_us,
            Self::P99 => run.p99_us,
            Self::P999 => run.p999_us,
        };
        micros.map(|micros| micros / 1e3)
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Rate => "commits/s",
            Self::P50 => "p50 in ms",
            Self::P99 => "p99 in ms",
            Self::P999 => "p99.9 in ms",
            Self::Cpus => "busy CPUs of the nodes",
        }
    }

    /// Maps a value to a scale on which lower is better.
    fn sort_key(self, value: f64) -> f64 {
        if self == Self::Rate { -value } else { value }
    }
}

pub(crate) struct Summary<'a>(pub(crate) &'a [RunResult]);

impl Summary<'_> {
    pub(super) fn systems(&self) -> Vec<&str> {
        distinct(self.0.iter().map(|run| &*run.system))
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = (Load, Metric)> {
        let loads = BTreeSet::from_iter(self.0.iter().map(Load::from_run)).into_iter();
        loads.flat_map(|load| load.metrics().iter().map(move |figure| (load, *figure)))
    }

    /// Returns a system's result in one cell, from the variant with the best median.
    pub(crate) fn best_result(&self, system: &str, cell: (Load, Metric)) -> Option<Spread> {
        Spread::new(
            self.best_values(system, cell)
                .map(|(_, value)| value)
                .collect(),
        )
    }

    /// Returns the values behind [`Self::best_result`], by their round.
    pub(super) fn best_values_by_round(
        &self,
        system: &str,
        cell: (Load, Metric),
    ) -> BTreeMap<usize, f64> {
        self.best_values(system, cell).collect()
    }

    /// Returns the round and the value of each run of the variant with the best median. The CPU use
    /// is that of the variant with the best p50.
    fn best_values(
        &self,
        system: &str,
        (load, figure): (Load, Metric),
    ) -> impl Iterator<Item = (usize, f64)> {
        let ranked = if figure == Metric::Cpus {
            Metric::P50
        } else {
            figure
        };
        let mut variants = BTreeMap::<_, Vec<&RunResult>>::new();
        for run in self.0 {
            if run.system == system && Load::from_run(run) == load && ranked.value(run).is_some() {
                variants.entry(&run.variant).or_default().push(run);
            }
        }
        let rank = |runs: &[&RunResult]| {
            let median = median(runs.iter().filter_map(|run| ranked.value(run)).collect());
            ranked.sort_key(median.expect("each variant has a run"))
        };
        let best = variants
            .into_values()
            .min_by(|a, b| rank(a).total_cmp(&rank(b)));
        (best.into_iter().flatten()).filter_map(move |run| Some((run.round, figure.value(run)?)))
    }

    /// Returns whether some rounds have no result, as when a system was saturated on one start.
    /// Those are usually its worst rounds.
    fn lacks_rounds(&self, result: Spread) -> bool {
        self.0.iter().any(|run| run.round > result.count)
    }

    fn cell_text(&self, result: Option<Spread>) -> String {
        let text = Spread::table_cell(result);
        match result.filter(|result| self.lacks_rounds(*result)) {
            Some(result) => format!("{text}, n={}", result.count),
            None => text,
        }
    }

    /// Returns a table with a row for each load and figure, and a column for each system.
    pub(crate) fn table(&self) -> Table {
        let systems = self.systems();
        let mut table = with_headings(&[&["load", "figure"], &systems[..]].concat());
        for cell @ (load, figure) in self.cells() {
            let mut row = vec![load.label(), figure.label().to_owned()];
            row.extend(
                systems
                    .iter()
                    .map(|system| self.cell_text(self.best_result(system, cell))),
            );
            table.push(row);
        }
        table
    }

    /// Returns a table of CPU use, with a row for each load and each variant of a system.
    pub(crate) fn cpu_table(&self) -> Table {
        let mut groups = BTreeMap::<_, Vec<&RunResult>>::new();
        for run in self.0.iter().filter(|run| run.nodes_cpus.is_some()) {
            let name = format!("{} {}", run.system, run.variant);
            groups
                .entry((Load::from_run(run), name))
                .or_default()
                .push(run);
        }
        let mut table = with_headings(&[
            "load",
            "system",
            "nodes: CPUs",
            "nodes: us per record",
            "client: CPUs",
            "client: us per record",
        ]);
        for ((load, name), runs) in groups {
            let cell = |figure: fn(&RunResult) -> Option<f64>| {
                Spread::table_cell(Spread::new(
                    runs.iter().copied().filter_map(figure).collect(),
                ))
            };
            table.push(vec![
                load.label(),
                name.trim_end().to_owned(),
                cell(|run| run.nodes_cpus),
                cell(|run| run.nodes_cpu_us_per_record),
                cell(|run| run.client_cpus),
                cell(|run| run.client_cpu_us_per_record),
            ]);
        }
        table
    }

    /// Returns a table of the runs that had a control writer and a stall.
    pub(crate) fn stall_table(&self) -> Table {
        let mut table = with_headings(&[
            "load",
            "round",
            "system",
            "slowest commit in ms",
            "slowest plain write in ms",
        ]);
        for run in self.0 {
            if let (Some(commit_us), Some(write_us)) = (run.max_us, run.control_max_us)
                && commit_us >= STALL_US
            {
                table.push(vec![
                    Load::from_run(run).label(),
                    run.round.to_string(),
                    format!("{} {}", run.system, run.variant)
                        .trim_end()
                        .to_owned(),
                    format_number(commit_us / 1e3, 3),
                    format_number(write_us / 1e3, 3),
                ]);
            }
        }
        table
    }

    /// Returns a table with a row for each system, and a column for each of `cells`.
    pub(crate) fn headline_table(&self, title: &str, cells: &[(Load, Metric)]) -> Table {
        let mut table = vec![vec![title.to_owned()]];
        table[0].extend(
            cells
                .iter()
                .map(|(load, figure)| format!("{}: {}", load.label(), figure.label())),
        );
        for system in self.systems() {
            let mut row = vec![system.to_owned()];
            row.extend(
                cells
                    .iter()
                    .map(|cell| self.cell_text(self.best_result(system, *cell))),
            );
            table.push(row);
        }
        table
    }

    /// Returns the cells in which each run of `rival` is better than each run of `ours`.
    pub(crate) fn clear_losses(&self, ours: &str, rival: &str) -> Vec<(Load, Metric)> {
        let is_clear = |cell: &(Load, Metric)| {
            self.results_if_behind(ours, rival, *cell)
                .is_some_and(|(own, other)| own.is_none_or(|own| !own.overlaps(other)))
        };
        self.cells().filter(is_clear).collect()
    }

    /// Returns the results of `ours` and `rival`, if the rival has the better median or the only
    /// result in a cell.
    fn results_if_behind(
        &self,
        ours: &str,
        rival: &str,
        cell @ (_, figure): (Load, Metric),
    ) -> Option<(Option<Spread>, Spread)> {
        let (own, other) = (self.best_result(ours, cell), self.best_result(rival, cell)?);
        own.is_none_or(|own| figure.sort_key(other.median) < figure.sort_key(own.median))
            .then_some((own, other))
    }

    /// Returns the points of a system's line. It ends before the first rate that saturates the
    /// system, because latency there only shows how long the run was. A point needs all rounds.
    fn plot_series(&self, system: &str, figure: Metric) -> plot::Series {
        let mut points = Vec::new();
        let mut lowest_ms = f64::MAX;
        for rate in BTreeSet::from_iter(self.0.iter().filter_map(|run| run.rate)) {
            let median = |figure| {
                let result = self.best_result(system, (Load::Open(rate), figure))?;
                (!self.lacks_rounds(result)).then_some(result.median)
            };
            match median(Metric::P50) {
                Some(p50) if p50 >= lowest_ms + SATURATION_RISE_US / 1e3 => break,
                Some(p50) => lowest_ms = lowest_ms.min(p50),
                None => {}
            }
            points.extend(median(figure).map(|ms| (f64::from(rate), ms)));
        }
        (system.to_owned(), points)
    }

    /// Draws a panel for each of `figures`, by offered load.
    pub(crate) fn draw(&self, path: &Path, caption: &str, figures: &[Metric]) -> Outcome<()> {
        let systems = self.systems();
        let panels = figures.iter().map(|&figure| Panel {
            x: "offered commits per second",
            y: figure.label(),
            series: Vec::from_iter(
                systems
                    .iter()
                    .map(|system| self.plot_series(system, figure)),
            ),
        });
        plot::line_charts(path, caption, &Vec::from_iter(panels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cpu_table_leaves_out_runs_that_were_not_metered() {
        let metered = RunResult {
            system: "ours".to_owned(),
            rate: Some(500),
            nodes_cpus: Some(0.3),
            nodes_cpu_us_per_record: Some(600.0),
            client_cpus: Some(0.01),
            client_cpu_us_per_record: Some(20.0),
            ..RunResult::default()
        };
        let table = Summary(&[RunResult::default(), metered]).cpu_table();
        assert_eq!(
            table[1..],
            [["500/s offered", "ours", "0.3", "600", "0.01", "20"]]
        );
    }

    #[test]
    fn a_load_that_only_some_rounds_reached_is_marked_and_not_plotted() {
        let runs = [(1, 500), (2, 500), (2, 2000)].map(|(round, rate)| RunResult {
            system: "rival".to_owned(),
            round,
            rate: Some(rate),
            p50_us: Some(3000.0),
            ..RunResult::default()
        });
        let summary = Summary(&runs);
        assert_eq!(summary.table()[1], ["500/s offered", "p50 in ms", "3"]);
        assert_eq!(
            summary.table()[4],
            ["2,000/s offered", "p50 in ms", "3, n=1"]
        );
        assert_eq!(summary.plot_series("rival", Metric::P50).1, [(500.0, 3.0)]);
    }

    #[test]
    fn a_rival_is_shown_with_its_best_variant() {
        let results = [
            ("ours", "", [5000.0, 9000.0, 4000.0]),
            ("rival", "slow", [1000.0, 99_000.0, 2000.0]),
            ("rival", "fast", [6004.0, 7000.0, 3000.0]),
            ("loser", "", [1.0, 2.0, 3.0]),
        ];
        let runs = Vec::from_iter(results.iter().flat_map(|(system, variant, rates)| {
            rates.map(|rate| RunResult {
                system: (*system).to_owned(),
                variant: (*variant).to_owned(),
                in_flight: 1024,
                connections: 1,
                commits_per_s: Some(rate),
                ..RunResult::default()
            })
        }));
        let expected = [
            "1,024 in flight",
            "commits/s",
            "5,000 (4,000 to 9,000)",
            "6,000 (3,000 to 7,000)",
            "2 (1 to 3)",
        ];
        assert_eq!(Summary(&runs).table()[1], expected);
    }

    #[test]
    fn the_plotted_cpu_use_is_that_of_the_variant_with_the_lowest_latency() {
        let variants = [("sleeping", 900.0, 0.2), ("polling", 300.0, 1.9)];
        let runs = variants.map(|(variant, p50_us, cpus)| RunResult {
            variant: variant.to_owned(),
            rate: Some(500),
            p50_us: Some(p50_us),
            nodes_cpus: Some(cpus),
            ..RunResult::default()
        });
        assert_eq!(
            Summary(&runs).plot_series("", Metric::Cpus).1,
            [(500.0, 1.9)]
        );
    }
}
