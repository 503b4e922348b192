//! The readiness check and the metrics of an embedded state machine.

use super::exposition::{Exposition, MetricType};
use super::health::Check;
use quorate_replica::replica::StateMachineReport;

/// Checks that the state machine has caught up. Divergence between voters is reported but does not
/// fail the check, because it is unknown which node is wrong.
pub(super) fn check_state_machine(report: StateMachineReport) -> Check {
    let StateMachineReport {
        name,
        version,
        applied_offset,
        has_caught_up,
        ..
    } = report;
    let note = match report.divergence_offset {
        Some(offset) => format!(". ALARM: the states of the voters differ at offset {offset}"),
        None if has_caught_up => String::new(),
        None => ", and has not caught up since its start".to_owned(),
    };
    Check::new(
        "state",
        has_caught_up,
        format!("{name}, version {version}, has reached offset {applied_offset}{note}"),
    )
}

pub(super) fn write_state_machine_metrics(page: &mut Exposition, report: StateMachineReport) {
    for (name, help, value) in [
        (
            "quorate_state_version",
            "Version of the state machine; 0 without one.",
            report.version.into(),
        ),
        (
            "quorate_state_lowest_version",
            "Active version of the state machine. All voters run this version or a later one.",
            report.active_version.into(),
        ),
        (
            "quorate_state_applied_offset",
            "End of the records that the state machine has applied (exclusive).",
            report.applied_offset.0,
        ),
        (
            "quorate_state_checked_offset",
            "Last offset at which this node's state hash matched that of a majority.",
            report.hash_verified_offset.0,
        ),
        (
            "quorate_state_differs",
            "1 while the alarm about differing states of the voters is active.",
            report.divergence_offset.is_some().into(),
        ),
    ] {
        page.write_single_metric(name, MetricType::Gauge, help, value);
    }
}
