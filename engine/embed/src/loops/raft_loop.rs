//! The raft loop: one thread with one ring.
//!
//! Before: `quorate_net::Connection` made a typed request of a frame; after: the core assigns
//! offsets (`leader.rs` in `quorate_raft`) and the log writer forms a group. One turn = drain
//! completions and queues, step the [`Member`], carry its actions out, submit once. Sends to
//! followers are pushed ahead of the disk write, so that all disks work at once.

mod cluster_refusals;
mod deadlines;
mod error;
mod forwards;
mod gauges;
mod history;
mod lockout;
mod open_cluster;
mod processes;

pub use crate::loops::wait::WaitKind;
use cluster_refusals::ClusterRefusals;
pub use error::LoopError;
pub use open_cluster::OpenCluster;
use processes::Processes;
pub use quorate_observe::observer::Observer;
use quorate_replica::{Now, Work};
use quorate_security::Guard;

use crate::loops::background::{Background, Done, Mailbox};
use crate::loops::client_loop::ClientLane;
use crate::loops::history_writer::HistoryWriter;
use crate::loops::log_loop::{LogCommand, LogDone, LogDriver, LogReport};
use crate::loops::raft_service::{RaftService, Routed};
use crate::loops::repair::RepairTask;
use crate::process::StopRequest;
use quorate_net::connection_set::{AnswerBudget, ConnectionSet, Origin};
use quorate_net::peers::{PeerEvent, Peers};
use quorate_observe::clock::Clock;
use quorate_problems::Problems;
use quorate_raft::{Instant, NodeId, Response};
use quorate_replica::client_service::{Answer, ClientService, Lane, Reply};
use quorate_replica::member::{Member, Stage};
use quorate_replica::replica::Replica;
use quorate_ring::{Completion, Ring};
use quorate_storage::StorageError;
use quorate_wire::ApiRequest;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Top byte of the user data of the raft loop's completions.
pub mod tags {
    /// Connections of the controller listener.
    pub const CONTROLLERS: u8 = 1;
    /// Connections of client listeners, when the raft loop serves clients itself.
    pub const CLIENTS: u8 = 2;
    /// Links to peers.
    pub const PEERS: u8 = 3;
    /// Writes and flushes of the log, in the `fused` placement.
    pub const LOG: u8 = 4;
}

/// What one turn takes in of clients' requests, in bytes of Produce: bounds the time until its
/// sends and writes are submitted.
const TURN_BYTES: usize = 1024 * 1024;

/// Requests of peers in one turn.
const PEER_REQUESTS_PER_TURN: usize = 256;

/// Where the log writer runs.
pub enum Log {
    /// On this thread and ring.
    Fused(Box<LogDriver>),
    /// On its own thread.
    Split {
        /// Commands to it.
        commands: Arc<Mailbox<Vec<LogCommand>>>,
        /// Commands of this turn, and those that did not fit into the mailbox.
        pending: Vec<LogCommand>,
        /// Reports from it.
        reports: Arc<Mailbox<LogReport>>,
    },
}

/// Everything a raft loop is made of.
pub struct Parts {
    /// Its ring, made on its thread.
    pub ring: Ring,
    /// The clock all timers go by.
    pub clock: Clock,
    /// The replica.
    pub replica: Replica,
    /// Responds to peers.
    pub raft_service: RaftService,
    /// Responds to clients.
    pub client_service: ClientService,
    /// The controller listener's connections.
    pub controllers: ConnectionSet,
    /// Client connections, if this loop serves them itself.
    pub clients: Option<ConnectionSet>,
    /// What clients' unread responses take.
    pub answers: Arc<AnswerBudget>,
    /// Client loops, if there are any.
    pub lanes: Vec<ClientLane>,
    /// Links to peers.
    pub peers: Peers,
    /// The log writer.
    pub log: Log,
    /// The background thread.
    pub background: Background,
    /// Asks from outside for the graceful shutdown, and for a short one.
    pub stop: StopRequest,
    /// How the loop waits.
    pub wait: WaitKind,
    /// Appended but not flushed bytes above which senders wait.
    pub unflushed_bytes_max: usize,
    /// What is noticed for the operator.
    pub observer: Observer,
    /// Where refused processes are reported.
    pub problems: Problems,
    /// Where the id of the cluster is to be stored, if this node has none.
    pub open_cluster: OpenCluster,
}

/// The raft loop.
pub struct RaftLoop {
    ring: Ring,
    clock: Clock,
    member: Member,
    raft_service: RaftService,
    controllers: ConnectionSet,
    clients: Option<ConnectionSet>,
    /// What clients' unread responses take.
    unread: Arc<AnswerBudget>,
    lanes: Vec<ClientLane>,
    lane_responses: Vec<Vec<Answer>>,
    /// Turns in which client loops were served.
    lanes_served: usize,
    /// The last turn left requests of client loops for the next.
    has_more_requests: bool,
    peers: Peers,
    peer_events: Vec<PeerEvent>,
    log: Log,
    background: Background,
    stop: StopRequest,
    wait: WaitKind,
    unflushed_bytes_max: usize,
    observer: Observer,
    processes: Processes,
    refusals: ClusterRefusals,
    open_cluster: OpenCluster,
    history_writer: Option<HistoryWriter>,
    lockout: Option<lockout::Lockout>,
    failure: Option<LoopError>,
    completions: Vec<Completion>,
    /// The last completions concern more than the log writer.
    has_news: bool,
}

impl RaftLoop {
    /// A loop of these parts. A replica that knows its history needs the `history_writer`.
    pub(crate) fn start(
        parts: Parts,
        history_writer: Option<HistoryWriter>,
        guard: Option<Arc<Guard>>,
    ) -> Self {
        Self {
            ring: parts.ring,
            clock: parts.clock,
            member: Member::new(parts.replica, parts.client_service),
            raft_service: parts.raft_service,
            controllers: parts.controllers,
            clients: parts.clients,
            unread: parts.answers,
            lane_responses: parts.lanes.iter().map(|_| Vec::new()).collect(),
            lanes: parts.lanes,
            lanes_served: 0,
            has_more_requests: false,
            peers: parts.peers,
            peer_events: Vec::new(),
            log: parts.log,
            background: parts.background,
            stop: parts.stop,
            wait: parts.wait,
            unflushed_bytes_max: parts.unflushed_bytes_max,
            observer: parts.observer,
            processes: Processes::new(parts.problems),
            refusals: ClusterRefusals::default(),
            open_cluster: parts.open_cluster,
            history_writer,
            lockout: guard.map(lockout::Lockout::new),
            failure: None,
            completions: Vec::new(),
            has_news: false,
        }
    }

    /// Runs until the node has shut down.
    ///
    /// # Errors
    /// If the disk or the ring failed.
    pub fn run(mut self) -> Result<(), LoopError> {
        let mut now = self.clock.read();
        while self.member.stage() != Stage::Done {
            self.work(now);
            let worked = self.clock.instant();
            self.publish(now, worked);
            now = self.wait_for_news(now, worked)?;
        }
        self.close_history();
        self.failure.map_or(Ok(()), Err)
    }

    /// Everything between two submissions.
    fn work(&mut self, now: Now) {
        self.take_background_results(now);
        self.take_history_result(now);
        self.take_log_reports(now);
        self.take_peer_events(now);
        self.forget_gone(now);
        self.member.service.set_room(self.unread.room());
        if self.controllers.has_ready() {
            self.serve_peers(now);
        }
        self.obey_guard(now);
        let now = self.serve_clients(now);
        self.tick_connections(now);
        if self.stop.second_signal().is_some() {
            self.member.stop_at_once(now);
        } else if self.stop.graceful.load(Ordering::Acquire) {
            self.member.stop(now);
        }
        self.member.finish_turn(now);
        self.carry_out(now);
        self.store_history(now);
        self.report_processes(now);
        self.report_addresses(now);
        self.adopt_cluster();
    }

    /// Whether something was left for the next turn that can be done in it.
    fn has_more_work(&self) -> bool {
        let clients = self.clients.as_ref();
        self.peers.has_events()
            || (self.has_more_requests && !self.is_held_back())
            || self.controllers.has_ready()
            || (!self.is_held_back() && clients.is_some_and(ConnectionSet::has_ready))
            || self
                .lane_responses
                .iter()
                .any(|responses| !responses.is_empty())
    }

    /// Whether senders have to wait for the disk.
    fn is_held_back(&self) -> bool {
        self.member.replica.unflushed_bytes() > self.unflushed_bytes_max
    }

    /// The node must end.
    fn fail(&mut self, now: Now, error: LoopError) {
        self.failure.get_or_insert(error);
        self.member.fail(now);
    }

    fn take_completions(&mut self, now: Now) {
        let at = now.instant;
        let mut completions = std::mem::take(&mut self.completions);
        for Completion { user, kind } in completions.drain(..) {
            let ring = &mut self.ring;
            match (user >> 56) as u8 {
                tags::CONTROLLERS => self.controllers.on_completion(ring, at, user, kind),
                tags::CLIENTS => {
                    let clients = self.clients.as_mut().expect("only its own completions");
                    clients.on_completion(ring, at, user, kind);
                }
                tags::PEERS => self.peers.on_completion(ring, at, user, kind),
                tags::LOG => {
                    let Log::Fused(driver) = &mut self.log else {
                        panic!("a log completion without a log writer")
                    };
                    let outcome = driver.on_completion(ring, at, user, kind);
                    self.on_log_outcome(now, outcome);
                }
                tag => panic!("a completion with an unknown tag {tag}"),
            }
        }
        self.completions = completions;
    }

    fn take_background_results(&mut self, now: Now) {
        while let Some(done) = self.background.next_result() {
            match done {
                Done::Storage(job) => {
                    let Log::Fused(driver) = &mut self.log else {
                        panic!("a storage job of another loop")
                    };
                    let outcome = driver.on_job_done(job);
                    self.on_log_outcome(now, outcome);
                }
                Done::ElectionPersisted { seq, result } => {
                    let stored = self.member.on_election_persisted(now, seq, result);
                    self.check_stored(now, stored);
                }
                Done::HoldersStored { version, result } => {
                    let stored = self.member.on_holders_stored(now, version, result);
                    self.check_stored(now, stored);
                }
                Done::DirGone(gone) => self.fail(now, LoopError::DirGone(gone)),
                Done::Read { id, result } => self.member.replica.on_read(id, result),
                Done::Snapshot(done) => self.member.replica.on_snapshot_done(now, *done),
                Done::Repaired(done) => {
                    let replica = &mut self.member.replica;
                    replica.on_repaired(now, &done.repair, done.result);
                }
                Done::Checked(checked) => self.member.on_checked(now, checked),
                Done::LeaderSaid(_) | Done::Forwarded(..) => {
                    unreachable!("the loop asks the leader itself")
                }
                Done::Resolved { endpoint, result } => {
                    self.peers.on_resolved(&mut self.ring, &endpoint, result);
                }
            }
        }
    }

    fn check_stored(&mut self, now: Now, stored: io::Result<()>) {
        if let Err(error) = stored {
            let dir = self.member.replica.log_dir().display();
            let error = io::Error::new(error.kind(), format!("{dir}: {error}"));
            self.fail(now, LoopError::ElectionState(error));
        }
    }

    fn take_log_reports(&mut self, now: Now) {
        let Log::Split { reports, .. } = &self.log else {
            return;
        };
        let reports = Arc::clone(reports);
        while let Some(report) = reports.receive() {
            self.on_log_outcome(now, report.map(Some));
        }
    }

    fn on_log_outcome(&mut self, now: Now, outcome: Result<Option<LogDone>, StorageError>) {
        self.has_news |= !matches!(outcome, Ok(None));
        match outcome {
            Ok(Some(done)) => {
                self.observer.on_log(&done);
                self.member.on_log_event(now, &done.event);
            }
            Ok(None) => {}
            Err(error) => self.fail(now, LoopError::Storage(error)),
        }
    }

    fn take_peer_events(&mut self, now: Now) {
        // The core must know who responds for its peers before it gets their responses.
        for (peer, process) in self.peers.take_introductions() {
            self.member.replica.on_introduced(now, peer, &process);
        }
        if !self.peers.has_events() {
            return;
        }
        self.take_forwarded(now);
        for (id, endpoint) in self.peers.take_hints() {
            self.member.replica.on_address_hint(now, id, endpoint);
        }
        if let Some(round_trip_us) = self.peers.take_round_trip_us() {
            self.member.replica.on_round_trip(round_trip_us);
        }
        let mut events = std::mem::take(&mut self.peer_events);
        self.peers.take_events(&mut events);
        for event in events.drain(..) {
            let Member {
                replica, service, ..
            } = &mut self.member;
            match event {
                PeerEvent::Response {
                    from,
                    id,
                    response,
                    records,
                } => {
                    self.check_cluster(now, from, &response);
                    let (replica, stamp) = (&mut self.member.replica, self.peers.stamp_of(from));
                    replica.on_stamped_response(now, (from, id), stamp, &response, &records);
                }
                PeerEvent::Failed { from, id, failure } => {
                    replica.on_request_failed(now, from, id, failure);
                }
                PeerEvent::Arriving { from, bytes } => {
                    replica.on_response_arriving(now, from, bytes);
                }
                PeerEvent::Met { id, is_quorate } => {
                    service.directory_mut().meet(id, is_quorate);
                }
                PeerEvent::ClientEndpoints { from, endpoints } => {
                    let directory = service.directory_mut();
                    if replica.raft().leader_id() == Some(from) {
                        directory.learn_presence(from, &endpoints);
                    }
                    directory.learn(from, endpoints);
                    let complete = directory.is_complete(replica.raft().voters());
                    self.peers.set_directory_complete(complete);
                }
                PeerEvent::Resolve { endpoint } => {
                    self.background.resolve(endpoint);
                }
            }
        }
        self.peer_events = events;
    }

    fn check_cluster(&mut self, now: Now, from: NodeId, response: &Response) {
        self.report_other_cluster(now, from, response);
        let voters = self.member.replica.raft().voters();
        if let Some(voters) = self.refusals.on_answer(from, response, voters) {
            let cluster_id = self.raft_service.cluster_id().to_owned();
            self.fail(now, LoopError::WrongCluster { cluster_id, voters });
        }
    }

    fn serve_peers(&mut self, now: Now) {
        let stamp = self.member.replica.raft().stamp();
        self.raft_service.set_stamp(stamp);
        for _ in 0..PEER_REQUESTS_PER_TURN {
            let Some((origin, request)) = self.controllers.next_request() else {
                return;
            };
            let voter = processes::called_voter(&request);
            match self.raft_service.on_request(origin, request) {
                Routed::Raft(token, request) => {
                    let sender = self.raft_service.sender(origin.connection);
                    let stamp = self.raft_service.stamp_of(origin.connection);
                    let replica = &mut self.member.replica;
                    replica.on_stamped_request(now, token, sender, stamp, &request);
                    self.learn_listeners(now, origin.connection);
                }
                Routed::Refused(response) => {
                    self.on_refused_request(now, origin.connection, voter, &response);
                    self.observer.on_answer(&response);
                    self.controllers.respond(origin, &response);
                }
                Routed::Other(request) => {
                    self.serve_client(now, Lane::Controllers, origin, request);
                }
            }
        }
    }

    /// Returns the time of the newest request: it may have come after this turn began.
    fn serve_clients(&mut self, mut now: Now) -> Now {
        let mut left = TURN_BYTES;
        while left > 0
            && !self.is_held_back()
            && let Some(clients) = &mut self.clients
            && clients.has_ready()
            && let Some((origin, request)) = clients.next_request()
        {
            left = left.saturating_sub(origin.weight(&request));
            self.serve_client(now, Lane::Clients, origin, request);
            // At once, so that a connection's unread responses hold its next request back.
            self.carry_out(now);
        }
        // Another lane first each turn: one that is never empty must not keep the others waiting.
        self.lanes_served = self.lanes_served.wrapping_add(1);
        let lanes = self.lanes.len();
        let first = self.lanes_served;
        for index in (0..lanes).map(|number| first.wrapping_add(number) % lanes) {
            let requests = Arc::clone(&self.lanes[index].requests);
            while left > 0
                && !self.is_held_back()
                && let Some(batch) = requests.receive()
            {
                now = self.clock.read();
                for (origin, request) in batch.requests {
                    left = left.saturating_sub(origin.weight(&request));
                    self.serve_client(now, Lane::Loop(index), origin, request);
                }
                let service = &mut self.member.service;
                service.forget(Lane::Loop(index), &batch.gone);
            }
        }
        self.has_more_requests = left == 0;
        now
    }

    /// Clients that left are not read for any more.
    fn forget_gone(&mut self, now: Now) {
        let Member {
            replica, service, ..
        } = &mut self.member;
        if let Some(clients) = &mut self.clients {
            service.forget(Lane::Clients, &clients.take_abandoned());
        }
        let gone = self.controllers.take_abandoned();
        if gone.is_empty() {
            return;
        }
        service.forget(Lane::Controllers, &gone);
        for token in self.raft_service.forget(&gone) {
            replica.forget_request(token);
        }
        for process in self.raft_service.take_senders(&gone) {
            replica.on_sender_left(now, &process);
        }
    }

    fn serve_client(&mut self, now: Now, lane: Lane, origin: Origin, request: ApiRequest) {
        self.observer.on_request(now.instant, origin, &request);
        self.member.on_client_request(now, lane, origin, request);
    }

    fn tick_connections(&mut self, now: Now) {
        self.controllers.on_tick(&mut self.ring, now.instant);
        for (connection, bytes) in self.controllers.take_progress() {
            let replica = &mut self.member.replica;
            replica.on_response_leaving(now, connection.number(), bytes);
        }
        if let Some(clients) = &mut self.clients {
            clients.on_tick(&mut self.ring, now.instant);
        }
    }

    /// Carries the member's actions out.
    fn carry_out(&mut self, now: Now) {
        while let Some(work) = self.member.next_work(now) {
            self.carry_out_one(now, work);
        }
        for (lane, responses) in self.lanes.iter().zip(&mut self.lane_responses) {
            if !responses.is_empty()
                && let Err(unsent) = lane.answers.send(std::mem::take(responses))
            {
                *responses = unsent;
            }
        }
    }

    fn carry_out_one(&mut self, now: Now, work: Work) {
        let at = now.instant;
        match work {
            Work::Send(to, id, request) => {
                self.peers.send(&mut self.ring, at, to, id, request);
            }
            Work::Respond(token, response, records) => {
                self.observer.on_refusal(response.error());
                let connections = &mut self.controllers;
                let service = &mut self.raft_service;
                service.set_stamp(self.member.replica.raft().stamp());
                service.respond(at, connections, token, response, records);
            }
            Work::Answer(answer) => self.hand_out(answer),
            Work::Log(command) => self.pass_on(command),
            Work::Committed(end) => {
                self.observer.on_committed(at, end);
            }
            Work::Became(role, epoch, leader_id, reason) => {
                self.observer.on_became(now, role, leader_id, reason);
                let leader = leader_id.map_or_else(|| "none".to_owned(), |id| id.to_string());
                tracing::info!(?role, %epoch, leader, reason, "state changed");
                let is_unknown = self.member.replica.raft().is_unknown_to_leader();
                self.peers.announce_voter(is_unknown.then_some(epoch));
            }
            Work::Conflict(what, from) => self.observer.on_conflict(at, what, from),
            Work::ReadFault(error) => self.observer.on_read_fault(at, &error),
            Work::PersistElection(seq, election) => {
                let are_voters_logged = self.member.replica.raft().has_voters_in_log();
                self.background
                    .persist_election(seq, election, are_voters_logged);
            }
            Work::StoreHolders(version, own, holders) => {
                self.background.store_holders(version, own, holders)
            }
            Work::Read(id, plan) => self.background.read(id, plan),
            Work::ReadSnapshot(id, read) => self.background.read_snapshot(id, read),
            Work::Snapshot(task) => self.background.work_on_snapshot(task),
            Work::Repair(repair, others) => self.background.repair(RepairTask {
                repair,
                others,
                identity: self.raft_service.identity(),
            }),
            Work::Check(check) => self.background.check(check),
            Work::Forward(forward) => self.forward(now, forward),
        }
    }

    fn pass_on(&mut self, command: LogCommand) {
        match &command {
            LogCommand::Append(batch) => {
                let role = self.member.replica.raft().role();
                self.observer.on_append(role, batch);
                self.background.on_append(batch.bytes.len());
            }
            LogCommand::Truncate { end_offset, .. } => {
                self.observer.on_truncate();
                tracing::warn!(
                    %end_offset,
                    "truncating the log: it diverged from the leader's log"
                );
            }
            LogCommand::Trim { start } => {
                tracing::info!(log_start = %start.offset, "removing old segments of the log");
            }
            LogCommand::Replace { at, .. } => {
                tracing::warn!(
                    log_start = %at.offset,
                    "replacing the log by the snapshot of the leader, which has removed records \
                     that this node lacks"
                );
            }
            LogCommand::Prove(_) | LogCommand::Close(_) => {}
        }
        self.log.on_command(command);
    }

    /// Gives a response to the connection it belongs to.
    fn hand_out(&mut self, answer: Answer) {
        match &answer.reply {
            Reply::Response(response) => self.observer.on_answer(response),
            Reply::HangUp(error) => self.observer.on_refusal(*error),
            Reply::Silence => {}
        }
        match answer.lane {
            Lane::Controllers => answer.give(&mut self.controllers),
            Lane::Clients => {
                let clients = self.clients.as_mut();
                answer.give(clients.expect("its request came from there"));
            }
            Lane::Loop(index) => {
                if let Some(response) = answer.response() {
                    self.unread.charge(response);
                }
                self.lane_responses[index].push(answer);
            }
        }
    }

    /// Pushes what is to be submitted: responses and sends first, then the disk.
    fn submit(&mut self, now: Now, worked: Instant) {
        let ring = &mut self.ring;
        self.controllers.flush(ring);
        self.peers.set_stamp(self.member.replica.raft().stamp());
        self.peers.flush(ring, now.instant);
        if let Some(clients) = &mut self.clients {
            clients.flush(ring);
        }
        if self.failure.is_some() {
            return;
        }
        match &mut self.log {
            Log::Fused(driver) => driver.start_io(ring, worked),
            Log::Split {
                commands, pending, ..
            } => {
                if !pending.is_empty()
                    && let Err(unsent) = commands.send(std::mem::take(pending))
                {
                    *pending = unsent;
                }
            }
        }
        if let Some(clients) = &mut self.clients {
            clients.send_pieces(ring);
        }
    }
}

impl Log {
    fn on_command(&mut self, command: LogCommand) {
        match self {
            Self::Fused(driver) => driver.on_command(command),
            Self::Split { pending, .. } => pending.push(command),
        }
    }
}
