//! The `disturbed` benchmark, which measures how background work affects commit latency. Examples
//! are a segment roll, a consumer reading old records, and a follower catching up.
//!
//! One client commits continuously. Runs with and without the disturbance alternate, and the main
//! result is the ratio of their 99th percentiles. Segment rolls happen on their own, so commits
//! just after a roll are compared with later commits of the same run.

use crate::clients::key_calls::client_builder;
use crate::clients::load::{self};
use crate::clients::{TOPIC, reader};
use crate::commands::{CommonArguments, at_least_one};
use crate::measure::statistics::median;
use crate::measure::table::nan_if_null;
use crate::measure::tasks::{block_on, concurrently};
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, SPARE_NODE_ID, Setup};
use clap::ValueEnum;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::thread;
use std::time::{Duration, Instant};

/// The number of bytes appended in advance for the background consumer to read.
const READER_LOG_BYTES: u64 = 256_000_000;

/// The number of bytes appended while the follower is stopped.
const FOLLOWER_LAG_BYTES: u64 = 512_000_000;

/// The size of the log that a joining voter has to fetch.
const JOIN_LOG_BYTES: u64 = 1_000_000_000;
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);

/// The number of keys in the compacted log. Each has a 1 KB value.
const SNAPSHOT_KEYS: u64 = 200_000;

/// The number of keys to overwrite between two checks of whether a snapshot has started.
const OVERWRITES_PER_POLL: u64 = 4_000;

/// The number of 1 KB records in a typical batch from a busy producer.
const SMALL_BATCH_RECORDS: usize = 16;
const LARGE_BATCH_RECORDS: usize = 128;

/// The setting for the minimum segment size, so that the load fills a segment in one or two
/// seconds.
const SMALL_SEGMENT_SETTING: &str = "metadata.log.segment.bytes=8388608";
const ROLL_RECORD_BYTES: usize = 4096;

/// The period after a segment roll in which commits count as disturbed. Commits later than
/// [`ROLL_SETTLE_TIME`] form the baseline.
const AFTER_ROLL_WINDOW: Duration = Duration::from_millis(100);
const ROLL_SETTLE_TIME: Duration = Duration::from_millis(400);

/// The interval between checks of the follower's progress.
const POLL_PERIOD: Duration = Duration::from_millis(20);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Disturbances to measure
    #[arg(long, value_delimiter = ',', default_value = "roll,reader,catch-up")]
    by: Vec<Disturbance>,
    /// Number of blocks with the disturbance, and of blocks without it
    #[arg(long, default_value_t = 5, value_parser = at_least_one)]
    rounds: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    /// Rate of the reader
    #[arg(long, default_value_t = 50, value_name = "MB_PER_S")]
    #[arg(value_parser = at_least_one)]
    reader_rate: usize,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Disturbance {
    /// A segment is full, and the next one begins
    Roll,
    /// A consumer reads the old part of the log
    Reader,
    /// A follower catches up after a stop
    CatchUp,
    /// A new voter joins and fetches the whole log of 1 GB
    Join,
    /// All voters make snapshots of a compacted log
    Snapshot,
    /// A new voter joins and loads the snapshot of a compacted log
    Load,
    /// No other work, which shows the noise
    Nothing,
}

/// The commit latencies measured with and without one disturbance.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DisturbedRow {
    pub(crate) by: Disturbance,
    /// The number of disturbed runs, or of segment rolls, that were measured.
    pub(crate) times: usize,
    pub(crate) quiet_p50_us: f64,
    pub(crate) quiet_p99_us: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) max_us: f64,
    /// The disturbed p99 latency divided by the undisturbed p99, as the median of all rounds.
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) p99_ratio: f64,
    /// The median throughput of the background consumer, if there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reader_mb_per_s: Option<f64>,
}

/// Measures each disturbance and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut all = Vec::new();
    for &by in &arguments.by {
        let mut trial = Trial {
            setup: arguments.common.setup(),
            plan: Plan::one_client(arguments.seconds),
            round_count: arguments.rounds,
            rounds: Vec::new(),
            roll_count: None,
            reader_mb_per_s: None,
        };
        match by {
            Disturbance::Nothing => trial.measure_undisturbed()?,
            Disturbance::Roll => trial.measure_rolls()?,
            Disturbance::Reader => trial.measure_reader(arguments.reader_rate as f64 * 1e6)?,
            Disturbance::CatchUp => trial.measure_catch_up()?,
            Disturbance::Join | Disturbance::Load => trial.measure_join(by)?,
            Disturbance::Snapshot => trial.measure_snapshots()?,
        }
        let figures = trial.to_row(by);
        output::print_line(arguments.common.json, figures.to_text());
        all.push(figures);
    }
    output::print_json(arguments.common.json, &all)
}

fn is_making_snapshot(quorum: &Quorum, id: i32) -> Outcome<bool> {
    Ok(quorum
        .metrics(id)?
        .contains("\nquorate_snapshot_making_percent "))
}

/// Blocks until no voter is creating a snapshot.
fn wait_for_snapshots(quorum: &Quorum) -> Outcome<()> {
    // Sleep first, because voters check only four times a second whether a snapshot is due.
    loop {
        thread::sleep(Duration::from_millis(500));
        let making = (1..=3).map(|id| is_making_snapshot(quorum, id));
        let making: Result<Vec<bool>, _> = making.collect();
        if !making?.contains(&true) {
            quorum.wait_until_idle()?;
            return Ok(());
        }
    }
}

/// The measurement of one disturbance.
struct Trial {
    setup: Setup,
    plan: Plan,
    round_count: usize,
    /// The latencies of each round, as `[undisturbed, disturbed]`.
    rounds: Vec<[Latencies; 2]>,
    roll_count: Option<usize>,
    reader_mb_per_s: Option<f64>,
}

impl Trial {
    fn measure_undisturbed(&mut self) -> Outcome<()> {
        let quorum = Quorum::start_and_settle(self.setup.clone())?;
        for _ in 0..self.round_count {
            self.rounds.push([self.run(&quorum)?, self.run(&quorum)?]);
        }
        Ok(())
    }

    fn run(&self, quorum: &Quorum) -> Outcome<Latencies> {
        load::run(&quorum.leader()?, &self.plan)
    }

    fn measure_rolls(&mut self) -> Outcome<()> {
        let quorum = Quorum::start(self.setup.clone().with_settings(&[SMALL_SEGMENT_SETTING]))?;
        let leader = quorum.wait_until_idle()?;
        self.plan.record_size = ROLL_RECORD_BYTES;
        for _ in 0..self.round_count {
            let commits = load::collect_commits(&quorum.leader()?, &self.plan)?;
            let segments = quorum.segment_offsets(leader)?;
            let roll_count = self.roll_count.get_or_insert(0);
            let [mut quiet, mut disturbed] = <[Latencies; 2]>::default();
            let mut last_roll = None;
            for commit in commits {
                if segments.contains(&commit.base_offset) {
                    last_roll = Some(commit.start);
                    *roll_count += 1;
                }
                match last_roll.map(|roll| commit.start - roll) {
                    Some(since) if since < AFTER_ROLL_WINDOW => disturbed.record(commit.latency),
                    Some(since) if since >= ROLL_SETTLE_TIME => quiet.record(commit.latency),
                    _ => {}
                }
            }
            if quiet.count() > 0 && disturbed.count() > 0 {
                self.rounds.push([quiet, disturbed]);
            }
        }
        Ok(())
    }

    fn measure_reader(&mut self, bytes_per_s: f64) -> Outcome<()> {
        let quorum = Quorum::start_and_settle(self.setup.clone())?;
        let servers = quorum.servers();
        reader::fill_log(&servers, READER_LOG_BYTES, SMALL_BATCH_RECORDS)?;
        quorum.wait_until_idle()?;
        let mut rates = Vec::new();
        for _ in 0..self.round_count {
            let quiet = self.run(&quorum)?;
            let client = client_builder(&servers, TOPIC);
            let (rate, disturbed) = concurrently(
                |is_committing| {
                    block_on(reader::read_log_repeatedly(
                        client,
                        bytes_per_s,
                        is_committing,
                    ))
                },
                |_| self.run(&quorum),
            )?;
            rates.push(rate / 1e6);
            self.rounds.push([quiet, disturbed]);
        }
        self.reader_mb_per_s = Some(rounded_median(rates));
        Ok(())
    }

    /// Measures the commits that start before a restarted follower has caught up.
    fn measure_catch_up(&mut self) -> Outcome<()> {
        let mut quorum = Quorum::start(self.setup.clone())?;
        for _ in 0..self.round_count {
            let follower = quorum.wait_until_idle()? % 3 + 1;
            let leader = quorum.leader()?;
            let quiet = self.run(&quorum)?;
            quorum.signal(follower, Signal::TERM)?;
            reader::fill_log(&quorum.servers(), FOLLOWER_LAG_BYTES, LARGE_BATCH_RECORDS)?;
            quorum.restart_after_exit(follower)?;
            let (caught_up, mut commits) = concurrently(
                |is_committing| {
                    while is_committing() && !quorum.has_caught_up(follower) {
                        thread::sleep(POLL_PERIOD);
                    }
                    Ok(Instant::now())
                },
                |_| load::collect_commits(&leader, &self.plan),
            )?;
            commits.retain(|commit| commit.start < caught_up);
            if commits.is_empty() {
                return Err("the follower caught up before anything was measured".into());
            }
            self.rounds.push([quiet, load::to_latencies(&commits)]);
        }
        Ok(())
    }

    /// Starts a quorum with a spare node. It gets a long log for [`Disturbance::Join`], and
    /// otherwise a compacted log of [`SNAPSHOT_KEYS`] keys whose snapshots have finished.
    fn start_filled_quorum(&mut self, by: Disturbance) -> Outcome<Quorum> {
        self.setup.has_spare_node = true;
        let quorum = Quorum::start_and_settle(self.setup.clone())?;
        quorum.run_admin("upgrade")?;
        if by == Disturbance::Join {
            reader::fill_log(&quorum.servers(), JOIN_LOG_BYTES, LARGE_BATCH_RECORDS)?;
            quorum.wait_until_idle()?;
        } else {
            self.plan.key = Some(b"key");
            quorum.run_admin("policy --set cleanup.policy=compact")?;
            reader::fill_keys(&quorum.servers(), 0..SNAPSHOT_KEYS)?;
            wait_for_snapshots(&quorum)?;
        }
        Ok(quorum)
    }

    /// Measures commit latency before and while a new voter fetches the log or its snapshot. Each
    /// round uses a fresh quorum.
    fn measure_join(&mut self, by: Disturbance) -> Outcome<()> {
        for _ in 0..self.round_count {
            let mut quorum = self.start_filled_quorum(by)?;
            let leader = quorum.leader()?;
            let quiet = self.run(&quorum)?;
            quorum.start_node(SPARE_NODE_ID)?;
            let mut short_plan = self.plan.clone();
            short_plan.duration = Duration::from_millis(500);
            let ((), disturbed) = concurrently(
                |_| quorum.add_spare_node(JOIN_TIMEOUT),
                |is_joining| load::repeat_while(&leader, &short_plan, is_joining),
            )?;
            self.rounds.push([quiet, disturbed]);
        }
        Ok(())
    }

    fn measure_snapshots(&mut self) -> Outcome<()> {
        let quorum = self.start_filled_quorum(Disturbance::Snapshot)?;
        for _ in 0..self.round_count {
            let quiet = self.run(&quorum)?;
            // Overwriting half of the keys triggers a snapshot, which must outlast the measurement.
            let leader = quorum.wait_until_idle()?;
            let mut first = 0;
            while !is_making_snapshot(&quorum, leader)? {
                reader::fill_keys(&quorum.servers(), first..first + OVERWRITES_PER_POLL)?;
                first = (first + OVERWRITES_PER_POLL) % SNAPSHOT_KEYS;
            }
            let disturbed = self.run(&quorum)?;
            if !is_making_snapshot(&quorum, leader)? {
                return Err("the snapshot finished before the commits did. Lower --seconds".into());
            }
            self.rounds.push([quiet, disturbed]);
            wait_for_snapshots(&quorum)?;
        }
        Ok(())
    }

    fn to_row(&self, by: Disturbance) -> DisturbedRow {
        let all =
            [0, 1].map(|side| Latencies::merged(self.rounds.iter().map(|round| &round[side])));
        let ratios = self.rounds.iter();
        let ratios =
            ratios.map(|[quiet, disturbed]| disturbed.quantile_us(0.99) / quiet.quantile_us(0.99));
        let [quiet, disturbed] = &all;
        DisturbedRow {
            by,
            times: self.roll_count.unwrap_or(self.round_count),
            quiet_p50_us: quiet.quantile_us(0.5),
            quiet_p99_us: quiet.quantile_us(0.99),
            p50_us: disturbed.quantile_us(0.5),
            p99_us: disturbed.quantile_us(0.99),
            max_us: disturbed.max_us(),
            p99_ratio: rounded_median(ratios.collect()),
            reader_mb_per_s: self.reader_mb_per_s,
        }
    }
}

/// Returns the median rounded to two decimals, or NaN if `values` is empty.
fn rounded_median(values: Vec<f64>) -> f64 {
    median(values).map_or(f64::NAN, |middle| (middle * 100.0).round() / 100.0)
}

impl DisturbedRow {
    fn to_text(&self) -> String {
        let reader = self.reader_mb_per_s.map(|rate| format!(" at {rate} MB/s"));
        format!(
            "{:?}{}, {} times: p50 {} us, p99 {} us, max {} us; without it p50 {} us, p99 {} us; \
             p99 ratio {}",
            self.by,
            reader.unwrap_or_default(),
            self.times,
            self.p50_us,
            self.p99_us,
            self.max_us,
            self.quiet_p50_us,
            self.quiet_p99_us,
            self.p99_ratio
        )
    }
}
