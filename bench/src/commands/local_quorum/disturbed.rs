//! The `disturbed` benchmark, which measures how background work affects commit latency. Examples
//! are a segment roll, a consumer reading old records, and a follower catching up.
//!
//! One client commits continuously. Runs with and without the disturbance alternate, and the main
//! result is the ratio of their 99th percentiles. Segment rolls happen on their own, so commits
//! just after a roll are compared with later commits of the same run.

use crate::clients::TOPIC;
use crate::clients::leader::Leader;
use crate::clients::load::{self, Commit};
use crate::clients::reader::{self, Reader};
use crate::measure::statistics::median;
use crate::measure::table::nan_if_null;
use crate::measure::{Latencies, Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, QuorumArguments, Setup};
use clap::ValueEnum;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::thread;
use std::time::{Duration, Instant};

/// The number of bytes appended in advance for the background consumer to read.
const FILL_BYTES: u64 = 256_000_000;

/// The number of bytes appended while the follower is stopped.
const MISSED_BYTES: u64 = 512_000_000;

/// The size of the log that a joining voter has to fetch.
const JOINED_BYTES: u64 = 1_000_000_000;
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);

/// The number of keys in the compacted log. Each has a 1 KB value.
const STATE_KEYS: u64 = 200_000;

/// The number of keys to overwrite between two checks of whether a snapshot has started.
const STEP_KEYS: u64 = 4_000;

/// The number of 1 KB records in a typical batch from a busy producer.
const USUAL_BATCH: usize = 16;
const LARGE_BATCH: usize = 128;

/// The setting for the minimum segment size, so that the load fills a segment in one or two
/// seconds.
const ROLL_SETTING: &str = "metadata.log.segment.bytes=8388608";
const ROLL_RECORD_BYTES: usize = 4096;

/// The period after a segment roll in which commits count as disturbed. Commits later than
/// [`QUIET_AFTER`] form the baseline.
const ROLL: Duration = Duration::from_millis(100);
const QUIET_AFTER: Duration = Duration::from_millis(400);

/// The interval between checks of the follower's progress.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Disturbances to measure
    #[arg(long, value_delimiter = ',', default_value = "roll,reader,catch-up")]
    by: Vec<Disturbance>,
    /// Number of blocks with the disturbance, and of blocks without it
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    /// Rate of the reader
    #[arg(long, default_value_t = 50, value_name = "MB_PER_S")]
    reader_rate: u64,
    #[command(flatten)]
    voters: QuorumArguments,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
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
pub(crate) struct Figures {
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

/// The latencies of each round, as `[undisturbed, disturbed]`.
#[derive(Default)]
struct Rounds(Vec<[Latencies; 2]>);

/// Measures each disturbance and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if arguments.rounds == 0 || arguments.reader_rate == 0 {
        return Err("--rounds and --reader-rate: at least 1".into());
    }
    let mut all = Vec::new();
    for &by in &arguments.by {
        let figures = match by {
            Disturbance::Nothing => undisturbed(arguments)?,
            Disturbance::Roll => rolls(arguments)?,
            Disturbance::Reader => with_reader(arguments)?,
            Disturbance::CatchUp => catch_up(arguments)?,
            Disturbance::Join => join(arguments)?,
            Disturbance::Snapshot => snapshots(arguments)?,
            Disturbance::Load => load_snapshot(arguments)?,
        };
        output::print_line(arguments.json, figures.text());
        all.push(figures);
    }
    output::finish(arguments.json, &all)
}

fn plan(seconds: f64, record_size: usize) -> Plan {
    Plan {
        record_size,
        ..Plan::one_client(seconds)
    }
}

fn undisturbed(arguments: &Arguments) -> Outcome<Figures> {
    let quorum = start(arguments, &[])?;
    quorum.wait_until_quiet()?;
    let leader = quorum.leader()?;
    let plan = plan(arguments.seconds, 256);
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        rounds
            .0
            .push([load::run(&leader, &plan)?, load::run(&leader, &plan)?]);
    }
    Ok(rounds.figures(Disturbance::Nothing, arguments.rounds))
}

fn start(arguments: &Arguments, settings: &[String]) -> Outcome<Quorum> {
    Quorum::start(&Setup {
        settings,
        ..arguments.voters.setup()
    })
}

fn rolls(arguments: &Arguments) -> Outcome<Figures> {
    let quorum = start(arguments, &[ROLL_SETTING.to_owned()])?;
    let leader = quorum.wait_until_quiet()?;
    let plan = plan(arguments.seconds, ROLL_RECORD_BYTES);
    let mut rounds = Rounds::default();
    let mut count = 0;
    for _ in 0..arguments.rounds {
        let commits = load::commits(&quorum.leader()?, &plan)?;
        let segments = quorum.segments(leader)?;
        let rolls = segments.iter().filter_map(|first| {
            let at = commits.binary_search_by_key(first, |commit| commit.base_offset);
            Some(commits[at.ok()?].start)
        });
        let rolls: Vec<Instant> = rolls.collect();
        count += rolls.len();
        rounds.add_partitioned(&commits, |commit| {
            let last = rolls.iter().filter(|roll| **roll <= commit.start).max()?;
            match commit.start - *last {
                since if since < ROLL => Some(true),
                since if since >= QUIET_AFTER => Some(false),
                _ => None,
            }
        });
    }
    Ok(rounds.figures(Disturbance::Roll, count))
}

fn with_reader(arguments: &Arguments) -> Outcome<Figures> {
    let quorum = start(arguments, &[])?;
    let leader = quorum.leader()?;
    let servers = quorum.servers();
    reader::fill(&servers, TOPIC, FILL_BYTES, USUAL_BATCH)?;
    quorum.wait_until_quiet()?;
    let plan = plan(arguments.seconds, 256);
    let mut rounds = Rounds::default();
    let mut rates = Vec::new();
    for _ in 0..arguments.rounds {
        let quiet = load::run(&leader, &plan)?;
        let reader = Reader::start(&servers, TOPIC, arguments.reader_rate * 1_000_000);
        let disturbed = load::run(&leader, &plan)?;
        rates.push(reader.stop()? / 1e6);
        rounds.0.push([quiet, disturbed]);
    }
    Ok(Figures {
        reader_mb_per_s: Some(rounded_median(rates)),
        ..rounds.figures(Disturbance::Reader, arguments.rounds)
    })
}

fn catch_up(arguments: &Arguments) -> Outcome<Figures> {
    let mut quorum = start(arguments, &[])?;
    let plan = plan(arguments.seconds, 256);
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        let leading = quorum.wait_until_quiet()?;
        let leader = quorum.leader()?;
        let quiet = load::run(&leader, &plan)?;
        let follower = leading % 3 + 1;
        quorum.signal(follower, Signal::TERM)?;
        reader::fill(&quorum.servers(), TOPIC, MISSED_BYTES, LARGE_BATCH)?;
        quorum.repair(follower)?;
        let commits = commits_until_caught_up(&quorum, &leader, follower, &plan)?;
        let mut disturbed = Latencies::new();
        commits
            .iter()
            .for_each(|commit| disturbed.record(commit.latency));
        rounds.0.push([quiet, disturbed]);
    }
    Ok(rounds.figures(Disturbance::CatchUp, arguments.rounds))
}

/// Measures commit latency before and while a new voter fetches the log. Each round uses a fresh
/// quorum.
fn join(arguments: &Arguments) -> Outcome<Figures> {
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        let mut quorum = Quorum::start(&Setup {
            has_spare_node: true,
            ..arguments.voters.setup()
        })?;
        quorum.wait_until_quiet()?;
        quorum.change(&["upgrade"])?;
        reader::fill(&quorum.servers(), TOPIC, JOINED_BYTES, LARGE_BATCH)?;
        quorum.wait_until_quiet()?;
        let leader = quorum.leader()?;
        let quiet = load::run(&leader, &plan(arguments.seconds, 256))?;
        quorum.start_spare_node()?;
        let disturbed = load_until_added(&quorum, &leader, &plan(0.5, 256))?;
        rounds.0.push([quiet, disturbed]);
    }
    Ok(rounds.figures(Disturbance::Join, arguments.rounds))
}

/// Starts a quorum with a compacted log of [`STATE_KEYS`] keys, and waits for its snapshots to
/// finish.
fn start_compacted(arguments: &Arguments) -> Outcome<Quorum> {
    let quorum = Quorum::start(&Setup {
        has_spare_node: true,
        ..arguments.voters.setup()
    })?;
    quorum.wait_until_quiet()?;
    quorum.change(&["upgrade"])?;
    quorum.change(&["policy", "--set", "cleanup.policy=compact"])?;
    reader::fill_keys(&quorum.servers(), TOPIC, 0..STATE_KEYS)?;
    wait_for_snapshots(&quorum)?;
    Ok(quorum)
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
            quorum.wait_until_quiet()?;
            return Ok(());
        }
    }
}

fn snapshots(arguments: &Arguments) -> Outcome<Figures> {
    let quorum = start_compacted(arguments)?;
    let plan = Plan {
        key: Some(b"key"),
        ..plan(arguments.seconds, 256)
    };
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        let leader = quorum.leader()?;
        let quiet = load::run(&leader, &plan)?;
        // Overwriting half of the keys triggers a snapshot, which must outlast the measurement.
        let leading = quorum.wait_until_quiet()?;
        let mut first = 0;
        while !is_making_snapshot(&quorum, leading)? {
            reader::fill_keys(&quorum.servers(), TOPIC, first..first + STEP_KEYS)?;
            first = (first + STEP_KEYS) % STATE_KEYS;
        }
        let disturbed = load::run(&leader, &plan)?;
        if !is_making_snapshot(&quorum, leading)? {
            return Err(
                "the snapshot was there before the commits were. Use less --seconds".into(),
            );
        }
        rounds.0.push([quiet, disturbed]);
        wait_for_snapshots(&quorum)?;
    }
    Ok(rounds.figures(Disturbance::Snapshot, arguments.rounds))
}

fn load_snapshot(arguments: &Arguments) -> Outcome<Figures> {
    let mut rounds = Rounds::default();
    let key: Option<&'static [u8]> = Some(b"key");
    for _ in 0..arguments.rounds {
        let mut quorum = start_compacted(arguments)?;
        let leader = quorum.leader()?;
        let quiet = load::run(
            &leader,
            &Plan {
                key,
                ..plan(arguments.seconds, 256)
            },
        )?;
        quorum.start_spare_node()?;
        let disturbed = load_until_added(
            &quorum,
            &leader,
            &Plan {
                key,
                ..plan(0.5, 256)
            },
        )?;
        rounds.0.push([quiet, disturbed]);
    }
    Ok(rounds.figures(Disturbance::Load, arguments.rounds))
}

/// Adds the spare node as a voter, and returns the latencies of the commits made in the meantime.
fn load_until_added(quorum: &Quorum, leader: &Leader, plan: &Plan) -> Outcome<Latencies> {
    let mut disturbed = Latencies::new();
    let end = Instant::now() + JOIN_TIMEOUT;
    thread::scope(|scope| -> Outcome<()> {
        let added = scope.spawn(|| {
            quorum
                .add_spare_node(end)
                .map_err(|error| error.to_string())
        });
        while !added.is_finished() {
            disturbed.add(&load::run(leader, plan)?);
        }
        Ok(added.join().map_err(|_| "adding the voter panicked")??)
    })?;
    Ok(disturbed)
}

/// Runs `plan` and returns the commits that started before `follower` caught up.
fn commits_until_caught_up(
    quorum: &Quorum,
    leader: &Leader,
    follower: i32,
    plan: &Plan,
) -> Outcome<Vec<Commit>> {
    let end = Instant::now() + plan.warm_up + plan.duration;
    thread::scope(|scope| {
        let caught_up = scope.spawn(|| {
            while Instant::now() < end && !quorum.has_caught_up(follower) {
                thread::sleep(PAUSE);
            }
            Instant::now()
        });
        let mut commits = load::commits(leader, plan)?;
        let caught_up = caught_up
            .join()
            .map_err(|_| "watching the follower panicked")?;
        commits.retain(|commit| commit.start < caught_up);
        if commits.is_empty() {
            Err("the follower caught up before anything was measured".into())
        } else {
            Ok(commits)
        }
    })
}

impl Rounds {
    /// Adds a round by splitting `commits` into disturbed and undisturbed ones. Commits for which
    /// `is_disturbed` returns `None` are ignored.
    fn add_partitioned(
        &mut self,
        commits: &[Commit],
        is_disturbed: impl Fn(&Commit) -> Option<bool>,
    ) {
        let mut round = [Latencies::new(), Latencies::new()];
        for commit in commits {
            if let Some(disturbed) = is_disturbed(commit) {
                round[usize::from(disturbed)].record(commit.latency);
            }
        }
        if round.iter().all(|part| part.count() > 0) {
            self.0.push(round);
        }
    }

    fn figures(&self, by: Disturbance, times: usize) -> Figures {
        let mut all = [Latencies::new(), Latencies::new()];
        for round in &self.0 {
            all.iter_mut()
                .zip(round)
                .for_each(|(all, one)| all.add(one));
        }
        let ratios = self.0.iter();
        let ratios =
            ratios.map(|[quiet, disturbed]| disturbed.quantile_us(0.99) / quiet.quantile_us(0.99));
        let [quiet, disturbed] = &all;
        Figures {
            by,
            times,
            quiet_p50_us: quiet.quantile_us(0.5),
            quiet_p99_us: quiet.quantile_us(0.99),
            p50_us: disturbed.quantile_us(0.5),
            p99_us: disturbed.quantile_us(0.99),
            max_us: disturbed.max_us(),
            p99_ratio: rounded_median(ratios.collect()),
            reader_mb_per_s: None,
        }
    }
}

/// Returns the median rounded to two decimals, or NaN if `values` is empty.
fn rounded_median(values: Vec<f64>) -> f64 {
    median(values).map_or(f64::NAN, |middle| (middle * 100.0).round() / 100.0)
}

impl Figures {
    fn text(&self) -> String {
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
