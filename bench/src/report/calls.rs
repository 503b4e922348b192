//! The report on the cost of single calls.

use super::Report;
use super::origin::{Provenance, cargo_command, etcd_version};
use crate::commands::comparisons::calls::{cost, ratios};
use crate::measure::Outcome;

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let line = report.full_or_quick("calls --seconds 0.5", "calls --keys 20000 --seconds 0.05");
    let rows: Vec<cost::Row> = report.run_json(line, &[report.peers_flag()])?;
    let mut origin = Provenance::now(report, "calls")?;
    origin.others = etcd_version(&report.arguments.peers_dir).unwrap_or_default();
    Ok(format!(
        include_str!("calls/page.txt"),
        quick = report.quick_notice(),
        ratios = ratios::table(&rows),
        costs = cost::table(&rows),
        data = report.save_and_link_figures(&rows)?,
        origin = origin,
        command = cargo_command("--features peers -- report calls"),
    ))
}
