//! Reports voters that have returned with a new data directory. They serve requests, so the quorum
//! looks healthy, but their votes do not count and the next failure may stop it.

use quorate_problems::{Problem, ProblemKind, Problems};
use quorate_raft::{Instant, NodeId, Raft};

const CHECK_INTERVAL_MS: u64 = 500;

#[derive(Default)]
pub(super) struct UncountedVoters {
    problems: Problems,
    reported: Vec<NodeId>,
    next_check: Instant,
}

impl UncountedVoters {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            problems,
            ..Self::default()
        }
    }

    pub(super) fn watch(&mut self, now: Instant, raft: &Raft) {
        if now < self.next_check {
            return;
        }
        self.next_check = now.plus_ms(CHECK_INTERVAL_MS);
        let before = std::mem::replace(&mut self.reported, raft.uncounted_voters(now).collect());
        for id in before.into_iter().filter(|id| !self.reported.contains(id)) {
            self.problems.resolve(ProblemKind::Refused, id);
        }
        for &id in &self.reported {
            let voters = raft.voters().voters().iter();
            let ids = Vec::from_iter(voters.map(|voter| voter.key.id.to_string())).join(",");
            let text = format!(
                "it has a new data directory, so it only observes, and the quorum tolerates one \
                 failure less. If its old directory is lost, run: quorate quorum reassign --voters \
                 {ids}"
            );
            let address = raft.address_of(id).map(ToString::to_string);
            let problem = Problem::new(ProblemKind::Refused, id, address.unwrap_or_default(), text);
            self.problems.report(now, problem);
        }
    }
}
