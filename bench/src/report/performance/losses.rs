//! The cases in which each run of a rival was better than each of ours. The front page summarizes
//! them, and the comparison lists them all.

use super::Part;
use crate::measure::Outcome;
use crate::measure::names::{
    AERON, AERON_PACKED, ETCD, KAFKA, KAFKA_UNFLUSHED, NATS, QUORATE, QUORATE_ETCD,
    QUORATE_UNBATCHED, ZOOKEEPER,
};
use crate::measure::sweep::RunResult;
use crate::measure::sweep::summary::{Load, Metric, Summary};
use crate::measure::table::{self, distinct};
use crate::report::Report;

/// The parts that compare systems, each with its name in the tables.
const SETUPS: [(Part, &str); 6] = [
    (Part::Logs, "one disk"),
    (Part::SustainedShared, "one disk (longer runs)"),
    (Part::ModelledLogs, "volumes"),
    (Part::Sustained, "volumes (longer runs)"),
    (Part::Stores, "key-value stores"),
    (Part::Delivery, "producer to consumer"),
];

/// Each rival with our counterpart. Single requests are compared only with Aeron's single messages.
const PAIRS: [(&str, &str); 9] = [
    (AERON, QUORATE),
    (AERON_PACKED, QUORATE),
    (AERON, QUORATE_UNBATCHED),
    (NATS, QUORATE),
    (KAFKA, QUORATE),
    (KAFKA_UNFLUSHED, QUORATE),
    (ETCD, QUORATE),
    (ETCD, QUORATE_ETCD),
    (ZOOKEEPER, QUORATE_ETCD),
];

const NO_LOSSES: &str = "No rival is ahead beyond the ranges.\n";

/// One figure at one load in which a rival is ahead beyond the ranges.
pub(super) struct Loss {
    setup: &'static str,
    /// The rival and our counterpart.
    pair: (&'static str, &'static str),
    load: Load,
    metric: Metric,
}

pub(super) fn read(report: &Report<'_>) -> Outcome<Vec<Loss>> {
    let mut losses = Vec::new();
    for (part, setup) in SETUPS {
        losses.extend(find(setup, &part.read_rows(report)?));
    }
    Ok(losses)
}

fn find(setup: &'static str, runs: &[RunResult]) -> Vec<Loss> {
    let mut losses = Vec::new();
    let has_run = |system: &str| runs.iter().any(|run| run.system == system);
    for pair @ (rival, ours) in PAIRS.into_iter().filter(|(_, ours)| has_run(ours)) {
        let cells = Summary(runs).clear_losses(ours, rival).into_iter();
        losses.extend(cells.map(|(load, metric)| Loss {
            setup,
            pair,
            load,
            metric,
        }));
    }
    losses
}

/// Returns one sentence, and a table with a row for each rival that names the setups it wins in.
pub(super) fn summary(losses: &[Loss]) -> String {
    if losses.is_empty() {
        return NO_LOSSES.to_owned();
    }
    let tails = [Metric::P99, Metric::P999];
    let tail_count = losses
        .iter()
        .filter(|loss| tails.contains(&loss.metric))
        .count();
    let has_loss = |pair: &(&str, &str)| losses.iter().any(|loss| loss.pair == *pair);
    let table = table::from_rows(PAIRS.into_iter().filter(has_loss), |pair| {
        let setups = |metrics: &[Metric]| {
            let own = losses
                .iter()
                .filter(|loss| loss.pair == pair && metrics.contains(&loss.metric));
            match distinct(own.map(|loss| loss.setup)) {
                setups if setups.is_empty() => "-".to_owned(),
                setups => setups.join(", "),
            }
        };
        [
            ("rival", pair.0.to_owned()),
            ("compared with", pair.1.to_owned()),
            ("lower p99 or p99.9", setups(&tails)),
            ("lower median", setups(&[Metric::P50])),
            ("higher rate", setups(&[Metric::Rate])),
        ]
    });
    format!(
        "A rival was better in every run for {} of the measured figures, of which {tail_count} are \
         tail latencies.\n\n{table}",
        losses.len()
    )
}

/// Returns a table that names each load and figure.
pub(super) fn full_table(losses: &[Loss]) -> String {
    if losses.is_empty() {
        return NO_LOSSES.to_owned();
    }
    let rows = losses.chunk_by(|a, b| (a.setup, a.pair) == (b.setup, b.pair));
    table::from_rows(rows, |row| {
        let loads = row.chunk_by(|a, b| a.load == b.load).map(|cells| {
            let name = |loss: &Loss| loss.metric.label().trim_end_matches(" in ms");
            let figures = Vec::from_iter(cells.iter().map(name)).join(", ");
            format!("{} ({figures})", cells[0].load.label())
        });
        [
            ("setup", row[0].setup.to_owned()),
            ("rival", row[0].pair.0.to_owned()),
            ("compared with", row[0].pair.1.to_owned()),
            ("loads and figures", Vec::from_iter(loads).join("; ")),
        ]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::performance::front::tests::rates;

    #[test]
    fn only_a_lead_beyond_the_ranges_is_a_loss_and_both_tables_show_it() {
        let runs = [
            rates(QUORATE, [900.0, 1000.0, 1100.0]),
            rates(AERON_PACKED, [1050.0, 1500.0, 1600.0]),
            rates(KAFKA_UNFLUSHED, [1900.0, 2000.0, 2100.0]),
        ];
        let losses = find("here", runs.as_flattened());
        let rows = |text: String| {
            let rows = text.lines().skip_while(|line| !line.starts_with("|-"));
            Vec::from_iter(rows.skip(1).map(str::to_owned))
        };
        assert!(summary(&losses).contains("for 1 of the measured figures, of which 0 are tail"));
        assert_eq!(
            rows(summary(&losses)),
            ["| Kafka, no fsync | Quorate | - | - | here |"]
        );
        assert_eq!(
            rows(full_table(&losses)),
            ["| here | Kafka, no fsync | Quorate | 1,024 in flight (commits/s) |"]
        );
        assert_eq!(summary(&[]), NO_LOSSES);
    }
}
