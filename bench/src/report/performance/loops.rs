//! The section about the CPU time of each loop, and the rate that dedicated cores could reach.

use super::section;
use crate::commands::commit_cost::loops::Row;
use crate::measure::statistics::format_number;
use crate::measure::table::{self, decimal};

const INTRODUCTION: &str = "
## CPU time of each loop

Each loop is one thread. The table has its measured CPU time for a commit, in user space and in the
kernel, from one run of 3 s on up to 16 connections. Each record is a request of its own.

**The ceiling is a calculation, not a measurement.** It is the rate at which the busiest loop would
fill a core of its own. It assumes groups of the same size, and a disk and a network that keep up.
On loopback, a sender also pays for the receiver's part of the TCP stack.\n\n";

pub(super) fn write(rows: &[Row]) -> String {
    let table = table::from_rows(rows, |row| {
        let loops = [row.raft_us, row.log_us, row.client_us];
        let busiest_us = loops.into_iter().flatten().reduce(f64::max);
        let ceiling = busiest_us.map_or("-".to_owned(), |micros| format_number(1e6 / micros, 2));
        [
            ("loops", row.layout.clone()),
            ("in flight", row.in_flight.to_string()),
            ("voter", row.role.clone()),
            ("raft loop: us", decimal(row.raft_us, 2)),
            ("log loop: us", decimal(row.log_us, 2)),
            ("busiest client loop: us", decimal(row.client_us, 2)),
            ("all other threads: us", decimal(row.others_us, 2)),
            ("measured commits/s", format_number(row.commits_per_s, 2)),
            ("calculated ceiling: commits/s", ceiling),
        ]
    });
    section(INTRODUCTION, &table)
}
