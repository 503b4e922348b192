//! Consumer groups for the metrics and the status page: their lag, and the space that they take.

use super::exposition::{Exposition, Kind};
use quorate_replica::replica::GroupReport;
use quorate_storage::{GroupMembers, GroupOffsets};
use serde::Serialize;
use std::cmp::Reverse;

/// Groups that are shown: those that have committed last.
const SHOWN_MAX: usize = 1000;

/// From so many percent of a bound on, the status page warns.
const WARNING_PERCENT: u64 = 90;

#[derive(Debug, Serialize)]
pub(super) struct Group<'a> {
    name: &'a str,
    offset: i64,
    lag: i64,
    committed_ms: i64,
}

/// The part of the status that is about groups.
#[derive(Debug, Serialize)]
pub(super) struct Groups<'a> {
    /// Groups with a committed offset.
    count: usize,
    /// Empty unless this node leads.
    shown: Vec<Group<'a>>,
    warnings: Vec<String>,
}

/// A space that groups take: its label, its bytes, its bound, and what happens when it is full.
type Space = (&'static str, u64, Option<u64>, &'static str);

fn spaces(report: &GroupReport) -> [Space; 3] {
    let bytes = |count: usize| count as u64;
    [
        (
            "offsets",
            bytes(report.offsets.bytes()),
            Some(bytes(GroupOffsets::BYTES_MAX)),
            "new groups cannot commit. Delete unused ones with `quorate group delete`",
        ),
        (
            "members",
            bytes(report.members_bytes),
            Some(bytes(GroupMembers::BYTES_MAX)),
            "further groups rebalance after each change of the leader",
        ),
        (
            "log",
            report.log_bytes,
            report.log_bytes_max,
            "no group can commit. Raise log.max.bytes, or let the log be compacted",
        ),
    ]
}

fn shown(report: &GroupReport) -> Vec<Group<'_>> {
    let Some((earliest, latest)) = report.range else {
        return Vec::new();
    };
    let groups = report.offsets.iter().map(|(name, committed)| Group {
        name,
        offset: committed.offset.0,
        lag: (latest.0 - committed.offset.max(earliest).0).max(0),
        committed_ms: committed.time_ms,
    });
    let mut groups: Vec<Group<'_>> = groups.collect();
    groups.sort_by_key(|group| Reverse(group.committed_ms));
    groups.truncate(SHOWN_MAX);
    groups.sort_by_key(|group| group.name);
    groups
}

impl<'a> Groups<'a> {
    pub(super) fn of(report: &'a GroupReport) -> Self {
        let warning = |(space, bytes, max, then): Space| {
            let max = max.filter(|max| bytes >= max / 100 * WARNING_PERCENT)?;
            Some(format!(
                "Groups take {bytes} of {max} bytes of their space \"{space}\". \
                 At the bound, {then}."
            ))
        };
        Self {
            count: report.offsets.iter().count(),
            shown: shown(report),
            warnings: spaces(report).into_iter().filter_map(warning).collect(),
        }
    }
}

pub(super) fn write_groups(page: &mut Exposition, report: &GroupReport) {
    let help = "Consumer groups with a committed offset.";
    page.one(
        "quorate_groups",
        Kind::Gauge,
        help,
        report.offsets.iter().count(),
    );
    let name = "quorate_group_lag";
    let help = "Offsets between the committed offset of a group and the latest one, on the leader.";
    page.family(name, Kind::Gauge, help);
    for group in shown(report) {
        page.sample(name, &[("group", group.name)], group.lag);
    }
    let name = "quorate_group_bytes";
    page.family(
        name,
        Kind::Gauge,
        "Bytes that consumer groups take, by space.",
    );
    for (space, bytes, ..) in spaces(report) {
        page.sample(name, &[("space", space)], bytes);
    }
    let name = "quorate_group_bytes_max";
    page.family(name, Kind::Gauge, "The bound of each space that has one.");
    for (space, _, max, _) in spaces(report) {
        if let Some(max) = max {
            page.sample(name, &[("space", space)], max);
        }
    }
}
