//! Turns the runs of a sweep into tables and plots, with the median and range of each cell.

use super::{Run, SATURATED_US};
use crate::measure::Outcome;
use crate::measure::plot::{self, Labels};
use crate::measure::statistics::{Spread, rounded};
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
    pub(crate) fn of(run: &Run) -> Self {
        run.rate
            .map_or(Self::Closed(run.in_flight, run.connections), Self::Open)
    }

    fn text(self) -> String {
        match self {
            Self::Closed(1, _) => "one client".to_owned(),
            Self::Closed(clients, 1) => format!("{} in flight", rounded(clients as f64, 9)),
            Self::Closed(clients, connections) => {
                format!(
                    "{} on {connections} connections",
                    Self::Closed(clients, 1).text()
                )
            }
            Self::Open(rate) => format!("{}/s offered", rounded(rate.into(), 9)),
        }
    }

    fn figures(self) -> &'static [Figure] {
        match self {
            Self::Closed(1, _) => &[Figure::P50, Figure::P99],
            Self::Closed(..) => &[Figure::Rate, Figure::P99],
            Self::Open(_) => &PERCENTILES,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Figure {
    Rate,
    P50,
    P99,
    P999,
}

const PERCENTILES: [Figure; 3] = [Figure::P50, Figure::P99, Figure::P999];

impl Figure {
    fn of(self, run: &Run) -> Option<f64> {
        let micros = match self {
            Self::Rate => return run.commits_per_s,
            Self::P50 => run.p50_us,
            Self::P99 => run.p99_us,
            Self::P999 => run.p999_us,
        };
        micros.map(|micros| micros / 1e3)
    }

    fn text(self) -> &'static str {
        match self {
            Self::Rate => "commits/s",
            Self::P50 => "p50 in ms",
            Self::P99 => "p99 in ms",
            Self::P999 => "p99.9 in ms",
        }
    }

    /// Maps a value to a scale on which lower is better.
    fn cost(self, value: f64) -> f64 {
        if self == Self::Rate { -value } else { value }
    }

    /// Returns whether every run of `one` is better than every run of `other`.
    fn is_ahead(self, one: Spread, other: Spread) -> bool {
        match self {
            Self::Rate => one.lowest > other.highest,
            _ => one.highest < other.lowest,
        }
    }
}

pub(crate) struct Summary<'a>(pub(crate) &'a [Run]);

impl Summary<'_> {
    fn systems(&self) -> Vec<&str> {
        distinct(self.0.iter().map(|run| &*run.system))
    }

    fn cells(&self) -> impl Iterator<Item = (Load, Figure)> {
        let loads = BTreeSet::from_iter(self.0.iter().map(Load::of)).into_iter();
        loads.flat_map(|load| load.figures().iter().map(move |figure| (load, *figure)))
    }

    /// Returns a system's result in one cell, from the variant with the best median.
    pub(crate) fn spread(&self, system: &str, (load, figure): (Load, Figure)) -> Option<Spread> {
        let runs = || {
            self.0
                .iter()
                .filter(|run| run.system == system && Load::of(run) == load)
        };
        let of_variant = |variant: &String| {
            let own = runs().filter(|run| run.variant == *variant);
            Spread::of(own.filter_map(|run| figure.of(run)).collect())
        };
        let variants = BTreeSet::from_iter(runs().map(|run| &run.variant));
        let spreads = variants.into_iter().filter_map(of_variant);
        spreads.min_by(|a, b| figure.cost(a.median).total_cmp(&figure.cost(b.median)))
    }

    /// Returns a table with a row for each load and figure, and a column for each system.
    pub(crate) fn table(&self) -> Table {
        let systems = self.systems();
        let mut table = with_headings(&[&["load", "figure"], &systems[..]].concat());
        for cell @ (load, figure) in self.cells() {
            let mut row = vec![load.text(), figure.text().to_owned()];
            row.extend(
                systems
                    .iter()
                    .map(|system| Spread::cell(self.spread(system, cell))),
            );
            table.push(row);
        }
        table
    }

    /// Returns a table of CPU use, with a row for each load and each variant of a system.
    pub(crate) fn cpu_table(&self) -> Table {
        let mut groups = BTreeMap::<_, Vec<&Run>>::new();
        for run in self.0.iter().filter(|run| run.nodes_cpus.is_some()) {
            let name = format!("{} {}", run.system, run.variant);
            groups.entry((Load::of(run), name)).or_default().push(run);
        }
        let mut table = with_headings(&[
            "load",
            "system",
            "nodes: CPUs",
            "client: CPUs",
            "client: us per record",
        ]);
        for ((load, name), runs) in groups {
            let cell = |figure: fn(&Run) -> Option<f64>| {
                Spread::cell(Spread::of(
                    runs.iter().copied().filter_map(figure).collect(),
                ))
            };
            table.push(vec![
                load.text(),
                name.trim_end().to_owned(),
                cell(|run| run.nodes_cpus),
                cell(|run| run.client_cpus),
                cell(|run| run.client_cpu_us_per_record),
            ]);
        }
        table
    }

    /// Returns a table with a row for each system, and a column for each of `cells`.
    pub(crate) fn headline(&self, title: &str, cells: &[(Load, Figure)]) -> Table {
        let mut table = vec![vec![title.to_owned()]];
        table[0].extend(
            cells
                .iter()
                .map(|(load, figure)| format!("{}: {}", load.text(), figure.text())),
        );
        for system in self.systems() {
            let mut row = vec![system.to_owned()];
            row.extend(
                cells
                    .iter()
                    .map(|cell| Spread::cell(self.spread(system, *cell))),
            );
            table.push(row);
        }
        table
    }

    /// Returns a table of each cell in which one of `rivals` has a better median than `ours`.
    pub(crate) fn losses(&self, ours: &str, rivals: &[&str]) -> Table {
        let mut table = with_headings(&["load", "figure", "faster system", "its result", ours]);
        for cell @ (load, figure) in self.cells() {
            let own = self.spread(ours, cell);
            for rival in rivals {
                let Some(other) = self.spread(rival, cell) else {
                    continue;
                };
                if own.is_none_or(|own| figure.cost(other.median) < figure.cost(own.median)) {
                    table.push(vec![
                        load.text(),
                        figure.text().to_owned(),
                        (*rival).to_owned(),
                        Spread::cell(Some(other)),
                        Spread::cell(own),
                    ]);
                }
            }
        }
        table
    }

    /// Says in how many cells `ours` is ahead of all `rivals`, or behind one of them, without an
    /// overlap of the ranges. Only cells with a rival count, and a load that `ours` has not reached
    /// is a loss.
    pub(crate) fn standing(&self, ours: &str, rivals: &[&str]) -> String {
        let mut ahead = 0;
        let mut behind = 0;
        let mut undecided = 0;
        for cell @ (_, figure) in self.cells() {
            let others = Vec::from_iter(rivals.iter().filter_map(|rival| self.spread(rival, cell)));
            let wins = |own| others.iter().all(|other| figure.is_ahead(own, *other));
            let loses = |own| others.iter().any(|other| figure.is_ahead(*other, own));
            match self.spread(ours, cell) {
                _ if others.is_empty() => {}
                Some(own) if wins(own) => ahead += 1,
                Some(own) if !loses(own) => undecided += 1,
                _ => behind += 1,
            }
        }
        let cells = ahead + behind + undecided;
        format!("ahead in {ahead} of {cells} cells and behind in {behind}")
    }

    /// Returns the points of a system's line. It ends before the first rate that saturates the
    /// system, because latency there only shows how long the run was.
    fn line(&self, system: &str, figure: Figure) -> plot::Series {
        let mut points = Vec::new();
        let mut lowest_ms = f64::MAX;
        for rate in BTreeSet::from_iter(self.0.iter().filter_map(|run| run.rate)) {
            let median = |figure| Some(self.spread(system, (Load::Open(rate), figure))?.median);
            match median(Figure::P50) {
                Some(p50) if p50 >= lowest_ms + SATURATED_US / 1e3 => break,
                Some(p50) => lowest_ms = lowest_ms.min(p50),
                None => {}
            }
            points.extend(median(figure).map(|ms| (f64::from(rate), ms)));
        }
        (system.to_owned(), points)
    }

    /// Draws latency by offered load, with a panel for each percentile.
    pub(crate) fn draw(&self, path: &Path, caption: &str) -> Outcome<()> {
        let systems = self.systems();
        let panels = PERCENTILES.map(|figure| {
            let lines = systems.iter().map(|system| self.line(system, figure));
            (figure.text(), lines.collect())
        });
        let labels = Labels {
            caption,
            x: "offered commits per second",
            y: "",
        };
        plot::panels(path, &labels, &panels)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cpu_table_leaves_out_runs_that_were_not_metered() {
        let metered = Run {
            system: "ours".to_owned(),
            rate: Some(500),
            nodes_cpus: Some(0.3),
            client_cpus: Some(0.01),
            client_cpu_us_per_record: Some(20.0),
            ..Run::default()
        };
        let table = Summary(&[Run::default(), metered]).cpu_table();
        assert_eq!(table[1..], [["500/s offered", "ours", "0.3", "0.01", "20"]]);
    }

    #[test]
    fn a_rival_is_shown_with_its_best_variant_and_its_wins_are_listed() {
        let results = [
            ("ours", "", [5000.0, 9000.0, 4000.0]),
            ("rival", "slow", [1000.0, 99_000.0, 2000.0]),
            ("rival", "fast", [6004.0, 7000.0, 3000.0]),
            ("loser", "", [1.0, 2.0, 3.0]),
        ];
        let runs = Vec::from_iter(results.iter().flat_map(|(system, variant, rates)| {
            rates.map(|rate| Run {
                system: (*system).to_owned(),
                variant: (*variant).to_owned(),
                in_flight: 1024,
                connections: 1,
                commits_per_s: Some(rate),
                ..Run::default()
            })
        }));
        let losses = Summary(&runs).losses("ours", &["rival", "loser"]);
        let expected = [
            "1,024 in flight",
            "commits/s",
            "rival",
            "6,000 (3,000 to 7,000)",
            "5,000 (4,000 to 9,000)",
        ];
        assert_eq!(losses[1..], [expected]);
        for (system, rivals, ahead, behind) in [
            ("ours", &["rival", "loser"][..], 0, 0),
            ("rival", &["ours"], 0, 0),
            ("ours", &["loser"], 1, 0),
            ("loser", &["ours"], 0, 1),
            ("absent", &["loser"], 0, 1),
        ] {
            let expected = format!("ahead in {ahead} of 1 cells and behind in {behind}");
            assert_eq!(Summary(&runs).standing(system, rivals), expected);
        }
    }
}
