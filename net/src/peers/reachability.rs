//! Reports unreachable peers, with the reason.

use super::{CONNECT_TIMEOUT_MS, Link, LinkState};
use quorate_raft::{ErrorCode, Instant, NodeId, Peer, is_probe_peer_id};
use quorate_wire::ApiResponse;
use quorate_wire::problems::{Problem, ProblemKind, Problems};
use std::collections::HashMap;
use std::io;

/// How long a peer may be unreachable before it is reported, to allow for restarts.
const UNREACHABLE_GRACE_MS: u64 = 1_000;

/// How long a peer may be silent before it is considered unresponsive. This exceeds the Fetch
/// long-poll time.
const UNRESPONSIVE_THRESHOLD_MS: u64 = 1_500;

/// Peers that cannot be reached, and since when.
#[derive(Default)]
pub(crate) struct Reachability {
    problem_registry: Problems,
    unreachable_since: HashMap<NodeId, Instant>,
    /// Peers whose host names resolved to a different node.
    peers_resolved_to_wrong_node: Vec<NodeId>,
    /// Peers whose ACL rules reject this node's Raft requests.
    peers_denying_access: Vec<NodeId>,
    /// Peers whose addresses lead to client listeners.
    peers_with_wrong_listener: Vec<NodeId>,
}

/// Returns whether a Raft response has the error CLUSTER_AUTHORIZATION_FAILED.
fn is_authorization_failure(response: &ApiResponse) -> bool {
    let error = match response {
        ApiResponse::Fetch(response) => response.error_code,
        ApiResponse::FetchSnapshot(response) => response.error_code,
        ApiResponse::Vote(response) => response.error_code,
        ApiResponse::BeginQuorumEpoch(response) => response.error_code,
        ApiResponse::EndQuorumEpoch(response) => response.error_code,
        _ => return false,
    };
    error == ErrorCode::CLUSTER_AUTHORIZATION_FAILED
}

impl Reachability {
    pub(crate) fn new(problem_registry: Problems) -> Self {
        Self {
            problem_registry,
            unreachable_since: HashMap::new(),
            peers_resolved_to_wrong_node: Vec::new(),
            peers_denying_access: Vec::new(),
            peers_with_wrong_listener: Vec::new(),
        }
    }

    pub(super) fn retain_nodes(&mut self, is_kept: impl Fn(NodeId) -> bool) {
        self.unreachable_since.retain(|id, _| is_kept(*id));
        self.peers_resolved_to_wrong_node.retain(|id| is_kept(*id));
        self.peers_denying_access.retain(|id| is_kept(*id));
        self.peers_with_wrong_listener.retain(|id| is_kept(*id));
    }

    /// Reports or clears the problem that a peer's ACL rules reject this node.
    pub(super) fn on_response(&mut self, now: Instant, peer: &Peer, response: &ApiResponse) {
        if is_authorization_failure(response) && !is_probe_peer_id(peer.id) {
            let text = "its ACLs deny CLUSTER_ACTION to this node. Compare `quorate acl list \
                        --file` on both nodes. If its log names User:ANONYMOUS, set \
                        ssl.client.auth=required for its controller listener";
            self.problem_registry.report(
                now,
                Problem::new(ProblemKind::DifferentRights, peer.id, &peer.endpoint, text),
            );
            if !self.peers_denying_access.contains(&peer.id) {
                self.peers_denying_access.push(peer.id);
            }
        } else if self.peers_denying_access.contains(&peer.id) {
            self.peers_denying_access.retain(|id| *id != peer.id);
            self.problem_registry
                .resolve(ProblemKind::DifferentRights, peer.id);
        }
    }

    /// Marks a peer as reachable. This is cheap while no peer is unreachable.
    pub(super) fn mark_reachable(&mut self, id: NodeId) {
        let is_back =
            !self.unreachable_since.is_empty() && !self.peers_resolved_to_wrong_node.contains(&id);
        if is_back && self.unreachable_since.remove(&id).is_some() {
            self.problem_registry.resolve(ProblemKind::Unreachable, id);
        }
    }

    /// Records a completed handshake. `other` is set if the link reached a different node than
    /// intended.
    pub(super) fn on_handshake_complete(
        &mut self,
        now: Instant,
        peer: &Peer,
        other: Option<NodeId>,
    ) {
        self.peers_resolved_to_wrong_node
            .retain(|id| *id != peer.id);
        let Some(other) = other else {
            return self.mark_reachable(peer.id);
        };
        self.peers_resolved_to_wrong_node.push(peer.id);
        self.on_unreachable(now, peer, format!("its host name resolves to node {other}"));
    }

    /// Reports that a peer's address is a client listener. There is no grace period, because
    /// retrying cannot help.
    pub(super) fn report_wrong_listener(&mut self, now: Instant, peer: &Peer) {
        if is_probe_peer_id(peer.id) {
            return;
        }
        let key = match peer.id {
            0.. => "the address of this voter",
            _ => "controller.quorum.bootstrap.servers",
        };
        let problem = Problem::new(
            ProblemKind::Unreachable,
            peer.id,
            &peer.endpoint,
            format!(
                "this is a client listener, which does not serve replication. Put the port of the \
                 controller listener into {key}"
            ),
        );
        self.problem_registry.report(now, problem);
        if !self.peers_with_wrong_listener.contains(&peer.id) {
            self.peers_with_wrong_listener.push(peer.id);
        }
    }

    /// Clears an earlier report that the peer's address is a client listener.
    pub(super) fn clear_wrong_listener(&mut self, id: NodeId) {
        if self.peers_with_wrong_listener.contains(&id) {
            self.peers_with_wrong_listener.retain(|other| *other != id);
            self.problem_registry.resolve(ProblemKind::Unreachable, id);
        }
    }

    /// Records a failure to reach a peer, and reports a problem once the peer has been unreachable
    /// for [`UNREACHABLE_GRACE_MS`]. Connections that only probe an address are ignored, because
    /// the Raft core handles their failures.
    pub(super) fn on_unreachable(&mut self, now: Instant, peer: &Peer, why: String) {
        if is_probe_peer_id(peer.id) {
            return;
        }
        let since = *self.unreachable_since.entry(peer.id).or_insert(now);
        if now.ms_since(since) >= UNREACHABLE_GRACE_MS {
            self.problem_registry.report(
                now,
                Problem::new(ProblemKind::Unreachable, peer.id, &peer.endpoint, why),
            );
        }
    }

    /// Treats a closed connection as a failure if a handshake or response was outstanding.
    pub(super) fn on_connection_closed(
        &mut self,
        now: Instant,
        link: &Link,
        result: io::Result<usize>,
    ) {
        let owes = !link.in_flight_requests.is_empty() || !link.protocol_state.is_ready();
        if owes {
            let why = match result {
                Ok(_) => "it closes the connection instead of responding".to_owned(),
                Err(error) => format!("the connection failed: {error}"),
            };
            self.on_unreachable(now, &link.peer, why);
        }
    }

    /// Handles this node giving up on a connection. Reports the peer as unresponsive if it had
    /// enough time to respond.
    pub(super) fn on_connection_abandoned(&mut self, now: Instant, link: &Link) {
        let waited_ms = now.ms_since(link.awaiting_data_since);
        let is_silent = if link.protocol_state.is_ready() {
            !link.in_flight_requests.is_empty() && waited_ms >= UNRESPONSIVE_THRESHOLD_MS
        } else {
            waited_ms >= CONNECT_TIMEOUT_MS
        };
        if !is_silent || is_probe_peer_id(link.peer.id) {
            return;
        }
        let why = match link.state {
            LinkState::Resolving => "its host name is still being resolved",
            LinkState::Connecting => "it does not respond to connection requests",
            LinkState::Up => "it accepts connections, but does not respond",
        };
        self.unreachable_since
            .entry(link.peer.id)
            .or_insert(link.awaiting_data_since);
        self.on_unreachable(now, &link.peer, why.to_owned());
    }
}
