//! Reports voters that have returned with a new data directory. They serve requests, so the quorum
//! looks healthy, but their votes do not count and the next failure may stop it.

use quorate_problems::{Problem, ProblemKind, Problems};
use quorate_raft::{Instant, NodeId, Raft};

const CHECK_INTERVAL_MS: u64 = 500;

#[derive(Default)]
pub(super) struct WipedVoterReporter {
    problems: Problems,
    reported_voters: Vec<NodeId>,
    next_check_at: Instant,
}

impl WipedVoterReporter {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            problems,
            ..Self::default()
        }
    }

    pub(super) fn report_if_due(&mut self, now: Instant, raft: &Raft) {
        if now < self.next_check_at {
            return;
        }
        self.next_check_at = now.plus_ms(CHECK_INTERVAL_MS);
        let before = std::mem::replace(
            &mut self.reported_voters,
            raft.voters_with_wrong_directory(now).collect(),
        );
        for id in before
            .into_iter()
            .filter(|id| !self.reported_voters.contains(id))
        {
            self.problems.resolve(ProblemKind::Refused, id);
        }
        for &id in &self.reported_voters {
            let voters = raft.voters().voters().iter();
            let ids = Vec::from_iter(voters.map(|voter| voter.key.id.to_string())).join(",");
            let text = format!(
                "it has a new data directory, so it only observes, and the quorum tolerates one \
                 failure less. At its old address, it regains its vote by itself once all other \
                 voters are in sync. Otherwise, if its old directory is lost, run: quorate quorum \
                 reassign --voters {ids}"
            );
            let address = raft.voter_address(id).map(ToString::to_string);
            let problem = Problem::new(ProblemKind::Refused, id, address.unwrap_or_default(), text);
            self.problems.report(now, problem);
        }
    }
}
