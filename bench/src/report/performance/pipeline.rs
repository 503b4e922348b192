//! The page that compares pipelined Fetch with one Fetch at a time, by round trip and by the
//! latency of the disks.

use super::Part;
use crate::commands::local_quorum::settings::Row;
use crate::measure::Outcome;
use crate::measure::plot::{self, Panel};
use crate::measure::statistics::{Spread, format_number};
use crate::measure::table::{self, decimal, distinct};
use crate::report::Report;

const DEFAULTS: &str = "defaults";
/// The setting that allows only one outstanding Fetch, as in Kafka.
const BASELINE: &str = "fetch.pipeline.depth=1";
const CONTROL: &str = "control";

const RATES: [u32; 2] = [2000, 10_000];
/// The one-way delay between voters on modelled volumes.
const VOLUMES_DELAY_MS: f64 = 0.25;

/// The columns of the CSV files. A row leaves out the optional fields that it lacks.
const COLUMNS: &str = "setting,delay_ms,disk_ms,clients,rate,p50_us,p99_us,commits_per_s,\
                       p50_ratio,p50_ratio_range,p99_ratio,commits_ratio";

pub(super) fn measure(report: &Report<'_>, part: Part) -> Outcome<()> {
    let line = format!(
        "settings --set {BASELINE} --set {CONTROL} --clients 1 --seconds 0.4 \
         --rates {} --rounds {}",
        RATES.map(|rate| rate.to_string()).join(","),
        report.full_or_quick("5", "1"),
    );
    let mut rows: Vec<Row> = Vec::new();
    if part == Part::Pipeline {
        let delays = report.full_or_quick("0.1,0.5,2.5,10", "0.5");
        rows = report.measure(&format!("{line} --delay-ms {delays}"))?;
    } else {
        for micros in report.full_or_quick("200 700 2000", "700").split(' ') {
            let disk_ms = Some(micros.parse::<f64>()? / 1e3);
            let volumes =
                format!("--on-volumes --xfs --request-us {micros} --requests-per-s 16000");
            let line = format!("{line} --delay-ms {VOLUMES_DELAY_MS} {volumes}");
            for mut row in report.measure::<Row>(&line)? {
                row.disk_ms = disk_ms;
                rows.push(row);
            }
        }
    }
    let rows = rows.iter().map(serde_json::to_value);
    let rows = rows.collect::<Result<Vec<_>, _>>()?;
    table::write_columns(&part.path(report, "csv"), COLUMNS, &rows)
}

/// The results of one part, in which one time varies.
struct Experiment {
    varied: &'static str,
    rows: Vec<Row>,
}

/// Returns the value of the time that varies, in ms.
fn varied_ms(row: &Row) -> f64 {
    row.disk_ms
        .unwrap_or(2.0 * row.delay_ms.unwrap_or_default())
}

fn load_label(rate: Option<f64>) -> String {
    rate.map_or("one client".to_owned(), |rate| {
        format!("{}/s", format_number(rate, 9))
    })
}

impl Experiment {
    fn read_both(report: &Report<'_>) -> Outcome<[Self; 2]> {
        let read = |part: Part, varied| part.read_rows(report).map(|rows| Self { varied, rows });
        Ok([
            read(Part::Pipeline, "round trip in ms")?,
            read(Part::PipelineDisks, "disk request in ms")?,
        ])
    }

    fn rows_of(&self, setting: &str) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(move |row| row.setting == setting)
    }

    fn panel(&self) -> Panel<'static> {
        let mut series = Vec::new();
        for rate in RATES.map(|rate| Some(f64::from(rate))) {
            for (setting, name) in [(DEFAULTS, "pipelined"), (BASELINE, "baseline pull")] {
                let rows = self.rows_of(setting).filter(|row| row.rate == rate);
                let points = rows.map(|row| (varied_ms(row), row.p50_us / 1e3));
                series.push((format!("{name}, {}", load_label(rate)), points.collect()));
            }
        }
        Panel {
            x: self.varied,
            y: "p50 in ms",
            series,
        }
    }

    fn table(&self) -> String {
        table::from_rows(self.rows_of(DEFAULTS), |defaults| {
            let ratios = |setting| {
                let is_same_case =
                    |row: &&Row| (varied_ms(row), row.rate) == (varied_ms(defaults), defaults.rate);
                let row = self.rows_of(setting).find(is_same_case);
                let p50 = decimal(row.map(|row| row.p50_ratio), 2);
                format!("{p50}, {}", decimal(row.map(|row| row.p99_ratio), 2))
            };
            [
                (self.varied, varied_ms(defaults).to_string()),
                ("load", load_label(defaults.rate)),
                ("defaults: p50 us", decimal(defaults.p50_us, 0)),
                ("p99 us", decimal(defaults.p99_us, 0)),
                ("baseline pull", ratios(BASELINE)),
                ("control", ratios(CONTROL)),
            ]
        })
    }

    /// Describes the baseline's p50 under load, relative to the defaults, for each varied time.
    fn ratios_under_load(&self) -> Option<String> {
        let describe = |ms: f64| {
            let rows = self.rows_of(BASELINE);
            let rows = rows.filter(|row| varied_ms(row) == ms && row.rate.is_some());
            let ratios = Spread::new(rows.map(|row| row.p50_ratio).collect())?;
            Some(format!(
                "{:.2} to {:.2} at {ms} ms",
                ratios.lowest, ratios.highest
            ))
        };
        let times = distinct(self.rows_of(BASELINE).map(varied_ms));
        let texts = Vec::from_iter(times.into_iter().filter_map(describe));
        (!texts.is_empty()).then(|| texts.join(", "))
    }
}

/// Returns the main result, if it has been measured.
pub(super) fn verdict(report: &Report<'_>) -> Outcome<String> {
    let [round_trips, disks] = Experiment::read_both(report)?.map(|one| one.ratios_under_load());
    let Some(round_trips) = round_trips else {
        return Ok(String::new());
    };
    let mut text = format!(
        "Under load, the median of the baseline pull is this multiple of the pipelined one:\n\n\
         - By round trip: {round_trips}.\n"
    );
    if let Some(disks) = disks {
        text += &format!("- By the time of a disk request: {disks}.\n");
    }
    Ok(text)
}

/// Draws the plot and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let [round_trips, disks] = Experiment::read_both(report)?;
    plot::line_charts(
        &Part::Pipeline.path(report, "svg"),
        "Commit latency with the pipelined Fetch and with the baseline pull",
        &[round_trips.panel(), disks.panel()],
    )?;
    Ok(format!(
        include_str!("pipeline.txt"),
        round_trips = round_trips.table(),
        disks = disks.table(),
        volumes_round_trip_ms = 2.0 * VOLUMES_DELAY_MS,
    ))
}
