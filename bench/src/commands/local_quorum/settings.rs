//! The `settings` benchmark, which alternates between a default quorum and quorums with changed
//! settings.
//!
//! Background noise varies from minute to minute, so ratios to the defaults are computed within
//! each round and their median is reported.
//!
//! With `--delay-ms`, relays between the voters simulate a network. A default quorum without relays
//! is measured too, to show the relays' own overhead.

use crate::clients::load;
use crate::commands::{CommonArguments, at_least_one};
use crate::measure::statistics::Spread;
use crate::measure::sweep::{RunOrder, run_interleaved};
use crate::measure::table::nan_if_null;
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::disks::{VolumeArguments, Volumes};
use crate::systems::quorate::Quorum;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

/// The limit on commits in flight in an open loop.
const IN_FLIGHT_MAX: usize = 1024;

const DEFAULTS_LABEL: &str = "defaults";
const OLD_BUILD_LABEL: &str = "before";
const NO_RELAY_LABEL: &str = "defaults, no relay";

#[derive(clap::Args)]
#[command(mut_group("VolumeArguments", |group| group.requires("on_volumes")))]
pub(crate) struct Arguments {
    /// Settings to compare with the defaults, joined by commas. Can be repeated. The word
    /// `control` adds a second quorum with the defaults
    #[arg(long, value_name = "KEY=VALUE", required_unless_present = "before")]
    set: Vec<String>,
    /// An earlier program to compare with, with its defaults
    #[arg(long, value_name = "PATH")]
    before: Option<PathBuf>,
    /// One-way delays between the voters, measured in turn
    #[arg(long, value_delimiter = ',', value_name = "MILLISECONDS")]
    delay_ms: Vec<f64>,
    /// Numbers of commits in flight (closed loop), measured in turn
    #[arg(long, value_delimiter = ',', default_value = "1,64")]
    #[arg(value_parser = at_least_one)]
    clients: Vec<usize>,
    /// Also measure at these offered loads, in commits per second (open loop)
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    rates: Vec<u32>,
    /// Size of a record's value, in bytes
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    record_size: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Number of blocks for each setting
    #[arg(long, default_value_t = 5, value_parser = at_least_one)]
    rounds: usize,
    /// Give each voter a volume of its own
    #[arg(long)]
    on_volumes: bool,
    #[command(flatten)]
    volumes: VolumeArguments,
    #[command(flatten)]
    common: CommonArguments,
}

/// A running quorum and the setting that it tests.
struct Trial {
    setting: String,
    quorum: Quorum,
    /// The volumes, which are declared last so that they are unmounted after the voters have ended.
    volumes: Option<Volumes>,
}

/// The results of one setting under one load. Ratios are relative to the defaults, as medians over
/// all rounds.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) setting: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) delay_ms: Option<f64>,
    /// The time of a request to a modelled volume, which a report adds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) disk_ms: Option<f64>,
    /// The number of commits in flight. With a fixed `rate`, this is only an upper limit.
    pub(crate) clients: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate: Option<f64>,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) commits_per_s: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) p50_ratio: f64,
    /// The lowest and highest p50 ratio of any round.
    #[serde(skip_deserializing)]
    p50_ratio_range: [f64; 2],
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) p99_ratio: f64,
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) commits_ratio: f64,
}

/// Measures all settings and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let is_relayed = !arguments.delay_ms.is_empty();
    let mut trials = vec![Trial::start(arguments, DEFAULTS_LABEL, is_relayed)?];
    for setting in &arguments.set {
        trials.push(Trial::start(arguments, setting, is_relayed)?);
    }
    if arguments.before.is_some() {
        trials.push(Trial::start(arguments, OLD_BUILD_LABEL, is_relayed)?);
    }
    let mut rows = Vec::new();
    if is_relayed {
        let direct = Trial::start(arguments, NO_RELAY_LABEL, false)?;
        let pair = [&trials[0], &direct];
        measure(arguments, &pair, Some(0.0), &mut rows)?;
        // The relayed one is measured again below.
        rows.retain(|row: &Row| row.setting == NO_RELAY_LABEL);
    }
    let trials: Vec<&Trial> = trials.iter().collect();
    for &delay_ms in &arguments.delay_ms {
        let delay = Duration::from_secs_f64(delay_ms / 1e3);
        trials
            .iter()
            .for_each(|trial| trial.quorum.set_peer_delay(delay));
        // Let the followers adapt their pipeline depth to the new round-trip time.
        for trial in trials
            .iter()
            .filter(|trial| !trial.setting.contains("fetch.pipeline.depth"))
        {
            trial.run(&Plan::one_client(2.1))?;
        }
        measure(arguments, &trials, Some(delay_ms), &mut rows)?;
    }
    if !is_relayed {
        measure(arguments, &trials, None, &mut rows)?;
    }
    output::print_json(arguments.common.json, &rows)
}

impl Trial {
    fn start(arguments: &Arguments, setting: &str, is_relayed: bool) -> Outcome<Trial> {
        let settings = setting.split(',').filter(|one| one.contains('='));
        let mut setup = arguments.common.setup();
        setup.settings = settings.map(str::to_owned).collect();
        setup.is_relayed = is_relayed;
        let parent = &arguments.common.dir;
        let volumes = (arguments.on_volumes).then(|| Volumes::new(&arguments.volumes, parent));
        let volumes = volumes.transpose()?;
        if let Some(volumes) = &volumes {
            setup.site = volumes.site(parent, 0);
        }
        let before = arguments
            .before
            .clone()
            .filter(|_| setting == OLD_BUILD_LABEL);
        setup.program = before.or(setup.program);
        let quorum = Quorum::start(setup).map_err(|error| format!("{setting}: {error}"))?;
        // Voters are pinned by their ids. With two CPUs, only voter 2 has one of its own.
        quorum.make_leader(2)?;
        quorum
            .wait_until_idle()
            .map_err(|error| format!("{setting}: {error}"))?;
        Ok(Trial {
            setting: setting.to_owned(),
            quorum,
            volumes,
        })
    }

    fn run(&self, plan: &Plan) -> Outcome<Latencies> {
        if let Some(volumes) = &self.volumes {
            volumes.touch_memory(plan.warm_up + plan.duration, 0);
        }
        let run = load::run(&self.quorum.leader()?, plan);
        run.map_err(|error| format!("{}: {error}", self.setting).into())
    }
}

/// Measures all `trials` under each load. The first trial must be the one with default settings.
fn measure(
    arguments: &Arguments,
    trials: &[&Trial],
    delay_ms: Option<f64>,
    rows: &mut Vec<Row>,
) -> Outcome<()> {
    let plan = |clients, rate| Plan {
        rate,
        record_size: arguments.record_size,
        warm_up: Duration::from_secs_f64(arguments.seconds.min(0.8) / 4.0),
        ..Plan::closed_loop(clients, arguments.seconds)
    };
    let mut plans: Vec<Plan> = (arguments.clients.iter())
        .map(|&clients| plan(clients, None))
        .collect();
    plans.extend((arguments.rates.iter()).map(|&rate| plan(IN_FLIGHT_MAX, Some(rate.into()))));
    for plan in &plans {
        // A quorum that runs twice in a row is still preallocating its next segment, which costs
        // about 10%.
        let blocks = run_interleaved(trials, arguments.rounds, RunOrder::Rotated, |trial| {
            trial.run(plan)
        })?;
        for (trial, own) in trials.iter().zip(&blocks) {
            let mut row = build_row(&trial.setting, plan, own, &blocks[0]);
            row.delay_ms = delay_ms;
            output::print_line(arguments.common.json, row.to_text());
            rows.push(row);
        }
    }
    Ok(())
}

fn build_row(setting: &str, plan: &Plan, own: &[Latencies], defaults: &[Latencies]) -> Row {
    let ratios = |figure: &dyn Fn(&Latencies) -> f64| {
        let pairs = own.iter().zip(defaults);
        let ratios = pairs.map(|(own, defaults)| round_ratio(figure(own) / figure(defaults)));
        Spread::new(ratios.collect()).expect("there is at least one round")
    };
    let p50 = ratios(&|block| block.quantile_us(0.5));
    let all = Latencies::merged(own);
    let seconds: f64 = own.iter().map(|block| plan.actual_seconds(block)).sum();
    Row {
        setting: setting.to_owned(),
        delay_ms: None,
        disk_ms: None,
        clients: plan.clients,
        rate: plan.rate,
        p50_us: all.quantile_us(0.5),
        p99_us: all.quantile_us(0.99),
        commits_per_s: (all.count() as f64 / seconds).round(),
        p50_ratio: p50.median,
        p50_ratio_range: [p50.lowest, p50.highest],
        p99_ratio: ratios(&|block| block.quantile_us(0.99)).median,
        commits_ratio: ratios(&|block| block.count() as f64).median,
    }
}

fn round_ratio(ratio: f64) -> f64 {
    (ratio * 1e3).round() / 1e3
}

impl Row {
    fn to_text(&self) -> String {
        let load = match self.rate {
            Some(rate) => format!("{rate} commits/s"),
            None => format!("{} in flight", self.clients),
        };
        let delay = self.delay_ms.map(|ms| format!(", {ms} ms one way"));
        let [low, high] = self.p50_ratio_range;
        format!(
            "{:32} {load}{}: p50 {} us ({} times that of the defaults, {low} to {high}), \
             p99 {} us ({} times), {} commits/s ({} times)",
            self.setting,
            delay.unwrap_or_default(),
            self.p50_us,
            self.p50_ratio,
            self.p99_us,
            self.p99_ratio,
            self.commits_per_s,
            self.commits_ratio
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn constant_latencies(latency_us: u64) -> Latencies {
        Latencies::from_iter([Duration::from_micros(latency_us); 100])
    }

    #[test]
    fn a_setting_is_compared_with_the_defaults_of_the_same_round() {
        let plan = Plan::one_client(1.0).without_warm_up();
        // The machine was slow in the second round, for both.
        let defaults = [
            constant_latencies(100),
            constant_latencies(1000),
            constant_latencies(100),
        ];
        let own = [
            constant_latencies(200),
            constant_latencies(2000),
            constant_latencies(400),
        ];
        let row = build_row("a=b", &plan, &own, &defaults);
        assert!((row.p50_ratio - 2.0).abs() < 0.01, "{row:?}");
        assert!((row.p50_ratio_range[1] - 4.0).abs() < 0.02, "{row:?}");
        assert!((row.commits_ratio - 1.0).abs() < 0.01, "{row:?}");
    }
}
