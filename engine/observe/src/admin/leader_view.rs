//! The leader's view of the quorum, for the status page of a follower.
//!
//! Only the leader knows the progress of all replicas, so the raft loop queries it while the status
//! page is open. The page uses the latest response, and waits briefly for a new one only if the
//! latest is missing or stale.

use super::inquiry::{LeaderQuorumView, NodeStatus};
use super::status::{Replica, voter_endpoint};
use quorate_raft::Offset;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartitionResponse, DescribedProblem, DescribedReplica,
};

/// The age after which the leader's response is no longer shown.
const STALE_AFTER_MS: u64 = 5_000;

/// Returns the replicas and problems that the leader reported, provided that the report is recent
/// and from the current leader.
pub(super) fn fresh_replicas_and_problems(
    status: &NodeStatus,
    view: &LeaderQuorumView,
) -> Option<(Vec<Replica>, Vec<DescribedProblem>)> {
    let (_, said) = view;
    is_fresh(status, view).then(|| (replica_rows(status, said), said.problems.clone()))
}

/// Returns whether the view is recent and from the current leader.
pub(super) fn is_fresh(status: &NodeStatus, (at, said): &LeaderQuorumView) -> bool {
    let is_current =
        status.leader.leader_id == Some(said.leader_id) && said.leader_epoch == status.epoch;
    status.hears_leader && is_current && status.at.ms_since(*at) < STALE_AFTER_MS
}

/// Converts the leader's response into rows for the status page. The clocks may differ, so ages are
/// relative to the leader's own last fetch timestamp, which is the time of its response.
fn replica_rows(status: &NodeStatus, partition: &DescribeQuorumPartitionResponse) -> Vec<Replica> {
    let voters = partition.current_voters.iter();
    let leader = voters
        .clone()
        .find(|voter| voter.replica_id == partition.leader_id);
    let now_ms = leader.map_or(-1, |leader| leader.last_fetch_timestamp);
    let leader_end = leader.map_or(Offset(-1), |leader| leader.log_end_offset);
    let ago = |at_ms: i64| {
        let is_known = at_ms >= 0 && now_ms >= 0;
        is_known.then(|| u64::try_from(now_ms.saturating_sub(at_ms)).unwrap_or(0))
    };
    let known = |offset: Offset| (offset.0 >= 0).then_some(offset.0);
    let replica = |replica: &DescribedReplica, is_voter| {
        let end = known(replica.log_end_offset);
        let lag = known(leader_end).zip(end);
        Replica {
            id: replica.replica_id,
            is_voter,
            is_leader: replica.replica_id == partition.leader_id,
            endpoint: voter_endpoint(status, replica.replica_id),
            log_end_offset: end,
            lag: lag.map(|(leader, end)| leader.saturating_sub(end).max(0)),
            last_fetch_ms_ago: ago(replica.last_fetch_timestamp),
            last_caught_up_ms_ago: ago(replica.last_caught_up_timestamp),
        }
    };
    let observers = partition.observers.iter();
    let observers = observers.map(|one| replica(one, false));
    voters
        .map(|one| replica(one, true))
        .chain(observers)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::health::tests::status;
    use super::*;
    use quorate_raft::Role;

    #[test]
    fn fetch_ages_are_computed_with_the_leaders_clock() {
        let replica = |replica_id, end, at| DescribedReplica {
            replica_id,
            log_end_offset: Offset(end),
            last_fetch_timestamp: at,
            last_caught_up_timestamp: at,
            ..DescribedReplica::default()
        };
        let partition = DescribeQuorumPartitionResponse {
            leader_id: 2,
            current_voters: vec![replica(1, 90, 4_000), replica(2, 100, 5_000)],
            observers: vec![replica(9, -1, -1)],
            ..DescribeQuorumPartitionResponse::default()
        };
        let replicas = replica_rows(&status(Role::Follower, Some(2)), &partition);
        let lags: Vec<_> = replicas.iter().map(|one| one.lag).collect();
        assert_eq!(lags, [Some(10), Some(0), None]);
        let fetched: Vec<_> = replicas.iter().map(|one| one.last_fetch_ms_ago).collect();
        assert_eq!(fetched, [Some(1_000), Some(0), None]);
        assert!(replicas[1].is_leader && !replicas[2].is_voter);
    }
}
