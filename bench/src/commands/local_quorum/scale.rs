//! The `scale` benchmark, which measures the cost of a commit as one dimension grows, such as
//! connections or log size. Each size uses a fresh quorum.

use crate::clients::consumer::Consumer;
use crate::clients::load;
use crate::clients::reader::{fill_keys, fill_log};
use crate::commands::CommonArguments;
use crate::measure::machine::raise_open_files_limit;
use crate::measure::meter::{cpu_seconds, memory_bytes};
use crate::measure::table::nan_if_null;
use crate::measure::tasks::{concurrently, retry};
use crate::measure::{Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::Quorum;
use clap::ValueEnum;
use rustix::buffer::spare_capacity;
use rustix::event::epoll;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use std::{fs, io};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The work that grows. Default: each kind in turn
    #[arg(long, value_delimiter = ',')]
    by: Vec<Dimension>,
    /// Measure only this many sizes of each kind, from the smallest on
    #[arg(long, default_value_t = 5)]
    sizes: usize,
    /// Duration of each measurement
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Dimension {
    /// Idle connections to the leader
    Connections,
    /// Consumers at the end of the log
    Consumers,
    Observers,
    Voters,
    RecordBytes,
    /// The length of the log, with one voter
    LogMegabytes,
    /// Keys of 1 KB in a compacted log, with one voter
    Keys,
}

impl Dimension {
    fn sizes(self) -> &'static [u32] {
        match self {
            Self::Connections => &[10, 100, 1_000, 10_000],
            Self::Consumers => &[1, 10, 100, 1_000],
            Self::Observers => &[1, 3, 30],
            Self::Voters => &[1, 3, 7],
            Self::RecordBytes => &[100, 1_000, 10_000, 100_000, 1_000_000],
            Self::LogMegabytes => &[100, 1_000, 10_000],
            Self::Keys => &[10_000, 100_000, 1_000_000],
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) work: Dimension,
    pub(crate) size: u32,
    /// The leader's CPU time per commit.
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) cpu_us: f64,
    /// The leader's peak resident memory.
    pub(crate) memory_mb: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    raise_open_files_limit()?;
    let kinds = Dimension::value_variants().iter();
    let mut rows = Vec::new();
    for &work in kinds.filter(|work| arguments.by.is_empty() || arguments.by.contains(work)) {
        for &size in work.sizes().iter().take(arguments.sizes) {
            let row = measure(arguments, work, size)
                .map_err(|error| format!("{work:?} {size}: {error}"))?;
            output::print_line(
                arguments.common.json,
                format!(
                    "{work:?} {size}: {:.0} us of CPU, {:.0} MB, p50 {} us, p99 {} us",
                    row.cpu_us, row.memory_mb, row.p50_us, row.p99_us
                ),
            );
            rows.push(row);
        }
    }
    output::print_json(arguments.common.json, &rows)
}

fn measure(arguments: &Arguments, work: Dimension, size: u32) -> Outcome<Row> {
    let mut setup = arguments.common.setup();
    let mut settings = Vec::new();
    let mut plan = Plan::one_client(arguments.seconds).without_warm_up();
    match work {
        Dimension::Connections | Dimension::Consumers => {
            settings.push("quorate.connections.max=11000")
        }
        Dimension::Observers => setup.observers = u16::try_from(size)?,
        Dimension::Voters => setup.voters = u16::try_from(size)?,
        Dimension::RecordBytes => plan.record_size = size as usize,
        Dimension::LogMegabytes => setup.voters = 1,
        Dimension::Keys => {
            (setup.voters, plan.key) = (1, Some(&b"key"[..]));
            settings.push("metadata.log.max.record.bytes.between.snapshots=8000000");
        }
    }
    let quorum = Quorum::start(setup.with_settings(&settings))?;
    quorum.wait_until_stable()?;
    match work {
        Dimension::LogMegabytes => fill_log(&quorum.servers(), u64::from(size) * 1_000_000, 1000)?,
        Dimension::Keys => make_snapshot(&quorum, size)?,
        _ => {}
    }
    let process = quorum.pid(quorum.wait_until_idle()?)?.to_string();
    let leader = quorum.leader()?;
    let connect = |kind| {
        (0..if work == kind { size } else { 0 })
            .map(|_| {
                // The response proves that the node has accepted the connection.
                let mut consumer = Consumer::connect(&leader.address, 1 << 20)?;
                let wait_ms = std::mem::take(&mut consumer.max_wait_ms);
                consumer.send_fetch()?;
                consumer.max_wait_ms = wait_ms;
                consumer.read_response().map(|_| consumer)
            })
            .collect::<io::Result<Vec<_>>>()
    };
    let _idle = connect(Dimension::Connections)?;
    let consumers = connect(Dimension::Consumers)?;
    let timed = || -> Outcome<Row> {
        let before = cpu_seconds(&process)?;
        let latencies = load::run(&leader, &plan)?;
        Ok(Row {
            work,
            size,
            cpu_us: (cpu_seconds(&process)? - before) * 1e6 / latencies.count() as f64,
            memory_mb: memory_bytes(&process, "VmHWM:")? / 1e6,
            p50_us: latencies.quantile_us(0.5),
            p99_us: latencies.quantile_us(0.99),
        })
    };
    let ((), row) = concurrently(|is_timing| tail_log(consumers, is_timing), |_| timed())?;
    Ok(row)
}

/// Appends the keys, and waits until the only voter has a snapshot of them.
fn make_snapshot(quorum: &Quorum, keys: u32) -> Outcome<()> {
    fill_keys(&quorum.servers(), 0..keys.into())?;
    quorum.run_admin("upgrade")?;
    quorum.run_admin("policy --set cleanup.policy=compact")?;
    retry(Duration::from_secs(120), Duration::from_millis(100), || {
        let mut files = fs::read_dir(quorum.log_dir(1))?.flatten();
        let snapshot = files.find(|file| file.path().extension() == Some("checkpoint".as_ref()));
        snapshot.ok_or("the voter made no snapshot within two minutes")?;
        Ok(())
    })
}

/// Tails the log with all `consumers` while `condition` holds.
fn tail_log(mut consumers: Vec<Consumer>, condition: &dyn Fn() -> bool) -> Outcome<()> {
    let poll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    for (number, consumer) in (0..).zip(&mut consumers) {
        epoll::add(
            &poll,
            consumer.socket(),
            epoll::EventData::new_u64(number),
            epoll::EventFlags::IN,
        )?;
        consumer.send_fetch()?;
    }
    let mut events = Vec::with_capacity(64);
    while !consumers.is_empty() && condition() {
        epoll::wait(&poll, spare_capacity(&mut events), None)?;
        for event in events.drain(..) {
            let consumer = &mut consumers[event.data.u64() as usize];
            consumer.read_response()?;
            consumer.send_fetch()?;
        }
    }
    Ok(())
}
