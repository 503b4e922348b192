//! The `stages` benchmark, which breaks commit latency down into the stages that voters measure.
//!
//! Each voter exports one histogram per stage on its admin listener. The benchmark reports the
//! difference between scrapes before and after a run. Stages overlap, because followers write while
//! the leader does.

use crate::clients::load;
use crate::commands::CommonArguments;
use crate::measure::{Outcome, Plan, output};
use crate::systems::quorate::Quorum;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The common suffix of the stage histograms' metric names, before `_bucket`, `_sum` or `_count`.
const METRIC_SUFFIX: &str = "_stage_seconds";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Numbers of clients, measured in turn
    #[arg(long, value_delimiter = ',', default_value = "1,64,1024")]
    clients: Vec<usize>,
    /// Duration of each measurement
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    #[command(flatten)]
    common: CommonArguments,
}

/// The latency of one commit stage under one load.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) clients: usize,
    /// The role that was measured: "leader", or "followers" for all followers combined.
    pub(crate) role: String,
    pub(crate) stage: String,
    pub(crate) mean_us: f64,
    /// The upper bound of the histogram bucket that contains the p99, or `None` for the `+Inf`
    /// bucket.
    pub(crate) p99_us: Option<f64>,
}

/// A parsed Prometheus histogram, with cumulative counts for bucket bounds in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
struct Histogram {
    sum: f64,
    count: f64,
    buckets: Vec<(f64, f64)>,
}

type StageHistograms = BTreeMap<String, Histogram>;

/// Measures each number of clients and prints the stages.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let quorum = Quorum::start(arguments.common.setup())?;
    let leading = quorum.wait_until_idle()?;
    let leader = quorum.leader()?;
    let mut rows = Vec::new();
    for &clients in &arguments.clients {
        let plan = Plan::closed_loop(clients, arguments.seconds).without_warm_up();
        let before = scrape_stages(&quorum, leading)?;
        let total = load::run(&leader, &plan)?;
        let after = scrape_stages(&quorum, leading)?;
        let more = difference_rows(clients, &before, &after);
        eprintln!(
            "{clients} clients: p50 {} us as they see it",
            total.quantile_us(0.5)
        );
        for row in &more {
            let p99 = row.p99_us.map(|us| format!(", 99 % within {us} us"));
            let text = format!(
                "{clients:5} clients, {:9} {:12} mean {:7.1} us{}",
                row.role,
                row.stage,
                row.mean_us,
                p99.unwrap_or_default()
            );
            output::print_line(arguments.common.json, text);
        }
        rows.extend(more);
    }
    output::print_json(arguments.common.json, &rows)
}

/// Scrapes the stage histograms, and returns the leader's and the sum of the followers'.
fn scrape_stages(quorum: &Quorum, leading: i32) -> Outcome<[StageHistograms; 2]> {
    let mut roles = [StageHistograms::new(), StageHistograms::new()];
    for id in 1..=3 {
        let stages = &mut roles[usize::from(id != leading)];
        parse_histograms(&quorum.metrics(id)?, stages);
    }
    Ok(roles)
}

/// Parses Prometheus text and adds its stage histograms to `stages`.
fn parse_histograms(exposition: &str, stages: &mut StageHistograms) {
    for line in exposition.lines() {
        let Some((rest, stage, value)) = parse_sample(line) else {
            continue;
        };
        let histogram = stages.entry(stage.to_owned()).or_default();
        if rest.starts_with("_sum") {
            histogram.sum += value;
        } else if rest.starts_with("_count") {
            histogram.count += value;
        } else if let Some(bound) =
            label_value(rest, "le").and_then(|bound| bound.parse::<f64>().ok())
        {
            let steps = &mut histogram.buckets;
            match steps.iter_mut().find(|(known, _)| *known == bound) {
                Some((_, count)) => *count += value,
                None => steps.push((bound, value)),
            }
        }
    }
}

/// Returns the text after [`METRIC_SUFFIX`], the stage and the value, if `line` is a sample of a
/// stage.
fn parse_sample(line: &str) -> Option<(&str, &str, f64)> {
    let (_, rest) = line.split_once(METRIC_SUFFIX)?;
    let value = rest.rsplit_once(' ')?.1.parse().ok()?;
    Some((rest, label_value(rest, "stage")?, value))
}

fn label_value<'a>(sample: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = sample.split_once(&format!("{name}=\""))?;
    rest.split('"').next()
}

fn difference_rows(
    clients: usize,
    before: &[StageHistograms; 2],
    after: &[StageHistograms; 2],
) -> Vec<Row> {
    let mut rows = Vec::new();
    for (role, (before, after)) in ["leader", "followers"].iter().zip(before.iter().zip(after)) {
        for (stage, after) in after {
            let none = Histogram::default();
            let before = before.get(stage).unwrap_or(&none);
            let count = after.count - before.count;
            if count < 1.0 {
                continue;
            }
            let earlier = |bound: f64| {
                let found = before.buckets.iter().find(|(known, _)| *known == bound);
                found.map_or(0.0, |(_, count)| *count)
            };
            let mut steps = after.buckets.iter();
            let p99 = steps.find(|(bound, up_to)| up_to - earlier(*bound) >= 0.99 * count);
            rows.push(Row {
                clients,
                role: role.to_string(),
                stage: stage.clone(),
                mean_us: ((after.sum - before.sum) / count * 1e7).round() / 10.0,
                p99_us: p99
                    .map(|(bound, _)| bound * 1e6)
                    .filter(|us| us.is_finite()),
            });
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS_BEFORE: &str = "# HELP quorate_commit_stage_seconds Stages.\n\
        quorate_commit_stage_seconds_bucket{stage=\"write\",le=\"0.001\"} 10\n\
        quorate_commit_stage_seconds_bucket{stage=\"write\",le=\"+Inf\"} 10\n\
        quorate_commit_stage_seconds_sum{stage=\"write\"} 0.005\n\
        quorate_commit_stage_seconds_count{stage=\"write\"} 10\n";
    const METRICS_AFTER: &str = "\
        quorate_commit_stage_seconds_bucket{stage=\"write\",le=\"0.001\"} 20\n\
        quorate_commit_stage_seconds_bucket{stage=\"write\",le=\"0.002\"} 110\n\
        quorate_commit_stage_seconds_bucket{stage=\"write\",le=\"+Inf\"} 110\n\
        quorate_commit_stage_seconds_sum{stage=\"write\"} 0.105\n\
        quorate_commit_stage_seconds_count{stage=\"write\"} 110\n";

    #[test]
    fn stage_times_are_the_difference_of_the_metrics_before_and_after_a_run() {
        let read = |text| {
            let mut stages = StageHistograms::new();
            parse_histograms(text, &mut stages);
            [stages, StageHistograms::new()]
        };
        let rows = difference_rows(1, &read(METRICS_BEFORE), &read(METRICS_AFTER));
        assert_eq!(rows.len(), 1, "{rows:?}");
        assert_eq!((&rows[0].role[..], &rows[0].stage[..]), ("leader", "write"));
        assert_eq!(rows[0].mean_us, 1_000.0);
        assert_eq!(rows[0].p99_us, Some(2_000.0));
    }
}
