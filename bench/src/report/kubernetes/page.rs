//! The text of the report on the load of Kubernetes.

use super::parts::{Part, SYSTEMS};
use crate::commands::comparisons::kubernetes::arguments::{ETCD_SETTINGS, System};
use crate::commands::comparisons::kubernetes::figures::{
    DISK_RATIO, Figures, LATE_MS, format_figure,
};
use crate::commands::comparisons::kubernetes::model::{KEY_BYTES, Kind, Load, Model};
use crate::measure::plot::{self, Labels};
use crate::measure::{Outcome, table};
use crate::report::Report;
use crate::report::origin::{Origin, command, paragraphs};

const TEMPLATE: &str = include_str!("page.txt");

/// The parts of the report with their result rows, which are empty for unmeasured parts.
type Parts = [(Part, Vec<Figures>)];

pub(super) fn write(report: &Report<'_>, parts: &Parts, origins: &[Origin]) -> Outcome<String> {
    let settings = ETCD_SETTINGS.map(|(flag, reason)| table::line(&[&format!("`{flag}`"), reason]));
    let flags = parts.iter().map(|(part, _)| {
        let flags = part.flags(report.arguments.quick);
        table::line(&[part.name(), format!("`{flags}`")])
    });
    let runs = |wanted: [Part; 2]| runs(report, parts, wanted);
    let quick =
        "**This is a quick report with tiny stores. It only shows that each part runs.**\n\n";
    let sections = [
        ("{quick}", report.full_or_quick("", quick).to_owned()),
        ("{held}", held(report, parts)),
        ("{largest}", largest(parts)),
        ("{steps}", steps(report, parts)?),
        ("{runs}", runs([Part::Disk, Part::Volumes])),
        ("{large}", runs([Part::Store3Gb, Part::Store10Gb])),
        ("{paper}", on_paper()),
        ("{settings}", settings.concat()),
        ("{flags}", flags.collect()),
        ("{origins}", paragraphs(origins) + "\n\n"),
        (
            "{command}",
            command("--features peers -- report kubernetes"),
        ),
    ];
    let fill = |page: String, (name, text): (&str, String)| page.replace(name, &text);
    Ok(sections.into_iter().fold(TEMPLATE.to_owned(), fill))
}

fn rows(parts: &Parts, wanted: Part, system: System) -> Vec<&Figures> {
    let rows = parts.iter().filter(|(part, _)| *part == wanted);
    let rows = rows.flat_map(|(_, rows)| rows);
    rows.filter(|row| row.system == system.name()).collect()
}

fn searches(parts: &Parts) -> impl Iterator<Item = (Part, System, Vec<&Figures>)> {
    let searches = parts.iter().filter(|(part, _)| part.is_search());
    searches.flat_map(|(part, _)| SYSTEMS.map(|system| (*part, system, rows(parts, *part, system))))
}

/// Renders each long run, and the plot of each system's last one.
fn held(report: &Report<'_>, parts: &Parts) -> String {
    let runs = SYSTEMS.map(|system| rows(parts, Part::Hold, system));
    let mut text = table::of(runs.concat(), |run| {
        let verdict = if run.holds() {
            "**yes**".to_owned()
        } else {
            format!("no ({})", shortfall(run))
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
            ("snapshot cycles", table::fixed(cycles, 0)),
            (DISK_RATIO, format_figure(run.disk_ratio)),
        ]
    });
    for system in SYSTEMS {
        let course = Part::Hold.name_with(system);
        if report.file_path(&course, "svg").exists() {
            let link = report.name(&course, "svg");
            text += &format!("\n![{} over time]({link})\n", system.name());
        }
    }
    text
}

fn largest(parts: &Parts) -> String {
    table::of(searches(parts), |(part, system, steps)| {
        let best = steps.iter().rfind(|step| step.holds());
        let nodes = best.map_or("none".to_owned(), |best| best.nodes.to_string());
        let best = best.copied().cloned().unwrap_or_default();
        let end = steps.last().copied().map(ending);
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
fn ending(last: &Figures) -> String {
    if last.holds() {
        "no larger size was tried".to_owned()
    } else {
        format!("{} nodes: {}", last.nodes, shortfall(last))
    }
}

/// Describes why `run` does not hold.
fn shortfall(run: &Figures) -> String {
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
fn steps(report: &Report<'_>, parts: &Parts) -> Outcome<String> {
    let lines = searches(parts).map(|(part, system, steps)| {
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
    plot::lines(
        &report.file_path("search", "svg"),
        &words,
        &Vec::from_iter(lines),
    )?;
    let measured = parts
        .iter()
        .filter(|(part, rows)| part.is_search() && !rows.is_empty());
    let links = measured.map(|(part, _)| {
        let file = report.name(&part.name(), "csv");
        format!("\n- [All steps on the {}]({file})", part.title())
    });
    let picture = report.name("search", "svg");
    let links: String = links.collect();
    Ok(format!("![p99 of writes by nodes]({picture})\n{links}\n"))
}

/// Renders a table with one column per run of the `wanted` parts, followed by failure notes and
/// plots.
fn runs(report: &Report<'_>, parts: &Parts, wanted: [Part; 2]) -> String {
    let mut columns = vec!["figure".to_owned()];
    let mut cells = Vec::new();
    let mut notes = String::new();
    let mut plots = String::new();
    for (part, system) in wanted
        .into_iter()
        .flat_map(|part| SYSTEMS.map(|one| (part, one)))
    {
        let name = format!("{}, {}", system.name(), part.title());
        let Some(run) = rows(parts, part, system).pop() else {
            notes += &format!("- {name} was not measured.\n");
            continue;
        };
        if let Some(failure) = &run.failure {
            notes += &format!("- **{name} did not finish:** {failure}. Its figures end there.\n");
        }
        if run.is_generator_late() {
            notes += &format!(
                "- {name}: the generator was late by {LATE_MS} ms or more in 1 % of the calls. The \
                 times include that delay.\n"
            );
        }
        let course = part.name_with(system);
        if report.file_path(&course, "svg").exists() {
            let [svg, csv] = ["svg", "csv"].map(|extension| report.name(&course, extension));
            plots += &format!("\n[{name}]({csv}):\n\n![{name}, over time]({svg})\n");
        }
        columns.push(name);
        cells.push(run.lines());
    }
    let mut text = table::header(&columns);
    for (index, (name, _)) in Figures::default().lines().into_iter().enumerate() {
        // These runs are shorter than a snapshot cycle.
        if name == DISK_RATIO {
            continue;
        }
        let figures = cells.iter().map(|column| column[index].1.as_str());
        text += &table::line(&Vec::from_iter([name].into_iter().chain(figures)));
    }
    if !notes.is_empty() {
        text += &format!("\n{notes}");
    }
    text + &plots
}

/// Renders the model's calculated load for 5,000 nodes (Kubernetes' supported limit) and 100,000
/// nodes.
fn on_paper() -> String {
    let loads = [(5000, 3), (100_000, 10)].map(|(nodes, api_servers)| Load {
        model: Model {
            api_servers,
            ..Model::default()
        },
        nodes,
    });
    let line = |name: &str, figure: fn(&Load) -> f64| {
        let [small, large] = loads.each_ref().map(figure).map(|figure| {
            if figure < 10.0 {
                format!("{figure:.1}").trim_end_matches(".0").to_owned()
            } else {
                format!("{figure:.0}")
            }
        });
        table::line(&[name, &small, &large])
    };
    // Compact keeps 5 minutes and runs every 5 minutes, so the history reaches 10.
    fn quota_gb(load: &Load) -> f64 {
        load.quota_bytes(600.0) / 1e9
    }
    [
        table::header(&["on paper", "5,000 nodes", "100,000 nodes"]),
        line("API servers", |load| load.model.api_servers.into()),
        line("live pods", |load| load.count(Kind::Pod) as f64),
        line("Txns a second", Load::writes_per_s),
        line("Ranges a second", Load::reads_per_s),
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
