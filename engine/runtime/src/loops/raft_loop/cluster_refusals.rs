//! Notices that this node belongs to another cluster than the voters.

use quorate_raft::{ErrorCode, NodeId, Raft, Response, VoterSet, is_probe_peer_id};
use std::collections::BTreeSet;

/// Tracks which peers have rejected this node's cluster id, and whether any has accepted it.
#[derive(Default)]
pub(super) struct ClusterIdRejections {
    rejecting_peers: BTreeSet<NodeId>,
    has_any_peer_accepted: bool,
}

impl ClusterIdRejections {
    /// Returns whether the voters may have moved and left their logged addresses to another
    /// cluster. A voter has then moved itself, and an observer has new bootstrap servers.
    pub(super) fn voters_may_have_moved(&self, raft: &Raft) -> bool {
        let is_moving = match raft.voters().get(raft.node_id()) {
            Some(logged) => logged.endpoint != raft.introduction().endpoint,
            None => self.rejecting_peers.iter().all(|id| *id >= 0),
        };
        is_moving && raft.has_voters_in_log()
    }

    /// Records a response. Returns the peers that rejected the cluster id if they form a majority
    /// of `voters` and no peer has ever accepted it.
    ///
    /// A stray node counts only once, even if it also responds under a bootstrap server id. An
    /// observer that knows no voters counts its bootstrap servers instead.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        response: &Response,
        voters: &VoterSet,
    ) -> Option<BTreeSet<NodeId>> {
        // Probes reach the same nodes again, or old addresses that another cluster may now use.
        if is_probe_peer_id(from) {
            return None;
        }
        if response.error() != ErrorCode::INCONSISTENT_CLUSTER_ID {
            self.has_any_peer_accepted = true;
            return None;
        }
        if self.rejecting_peers.insert(from) {
            tracing::error!(
                peer = from,
                "a peer belongs to another cluster. Compare cluster.id in the meta.properties of \
                 both nodes"
            );
        }
        let knows_none = voters.voters().is_empty();
        let counts = |id: &&NodeId| knows_none || voters.get(**id).is_some();
        let refusing: BTreeSet<NodeId> = self
            .rejecting_peers
            .iter()
            .filter(counts)
            .copied()
            .collect();
        (!self.has_any_peer_accepted && refusing.len() >= voters.majority()).then_some(refusing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{Endpoint, EpochResponse, LeaderInfo, ReplicaKey, Voter};

    fn voters() -> VoterSet {
        let endpoint = Endpoint {
            host: "h".into(),
            port: 1,
        };
        let voter = |id| Voter {
            key: ReplicaKey::of(id),
            endpoint: endpoint.clone(),
        };
        VoterSet::new((1..=3).map(voter).collect())
    }

    fn answer(error: ErrorCode) -> Response {
        Response::BeginQuorumEpoch(EpochResponse {
            error,
            leader: LeaderInfo::default(),
        })
    }

    #[test]
    fn wrong_cluster_is_reported_only_if_a_majority_refuses_and_no_voter_accepts() {
        let refusal = answer(ErrorCode::INCONSISTENT_CLUSTER_ID);
        let mut stray = ClusterIdRejections::default();
        // The same voter again, which is a bootstrap server as well.
        for id in [2, 2, -2] {
            assert_eq!(stray.on_response(id, &refusal, &voters()), None);
        }
        let refusing = stray.on_response(3, &refusal, &voters());
        assert_eq!(refusing, Some(BTreeSet::from([2, 3])));
        let mut rightful = ClusterIdRejections::default();
        let taken = answer(ErrorCode::NONE);
        for (id, response) in [(2, &taken), (3, &refusal), (2, &refusal)] {
            assert_eq!(rightful.on_response(id, response, &voters()), None);
        }
        let mut observer = ClusterIdRejections::default();
        let refusing = observer.on_response(-2, &refusal, &VoterSet::default());
        assert_eq!(refusing, Some(BTreeSet::from([-2])));
    }
}
