//! Reports the lag and the storage use of consumer groups in the metrics and on the status page.

use super::exposition::{Exposition, Kind};
use quorate_replica::replica::GroupReport;
use quorate_storage::{GroupMembers, GroupOffsets};
use serde::Serialize;
use std::cmp::Reverse;

/// The maximum number of consumer groups to report. Those with the most recent commits are chosen.
const REPORTED_GROUPS_MAX: usize = 1000;

/// The percentage of a storage limit at which the status page shows a warning.
const WARNING_PERCENT: u64 = 90;

#[derive(Debug, Serialize)]
pub(super) struct Group<'a> {
    name: &'a str,
    offset: i64,
    lag: i64,
    committed_ms: i64,
}

/// The consumer group section of `/api/status`.
#[derive(Debug, Serialize)]
pub(super) struct Groups<'a> {
    /// The number of groups with a committed offset.
    count: usize,
    /// The offsets and lag of the most recently active groups. Empty unless this node leads.
    shown: Vec<Group<'a>>,
    warnings: Vec<String>,
}

/// A storage quota for consumer groups: its label, the bytes used, the limit, and the consequence
/// of reaching the limit.
type Space = (&'static str, u64, Option<u64>, &'static str);

fn spaces(report: &GroupReport) -> [Space; 3] {
    let bytes = |count: usize| count as u64;
    [
        (
            "offsets",
            bytes(report.offsets.bytes()),
            Some(bytes(GroupOffsets::BYTES_MAX)),
            "new groups cannot commit offsets. Delete unused groups with `quorate group delete`",
        ),
        (
            "members",
            bytes(report.members_bytes),
            Some(bytes(GroupMembers::BYTES_MAX)),
            "additional groups rebalance after each leader change",
        ),
        (
            "log",
            report.log_bytes,
            report.log_bytes_max,
            "no group can commit. Raise log.max.bytes, or let the log be compacted",
        ),
    ]
}

fn reported_groups(report: &GroupReport) -> Vec<Group<'_>> {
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
    groups.truncate(REPORTED_GROUPS_MAX);
    groups.sort_by_key(|group| group.name);
    groups
}

impl<'a> Groups<'a> {
    pub(super) fn of(report: &'a GroupReport) -> Self {
        let warning = |(space, bytes, max, then): Space| {
            let max = max.filter(|max| bytes >= max / 100 * WARNING_PERCENT)?;
            Some(format!(
                "Consumer groups use {bytes} of {max} bytes of their space \"{space}\". At the \
                 limit, {then}."
            ))
        };
        Self {
            count: report.offsets.iter().count(),
            shown: reported_groups(report),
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
    let help =
        "Consumer group lag on the leader: the latest offset minus the group's committed offset.";
    page.family(name, Kind::Gauge, help);
    for group in reported_groups(report) {
        page.sample(name, &[("group", group.name)], group.lag);
    }
    let name = "quorate_group_bytes";
    page.family(
        name,
        Kind::Gauge,
        "Bytes used by consumer groups, by storage space.",
    );
    for (space, bytes, ..) in spaces(report) {
        page.sample(name, &[("space", space)], bytes);
    }
    let name = "quorate_group_bytes_max";
    page.family(
        name,
        Kind::Gauge,
        "Size limit in bytes of each storage space for consumer groups that has a limit.",
    );
    for (space, _, max, _) in spaces(report) {
        if let Some(max) = max {
            page.sample(name, &[("space", space)], max);
        }
    }
}
