//! The page that compares pipelined Fetch with one Fetch at a time, by load and round-trip time.

use super::{Part, latency_ratios};
use crate::commands::local_quorum::settings::Row;
use crate::measure::Outcome;
use crate::measure::plot::{self, Labels, Series};
use crate::measure::statistics::Spread;
use crate::measure::table::{self, decimal, distinct};
use crate::report::Report;
use std::fmt::Write as _;

/// The setting that allows only one outstanding Fetch, as in Kafka.
const SINGLE_FETCH_SETTING: &str = "fetch.pipeline.depth=1";
const FIXED_DEPTH_SETTING: &str = "fetch.pipeline.depth=4";

/// The settings compared with the defaults, each with its display name.
const COMPARED_SETTINGS: [(&str, &str); 3] = [
    (SINGLE_FETCH_SETTING, "baseline pull"),
    (FIXED_DEPTH_SETTING, "depth 4"),
    ("control", "control"),
];

pub(super) fn measure(report: &Report<'_>) -> Outcome<()> {
    let delays = report.full_or_quick("0.1,0.5,2.5,10", "0.5");
    let rounds = report.full_or_quick("5", "1");
    let loads = "--clients 1 --load 0.02,0.1,0.3,0.6 --seconds 0.4";
    let line = format!("settings {loads} --delay-ms {delays} --rounds {rounds}");
    Part::Pipeline.compare_settings(
        report,
        &line,
        &COMPARED_SETTINGS.map(|(setting, _)| setting),
    )
}

/// The result rows for one network round-trip time.
struct RoundTripRows<'a> {
    round_trip_ms: f64,
    rows: Vec<&'a Row>,
}

impl<'a> RoundTripRows<'a> {
    fn split(rows: &'a [Row]) -> Vec<Self> {
        let defaults = rows.iter().filter(|row| row.setting == "defaults");
        let with_delay = |delay: Option<f64>| Self {
            round_trip_ms: 2.0 * delay.unwrap_or_default(),
            rows: rows.iter().filter(|row| row.delay_ms == delay).collect(),
        };
        let delays = distinct(defaults.map(|row| row.delay_ms));
        delays.into_iter().map(with_delay).collect()
    }

    fn setting_rows(&self, setting: &str) -> impl Iterator<Item = &Row> {
        let rows = self.rows.iter().copied();
        rows.filter(move |row| row.setting == setting)
    }

    /// Returns the p50 ratios for `setting`, over the fixed-rate rows if `has_rate` is set and the
    /// single-client rows otherwise.
    fn p50_ratios(&self, setting: &str, has_rate: bool) -> Option<Spread> {
        let rows = (self.setting_rows(setting)).filter(|row| row.rate.is_some() == has_rate);
        let ratios = rows.map(|row| row.p50_ratio);
        Spread::new(ratios.filter(|ratio| ratio.is_finite()).collect())
    }

    fn p50_ratio_range(&self, setting: &str, has_rate: bool) -> String {
        match self.p50_ratios(setting, has_rate) {
            None => "-".to_owned(),
            Some(ratios) if ratios.count == 1 => format!("{:.2}", ratios.median),
            Some(ratios) => format!("{:.2} to {:.2}", ratios.lowest, ratios.highest),
        }
    }

    /// Returns whether the baseline's ratios under load overlap those of the control.
    fn is_level(&self) -> bool {
        let [baseline, control] =
            [SINGLE_FETCH_SETTING, "control"].map(|setting| self.p50_ratios(setting, true));
        baseline
            .zip(control)
            .is_none_or(|(one, other)| one.overlaps(other))
    }

    fn plot_series(&self) -> Vec<Series> {
        let mut lines = Vec::new();
        for (index, percentile) in ["p50", "p99"].into_iter().enumerate() {
            for (setting, name) in [("defaults", "defaults"), COMPARED_SETTINGS[0]] {
                let point = |row: &Row| Some((row.rate?, [row.p50_us, row.p99_us][index]));
                let points = self.setting_rows(setting).filter_map(point).collect();
                lines.push((format!("{name}, {percentile}"), points));
            }
        }
        lines
    }

    fn table(&self) -> String {
        let names = COMPARED_SETTINGS.map(|(_, name)| name);
        let mut text = table::header(&[["load", "defaults: p50 us", "p99 us"], names].concat());
        for defaults in self.setting_rows("defaults") {
            let load = match defaults.rate {
                Some(rate) => format!("{rate} commits/s"),
                None => "one client".to_owned(),
            };
            let ratios = COMPARED_SETTINGS.map(|(setting, _)| {
                latency_ratios(
                    self.setting_rows(setting)
                        .find(|row| row.rate == defaults.rate),
                )
            });
            let [p50, p99] = [defaults.p50_us, defaults.p99_us].map(|micros| decimal(micros, 0));
            text += &table::format_row(&[[load, p50, p99], ratios].concat());
        }
        text
    }
}

/// Returns the main result, if it has been measured.
pub(super) fn verdict(report: &Report<'_>) -> Outcome<Option<String>> {
    let rows: Vec<Row> = Part::Pipeline.read_rows(report)?;
    let distances = RoundTripRows::split(&rows);
    let (level, different): (Vec<_>, Vec<_>) = distances.iter().partition(|one| one.is_level());
    let mut sentences = Vec::new();
    if !different.is_empty() {
        let ratios = different.iter().map(|one| {
            let range = one.p50_ratio_range(SINGLE_FETCH_SETTING, true);
            format!(
                "{range} times as long at a round trip of {} ms",
                one.round_trip_ms
            )
        });
        sentences.push(format!(
            "**Without the pipelined Fetch, the median commit under load takes {}.**",
            Vec::from_iter(ratios).join(", and ")
        ));
    }
    if !level.is_empty() {
        let round_trips = Vec::from_iter(level.iter().map(|one| one.round_trip_ms.to_string()));
        sentences.push(format!(
            "At {} ms, it is level, because its ratios overlap those of two equal quorums.",
            round_trips.join(" and ")
        ));
    }
    Ok((!sentences.is_empty()).then(|| sentences.join(" ")))
}

/// Draws the plots and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rows: Vec<Row> = Part::Pipeline.read_rows(report)?;
    let mut summary = table::header(&["round trip", "one client", "under load", "control"]);
    let mut sections = String::new();
    for distance in RoundTripRows::split(&rows) {
        let ms = distance.round_trip_ms;
        summary += &table::format_row(&[
            format!("{ms} ms"),
            distance.p50_ratio_range(SINGLE_FETCH_SETTING, false),
            distance.p50_ratio_range(SINGLE_FETCH_SETTING, true),
            distance.p50_ratio_range("control", true),
        ]);
        let picture = format!("pipeline-{ms}ms");
        let labels = Labels {
            caption: &format!("Commit latency by offered load, with a round trip of {ms} ms"),
            x: "commits per second",
            y: "microseconds",
        };
        plot::line_chart(
            &report.file_path(&picture, "svg"),
            &labels,
            &distance.plot_series(),
        )?;
        writeln!(
            sections,
            "## Round trip of {ms} ms\n\n![{}]({})\n\n{}",
            labels.caption,
            report.file_link(&picture, "svg"),
            distance.table()
        )?;
    }
    let baseline = || {
        rows.iter()
            .filter(|row| row.setting == SINGLE_FETCH_SETTING)
    };
    Ok(format!(
        include_str!("pipeline.txt"),
        verdict = verdict(report)?.unwrap_or_default(),
        lower_p99_count = baseline().filter(|row| row.p99_ratio < 1.0).count(),
        load_count = baseline().count(),
        summary = summary,
        sections = sections
    ))
}
