//! The raft loop: one thread with one ring.
//!
//! Before: `quorate_net::Connection` made a typed request of a frame; after: the core assigns
//! offsets (`leader.rs` in `quorate_raft`) and the log writer forms a group. One turn = drain
//! completions and queues, step the [`Member`], carry its actions out, submit once. Sends to
//! followers are pushed ahead of the disk write, so that all disks work at once.

mod alarm;
mod cluster_refusals;
mod deadlines;
mod error;
mod forwards;
mod founding;
mod gauges;
mod history;
mod lockout;
mod open_cluster;
mod processes;
mod requests;
pub(crate) mod state;
mod work;

pub use crate::loops::wait::WaitKind;
use cluster_refusals::ClusterRefusals;
pub use error::LoopError;
pub use open_cluster::OpenCluster;
use processes::Processes;
pub use quorate_observe::observer::Observer;
use quorate_replica::Now;
use quorate_security::Guard;
use requests::LastRequests;
use work::Taken;

use crate::loops::background::{Background, Done, Mailbox};
use crate::loops::client_loop::ClientLane;
use crate::loops::history_writer::HistoryWriter;
use crate::loops::log_loop::{LogCommand, LogDone, LogDriver, LogReport};
use crate::loops::raft_service::RaftService;
use crate::process::StopRequest;
use quorate_net::connection_set::{AnswerBudget, ConnectionSet};
use quorate_net::peers::{PeerEvent, Peers};
use quorate_observe::clock::Clock;
use quorate_problems::Problems;
use quorate_raft::{Instant, NodeId, Response};
use quorate_replica::client_service::{Answer, ClientService};
use quorate_replica::member::{Member, Stage};
use quorate_replica::replica::Replica;
use quorate_ring::{Completion, Ring};
use quorate_storage::StorageError;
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
    founding: Option<founding::Reports>,
    history_writer: Option<HistoryWriter>,
    lockout: Option<lockout::Lockout>,
    failure: Option<LoopError>,
    state: Option<Box<state::State>>,
    /// Why the state machine, or its lack, stops this node.
    refusal: Option<String>,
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
            founding: None,
            history_writer,
            lockout: guard.map(lockout::Lockout::new),
            failure: None,
            state: None,
            refusal: None,
            completions: Vec::new(),
            has_news: false,
        }
    }

    /// Runs until the node has shut down.
    ///
    /// # Errors
    /// If the disk or the ring failed.
    pub fn run(self) -> Result<(), LoopError> {
        self.run_with(None).map(drop)
    }

    /// The same with a state machine. Returns the reason if that, or its lack, has stopped it.
    pub(crate) fn run_with(
        mut self,
        state: Option<state::State>,
    ) -> Result<Option<String>, LoopError> {
        self.state = state.map(Box::new);
        let mut now = self.clock.read();
        let (mut last, mut taken) = (LastRequests::default(), Taken::default());
        while self.member.stage() != Stage::Done {
            let is_full = self.work(now, &mut last, &mut taken);
            let worked = self.clock.instant();
            self.publish(now, worked, is_full);
            now = self.wait_for_news(now, worked)?;
        }
        self.close_history();
        self.close_state();
        self.failure.map_or(Ok(self.refusal), Err)
    }

    /// Everything between two submissions. Returns whether it was a full turn.
    #[inline(always)]
    fn work(&mut self, now: Now, last: &mut LastRequests, taken: &mut Taken) -> bool {
        if self.background.has_results() {
            self.take_background_results(now);
        }
        self.take_history_result(now);
        self.take_log_reports(now);
        self.take_peer_events(now);
        self.forget_gone(now);
        self.member.service.set_room(self.unread.room());
        self.serve_peers(now, &mut last.peers);
        self.obey_guard(now);
        let now = self.serve_clients(now, &mut last.clients, taken);
        if self.state.is_some() {
            self.serve_state(now);
        }
        self.tick_connections(now);
        if self.stop.second_signal().is_some() {
            self.member.stop_at_once(now);
        } else if self.stop.graceful.load(Ordering::Acquire) {
            self.member.stop(now);
        }
        let is_full = self.member.end_turn(now);
        self.carry_out(now, taken);
        if is_full {
            self.finish_full_turn(now);
        }
        is_full
    }

    #[inline(never)]
    fn finish_full_turn(&mut self, now: Now) {
        self.store_history(now);
        self.report_processes(now);
        self.report_addresses(now);
        self.report_founding(now);
        self.adopt_cluster();
        self.check_plain_log(now);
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

    #[inline(never)]
    fn take_background_results(&mut self, now: Now) {
        self.member.replica.needs_full_turn();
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
        self.member.replica.needs_full_turn();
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
        if !self.peers.has_events() {
            return;
        }
        if self.peers.has_other_news() {
            self.take_other_news(now);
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
            if !matches!(
                event,
                PeerEvent::Response { .. } | PeerEvent::Arriving { .. }
            ) {
                replica.needs_full_turn();
            }
            match event {
                PeerEvent::Response {
                    from,
                    id,
                    ref response,
                    ref records,
                } => {
                    self.check_cluster(now, from, response);
                    let (replica, stamp) = (&mut self.member.replica, self.peers.stamp_of(from));
                    replica.on_stamped_response(now, (from, id), stamp, response, records);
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

    #[inline(never)]
    fn take_other_news(&mut self, now: Now) {
        self.member.replica.needs_full_turn();
        // The core must know who responds for its peers before it gets their responses.
        for (peer, process) in self.peers.take_introductions() {
            self.member.replica.on_introduced(now, peer, &process);
        }
        self.take_forwarded(now);
        for (id, endpoint) in self.peers.take_hints() {
            self.member.replica.on_address_hint(now, id, endpoint);
        }
    }

    fn check_cluster(&mut self, now: Now, from: NodeId, response: &Response) {
        self.report_other_cluster(now, from, response);
        let voters = self.member.replica.raft().voters();
        if let Some(voters) = self.refusals.on_answer(from, response, voters) {
            let cluster_id = self.raft_service.cluster_id().to_owned();
            self.fail(now, LoopError::WrongCluster { cluster_id, voters });
        }
    }

    fn tick_connections(&mut self, now: Now) {
        self.peers.on_tick(now.instant);
        self.controllers.on_tick(&mut self.ring, now.instant);
        for (connection, bytes) in self.controllers.take_progress() {
            let replica = &mut self.member.replica;
            replica.on_response_leaving(now, connection.number(), bytes);
        }
        if let Some(clients) = &mut self.clients {
            clients.on_tick(&mut self.ring, now.instant);
        }
    }

    /// Pushes what is to be submitted: responses and sends first, then the disk.
    fn submit(&mut self, now: Now, worked: Instant) {
        let ring = &mut self.ring;
        self.controllers.flush(ring);
        if self.peers.needs_flush() {
            self.peers.set_stamp(self.member.replica.raft().stamp());
            self.peers.flush(ring, now.instant);
        }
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
                if !pending.is_empty() {
                    commands.send_from(pending);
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
