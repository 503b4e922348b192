//! The cases and the results of the `readers` benchmark, and their tables.

use crate::commands::comparisons::contenders::System;
use crate::measure::output::format_us;
use crate::measure::statistics::{Spread, format_number, median, median_and_range};
use crate::measure::table;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Case {
    /// One client in a closed loop, without readers
    Closed,
    /// The closed loop, with a few readers of everything at the leader
    ClosedFew,
    /// The closed loop, with many readers of everything at the leader
    ClosedMany,
    /// Commits at --watch-rate, without readers
    NoWatches,
    /// The same, with many watches of other keys at the leader
    Watches,
    /// Commits at the fixed --rate, without readers
    Paced,
    /// The fixed rate, with many readers of everything at the followers
    Replicas,
    /// The fixed rate, with many readers of everything at the leader
    PacedMany,
}

impl Case {
    pub(super) const ALL: [Self; 8] = [
        Self::Closed,
        Self::ClosedFew,
        Self::ClosedMany,
        Self::NoWatches,
        Self::Watches,
        Self::Paced,
        Self::Replicas,
        Self::PacedMany,
    ];
}

/// The figures of one system in one case and round.
#[derive(Serialize, Deserialize)]
pub(crate) struct Block {
    pub(crate) round: usize,
    pub(crate) system: System,
    pub(super) case: Case,
    pub(super) readers: usize,
    /// The fixed rate of commits, or `None` for a closed loop.
    pub(super) offered_per_s: Option<usize>,
    pub(super) commits: u64,
    pub(super) commits_per_s: f64,
    pub(super) commit_p50_us: Option<f64>,
    pub(super) commit_p99_us: Option<f64>,
    /// The median time from sending a write until a reader has its record.
    pub(super) delay_p50_us: Option<f64>,
    pub(super) delay_p99_us: Option<f64>,
    /// The records that all readers together have received.
    pub(super) records: u64,
    /// The responses that contained those records.
    pub(super) responses: u64,
    /// The CPU time of the leader's process for each commit.
    pub(super) leader_cpu_us: f64,
    /// The part of `leader_cpu_us` that the leader also uses without commits.
    pub(super) leader_idle_cpu_us: Option<f64>,
}

impl Block {
    /// Creates a block that has no figures yet.
    pub(super) fn new(round: usize, system: System, case: Case, readers: usize) -> Self {
        Self {
            round,
            system,
            case,
            readers,
            offered_per_s: None,
            commits: 0,
            commits_per_s: 0.0,
            commit_p50_us: None,
            commit_p99_us: None,
            delay_p50_us: None,
            delay_p99_us: None,
            records: 0,
            responses: 0,
            leader_cpu_us: 0.0,
            leader_idle_cpu_us: None,
        }
    }

    /// Describes the case with its numbers.
    pub(super) fn label(&self) -> String {
        let load = match self.offered_per_s {
            Some(rate) => format!("{rate} commits/s"),
            None => "closed loop".to_owned(),
        };
        let count = format_number(self.readers as f64, 9);
        match self.case {
            Case::Closed | Case::NoWatches | Case::Paced => format!("{load}, no readers"),
            Case::Watches => format!("{load}, {count} watches of other keys at the leader"),
            Case::Replicas => format!("{load}, {count} readers at the followers"),
            _ => format!("{load}, {count} readers at the leader"),
        }
    }

    fn cpu_less_idle_us(&self) -> Option<f64> {
        Some(self.leader_cpu_us - self.leader_idle_cpu_us?)
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |micros: Option<f64>| micros.map_or("-".to_owned(), format_us);
        write!(
            f,
            "round {}, {}, {}: commit p50 {}, readers' p50 {}, leader's CPU {}",
            self.round,
            self.system.name(),
            self.label(),
            time(self.commit_p50_us),
            time(self.delay_p50_us),
            format_us(self.leader_cpu_us),
        )
    }
}

type Figure = fn(&Block) -> Option<f64>;

/// The comparison of a figure in one case with the same figure in another block of its round.
struct Ratio {
    name: &'static str,
    figure: Figure,
    case: Case,
    /// The case of the same system to divide by. `None` divides by the baseline in the same case.
    reference: Option<Case>,
}

const RATIOS: [Ratio; 5] = [
    Ratio {
        name: "commit p50",
        figure: |block| block.commit_p50_us,
        case: Case::ClosedMany,
        reference: Some(Case::Closed),
    },
    Ratio {
        name: "commit p50",
        figure: |block| block.commit_p50_us,
        case: Case::ClosedFew,
        reference: Some(Case::Closed),
    },
    Ratio {
        name: "readers' delay p50",
        figure: |block| block.delay_p50_us,
        case: Case::PacedMany,
        reference: None,
    },
    Ratio {
        name: "leader's CPU time per commit",
        figure: |block| Some(block.leader_cpu_us),
        case: Case::Replicas,
        reference: Some(Case::Paced),
    },
    Ratio {
        name: "leader's CPU time per commit, less its idle cost",
        figure: Block::cpu_less_idle_us,
        case: Case::Watches,
        reference: Some(Case::NoWatches),
    },
];

impl Ratio {
    /// Returns the ratio of `system` in each round that has both blocks.
    fn by_round(&self, blocks: &[Block], system: System) -> Vec<f64> {
        let (other_system, other_case) = match self.reference {
            Some(case) => (system, case),
            None => (System::Baseline, self.case),
        };
        let ratio = |own: &Block| {
            let other = select(blocks, other_system, other_case).find(|one| one.round == own.round);
            Some((self.figure)(own)? / (self.figure)(other?)?)
        };
        select(blocks, system, self.case)
            .filter_map(ratio)
            .collect()
    }
}

fn select(blocks: &[Block], system: System, case: Case) -> impl Iterator<Item = &Block> {
    (blocks.iter()).filter(move |block| block.system == system && block.case == case)
}

fn systems(blocks: &[Block]) -> Vec<System> {
    let mut systems = table::distinct(blocks.iter().map(|block| block.system));
    systems.sort_unstable();
    systems
}

/// Returns a table with a row for each ratio, and a column for each system.
pub(crate) fn ratio_table(blocks: &[Block]) -> String {
    let systems = systems(blocks);
    let mut rows = table::with_headings(&["case", "figure", "divided by"]);
    rows[0].extend(systems.iter().map(|system| system.name().to_owned()));
    for ratio in &RATIOS {
        let Some(block) = blocks.iter().find(|block| block.case == ratio.case) else {
            continue;
        };
        if ratio.reference.is_none() && !systems.contains(&System::Baseline) {
            continue;
        }
        let reference = (ratio.reference).map_or("the baseline's", |_| "that without readers");
        let mut row = vec![block.label(), ratio.name.to_owned(), reference.to_owned()];
        let cell = |system: &System| median_and_range(ratio.by_round(blocks, *system), 2);
        row.extend(systems.iter().map(cell));
        rows.push(row);
    }
    table::markdown(&rows)
}

/// Returns a table with the medians of each system in each case.
pub(crate) fn case_table(blocks: &[Block]) -> String {
    let mut sorted = Vec::from_iter(blocks);
    sorted.sort_by_key(|block| (block.case, block.system));
    let groups = sorted.chunk_by(|one, next| (one.case, one.system) == (next.case, next.system));
    table::from_rows(groups, |rounds| {
        let values = |figure: Figure| Vec::from_iter(rounds.iter().filter_map(|one| figure(one)));
        let in_ms = |figure| Vec::from_iter(values(figure).iter().map(|micros| micros / 1e3));
        let cell = |values| median(values).map_or("-".to_owned(), |value| format_number(value, 3));
        let range = |values| Spread::table_cell(Spread::new(values));
        let per_response: Figure =
            |one| (one.responses > 0).then(|| one.records as f64 / one.responses as f64);
        [
            ("case", rounds[0].label()),
            ("system", rounds[0].system.name().to_owned()),
            ("commits/s", cell(values(|one| Some(one.commits_per_s)))),
            ("commit p50", range(in_ms(|one| one.commit_p50_us))),
            ("commit p99", cell(in_ms(|one| one.commit_p99_us))),
            ("readers' p50", range(in_ms(|one| one.delay_p50_us))),
            ("readers' p99", cell(in_ms(|one| one.delay_p99_us))),
            ("records per response", cell(values(per_response))),
            ("leader's CPU", cell(in_ms(|one| Some(one.leader_cpu_us)))),
            ("idle part", cell(in_ms(|one| one.leader_idle_cpu_us))),
        ]
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(round: usize, system: System, case: Case, micros: f64) -> Block {
        Block {
            delay_p50_us: Some(micros),
            leader_cpu_us: micros,
            leader_idle_cpu_us: Some(10.0),
            ..Block::new(round, system, case, 1)
        }
    }

    #[test]
    fn a_ratio_divides_by_its_reference_in_the_same_round() {
        let blocks = [
            block(1, System::Baseline, Case::NoWatches, 1_000.0),
            block(1, System::Quorate, Case::NoWatches, 20.0),
            block(1, System::Quorate, Case::Watches, 40.0),
            block(2, System::Quorate, Case::Watches, 50.0),
            block(2, System::Quorate, Case::NoWatches, 30.0),
            block(2, System::Quorate, Case::PacedMany, 30.0),
            block(2, System::Baseline, Case::PacedMany, 60.0),
        ];
        let ratios = RATIOS.map(|ratio| ratio.by_round(&blocks, System::Quorate));
        assert_eq!(ratios, [vec![], vec![], vec![0.5], vec![], vec![3.0, 2.0]]);
    }
}
