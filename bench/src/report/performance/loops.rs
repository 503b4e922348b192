//! The section about the CPU time of each loop, and the rate that dedicated cores could reach.

use crate::measure::statistics::rounded;
use crate::measure::table;
use crate::report::{number, words};
use serde_json::Value;

pub(super) const COLUMNS: &[&str] = &[
    "layout",
    "in_flight",
    "role",
    "commits_per_s",
    "raft_us",
    "log_us",
    "client_us",
    "others_us",
];
const LOOPS: [&str; 3] = ["raft_us", "log_us", "client_us"];

const INTRODUCTION: &str = "
## CPU time of each loop

Each loop is one thread. The table has its measured CPU time for a commit, in user space and in the
kernel, from one run of 3 s on up to 16 connections.

**The ceiling is a calculation, not a measurement.** It is the rate at which the busiest loop would
fill a core of its own. It assumes groups of the same size, and a disk and a network that keep up.
On loopback, a sender also pays for the receiver's part of the TCP stack.\n\n";

pub(super) fn write(out: &mut String, rows: &[Value]) {
    if rows.is_empty() {
        return;
    }
    out.push_str(INTRODUCTION);
    *out += &table::header(&[
        "loops",
        "in flight",
        "voter",
        "raft loop: us",
        "log loop: us",
        "busiest client loop: us",
        "all other threads: us",
        "measured commits/s",
        "calculated ceiling: commits/s",
    ]);
    for row in rows {
        let mut cells = vec![
            words(row, "layout").to_owned(),
            number(row, "in_flight", 0),
            words(row, "role").to_owned(),
        ];
        cells.extend(
            LOOPS
                .iter()
                .chain(&["others_us"])
                .map(|key| number(row, key, 2)),
        );
        let busiest_us = LOOPS
            .iter()
            .filter_map(|key| row[key].as_f64())
            .reduce(f64::max);
        let rates = [
            row["commits_per_s"].as_f64(),
            busiest_us.map(|micros| 1e6 / micros),
        ];
        cells.extend(rates.map(|rate| rate.map_or("-".to_owned(), |rate| rounded(rate, 2))));
        *out += &table::line(&cells);
    }
}
