//! Learns peers' client addresses, and reports peers that are rejected or unreachable at their
//! advertised address.

use super::RaftLoop;
use super::departed::DepartedNodeSweep;
use crate::clone_marker;
use quorate_net::connection_set::ConnectionId;
use quorate_observe::metrics::refusal_of;
use quorate_raft::{ErrorCode, Instant, Introduction, NodeId, Response, RestoreGapState};
use quorate_replica::Now;
use quorate_replica::problems::{refused, rejected};
use quorate_wire::describe_cluster::VoterSource;
use quorate_wire::problems::{Problem, ProblemKind, Problems};
use quorate_wire::{ApiRequest, ApiResponse};

/// Interval between reports of unreachable addresses.
const UNREACHABLE_REPORT_INTERVAL_MS: u64 = 1_000;

const CLUSTER_MISMATCH_TEXT: &str = "it belongs to another cluster. Compare cluster.id in the \
                             meta.properties of both nodes. If one of them was formatted again, \
                             see \"Two histories\" in docs/repair.md";

/// Returns the voter id that a Vote or BeginQuorumEpoch request is addressed to.
pub(super) fn addressed_voter_id(request: &ApiRequest) -> Option<NodeId> {
    match request {
        ApiRequest::Vote(vote) => Some(vote.voter_id),
        ApiRequest::BeginQuorumEpoch(begin) => Some(begin.voter_id),
        _ => None,
    }
}

/// The peer problems reported so far, kept so that they can be resolved later.
pub(super) struct PeerProblemTracker {
    /// The time up to which peer rejections have been reported.
    rejections_reported_until: Instant,
    /// Ids of the peers currently reported as rejected.
    rejected_peers: Vec<NodeId>,
    /// The voter ids last passed to the peer links.
    last_voter_ids: Vec<NodeId>,
    /// Ids of the peers last reported as unreachable, and the time of that report.
    unreachable_peers: (Vec<NodeId>, Instant),
    /// Ids of the peers last reported as having locked access control.
    access_locked_peers: Vec<NodeId>,
    /// A fault of this node's own listener, which lasts as long as the process.
    listener_problem: Option<Problem>,
    pub(super) departed_nodes: DepartedNodeSweep,
    pub(super) problems: Problems,
}

impl PeerProblemTracker {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            rejections_reported_until: Instant(0),
            rejected_peers: Vec::new(),
            last_voter_ids: Vec::new(),
            unreachable_peers: Default::default(),
            access_locked_peers: Vec::new(),
            listener_problem: None,
            departed_nodes: DepartedNodeSweep::default(),
            problems,
        }
    }
}

impl RaftLoop {
    /// Keeps `fault` in the list of problems while the loop runs.
    pub(crate) fn with_listener_problem(mut self, fault: Option<Problem>) -> Self {
        self.peer_problems.listener_problem = fault;
        self
    }

    /// Stops the node if the Raft core has found that it runs on a copy of a directory.
    #[inline]
    pub(super) fn stop_if_clone(&mut self, now: Now) {
        if let Some(evidence) = self.quorum_member.replica.raft().clone_evidence() {
            self.mark_as_clone_and_stop(now, evidence);
        }
    }

    /// Marks the directory as a clone, and stops the node. The write blocks the loop, so that no
    /// other leader accepts this process before the marker is durable.
    #[cold]
    fn mark_as_clone_and_stop(&mut self, now: Now, evidence: &str) {
        if self.stop_reason.is_none() {
            let refusal = clone_marker::write(self.quorum_member.replica.log_dir(), evidence);
            self.quorum_member.replica.request_full_iteration();
            self.stop_with_reason(now, &refusal);
        }
    }

    /// Reports a conflict as a problem if it keeps restored voters from their first election.
    pub(super) fn report_restore_conflict(&self, now: Instant, what: &str, from: Option<NodeId>) {
        let raft = self.quorum_member.replica.raft();
        if raft.restore_gap() == RestoreGapState::Open {
            let id = from.unwrap_or(raft.node_id());
            let address = raft
                .voter_address(id)
                .map(ToString::to_string)
                .unwrap_or_default();
            let problem = Problem::new(ProblemKind::Refused, id, address, what);
            self.peer_problems.problems.report(now, problem);
        }
    }

    /// Records a peer's client listeners once the Raft core has accepted a request from it. The
    /// handshake alone is not enough, because clients must never be sent to a node of another
    /// cluster or log history.
    pub(super) fn record_peer_client_listeners(&mut self, now: Now, connection: ConnectionId) {
        let raft = self.quorum_member.replica.raft();
        let is_heard = |process: &Introduction| {
            let rejected = raft
                .rejected_peers()
                .iter()
                .map(|one| (one.id, one.last_rejected_at));
            let refused = raft.refused_peers().map(|one| (one.replica.id, one.at));
            rejected
                .chain(refused)
                .all(|one| one != (process.replica.id, now.instant))
        };
        let Some((process, listeners)) = self
            .raft_service
            .take_peer_client_listeners(connection, is_heard)
        else {
            return;
        };
        let id = process.replica.id;
        self.peers.record_client_listeners(id, &listeners);
        let own = process.client_endpoint.iter().map(|one| (id, one.clone()));
        // Voters are queried at their configured addresses instead.
        if raft.voters().get(id).is_none() {
            self.quorum_member
                .service
                .directory_mut()
                .learn(id, own.collect());
        }
    }

    /// Returns the IP addresses from which the accepted processes of other voters are connected.
    pub(super) fn voter_sources(&self) -> Vec<VoterSource> {
        let holders = self.quorum_member.replica.raft().holders();
        let source_of = |(connection, process): (ConnectionId, &Introduction)| {
            let (node_id, start) = (process.replica.id, process.start);
            (holders.iter()).find(|holder| (holder.id, holder.start) == (node_id, start))?;
            let ip = self.controller_connections.source_ip(connection)?;
            Some(VoterSource {
                node_id,
                start_id: start.cast_signed(),
                ip: ip.to_string(),
            })
        };
        let connected = self.raft_service.connected_peers();
        connected.filter_map(source_of).collect()
    }

    /// Reports peers that probes could not reach at their advertised addresses.
    pub(super) fn report_unreachable_peers(&mut self, now: Now) {
        let PeerProblemTracker {
            unreachable_peers: (reported, reported_at),
            listener_problem,
            problems,
            ..
        } = &mut self.peer_problems;
        if now.instant < reported_at.plus_ms(UNREACHABLE_REPORT_INTERVAL_MS) {
            return;
        }
        *reported_at = now.instant;
        if let Some(fault) = listener_problem {
            problems.report(now.instant, fault.clone());
        }
        let raft = self.quorum_member.replica.raft();
        for id in reported.drain(..) {
            if raft.unreachable_addresses().all(|(other, _)| other != id) {
                problems.resolve(ProblemKind::Unreachable, id);
            }
        }
        for (id, endpoint) in raft.unreachable_addresses() {
            let text = "the node advertises this peer address, but cannot be reached there, so \
                        the address is not used. Correct its advertised.listeners";
            let problem = Problem::new(ProblemKind::Unreachable, id, endpoint, text);
            problems.report(now.instant, problem);
            reported.push(id);
        }
        self.report_access_locked_peers(now);
    }

    /// Reports followers whose access control is locked. They serve no clients, so an operator
    /// cannot query them directly.
    fn report_access_locked_peers(&mut self, now: Now) {
        let raft = self.quorum_member.replica.raft();
        let PeerProblemTracker {
            access_locked_peers: reported,
            problems,
            ..
        } = &mut self.peer_problems;
        let (kind, locked) = (
            ProblemKind::DifferentRights,
            raft.replicas_ineligible_to_lead(now.instant),
        );
        for id in reported.drain(..) {
            if locked.iter().all(|key| key.id != id) {
                problems.resolve(kind, id);
            }
        }
        for key in locked {
            let text = "the node is locked, so it cannot lead. It lacks users.txt, acls.txt or \
                        authorizer.class.name. See its log output or /readyz?verbose to find out \
                        which";
            let address = raft.endpoint_of(key).map(|endpoint| endpoint.to_string());
            let problem = Problem::new(kind, key.id, address.unwrap_or_default(), text);
            problems.report(now.instant, problem);
            reported.push(key.id);
        }
    }

    /// Reports a voter that has refused this node's cluster id.
    pub(super) fn report_cluster_id_mismatch(
        &mut self,
        now: Now,
        from: NodeId,
        response: &Response,
    ) {
        if response.error() == ErrorCode::INCONSISTENT_CLUSTER_ID
            && let Some(address) = self.quorum_member.replica.raft().voter_address(from)
        {
            let problem = Problem::new(ProblemKind::Refused, from, address, CLUSTER_MISMATCH_TEXT);
            self.peer_problems.problems.report(now.instant, problem);
        }
    }

    /// Reports a peer whose request was for another cluster or log. `voter` is the request's
    /// addressee.
    pub(super) fn on_refused_request(
        &mut self,
        now: Now,
        connection: ConnectionId,
        voter: Option<NodeId>,
        response: &ApiResponse,
    ) {
        let Some(process) = self.raft_service.sender(connection) else {
            return;
        };
        let text = match refusal_of(response) {
            ErrorCode::INCONSISTENT_CLUSTER_ID => {
                let replica = &mut self.quorum_member.replica;
                let stamp = self
                    .raft_service
                    .inbound_peer(connection)
                    .and_then(|node| node.history_stamp);
                let has_log = stamp.is_some_and(|stamp| stamp.history_id.id != 0);
                if has_log && voter == Some(replica.raft().node_id()) {
                    replica.defer_to_existing_cluster(now);
                }
                CLUSTER_MISMATCH_TEXT
            }
            ErrorCode::INVALID_REQUEST => {
                "it uses a different topic for its log. Compare quorum.topic.name and \
                 quorum.topic.id in the configurations of both nodes"
            }
            _ => return,
        };
        let problem = Problem::new(
            ProblemKind::Refused,
            process.replica.id,
            &process.endpoint,
            text,
        );
        self.peer_problems.problems.report(now.instant, problem);
    }

    /// Reports newly rejected peers and clears the reports of those now accepted. Also passes voter
    /// set changes on to access control.
    pub(super) fn report_rejected_peers(&mut self, now: Now) {
        let raft = self.quorum_member.replica.raft();
        let processes = &mut self.peer_problems;
        let voters = || raft.voters().voters().iter().map(|voter| voter.key.id);
        if !voters().eq(processes.last_voter_ids.iter().copied()) {
            processes.last_voter_ids = voters().collect();
            self.peers.know_voters(&processes.last_voter_ids);
        }
        processes.rejected_peers.retain(|id| {
            let is_refused = raft.refused_peers().any(|one| one.replica.id == *id)
                || raft.rejected_peers().iter().any(|one| one.id == *id);
            if !is_refused {
                processes.problems.resolve(ProblemKind::Refused, *id);
            }
            is_refused
        });
        let since = processes.rejections_reported_until;
        let refused = raft.refused_peers().filter(|one| one.at > since);
        let refused = refused.map(|one| refused::problem(one, raft.voters()));
        let rejected = raft
            .rejected_peers()
            .iter()
            .filter(|one| one.last_rejected_at > since);
        for problem in refused.chain(rejected.map(rejected::rejected_peer_problem)) {
            if !processes.rejected_peers.contains(&problem.id) {
                processes.rejected_peers.push(problem.id);
            }
            processes.problems.report(now.instant, problem);
        }
        processes.rejections_reported_until = now.instant;
    }
}
