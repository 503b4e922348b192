//! The JSON body of `/api/status`, used by the status page and available to scripts.
//!
//! This module only converts data and performs no I/O. Fields ending in `_ms` are timestamps in ms
//! since the Unix epoch, and fields ending in `_ms_ago` are ages.

use super::Facts;
use super::health::Check;
use super::inquiry::NodeStatus;
use quorate_raft::{Instant, NodeId, ReplicaDescription, Role};
use quorate_replica::problems::majority::LostMajority;
use quorate_wire::describe_quorum::DescribedProblem;
use quorate_wire::problems;
use serde::Serialize;

/// The response body of `/api/status`.
#[derive(Debug, Serialize)]
pub(super) struct Status<'a> {
    pub version: &'static str,
    pub node: Node<'a>,
    pub live: bool,
    pub ready: bool,
    pub checks: Vec<Check>,
    pub lost_majority: Option<LostMajorityJson<'a>>,
    /// Problems of the quorum that this node or its leader has noticed.
    pub problems: Vec<ProblemJson>,
    /// The state of the quorum, or `None` until the raft loop has responded for the first time.
    pub quorum: Option<Quorum>,
    pub groups: super::groups::ConsumerGroupsSection<'a>,
    pub loops: Vec<crate::metrics::loops::LoopStatus>,
    #[serde(flatten)]
    pub latency: crate::latency::LatencyReport,
}

#[derive(Debug, Serialize)]
pub(super) struct Node<'a> {
    pub id: NodeId,
    pub cluster_id: &'a str,
    pub directory_id: &'a str,
    pub started_ms: i64,
    pub now_ms: i64,
}

/// The reason why a node that reaches no majority of the voters cannot commit.
#[derive(Debug, Serialize)]
pub(super) struct LostMajorityJson<'a> {
    unreachable_voters: &'a [NodeId],
    summary: String,
    advice: String,
}

impl<'a> From<&'a LostMajority> for LostMajorityJson<'a> {
    fn from(lost: &'a LostMajority) -> Self {
        Self {
            unreachable_voters: &lost.unreachable_voters,
            summary: lost.summary(),
            advice: lost.advice(),
        }
    }
}

/// A problem as the status page and `quorum describe` show it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ProblemJson {
    /// The name of the problem's kind.
    pub kind: String,
    /// The node that the problem concerns.
    pub id: NodeId,
    /// The address of that node.
    pub address: String,
    /// A description for the operator.
    pub text: String,
}

impl From<DescribedProblem> for ProblemJson {
    fn from(problem: DescribedProblem) -> Self {
        Self {
            kind: problem.kind,
            id: problem.node_id,
            address: problem.address,
            text: problem.text,
        }
    }
}

/// Merges the local problems with the leader's, sorted and deduplicated.
pub(super) fn merge_problems(
    own: &[problems::Problem],
    of_leader: Vec<DescribedProblem>,
) -> Vec<ProblemJson> {
    let own = own.iter().map(DescribedProblem::from);
    let mut all: Vec<_> = own.chain(of_leader).map(ProblemJson::from).collect();
    all.sort();
    all.dedup();
    all
}

/// The quorum as this node sees it.
#[derive(Debug, Serialize)]
pub(super) struct Quorum {
    /// This node's Raft role.
    pub role: &'static str,
    pub is_voter: bool,
    pub epoch: i32,
    /// The leader's id, or -1 if unknown.
    pub leader_id: NodeId,
    /// The high watermark (exclusive), or -1 if unknown.
    pub high_watermark: i64,
    pub log_start_offset: i64,
    pub log_end_offset: i64,
    pub flushed_offset: i64,
    pub log: Log,
    /// The time of this node's last Raft state transition.
    pub changed_ms: i64,
    pub changed_reason: &'static str,
    /// Whether `replicas` comes from the leader. Otherwise it has only the voter list and this
    /// node's own progress.
    pub is_leaders_view: bool,
    pub replicas: Vec<Replica>,
    /// The target voters of an ongoing reassignment, or empty if there is none.
    pub target_voters: Vec<NodeId>,
}

/// The log's size, cleanup policy and snapshot state.
#[derive(Debug, Serialize)]
pub(super) struct Log {
    pub cleanup_policy: String,
    pub bytes: u64,
    /// The size of the newest snapshot, or 0 if there is none.
    pub snapshot_bytes: u64,
    /// The end offset of the newest snapshot (exclusive), or -1 if there is none.
    pub snapshot_end_offset: i64,
    /// The creation time of the newest snapshot, or -1 if unknown.
    pub snapshot_made_ms: i64,
    /// The progress of the snapshot being created, if any.
    pub making_snapshot_percent: Option<u64>,
    /// The bytes received so far of a snapshot being downloaded from the leader.
    pub loaded_snapshot_bytes: Option<u64>,
}

impl Log {
    fn from_status(status: &NodeStatus) -> Self {
        let keeping = &status.keeping;
        Self {
            cleanup_policy: keeping.policy.cleanup.to_string(),
            bytes: status.log_size.bytes.saturating_sub(keeping.snapshot_bytes),
            snapshot_bytes: keeping.snapshot_bytes,
            snapshot_end_offset: keeping.snapshot_end.map_or(-1, |end| end.0),
            snapshot_made_ms: keeping.snapshot_made_ms.unwrap_or(-1),
            making_snapshot_percent: keeping.making_percent,
            loaded_snapshot_bytes: keeping.loaded_bytes,
        }
    }
}

/// The replication status of a voter or an observer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Replica {
    pub id: NodeId,
    pub is_voter: bool,
    pub is_leader: bool,
    /// The replica's controller endpoint, or empty if unknown.
    pub endpoint: String,
    pub log_end_offset: Option<i64>,
    /// The number of records by which the replica trails the leader.
    pub lag: Option<i64>,
    pub last_fetch_ms_ago: Option<u64>,
    pub last_caught_up_ms_ago: Option<u64>,
}

pub(super) fn role_name(role: Role) -> &'static str {
    match role {
        Role::Unattached => "unattached",
        Role::Prospective => "prospective",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Resigned => "resigned",
    }
}

impl Quorum {
    /// Builds the quorum status from the local status and, on a follower, the replicas that the
    /// leader reported.
    pub(super) fn from_status(
        facts: &Facts,
        status: &NodeStatus,
        of_leader: Option<Vec<Replica>>,
    ) -> Self {
        let led = status.leader.leader_id;
        let is_leaders_view = status.quorum.is_some() || of_leader.is_some();
        let replicas = match (&status.quorum, of_leader) {
            (Some(quorum), _) => {
                let voters = quorum.voters.iter().map(|replica| (replica, true));
                let observers = quorum.observers.iter().map(|replica| (replica, false));
                let all = voters.chain(observers);
                all.map(|(replica, is_voter)| replica_row(status, replica, is_voter))
                    .collect()
            }
            (None, Some(replicas)) => replicas,
            (None, None) => locally_known_replicas(facts, status),
        };
        Self {
            role: role_name(status.role),
            is_voter: status.is_voter,
            epoch: status.epoch.0,
            leader_id: led.unwrap_or(-1),
            high_watermark: status.high_watermark.map_or(-1, |offset| offset.0),
            log_start_offset: status.log_start.0,
            log_end_offset: status.log_end.0,
            flushed_offset: status.flushed.0,
            log: Log::from_status(status),
            changed_ms: status.changed.wall_ms,
            changed_reason: status.changed.reason,
            is_leaders_view,
            replicas,
            target_voters: status.targets.clone(),
        }
    }
}

/// Returns the controller endpoint of a voter, or an empty string if it is unknown.
pub(super) fn voter_endpoint(status: &NodeStatus, id: NodeId) -> String {
    let voter = status.voters.get(id).filter(|it| it.endpoint.is_known());
    voter.map_or_else(String::new, |voter| voter.endpoint.to_string())
}

fn replica_row(status: &NodeStatus, replica: &ReplicaDescription, is_voter: bool) -> Replica {
    let end = replica.log_end_offset.map(|offset| offset.0);
    let ago = |at: Option<Instant>| Some(status.at.ms_since(at?));
    let id = replica.replica.id;
    Replica {
        id,
        is_voter,
        is_leader: status.leader.leader_id == Some(id),
        endpoint: voter_endpoint(status, id),
        log_end_offset: end,
        lag: end.map(|end| status.log_end.0.saturating_sub(end).max(0)),
        last_fetch_ms_ago: ago(replica.last_fetch),
        last_caught_up_ms_ago: ago(replica.last_caught_up),
    }
}

/// Lists the replicas when the leader's view is unavailable: the voters and this node, with
/// progress only for this node.
fn locally_known_replicas(facts: &Facts, status: &NodeStatus) -> Vec<Replica> {
    let replica = |id: NodeId, is_voter: bool| {
        let is_own = id == facts.node_id;
        let behind = status
            .leader_high_watermark
            .map(|leader| leader.0.saturating_sub(status.log_end.0).max(0));
        Replica {
            id,
            is_voter,
            is_leader: status.role == Role::Follower && status.leader.leader_id == Some(id),
            endpoint: voter_endpoint(status, id),
            log_end_offset: is_own.then_some(status.log_end.0),
            lag: behind.filter(|_| is_own),
            last_fetch_ms_ago: None,
            last_caught_up_ms_ago: status
                .caught_up_at
                .filter(|_| is_own)
                .map(|at| status.at.ms_since(at)),
        }
    };
    let voters = status.voters.voters().iter().map(|voter| voter.key.id);
    let mut all: Vec<_> = voters.map(|id| replica(id, true)).collect();
    if !status.is_voter {
        all.push(replica(facts.node_id, false));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::super::health::tests::{ms, status};
    use super::*;
    use quorate_raft::{
        DiskTrouble, Endpoint, Epoch, Offset, QuorumDescription, ReplicaKey, Voter, VoterSet,
    };

    fn facts() -> Facts {
        Facts {
            node_id: 1,
            cluster_id: "C".into(),
            directory_id: "D".into(),
            started_ms: 5,
            topic: "t".into(),
            log_dir: "/none".into(),
            host_names: Vec::new(),
            client_loops: 0,
        }
    }

    fn voters() -> VoterSet {
        let voter = |id| Voter {
            key: ReplicaKey::of(id),
            endpoint: Endpoint {
                host: "h".into(),
                port: 9000 + id as u16,
            },
        };
        VoterSet::new((1..=2).map(voter).collect())
    }

    #[test]
    fn leader_status_shows_the_progress_of_every_replica() {
        let mut leader = status(Role::Leader, Some(1));
        leader.voters = voters();
        leader.high_watermark = Some(Offset(45));
        let replica = |id, end: Option<i64>, fetched| ReplicaDescription {
            trouble: DiskTrouble::default(),
            replica: ReplicaKey::of(id),
            log_end_offset: end.map(Offset),
            last_fetch: fetched,
            last_caught_up: None,
        };
        leader.quorum = Some(QuorumDescription {
            leader_id: 1,
            leader_epoch: Epoch(7),
            high_watermark: Some(Offset(45)),
            voters: vec![
                replica(1, Some(50), Some(leader.at)),
                replica(2, Some(45), Some(ms(99_000))),
            ],
            observers: vec![replica(9, None, None)],
            targets: Vec::new(),
        });
        let quorum = Quorum::from_status(&facts(), &leader, None);
        assert!(quorum.is_leaders_view);
        let lags: Vec<_> = quorum.replicas.iter().map(|one| one.lag).collect();
        assert_eq!(lags, [Some(0), Some(5), None]);
        assert_eq!(quorum.replicas[1].last_fetch_ms_ago, Some(1000));
        assert_eq!(quorum.replicas[1].endpoint, "h:9002");
        assert!(quorum.replicas[0].is_leader && !quorum.replicas[2].is_voter);
    }

    #[test]
    fn follower_status_shows_its_own_progress_and_the_voters() {
        let mut follower = status(Role::Follower, Some(2));
        follower.voters = voters();
        follower.leader_high_watermark = Some(Offset(60));
        let quorum = Quorum::from_status(&facts(), &follower, None);
        assert!(!quorum.is_leaders_view);
        assert_eq!((quorum.leader_id, quorum.high_watermark), (2, -1));
        let lags: Vec<_> = quorum.replicas.iter().map(|one| one.lag).collect();
        assert_eq!(lags, [Some(10), None]);
        follower.is_voter = false;
        follower.voters = VoterSet::default();
        let quorum = Quorum::from_status(&facts(), &follower, None);
        assert_eq!(quorum.replicas.len(), 1);
        assert!(!quorum.replicas[0].is_voter);
    }
}
