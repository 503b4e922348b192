//! The page that compares pipelined Fetch with one Fetch at a time, by load and round-trip time.

use super::{Part, latency_ratios};
use crate::commands::local_quorum::settings::Row;
use crate::measure::Outcome;
use crate::measure::plot::{self, Labels, Series};
use crate::measure::table::{self, distinct, fixed};
use crate::report::Report;
use std::fmt::Write as _;

/// The setting that allows only one outstanding Fetch, as in Kafka.
const BASELINE_PULL: &str = "fetch.pipeline.depth=1";
const FIXED_DEPTH: &str = "fetch.pipeline.depth=4";

/// The settings compared with the defaults, each with its display name.
const OTHERS: [(&str, &str); 3] = [
    (BASELINE_PULL, "baseline pull"),
    (FIXED_DEPTH, "depth 4"),
    ("control", "control"),
];

pub(super) fn measure(report: &Report<'_>) -> Outcome<()> {
    let delays = report.full_or_quick("0.1,0.5,2.5,10", "0.5");
    let rounds = report.full_or_quick("5", "1");
    let loads = "--clients 1 --load 0.02,0.1,0.3,0.6 --seconds 0.4";
    let line = format!("settings {loads} --delay-ms {delays} --rounds {rounds}");
    Part::Pipeline.record_settings(report, &line, &OTHERS.map(|(setting, _)| setting))
}

/// The result rows for one network round-trip time.
struct Distance<'a>(Vec<&'a Row>);

impl Distance<'_> {
    fn of(&self, setting: &str) -> impl Iterator<Item = &Row> {
        let rows = self.0.iter().copied();
        rows.filter(move |row| row.setting == setting)
    }

    /// Formats the range of p50 ratios for `setting`, over the fixed-rate rows if `has_rate` is set
    /// and the single-client rows otherwise.
    fn range(&self, setting: &str, has_rate: bool) -> String {
        let rows = (self.of(setting)).filter(|row| row.rate.is_some() == has_rate);
        let mut ratios: Vec<f64> = rows.map(|row| row.p50_ratio).collect();
        ratios.retain(|ratio| ratio.is_finite());
        ratios.sort_by(f64::total_cmp);
        match ratios[..] {
            [] => "-".to_owned(),
            [only] => format!("{only:.2}"),
            [lowest, .., highest] => format!("{lowest:.2} to {highest:.2}"),
        }
    }

    fn lines(&self) -> Vec<Series> {
        let mut lines = Vec::new();
        for (index, percentile) in ["p50", "p99"].into_iter().enumerate() {
            for (setting, name) in [("defaults", "defaults"), OTHERS[0]] {
                let point = |row: &Row| Some((row.rate?, [row.p50_us, row.p99_us][index]));
                let points = self.of(setting).filter_map(point).collect();
                lines.push((format!("{name}, {percentile}"), points));
            }
        }
        lines
    }

    fn table(&self) -> String {
        let names = OTHERS.map(|(_, name)| name);
        let mut text = table::header(&[["load", "defaults: p50 us", "p99 us"], names].concat());
        for defaults in self.of("defaults") {
            let load = match defaults.rate {
                Some(rate) => format!("{rate} commits/s"),
                None => "one client".to_owned(),
            };
            let ratios = OTHERS.map(|(setting, _)| {
                latency_ratios(self.of(setting).find(|row| row.rate == defaults.rate))
            });
            let [p50, p99] = [defaults.p50_us, defaults.p99_us].map(|micros| fixed(micros, 0));
            text += &table::line(&[[load, p50, p99], ratios].concat());
        }
        text
    }
}

/// Draws the plots and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rows: Vec<Row> = Part::Pipeline.rows(report)?;
    let mut summary = table::header(&["round trip", "one client", "under load", "control"]);
    let mut sections = String::new();
    let defaults = rows.iter().filter(|row| row.setting == "defaults");
    for delay in distinct(defaults.map(|row| row.delay_ms)) {
        let distance = Distance(rows.iter().filter(|row| row.delay_ms == delay).collect());
        let ms = 2.0 * delay.unwrap_or_default();
        summary += &table::line(&[
            format!("{ms} ms"),
            distance.range(BASELINE_PULL, false),
            distance.range(BASELINE_PULL, true),
            distance.range("control", true),
        ]);
        let picture = format!("pipeline-{ms}ms");
        let labels = Labels {
            caption: &format!("Commit latency by offered load, with a round trip of {ms} ms"),
            x: "commits per second",
            y: "microseconds",
        };
        plot::lines(
            &report.file_path(&picture, "svg"),
            &labels,
            &distance.lines(),
        )?;
        writeln!(
            sections,
            "## Round trip of {ms} ms\n\n![{}]({})\n\n{}",
            labels.caption,
            report.name(&picture, "svg"),
            distance.table()
        )?;
    }
    Ok(format!(
        include_str!("pipeline.txt"),
        summary = summary,
        sections = sections
    ))
}
