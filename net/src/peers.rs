//! Outgoing connections (*links*) to the controller listeners of other nodes.
//!
//! The Raft core's requests enter through [`Peers::send`], and their outcomes return as
//! [`PeerEvent`]s. Each peer has one Raft link, which is opened on demand: resolve the name,
//! connect, negotiate TLS, API versions and SASL, then send.
//!
//! A new request supersedes those in flight. Their link is dropped, so that a vote never waits
//! behind a long-polling Fetch, unless the peer is distant. Otherwise only the Fetches of one
//! session are pipelined.
//!
//! Nothing is sent twice here, because the core owns retries and backoff. Requests forwarded to the
//! leader use separate links, and so do speed probes.

mod announcement;
mod connect;
pub mod directory;
mod discovery;
mod distance;
mod event;
mod forget;
mod forward;
mod handshake;
mod link;
mod names;
mod packet_loss;
mod reachability;
mod review;
mod round_trip;
mod sockets;
mod sources;
mod speed_probes;
mod traffic;

pub use event::PeerEvent;
pub use traffic::{Total, Traffic};

use crate::outbound::LastResponse;
use crate::raft_wire::{self, FetchTemplate, Identity};
use announcement::PendingVoterUpdate;
use link::{Link, LinkState};
use quorate_raft::{
    Endpoint, FetchRequest, Instant, Introduction, NodeId, Peer, Raft, Request, RequestFailure,
    RequestId, Response, SenderMetadata,
};
use quorate_ring::{CompletionKind, Ring};
use quorate_security::Guard;
use quorate_wire::api_versions::PeerProcess;
use quorate_wire::describe_cluster::DescribeClusterRequest;
use quorate_wire::problems::Problems;
use quorate_wire::problems::throttle::Throttle;
use quorate_wire::{ApiRequest, ApiResponse, QUORATE_PEER_FEATURE};
use reachability::Reachability;
use round_trip::RoundTripEstimator;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::sync::Arc;

const OP_CONNECT: u64 = 0;
const OP_RECEIVE: u64 = 1;
const OP_SEND: u64 = 2;
const USER_DATA_OP_SHIFT: u32 = 48;
const USER_DATA_INDEX_MASK: u64 = 0xffff_ffff;

/// The size of a peer connection's receive buffer. Without TLS, the rest of a larger frame is
/// received directly into a buffer for that frame.
const RECEIVE_BUFFER_BYTES: usize = 32 * 1024;

/// The size from which a peer's response gets its own allocation, so that the replica can keep its
/// records without a copy.
pub const OWN_ALLOCATION_RESPONSE_BYTES_MIN: usize = 8 * 1024;

/// How long a connection to a peer may take to become ready. After that, the next request opens a
/// new connection instead of waiting out the kernel's growing SYN backoff.
const CONNECT_TIMEOUT_MS: u64 = 1_000;

/// The DescribeCluster polling interval while some client endpoints are unknown.
const ENDPOINT_DISCOVERY_RETRY_MS: u64 = 500;

/// The DescribeCluster polling interval once all client endpoints are known.
const ENDPOINT_REFRESH_INTERVAL_MS: u64 = 2_000;

/// The settings of the links to peers.
#[derive(Default)]
pub struct PeerOptions {
    /// The node's security state, which supplies the TLS and SASL settings for connecting to peers.
    pub node_security: Option<Arc<Guard>>,
    /// The registry to which unreachable peers are reported.
    pub problem_registry: Problems,
    /// The byte and message counters to update.
    pub traffic_counters: Arc<Traffic>,
    /// The identity that this process announces to its peers.
    pub local_process_identity: Option<Introduction>,
    /// Whether [`Peers::take_round_trip_us`] gives measurements.
    pub should_measure_round_trips: bool,
}

fn own_process(own: &Introduction, guard: Option<&Guard>) -> PeerProcess {
    let mut own = raft_wire::process_to_wire(own);
    own.client_listeners = guard.map_or(Vec::new(), Guard::own_listeners);
    own
}

/// A node's outgoing connections to other nodes.
pub struct Peers {
    completion_tag: u64,
    identity: Arc<Identity>,
    client_id: String,
    links: Vec<Option<Link>>,
    link_index_by_peer: BTreeMap<NodeId, usize>,
    dns_cache: names::DnsCache,
    /// The number of consecutive connection attempts that timed out, per peer. The next attempt
    /// skips that many of the peer's resolved addresses.
    connect_timeout_counts: HashMap<NodeId, usize>,
    /// The IP addresses from which other voters are connected.
    voter_sources: HashMap<NodeId, link::Source>,
    links_to_flush: Vec<usize>,
    pending_events: Vec<PeerEvent>,
    has_all_client_endpoints: bool,
    reachability: Reachability,
    round_trip: Option<RoundTripEstimator>,
    traffic: Arc<Traffic>,
    now: Instant,
    next_certificate_check_at: Instant,
    /// The limit for lines that a lasting fault would repeat at each attempt.
    log_throttle: Throttle,
    /// The identity that this process announces in ApiVersions.
    own: Option<PeerProcess>,
    pending_voter_update: Option<PendingVoterUpdate>,
    /// The node's security state, which supplies credentials and records what peers report.
    guard: Option<Arc<Guard>>,
    /// The peers to try in plaintext next, during a migration to TLS.
    plaintext_peers: HashSet<NodeId>,
    /// The identities that peers have announced and the caller has not taken yet.
    peer_identities: Vec<(NodeId, Introduction)>,
    /// The metadata attached to this node's Raft requests, which lets peers check that its log and
    /// supported format versions are compatible with theirs.
    local_compatibility_stamp: Option<SenderMetadata>,
    peer_compatibility_stamps: BTreeMap<NodeId, Option<SenderMetadata>>,
    /// The voter addresses that peers have reported and the caller has not taken yet.
    voter_address_hints: Vec<(NodeId, Endpoint)>,
    /// The cluster ID reported by each peer. Tracked only until this node has a cluster ID of its
    /// own.
    peer_cluster_ids: BTreeMap<NodeId, String>,
    /// The results of requests forwarded to the leader.
    forwarded_responses: Vec<(u64, Option<ApiResponse>)>,
    /// The encoded form of the last Fetch request, reused for the next one.
    fetch_request_template: FetchTemplate<FetchRequest>,
    response_decode_cache: Option<Box<LastResponse>>,
    /// Forwarded requests and speed probes have a cache of their own, so that their responses do
    /// not displace the last Fetch response.
    forwarded_decode_cache: Option<Box<LastResponse>>,
    cached_leader_endpoint: Option<Endpoint>,
}

impl Peers {
    /// Creates an empty set of peer connections. Its I/O operations carry `tag` in the top byte of
    /// their user data, so that the event loop can route their completions to it.
    #[must_use]
    pub fn start(tag: u8, identity: Arc<Identity>, options: PeerOptions) -> Self {
        let own = options
            .local_process_identity
            .map(|own| own_process(&own, options.node_security.as_deref()));
        Self {
            completion_tag: u64::from(tag) << 56,
            client_id: format!("raft-client-{}", identity.node_id),
            identity,
            links: Vec::new(),
            link_index_by_peer: BTreeMap::new(),
            dns_cache: names::DnsCache::default(),
            connect_timeout_counts: HashMap::new(),
            voter_sources: HashMap::new(),
            links_to_flush: Vec::new(),
            pending_events: Vec::new(),
            has_all_client_endpoints: false,
            reachability: Reachability::new(options.problem_registry),
            round_trip: options
                .should_measure_round_trips
                .then(RoundTripEstimator::default),
            traffic: options.traffic_counters,
            now: Instant(0),
            next_certificate_check_at: Instant(0),
            log_throttle: Throttle::new(10, 60_000),
            own,
            pending_voter_update: None,
            guard: options.node_security,
            plaintext_peers: HashSet::new(),
            peer_identities: Vec::new(),
            local_compatibility_stamp: None,
            peer_compatibility_stamps: BTreeMap::new(),
            voter_address_hints: Vec::new(),
            peer_cluster_ids: BTreeMap::new(),
            forwarded_responses: Vec::new(),
            fetch_request_template: FetchTemplate::default(),
            response_decode_cache: None,
            forwarded_decode_cache: None,
            cached_leader_endpoint: None,
        }
    }

    /// Records the client listeners that a node of this quorum reported for itself.
    pub fn record_client_listeners(
        &self,
        node: NodeId,
        listeners: &[quorate_wire::LeaderEndpoint],
    ) {
        if let Some(guard) = &self.guard {
            guard.replace_client_listeners(node, listeners);
        }
    }

    /// Passes the current voters to access control, which rejects rules that would lock them out.
    pub fn know_voters(&self, voters: &[NodeId]) {
        if let Some(guard) = &self.guard {
            guard.know_voters(voters.iter().copied());
        }
    }

    /// Takes the identities that peers have announced since the last call. Handle them before the
    /// events from [`Self::take_events`].
    pub fn take_introductions(&mut self) -> Vec<(NodeId, Introduction)> {
        std::mem::take(&mut self.peer_identities)
    }

    /// Sets the metadata to attach to Raft requests sent to Quorate nodes. It lets them check that
    /// this node's log and supported format versions are compatible with theirs.
    pub fn set_compatibility_stamp(&mut self, stamp: Option<SenderMetadata>) {
        self.local_compatibility_stamp = stamp;
    }

    /// Returns whether the links that are about to be flushed depend on the stamp, because they
    /// have requests to send, or wait for a handshake or a DescribeCluster response.
    #[must_use]
    pub fn needs_compatibility_stamp(&self) -> bool {
        let mut links = (self.links_to_flush.iter()).flat_map(|&index| &self.links[index]);
        links.any(|link| {
            !link.queued_requests.is_empty()
                || !link.is_handshake_processed
                || link.describe_cluster_correlation_id.is_some()
        })
    }

    /// Tells the links that are about to send where the voter set of `raft` lists their peers. Call
    /// this together with [`Self::set_compatibility_stamp`], so that both describe the same log.
    pub fn set_listed_addresses(&mut self, raft: &Raft) {
        for &index in &self.links_to_flush {
            if let Some(link) = &mut self.links[index]
                && let Some((_, request)) = link.queued_requests.front()
            {
                let reached = || link.reached_process().map(|process| process.replica);
                link.listed_address_checksum =
                    raft.listed_address_checksum(&link.peer, request, reached);
            }
        }
    }

    /// Returns the metadata attached to a peer's last Raft response, which identifies the peer's
    /// log and its supported format versions.
    #[must_use]
    pub fn peer_compatibility_stamp(&self, peer: NodeId) -> Option<SenderMetadata> {
        self.peer_compatibility_stamps.get(&peer).copied().flatten()
    }

    /// Sets whether the client endpoints of all voters are known. Peers are polled more often until
    /// they are.
    pub fn set_directory_complete(&mut self, complete: bool) {
        self.has_all_client_endpoints = complete;
    }

    /// Moves the pending events into `into`, replacing its contents.
    pub fn take_events(&mut self, into: &mut Vec<PeerEvent>) {
        into.clear();
        std::mem::swap(&mut self.pending_events, into);
    }

    /// Sends a Raft request to a peer, connecting first if needed.
    ///
    /// Earlier requests still in flight to that peer are abandoned. The exception is a Fetch that
    /// continues a pipelined session: it is queued behind them, and fails if the session's
    /// connection is gone.
    pub fn send(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        to: Peer,
        id: RequestId,
        request: Request,
    ) {
        self.now = now;
        if request.continues_session() {
            match self.link_index_by_peer.get(&to.id) {
                Some(&index) => {
                    let link = self.links[index].as_mut().expect("a peer's link exists");
                    link.queued_requests.push_back((id, request));
                    if link.is_login_expiring(now) {
                        self.fail_link(index, RequestFailure::Disconnected);
                    }
                    self.mark_dirty(index);
                }
                None => self.pending_events.push(PeerEvent::Failed {
                    from: to.id,
                    id,
                    failure: RequestFailure::Disconnected,
                }),
            }
            return;
        }
        if let Some(&index) = self.link_index_by_peer.get(&to.id) {
            let link = self.links[index].as_mut().expect("a peer's link exists");
            let is_stuck = !link.protocol_state.is_ready()
                && now.ms_since(link.opened_at) >= CONNECT_TIMEOUT_MS
                && !link.setup_timer.may_still_complete_step(now);
            let is_free_soon = (link.in_flight_requests.front())
                .is_none_or(|(_, _, sent_at)| link.setup_timer.may_still_respond(now, *sent_at));
            let is_usable = is_free_soon && !is_stuck && !link.is_login_expiring(now);
            if is_usable && link.peer.endpoint == to.endpoint {
                link.queued_requests.clear();
                link.queued_requests.push_back((id, request));
                self.mark_dirty(index);
                return;
            }
            self.reachability.on_connection_abandoned(now, link);
            if is_stuck && link.state == LinkState::Connecting {
                *self.connect_timeout_counts.entry(to.id).or_default() += 1;
                self.on_connect_failed(index);
            }
            self.drop_link(index);
        }
        let from = to.id;
        let Some(index) = self.create_link(now, to, None) else {
            let failure = RequestFailure::Disconnected;
            return self
                .pending_events
                .push(PeerEvent::Failed { from, id, failure });
        };
        let link = self.links[index].as_mut().expect("it was just opened");
        link.queued_requests.push_back((id, request));
        self.link_index_by_peer.insert(from, index);
        self.resolve_and_connect(ring, index);
    }

    /// Returns whether any events, peer identities, voter addresses or forwarded results are
    /// waiting to be taken.
    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.pending_events.is_empty() || self.has_peer_updates()
    }

    /// Returns whether any peer identities, voter addresses or forwarded results are waiting to be
    /// taken.
    #[must_use]
    pub fn has_peer_updates(&self) -> bool {
        self.forwarded_responses.len() + self.peer_identities.len() + self.voter_address_hints.len()
            > 0
    }

    /// Handles the completion of a connect, receive or send on a peer connection.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) {
        self.now = now;
        let index = (user & USER_DATA_INDEX_MASK) as usize;
        let link = self.links[index]
            .as_mut()
            .expect("links outlive what they have in flight");
        link.io_ops_in_flight -= 1;
        if link.is_closing {
            self.mark_dirty(index);
            return;
        }
        match kind {
            CompletionKind::Connected(Ok(())) => {
                link.state = LinkState::Up;
                link.setup_timer.on_step_completed(now);
                self.connect_timeout_counts.remove(&link.peer.id);
                self.mark_dirty(index);
            }
            CompletionKind::Connected(Err(error)) => {
                if error.kind() == io::ErrorKind::ConnectionRefused {
                    link.connect_failure.get_or_insert(RequestFailure::Refused);
                } else {
                    link.connect_failure = Some(RequestFailure::Disconnected);
                }
                if link.addresses.is_empty() {
                    let why = format!("cannot connect: {error}");
                    self.reachability.on_unreachable(now, &link.peer, why);
                }
                self.on_connect_failed(index);
                self.connect_to_next_address(ring, index);
            }
            CompletionKind::Received { buf, result } => {
                link.is_receiving = false;
                self.on_received(now, index, buf, result);
            }
            CompletionKind::Sent { buf, result } => {
                link.is_sending = false;
                self.on_sent(ring, index, buf, result);
            }
            other => panic!("not a completion of a link: {other:?}"),
        }
    }

    /// Dispatches a decoded response. Returns whether the link is still open.
    fn on_response(
        &mut self,
        now: Instant,
        index: usize,
        correlation: i32,
        response: &mut ApiResponse,
    ) -> bool {
        if self.links[index]
            .as_ref()
            .is_some_and(|link| link.forward_queue.is_some())
        {
            return self.on_forward_response(index, response.take());
        }
        if self.handle_voter_address_response(index, correlation, response) {
            return true;
        }
        let link = self.links[index].as_mut().expect("checked by the caller");
        if link.describe_cluster_correlation_id == Some(correlation) {
            link.describe_cluster_correlation_id = None;
            link.describe_cluster_sent_at = Some(now);
            link.has_reported_endpoints = true;
            // Clients must never be sent to the nodes of another cluster or history.
            let stamps = self.local_compatibility_stamp.zip(
                self.peer_compatibility_stamps
                    .get(&link.peer.id)
                    .copied()
                    .flatten(),
            );
            if let ApiResponse::DescribeCluster(response) = response.take()
                && !discovery::is_from_other_cluster(&self.identity, &response)
                && !stamps.is_some_and(|(own, its)| own.proves_different_quorum(&its))
            {
                let endpoints = raft_wire::client_endpoints(&response);
                let from = link.peer.id;
                if let Some(guard) = &self.guard {
                    guard.on_describe_cluster_response(now, &link.peer, &response);
                }
                self.learn_voter_sources(&response.voter_sources);
                self.record_peer_cluster_id(from, response.cluster_id);
                if response.error_code.is_none() {
                    self.pending_events
                        .push(PeerEvent::ClientEndpoints { from, endpoints });
                }
            }
            return true;
        }
        let from = link.peer.id;
        self.reachability.on_response(now, &link.peer, response);
        if self.handle_voter_update_response(from, correlation, response) {
            return true;
        }
        let link = self.links[index].as_mut().expect("checked by the caller");
        *self.peer_compatibility_stamps.entry(from).or_default() =
            raft_wire::response_compatibility_stamp(response)
                .or_else(|| raft_wire::stampless_responder_metadata(&link.protocol_state));
        let is_it = |request: &mut (i32, _, _)| request.0 == correlation;
        let request = link.in_flight_requests.pop_front_if(is_it);
        if let (Some(round_trip), Some((_, _, sent))) = (&mut self.round_trip, request) {
            round_trip.on_response(sent, now, response);
        }
        match request {
            Some((_, id, _)) => {
                match raft_wire::take_raft_response(response, &mut self.cached_leader_endpoint) {
                    Some((response, records)) => {
                        link.records_received_at = (!records.is_empty()).then_some(now);
                        let error = response.error();
                        let is_fetching =
                            matches!(response, Response::Fetch(_) | Response::FetchSnapshot(_));
                        // A bootstrap address may lead to many nodes, and any other address may
                        // lead to the right node later. So the next request connects again.
                        let is_from_other_quorum = handshake::is_from_other_quorum(error);
                        let is_used_up = from < 0
                            || is_from_other_quorum
                            || link.is_peer_doubtful && !(is_fetching && error.is_none());
                        if from < 0 && !is_from_other_quorum {
                            self.voter_address_hints.append(&mut link.address_hints);
                        }
                        self.pending_events.push(PeerEvent::Response {
                            from,
                            id,
                            response,
                            records,
                        });
                        if is_used_up {
                            self.fail_link(index, RequestFailure::Disconnected);
                        }
                        !is_used_up
                    }
                    None => {
                        self.fail_link(index, RequestFailure::Disconnected);
                        false
                    }
                }
            }
            None => {
                tracing::warn!(
                    peer = from,
                    correlation,
                    "a peer sent a response without a request, so the connection is closed"
                );
                self.fail_link(index, RequestFailure::Disconnected);
                false
            }
        }
    }

    /// Closes a link and reports its requests as failed.
    fn fail_link(&mut self, index: usize, failure: RequestFailure) {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let from = link.peer.id;
        if let Some(forwards) = &mut link.forward_queue {
            self.forwarded_responses
                .extend(forwards.requests.drain(..).map(|(id, ..)| (id, None)));
        } else if link.state == LinkState::Up && !link.protocol_state.is_ready() {
            // The handshake failed, so alternate between TLS and plaintext if that is allowed.
            if !self.plaintext_peers.remove(&from) {
                self.plaintext_peers.insert(from);
            }
        }
        let sent = link.in_flight_requests.drain(..).map(|(_, id, _)| id);
        let queued = link.queued_requests.drain(..).map(|(id, _)| id);
        for id in sent.chain(queued) {
            self.pending_events
                .push(PeerEvent::Failed { from, id, failure });
        }
        self.drop_link(index);
    }

    fn drop_link(&mut self, index: usize) {
        let link = self.links[index].as_mut().expect("checked by the caller");
        if self.link_index_by_peer.get(&link.peer.id) == Some(&index) {
            self.link_index_by_peer.remove(&link.peer.id);
        }
        if !link.is_closing {
            link.is_closing = true;
            if let Some(socket) = &link.socket {
                let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
            }
        }
        self.mark_dirty(index);
    }

    fn mark_dirty(&mut self, index: usize) {
        if !self.links_to_flush.contains(&index) {
            self.links_to_flush.push(index);
        }
    }

    /// Returns whether [`Self::flush`] has work to do.
    #[must_use]
    pub fn needs_flush(&self) -> bool {
        !self.links_to_flush.is_empty()
    }

    /// Starts pending sends and receives. Call at the end of each iteration.
    pub fn flush(&mut self, ring: &mut Ring, now: Instant) {
        self.now = now;
        let mut dirty = std::mem::take(&mut self.links_to_flush);
        for index in dirty.drain(..) {
            let Some(link) = self.links[index].as_mut() else {
                continue;
            };
            if link.is_closing {
                if link.io_ops_in_flight == 0 {
                    self.links[index] = None;
                }
                continue;
            }
            if link.state != LinkState::Up {
                continue;
            }
            self.encode_queued_requests(now, index);
            if self.links[index]
                .as_ref()
                .is_some_and(|link| !link.is_closing)
            {
                self.start_io(ring, index);
            }
        }
        if self.links_to_flush.is_empty() {
            self.links_to_flush = dirty;
        }
    }

    /// Encodes a link's queued requests once API versions are negotiated.
    fn encode_queued_requests(&mut self, now: Instant, index: usize) {
        let Some(link) = self.links[index]
            .as_mut()
            .filter(|link| link.protocol_state.is_ready())
        else {
            return;
        };
        if link.forward_queue.is_some() {
            return self.encode_forwarded_requests(now, index);
        }
        let is_quorate = link.fetch_version.is_some()
            || link.protocol_state.peer_has_feature(QUORATE_PEER_FEATURE);
        if !std::mem::replace(&mut link.is_handshake_processed, true)
            && !self.on_handshake(now, index, is_quorate)
        {
            return;
        }
        if !is_quorate {
            self.send_voter_update_if_due(now, index);
        }
        let link = self.links[index].as_mut().expect("still there");
        let stamp = self.local_compatibility_stamp.map(|stamp| SenderMetadata {
            listed_address_checksum: link.listed_address_checksum,
            ..stamp
        });
        while let Some((id, request)) = link.queued_requests.pop_front() {
            let correlation = link.next_correlation_id();
            let worked_us = link.records_received_at.take().map(|at| now.us_since(at));
            let is_sent = if let (Request::Fetch(fetch), Some(version)) =
                (&request, link.fetch_version)
                && let Some(template) = self.fetch_request_template.encode(
                    &self.identity,
                    (&link.peer, version),
                    fetch,
                    &stamp,
                    worked_us,
                ) {
                link.protocol_state
                    .enqueue_from_template(template, version, correlation)
                    .is_ok()
            } else {
                link.encode_request(
                    &self.identity,
                    request,
                    correlation,
                    is_quorate.then_some((stamp, worked_us)),
                )
            };
            if is_sent {
                if link.in_flight_requests.is_empty() {
                    link.awaiting_data_since = now;
                }
                link.in_flight_requests.push_back((correlation, id, now));
                self.traffic.requests.add(1);
            } else {
                let from = link.peer.id;
                let failure = RequestFailure::UnsupportedVersion;
                self.pending_events
                    .push(PeerEvent::Failed { from, id, failure });
            }
        }
        let link = self.links[index].as_mut().expect("still there");
        let is_complete =
            self.has_all_client_endpoints && self.identity.known_cluster_id().is_some();
        let pause_ms = if is_complete && link.has_reported_endpoints {
            ENDPOINT_REFRESH_INTERVAL_MS
        } else {
            ENDPOINT_DISCOVERY_RETRY_MS
        };
        // Send DescribeCluster along with the first request, since a leader may never send another.
        let is_due = (link.describe_cluster_sent_at).is_none_or(|at| now.ms_since(at) >= pause_ms);
        if is_due
            && link.describe_cluster_correlation_id.is_none()
            && is_quorate
            && link.peer.id >= 0
        {
            let correlation = link.next_correlation_id();
            let wire = ApiRequest::DescribeCluster(DescribeClusterRequest {
                endpoint_type: raft_wire::ENDPOINT_TYPE_BROKER,
                security_checksum: self.guard.as_ref().map_or(0, |guard| guard.checksum()),
                security_files: self
                    .guard
                    .as_ref()
                    .map_or(0, |guard| guard.reported_files()),
                authorizer_checksum: (self.guard.as_ref())
                    .map_or(0, |guard| guard.settings_checksum()),
                ..Default::default()
            });
            if link.protocol_state.enqueue(&wire, correlation).is_ok() {
                link.describe_cluster_correlation_id = Some(correlation);
                self.traffic.requests.add(1);
            }
        }
    }
}

#[cfg(test)]
mod tests;
