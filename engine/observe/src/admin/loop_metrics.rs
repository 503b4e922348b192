//! The metrics and the problems of the event loops' placement on CPUs.

use super::exposition::{Exposition, MetricType};
use crate::metrics::loops::{LoopRegistry, LoopStatus};
use quorate_raft::NodeId;
use quorate_wire::problems::{Problem, ProblemKind};

/// Adds a problem to `problems` for each pinned loop that is not confined to its CPU.
///
/// These problems are not reported to the node's shared list, because the kernel knows at any time
/// whether they last, and because they do not concern the other nodes.
pub(super) fn with_placement_problems(
    mut problems: Vec<Problem>,
    loops: &LoopRegistry,
    node_id: NodeId,
) -> Vec<Problem> {
    for thread in loops.threads() {
        if let Some(text) = thread.describe_pinning_problem() {
            let address = format!("loop {}", thread.name);
            problems.push(Problem::new(ProblemKind::Placement, node_id, address, text));
        }
    }
    problems
}

/// Writes where each loop runs and how much CPU time it takes.
pub(super) fn write_loop_metrics(page: &mut Exposition, loops: &[LoopStatus]) {
    let mut family = |name, kind, help, value: fn(&LoopStatus) -> String| {
        page.begin_family(name, kind, help);
        for status in loops {
            page.write_sample(name, &[("loop", &status.name)], value(status));
        }
    };
    family(
        "quorate_loop_cpu",
        MetricType::Gauge,
        "The CPU on which the loop last ran.",
        |status| status.cpu.to_string(),
    );
    family(
        "quorate_loop_pinned_cpu",
        MetricType::Gauge,
        "The CPU that quorate.pin.cpus assigns to the loop, or -1.",
        |status| status.pinned_cpu.map_or("-1".into(), |cpu| cpu.to_string()),
    );
    family(
        "quorate_loop_allowed_cpus",
        MetricType::Gauge,
        "The number of CPUs on which the kernel lets the loop run.",
        |status| status.allowed_count.to_string(),
    );
    family(
        "quorate_loop_cpu_seconds_total",
        MetricType::Counter,
        "CPU time of the loop, including polling.",
        |status| status.usage.run_time.as_secs_f64().to_string(),
    );
    family(
        "quorate_loop_cpu_wait_seconds_total",
        MetricType::Counter,
        "Time in which the loop was runnable but waited for a CPU.",
        |status| status.usage.run_queue_time.as_secs_f64().to_string(),
    );
}
