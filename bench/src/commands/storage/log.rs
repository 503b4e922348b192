//! The `log` benchmark, which compares the storage engine with a bare ring that issues the same
//! writes and flushes.
//!
//! The engine and the ring alternate in short runs (*blocks*) on one thread, so that background
//! noise affects both. Each pair of blocks yields one ratio. The result is the median ratio with
//! its 95% confidence interval.
//!
//! `shape` defines the workloads, `pairs` compares them, and `raw` is the bare ring. `rolls`
//! measures segment rolls, and `overlap` measures writing during a flush.

mod overlap;
mod pairs;
mod raw;
pub(crate) mod rolls;
mod shape;

use crate::commands::at_least_one;
use crate::measure::Outcome;
use crate::systems::scratch::scratch_dir;
use overlap::OverlapResult;
use pairs::Comparison;
use quorate_ring::pin_to_cpu;
use quorate_storage::disk_io::FlushMethod;
use rolls::RollLatencies;
use serde::{Deserialize, Serialize};
use shape::GroupShape;
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Directory for the logs, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Pairs of blocks for each row. A useful median needs 30
    #[arg(long, default_value_t = 30, value_parser = at_least_one)]
    pairs: usize,
    /// Groups per block
    #[arg(long, default_value_t = 200, value_parser = at_least_one)]
    block: usize,
    /// Flush method of engine and ring
    #[arg(long, default_value = "parallel", value_parser = parse_flush_method)]
    flush_method: FlushMethod,
    /// CPU for engine and ring
    #[arg(long)]
    cpu: Option<usize>,
    /// Measure only rows whose name contains this text, such as "1 x 256"
    #[arg(long, default_value = "", value_name = "TEXT")]
    row: String,
    /// Number of segment ends to measure, with segments of 8 MiB. 0: none
    #[arg(long, default_value_t = 60, value_parser = parse_roll_count)]
    rolls: u64,
    /// Pairs of blocks for each size of group, with and without a write during the previous flush.
    /// 0: none
    #[arg(long, default_value_t = 0)]
    overlap: usize,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

fn parse_flush_method(name: &str) -> Result<FlushMethod, String> {
    FlushMethod::from_name(name).ok_or_else(|| {
        let names = FlushMethod::ALL.map(FlushMethod::name).join(", ");
        format!("one of {names}")
    })
}

fn parse_roll_count(text: &str) -> Result<u64, String> {
    let number: u64 = text.parse().map_err(|error| format!("{error}"))?;
    let is_even = number.is_multiple_of(2);
    is_even
        .then_some(number)
        .ok_or("an even number: segments are compared in pairs".into())
}

/// All results of the `log` benchmark.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) flush_method: String,
    /// The engine's latency divided by the bare ring's, for single 256-byte records.
    pub(crate) latency_ratio_to_raw: Option<f64>,
    /// The engine's bandwidth divided by the bare ring's, for back-to-back 1 MiB write groups.
    pub(crate) bandwidth_ratio_to_raw: Option<f64>,
    pub(crate) rows: Vec<Comparison>,
    pub(crate) rolls: Option<RollLatencies>,
    /// The results of overlapping writes with flushes. Empty unless `--overlap` is given.
    pub(crate) overlap: Vec<OverlapResult>,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if let Some(cpu) = arguments.cpu {
        pin_to_cpu(cpu)?;
    }
    let scratch = scratch_dir(&arguments.dir)?;
    let mut rows = Vec::new();
    let shapes = shape::all_shapes()
        .into_iter()
        .filter(|shape| shape.to_string().contains(&arguments.row));
    let shapes: Vec<GroupShape> = shapes.collect();
    for (number, shape) in (1..).zip(&shapes) {
        eprintln!("group {number} of {}: {shape}", shapes.len());
        let row = pairs::compare(shape, arguments, scratch.path())?;
        eprintln!("{row}");
        rows.push(row);
    }
    let rolls = match arguments.rolls {
        0 => None,
        count => {
            eprintln!("{count} segment rolls, of a few seconds each");
            Some(rolls::measure(
                count,
                arguments.flush_method,
                scratch.path(),
            )?)
        }
    };
    let overlap = match arguments.overlap {
        0 => Vec::new(),
        blocks => overlap::measure(blocks, arguments.block, scratch.path())?,
    };
    overlap.iter().for_each(|row| eprintln!("{row}"));
    let ratio_of = |shape: GroupShape| {
        let row = rows.iter().find(|row| row.shape == shape.to_string());
        row.map(|row| row.ratio)
    };
    let report = Report {
        flush_method: arguments.flush_method.name().to_owned(),
        latency_ratio_to_raw: ratio_of(shape::ONE_RECORD),
        bandwidth_ratio_to_raw: ratio_of(shape::FULL_GROUPS),
        rows,
        rolls,
        overlap,
    };
    if arguments.json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        print(&report);
    }
    Ok(())
}

fn print(report: &Report) {
    if let Some(rolls) = &report.rolls {
        println!("{rolls}");
    }
    if let Some(ratio) = report.latency_ratio_to_raw {
        println!("latency_ratio_to_raw {ratio:.3} (one append in flight; goal: at most 1.10)");
    }
    if let Some(ratio) = report.bandwidth_ratio_to_raw {
        println!("bandwidth_ratio_to_raw {ratio:.3} (full groups; goal: at least 0.90)");
    }
}
