//! Connections to other nodes' controller listeners: requests out, responses in.
//!
//! One link per peer, made when something is to be sent. A new request makes those in flight
//! obsolete: their link is dropped, so that a vote never waits behind a parked Fetch. Only the
//! Fetches of a session follow each other on one link. Retries and backoff are the raft core's;
//! nothing is sent twice here. What keeps a peer from being reached is `reach`'s to report.

mod announcement;
mod connect;
pub mod directory;
mod discovery;
mod event;
mod forward;
mod link;
pub(crate) mod reach;
mod review;
pub(crate) mod round_trip;
mod sockets;
mod traffic;

pub use event::PeerEvent;
pub use traffic::{Total, Traffic};

use crate::raft_wire::{self, FetchTemplate, Identity};
use announcement::Announcement;
use link::{Link, LinkState};
use quorate_client::outbound::LastResponse;
use quorate_problems::Problems;
use quorate_raft::{
    Endpoint, FetchRequest, Instant, Introduction, NodeId, Peer, Request, RequestFailure,
    RequestId, Stamp,
};
use quorate_ring::{CompletionKind, Ring};
use quorate_security::{FileSet, Guard};
use quorate_wire::api_versions::PeerProcess;
use quorate_wire::describe_cluster::DescribeClusterRequest;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, QUORATE_PEER_FEATURE};
use reach::Reach;
use round_trip::RoundTrip;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

const CONNECT: u64 = 0;
const RECEIVE: u64 = 1;
const SEND: u64 = 2;
const OP_SHIFT: u32 = 48;
const INDEX_MASK: u64 = 0xffff_ffff;

/// The rest of a large frame arrives in place.
const RECEIVE_BYTES: usize = 32 * 1024;

/// Fetched records stay in these buffers while the tail of the log has them.
const INPUT_BYTES: usize = 256 * 1024;

/// A link that is not up after this long is made anew when something is to be sent: the kernel
/// tries lost connection requests again at longer and longer intervals.
const OPEN_PATIENCE_MS: u64 = 1_000;

/// A peer whose client address is not known is asked again this often.
const DIRECTORY_RETRY_MS: u64 = 500;

/// Peers are asked again this often which nodes there are.
const DIRECTORY_REFRESH_MS: u64 = 2_000;

/// The settings of the links to peers.
#[derive(Default)]
#[doc(hidden)]
pub struct PeerOptions {
    /// Says how links are encrypted, and how this node logs in.
    pub guard: Option<Arc<Guard>>,
    /// Gets the peers that cannot be reached.
    pub problems: Problems,
    /// Counts bytes and messages.
    pub traffic: Arc<Traffic>,
    /// What this process says of itself.
    pub introduction: Option<Introduction>,
    /// Whether [`Peers::take_round_trip_us`] gives measurements.
    pub measures_round_trips: bool,
}

pub(crate) fn own_process(own: &Introduction, guard: Option<&Guard>) -> PeerProcess {
    let mut own = raft_wire::process_to_wire(own);
    own.client_listeners = guard.map_or(Vec::new(), Guard::own_listeners);
    own
}

/// All links to peers.
pub struct Peers {
    tag: u64,
    identity: Arc<Identity>,
    client_id: String,
    links: Vec<Option<Link>>,
    by_peer: BTreeMap<NodeId, usize>,
    /// Endpoints whose names are being looked up. A look-up may outlive the link that asked for it,
    /// and then serves the next link to the same endpoint: a name is never looked up twice at once.
    look_ups: Vec<Endpoint>,
    /// How many addresses of a peer did not respond at all, one after the other: its next link
    /// begins behind them.
    silent_addresses: HashMap<NodeId, usize>,
    dirty: Vec<usize>,
    events: Vec<PeerEvent>,
    directory_complete: bool,
    pub(crate) reach: Reach,
    pub(crate) round_trip: Option<RoundTrip>,
    pub(crate) traffic: Arc<Traffic>,
    now: Instant,
    next_review: Instant,
    /// What this process says of itself.
    pub(crate) own: Option<PeerProcess>,
    announcement: Option<Announcement>,
    /// How this node reaches others, and what they say of theirs.
    pub(crate) guard: Option<Arc<Guard>>,
    /// Peers that had no encryption when they were last tried, while a quorum gets it.
    plain_peers: HashSet<NodeId>,
    /// Who responds for a peer, as it said lately.
    introductions: Vec<(NodeId, Introduction)>,
    /// The stamp for this node's requests, and that of each peer's last response.
    stamp: Option<Stamp>,
    stamps: BTreeMap<NodeId, Option<Stamp>>,
    /// Where peers said lately that the voters are.
    hints: Vec<(NodeId, Endpoint)>,
    /// The cluster ids of peers, while this node has none.
    clusters: BTreeMap<NodeId, String>,
    /// The results of requests that were passed on to the leader.
    forwarded: Vec<(u64, Option<ApiResponse>)>,
    /// The last request, the last response and the leader in it. The next ones use their memory.
    last_request: FetchTemplate<FetchRequest>,
    last_response: Option<Box<LastResponse>>,
    last_named: Option<Endpoint>,
}

impl Peers {
    /// No links yet. Completions carry `tag` in the top byte of their user data.
    #[doc(hidden)]
    #[must_use]
    pub fn start(tag: u8, identity: Arc<Identity>, options: PeerOptions) -> Self {
        let own = options
            .introduction
            .map(|own| own_process(&own, options.guard.as_deref()));
        Self {
            tag: u64::from(tag) << 56,
            client_id: format!("raft-client-{}", identity.node_id),
            identity,
            links: Vec::new(),
            by_peer: BTreeMap::new(),
            look_ups: Vec::new(),
            silent_addresses: HashMap::new(),
            dirty: Vec::new(),
            events: Vec::new(),
            directory_complete: false,
            reach: Reach::new(options.problems),
            round_trip: options.measures_round_trips.then(RoundTrip::default),
            traffic: options.traffic,
            now: Instant(0),
            next_review: Instant(0),
            own,
            announcement: None,
            guard: options.guard,
            plain_peers: HashSet::new(),
            introductions: Vec::new(),
            stamp: None,
            stamps: BTreeMap::new(),
            hints: Vec::new(),
            clusters: BTreeMap::new(),
            forwarded: Vec::new(),
            last_request: FetchTemplate::default(),
            last_response: None,
            last_named: None,
        }
    }

    /// Takes the client listeners that a node of this quorum has named as its own.
    #[doc(hidden)]
    pub fn know_listeners(&self, node: NodeId, listeners: &[quorate_wire::LeaderEndpoint]) {
        if let Some(guard) = &self.guard {
            guard.replace_listeners(node, listeners);
        }
    }

    /// Takes the voters of now, whom access rules must not stop.
    pub fn know_voters(&self, voters: &[NodeId]) {
        if let Some(guard) = &self.guard {
            guard.know_voters(voters.iter().copied());
        }
    }

    /// Takes what peers said of themselves since the last call. Handle it before the events of
    /// [`Self::take_events`].
    pub fn take_introductions(&mut self) -> Vec<(NodeId, Introduction)> {
        std::mem::take(&mut self.introductions)
    }

    /// Puts this stamp on all further requests to Quorate nodes.
    #[doc(hidden)]
    pub fn set_stamp(&mut self, stamp: Option<Stamp>) {
        self.stamp = stamp;
    }

    /// The stamp of the last response of a peer.
    #[doc(hidden)]
    #[must_use]
    pub fn stamp_of(&self, peer: NodeId) -> Option<Stamp> {
        self.stamps.get(&peer).copied().flatten()
    }

    /// Whether client addresses of voters are still missing: peers are asked for them then.
    pub fn set_directory_complete(&mut self, complete: bool) {
        self.directory_complete = complete;
    }

    /// Takes what happened. `into` is cleared first and swapped in.
    pub fn take_events(&mut self, into: &mut Vec<PeerEvent>) {
        into.clear();
        std::mem::swap(&mut self.events, into);
    }

    /// Sends a request. Those in flight to the same peer are given up, unless it goes on with their
    /// session; one whose session has lost its link fails.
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
            match self.by_peer.get(&to.id) {
                Some(&index) => {
                    let link = self.links[index].as_mut().expect("a peer's link exists");
                    link.requests.push_back((id, request));
                    if link.has_ended(now) {
                        self.fail(index, RequestFailure::Disconnected);
                    }
                    self.mark_dirty(index);
                }
                None => self.events.push(PeerEvent::Failed {
                    from: to.id,
                    id,
                    failure: RequestFailure::Disconnected,
                }),
            }
            return;
        }
        if let Some(&index) = self.by_peer.get(&to.id) {
            let link = self.links[index].as_mut().expect("a peer's link exists");
            let is_stuck =
                !link.outbound.is_ready() && now.ms_since(link.opened_at) >= OPEN_PATIENCE_MS;
            let idle = link.on_the_wire.is_empty() && !is_stuck && !link.has_ended(now);
            if idle && link.peer.endpoint == to.endpoint {
                link.requests.clear();
                link.requests.push_back((id, request));
                self.mark_dirty(index);
                return;
            }
            if is_stuck && link.state == LinkState::Connecting {
                *self.silent_addresses.entry(to.id).or_default() += 1;
            }
            self.reach.on_given_up(now, link);
            self.drop_link(index);
        }
        let from = to.id;
        let Some(index) = self.open(now, to, None) else {
            let failure = RequestFailure::Disconnected;
            return self.events.push(PeerEvent::Failed { from, id, failure });
        };
        let link = self.links[index].as_mut().expect("it was just opened");
        link.requests.push_back((id, request));
        self.by_peer.insert(from, index);
        self.resolve(ring, index);
    }

    /// Whether [`Self::take_events`] has something.
    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.events.is_empty() || self.has_other_news()
    }

    /// Whether there are introductions, hints or results of forwarded requests.
    #[doc(hidden)]
    #[must_use]
    pub fn has_other_news(&self) -> bool {
        self.forwarded.len() + self.introductions.len() + self.hints.len() > 0
    }

    /// Takes a completion that carries this tag.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) {
        self.now = now;
        let index = (user & INDEX_MASK) as usize;
        let link = self.links[index]
            .as_mut()
            .expect("links outlive what they have in flight");
        link.busy -= 1;
        if link.closing {
            self.mark_dirty(index);
            return;
        }
        match kind {
            CompletionKind::Connected(Ok(())) => {
                link.state = LinkState::Up;
                self.silent_addresses.remove(&link.peer.id);
                self.mark_dirty(index);
            }
            CompletionKind::Connected(Err(error)) => {
                if error.kind() == io::ErrorKind::ConnectionRefused {
                    link.failure.get_or_insert(RequestFailure::Refused);
                } else {
                    link.failure = Some(RequestFailure::Disconnected);
                }
                if link.addresses.is_empty() {
                    let why = format!("cannot connect: {error}");
                    self.reach.on_unreachable(now, &link.peer, why);
                }
                self.connect_next(ring, index);
            }
            CompletionKind::Received { buf, result } => {
                link.receiving = false;
                self.on_received(now, index, buf, result);
            }
            CompletionKind::Sent { buf, result } => {
                link.sending = false;
                self.on_sent(ring, index, buf, result);
            }
            other => panic!("not a completion of a link: {other:?}"),
        }
    }

    /// Whether the link is still good.
    fn on_response(
        &mut self,
        now: Instant,
        index: usize,
        correlation: i32,
        response: &mut ApiResponse,
    ) -> bool {
        if self.links[index]
            .as_ref()
            .is_some_and(|link| link.forwards.is_some())
        {
            return self.on_forward_response(index, response.take());
        }
        if self.is_hint(index, correlation, response) {
            return true;
        }
        let link = self.links[index].as_mut().expect("checked by the caller");
        if link.directory_request == Some(correlation) {
            link.directory_request = None;
            link.directory_asked = Some(now);
            link.has_told_endpoints = true;
            // Clients must never be sent to the nodes of another cluster or history.
            let stamps = self
                .stamp
                .zip(self.stamps.get(&link.peer.id).copied().flatten());
            if let ApiResponse::DescribeCluster(response) = response.take()
                && !discovery::is_of_other_cluster(&self.identity, &response)
                && !stamps.is_some_and(|(own, its)| own.contradicts(&its))
            {
                let endpoints = raft_wire::client_endpoints(&response);
                let from = link.peer.id;
                if let Some(guard) = &self.guard {
                    guard.on_described(now, &link.peer, &response);
                }
                self.note_cluster(from, response.cluster_id);
                if response.error_code.is_none() {
                    self.events
                        .push(PeerEvent::ClientEndpoints { from, endpoints });
                }
            }
            return true;
        }
        let from = link.peer.id;
        self.reach.on_response(now, &link.peer, response);
        if self.is_announced(from, correlation, response) {
            return true;
        }
        *self.stamps.entry(from).or_default() = raft_wire::response_stamp(response);
        let link = self.links[index].as_mut().expect("checked by the caller");
        let is_it = |request: &mut (i32, _, _)| request.0 == correlation;
        let request = link.on_the_wire.pop_front_if(is_it);
        if let (Some(round_trip), Some((_, _, sent))) = (&mut self.round_trip, request) {
            round_trip.on_response(sent, now, response);
        }
        match request {
            Some((_, id, _)) => match raft_wire::raft_response(response, &mut self.last_named) {
                Some((response, records)) => {
                    let is_alone = link.on_the_wire.is_empty() && !records.is_empty();
                    link.records_at = is_alone.then_some(now);
                    self.events.push(PeerEvent::Response {
                        from,
                        id,
                        response,
                        records,
                    });
                    // A bootstrap server may be one address for many nodes: the next question goes
                    // to whom it leads then, or the same node would not know again and again.
                    let is_bootstrap_server = from < 0;
                    if is_bootstrap_server {
                        self.drop_link(index);
                    }
                    !is_bootstrap_server
                }
                None => {
                    self.fail(index, RequestFailure::Disconnected);
                    false
                }
            },
            None => {
                tracing::warn!(
                    peer = from,
                    correlation,
                    "a peer sent a response without a request, so the connection is closed"
                );
                self.fail(index, RequestFailure::Disconnected);
                false
            }
        }
    }

    /// Gives the link up and reports its requests as failed.
    fn fail(&mut self, index: usize, failure: RequestFailure) {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let from = link.peer.id;
        if let Some(forwards) = &mut link.forwards {
            self.forwarded
                .extend(forwards.requests.drain(..).map(|(id, ..)| (id, None)));
        } else if link.state == LinkState::Up && !link.outbound.is_ready() {
            // It does not speak as expected: the other way is tried next.
            if !self.plain_peers.remove(&from) {
                self.plain_peers.insert(from);
            }
        }
        let sent = link.on_the_wire.drain(..).map(|(_, id, _)| id);
        let queued = link.requests.drain(..).map(|(id, _)| id);
        for id in sent.chain(queued) {
            self.events.push(PeerEvent::Failed { from, id, failure });
        }
        self.drop_link(index);
    }

    fn drop_link(&mut self, index: usize) {
        let link = self.links[index].as_mut().expect("checked by the caller");
        if self.by_peer.get(&link.peer.id) == Some(&index) {
            self.by_peer.remove(&link.peer.id);
        }
        if !link.closing {
            link.closing = true;
            if let Some(socket) = &link.socket {
                let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
            }
        }
        self.mark_dirty(index);
    }

    fn mark_dirty(&mut self, index: usize) {
        if !self.dirty.contains(&index) {
            self.dirty.push(index);
        }
    }

    /// Whether [`Self::flush`] has something to do.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_flush(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Ends a turn: starts the sends and receives that are due.
    pub fn flush(&mut self, ring: &mut Ring, now: Instant) {
        self.now = now;
        let mut dirty = std::mem::take(&mut self.dirty);
        for index in dirty.drain(..) {
            let Some(link) = self.links[index].as_mut() else {
                continue;
            };
            if link.closing {
                if link.busy == 0 {
                    self.links[index] = None;
                }
                continue;
            }
            if link.state != LinkState::Up {
                continue;
            }
            self.enqueue(now, index);
            if self.links[index].as_ref().is_some_and(|link| !link.closing) {
                self.start_io(ring, index);
            }
        }
        if self.dirty.is_empty() {
            self.dirty = dirty;
        }
    }

    /// Encodes what waits, once versions are negotiated.
    fn enqueue(&mut self, now: Instant, index: usize) {
        let Some(link) = self.links[index]
            .as_mut()
            .filter(|link| link.outbound.is_ready())
        else {
            return;
        };
        if link.forwards.is_some() {
            return self.enqueue_forwards(now, index);
        }
        let is_quorate =
            link.fetch_version.is_some() || link.outbound.peer_has_feature(QUORATE_PEER_FEATURE);
        if !std::mem::replace(&mut link.is_met, true) {
            let id = link.peer.id;
            link.note_login(now);
            link.fetch_version = link
                .outbound
                .version_of(ApiKey::Fetch)
                .filter(|_| is_quorate);
            let versions = link.outbound.peer_versions();
            if let (Some(guard), Some(peer)) = (&self.guard, versions) {
                for process in &peer.process {
                    guard.on_files_reported(now, process.node_id, process.security_files);
                }
                if !is_quorate {
                    guard.on_files_reported(now, id, FileSet::default().to_wire());
                }
            }
            let process = versions.and_then(|peer| raft_wire::process_from_wire(&peer.process));
            // Names of containers lead to old addresses for a while. The next link looks again.
            let is_name = id >= 0 && link.peer.endpoint.host.parse::<IpAddr>().is_err();
            let met = process.as_ref().map(|process| process.replica.id);
            let other = met.filter(|met| is_name && *met != id);
            self.reach.on_met(now, &link.peer, other);
            if other.is_some() {
                return self.fail(index, RequestFailure::Disconnected);
            }
            self.introductions
                .extend(process.map(|process| (id, process)));
            if !self.greet(now, index) {
                return;
            }
            self.events.push(PeerEvent::Met { id, is_quorate });
        }
        if !is_quorate {
            self.announce(now, index);
        }
        let link = self.links[index].as_mut().expect("still there");
        while let Some((id, request)) = link.requests.pop_front() {
            let correlation = link.next_correlation();
            let worked_us = link
                .records_at
                .take()
                .map(|at| now.0.saturating_sub(at.0) / 1000);
            let is_sent = if let (Request::Fetch(fetch), Some(version)) =
                (&request, link.fetch_version)
                && let Some(template) = self.last_request.of(
                    &self.identity,
                    (&link.peer, version),
                    fetch,
                    &self.stamp,
                    worked_us,
                ) {
                link.outbound
                    .enqueue_like(template, version, correlation)
                    .is_ok()
            } else {
                link.encode(
                    &self.identity,
                    request,
                    correlation,
                    is_quorate.then_some((self.stamp, worked_us)),
                )
            };
            if is_sent {
                if link.on_the_wire.is_empty() {
                    link.waiting_since = now;
                }
                link.on_the_wire.push_back((correlation, id, now));
                self.traffic.requests.add(1);
            } else {
                let from = link.peer.id;
                let failure = RequestFailure::UnsupportedVersion;
                self.events.push(PeerEvent::Failed { from, id, failure });
            }
        }
        let link = self.links[index].as_mut().expect("still there");
        let is_complete = self.directory_complete && self.identity.known_cluster_id().is_some();
        let pause_ms = match is_complete && link.has_told_endpoints {
            true => DIRECTORY_REFRESH_MS,
            false => DIRECTORY_RETRY_MS,
        };
        // The first request carries this one along: a leader may never send another.
        let is_due = (link.directory_asked).is_none_or(|at| now.ms_since(at) >= pause_ms);
        if is_due && link.directory_request.is_none() && is_quorate && link.peer.id >= 0 {
            let correlation = link.next_correlation();
            let wire = ApiRequest::DescribeCluster(DescribeClusterRequest {
                endpoint_type: raft_wire::ENDPOINT_TYPE_BROKER,
                security_checksum: self.guard.as_ref().map_or(0, |guard| guard.checksum()),
                security_files: self
                    .guard
                    .as_ref()
                    .map_or(0, |guard| guard.reported_files()),
                authorizer_checksum: (self.guard.as_ref())
                    .map_or(0, |guard| guard.authorizer_checksum),
                ..Default::default()
            });
            if link.outbound.enqueue(&wire, correlation).is_ok() {
                link.directory_request = Some(correlation);
                self.traffic.requests.add(1);
            }
        }
    }
}

#[cfg(test)]
mod tests;
