//! The `slow-voter` benchmark, which measures a failover that needs a voter with a slow disk.
//!
//! Three voters run with default timeouts on modelled ext4 volumes, and each has a client that
//! produces continuously. One follower's flushes become slow, and then the leader is killed. The
//! election and every later commit need that follower, so the time until the next commit is also
//! given as a number of its flushes. Each round uses a fresh quorum, which has learned nothing
//! from earlier elections.

use super::failover::RECORD_BYTES;
use crate::clients::writers::Writers;
use crate::commands::{CommonArguments, at_least_one};
use crate::measure::statistics::median_and_range;
use crate::measure::{Outcome, output};
use crate::systems::Cluster;
use crate::systems::disks::Volumes;
use crate::systems::quorate::{Quorum, Setup};
use serde::Serialize;
use std::thread;
use std::time::{Duration, Instant};

/// The number of slow flushes for which the load runs before the kill.
const WARM_UP_FLUSHES: u32 = 3;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Times of a flush on the slow follower
    #[arg(long, value_delimiter = ',', default_value = "200,800,1500")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60_000))]
    flush_ms: Vec<u64>,
    /// Number of rounds for each time
    #[arg(long, default_value_t = 5, value_parser = at_least_one)]
    rounds: usize,
    /// Time after which a round without a commit counts as an outage
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    limit: u32,
    #[command(flatten)]
    common: CommonArguments,
    /// Keep the logs of the voters
    #[arg(long)]
    keep: bool,
}

/// The rounds that were measured with one flush time.
#[derive(Serialize)]
struct Row {
    flush_ms: u64,
    /// The failovers that ended within the limit.
    failovers: Vec<Failover>,
    /// The number of rounds without a commit within the limit.
    outages: usize,
}

#[derive(Serialize)]
struct Failover {
    /// The time from the kill to the first commit of another leader.
    ms: f64,
    /// The same time, in flushes of the slow follower.
    flushes: f64,
    /// The number of epochs that began in that time.
    elections: i32,
}

/// Measures each flush time and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut rows = Vec::new();
    for &flush_ms in &arguments.flush_ms {
        let mut failovers = Vec::new();
        for round in 1..=arguments.rounds {
            let failover = measure(arguments, Duration::from_millis(flush_ms))?;
            let result = failover.as_ref().map_or("no commit".to_owned(), |one| {
                format!("{:.0} ms, elections: {}", one.ms, one.elections)
            });
            eprintln!(
                "{flush_ms} ms, round {round} of {}: {result}",
                arguments.rounds
            );
            failovers.extend(failover);
        }
        let row = Row {
            flush_ms,
            outages: arguments.rounds - failovers.len(),
            failovers,
        };
        output::print_line(arguments.common.json, row.to_text());
        rows.push(row);
    }
    output::print_json(arguments.common.json, &rows)
}

/// Runs one round. Returns `None` if no other leader commits within the limit.
fn measure(arguments: &Arguments, flush: Duration) -> Outcome<Option<Failover>> {
    let dir = &arguments.common.dir;
    let volumes = Volumes::with_write_caches(dir)?;
    let setup = Setup {
        site: volumes.site(dir, 0),
        should_keep_data: arguments.keep,
        ..arguments.common.setup()
    };
    // A modelled volume needs memory for each segment that a voter fills with zeros.
    let mut quorum = Quorum::start(setup.with_settings(&["metadata.log.segment.bytes=8388608"]))?;
    let leader = quorum.wait_until_idle()?;
    let epoch = quorum.epoch()?;
    let limit = Duration::from_secs(arguments.limit.into());
    let mut writers = Writers::start(&quorum.servers(), RECORD_BYTES)?;
    // The index of the voter after the leader equals the leader's ID, because IDs count from 1.
    volumes.set_flush_time(leader as usize % 3, flush);
    thread::sleep(flush * WARM_UP_FLUSHES);
    writers.wait_for_commit(leader)?;

    writers.set_commit_timeout(limit);
    let start = Instant::now();
    quorum.kill(leader)?;
    let Ok(change) = writers.wait_for_new_leader(leader, start) else {
        return Ok(None);
    };
    let time = change.resumed_at - start;
    Ok(Some(Failover {
        ms: time.as_secs_f64() * 1e3,
        flushes: time.div_duration_f64(flush),
        elections: quorum.epoch()? - epoch,
    }))
}

impl Row {
    fn to_text(&self) -> String {
        let spread = |figure: fn(&Failover) -> f64, digits| {
            median_and_range(self.failovers.iter().map(figure).collect(), digits)
        };
        format!(
            "flush of {} ms: next commit after {} ms or {} flushes, elections {}, outages {} of {}",
            self.flush_ms,
            spread(|one| one.ms, 0),
            spread(|one| one.flushes, 1),
            spread(|one| one.elections.into(), 0),
            self.outages,
            self.outages + self.failovers.len()
        )
    }
}
