//! Reports the lag and the storage use of consumer groups in the metrics and on the status page.
//!
//! The admin listener has no logins, so it names only the groups that `User:ANONYMOUS` may list.

use super::exposition::{Exposition, MetricType};
use quorate_replica::replica::ConsumerGroupReport;
use quorate_security::Guard;
use quorate_storage::{GroupMembers, GroupOffsets};
use serde::Serialize;
use std::cmp::Reverse;

/// The maximum number of consumer groups to report. Those with the most recent commits are chosen.
const REPORTED_GROUPS_MAX: usize = 1000;

/// The percentage of a storage limit at which the status page shows a warning.
const QUOTA_WARNING_PERCENT: u64 = 90;

#[derive(Debug, Serialize)]
pub(super) struct ConsumerGroupStatus<'a> {
    name: &'a str,
    offset: i64,
    lag: i64,
    committed_ms: i64,
}

/// The consumer group section of `/api/status`.
#[derive(Debug, Serialize)]
pub(super) struct ConsumerGroupsSection<'a> {
    /// The number of groups with a committed offset.
    count: usize,
    /// The offsets and lag of the most recently active groups. Empty unless this node leads.
    shown: Vec<ConsumerGroupStatus<'a>>,
    warnings: Vec<String>,
}

/// A storage quota for consumer groups: its label, the bytes used, the limit, and the consequence
/// of reaching the limit.
type QuotaUsage = (&'static str, u64, Option<u64>, &'static str);

fn quota_usages(report: &ConsumerGroupReport) -> [QuotaUsage; 3] {
    let bytes = |count: usize| count as u64;
    [
        (
            "offsets",
            bytes(report.offsets.encoded_bytes()),
            Some(bytes(GroupOffsets::BYTES_MAX)),
            "new groups cannot commit offsets. Delete unused groups with `quorate group delete`",
        ),
        (
            "members",
            bytes(report.membership_bytes),
            Some(bytes(GroupMembers::ENCODED_BYTES_MAX)),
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

fn most_recently_active_groups<'a>(
    report: &'a ConsumerGroupReport,
    guard: Option<&Guard>,
) -> Vec<ConsumerGroupStatus<'a>> {
    let Some((earliest, latest)) = report.log_offset_range else {
        return Vec::new();
    };
    let groups = report
        .offsets
        .iter()
        .filter(|(name, _)| guard.is_none_or(|guard| guard.is_group_public(name)))
        .map(|(name, committed)| ConsumerGroupStatus {
            name,
            offset: committed.offset.0,
            lag: (latest.0 - committed.offset.max(earliest).0).max(0),
            committed_ms: committed.time_ms,
        });
    let mut groups: Vec<ConsumerGroupStatus<'_>> = groups.collect();
    groups.sort_by_key(|group| Reverse(group.committed_ms));
    groups.truncate(REPORTED_GROUPS_MAX);
    groups.sort_by_key(|group| group.name);
    groups
}

impl<'a> ConsumerGroupsSection<'a> {
    pub(super) fn from_report(report: &'a ConsumerGroupReport, guard: Option<&Guard>) -> Self {
        let warning = |(space, bytes, max, then): QuotaUsage| {
            let expired = match space {
                "offsets" => report.expired_offset_bytes as u64,
                _ => 0,
            };
            let max = max.filter(|max| bytes - expired >= max / 100 * QUOTA_WARNING_PERCENT)?;
            Some(format!(
                "Consumer groups use {bytes} of {max} bytes of their space \"{space}\". At the \
                 limit, {then}."
            ))
        };
        Self {
            count: report.offsets.iter().count(),
            shown: most_recently_active_groups(report, guard),
            warnings: quota_usages(report)
                .into_iter()
                .filter_map(warning)
                .collect(),
        }
    }
}

pub(super) fn write_group_metrics(
    page: &mut Exposition,
    report: &ConsumerGroupReport,
    guard: Option<&Guard>,
) {
    let help = "Consumer groups with a committed offset.";
    page.write_single_metric(
        "quorate_groups",
        MetricType::Gauge,
        help,
        report.offsets.iter().count(),
    );
    let name = "quorate_group_lag";
    let help =
        "Consumer group lag on the leader: the latest offset minus the group's committed offset.";
    page.begin_family(name, MetricType::Gauge, help);
    let groups = most_recently_active_groups(report, guard);
    for group in &groups {
        page.write_sample(name, &[("group", group.name)], group.lag);
    }
    let name = "quorate_group_commit_time_seconds";
    let help = "Unix time of a consumer group's last stored commit, on the leader.";
    page.begin_family(name, MetricType::Gauge, help);
    for group in &groups {
        page.write_sample(name, &[("group", group.name)], group.committed_ms / 1000);
    }
    let name = "quorate_group_expired_bytes";
    let help = "Bytes of unused consumer groups that make room for new ones when needed.";
    page.begin_family(name, MetricType::Gauge, help);
    page.write_sample(name, &[("space", "offsets")], report.expired_offset_bytes);
    let name = "quorate_group_bytes";
    page.begin_family(
        name,
        MetricType::Gauge,
        "Bytes used by consumer groups, by storage space.",
    );
    for (space, bytes, ..) in quota_usages(report) {
        page.write_sample(name, &[("space", space)], bytes);
    }
    let name = "quorate_group_bytes_max";
    page.begin_family(
        name,
        MetricType::Gauge,
        "Size limit in bytes of each storage space for consumer groups that has a limit.",
    );
    for (space, _, max, _) in quota_usages(report) {
        if let Some(max) = max {
            page.write_sample(name, &[("space", space)], max);
        }
    }
}
