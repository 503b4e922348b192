//! Translates between wire messages on the controller listener and the Raft core.
//!
//! The core knows nothing about sockets and may hold a Fetch before responding. Each request
//! therefore gets a token, which maps the response back to its connection. Messages between Quorate
//! nodes also carry a stamp that identifies the sender's log history.

use bytes::Bytes;
use foldhash::{HashMap, HashMapExt};
use quorate_net::connection_set::{ConnectionId, ConnectionSet, Origin};
use quorate_net::raft_wire::{self, FetchTemplate, Identity};
use quorate_observe::latency::RoundTripEstimator;
use quorate_observe::metrics::ReplicationStages;
use quorate_raft::{
    ErrorCode, Instant, Introduction, NodeId, Request, RequestToken, Response, SenderMetadata,
};
use quorate_wire::fetch::FetchResponse;
use quorate_wire::{ApiRequest, ApiResponse, LeaderEndpoint};
use std::sync::Arc;

/// Routes Raft requests to the core and tracks their connections until it responds.
pub struct RaftService {
    identity: Arc<Identity>,
    pending_requests: HashMap<RequestToken, Origin>,
    next_request_token: u64,
    inbound_peers: HashMap<ConnectionId, InboundPeer>,
    /// This node's log history stamp, attached to responses to Quorate peers.
    local_history_stamp: Option<SenderMetadata>,
    fetch_response_template: FetchTemplate<quorate_raft::FetchResponse>,
    replication_latencies: Arc<ReplicationStages>,
}

/// Information about the peer on an inbound connection.
#[derive(Default)]
pub(crate) struct InboundPeer {
    /// The peer's process identity, if it announced one.
    pub process_identity: Option<Introduction>,
    /// The client listeners that the peer announced, held until the core accepts a request from it.
    pub client_listeners: Option<Vec<LeaderEndpoint>>,
    /// The log history stamp of a Quorate peer's last request, or the one implied by its handshake.
    pub history_stamp: Option<SenderMetadata>,
    round_trip: RoundTripEstimator,
}

/// The routing decision for a request on a controller listener.
#[derive(Debug)]
pub enum Routed {
    /// A request to pass to the Raft core.
    Raft(RequestToken, Request),
    /// The error response for a request that was rejected before reaching the core.
    Refused(ApiResponse),
    /// A request that the Raft core does not handle.
    Other(ApiRequest),
}

impl RaftService {
    /// Creates a service with no pending requests.
    #[must_use]
    pub fn new(identity: Arc<Identity>, replication_latencies: Arc<ReplicationStages>) -> Self {
        Self {
            identity,
            pending_requests: HashMap::new(),
            next_request_token: 1,
            inbound_peers: HashMap::new(),

            local_history_stamp: None,
            fetch_response_template: FetchTemplate::default(),
            replication_latencies,
        }
    }

    /// Returns this node's identity.
    #[must_use]
    pub fn identity(&self) -> Arc<Identity> {
        Arc::clone(&self.identity)
    }

    /// Replaces the node's identity after it has adopted the quorum's cluster id.
    pub(crate) fn set_identity(&mut self, identity: Arc<Identity>) {
        self.identity = identity;
        self.fetch_response_template = FetchTemplate::default();
    }

    /// Returns this node's `cluster.id`.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.identity.cluster_id
    }

    /// Returns the processes that are connected to this node.
    pub(crate) fn connected_peers(&self) -> impl Iterator<Item = (ConnectionId, &Introduction)> {
        let peers = self.inbound_peers.iter();
        peers.filter_map(|(id, peer)| Some((*id, peer.process_identity.as_ref()?)))
    }

    /// Decides who handles a request. For `Routed::Other`, the request is moved out of `request`.
    #[inline]
    pub(crate) fn route(&mut self, origin: &Origin, request: &mut ApiRequest) -> Routed {
        let stamp = match &*request {
            ApiRequest::ApiVersions(request) => raft_wire::stampless_caller_metadata(request),
            other => raft_wire::request_compatibility_stamp(other),
        };
        if stamp.is_some() {
            self.inbound_peers
                .entry(origin.connection)
                .or_default()
                .history_stamp = stamp;
        }
        let worked_us = raft_wire::worked_us(request);
        match raft_wire::to_raft_request(&self.identity, request) {
            Some(Ok(mut request)) => {
                match &mut request {
                    Request::Fetch(fetch) => {
                        fetch.connection = origin.connection.number();
                        if let Some(InboundPeer { round_trip, .. }) =
                            self.inbound_peers.get_mut(&origin.connection)
                            && let Some(nanos) =
                                round_trip.on_fetch(origin.received, fetch.session, worked_us)
                        {
                            self.replication_latencies.wire.record(nanos);
                        }
                    }
                    Request::FetchSnapshot(fetch) => fetch.connection = origin.connection.number(),
                    _ => {}
                }
                let token = RequestToken(self.next_request_token);
                self.next_request_token += 1;
                self.pending_requests.insert(token, *origin);
                Routed::Raft(token, request)
            }
            Some(Err(refusal)) => Routed::Refused(*refusal),
            None => self.route_non_raft_request(origin.connection, stamp, request.take()),
        }
    }

    #[inline(never)]
    fn route_non_raft_request(
        &mut self,
        connection: ConnectionId,
        stamp: Option<SenderMetadata>,
        request: ApiRequest,
    ) -> Routed {
        match &request {
            // Repair Fetches bypass the core, so its checks must be repeated here.
            ApiRequest::Fetch(_)
                if (self.local_history_stamp.zip(stamp))
                    .is_some_and(|(own, its)| must_refuse_repair(&own, &its)) =>
            {
                let mut refusal = ApiResponse::Fetch(FetchResponse {
                    error_code: ErrorCode::INCONSISTENT_VOTER_SET,
                    ..FetchResponse::default()
                });
                raft_wire::set_response_compatibility_stamp(&mut refusal, self.local_history_stamp);
                return Routed::Refused(refusal);
            }
            ApiRequest::ApiVersions(request) if !request.process.is_empty() => {
                let sender = self.inbound_peers.entry(connection).or_default();
                sender.process_identity = raft_wire::process_from_wire(&request.process);
                sender.client_listeners = Some(request.process[0].client_listeners.clone());
            }
            _ => {}
        }
        Routed::Other(request)
    }

    /// Returns information about the Quorate peer on a connection.
    pub(crate) fn inbound_peer(&self, connection: ConnectionId) -> Option<&InboundPeer> {
        self.inbound_peers.get(&connection)
    }

    /// Returns the recent network round trip to the follower `id`, if it is known.
    pub(crate) fn round_trip_us(&self, now: Instant, id: NodeId) -> Option<u64> {
        let is_follower = |sender: &&InboundPeer| {
            sender
                .process_identity
                .as_ref()
                .is_some_and(|one| one.replica.id == id)
        };
        self.inbound_peers
            .values()
            .filter(is_follower)
            .find_map(|sender| sender.round_trip.mean_us(now))
    }

    /// Returns the process identity announced on a connection, if any.
    #[must_use]
    pub fn sender(&self, connection: ConnectionId) -> Option<&Introduction> {
        self.inbound_peer(connection)?.process_identity.as_ref()
    }

    /// Takes the client listeners that a peer announced, if `is_heard` accepts the peer. They are
    /// returned only once.
    pub(crate) fn take_peer_client_listeners(
        &mut self,
        connection: ConnectionId,
        is_heard: impl Fn(&Introduction) -> bool,
    ) -> Option<(&Introduction, Vec<LeaderEndpoint>)> {
        let sender = self.inbound_peers.get_mut(&connection)?;
        let process = sender
            .process_identity
            .as_ref()
            .filter(|one| is_heard(one))?;
        Some((process, sender.client_listeners.take()?))
    }

    /// Sets the log history stamp that is attached to responses and checked against repair
    /// requests.
    pub(crate) fn set_history_stamp(&mut self, stamp: Option<SenderMetadata>) {
        self.local_history_stamp = stamp;
    }

    /// Removes and returns the peer identities of closed connections.
    pub fn take_senders(&mut self, gone: &[ConnectionId]) -> Vec<Introduction> {
        let senders = gone.iter();
        senders
            .filter_map(|connection| self.inbound_peers.remove(connection)?.process_identity)
            .collect()
    }

    /// Removes the pending requests of closed connections and returns their tokens.
    pub fn forget(&mut self, gone: &[ConnectionId]) -> Vec<RequestToken> {
        let is_gone = |_: &RequestToken, origin: &mut Origin| gone.contains(&origin.connection);
        let forgotten = self.pending_requests.extract_if(is_gone);
        forgotten.map(|(token, _)| token).collect()
    }

    /// Sends the core's response, unless the requester has disconnected.
    #[inline]
    pub(crate) fn send(
        &mut self,
        now: Instant,
        connections: &mut ConnectionSet,
        token: RequestToken,
        response: &Response,
        records: &mut Vec<Bytes>,
    ) {
        let Some(origin) = self.pending_requests.remove(&token) else {
            return;
        };
        let mut held_us = None;
        if let Some(sender) = self.inbound_peers.get_mut(&origin.connection) {
            if let Response::Fetch(_) = response {
                sender.round_trip.on_response(now, !records.is_empty());
            }
            // A repair sends a stamp, and no introduction.
            let is_quorate = sender.process_identity.is_some() || sender.history_stamp.is_some();
            held_us =
                is_quorate.then(|| i32::try_from(now.us_since(origin.received)).unwrap_or(-1));
        }
        if let (Response::Fetch(fetch), Some(held_us)) = (response, held_us)
            && let Some(template) = self.fetch_response_template.encode(
                &self.identity,
                origin.version,
                fetch,
                &self.local_history_stamp,
                held_us,
            )
            && connections.respond_from_template(origin, template, records)
        {
            return;
        }
        let mut wire = raft_wire::response_to_wire(
            &self.identity,
            origin.version,
            response.clone(),
            std::mem::take(records),
        );
        if let Some(held_us) = held_us {
            raft_wire::set_response_compatibility_stamp(&mut wire, self.local_history_stamp);
            if let ApiResponse::Fetch(fetch) = &mut wire {
                fetch.held_us = held_us;
            }
        }
        connections.respond(origin, &wire);
    }
}

/// Returns whether a node that requests a repair runs an unsupported release or may have a
/// different log history, which includes having no history id.
fn must_refuse_repair(own: &SenderMetadata, asking: &SenderMetadata) -> bool {
    let lacks_history_id = own.history_id.is_known() && !asking.history_id.is_known();
    asking.is_unsupported_release || own.proves_different_quorum(asking) || lacks_history_id
}
