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
}
