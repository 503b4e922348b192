//! Explains why a replica has no leader. The log output, `/readyz` and clients use the same text.

use super::Replica;
use crate::problems::majority::LostMajority;
use quorate_raft::{Instant, RestoreGapState, Role};
use quorate_wire::problems::Problems;

const QUORUM_ALREADY_RESTORED_MESSAGE: &str = "this directory has only a backup, but its quorum \
    exists already: another node still has a log from an earlier restore of that backup, perhaps \
    with newer records. The node waits for a leader. To keep those records, see \"If the majority \
    is lost for good\" in docs/repair.md. To drop them, stop all nodes, move the data of each \
    aside, and restore again";

/// The cause that a node reports while it and its leader refuse each other.
pub const REFUSED_MESSAGE: &str = "this node does not follow the log of its last leader, because \
    one of them refuses the other. See the log output of both for the cause";

impl Replica {
    /// Returns why a node with a new directory has no quorum yet.
    #[must_use]
    pub fn bootstrap_wait_reason(&self, now: Instant) -> Option<String> {
        let raft = &self.raft;
        let has_leader = raft
            .following()
            .is_some_and(|leader| leader.fetch_deadline > now);
        if raft.awaits_existing_quorum() && !has_leader {
            if raft.history_id().restore_origin_id != 0 && !raft.voters().is_empty() {
                return Some(QUORUM_ALREADY_RESTORED_MESSAGE.to_owned());
            }
            return Some(if raft.voters().is_empty() {
                "waiting for the leader of the quorum that this node joins".to_owned()
            } else {
                "this directory is new, but its quorum exists already. The node waits \
                          for a leader, and does not vote. If the others have restored a backup, \
                          restore it here too. If a majority has lost its disks, see \"If the \
                          majority is lost for good\" in docs/repair.md"
                    .to_owned()
            });
        }
        if raft.restore_gap() == RestoreGapState::Agreed {
            let wait =
                "the restore waits until this node has extended its backup over the offset gap";
            return Some(match &self.snapshot_failures().reason {
                Some(reason) => format!("{wait}, which has failed: {reason}"),
                None => wait.to_owned(),
            });
        }
        let voters: Vec<String> = raft
            .voters_blocking_bootstrap(now)
            .iter()
            .filter_map(|(id, _)| raft.voters().get(*id))
            .map(|voter| {
                if voter.endpoint.is_known() {
                    format!("{}@{}", voter.key.id, voter.endpoint)
                } else {
                    format!("voter {}", voter.key.id)
                }
            })
            .collect();
        let is_restoring = raft.history_id().restore_origin_id != 0 && raft.history_id().id == 0;
        if voters.is_empty() && is_restoring && !has_leader && raft.role() != Role::Leader {
            let wait = "the restore waits for its first election. A majority of the voters must \
                        run, with the same backup and with clocks within 10 s of each other";
            return Some(wait.to_owned());
        }
        (!voters.is_empty()).then(|| {
            let voters = voters.join(",");
            format!(
                "waiting for {voters}: a new quorum begins when all its voters run \
                 (quorum.founding=all). If this node had data before, check that its volume is \
                 mounted"
            )
        })
    }

    /// Returns the unreachable voters if they leave this node without a majority. A node that has
    /// no quorum yet has lost nothing, and [`Self::bootstrap_wait_reason`] explains its state.
    #[must_use]
    pub fn diagnose_lost_majority(
        &self,
        now: Instant,
        problems: &Problems,
    ) -> Option<LostMajority> {
        LostMajority::detect(now, &self.raft, problems)
            .filter(|_| self.bootstrap_wait_reason(now).is_none())
    }

    /// Returns what keeps this node itself from electing or following a leader. Faults of its peers
    /// are in the node's list of problems instead.
    #[must_use]
    pub fn election_blocked_reason(&self, now: Instant) -> Option<String> {
        if self.election_write_retry_at().is_some() {
            return Some("the disk has no space for this node's vote. Free disk space".to_owned());
        }
        let wait = (self.raft.role() != Role::Leader).then(|| self.bootstrap_wait_reason(now))?;
        wait.or_else(|| self.raft.is_refused().then(|| REFUSED_MESSAGE.to_owned()))
    }
}
