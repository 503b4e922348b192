//! The report on a fleet of registered workers. The page is made from two CSV files alone, so
//! `--redraw` writes it again without measuring.

use super::origin::{Provenance, cargo_command, describe_all};
use super::{Report, contenders};
use crate::commands::comparisons::fleet::figures::{self, PhaseResult};
use crate::measure::{Outcome, table};

/// The entry for this page in the front page's list of pages.
pub(super) const LINK_ROW: &str = "| [fleet.md](fleet.md) | the cost of 1,000 registered workers, \
    and their expiries during faults, compared with etcd's leases |\n";

const QUICK_FLAGS: &str = "--workers 3,10 --seconds 1 --restarts 1 --phases restart,idle,dead";

/// Runs the benchmark, unless the report is only redrawn, and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    if !report.arguments.redraw {
        contenders::measure::<PhaseResult>(report, QUICK_FLAGS, "phases")?;
    }
    let results: Vec<PhaseResult> = table::read_rows(&report.file_path("phases", "csv"))?;
    let origins: Vec<Provenance> = table::read_rows(&report.file_path("parts", "csv"))?;
    Ok(format!(
        include_str!("fleet/page.txt"),
        quick = report.quick_notice(),
        costs = figures::cost_table(&results),
        faults = figures::fault_table(&results),
        origin = describe_all(&origins),
        command = cargo_command("--features peers -- report fleet"),
    ))
}

pub(super) fn has_data(report: &Report<'_>) -> bool {
    let report = report.with_topic("fleet");
    report.file_path("phases", "csv").exists()
}
