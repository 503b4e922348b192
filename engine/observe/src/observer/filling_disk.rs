//! Warns before the log has filled its disk.

use quorate_problems::{Problem, ProblemKind, Problems};
use quorate_raft::Instant;
use quorate_replica::replica::Replica;

/// Between two reports: a problem that nobody repeats counts as over.
const REPORT_EVERY_MS: u64 = 10_000;

/// Compares the free space with what the log takes.
#[derive(Default)]
pub(super) struct FillingDisk {
    problems: Problems,
    next_poll: Instant,
}

impl FillingDisk {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            problems,
            ..Self::default()
        }
    }

    /// Called once a turn. Costs a comparison unless it is time to look. `free`: bytes, if known.
    pub(super) fn watch(&mut self, now: Instant, replica: &Replica, free: Option<u64>) {
        if now < self.next_poll {
            return;
        }
        self.next_poll = now.plus_ms(REPORT_EVERY_MS);
        let snapshot = replica.log_keeping().snapshot_bytes;
        let log = replica.batch_bytes();
        let free = free.map(|free| free + replica.snapshot_room());
        if free.is_none_or(|free| free >= room_needed(log, snapshot)) {
            return;
        }
        let raft = replica.raft();
        let voters = raft.located_voters();
        let voter = voters.get(raft.node_id());
        let address = voter.map(|voter| voter.endpoint.to_string());
        let problem = Problem::new(
            ProblemKind::FillingDisk,
            raft.node_id(),
            address.unwrap_or_default(),
            "the log will soon have filled its disk. Free disk space, or keep fewer records \
                   (see \"Disk space\" in docs/operations.md)",
        );
        self.problems.report(now, problem);
    }
}

/// Room for a quarter more of log, and for the next snapshot.
fn room_needed(log: u64, snapshot: u64) -> u64 {
    (log + snapshot) / 4 + snapshot
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_needs_room_to_grow_and_for_its_next_snapshot() {
        assert_eq!(room_needed(0, 0), 0);
        assert_eq!(room_needed(4000, 0), 1000);
        assert_eq!(room_needed(3000, 1000), 2000);
    }
}
