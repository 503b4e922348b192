//! The raft loop, which connects the sans-I/O [`Member`] to the network, disk and clock.
//!
//! The member holds the replica and the client service, and only this thread touches it. Its input
//! comes from ring completions and from the mailboxes of other threads. Each iteration has four
//! phases:
//!
//! 1. Feed in results: background jobs, log reports and peer responses.
//! 2. Serve requests, from peers first, then clients, then the embedding application
//!    (`requests.rs`, `state.rs`).
//! 3. Execute the member's output by queuing sends, log commands and background jobs (`work.rs`).
//! 4. Submit the I/O and wait for a completion, a wake-up or the earliest deadline
//!    (`deadlines.rs`).
//!
//! These rules keep commit latency low:
//!
//! - Sends to followers are queued before the local write, so that all disks work in parallel.
//! - A write group waits briefly for clients that are about to append again. The member decides
//!   that, and the loop starts no log I/O meanwhile.
//! - Each source of requests has a limit per iteration, so that a flood cannot starve votes or
//!   Fetches.
//! - Client requests are not read while too many bytes are unflushed, which provides backpressure.
//! - Iterations that only advance commits skip housekeeping. The others are called full iterations.
//!
//! After a fatal error, the loop starts no more log I/O and runs until the member has shut down.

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
use work::WorkBuffers;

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
use quorate_storage::{LogEvent, StorageError};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Tags in the top byte of a completion's user data, which route it to its owner.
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
    /// The log writer shares the raft loop's thread and ring.
    Fused(Box<LogDriver>),
    /// The log writer has its own thread.
    Split {
        /// The mailbox for commands to the log loop.
        commands: Arc<Mailbox<Vec<LogCommand>>>,
        /// Commands not sent yet, either from this iteration or because the mailbox was full.
        pending: Vec<LogCommand>,
        /// The mailbox for reports from the log loop.
        reports: Arc<Mailbox<LogReport>>,
    },
}

/// The components from which a raft loop is built.
pub struct Parts {
    /// The loop's ring, which must be created on the loop's thread.
    pub ring: Ring,
    /// The clock for all timers.
    pub clock: Clock,
    /// The replica.
    pub replica: Replica,
    /// The handler for Raft requests from peers.
    pub raft_service: RaftService,
    /// The handler for client requests.
    pub client_service: ClientService,
    /// The controller listener's connections.
    pub controllers: ConnectionSet,
    /// Client connections, if this loop serves them itself.
    pub clients: Option<ConnectionSet>,
    /// The memory budget for responses that clients have not read yet.
    pub answers: Arc<AnswerBudget>,
    /// The mailboxes of each client loop, if any.
    pub lanes: Vec<ClientLane>,
    /// Links to peers.
    pub peers: Peers,
    /// The log writer.
    pub log: Log,
    /// The handle to the background threads.
    pub background: Background,
    /// The flags through which other threads request a shutdown.
    pub stop: StopRequest,
    /// Whether the loop spins before sleeping.
    pub wait: WaitKind,
    /// Number of unflushed bytes above which client requests are no longer read.
    pub unflushed_bytes_max: usize,
    /// The recorder of metrics and status for operators.
    pub observer: Observer,
    /// The list in which problems with peers are reported to the operator.
    pub problems: Problems,
    /// The directory in which to store the cluster id, if the node has none yet.
    pub open_cluster: OpenCluster,
}

/// The event loop that owns a node's replica and performs its I/O.
pub struct RaftLoop {
    ring: Ring,
    clock: Clock,
    member: Member,
    raft_service: RaftService,
    controllers: ConnectionSet,
    clients: Option<ConnectionSet>,
    /// The memory budget for responses that clients have not read yet.
    response_budget: Arc<AnswerBudget>,
    client_mailboxes: Vec<ClientLane>,
    lane_responses: Vec<Vec<Answer>>,
    /// A round-robin counter that selects the client loop to serve first.
    next_client_loop: usize,
    /// Whether the last iteration hit its limit on client requests, so that more may be waiting.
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
    /// Whether the last change of role made this node the leader.
    was_leader: bool,
    open_cluster: OpenCluster,
    bootstrap_diagnostics: Option<founding::LoggedDiagnostics>,
    history_writer: Option<HistoryWriter>,
    lockout: Option<lockout::Lockout>,
    failure: Option<LoopError>,
    state: Option<Box<state::State>>,
    /// The reason for stopping, if the state machine has failed or the log requires one that is
    /// missing.
    stop_reason: Option<String>,
    completions: Vec<Completion>,
    /// Whether the latest completions require running the member, and not just the log writer.
    must_run_member: bool,
}

impl RaftLoop {
    /// Creates the loop. `history_writer` is required if the replica tracks its log history.
    pub(crate) fn start(
        parts: Parts,
        history_writer: Option<HistoryWriter>,
        guard: Option<Arc<Guard>>,
    ) -> Self {
        let mut member = Member::new(parts.replica, parts.client_service);
        member.enable_group_hold();
        Self {
            ring: parts.ring,
            clock: parts.clock,
            member,
            raft_service: parts.raft_service,
            controllers: parts.controllers,
            clients: parts.clients,
            response_budget: parts.answers,
            lane_responses: parts.lanes.iter().map(|_| Vec::new()).collect(),
            client_mailboxes: parts.lanes,
            next_client_loop: 0,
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
            was_leader: false,
            open_cluster: parts.open_cluster,
            bootstrap_diagnostics: None,
            history_writer,
            lockout: guard.map(lockout::Lockout::new),
            failure: None,
            state: None,
            stop_reason: None,
            completions: Vec::new(),
            must_run_member: false,
        }
    }

    /// Runs until the node has shut down.
    ///
    /// # Errors
    /// Fails if the disk or the ring failed.
    pub fn run(self) -> Result<(), LoopError> {
        self.run_with(None).map(drop)
    }

    /// Runs until shutdown, with an optional state machine. Returns the reason if a failed or
    /// missing state machine stopped the node.
    pub(crate) fn run_with(
        mut self,
        state: Option<state::State>,
    ) -> Result<Option<String>, LoopError> {
        self.state = state.map(Box::new);
        let mut now = self.clock.read();
        let mut last = LastRequests::default();
        let mut taken = WorkBuffers::default();
        while self.member.stage() != Stage::Done {
            let is_full = self.process_iteration(now, &mut last, &mut taken);
            let worked = self.clock.instant();
            self.publish(now, worked, is_full);
            now = self.wait_for_events(now, worked)?;
        }
        self.close_history();
        self.close_state();
        match self.failure {
            Some(error) => Err(error.root_cause(self.background.dir_watch())),
            None => Ok(self.stop_reason),
        }
    }

    /// Processes one iteration's input and output. Returns whether it was a full iteration, which
    /// includes housekeeping.
    #[inline(always)]
    fn process_iteration(
        &mut self,
        now: Now,
        last: &mut LastRequests,
        taken: &mut WorkBuffers,
    ) -> bool {
        if self.background.has_results() {
            self.take_background_results(now);
        }
        self.take_history_result(now);
        self.take_log_reports(now);
        self.take_peer_events(now);
        self.drop_closed_requests(now);
        self.member.service.set_room(self.response_budget.room());
        self.member.begin_turn();
        self.serve_peers(now, &mut last.peers);
        self.sync_access_control(now);
        let now = self.serve_clients(now, &mut last.clients, taken);
        if self.state.is_some() {
            self.drive_state_machine(now);
        }
        self.tick_connections(now);
        if self.stop.second_signal().is_some() {
            self.member.stop_at_once(now);
        } else if self.stop.graceful.load(Ordering::Acquire) {
            self.member.stop(now);
        }
        if self.member.may_hold() {
            self.execute_work(now, taken);
        }
        let is_full = self.member.end_turn(now);
        self.execute_work(now, taken);
        if is_full {
            self.finish_full_iteration(now);
        }
        is_full
    }

    #[inline(never)]
    fn finish_full_iteration(&mut self, now: Now) {
        // A follower can exit between two Fetches. If its leader missed that, it would take the
        // restarted follower for a copy. Links to other roles are idle while their process lives.
        let leads = self.member.replica.raft().role() == quorate_raft::Role::Leader;
        self.controllers.report_every_close(leads);
        self.store_history(now);
        self.report_processes(now);
        self.report_addresses(now);
        self.report_bootstrap(now);
        self.adopt_cluster();
        self.check_plain_log(now);
        self.check_protection(now);
    }

    /// Returns whether work is ready, so that the loop must not sleep.
    fn has_more_work(&self) -> bool {
        let clients = self.clients.as_ref();
        self.peers.has_events()
            || (self.has_more_requests && !self.is_backpressured())
            || self.controllers.has_ready()
            || (!self.is_backpressured() && clients.is_some_and(ConnectionSet::has_ready))
            || self
                .lane_responses
                .iter()
                .any(|responses| !responses.is_empty())
    }

    /// Returns whether client requests are paused because too many bytes are unflushed.
    fn is_backpressured(&self) -> bool {
        self.member.replica.unflushed_bytes() > self.unflushed_bytes_max
    }

    /// Records a fatal error and starts shutting down.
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
            self.fail(
                now,
                LoopError::of_state_file(self.member.replica.log_dir(), error),
            );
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
        self.must_run_member |= !matches!(outcome, Ok(None));
        match outcome {
            Ok(Some(done)) => {
                self.observer.on_log(&done);
                if let Some(times) = done.times {
                    let nanos = times.flushed.0.saturating_sub(times.started.0);
                    self.member.on_flush_time(nanos);
                }
                if let LogEvent::Flushed(flushed) = &done.event {
                    self.background.durable().on_flushed(flushed);
                }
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
        if self.peers.has_peer_updates() {
            self.handle_peer_updates(now);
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
                    let replica = &mut self.member.replica;
                    let stamp = self.peers.stamp_of(from);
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
        if self.member.replica.raft().is_clone() {
            self.stop_as_clone(now, "the leader accepted that process");
        }
    }

    #[inline(never)]
    fn handle_peer_updates(&mut self, now: Now) {
        self.member.replica.needs_full_turn();
        // The core must learn a peer's process identity before it sees that peer's responses.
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
        let raft = self.member.replica.raft();
        if let Some(voters) = self.refusals.on_response(from, response, raft.voters())
            && !self.refusals.may_have_old_addresses(raft)
        {
            let cluster_id = self.raft_service.cluster_id().to_owned();
            self.fail(now, LoopError::WrongCluster { cluster_id, voters });
        }
    }

    fn tick_connections(&mut self, now: Now) {
        self.peers.on_tick(now.instant);
        if self.peers.are_names_due(now.instant) {
            let voters = self.member.replica.raft().located_voters();
            self.peers.check_names(&mut self.ring, now.instant, &voters);
        }
        self.controllers.on_tick(&mut self.ring, now.instant);
        for (connection, bytes) in self.controllers.take_progress() {
            let replica = &mut self.member.replica;
            replica.on_response_leaving(now, connection.number(), bytes);
        }
        if let Some(clients) = &mut self.clients {
            clients.on_tick(&mut self.ring, now.instant);
        }
    }

    /// Queues pending I/O on the ring: network sends first, then disk writes, then pieces of large
    /// responses.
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
            _ if self.member.held_until().is_some() => {}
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
