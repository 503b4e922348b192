//! Serves the raft APIs of the controller listener: frames' requests to the core, its responses
//! back.

use bytes::Bytes;
use foldhash::{HashMap, HashMapExt};
use quorate_net::connection_set::{ConnectionId, ConnectionSet, Origin};
use quorate_net::raft_wire::{self, FromWire, Identity};
use quorate_observe::metrics::ReplicationStages;
use quorate_raft::{ErrorCode, Instant, Introduction, Request, RequestToken, Response, Stamp};
use quorate_wire::fetch::FetchResponse;
use quorate_wire::{ApiRequest, ApiResponse, LeaderEndpoint};
use std::sync::Arc;

/// Raft requests that get no response yet, by the token the core knows them by.
pub struct RaftService {
    identity: Arc<Identity>,
    waiting: HashMap<RequestToken, Origin>,
    next_token: u64,
    /// The processes behind the connections, of those that introduced themselves.
    senders: HashMap<ConnectionId, Introduction>,
    /// The client listeners that those processes have named, until the core hears them.
    listeners: HashMap<ConnectionId, Vec<LeaderEndpoint>>,
    /// The stamps of the connections of Quorate nodes: that of the last request, or what stands
    /// for it.
    stamps: HashMap<ConnectionId, Stamp>,
    /// The stamp for responses to Quorate nodes.
    own_stamp: Option<Stamp>,
    /// When a connection was last sent records, until they are acknowledged.
    sent_at: HashMap<ConnectionId, Instant>,
    stages: Arc<ReplicationStages>,
}

/// What becomes of a request on a controller listener.
#[derive(Debug)]
pub enum Routed {
    /// For the core.
    Raft(RequestToken, Request),
    /// Refused before it reached the core.
    Refused(ApiResponse),
    /// Not a raft request.
    Other(ApiRequest),
}

impl RaftService {
    /// Nothing waits yet.
    #[must_use]
    pub fn new(identity: Arc<Identity>, stages: Arc<ReplicationStages>) -> Self {
        Self {
            identity,
            waiting: HashMap::new(),
            next_token: 1,
            senders: HashMap::new(),
            listeners: HashMap::new(),
            stamps: HashMap::new(),
            own_stamp: None,
            sent_at: HashMap::new(),
            stages,
        }
    }

    /// Who this node is.
    #[must_use]
    pub fn identity(&self) -> Arc<Identity> {
        Arc::clone(&self.identity)
    }

    /// This node has taken the cluster id of its quorum.
    pub(crate) fn set_identity(&mut self, identity: Arc<Identity>) {
        self.identity = identity;
    }

    /// `cluster.id` of this node.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.identity.cluster_id
    }

    /// Routes a request.
    pub fn on_request(&mut self, origin: Origin, request: ApiRequest) -> Routed {
        self.measure_wire(&origin, &request);
        let stamp = match &request {
            ApiRequest::ApiVersions(request) => raft_wire::implied_stamp(request),
            other => raft_wire::request_stamp(other),
        };
        if let Some(stamp) = stamp {
            self.stamps.insert(origin.connection, stamp);
        }
        match raft_wire::request_from_wire(&self.identity, request) {
            FromWire::Raft(mut request) => {
                if let Request::Fetch(fetch) = &mut request {
                    fetch.connection = origin.connection.number();
                }
                if let Request::FetchSnapshot(fetch) = &mut request {
                    fetch.connection = origin.connection.number();
                }
                let token = RequestToken(self.next_token);
                self.next_token += 1;
                self.waiting.insert(token, origin);
                Routed::Raft(token, request)
            }
            FromWire::Refused(refusal) => Routed::Refused(refusal),
            // The core never sees a repair. Batches of another history must not be mixed in.
            FromWire::Other(ApiRequest::Fetch(_))
                if (self.own_stamp.zip(stamp)).is_some_and(|(own, its)| may_differ(&own, &its)) =>
            {
                let mut refusal = ApiResponse::Fetch(FetchResponse {
                    error_code: ErrorCode::INCONSISTENT_VOTER_SET,
                    ..FetchResponse::default()
                });
                raft_wire::stamp_response(&mut refusal, self.own_stamp);
                Routed::Refused(refusal)
            }
            FromWire::Other(other) => {
                if let ApiRequest::ApiVersions(request) = &other
                    && let Some(process) = raft_wire::process_from_wire(&request.process)
                {
                    self.senders.insert(origin.connection, process);
                    let listeners = request.process[0].client_listeners.clone();
                    self.listeners.insert(origin.connection, listeners);
                }
                Routed::Other(other)
            }
        }
    }

    /// The process behind a connection, if it introduced itself.
    #[must_use]
    pub fn sender(&self, connection: ConnectionId) -> Option<&Introduction> {
        self.senders.get(&connection)
    }

    /// The process behind a connection and its client listeners, once after its introduction.
    pub(crate) fn take_listeners(
        &mut self,
        connection: ConnectionId,
        is_heard: impl Fn(&Introduction) -> bool,
    ) -> Option<(&Introduction, Vec<LeaderEndpoint>)> {
        self.listeners.get(&connection)?;
        let process = self.senders.get(&connection).filter(|one| is_heard(one))?;
        Some((process, self.listeners.remove(&connection)?))
    }

    /// The stamp of the request that has just come on a connection.
    pub(crate) fn stamp_of(&self, connection: ConnectionId) -> Option<Stamp> {
        self.stamps.get(&connection).copied()
    }

    /// Puts this stamp on all further responses to Quorate nodes, and compares repairs with it.
    pub(crate) fn set_stamp(&mut self, stamp: Option<Stamp>) {
        self.own_stamp = stamp;
    }

    /// Forgets the processes behind connections that are gone.
    pub fn take_senders(&mut self, gone: &[ConnectionId]) -> Vec<Introduction> {
        let senders = gone.iter();
        senders
            .filter_map(|connection| self.senders.remove(connection))
            .collect()
    }

    /// Between a response with records and the Fetch that acknowledges them lies the way there and
    /// back, and the work that the follower tells of.
    fn measure_wire(&mut self, origin: &Origin, request: &ApiRequest) {
        if let Some(worked_us) = raft_wire::worked_us(request)
            && let Some(sent_at) = self.sent_at.remove(&origin.connection)
        {
            let round = origin.received.0.saturating_sub(sent_at.0);
            self.stages
                .wire
                .record(round.saturating_sub(worked_us * 1000));
        }
    }

    /// Forgets the requests of connections that are gone: the tokens that the core need not
    /// respond.
    pub fn forget(&mut self, gone: &[ConnectionId]) -> Vec<RequestToken> {
        self.sent_at
            .retain(|connection, _| !gone.contains(connection));
        self.stamps
            .retain(|connection, _| !gone.contains(connection));
        self.listeners
            .retain(|connection, _| !gone.contains(connection));
        let is_gone = |_: &RequestToken, origin: &mut Origin| gone.contains(&origin.connection);
        let forgotten = self.waiting.extract_if(is_gone);
        forgotten.map(|(token, _)| token).collect()
    }

    /// Sends the core's response to the requester, unless that is gone.
    pub fn respond(
        &mut self,
        now: Instant,
        connections: &mut ConnectionSet,
        token: RequestToken,
        response: Response,
        records: Vec<Bytes>,
    ) {
        let Some(origin) = self.waiting.remove(&token) else {
            return;
        };
        let version = origin.version;
        if !records.is_empty() {
            self.sent_at.insert(origin.connection, now);
        }
        let mut wire = raft_wire::response_to_wire(&self.identity, version, response, records);
        // A repair sends a stamp, and no introduction.
        let has_stamp = || {
            self.stamp_of(origin.connection)
                .is_some_and(|it| !it.is_older)
        };
        if self.senders.contains_key(&origin.connection) || has_stamp() {
            raft_wire::stamp_response(&mut wire, self.own_stamp);
            if let ApiResponse::Fetch(fetch) = &mut wire {
                let held_us = now.0.saturating_sub(origin.received.0) / 1000;
                fetch.held_us = i32::try_from(held_us).unwrap_or(-1);
            }
        }
        connections.respond(origin, &wire);
    }
}

/// Whether the log that asks for a repair may have another history. One without an id may.
fn may_differ(own: &Stamp, asking: &Stamp) -> bool {
    let is_unnamed = !asking.is_older && !asking.history.is_known();
    own.contradicts(asking) || is_unnamed && own.history.is_known()
}
