//! The comparison with other systems, from `quorate-bench rivals`.

use super::front::HEADLINE_COLUMNS;
use super::{Part, losses};
use crate::commands::comparisons::rivals::fsync;
use crate::measure::Outcome;
use crate::measure::names::{KAFKA_UNFLUSHED, NATS, QUORATE_UNBATCHED};
use crate::measure::statistics::{format_number, median};
use crate::measure::sweep::RunResult;
use crate::measure::sweep::summary::{Load, Metric, Summary};
use crate::measure::table::{self, decimal, distinct, markdown};
use crate::report::Report;
use crate::report::origin::{self, Provenance};
use std::fs;

/// The systems that the tables have, but that would crowd the plots of the logs.
const UNPLOTTED_SYSTEMS: [&str; 3] = [QUORATE_UNBATCHED, NATS, KAFKA_UNFLUSHED];

/// Returns the arguments of `quorate-bench` that measure `part`.
fn arguments(part: Part) -> &'static str {
    match part {
        Part::Logs => {
            "rivals --systems floor,quorate,quorate-polling,aeron,nats,kafka,etcd --starts 2 \
             --rounds 2 --seconds 1 --warmup-seconds 40 --aeron-packed \
             --kafka-producers one-batch,short-linger,defaults \
             --loads 1024,1,500/s,2000/s,5000/s,20000/s,100000/s,400000/s"
        }
        Part::ModelledLogs => {
            "rivals --systems floor,quorate,quorate-polling,aeron,nats,kafka,etcd --starts 2 \
             --rounds 2 --seconds 1 --warmup-seconds 40 --aeron-packed \
             --kafka-producers one-batch,short-linger,defaults \
             --loads 1024,1,500/s,2000/s,5000/s,20000/s,100000/s,400000/s \
             --on-volumes --xfs --aeron-threads two"
        }
        Part::Sustained => {
            "rivals --systems quorate,aeron --starts 3 --rounds 1 --seconds 5 --aeron-packed \
             --warmup-seconds 20 --loads 1024,20000/s --on-volumes --xfs --aeron-threads two"
        }
        Part::SustainedShared => {
            "rivals --systems quorate,aeron --starts 3 --rounds 1 --seconds 5 --aeron-packed \
             --warmup-seconds 20 --loads 1024,4096"
        }
        Part::Stores => {
            "rivals --systems quorate-etcd,etcd,zookeeper --connections 4 --rounds 4 --seconds 1 \
             --warmup-seconds 40 --loads 1024x4,1,500/s,2000/s,5000/s,10000/s,25000/s,50000/s"
        }
        Part::Delivery => {
            "rivals --measure delivery --systems quorate,kafka --rates 200,500,2000 \
             --connections 16 --rounds 4 --seconds 1 --warmup-seconds 40"
        }
        Part::Fsync => {
            "rivals --measure fsync --systems quorate,aeron,nats,kafka,quorate-etcd,etcd,zookeeper"
        }
        other => unreachable!("{other:?} is no part of the comparison"),
    }
}

pub(super) fn measure(report: &Report<'_>, part: Part) -> Outcome<()> {
    let quick = report.full_or_quick("", "--starts=1 --rounds=1 --seconds=0.3 --warmup-seconds=2");
    let line = format!("{} {quick}", arguments(part));
    let peers = report.peers_flag();
    match part {
        Part::Fsync => part.run_and_save::<fsync::Row>(report, &line, &[peers]),
        _ => part.run_and_save::<RunResult>(report, &line, &[peers, part.histograms_flag(report)]),
    }
}

pub(super) fn write(report: &Report<'_>, origins: &[Provenance]) -> Outcome<()> {
    let read = |part: Part, caption| -> Outcome<Vec<RunResult>> {
        let runs: Vec<RunResult> = part.read_rows(report)?;
        let mut plotted = runs.clone();
        let mut figures = vec![Metric::P50, Metric::P99];
        if matches!(part, Part::Logs | Part::ModelledLogs) {
            plotted.retain(|run| !UNPLOTTED_SYSTEMS.contains(&&*run.system));
            figures.push(Metric::Cpus);
        }
        Summary(&plotted).draw(&part.path(report, "svg"), caption, &figures)?;
        Ok(runs)
    };
    let logs = read(Part::Logs, "Commit latency and CPU use on one shared disk")?;
    let modelled = read(
        Part::ModelledLogs,
        "Commit latency and CPU use on modelled volumes",
    )?;
    let stores = read(
        Part::Stores,
        "Key-value stores: latency of a write by offered load",
    )?;
    let delivery = read(
        Part::Delivery,
        "Latency from producer to consumer by offered load",
    )?;
    let logs = Summary(&logs);
    let modelled = Summary(&modelled);
    let stores = Summary(&stores);
    let sustained = Part::Sustained.read_rows(report)?;
    let sustained_shared = Part::SustainedShared.read_rows(report)?;
    let commands = [
        Part::Logs,
        Part::SustainedShared,
        Part::ModelledLogs,
        Part::Sustained,
        Part::Stores,
        Part::Delivery,
        Part::Fsync,
    ];
    let comparison = format!(
        include_str!("comparison.txt"),
        quick = report.quick_notice(),
        logs = markdown(&logs.table()),
        stores = markdown(&stores.table()),
        log_cpus = cpu_table(logs.0),
        modelled = markdown(&modelled.table()),
        sustained = long_runs_table(&sustained),
        sustained_shared = long_runs_table(&sustained_shared),
        modelled_cpus = cpu_table(modelled.0),
        clear_losses = losses::full_table(&losses::read(report)?),
        delivery = markdown(&Summary(&delivery).table()),
        fsync = fsync_table(&Part::Fsync.read_rows(report)?),
        origin = origin::describe_all(origins),
        commands = commands
            .map(|part| format!("quorate-bench {}", arguments(part)))
            .join("\n"),
    );
    Ok(fs::write(
        report.out_dir().join("comparison.md"),
        comparison,
    )?)
}

/// Returns the table of the longer runs, and a sentence on their rare stalls.
fn long_runs_table(runs: &[RunResult]) -> String {
    let highest_of = |system: &String| {
        let own = runs.iter().filter(|run| run.system == *system);
        let micros = own.filter_map(|run| run.p999_us).reduce(f64::max)?;
        Some(format!(
            "{} ms for {system}",
            format_number(micros / 1e3, 3)
        ))
    };
    let systems = distinct(runs.iter().map(|run| &run.system));
    let highest = Vec::from_iter(systems.into_iter().filter_map(highest_of));
    let mut text = markdown(&Summary(runs).table());
    if !highest.is_empty() {
        text += &format!("\nThe highest p99.9 of a run was {}.\n", highest.join("; "));
    }
    text
}

/// Returns the median CPU use of each variant of each system, under the loads of the headline.
fn cpu_table(runs: &[RunResult]) -> String {
    let metered = || runs.iter().filter(|run| run.nodes_cpus.is_some());
    let mut headings = vec!["busy CPUs: nodes + client".to_owned()];
    headings.extend(HEADLINE_COLUMNS.map(|(load, _)| load.label()));
    let mut table = vec![headings];
    for subject in distinct(metered().map(|run| (&run.system, &run.variant))) {
        let (system, variant) = subject;
        let mut row = vec![format!("{system} {variant}").trim_end().to_owned()];
        for (load, _) in HEADLINE_COLUMNS {
            let own = metered().filter(|run| {
                (&run.system, &run.variant) == subject && Load::from_run(run) == load
            });
            let nodes = median(own.clone().filter_map(|run| run.nodes_cpus).collect());
            let client = median(own.filter_map(|run| run.client_cpus).collect());
            row.push(match nodes.zip(client) {
                Some((nodes, client)) => format!("{nodes:.2} + {client:.2}"),
                None => "-".to_owned(),
            });
        }
        table.push(row);
    }
    markdown(&table)
}

fn fsync_table(rows: &[fsync::Row]) -> String {
    table::from_rows(rows, |row| {
        let verdict = if !row.waits_for_majority {
            "**no**"
        } else if row.usual_ms < 20.0 {
            "yes"
        } else {
            // A system that is always this slow proves nothing.
            "inconclusive"
        };
        [
            ("system", row.system.clone()),
            ("fastest commit in ms", decimal(row.usual_ms, 1)),
            ("with two slow disks", decimal(row.slowed_ms, 1)),
            ("waits for a majority's fsync", verdict.to_owned()),
        ]
    })
}
