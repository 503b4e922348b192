//! Reports unreachable peers, with the reason.

use super::{Link, LinkState, OPEN_TIMEOUT_MS};
use quorate_problems::{Problem, ProblemKind, Problems};
use quorate_raft::{ErrorCode, Instant, NodeId, Peer, is_probe};
use quorate_wire::ApiResponse;
use std::collections::HashMap;
use std::io;

/// How long a peer may be unreachable before it is reported, to allow for restarts.
const GRACE_MS: u64 = 1_000;

/// How long a peer may be silent before it is considered unresponsive. This exceeds the Fetch
/// long-poll time.
const SILENT_MS: u64 = 1_500;

/// Peers that cannot be reached, and since when.
#[derive(Default)]
pub(crate) struct Reachability {
    problems: Problems,
    away_since: HashMap<NodeId, Instant>,
    /// Peers whose host names resolved to a different node.
    resolved_to_other_node: Vec<NodeId>,
    /// Peers whose ACL rules reject this node's Raft requests.
    denying_peers: Vec<NodeId>,
    /// Peers whose addresses lead to client listeners.
    at_client_listener: Vec<NodeId>,
}

/// Returns whether a Raft response has the error CLUSTER_AUTHORIZATION_FAILED.
fn is_denial(response: &ApiResponse) -> bool {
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
    pub(crate) fn new(problems: Problems) -> Self {
        Self {
            problems,
            away_since: HashMap::new(),
            resolved_to_other_node: Vec::new(),
            denying_peers: Vec::new(),
            at_client_listener: Vec::new(),
        }
    }

    /// Reports or clears the problem that a peer's ACL rules reject this node.
    pub(super) fn on_response(&mut self, now: Instant, peer: &Peer, response: &ApiResponse) {
        if is_denial(response) && !is_probe(peer.id) {
            let text = "its ACLs deny CLUSTER_ACTION to this node. Compare `quorate acl list \
                        --file` on both nodes. If its log names User:ANONYMOUS, set \
                        ssl.client.auth=required for its controller listener";
            self.problems.report(
                now,
                Problem::new(ProblemKind::DifferentRights, peer.id, &peer.endpoint, text),
            );
            if !self.denying_peers.contains(&peer.id) {
                self.denying_peers.push(peer.id);
            }
        } else if self.denying_peers.contains(&peer.id) {
            self.denying_peers.retain(|id| *id != peer.id);
            self.problems.resolve(ProblemKind::DifferentRights, peer.id);
        }
    }

    /// Marks a peer as reachable. This is cheap while no peer is unreachable.
    pub(super) fn on_reached(&mut self, id: NodeId) {
        let is_back = !self.away_since.is_empty() && !self.resolved_to_other_node.contains(&id);
        if is_back && self.away_since.remove(&id).is_some() {
            self.problems.resolve(ProblemKind::Unreachable, id);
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
        self.resolved_to_other_node.retain(|id| *id != peer.id);
        let Some(other) = other else {
            return self.on_reached(peer.id);
        };
        self.resolved_to_other_node.push(peer.id);
        self.on_unreachable(now, peer, format!("its host name resolves to node {other}"));
    }

    /// Reports that a peer's address is a client listener. There is no grace period, because
    /// retrying cannot help.
    pub(super) fn on_client_listener(&mut self, now: Instant, peer: &Peer) {
        if is_probe(peer.id) {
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
        self.problems.report(now, problem);
        if !self.at_client_listener.contains(&peer.id) {
            self.at_client_listener.push(peer.id);
        }
    }

    /// Clears an earlier report that the peer's address is a client listener.
    pub(super) fn on_controller_listener(&mut self, id: NodeId) {
        if self.at_client_listener.contains(&id) {
            self.at_client_listener.retain(|other| *other != id);
            self.problems.resolve(ProblemKind::Unreachable, id);
        }
    }

    /// Records a failure to reach a peer, and reports a problem once the peer has been unreachable
    /// for [`GRACE_MS`]. Connections that only probe an address are ignored, because the Raft core
    /// handles their failures.
    pub(super) fn on_unreachable(&mut self, now: Instant, peer: &Peer, why: String) {
        if is_probe(peer.id) {
            return;
        }
        let since = *self.away_since.entry(peer.id).or_insert(now);
        if now.ms_since(since) >= GRACE_MS {
            self.problems.report(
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
        let owes = !link.in_flight.is_empty() || !link.outbound.is_ready();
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
        let waited_ms = now.ms_since(link.waiting_since);
        let is_silent = if link.outbound.is_ready() {
            !link.in_flight.is_empty() && waited_ms >= SILENT_MS
        } else {
            waited_ms >= OPEN_TIMEOUT_MS
        };
        if !is_silent || is_probe(link.peer.id) {
            return;
        }
        let why = match link.state {
            LinkState::Resolving => "its host name is still being resolved",
            LinkState::Connecting => "it does not respond to connection requests",
            LinkState::Up => "it accepts connections, but does not respond",
        };
        self.away_since
            .entry(link.peer.id)
            .or_insert(link.waiting_since);
        self.on_unreachable(now, &link.peer, why.to_owned());
    }
}
