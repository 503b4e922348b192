//! The `start` benchmark, which measures how soon a killed node accepts appends again, by log size.

use crate::clients::reader;
use crate::commands::CommonArguments;
use crate::measure::statistics::median;
use crate::measure::{Outcome, output};
use crate::systems::Cluster;
use crate::systems::quorate::Quorum;
use serde::{Deserialize, Serialize};
use std::fs;
use std::time::{Duration, Instant};

/// The number of 1 KB records per batch when filling the log.
const RECORDS_PER_BATCH: usize = 512;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Sizes of the log, ascending, in MB
    #[arg(long, value_delimiter = ',', default_value = "1000,20000")]
    mb: Vec<u64>,
    /// Number of starts for each size
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) log_mb: u64,
    /// The median time from the restart to the first acknowledged append.
    pub(crate) seconds: f64,
    pub(crate) longest_s: f64,
    /// Whether the file system's caches were dropped before each start.
    pub(crate) is_cold: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut setup = arguments.common.setup().unpinned();
    setup.voters = 1;
    let mut voter = Quorum::start_and_settle(setup.with_settings(&["log.flush.method=parallel"]))?;
    let servers = voter.servers();
    let mut rows = Vec::new();
    let mut filled = 0;
    for &mb in &arguments.mb {
        eprintln!("filling the log to {mb} MB");
        reader::fill_log(&servers, (mb - filled) * 1_000_000, RECORDS_PER_BATCH)?;
        filled = mb;
        let mut times = Vec::new();
        let mut is_cold = true;
        for _ in 0..arguments.rounds {
            // Give the node time to verify the latest appends.
            std::thread::sleep(Duration::from_secs(2));
            voter.kill(1)?;
            is_cold &= fs::write("/proc/sys/vm/drop_caches", "3").is_ok();
            let started = Instant::now();
            voter.start_node(1)?;
            reader::fill_log(&servers, 1, 1)?;
            times.push(started.elapsed().as_secs_f64());
        }
        let longest_s = times.iter().copied().fold(0.0, f64::max);
        let row = Row {
            log_mb: mb,
            seconds: median(times).ok_or("--rounds: at least 1")?,
            longest_s,
            is_cold,
        };
        let Row { seconds, .. } = row;
        output::print_line(
            arguments.common.json,
            format!("a log of {mb} MB: {seconds:.2} s, at most {longest_s:.2} s"),
        );
        rows.push(row);
    }
    output::print_json(arguments.common.json, &rows)
}
