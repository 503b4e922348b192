//! The report on the cost of many readers. The page is made from two CSV files alone, so `--redraw`
//! writes it again without measuring.

use super::origin::{Provenance, cargo_command, describe_all};
use super::{Report, contenders};
use crate::commands::comparisons::readers::figures::{self, Block};
use crate::measure::{Outcome, table};

/// The entry for this page in the front page's list of pages.
pub(super) const LINK_ROW: &str = "| [readers.md](readers.md) | commit latency, the readers' \
    delay and the leader's CPU time with 1,000 readers, compared with etcd |\n";

const QUICK_FLAGS: &str = "--rounds 1 --seconds 0.3 --many 50";

/// Runs the benchmark, unless the report is only redrawn, and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    if !report.arguments.redraw {
        contenders::measure::<Block>(report, QUICK_FLAGS, "blocks")?;
    }
    let blocks: Vec<Block> = table::read_rows(&report.file_path("blocks", "csv"))?;
    let origins: Vec<Provenance> = table::read_rows(&report.file_path("parts", "csv"))?;
    Ok(format!(
        include_str!("readers/page.txt"),
        quick = report.quick_notice(),
        ratios = figures::ratio_table(&blocks),
        cases = figures::case_table(&blocks),
        rounds = blocks.last().map_or(0, |block| block.round),
        origin = describe_all(&origins),
        command = cargo_command("--features peers -- report readers"),
    ))
}

pub(super) fn has_data(report: &Report<'_>) -> bool {
    let report = report.with_topic("readers");
    report.file_path("blocks", "csv").exists()
}
