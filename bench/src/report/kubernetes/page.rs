//! The text of the report on the load of Kubernetes.

use super::parts::{Part, SYSTEMS};
use crate::commands::comparisons::kubernetes::arguments::ETCD_SETTINGS;
use crate::commands::comparisons::kubernetes::figures::{
    DISK_RATIO_LABEL, GENERATOR_LAG_MS_MAX, RunResult,
};
use crate::commands::comparisons::kubernetes::model::{KEY_BYTES, Kind, Model, Workload};
use crate::measure::table;
use crate::report::Report;
use crate::report::origin::{Provenance, cargo_command, describe_all};

const TEMPLATE: &str = include_str!("page.txt");

/// The parts of the report with their result rows, which are empty for unmeasured parts.
type PartResults = [(Part, Vec<RunResult>)];

pub(super) fn write(report: &Report<'_>, parts: &PartResults, origins: &[Provenance]) -> String {
    let settings =
        ETCD_SETTINGS.map(|(flag, reason)| table::format_row(&[&format!("`{flag}`"), reason]));
    let flags = parts.iter().map(|(part, _)| {
        let flags = part.flags(report.arguments.quick);
        table::format_row(&[part.name(), format!("`{flags}`")])
    });
    let quick =
        "**This is a quick report with tiny stores. It only shows that each part runs.**\n\n";
    let sections = [
        ("{quick}", report.full_or_quick("", quick).to_owned()),
        ("{runs}", runs_section(report, parts, Part::Disk)),
        ("{large}", runs_section(report, parts, Part::Store3Gb)),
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
    sections.into_iter().fold(TEMPLATE.to_owned(), fill)
}

/// Renders a table with the run of each system in `part`, followed by failure notes and plots.
fn runs_section(report: &Report<'_>, parts: &PartResults, part: Part) -> String {
    let rows = parts.iter().filter(|(measured, _)| *measured == part);
    let rows = rows.flat_map(|(_, rows)| rows);
    let mut columns = vec!["figure".to_owned()];
    let mut cells = Vec::new();
    let mut notes = String::new();
    let mut plots = String::new();
    for system in SYSTEMS {
        let name = system.name().to_owned();
        let Some(run) = rows.clone().find(|row| row.system == name) else {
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
