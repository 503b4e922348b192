//! The gauges that show whether the quorum can make progress, for the alerting rules.

use super::exposition::{Exposition, MetricType};
use super::inquiry::{NodeStatus, StatusDetails};

pub(super) fn write_quorum_metrics(
    page: &mut Exposition,
    status: &NodeStatus,
    details: &StatusDetails,
) {
    for (name, help, value) in [
        (
            "quorate_voters",
            "Voters of the quorum, as far as this node knows.",
            status.voters.voters().len(),
        ),
        (
            "quorate_uncounted_voters",
            "Voters that run with a new data directory, so that their votes do not count.",
            details.voters_with_wrong_directory,
        ),
        (
            "quorate_majority_lost",
            "1 if this node has no working leader, and cannot reach a majority of the voters.",
            usize::from(details.lost_majority.is_some()),
        ),
        (
            "quorate_reassignment_in_progress",
            "1 while a change of the voters has begun and has not finished.",
            usize::from(!status.targets.is_empty()),
        ),
        (
            "quorate_unflushed_bytes_max",
            "The value of log.unflushed.max.bytes, at which the node slows down its clients.",
            details.unflushed_bytes_max,
        ),
    ] {
        page.write_single_metric(name, MetricType::Gauge, help, value as u64);
    }
    let name = "quorate_slow_part";
    let help = "1 for each CPU, disk or link of a voter that this node has found to be slow.";
    page.begin_family(name, MetricType::Gauge, help);
    for slow in &details.slow_parts {
        let node = slow.node_id.to_string();
        let peer = slow.peer_id.map_or("all".to_owned(), |id| id.to_string());
        let labels = [("node", &*node), ("part", &slow.part), ("peer", &peer)];
        let label_count = if slow.part == "link" { 3 } else { 2 };
        page.write_sample(name, &labels[..label_count], 1);
    }
}
