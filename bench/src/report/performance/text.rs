//! The page of the performance report.

use super::{Part, kafka_raft, loops, section};
use crate::measure::Outcome;
use crate::report::Report;

const INTRODUCTION: &str = "\
# Performance

This page shows where Quorate spends its time. [The comparison](comparison.md#method) names the
machine and the commit, and [bench/DESIGN.md](../bench/DESIGN.md) explains the results.\n";

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let sections = [
        loops::write(&Part::Loops.read_rows(report)?),
        flamegraph_section(report),
        kafka_raft::write(Part::Compare.read_rows(report)?),
    ];
    Ok(INTRODUCTION.to_owned() + &sections.concat())
}

fn flamegraph_section(report: &Report<'_>) -> String {
    let pictures = ["leader", "follower"]
        .into_iter()
        .filter(|role| report.file_path(role, "svg").exists())
        .map(|role| format!("![{role}]({})\n", report.file_link(role, "svg")));
    section("\n## Flamegraphs\n\n", &String::from_iter(pictures))
}
