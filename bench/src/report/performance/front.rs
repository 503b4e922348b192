//! The front page of the reports, which states the main results. Each statement is derived from the
//! stored data, and is left out if those are missing.

use super::{Part, losses, pipeline};
use crate::measure::Outcome;
use crate::measure::names::{AERON_PACKED, ETCD, FLOOR, KAFKA, QUORATE, QUORATE_ETCD};
use crate::measure::statistics::{Spread, format_number};
use crate::measure::sweep::RunResult;
use crate::measure::sweep::summary::{Load, Metric, Summary};
use crate::measure::table::{self, markdown};
use crate::report::origin::Provenance;
use crate::report::{Report, defects, failover, fleet, readers, security};
use std::fs;

const LONE_COMMIT: (Load, Metric) = (Load::Closed(1, 1), Metric::P50);
const LIGHT_LOAD: (Load, Metric) = (Load::Open(2000), Metric::P50);
const LOG_RATE: (Load, Metric) = (Load::Closed(1024, 1), Metric::Rate);
/// ZooKeeper is fastest with four sessions.
const STORE_RATE: (Load, Metric) = (Load::Closed(1024, 4), Metric::Rate);

/// The systems whose rate is compared with ours, each with the words for that rate.
const RATE_RIVALS: [(&str, &str); 2] = [
    (
        AERON_PACKED,
        "the rate of Aeron Cluster with packed records",
    ),
    (KAFKA, "that of Kafka with fsync"),
];

pub(super) const HEADLINE_COLUMNS: [(Load, Metric); 3] = [LONE_COMMIT, LIGHT_LOAD, LOG_RATE];

pub(super) fn write(report: &Report<'_>) -> Outcome<()> {
    let read = |part: Part| part.read_rows::<RunResult>(report);
    let (logs, modelled) = (read(Part::Logs)?, read(Part::ModelledLogs)?);
    let stores = read(Part::Stores)?;
    let [logs, modelled, stores] = [&logs, &modelled, &stores].map(|runs| Summary(runs));
    let results = [
        commit_cost(&logs, &modelled),
        log_rate(&logs).map(|text| text + &rate_on_volumes(&modelled).unwrap_or_default()),
        store_result(&stores),
        failover::verdict(report)?,
        defects::verdict(report)?,
        security::verdict(report)?,
    ];
    let results = results.into_iter().flatten();
    let origins: Vec<Provenance> = table::read_rows(&report.file_path("parts", "csv"))?;
    let origin = origins.iter().find(|origin| origin.part == "logs");
    let page = format!(
        include_str!("front.txt"),
        quick = report.quick_notice(),
        results = String::from_iter(results.map(|result| format!("- {result}\n"))),
        logs = markdown(&logs.headline_table("on one disk", &HEADLINE_COLUMNS)),
        origin = origin
            .map(Provenance::short_description)
            .unwrap_or_default(),
        losses = losses::summary(&losses::read(report)?),
        modelled = markdown(&modelled.headline_table("on volumes", &HEADLINE_COLUMNS)),
        pipeline = pipeline::verdict(report)?,
        readers = if readers::has_data(report) {
            readers::LINK_ROW
        } else {
            ""
        },
        fleet = if fleet::has_data(report) {
            fleet::LINK_ROW
        } else {
            ""
        },
        defects = if defects::has_data(report) {
            defects::LINK_ROW
        } else {
            ""
        },
    );
    Ok(fs::write(report.out_dir().join("README.md"), page)?)
}

/// Describes the median of `own` relative to that of `other`, whose name follows.
fn relation(own: Spread, other: Spread) -> String {
    if own.overlaps(other) {
        "level with".to_owned()
    } else {
        format!("{} times", format_number(own.median / other.median, 2))
    }
}

fn commit_cost(logs: &Summary<'_>, modelled: &Summary<'_>) -> Option<String> {
    let beside_floor = |summary: &Summary<'_>| {
        let own = summary.best_result(QUORATE, LONE_COMMIT)?;
        let floor = summary.best_result(FLOOR, LONE_COMMIT)?;
        Some((format_number(own.median, 3), relation(own, floor)))
    };
    let (ms, relation) = beside_floor(logs)?;
    let mut text = format!(
        "**A lone commit takes {ms} ms, {relation} the floor**, which does the same disk and \
         network work without a protocol."
    );
    if let Some((ms, relation)) = beside_floor(modelled) {
        text += &format!(" On modelled cloud volumes, it takes {ms} ms, {relation} the floor.");
    }
    Some(text)
}

/// Lists the relation of `ours` to each of `rivals` in one cell.
fn relations(
    summary: &Summary<'_>,
    cell: (Load, Metric),
    ours: &str,
    rivals: &[(&str, &str)],
) -> Option<(String, String)> {
    let own = summary.best_result(ours, cell)?;
    let describe = |(rival, name): &(&str, &str)| {
        let other = summary.best_result(rival, cell)?;
        Some(format!("{} {name}", relation(own, other)))
    };
    let relations = Vec::from_iter(rivals.iter().filter_map(describe));
    (!relations.is_empty()).then(|| (format_number(own.median, 3), relations.join(", and ")))
}

fn log_rate(logs: &Summary<'_>) -> Option<String> {
    let (rate, relations) = relations(logs, LOG_RATE, QUORATE, &RATE_RIVALS)?;
    let load = LOG_RATE.0.label();
    Some(format!(
        "**The log commits {rate} records a second** with {load}. That is {relations}."
    ))
}

fn rate_on_volumes(modelled: &Summary<'_>) -> Option<String> {
    let (rate, relations) = relations(modelled, LOG_RATE, QUORATE, &RATE_RIVALS)?;
    Some(format!(" On the volumes, it commits {rate}, {relations}."))
}

fn store_result(stores: &Summary<'_>) -> Option<String> {
    let beside_etcd = |cell, name| relations(stores, cell, QUORATE_ETCD, &[(ETCD, name)]);
    let (rate, rate_relation) = beside_etcd(STORE_RATE, "the rate of etcd")?;
    let (ms, time_relation) = beside_etcd(LONE_COMMIT, "etcd's time")?;
    let load = STORE_RATE.0.label();
    Some(format!(
        "**`quorate-etcd` takes {rate} puts a second, {rate_relation}**, with {load}. A lone put \
         takes {ms} ms, {time_relation}."
    ))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn rates(system: &str, rates: [f64; 3]) -> [RunResult; 3] {
        rates.map(|rate| RunResult {
            system: system.to_owned(),
            in_flight: 1024,
            connections: 1,
            commits_per_s: Some(rate),
            ..RunResult::default()
        })
    }

    #[test]
    fn overlapping_runs_are_level_and_others_get_their_ratio() {
        let runs = [
            rates(QUORATE, [900.0, 1000.0, 1100.0]),
            rates(AERON_PACKED, [1050.0, 1500.0, 1600.0]),
            rates(KAFKA, [1900.0, 2000.0, 2100.0]),
        ];
        let summary = Summary(runs.as_flattened());
        let text = log_rate(&summary).unwrap();
        assert!(text.contains("level with the rate of Aeron"), "{text}");
        assert!(text.contains("0.5 times that of Kafka"), "{text}");
        assert_eq!(store_result(&summary), None);
    }
}
