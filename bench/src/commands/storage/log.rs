//! The `log` benchmark, which compares the storage engine with a bare ring that issues the same
//! writes and flushes.
//!
//! The engine and the ring alternate in short runs (*blocks*) on one thread, so that background
//! noise affects both. Each pair of blocks yields one ratio. The result is the median ratio with
//! its 95% confidence interval.
//!
//! `shape` defines the workloads, `pairs` compares them, and `raw` is the bare ring.

mod pairs;
mod raw;
mod shape;

use crate::commands::at_least_one;
use crate::measure::Outcome;
use crate::systems::scratch::scratch_dir;
use pairs::Comparison;
use quorate_ring::pin_to_cpu;
use quorate_storage::disk_io::FlushMethod;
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

/// All results of the `log` benchmark.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) flush_method: String,
    /// The engine's latency divided by the bare ring's, for single 256-byte records.
    pub(crate) latency_ratio_to_raw: Option<f64>,
    /// The engine's bandwidth divided by the bare ring's, for back-to-back 1 MiB write groups.
    pub(crate) bandwidth_ratio_to_raw: Option<f64>,
    pub(crate) rows: Vec<Comparison>,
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
    let ratio_of = |shape: GroupShape| {
        let row = rows.iter().find(|row| row.shape == shape.to_string());
        row.map(|row| row.ratio)
    };
    let report = Report {
        flush_method: arguments.flush_method.name().to_owned(),
        latency_ratio_to_raw: ratio_of(shape::ONE_RECORD),
        bandwidth_ratio_to_raw: ratio_of(shape::FULL_GROUPS),
        rows,
    };
    if arguments.json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        print(&report);
    }
    Ok(())
}

fn print(report: &Report) {
    if let Some(ratio) = report.latency_ratio_to_raw {
        println!("latency_ratio_to_raw {ratio:.3} (one append in flight; goal: at most 1.10)");
    }
    if let Some(ratio) = report.bandwidth_ratio_to_raw {
        println!("bandwidth_ratio_to_raw {ratio:.3} (full groups; goal: at least 0.90)");
    }
}
