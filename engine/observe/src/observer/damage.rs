//! Names the records that the disks of this node and of its followers cannot give.

use quorate_problems::{Problem, ProblemKind, Problems};
use quorate_raft::{Instant, NodeId, OffsetRange, Raft};
use quorate_replica::replica::{RepairState, Replica};

/// Between two reports of the same damage: a problem that nobody repeats counts as over.
const REPORT_EVERY_MS: u64 = 10_000;

/// Reports damaged records.
#[derive(Default)]
pub(super) struct Damage {
    problems: Problems,
    own: Option<OffsetRange>,
    next_report: Instant,
}

impl Damage {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            problems,
            ..Self::default()
        }
    }

    /// Called once a turn. Costs two comparisons unless it is time to report.
    pub(super) fn watch(&mut self, now: Instant, replica: &Replica) {
        let raft = replica.raft();
        let own = raft.damaged_records();
        if own == self.own && now < self.next_report {
            return;
        }
        self.own = own;
        self.next_report = now.plus_ms(REPORT_EVERY_MS);
        let lacks = replica.log_keeping().repair == RepairState::Lacking;
        if let Some(quorum) = raft.describe(now) {
            for voter in &quorum.voters {
                let id = voter.replica.id;
                let lacks = lacks && id == raft.node_id();
                self.report(now, raft, id, voter.trouble.damaged, lacks);
            }
        } else {
            self.report(now, raft, raft.node_id(), own, lacks);
        }
    }

    /// `lacks`: no other voter that responds has the records.
    fn report(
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
        let voters = raft.located_voters();
        let voter = voters.get(id).filter(|voter| voter.endpoint.is_known());
        let address = voter.map(|voter| voter.endpoint.to_string());
        let last = end.0 - 1;
        let follows = match lacks {
            true => {
                "No other voter that responds has these records, so they stay as they are. \
                     Start the other voters, or see"
            }
            false => "The node takes these records from another voter. If this lasts, see",
        };
        let problem = Problem::new(
            ProblemKind::DamagedLog,
            id,
            address.unwrap_or_default(),
            format!(
                "cannot read offsets {first} to {last} from its disk. {follows} \"Damage\" in \
                 docs/operations.md"
            ),
        );
        self.problems.report(now, problem);
    }
}
