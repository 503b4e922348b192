//! Forgets the addresses and identities of nodes that have left for good.
//!
//! Observers may come with a new id at each deployment, so tables by node id would grow for as long
//! as the process runs. A node that returns introduces itself again. Nothing here touches the log,
//! or the record of which directory holds a voter id.

use super::RaftLoop;
use quorate_raft::{Instant, NodeId};
use quorate_replica::Now;
use std::collections::BTreeSet;

/// The interval between two sweeps. A node is forgotten if two sweeps in a row have missed it.
const SWEEP_INTERVAL_MS: u64 = 600_000;

#[derive(Default)]
pub(super) struct DepartedNodeSweep {
    next_sweep_at: Instant,
    /// The nodes that were present at the previous sweep.
    present_before: BTreeSet<NodeId>,
}

impl DepartedNodeSweep {
    /// Returns the nodes to keep, given those that are `present` now.
    fn sweep(&mut self, now: Instant, present: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        self.next_sweep_at = now.plus_ms(SWEEP_INTERVAL_MS);
        let mut kept = std::mem::replace(&mut self.present_before, present);
        kept.extend(&self.present_before);
        kept
    }
}

impl RaftLoop {
    pub(super) fn forget_departed_nodes(&mut self, now: Now) {
        if now.instant < self.peer_problems.departed_nodes.next_sweep_at {
            return;
        }
        let member = &mut self.quorum_member;
        let raft = member.replica.raft();
        let connected = self.raft_service.connected_peers();
        let mut present: BTreeSet<_> = connected.map(|(_, one)| one.replica.id).collect();
        present.extend(raft.voters().voters().iter().map(|voter| voter.key.id));
        present.extend(raft.leader_id());
        present.extend(member.service.nodes_in_contact(now, &member.replica));
        let kept = (self.peer_problems.departed_nodes).sweep(now.instant, present);
        // Negative ids stand for bootstrap servers and probes, of which there are few.
        let is_kept = |id: NodeId| id < 0 || kept.contains(&id);
        member.service.directory_mut().retain_nodes(is_kept);
        self.peers.retain_nodes(is_kept);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_forgotten_by_the_second_sweep_that_misses_it() {
        let mut sweep = DepartedNodeSweep::default();
        let mut kept = |present: &[NodeId]| {
            Vec::from_iter(sweep.sweep(Instant(0), present.iter().copied().collect()))
        };
        assert_eq!(kept(&[1, 7]), [1, 7]);
        assert_eq!(kept(&[1, 8]), [1, 7, 8]);
        assert_eq!(kept(&[1]), [1, 8]);
    }
}
