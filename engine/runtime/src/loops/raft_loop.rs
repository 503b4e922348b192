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
mod departed;
mod error;
mod forwards;
mod founding;
mod gauges;
mod history;
mod lockout;
mod open_cluster;
mod processes;
mod requests;
mod speed;
pub(crate) mod state;
mod work;

pub use crate::loops::wait::Waiter;
use cluster_refusals::ClusterIdRejections;
pub use error::LoopError;
pub use open_cluster::OpenCluster;
use processes::PeerProblemTracker;
pub use quorate_observe::observer::Observer;
use quorate_replica::Now;
use quorate_security::Guard;
use requests::ReusableRequests;
use work::WorkBuffers;

use crate::loops::background::{Background, Done, Mailbox};
use crate::loops::client_loop::ClientLane;
use crate::loops::history_writer::HistoryFileWriter;
use crate::loops::log_loop::{LogCommand, LogDone, LogDriver, LogReport};
use crate::loops::raft_service::RaftService;
use crate::process::StopRequest;
use quorate_net::connection_set::{AnswerBudget, ConnectionSet};
use quorate_net::peers::{PeerEvent, Peers};
use quorate_observe::clock::Clock;
use quorate_raft::{Instant, NodeId, Response};
use quorate_replica::client_service::{Answer, ClientService};
use quorate_replica::member::{Member, Stage};
use quorate_replica::replica::Replica;
use quorate_ring::{Completion, Ring};
use quorate_storage::{LogEvent, StampedBatch, StorageError};
use quorate_wire::problems::Problems;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

// Cached records that shared a receive buffer would keep uncounted memory alive.
const _: () = assert!(
    quorate_storage::tail::ZERO_COPY_RESPONSE_BYTES_MIN
        >= quorate_net::peers::OWN_ALLOCATION_RESPONSE_BYTES_MIN
);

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
    /// The wait strategy.
    pub waiter: Waiter,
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
    quorum_member: Member,
    raft_service: RaftService,
    controller_connections: ConnectionSet,
    client_connections: Option<ConnectionSet>,
    /// The memory budget for responses that clients have not read yet.
    response_budget: Arc<AnswerBudget>,
    client_mailboxes: Vec<ClientLane>,
    client_loop_responses: Vec<Vec<Answer>>,
    /// A round-robin counter that selects the client loop to serve first.
    next_client_loop: usize,
    /// Whether the last iteration hit its limit on client requests, so that more may be waiting.
    has_more_requests: bool,
    peers: Peers,
    peer_events: Vec<PeerEvent>,
    log: Log,
    background_jobs: Background,
    stop_request: StopRequest,
    waiter: Waiter,
    external_load: speed::ExternalLoad,
    telemetry: Observer,
    peer_problems: PeerProblemTracker,
    cluster_id_rejections: ClusterIdRejections,
    /// Whether the last change of role made this node the leader.
    was_leader: bool,
    pending_cluster_id: OpenCluster,
    bootstrap_diagnostics: Option<founding::BootstrapDiagnostics>,
    /// Whether the last write of `quorum-state` by this process included a list of voters.
    has_voters_in_quorum_state: bool,
    history_file_writer: Option<HistoryFileWriter>,
    access_control_sync: Option<lockout::AccessControlSync>,
    fatal_error: Option<LoopError>,
    state_machine: Option<Box<state::StateMachineHost>>,
    /// The reason for stopping, if the state machine has failed or the log requires one that is
    /// missing.
    stop_reason: Option<String>,
    completions: Vec<Completion>,
    /// Whether the latest completions require running the member, and not just the log writer.
    should_run_replica: bool,
}

impl RaftLoop {
    /// Creates the loop. `history_file_writer` is required if the replica tracks its log history.
    pub(crate) fn start(
        parts: Parts,
        history_file_writer: Option<HistoryFileWriter>,
        guard: Option<Arc<Guard>>,
    ) -> Self {
        let mut quorum_member = Member::new(parts.replica, parts.client_service);
        quorum_member.enable_write_group_hold();
        let replica = &mut quorum_member.replica;
        replica.set_unflushed_bytes_max(parts.unflushed_bytes_max);
        Self {
            ring: parts.ring,
            clock: parts.clock,
            quorum_member,
            raft_service: parts.raft_service,
            controller_connections: parts.controllers,
            client_connections: parts.clients,
            response_budget: parts.answers,
            client_loop_responses: parts.lanes.iter().map(|_| Vec::new()).collect(),
            client_mailboxes: parts.lanes,
            next_client_loop: 0,
            has_more_requests: false,
            peers: parts.peers,
            peer_events: Vec::new(),
            log: parts.log,
            background_jobs: parts.background,
            stop_request: parts.stop,
            waiter: parts.waiter,
            external_load: speed::ExternalLoad::default(),
            telemetry: parts.observer,
            peer_problems: PeerProblemTracker::new(parts.problems),
            cluster_id_rejections: ClusterIdRejections::default(),
            was_leader: false,
            pending_cluster_id: parts.open_cluster,
            bootstrap_diagnostics: None,
            has_voters_in_quorum_state: false,
            history_file_writer,
            access_control_sync: guard.map(lockout::AccessControlSync::new),
            fatal_error: None,
            state_machine: None,
            stop_reason: None,
            completions: Vec::new(),
            should_run_replica: false,
        }
    }

    /// Runs until shutdown, with an optional state machine. Returns the reason if a failed or
    /// missing state machine stopped the node.
    pub(crate) fn run_with_state_machine(
        mut self,
        state: Option<state::StateMachineHost>,
    ) -> Result<Option<String>, LoopError> {
        self.state_machine = state.map(Box::new);
        let mut now = self.clock.read();
        let mut last = ReusableRequests::default();
        let mut taken = WorkBuffers::default();
        while self.quorum_member.stage() != Stage::Done {
            let is_full = self.process_iteration(now, &mut last, &mut taken);
            let worked = self.clock.instant();
            self.publish_metrics(now, worked, is_full);
            now = self.wait_for_events(now, worked)?;
        }
        self.close_history_writer();
        self.fail_open_application_calls();
        match self.fatal_error {
            Some(error) => Err(error.root_cause(self.background_jobs.dir_watch())),
            None => Ok(self.stop_reason),
        }
    }

    /// Processes one iteration's input and output. Returns whether it was a full iteration, which
    /// includes housekeeping.
    #[inline(always)]
    fn process_iteration(
        &mut self,
        now: Now,
        last: &mut ReusableRequests,
        taken: &mut WorkBuffers,
    ) -> bool {
        if self.background_jobs.has_results() {
            self.handle_background_results(now);
        }
        self.handle_history_write_result(now);
        self.handle_log_reports(now);
        self.handle_peer_events(now);
        self.drop_disconnected_requests(now);
        self.quorum_member
            .service
            .set_room(self.response_budget.room());
        self.quorum_member.begin_loop_iteration();
        self.serve_peers(now, &mut last.peer_slots);
        self.sync_access_control(now);
        let now = self.serve_clients(now, &mut last.client_slots, taken);
        if self.state_machine.is_some() {
            self.drive_state_machine(now);
        }
        self.tick_connections(now);
        let raft = self.quorum_member.replica.raft();
        if raft.is_speed_measurement_due(now.instant) {
            self.measure_speed(now);
        }
        if self.stop_request.second_signal().is_some() {
            self.quorum_member.stop_at_once(now);
        } else if self.stop_request.graceful.load(Ordering::Acquire) {
            self.quorum_member.stop(now);
        }
        if self.quorum_member.may_hold_writes() {
            self.execute_work(now, taken);
        }
        let is_full = self.quorum_member.end_loop_iteration(now);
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
        let leads = self.quorum_member.replica.raft().role() == quorate_raft::Role::Leader;
        self.controller_connections.set_report_every_close(leads);
        self.controller_connections
            .track_voters(self.quorum_member.replica.raft());
        let reader_count = self.quorum_member.service.reader_stats().reader_count();
        self.quorum_member.replica.set_has_readers(reader_count > 0);
        self.write_history_file(now);
        self.remove_outdated_voters_from_quorum_state();
        self.report_rejected_peers(now);
        self.report_unreachable_peers(now);
        self.forget_departed_nodes(now);
        self.report_bootstrap_progress(now);
        self.adopt_cluster_id();
        self.stop_if_state_machine_missing(now);
        self.stop_if_access_control_missing(now);
    }

    /// Returns whether work is ready, so that the loop must not sleep.
    fn has_more_work(&self) -> bool {
        let clients = self.client_connections.as_ref();
        self.peers.has_events()
            || (self.has_more_requests && !self.is_backpressured())
            || self.controller_connections.has_ready()
            || (!self.is_backpressured() && clients.is_some_and(ConnectionSet::has_ready))
            || self
                .client_loop_responses
                .iter()
                .any(|responses| !responses.is_empty())
    }

    /// Returns whether client requests are paused because too many bytes are unflushed.
    fn is_backpressured(&self) -> bool {
        self.quorum_member.replica.is_backpressured()
    }

    /// Records a fatal error and starts shutting down.
    fn stop_with_error(&mut self, now: Now, error: LoopError) {
        self.fatal_error.get_or_insert(error);
        self.quorum_member.fail(now);
    }

    fn handle_io_completions(&mut self, now: Now) {
        let at = now.instant;
        let mut completions = std::mem::take(&mut self.completions);
        for Completion { user, kind } in completions.drain(..) {
            let ring = &mut self.ring;
            match (user >> 56) as u8 {
                tags::CONTROLLERS => self
                    .controller_connections
                    .on_completion(ring, at, user, kind),
                tags::CLIENTS => {
                    let clients = self
                        .client_connections
                        .as_mut()
                        .expect("only its own completions");
                    clients.on_completion(ring, at, user, kind);
                }
                tags::PEERS => self.peers.on_completion(ring, at, user, kind),
                tags::LOG => {
                    let Log::Fused(driver) = &mut self.log else {
                        panic!("a log completion without a log writer")
                    };
                    let outcome = driver.on_completion(ring, at, user, kind);
                    self.on_log_writer_result(now, outcome);
                }
                tag => panic!("a completion with an unknown tag {tag}"),
            }
        }
        self.completions = completions;
    }

    #[inline(never)]
    fn handle_background_results(&mut self, now: Now) {
        self.quorum_member.replica.request_full_iteration();
        while let Some(done) = self.background_jobs.next_result() {
            match done {
                Done::Storage(job) => {
                    let Log::Fused(driver) = &mut self.log else {
                        panic!("a storage job of another loop")
                    };
                    let outcome = driver.on_job_done(job);
                    self.on_log_writer_result(now, outcome);
                }
                Done::ElectionPersisted { seq, result } => {
                    let stored = self.quorum_member.on_election_persisted(now, seq, result);
                    self.on_state_file_result(now, stored);
                }
                Done::HoldersStored { version, result } => {
                    let stored = self.quorum_member.on_holders_stored(now, version, result);
                    self.on_state_file_result(now, stored);
                }
                Done::DirGone(gone) => self.stop_with_error(now, LoopError::DirGone(gone)),
                Done::Read { id, result } => self.quorum_member.replica.on_read(id, result),
                Done::Snapshot(done) => self.quorum_member.replica.on_snapshot_done(now, *done),
                Done::Repaired(done) => {
                    let replica = &mut self.quorum_member.replica;
                    replica.on_repaired(now, &done.segment_repair, done.result);
                }
                Done::Checked(checked) => self.quorum_member.on_checked(now, checked),
                Done::Resolved { endpoint, result } => {
                    self.peers.on_resolved(&mut self.ring, &endpoint, result);
                }
            }
        }
    }

    fn on_state_file_result(&mut self, now: Now, stored: io::Result<()>) {
        self.quorum_member.replica.request_full_iteration();
        if let Err(error) = stored {
            self.stop_with_error(
                now,
                LoopError::from_state_file_error(self.quorum_member.replica.log_dir(), error),
            );
        }
    }

    fn handle_log_reports(&mut self, now: Now) {
        let Log::Split { reports, .. } = &self.log else {
            return;
        };
        let reports = Arc::clone(reports);
        while let Some(report) = reports.receive() {
            self.on_log_writer_result(now, report.map(Some));
        }
    }

    fn on_log_writer_result(&mut self, now: Now, outcome: Result<Option<LogDone>, StorageError>) {
        self.should_run_replica |= !matches!(outcome, Ok(None));
        match outcome {
            Ok(Some(done)) => {
                self.telemetry.on_log(&done);
                if let Some(times) = done.times {
                    let nanos = times.flushed.0.saturating_sub(times.started.0);
                    self.quorum_member.record_flush_duration(nanos);
                }
                if let LogEvent::Flushed(flushed) = &done.event {
                    self.background_jobs.durable_progress().on_flushed(flushed);
                    self.waiter.on_commit(now.instant);
                    self.peers.set_overlapping_writes(done.do_groups_overlap);
                }
                self.quorum_member.on_log_event(now, &done.event);
            }
            Ok(None) => {}
            Err(error) => self.stop_with_error(now, LoopError::Storage(error)),
        }
    }

    fn handle_peer_events(&mut self, now: Now) {
        if !self.peers.has_events() {
            return;
        }
        if self.peers.has_peer_updates() {
            self.handle_peer_updates(now);
        }
        if let Some(round_trip_us) = self.peers.take_round_trip_us() {
            self.quorum_member.replica.on_round_trip(round_trip_us);
        }
        let mut events = std::mem::take(&mut self.peer_events);
        self.peers.take_events(&mut events);
        for event in events.drain(..) {
            let Member {
                replica, service, ..
            } = &mut self.quorum_member;
            if !matches!(
                event,
                PeerEvent::Response { .. } | PeerEvent::Arriving { .. }
            ) {
                replica.request_full_iteration();
            }
            match event {
                PeerEvent::Response {
                    from,
                    id,
                    ref response,
                    ref records,
                } => {
                    self.stop_if_cluster_id_rejected(now, from, response);
                    let replica = &mut self.quorum_member.replica;
                    let stamp = self.peers.peer_compatibility_stamp(from);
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
                    let sources = self.voter_sources();
                    self.peers.learn_voter_sources(&sources);
                    self.background_jobs.resolve(endpoint);
                }
            }
        }
        self.peer_events = events;
        self.stop_if_clone(now);
    }

    #[inline(never)]
    fn handle_peer_updates(&mut self, now: Now) {
        // The core must learn a peer's process identity before it sees that peer's responses.
        for (peer, process) in self.peers.take_introductions() {
            let replica = &mut self.quorum_member.replica;
            replica.request_full_iteration();
            replica.on_introduced(now, peer, &process);
        }
        self.handle_forwarded_responses(now);
        for (id, endpoint) in self.peers.take_voter_address_hints() {
            let replica = &mut self.quorum_member.replica;
            replica.request_full_iteration();
            replica.on_address_hint(now, id, endpoint);
        }
    }

    fn stop_if_cluster_id_rejected(&mut self, now: Now, from: NodeId, response: &Response) {
        self.report_cluster_id_mismatch(now, from, response);
        let raft = self.quorum_member.replica.raft();
        if let Some(voters) = self
            .cluster_id_rejections
            .on_response(from, response, raft.voters())
            && !self.cluster_id_rejections.voters_may_have_moved(raft)
        {
            let cluster_id = self.raft_service.cluster_id().to_owned();
            self.stop_with_error(now, LoopError::WrongCluster { cluster_id, voters });
        }
    }

    fn tick_connections(&mut self, now: Now) {
        self.peers.on_tick(now.instant);
        if self.peers.is_dns_refresh_due(now.instant) {
            let voters = self
                .quorum_member
                .replica
                .raft()
                .voters_with_current_addresses();
            self.peers.refresh_dns(&mut self.ring, now.instant, &voters);
        }
        self.controller_connections
            .on_tick(&mut self.ring, now.instant);
        for (connection, bytes) in self.controller_connections.take_progress() {
            let replica = &mut self.quorum_member.replica;
            replica.on_response_leaving(now, connection.number(), bytes);
        }
        if let Some(clients) = &mut self.client_connections {
            clients.on_tick(&mut self.ring, now.instant);
        }
    }

    /// Queues pending I/O on the ring: network sends first, then disk writes, then pieces of large
    /// responses.
    fn submit_io(&mut self, now: Now, worked: Instant) {
        let ring = &mut self.ring;
        self.controller_connections.flush(ring);
        if self.peers.needs_flush() {
            if self.peers.needs_compatibility_stamp() {
                let raft = self.quorum_member.replica.raft();
                self.peers
                    .set_compatibility_stamp(Some(raft.sender_metadata()));
                self.peers.set_listed_addresses(raft);
            }
            self.peers.flush(ring, now.instant);
        }
        if let Some(clients) = &mut self.client_connections {
            clients.flush(ring);
        }
        if self.fatal_error.is_some() {
            return;
        }
        match &mut self.log {
            _ if self.quorum_member.write_hold_deadline().is_some() => {}
            Log::Fused(driver) => driver.start_io(ring, worked),
            Log::Split {
                commands, pending, ..
            } => {
                if !pending.is_empty() {
                    commands.send_and_replace(pending);
                }
            }
        }
        if let Some(clients) = &mut self.client_connections {
            clients.send_pieces(ring);
        }
    }
}

impl Log {
    #[inline]
    fn append(&mut self, batch: StampedBatch) {
        match self {
            Self::Fused(driver) => driver.append(batch),
            Self::Split { pending, .. } => pending.push(LogCommand::Append(batch)),
        }
    }

    fn on_command(&mut self, command: LogCommand) {
        match self {
            Self::Fused(driver) => driver.on_command(command),
            Self::Split { pending, .. } => pending.push(command),
        }
    }
}
