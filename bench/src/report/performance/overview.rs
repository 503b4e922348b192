//! The front page of the reports, which compares Quorate with other systems and the hardware
//! baseline.

use super::{Figures, Part, volumes};
use crate::latency::median;
use crate::report::origin::Origin;
use crate::report::{Report, plot, table, words};
use serde_json::Value;
use std::error::Error;

/// The systems on the front page, as (display name, name in the results, name in the small-record
/// throughput results).
pub(super) const SYSTEMS: [(&str, &str, &str); 6] = [
    ("floor: no protocol", "floor", "floor"),
    ("Quorate", "quorate", "quorate"),
    ("etcd", "etcd", "etcd"),
    (
        "NATS, fsync always",
        "nats (sync always)",
        "nats (sync always)",
    ),
    (
        "Kafka with fsync",
        "kafka (flushed)",
        "kafka (flushed), librdkafka",
    ),
    (
        "Kafka's defaults: no fsync",
        "kafka (defaults, not flushed)",
        "kafka (defaults), librdkafka",
    ),
];

const COLUMNS: [&str; 7] = [
    "system",
    "one client: p50 us",
    "p99 us",
    "256 bytes: commits/s",
    "MB/s",
    "1 MB: MB/s",
    "p99 ms",
];

/// The indexes of the [`COLUMNS`] that appear in the bar chart.
const DRAWN: [usize; 3] = [1, 3, 5];

/// Draws the picture and returns the page.
pub(super) fn write(
    report: &Report<'_>,
    origins: &[Origin],
    figures: &Figures,
) -> Result<String, Box<dyn Error>> {
    let rounds = |what: &str, key: &str| -> Vec<f64> {
        let rows = figures
            .of(Part::Floor)
            .iter()
            .filter(|row| row["what"] == what);
        rows.filter_map(|row| row[key].as_f64()).collect()
    };
    let is_sleep_faster =
        median(rounds("floor that sleeps", "p50_us")) < median(rounds("floor", "p50_us"));
    let floor = if is_sleep_faster {
        "floor that sleeps"
    } else {
        "floor"
    };
    let mut rows = SYSTEMS.map(|system| figures_of(figures.of(Part::Compare), system));
    (rows[0][0], rows[0][1]) = (
        median(rounds(floor, "p50_us")),
        median(rounds(floor, "p99_us")),
    );
    let mut text = table::header(&COLUMNS);
    for (system, row) in SYSTEMS.iter().zip(rows) {
        let cells =
            row.map(|figure| figure.map_or("-".to_owned(), |figure| format!("{figure:.0}")));
        text += &table::line(&[&[system.0.to_owned()], &cells[..]].concat());
    }
    let panels = DRAWN.map(|column| (COLUMNS[column], rows.map(|row| row[column - 1]).to_vec()));
    let names = SYSTEMS.map(|system| system.0);
    plot::bars(&report.file_path("overview", "svg"), &names, &panels)?;
    let pairs = std::iter::zip(rounds("commit", "p50_us"), rounds(floor, "p50_us"));
    let way = figures
        .of(Part::Floor)
        .iter()
        .find(|row| row["what"] == floor);
    Ok(format!(
        include_str!("overview.txt"),
        table = text,
        volumes = volumes::modelled(report, names, figures.of(Part::Volumes))?,
        batches = volumes::batches(names, figures.of(Part::Batches), figures.of(Part::Volumes)),
        ratio = median(pairs.map(|(commit, floor)| commit / floor).collect()).unwrap_or(f64::NAN),
        way = way.map_or("-", |row| words(row, "method")),
        origin = origin(origins)
    ))
}

fn figures_of(rows: &[Value], (_, name, for_small): (&str, &str, &str)) -> [Option<f64>; 6] {
    let figure = |name: &str, kind: &str, load: f64, key: &str| {
        rows.iter()
            .find(|row| row["name"] == name && row["loop"] == kind && row["load"] == load)?[key]
            .as_f64()
    };
    let small = figure(for_small, "sustained", 1024.0, "commits_per_s");
    [
        figure(name, "closed", 1.0, "p50_us"),
        figure(name, "closed", 1.0, "p99_us"),
        small,
        small.map(|rate| rate * 256.0 / 1e6),
        figure(name, "sustained", 8.0, "commits_per_s"),
        figure(name, "sustained", 8.0, "p99_us").map(|us| us / 1e3),
    ]
}

/// Describes when and where the parts were measured, with one paragraph per measurement session.
fn origin(origins: &[Origin]) -> String {
    let runs = origins.chunk_by(|one, next| one.to_string() == next.to_string());
    let paragraphs = runs.map(|run| {
        let parts: Vec<&str> = run.iter().map(|one| one.part.as_str()).collect();
        match run.len() == origins.len() {
            true => run[0].to_string(),
            false => format!("Parts {}: {}", parts.join(", "), run[0]),
        }
    });
    paragraphs.collect::<Vec<_>>().join("\n\n")
}
