//! What a commit feels of that which a quorum does besides: the roll of a segment, a consumer that
//! reads everything, a follower that was away and catches up.
//!
//! One client commits all the time. Blocks with and without the disturbance take turns, and the
//! ratio of their 99th percentiles is what counts. Rolls come by themselves; there, commits beside
//! them are compared with the others of the same block.

pub(crate) mod reader;

use crate::commit::load::{self, Commit};
use crate::commit::{Plan, leader::Leader};
use crate::latency::{Latencies, median};
use crate::quorum::{Home, Quorum, Setup, TOPIC};
use crate::told;
use clap::ValueEnum;
use reader::Reader;
use rustix::process::Signal;
use serde::Serialize;
use std::error::Error;
use std::thread;
use std::time::{Duration, Instant};

/// Bytes that are in the log for the reader.
const FILL_BYTES: u64 = 256_000_000;

/// Bytes that the follower misses.
const MISSED_BYTES: u64 = 512_000_000;

/// Bytes that a new voter fetches, and the time that it may take for them.
const JOINED_BYTES: u64 = 1_000_000_000;
const JOINS_WITHIN: Duration = Duration::from_secs(120);

/// Keys of a compacted log, with records of 1 KB.
const STATE_KEYS: u64 = 200_000;

/// Of them are written at once until a snapshot is due.
const STEP_KEYS: u64 = 4_000;

/// Records of 1 KB in a batch: as producers under load make them, and as large ones are.
const USUAL_BATCH: usize = 16;
const LARGE_BATCH: usize = 128;

/// The smallest segments there are, and records that fill one in a second or two.
const ROLL_SETTING: &str = "metadata.log.segment.bytes=8388608";
const ROLL_RECORD_BYTES: usize = 4096;

/// So long after its first commit a segment counts as just begun; commits from [`QUIET_AFTER`] on
/// are the quiet ones.
const ROLL: Duration = Duration::from_millis(100);
const QUIET_AFTER: Duration = Duration::from_millis(400);

/// Between two looks at how far the follower is.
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
    home: Home,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum Disturbance {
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

/// What one disturbance came to. Times in microseconds.
#[derive(Debug, Serialize)]
struct Figures {
    by: Disturbance,
    /// Blocks with it, or rolls.
    times: usize,
    quiet_p50_us: f64,
    quiet_p99_us: f64,
    p50_us: f64,
    p99_us: f64,
    max_us: f64,
    /// Median over the rounds of the 99th percentile with it to that without it.
    p99_ratio: f64,
    /// What a reader read, in the median.
    #[serde(skip_serializing_if = "Option::is_none")]
    reader_mb_per_s: Option<f64>,
}

/// Latencies without the disturbance and with it, by round.
#[derive(Default)]
struct Rounds(Vec<[Latencies; 2]>);

/// Measures each disturbance and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    if arguments.rounds == 0 || arguments.reader_rate == 0 {
        return Err("--rounds and --reader-rate: at least 1".into());
    }
    let mut all = Vec::new();
    for &by in &arguments.by {
        let figures = match by {
            Disturbance::Nothing => undisturbed(arguments)?,
            Disturbance::Roll => rolls(arguments)?,
            Disturbance::Reader => beside_reader(arguments)?,
            Disturbance::CatchUp => catch_up(arguments)?,
            Disturbance::Join => join(arguments)?,
            Disturbance::Snapshot => snapshots(arguments)?,
            Disturbance::Load => load_snapshot(arguments)?,
        };
        told::tell(arguments.json, figures.text());
        all.push(figures);
    }
    told::finish(arguments.json, &all)
}

fn plan(seconds: f64, record_size: usize) -> Plan {
    Plan {
        record_size,
        ..Plan::one_client(seconds)
    }
}

fn undisturbed(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
    let quorum = start(arguments, &[])?;
    quorum.wait_until_quiet()?;
    let (leader, plan) = (quorum.leader()?, plan(arguments.seconds, 256));
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        rounds
            .0
            .push([load::run(&leader, &plan)?, load::run(&leader, &plan)?]);
    }
    Ok(rounds.figures(Disturbance::Nothing, arguments.rounds))
}

fn start(arguments: &Arguments, settings: &[String]) -> Result<Quorum, Box<dyn Error>> {
    Quorum::start(&Setup {
        settings,
        ..arguments.home.setup()
    })
}

fn rolls(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
    let quorum = start(arguments, &[ROLL_SETTING.to_owned()])?;
    let leader = quorum.wait_until_quiet()?;
    let plan = plan(arguments.seconds, ROLL_RECORD_BYTES);
    let (mut rounds, mut count) = (Rounds::default(), 0);
    for _ in 0..arguments.rounds {
        let commits = load::commits(&quorum.leader()?, &plan)?;
        let segments = quorum.segments(leader)?;
        let rolls = segments.iter().filter_map(|first| {
            let at = commits.binary_search_by_key(first, |commit| commit.base_offset);
            Some(commits[at.ok()?].start)
        });
        let rolls: Vec<Instant> = rolls.collect();
        count += rolls.len();
        rounds.add_parted(&commits, |commit| {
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

fn beside_reader(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
    let quorum = start(arguments, &[])?;
    let (leader, servers) = (quorum.leader()?, quorum.servers());
    reader::fill(&servers, TOPIC, FILL_BYTES, USUAL_BATCH)?;
    quorum.wait_until_quiet()?;
    let plan = plan(arguments.seconds, 256);
    let (mut rounds, mut rates) = (Rounds::default(), Vec::new());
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

fn catch_up(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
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
        let commits = commits_until_whole(&quorum, &leader, follower, &plan)?;
        let mut disturbed = Latencies::new();
        commits
            .iter()
            .for_each(|commit| disturbed.record(commit.latency));
        rounds.0.push([quiet, disturbed]);
    }
    Ok(rounds.figures(Disturbance::CatchUp, arguments.rounds))
}

/// A quiet block comes first in each round. Every round has a quorum of its own.
fn join(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        let mut quorum = Quorum::start(&Setup {
            has_newcomer: true,
            ..arguments.home.setup()
        })?;
        quorum.wait_until_quiet()?;
        quorum.change(&["upgrade"])?;
        reader::fill(&quorum.servers(), TOPIC, JOINED_BYTES, LARGE_BATCH)?;
        quorum.wait_until_quiet()?;
        let leader = quorum.leader()?;
        let quiet = load::run(&leader, &plan(arguments.seconds, 256))?;
        quorum.start_newcomer()?;
        let disturbed = load_until_added(&quorum, &leader, &plan(0.5, 256))?;
        rounds.0.push([quiet, disturbed]);
    }
    Ok(rounds.figures(Disturbance::Join, arguments.rounds))
}

/// A quorum whose compacted log has a state of [`STATE_KEYS`] records, and a snapshot of it.
fn start_compacted(arguments: &Arguments) -> Result<Quorum, Box<dyn Error>> {
    let quorum = Quorum::start(&Setup {
        has_newcomer: true,
        ..arguments.home.setup()
    })?;
    quorum.wait_until_quiet()?;
    quorum.change(&["upgrade"])?;
    quorum.change(&["policy", "--set", "cleanup.policy=compact"])?;
    reader::fill_keys(&quorum.servers(), TOPIC, 0..STATE_KEYS)?;
    wait_for_snapshots(&quorum)?;
    Ok(quorum)
}

fn makes_snapshot(quorum: &Quorum, id: i32) -> Result<bool, Box<dyn Error>> {
    Ok(quorum
        .metrics(id)?
        .contains("\nquorate_snapshot_making_percent "))
}

/// Until no voter makes one any more.
fn wait_for_snapshots(quorum: &Quorum) -> Result<(), Box<dyn Error>> {
    // They look four times a second whether one is due.
    loop {
        thread::sleep(Duration::from_millis(500));
        let making = (1..=3).map(|id| makes_snapshot(quorum, id));
        let making: Result<Vec<bool>, _> = making.collect();
        if !making?.contains(&true) {
            quorum.wait_until_quiet()?;
            return Ok(());
        }
    }
}

fn snapshots(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
    let quorum = start_compacted(arguments)?;
    let plan = Plan {
        key: Some(b"key"),
        ..plan(arguments.seconds, 256)
    };
    let mut rounds = Rounds::default();
    for _ in 0..arguments.rounds {
        let leader = quorum.leader()?;
        let quiet = load::run(&leader, &plan)?;
        // When half of the state is new, a snapshot is due. It takes longer than the commits.
        let leading = quorum.wait_until_quiet()?;
        let mut first = 0;
        while !makes_snapshot(&quorum, leading)? {
            reader::fill_keys(&quorum.servers(), TOPIC, first..first + STEP_KEYS)?;
            first = (first + STEP_KEYS) % STATE_KEYS;
        }
        let disturbed = load::run(&leader, &plan)?;
        if !makes_snapshot(&quorum, leading)? {
            return Err(
                "the snapshot was there before the commits were. Use less --seconds".into(),
            );
        }
        rounds.0.push([quiet, disturbed]);
        wait_for_snapshots(&quorum)?;
    }
    Ok(rounds.figures(Disturbance::Snapshot, arguments.rounds))
}

fn load_snapshot(arguments: &Arguments) -> Result<Figures, Box<dyn Error>> {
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
        quorum.start_newcomer()?;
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

/// Commits until the newcomer is a voter.
fn load_until_added(
    quorum: &Quorum,
    leader: &Leader,
    plan: &Plan,
) -> Result<Latencies, Box<dyn Error>> {
    let (mut disturbed, end) = (Latencies::new(), Instant::now() + JOINS_WITHIN);
    thread::scope(|scope| -> Result<(), Box<dyn Error>> {
        let added = scope.spawn(|| quorum.add_newcomer(end).map_err(|error| error.to_string()));
        while !added.is_finished() {
            disturbed.add(&load::run(leader, plan)?);
        }
        Ok(added.join().map_err(|_| "adding the voter panicked")??)
    })?;
    Ok(disturbed)
}

/// Commits begun before the follower had caught up.
fn commits_until_whole(
    quorum: &Quorum,
    leader: &Leader,
    follower: i32,
    plan: &Plan,
) -> Result<Vec<Commit>, Box<dyn Error>> {
    let end = Instant::now() + plan.warm_up + plan.duration;
    thread::scope(|scope| {
        let whole = scope.spawn(|| {
            while Instant::now() < end && !quorum.has_caught_up(follower) {
                thread::sleep(PAUSE);
            }
            Instant::now()
        });
        let mut commits = load::commits(leader, plan)?;
        let whole = whole.join().map_err(|_| "watching the follower panicked")?;
        commits.retain(|commit| commit.start < whole);
        match commits.is_empty() {
            true => Err("the follower caught up before anything was measured".into()),
            false => Ok(commits),
        }
    })
}

impl Rounds {
    /// One block in which some commits were disturbed, some not, and others neither.
    fn add_parted(&mut self, commits: &[Commit], is_disturbed: impl Fn(&Commit) -> Option<bool>) {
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

/// Rounded to a hundredth; of nothing it is not a number.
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
