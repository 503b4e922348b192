//! Lets running systems take turns, so that drift in the machine's speed affects all of them.
//!
//! Every comparison gets its rounds from [`run_sequence`]. A [`Sweep`] repeats them under each
//! load, and keeps all runs, so that `summary` can give their median and range. Its open loops rise
//! in rate until each system has fallen behind. `compare` and `volumes` are presets that bring
//! their own plans, and report the [`Totals`] of all rounds.

mod cpu;
mod pairs;
pub(crate) mod summary;

use super::control::ControlWriter;
use super::latency::HistogramLog;
use super::meter::{Meter, Usage, all_are_running, sync_file_system, wait_until_idle};
use super::plan::OPEN_LOOP_CLIENTS;
use super::statistics::median;
use super::{Latencies, Outcome, Plan};
use clap::value_parser;
use cpu::CpuMeter;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The rise in median latency over a system's lowest one at which it counts as saturated.
const SATURATION_RISE_US: f64 = 50_000.0;
/// The duration of the runs that fill the prepared part of a log.
const FILL_STEP: Duration = Duration::from_millis(500);
const DEFAULT_RATES: &str = "500,2000,5000,10000,25000,50000,100000,200000,400000,800000,1600000";

#[derive(clap::Args)]
pub(crate) struct SweepArguments {
    /// Number of runs of each system under each load
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..))]
    pub(crate) rounds: u16,
    /// Duration of one run, without its warm-up
    #[arg(long, default_value_t = 2.0, value_parser = parse_seconds)]
    pub(crate) seconds: f64,
    /// Offered loads in commits per second. A system that falls behind skips the higher ones.
    /// Closed loops with up to 1,024 commits in flight run as well
    #[arg(long, value_delimiter = ',', default_value = DEFAULT_RATES)]
    #[arg(value_parser = value_parser!(u32).range(1..=10_000_000))]
    pub(crate) rates: Vec<u32>,
}

pub(crate) fn parse_seconds(text: &str) -> Result<f64, &'static str> {
    let seconds = text
        .parse()
        .ok()
        .filter(|seconds| (0.01..=86_400.0).contains(seconds));
    seconds.ok_or("give a number from 0.01 to 86400")
}

/// The way in which the order of the systems changes from one round to the next.
#[derive(Clone, Copy, Default)]
pub(crate) enum RunOrder {
    Fixed,
    #[default]
    Reversed,
    /// Each round begins one system later. Among three or more, none runs twice in a row.
    Rotated,
}

/// Returns the round, counted from 1, and the index of the system for each run.
pub(crate) fn run_sequence(systems: usize, rounds: usize, order: RunOrder) -> Vec<(usize, usize)> {
    let mut indexes = Vec::from_iter(0..systems);
    let mut turns = Vec::new();
    for round in 1..=rounds {
        turns.extend(indexes.iter().map(|index| (round, *index)));
        match order {
            RunOrder::Reversed => indexes.reverse(),
            RunOrder::Rotated if systems > 0 => indexes.rotate_left(1),
            _ => {}
        }
    }
    turns
}

/// Calls `run` for each turn, and returns the results of each system in the order of the rounds.
pub(crate) fn run_interleaved<S, T>(
    systems: &[S],
    rounds: usize,
    order: RunOrder,
    mut run: impl FnMut(&S) -> Outcome<T>,
) -> Outcome<Vec<Vec<T>>> {
    let mut results = Vec::from_iter(systems.iter().map(|_| Vec::new()));
    for (round, index) in run_sequence(systems.len(), rounds, order) {
        if results.iter().all(|own| own.len() < round) {
            eprintln!("round {round} of {rounds}");
        }
        results[index].push(run(&systems[index])?);
    }
    Ok(results)
}

type PrepareRunFn<'a> = Box<dyn Fn(&Plan) + 'a>;
type RunPlanFn<'a> = Box<dyn Fn(&Plan) -> Outcome<Latencies> + 'a>;

/// A running system with one way to load it.
pub(crate) struct Subject<'a> {
    pub(crate) system: &'static str,
    /// The name of this way, if the system has several. Summaries show the best one for each cell.
    pub(crate) variant: &'static str,
    /// Returns whether this way suits a load.
    pub(crate) supports_plan: fn(&Plan) -> bool,
    pub(crate) run: RunPlanFn<'a>,
    pub(crate) cpu_meter: CpuMeter,
    /// A directory on each disk of the nodes. A sweep flushes them after each run.
    pub(crate) disks: Vec<PathBuf>,
    /// The bytes of log that the nodes prepare while they are idle. Appends are faster there than
    /// in the steady state, so a sweep fills them before it measures throughput.
    pub(crate) prepared_bytes: u64,
    /// Work that a sweep does before each run, and does not measure.
    pub(crate) before_run: Option<PrepareRunFn<'a>>,
}

impl<'a> Subject<'a> {
    pub(crate) fn new(
        system: &'static str,
        run: impl Fn(&Plan) -> Outcome<Latencies> + 'a,
    ) -> Self {
        Self {
            system,
            variant: "",
            supports_plan: |_| true,
            run: Box::new(run),
            cpu_meter: CpuMeter::default(),
            disks: Vec::new(),
            prepared_bytes: 0,
            before_run: None,
        }
    }

    /// Fills the prepared part of the log, if `plan` measures throughput.
    fn use_up_prepared_log(&self, plan: &Plan) -> Outcome<()> {
        if plan.rate.is_some() || plan.has_one_client() {
            return Ok(());
        }
        let step = Plan {
            duration: FILL_STEP,
            ..plan.clone().without_warm_up()
        };
        let mut appended_bytes = 0;
        while appended_bytes < self.prepared_bytes {
            appended_bytes += (self.run)(&step)?.count() * plan.record_size as u64;
        }
        Ok(())
    }

    /// Returns the name of the system, followed by that of the variant if there is one.
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.system, self.variant)
            .trim_end()
            .to_owned()
    }

    /// Runs `plan`, and adds the name of the system to any error.
    pub(crate) fn measure(&self, plan: &Plan) -> Outcome<Latencies> {
        (self.run)(plan).map_err(|error| format!("{}: {error}", self.name()).into())
    }

    /// Names the process that generates the load, for a client that does not run in this one.
    pub(crate) fn with_client_process(mut self, process: u32) -> Self {
        self.cpu_meter.client_pid = Some(process);
        self
    }

    pub(crate) fn with_variant(
        self,
        variant: &'static str,
        supports_plan: fn(&Plan) -> bool,
    ) -> Self {
        Self {
            variant,
            supports_plan,
            ..self
        }
    }
}

/// The result of one run. A percentile is `None` if the run had too few commits for it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunResult {
    pub(crate) system: String,
    pub(crate) variant: String,
    pub(crate) in_flight: usize,
    pub(crate) connections: usize,
    /// The offered commits per second of an open loop.
    pub(crate) rate: Option<u32>,
    pub(crate) round: usize,
    pub(crate) seconds: f64,
    /// The commits per second of a closed loop.
    pub(crate) commits_per_s: Option<f64>,
    pub(crate) p50_us: Option<f64>,
    pub(crate) p99_us: Option<f64>,
    pub(crate) p999_us: Option<f64>,
    /// The average number of CPUs that all nodes together kept busy.
    pub(crate) nodes_cpus: Option<f64>,
    /// The average number of CPUs that the client kept busy.
    pub(crate) client_cpus: Option<f64>,
    pub(crate) client_cpu_us_per_record: Option<f64>,
    /// The CPU time of all nodes together.
    pub(crate) nodes_cpu_us_per_record: Option<f64>,
    /// The latency of the slowest commit.
    pub(crate) max_us: Option<f64>,
    /// The latency of the slowest write of a [`ControlWriter`], if one ran.
    pub(crate) control_max_us: Option<f64>,
}

/// The combined results of all runs of one subject under one load.
#[derive(Default)]
pub(crate) struct Totals {
    pub(crate) latencies: Latencies,
    pub(crate) seconds: f64,
    /// The resources used outside of the warm-ups, with the counters of the busiest disk.
    pub(crate) usage: Usage,
    /// The median latency of each run.
    medians_us: Vec<f64>,
}

#[derive(Default)]
pub(crate) struct Sweep {
    rounds: usize,
    seconds: f64,
    order: RunOrder,
    /// Whether to measure [`Totals::usage`], which needs block devices.
    should_meter_usage: bool,
    pub(crate) histograms: HistogramLog,
    pub(crate) runs: Vec<RunResult>,
    /// The number of rounds on earlier starts of the systems, after which the numbering continues.
    pub(crate) earlier_rounds: usize,
    /// Whether a system that fails under an offered load counts as saturated, instead of ending the
    /// sweep. This applies only once the system has passed a lower load.
    pub(crate) tolerates_overload: bool,
    /// Whether a [`ControlWriter`] runs beside each system.
    pub(crate) has_control_writer: bool,
}

impl Sweep {
    pub(crate) fn new(rounds: u16, seconds: f64) -> Self {
        Self {
            rounds: rounds.into(),
            seconds,
            ..Self::default()
        }
    }

    /// Returns a sweep for [`Self::measure`] that also meters the CPU time and the disks.
    pub(crate) fn with_metering(rounds: usize) -> Self {
        Self {
            rounds,
            order: RunOrder::Rotated,
            should_meter_usage: true,
            ..Self::default()
        }
    }

    /// Measures a closed loop with `clients` commits in flight.
    pub(crate) fn run_closed_loop(
        &mut self,
        subjects: &[Subject<'_>],
        clients: usize,
        connections: usize,
    ) -> Outcome<()> {
        let plan = Plan {
            clients,
            connections,
            ..self.base_plan()
        };
        self.measure(&Vec::from_iter(subjects), &plan).map(drop)
    }

    /// Measures open loops at rising rates.
    pub(crate) fn run_open_loops(
        &mut self,
        rates: &[u32],
        subjects: &[Subject<'_>],
        connections: usize,
    ) -> Outcome<()> {
        // The subjects that still keep up, each with its lowest median latency.
        let mut left = Vec::from_iter(subjects.iter().map(|subject| (subject, f64::MAX)));
        for &rate in BTreeSet::from_iter(rates) {
            let plan = Plan {
                clients: OPEN_LOOP_CLIENTS,
                connections,
                rate: Some(rate.into()),
                ..self.base_plan()
            };
            let subjects = Vec::from_iter(left.iter().map(|(subject, _)| *subject));
            let totals = self.measure(&subjects, &plan)?;
            let mut medians = totals.into_iter().map(|totals| median(totals.medians_us));
            left.retain_mut(|(_, lowest)| {
                medians.next().flatten().is_none_or(|p50| {
                    *lowest = lowest.min(p50);
                    p50 < *lowest + SATURATION_RISE_US
                })
            });
        }
        Ok(())
    }

    fn base_plan(&self) -> Plan {
        let seconds = self.seconds;
        Plan {
            warm_up: Duration::from_secs_f64(seconds.min(0.25)),
            ..Plan::one_client(seconds)
        }
    }

    /// Runs all rounds of one load, and returns the totals of each subject.
    pub(crate) fn measure(
        &mut self,
        subjects: &[&Subject<'_>],
        plan: &Plan,
    ) -> Outcome<Vec<Totals>> {
        let mut takes_part =
            Vec::from_iter(subjects.iter().map(|subject| (subject.supports_plan)(plan)));
        let mut totals = Vec::from_iter(subjects.iter().map(|_| Totals::default()));
        for (round, index) in run_sequence(subjects.len(), self.rounds, self.order) {
            if !takes_part[index] {
                continue;
            }
            let subject = subjects[index];
            let is_own =
                |run: &RunResult| run.system == subject.system && run.variant == subject.variant;
            let rate = plan.rate.map(|rate| rate as u32);
            let has_passed = self
                .runs
                .iter()
                .any(|run| is_own(run) && run.rate.is_some() && run.rate < rate);
            let round = self.earlier_rounds + round;
            match self.run_once(subject, plan, round, &mut totals[index]) {
                Ok(run) => self.runs.push(run),
                Err(error) if self.tolerates_overload && has_passed => {
                    eprintln!("{error}. The system counts as saturated");
                    self.runs.retain(|run| !is_own(run) || run.rate != rate);
                    takes_part[index] = false;
                    totals[index].medians_us = vec![f64::INFINITY];
                }
                Err(error) => return Err(error),
            }
        }

        Ok(totals)
    }

    /// Flushes each disk of `subject`, and returns its counters if this sweep meters them.
    fn flush_and_meter(&self, subject: &Subject<'_>) -> Outcome<Vec<Usage>> {
        if !all_are_running(&subject.cpu_meter.node_pids) {
            return Err(format!("a node of {} has ended", subject.name()).into());
        }
        let mut readings = Vec::new();
        for dir in &subject.disks {
            sync_file_system(dir)?;
            if self.should_meter_usage {
                readings.push(Meter::new(subject.cpu_meter.node_pids.clone(), dir)?.read()?);
            }
        }
        Ok(readings)
    }

    fn run_once(
        &mut self,
        subject: &Subject<'_>,
        plan: &Plan,
        round: usize,
        totals: &mut Totals,
    ) -> Outcome<RunResult> {
        let load = match plan.rate {
            Some(rate) => format!("{rate} per second"),
            None if plan.connections == 1 => format!("{} in flight", plan.clients),
            None => format!(
                "{} in flight on {} connections",
                plan.clients, plan.connections
            ),
        };
        let label = format!("{load}, round {round}, {}", subject.name());
        if let Some(prepare) = &subject.before_run {
            prepare(plan);
        }
        let before = self.flush_and_meter(subject)?;
        let filled = subject.use_up_prepared_log(plan);
        filled.map_err(|error| format!("{label}: {error}"))?;
        let control = self
            .has_control_writer
            .then(|| ControlWriter::start(&subject.disks));
        let control = control.transpose()?;
        let measured = subject.cpu_meter.measure_run(plan, || (subject.run)(plan));
        let control_max_us = control.map(ControlWriter::stop).transpose()?;
        let (latencies, cpus) = measured.map_err(|error| format!("{label}: {error}"))?;
        // Charge this system for its remaining writes, which must not slow down the next one.
        let mut busiest = Usage::default();
        for (after, before) in self.flush_and_meter(subject)?.into_iter().zip(before) {
            busiest = busiest.combine(after - before, f64::max);
        }
        wait_until_idle(&subject.cpu_meter.node_pids)?;
        // The meters also cover the warm-up, so scale the usage to the measured interval.
        let part = plan.duration.div_duration_f64(plan.warm_up + plan.duration);
        totals.usage = totals.usage.combine(busiest, |sum, used| sum + used * part);
        totals.seconds += plan.actual_seconds(&latencies);
        totals.latencies.merge(&latencies);
        totals.medians_us.extend(latencies.try_quantile_us(0.5));
        let [p50, p99] = [0.5, 0.99].map(|fraction| latencies.quantile_us(fraction));
        eprintln!(
            "{label}: {} commits, p50 {p50:.0} us, p99 {p99:.0} us",
            latencies.count()
        );
        self.histograms.add(&label, plan.duration, &latencies)?;
        if latencies.count() == 0 {
            eprintln!("no commit began within that run. Raise --seconds");
        }
        let seconds = plan.duration.as_secs_f64();
        let records_per_s = latencies.count() as f64 / plan.actual_seconds(&latencies);
        let rounded = |value: f64| (value * 1e3).round() / 1e3;
        let has_commits = latencies.count() > 0;
        let us_per_record = |cpus: f64| has_commits.then(|| rounded(cpus * 1e6 / records_per_s));
        Ok(RunResult {
            system: subject.system.to_owned(),
            variant: subject.variant.to_owned(),
            in_flight: plan.clients,
            connections: plan.connections,
            rate: plan.rate.map(|rate| rate as u32),
            round,
            seconds,
            commits_per_s: (plan.rate.is_none() && latencies.count() > 0)
                .then(|| (latencies.count() as f64 / seconds).round()),
            p50_us: latencies.try_quantile_us(0.5),
            p99_us: latencies.try_quantile_us(0.99),
            p999_us: latencies.try_quantile_us(0.999),
            nodes_cpus: cpus.map(|cpus| rounded(cpus.nodes)),
            client_cpus: cpus.map(|cpus| rounded(cpus.client)),
            client_cpu_us_per_record: cpus.and_then(|cpus| us_per_record(cpus.client)),
            nodes_cpu_us_per_record: cpus.and_then(|cpus| us_per_record(cpus.nodes)),
            max_us: has_commits.then(|| latencies.max_us()),
            control_max_us,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a system that takes 1 ms up to `capacity` commits per second, and 1 s above it.
    fn system_with_capacity(system: &'static str, capacity: f64) -> Subject<'static> {
        Subject::new(system, move |plan| {
            let mut latencies = Latencies::default();
            let millis = if plan.rate > Some(capacity) { 1000 } else { 1 };
            (0..2).for_each(|_| latencies.record(Duration::from_millis(millis)));
            Ok(latencies)
        })
    }

    #[test]
    fn only_a_throughput_run_begins_by_filling_the_prepared_log() {
        let calls = std::cell::Cell::new(0);
        let mut subject = Subject::new("a", |plan| {
            calls.set(calls.get() + 1);
            (system_with_capacity("a", 99.0).run)(plan)
        });
        // Each call commits two records of 256 bytes.
        subject.prepared_bytes = 1025;
        let subjects = [subject];
        let mut sweep = Sweep::new(1, 1.0);
        sweep.run_closed_loop(&subjects, 1, 1).unwrap();
        sweep.run_open_loops(&[10], &subjects, 1).unwrap();
        assert_eq!(calls.replace(0), 2);
        sweep.run_closed_loop(&subjects, 64, 1).unwrap();
        assert_eq!(calls.get(), 3 + 1);
        assert_eq!(sweep.runs[2].commits_per_s, Some(2.0));
    }

    #[test]
    fn each_rotated_round_begins_one_system_later() {
        let expected = [(1, 0), (1, 1), (1, 2), (2, 1), (2, 2), (2, 0)];
        assert_eq!(run_sequence(3, 2, RunOrder::Rotated), expected);
        assert_eq!(run_sequence(0, 2, RunOrder::Rotated), []);
    }

    #[test]
    fn a_system_that_fails_under_overload_skips_higher_rates_while_others_continue() {
        let failing = Subject::new("a", |plan| {
            if plan.rate == Some(20.0) {
                Err("no leader".into())
            } else {
                (system_with_capacity("a", 99.0).run)(plan)
            }
        });
        let mut sweep = Sweep::new(1, 1.0);
        sweep.tolerates_overload = true;
        sweep
            .run_open_loops(
                &[10, 20, 30],
                &[failing, system_with_capacity("b", 99.0)],
                1,
            )
            .unwrap();
        assert_eq!(
            String::from_iter(sweep.runs.iter().map(|run| &*run.system)),
            "abbb"
        );
    }

    #[test]
    fn systems_run_alternately_and_skip_the_rates_above_their_saturation() {
        let mut sweep = Sweep::new(2, 1.0);
        sweep
            .run_open_loops(
                &[40, 30, 20, 10],
                &[
                    system_with_capacity("a", 10.0),
                    system_with_capacity("b", 20.0),
                ],
                1,
            )
            .unwrap();
        let order = String::from_iter(sweep.runs.iter().map(|run| &*run.system));
        assert_eq!(order, ["abba", "abba", "bb"].concat());
    }
}
