//! Reports damaged records on this node and its followers, and low disk space.

use quorate_raft::{Instant, NodeId, OffsetRange, Raft};
use quorate_replica::replica::{RepairState, Replica};
use quorate_wire::problems::{Problem, ProblemKind, Problems};

/// The interval at which ongoing problems are reported again, so that they do not expire.
const REPORT_INTERVAL_MS: u64 = 10_000;

#[derive(Default)]
pub(super) struct DiskProblemReporter {
    problems: Problems,
    local_damaged_range: Option<OffsetRange>,
    next_report_at: Instant,
}

impl DiskProblemReporter {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            problems,
            ..Self::default()
        }
    }

    /// Reports disk problems periodically and whenever the local damage changes. Called in every
    /// full iteration, and costs two comparisons if nothing is due.
    pub(super) fn report_if_due(
        &mut self,
        now: Instant,
        replica: &Replica,
        free_bytes: Option<u64>,
    ) {
        let raft = replica.raft();
        let own = raft.damaged_records();
        if own == self.local_damaged_range && now < self.next_report_at {
            return;
        }
        self.local_damaged_range = own;
        self.next_report_at = now.plus_ms(REPORT_INTERVAL_MS);
        let needed = free_space_needed(
            replica.batch_bytes_on_disk(),
            replica.log_keeping().snapshot_bytes,
        );
        let is_filling =
            free_bytes.is_some_and(|free| free + replica.reserved_snapshot_bytes() < needed);
        if is_filling || replica.is_disk_full() {
            let cause = if replica.is_disk_full() {
                "its disk is full, so it cannot help to commit records"
            } else {
                "the log will soon fill its disk"
            };
            let text = format!(
                "{cause}. Free disk space, or keep fewer records (see \"Disk space\" in \
                 docs/retention.md)"
            );
            let id = raft.node_id();
            let problem = Problem::new(ProblemKind::FillingDisk, id, node_address(raft, id), text);
            self.problems.report(now, problem);
        }
        let lacks = replica.log_keeping().repair == RepairState::Lacking;
        if let Some(quorum) = raft.describe(now) {
            for voter in &quorum.voters {
                let id = voter.replica.id;
                let lacks = lacks && id == raft.node_id();
                self.report_damaged_range(now, raft, id, voter.trouble.damaged, lacks);
            }
        } else {
            self.report_damaged_range(now, raft, raft.node_id(), own, lacks);
        }
    }

    /// Reports the damaged range of node `id`, if any. `lacks` means that no reachable voter has
    /// those records.
    fn report_damaged_range(
        &self,
        now: Instant,
        raft: &Raft,
        id: NodeId,
        damaged: Option<OffsetRange>,
        lacks: bool,
    ) {
        let Some(OffsetRange { first, end }) = damaged else {
            return;
        };
        let last = end.0 - 1;
        let follows = if lacks {
            "No other voter that responds has these records, so they cannot be repaired. \
                 Start the other voters, or see"
        } else {
            "The node is repairing these records from another voter. If the problem persists, \
                 see"
        };
        let problem = Problem::new(
            ProblemKind::DamagedLog,
            id,
            node_address(raft, id),
            format!(
                "cannot read offsets {first} to {last} from its disk. {follows} \"Damage\" in \
                 docs/repair.md"
            ),
        );
        self.problems.report(now, problem);
    }
}

fn node_address(raft: &Raft, id: NodeId) -> String {
    let voters = raft.voters_with_current_addresses();
    let voter = voters.get(id).filter(|voter| voter.endpoint.is_known());
    let address = voter.map(|voter| voter.endpoint.to_string());
    address.unwrap_or_default()
}

/// Returns the free space needed for 25 % more data plus the next snapshot.
fn free_space_needed(log: u64, snapshot: u64) -> u64 {
    (log + snapshot) / 4 + snapshot
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_disk_space_covers_log_growth_and_the_next_snapshot() {
        assert_eq!(free_space_needed(0, 0), 0);
        assert_eq!(free_space_needed(4000, 0), 1000);
        assert_eq!(free_space_needed(3000, 1000), 2000);
    }
}
