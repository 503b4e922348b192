//! Writes the counters of the raft loop for `/metrics`.

use super::exposition::{Exposition, MetricType};
use crate::metrics::{ROLES, RaftMetrics};

pub(super) fn write_raft_loop_metrics(page: &mut Exposition, raft: &RaftMetrics) {
    let name = "quorate_state_changes_total";
    let help = "Changes of state, by new state and reason. Elections are the changes to \
                prospective.";
    page.begin_family(name, MetricType::Counter, help);
    for (state, counters) in ROLES.iter().zip(&raft.transitions) {
        page.write_named_counters(name, &[("state", state)], "reason", counters);
    }
    let name = "quorate_refused_requests_total";
    page.begin_family(
        name,
        MetricType::Counter,
        "Requests that got an error response, by error.",
    );
    for (error, count) in raft.refusals.read() {
        let code = error.0.to_string();
        page.write_sample(name, &[("error", error.name()), ("code", &code)], count);
    }
    for (name, help, counter) in [
        (
            "quorate_appended_batches_total",
            "Batches appended as leader.",
            &raft.append_batches,
        ),
        (
            "quorate_appended_records_total",
            "Records appended as leader.",
            &raft.append_records,
        ),
        (
            "quorate_appended_bytes_total",
            "Bytes of batches appended as leader.",
            &raft.append_bytes,
        ),
        (
            "quorate_fetched_records_total",
            "Records fetched from a leader.",
            &raft.fetch_records,
        ),
        (
            "quorate_conflicts_total",
            "Messages that conflict with the state of this node. Any value above 0 needs \
             attention: see docs/monitoring.md.",
            &raft.conflicts,
        ),
        (
            "quorate_log_read_faults_total",
            "Reads of the log that found damage on this node's disk.",
            &raft.read_faults,
        ),
        (
            "quorate_log_truncations_total",
            "Truncations of the log because it diverged from the leader's log.",
            &raft.truncations,
        ),
        (
            "quorate_loop_turns_total",
            "Iterations of the raft loop.",
            &raft.turns,
        ),
        (
            "quorate_ring_enters_total",
            "System calls made by the raft loop's I/O engine.",
            &raft.ring.enters,
        ),
        (
            "quorate_ring_submissions_total",
            "Operations that the raft loop submitted to the kernel.",
            &raft.ring.submissions,
        ),
        (
            "quorate_ring_completions_total",
            "Operations of the raft loop that completed.",
            &raft.ring.completions,
        ),
        (
            "quorate_ring_wakes_total",
            "Waits of the raft loop that another thread interrupted.",
            &raft.ring.wakes,
        ),
        (
            "quorate_ring_overflows_total",
            "Iterations in which the raft loop's completion queue was too small.",
            &raft.ring.overflows,
        ),
    ] {
        page.write_single_metric(name, MetricType::Counter, help, counter.get());
    }
}
