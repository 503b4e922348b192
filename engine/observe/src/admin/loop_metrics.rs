//! The metrics and the problems of the event loops' placement on CPUs.

use super::exposition::{Exposition, Kind};
use crate::metrics::loops::{LoopStatus, Loops};
use quorate_raft::NodeId;
use quorate_wire::describe_quorum::DescribedProblem;

/// Returns a problem for each pinned loop that is not confined to its CPU. These problems stay
/// outside the node's list, because the released `ProblemKind` cannot gain a variant.
pub(super) fn problems(loops: &Loops, node_id: NodeId) -> Vec<DescribedProblem> {
    let problems = loops.threads().into_iter().filter_map(|thread| {
        Some(DescribedProblem {
            text: thread.misplacement()?,
            kind: "placement".to_owned(),
            node_id,
            address: format!("loop {}", thread.name),
        })
    });
    problems.collect()
}

/// Writes where each loop runs and how much CPU time it takes.
pub(super) fn write(page: &mut Exposition, loops: &[LoopStatus]) {
    let mut family = |name, kind, help, value: fn(&LoopStatus) -> String| {
        page.family(name, kind, help);
        for status in loops {
            page.sample(name, &[("loop", &status.name)], value(status));
        }
    };
    family(
        "quorate_loop_cpu",
        Kind::Gauge,
        "The CPU on which the loop last ran.",
        |status| status.cpu.to_string(),
    );
    family(
        "quorate_loop_pinned_cpu",
        Kind::Gauge,
        "The CPU that quorate.pin.cpus assigns to the loop, or -1.",
        |status| status.pinned_cpu.map_or("-1".into(), |cpu| cpu.to_string()),
    );
    family(
        "quorate_loop_allowed_cpus",
        Kind::Gauge,
        "The number of CPUs on which the kernel lets the loop run.",
        |status| status.allowed_count.to_string(),
    );
    family(
        "quorate_loop_cpu_seconds_total",
        Kind::Counter,
        "CPU time of the loop, including polling.",
        |status| status.usage.running.as_secs_f64().to_string(),
    );
    family(
        "quorate_loop_cpu_wait_seconds_total",
        Kind::Counter,
        "Time in which the loop was runnable but waited for a CPU.",
        |status| status.usage.waiting.as_secs_f64().to_string(),
    );
}
