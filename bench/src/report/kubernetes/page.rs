//! The text of the report on the load of Kubernetes.

use super::parts::{Part, SYSTEMS};
use crate::commands::comparisons::kubernetes::arguments::{ETCD_SETTINGS, System};
use crate::commands::comparisons::kubernetes::figures::{
    DISK_RATIO_LABEL, GENERATOR_LAG_MS_MAX, RunResult, format_figure,
};
use crate::commands::comparisons::kubernetes::model::{KEY_BYTES, Kind, Model, Workload};
use crate::measure::plot::{self, Labels};
use crate::measure::{Outcome, table};
use crate::report::Report;
use crate::report::origin::{Provenance, cargo_command, describe_all};

const TEMPLATE: &str = include_str!("page.txt");

/// The parts of the report with their result rows, which are empty for unmeasured parts.
type PartResults = [(Part, Vec<RunResult>)];

pub(super) fn write(
    report: &Report<'_>,
    parts: &PartResults,
    origins: &[Provenance],
) -> Outcome<String> {
    let settings =
        ETCD_SETTINGS.map(|(flag, reason)| table::format_row(&[&format!("`{flag}`"), reason]));
    let flags = parts.iter().map(|(part, _)| {
        let flags = part.flags(report.arguments.quick);
        table::format_row(&[part.name(), format!("`{flags}`")])
    });
    let runs = |wanted: [Part; 2]| runs_section(report, parts, wanted);
    let quick =
        "**This is a quick report with tiny stores. It only shows that each part runs.**\n\n";
    let sections = [
        ("{quick}", report.full_or_quick("", quick).to_owned()),
        ("{held}", sustained_runs_section(report, parts)),
        ("{largest}", largest_cluster_table(parts)),
        ("{steps}", plot_size_searches(report, parts)?),
        ("{runs}", runs([Part::Disk, Part::Volumes])),
        ("{large}", runs([Part::Store3Gb, Part::Store10Gb])),
        ("{paper}", calculated_load_table()),
        ("{settings}", settings.concat()),
        ("{flags}", flags.collect()),
        ("{origins}", describe_all(origins) + "\n\n"),
        (
            "{command}",
            cargo_command("--features peers -- report kubernetes"),
        ),
    ];
    let fill = |page: String, (name, text): (&str, String)| page.replace(name, &text);
    Ok(sections.into_iter().fold(TEMPLATE.to_owned(), fill))
}

fn select_rows(parts: &PartResults, wanted: Part, system: System) -> Vec<&RunResult> {
    let rows = parts.iter().filter(|(part, _)| *part == wanted);
    let rows = rows.flat_map(|(_, rows)| rows);
    rows.filter(|row| row.system == system.name()).collect()
}

fn size_searches(parts: &PartResults) -> impl Iterator<Item = (Part, System, Vec<&RunResult>)> {
    let searches = parts.iter().filter(|(part, _)| part.is_size_search());
    searches.flat_map(|(part, _)| {
        SYSTEMS.map(|system| (*part, system, select_rows(parts, *part, system)))
    })
}

/// Renders each long run, and the plot of each system's last one.
fn sustained_runs_section(report: &Report<'_>, parts: &PartResults) -> String {
    let runs = SYSTEMS.map(|system| select_rows(parts, Part::Hold, system));
    let mut text = table::from_rows(runs.concat(), |run| {
        let verdict = if run.meets_goal() {
            "**yes**".to_owned()
        } else {
            format!("no ({})", failure_reason(run))
        };
        let cycles = run.snapshot_cycles.map(|count| count as f64);
        [
            ("system", run.system.clone()),
            ("nodes", run.nodes.to_string()),
            ("holds", verdict),
            ("seconds", format_figure(run.seconds)),
            ("Compacts", run.compacts.to_string()),
            ("writes a second", format_figure(run.writes_per_s)),
            ("writes: p99 ms", format_figure(run.write_p99_ms)),
            ("watch delay: p99 ms", format_figure(run.watch_p99_ms)),
            ("memory: MiB", format_figure(run.memory_mib)),
            ("snapshot cycles", table::decimal(cycles, 0)),
            (DISK_RATIO_LABEL, format_figure(run.disk_ratio)),
        ]
    });
    for system in SYSTEMS {
        let course = Part::Hold.file_stem(system);
        if report.file_path(&course, "svg").exists() {
            let link = report.file_link(&course, "svg");
            text += &format!("\n![{} over time]({link})\n", system.name());
        }
    }
    text
}

fn largest_cluster_table(parts: &PartResults) -> String {
    table::from_rows(size_searches(parts), |(part, system, steps)| {
        let best = steps.iter().rfind(|step| step.meets_goal());
        let nodes = best.map_or("none".to_owned(), |best| best.nodes.to_string());
        let best = best.copied().cloned().unwrap_or_default();
        let end = steps.last().copied().map(search_stop_reason);
        [
            ("disk", part.title().to_owned()),
            ("system", system.name().to_owned()),
            ("largest cluster: nodes", nodes),
            ("writes a second", format_figure(best.writes_per_s)),
            ("writes: p99 ms", format_figure(best.write_p99_ms)),
            ("watch delay: p99 ms", format_figure(best.watch_p99_ms)),
            ("memory: MiB", format_figure(best.memory_mib)),
            ("end of the search", end.unwrap_or("not measured".into())),
        ]
    })
}

/// Describes why the search for the largest cluster stopped at the step `last`.
fn search_stop_reason(last: &RunResult) -> String {
    if last.meets_goal() {
        "no larger size was tried".to_owned()
    } else {
        format!("{} nodes: {}", last.nodes, failure_reason(last))
    }
}

/// Describes why `run` does not hold.
fn failure_reason(run: &RunResult) -> String {
    let reason = match &run.failure {
        Some(failure) => failure.replace('|', "/"),
        None if run.abandoned > 0 => format!("{} calls failed", run.abandoned),
        None => format!("p99 {} ms", format_figure(run.write_p99_ms)),
    };
    if run.is_generator_late() {
        format!(
            "{reason}; **the generator was {} ms late**",
            format_figure(run.late_p99_ms)
        )
    } else {
        reason
    }
}

/// Draws all searches into one plot.
fn plot_size_searches(report: &Report<'_>, parts: &PartResults) -> Outcome<String> {
    let lines = size_searches(parts).map(|(part, system, steps)| {
        let points = steps
            .iter()
            .filter_map(|step| Some((step.nodes.into(), step.write_p99_ms?)));
        (
            format!("{}, {}", system.name(), part.title()),
            points.collect(),
        )
    });
    let words = Labels {
        caption: "Writes, by the size of the cluster",
        x: "nodes",
        y: "p99, ms",
    };
    plot::line_chart(
        &report.file_path("search", "svg"),
        &words,
        &Vec::from_iter(lines),
    )?;
    let measured = parts
        .iter()
        .filter(|(part, rows)| part.is_size_search() && !rows.is_empty());
    let links = measured.map(|(part, _)| {
        let file = report.file_link(&part.name(), "csv");
        format!("\n- [All steps on the {}]({file})", part.title())
    });
    let picture = report.file_link("search", "svg");
    let links: String = links.collect();
    Ok(format!("![p99 of writes by nodes]({picture})\n{links}\n"))
}

/// Renders a table with one column per run of the `wanted` parts, followed by failure notes and
/// plots.
fn runs_section(report: &Report<'_>, parts: &PartResults, wanted: [Part; 2]) -> String {
    let mut columns = vec!["figure".to_owned()];
    let mut cells = Vec::new();
    let mut notes = String::new();
    let mut plots = String::new();
    for (part, system) in wanted
        .into_iter()
        .flat_map(|part| SYSTEMS.map(|one| (part, one)))
    {
        let name = format!("{}, {}", system.name(), part.title());
        let Some(run) = select_rows(parts, part, system).pop() else {
            notes += &format!("- {name} was not measured.\n");
            continue;
        };
        if let Some(failure) = &run.failure {
            notes += &format!("- **{name} did not finish:** {failure}. Its figures end there.\n");
        }
        if run.is_generator_late() {
            notes += &format!(
                "- {name}: the generator was late by {GENERATOR_LAG_MS_MAX} ms or more in 1 % of \
                 the calls. The times include that delay.\n"
            );
        }
        let course = part.file_stem(system);
        if report.file_path(&course, "svg").exists() {
            let [svg, csv] = ["svg", "csv"].map(|extension| report.file_link(&course, extension));
            plots += &format!("\n[{name}]({csv}):\n\n![{name}, over time]({svg})\n");
        }
        columns.push(name);
        cells.push(run.labelled_values());
    }
    let mut text = table::header(&columns);
    for (index, (name, _)) in RunResult::default()
        .labelled_values()
        .into_iter()
        .enumerate()
    {
        // These runs are shorter than a snapshot cycle.
        if name == DISK_RATIO_LABEL {
            continue;
        }
        let figures = cells.iter().map(|column| column[index].1.as_str());
        text += &table::format_row(&Vec::from_iter([name].into_iter().chain(figures)));
    }
    if !notes.is_empty() {
        text += &format!("\n{notes}");
    }
    text + &plots
}

/// Renders the model's calculated load for 5,000 nodes (Kubernetes' supported limit) and 100,000
/// nodes.
fn calculated_load_table() -> String {
    let loads = [(5000, 3), (100_000, 10)].map(|(nodes, api_servers)| Workload {
        model: Model {
            api_servers,
            ..Model::default()
        },
        nodes,
    });
    let line = |name: &str, figure: fn(&Workload) -> f64| {
        let [small, large] = loads.each_ref().map(figure).map(|figure| {
            if figure < 10.0 {
                format!("{figure:.1}").trim_end_matches(".0").to_owned()
            } else {
                format!("{figure:.0}")
            }
        });
        table::format_row(&[name, &small, &large])
    };
    // Compact keeps 5 minutes and runs every 5 minutes, so the history reaches 10.
    fn quota_gb(load: &Workload) -> f64 {
        load.quota_bytes(600.0) / 1e9
    }
    [
        table::header(&["on paper", "5,000 nodes", "100,000 nodes"]),
        line("API servers", |load| load.model.api_servers.into()),
        line("live pods", |load| load.object_count(Kind::Pod) as f64),
        line("Txns a second", Workload::writes_per_s),
        line("Ranges a second", Workload::reads_per_s),
        line("written: MB/s", |load| load.bytes_per_s(KEY_BYTES) / 1e6),
        line("sent to watches: MB/s", |load| {
            load.watched_bytes_per_s() / 1e6
        }),
        line("changes for each Compact", |load| {
            300.0 * load.writes_per_s()
        }),
        line("quota of `quorate-etcd`, with the history: GB", quota_gb),
        line("memory to provide for a member: GB", |load| {
            2.0 * quota_gb(load) + 1.1
        }),
        line("disk to provide for a member: GB", |load| {
            4.0 * quota_gb(load) + 0.3
        }),
    ]
    .concat()
}
