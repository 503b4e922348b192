//! The phases and the results of the `fleet` benchmark, and their tables.

use crate::commands::comparisons::contenders::System;
use crate::measure::names::cli_name;
use crate::measure::statistics::{format_number, median};
use crate::measure::table;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Phase {
    /// All workers leave and register again, and one client follows them
    Restart,
    /// Nothing happens. In this phase and the later ones, each worker follows the members
    Idle,
    /// One more worker registers, and is killed
    Dead,
    /// The leader is killed, and restarts after more than the TTL
    Kill,
    /// The leader hangs for more than the TTL
    Hang,
    /// The leadership is transferred
    Transfer,
    /// Each node restarts gracefully
    Rolling,
}

impl Phase {
    pub(super) const ALL: [Self; 7] = [
        Self::Restart,
        Self::Idle,
        Self::Dead,
        Self::Kill,
        Self::Hang,
        Self::Transfer,
        Self::Rolling,
    ];

    pub(super) fn measures_cost(self) -> bool {
        matches!(self, Self::Restart | Self::Idle)
    }

    pub(super) fn has_fault(self) -> bool {
        !self.measures_cost() && self != Self::Dead
    }

    fn label(self) -> &'static str {
        match self {
            Self::Restart => "a restart of the fleet",
            Self::Idle => "idle",
            Self::Dead => "a worker dies",
            Self::Kill => "the leader is killed",
            Self::Hang => "the leader hangs",
            Self::Transfer => "a leadership transfer",
            Self::Rolling => "a rolling restart of the nodes",
        }
    }
}

/// The totals of one phase. The leader's costs exist only if [`Phase::measures_cost`].
#[derive(Serialize, Deserialize)]
pub(crate) struct PhaseResult {
    pub(super) system: System,
    pub(super) workers: usize,
    pub(super) phase: Phase,
    pub(super) seconds: f64,
    pub(super) records: u64,
    /// The number of new epochs or terms.
    pub(super) elections: u64,
    /// The registrations of running workers that have vanished for any follower.
    pub(super) false_expiries: Option<usize>,
    /// The time from the death of a worker until the last follower has noticed it.
    pub(super) disappeared_after_s: Option<f64>,
    pub(super) leader_cpu_ms: Option<f64>,
    pub(super) sent_bytes: Option<u64>,
    pub(super) sent_to_clients_bytes: Option<u64>,
    pub(super) client_segments: Option<u64>,
    pub(super) client_connections: Option<u64>,
}

impl fmt::Display for PhaseResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (system, phase) = (self.system.name(), cli_name(&self.phase));
        write!(f, "{system}, {} workers, {phase}: ", self.workers)?;
        write!(f, "{:.1} s, {} records", self.seconds, self.records)?;
        if let (Some(bytes), Some(cpu_ms)) = (self.sent_bytes, self.leader_cpu_ms) {
            write!(f, ", {bytes} bytes sent, {cpu_ms:.0} ms of CPU time")?;
        }
        match self.false_expiries {
            Some(count) => write!(f, ", {count} false expiries"),
            None => Ok(()),
        }
    }
}

type Total = fn(&PhaseResult) -> Option<f64>;

const COSTS: [(&str, Total); 5] = [
    ("records", |one| Some(one.records as f64)),
    ("KB sent by the leader", |one| {
        Some(one.sent_bytes? as f64 / 1e3)
    }),
    ("KB of those to clients", |one| {
        Some(one.sent_to_clients_bytes? as f64 / 1e3)
    }),
    ("packets from clients", |one| {
        Some(one.client_segments? as f64)
    }),
    ("ms of the leader's CPU time", |one| one.leader_cpu_ms),
];

fn cell(value: Option<f64>) -> String {
    value.map_or("-".to_owned(), |value| format_number(value, 3))
}

/// Returns a table with a row for each cost and system, a column for each size of the fleet, and
/// the cost of the largest fleet divided by that of the smallest.
pub(crate) fn cost_table(results: &[PhaseResult]) -> String {
    let sizes = BTreeSet::from_iter(results.iter().map(|one| one.workers));
    let mut rows = table::with_headings(&["phase", "figure", "system"]);
    let heading = |size: &usize| format!("{} workers", format_number(*size as f64, 9));
    rows[0].extend(sizes.iter().map(heading).chain(["growth".to_owned()]));
    for (phase, label) in [
        (Phase::Idle, "idle, each second"),
        (Phase::Restart, Phase::Restart.label()),
    ] {
        let results = results.iter().filter(|one| one.phase == phase);
        let systems = BTreeSet::from_iter(results.clone().map(|one| one.system));
        for (name, total) in COSTS {
            let cost = |one: &PhaseResult| match phase {
                Phase::Idle => Some(total(one)? / one.seconds),
                _ => total(one),
            };
            for &system in &systems {
                let costs = Vec::from_iter(sizes.iter().map(|size| {
                    let own = (results.clone())
                        .filter(|one| (one.system, one.workers) == (system, *size));
                    median(own.filter_map(cost).collect())
                }));
                let growth = match costs[..] {
                    [Some(first), .., Some(last)] if first > 0.0 => Some(last / first),
                    _ => None,
                };
                let mut row = [label, name, system.name()].map(str::to_owned).to_vec();
                row.extend(costs.into_iter().chain([growth]).map(cell));
                rows.push(row);
            }
        }
    }
    if rows.len() == 1 {
        return String::new();
    }
    table::markdown(&rows)
}

/// Returns a table with the expiries in each phase of the largest fleet.
pub(crate) fn fault_table(results: &[PhaseResult]) -> String {
    let largest = results.iter().map(|one| one.workers).max();
    let mut rows = Vec::from_iter(results);
    rows.retain(|one| Some(one.workers) == largest && one.false_expiries.is_some());
    rows.sort_by_key(|one| (one.phase, one.system));
    table::from_rows(rows, |one| {
        let count = |count: u64| format_number(count as f64, 9);
        let disappeared = table::decimal(one.disappeared_after_s, 2);
        [
            ("phase", one.phase.label().to_owned()),
            ("system", one.system.name().to_owned()),
            ("workers", count(one.workers as u64)),
            (
                "false expiries",
                count(one.false_expiries.unwrap_or(0) as u64),
            ),
            ("elections", count(one.elections)),
            ("records", count(one.records)),
            ("seconds until the dead worker disappears", disappeared),
        ]
    })
}
