//! Reports voters that have returned with a new data directory. They serve requests, so the quorum
//! looks healthy, but their votes do not count and the next failure may stop it.

use quorate_raft::{Instant, Raft, ReplicaKey};
use quorate_wire::problems::{Problem, ProblemKind, Problems};

const CHECK_INTERVAL_MS: u64 = 500;

#[derive(Default)]
pub(super) struct WipedVoterReporter {
    problems: Problems,
    /// The reported voters, with the lost directories that the voter set names.
    reported_voters: Vec<ReplicaKey>,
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
        let voters = || raft.voters().voters().iter().map(|voter| voter.key);
        // A promotion replaces the lost directory, and must end the report at once.
        let is_replaced = |reported: &ReplicaKey| !voters().any(|key| key == *reported);
        if now < self.next_check_at && !self.reported_voters.iter().any(is_replaced) {
            return;
        }
        self.next_check_at = now.plus_ms(CHECK_INTERVAL_MS);
        let wiped_ids = Vec::from_iter(raft.voters_with_wrong_directory(now));
        for reported in &self.reported_voters {
            if !wiped_ids.contains(&reported.id) {
                self.problems.resolve(ProblemKind::Refused, reported.id);
            }
        }
        self.reported_voters = voters().filter(|key| wiped_ids.contains(&key.id)).collect();
        for id in wiped_ids {
            let ids = Vec::from_iter(voters().map(|key| key.id.to_string())).join(",");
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
