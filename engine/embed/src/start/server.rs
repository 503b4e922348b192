//! Starts a node and waits for it to stop.
//!
//! Checks come before changes, so that a node that cannot run leaves its log untouched:
//!
//! 1. Check the I/O engine, the directory's identity, the file system and the security files.
//! 2. Lock the directory, bind the ports and start the admin listener.
//! 3. Recover the log, repairing it from other voters if necessary. Listen unless it is a clone.
//! 4. On the raft thread, build the replica, start the other threads and run the raft loop.

pub use crate::start::error::ServerError;
mod settings;

use crate::link::LoopEnd;
use crate::loops::raft_loop::state::State;
use crate::machine::file_system::FileSystem;
use crate::own_problem::OwnProblem;
use crate::start::old_address::refuse_clone;
use crate::start::opened::{LoadedState, store_history};
use crate::start::other_quorum::refuse_other_quorum;
use crate::start::placement::{Placement, spawn};
use crate::start::ports::{Ports, listen_for_admin};
use crate::start::repair::open_and_repair;
use crate::start::security::{load_security, security_error, start_reloader};
use crate::start::warnings::{warn_of_other_name, warn_of_setup};
use crate::start::{directory, next_start, restore};
use crate::thread_group;
use quorate_raft::{
    DirectoryId, Endpoint, FETCH_PIPELINE_DEPTH_MAX, Introduction, LogState, NodeId, Outputs, Raft,
    ReplicaKey, StoredState, VotersRecord, start_id,
};
use quorate_state::driver::{Agent, Spec};

use crate::loops::background::{Background, Mailbox};
use crate::loops::client_loop::{ClientLane, ClientLoop, LANE_MAX, LaneOut};
use crate::loops::history_writer::HistoryWriter;
use crate::loops::raft_loop::{Observer, OpenCluster, Parts, RaftLoop, tags};
use crate::loops::raft_service::RaftService;
use crate::machine::io_engine;
use crate::machine::limits::watch_limits;
use crate::process::{Controls, Process, StopRequest};
use crate::start::flush_probe;
use quorate_config::format::{FormatError, Meta, check_formatted};
use quorate_config::meta_properties::FROM_QUORUM;
use quorate_config::{ServerConfig, uuid};
use quorate_net::connection_set::descriptors::ConnectionShares;
use quorate_net::connection_set::{ConnectionSet, SetLimits};
use quorate_net::peers::directory::Directory;
use quorate_net::peers::{PeerOptions, Peers, Traffic};
use quorate_observe::admin::{Admin, Facts, FileSystemFacts, Pages, Shared, inquiry};
use quorate_observe::clock::Clock;
use quorate_observe::latency::StatusPage;
use quorate_observe::metrics::loops::Loops;
use quorate_observe::metrics::{LogQueue, Metrics};
use quorate_replica::client_service::{ClientService, ProducerIds};
use quorate_replica::replica::{
    Replica, StoredLog, WholeSnapshot, segment_bytes_within, voters_record,
};
use quorate_ring::{Engine, Ring, Waker};
use quorate_security::Guard;
use quorate_storage::disk_io::FlushMethod;
use quorate_storage::{
    DirLock, FileDisk, LogConfig, LoggedSet, RecoveryError, SnapshotInfo, lock_dir, lock_log_dir,
    snapshot_producers,
};
use quorate_wire::{KRAFT_VERSIONS, ListenerKind};
use rustix::process::{Resource, getrlimit};
use std::io;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, OnceLock};

/// Maximum size of the response buffer that a client connection keeps for reuse. Peers get more,
/// because they are few and have large responses.
const CLIENT_BUFFER_BYTES: usize = 16 * 1024;
const PEER_BUFFER_BYTES: usize = 512 * 1024;

/// The mode in which a node is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// The node requires a data directory that is already formatted.
    Production,
    /// The node accepts any file system, and warns about durability risks.
    Trial,
    /// The node formats an empty directory itself, and enables conditional writes if it bootstraps
    /// the quorum.
    #[doc(hidden)]
    Start,
}

/// Runs a node until its `process` has stopped it.
///
/// # Errors
/// Fails if it can't start, or had to stop because the disk failed.
pub fn run(
    config: ServerConfig,
    purpose: Purpose,
    process: impl Process,
) -> Result<(), ServerError> {
    let refusal = run_with(config, purpose, process, None)?;
    refusal.map_or(Ok(()), |reason| {
        Err(ServerError::os("run a server on this log")(
            io::Error::other(reason),
        ))
    })
}

/// Runs a node with an optional state machine. Returns the reason if a failed or missing state
/// machine stopped it.
pub(crate) fn run_with(
    config: ServerConfig,
    purpose: Purpose,
    process: impl Process,
    state: Option<LoopEnd>,
) -> Result<Option<String>, ServerError> {
    let engine = io_engine::choose(config.io_engine)?;
    check_file_size_limit(log_config(&config).segment_file_bytes())?;
    if purpose == Purpose::Start {
        directory::refuse_etcd_data(&config.log_dir)?;
        directory::format_if_empty(&config, None)?;
    }
    let meta = check_formatted(&config)?;
    let takes_any = purpose == Purpose::Trial || config.takes_any_file_system();
    let file_system = FileSystem::check(&config, takes_any)?;
    let mut shared = Shared::default();
    let guard = load_security(&config, &shared.problems)?;
    guard.set_tentative_users(config.security.is_secured() && is_restoring(&config, purpose));
    shared.guard = Some(Arc::clone(&guard));
    let flush_method = flush_probe::fixed_method(&config);
    let locks = Arc::new([
        lock_dir(&config.log_dir)?,
        lock_log_dir(&config.topic_dir())?,
    ]);
    thread_group::keep(Arc::clone(&locks));
    if let Some(LoopEnd { link, .. }) = &state {
        link.guard.get_or_init(|| Arc::clone(&guard));
        link.file_system.get_or_init(|| file_system.clone());
    }
    let controller_listeners = Ports::bind(&config.controller_listeners)?;
    let client_listeners = Ports::bind(&config.client_listeners)?;
    let admin_listener = listen_for_admin(&config, purpose == Purpose::Start)?;
    if let (Purpose::Start, Some(cluster_id)) = (purpose, meta.known_cluster_id()) {
        refuse_other_quorum(&config, cluster_id, &guard.peers())?;
    }
    tracing::info!(
        node = config.node_id,
        role = match config.is_voter() {
            true => "voter",
            false if config.voters.is_empty() => "as the log says",
            false => "observer",
        },
        cluster = %meta.cluster_id,
        dir = %config.log_dir.display(),
        file_system = %file_system.name,
        io_engine = %engine,
        flush_method = %flush_method.unwrap_or_default(),
        "starting"
    );
    file_system.warn();
    warn_of_setup(&config, state.is_some());
    let admin_address = admin_listener
        .first()
        .and_then(|socket| socket.local_addr().ok());
    let host = &config.raft_listener().advertised.host;
    let node = Node {
        page: admin_address.map(|address| StatusPage::new(address, host)),
        purpose,
        engine,
        flush_method,
        file_system,
        metrics: Arc::new(Metrics::new(config.client_loops)),
        traffic: Arc::default(),
        sync_latency: Arc::default(),
        shared,
        guard,
        clock: Clock::new(),
        config,
        meta,
        _locks: locks,
        state,
        controller_listeners,
        client_listeners,
    };
    node.run(admin_listener, process)
}

fn start_admin(sockets: Vec<TcpListener>, pages: Arc<Pages>) -> Result<(), ServerError> {
    let os = ServerError::os("start the admin listener");
    for socket in &sockets {
        let address = socket.local_addr().map_err(os)?;
        tracing::info!("admin listener on http://{address}/");
        let socket = socket.try_clone().map_err(os)?;
        thread_group::wake_at_end(move || {
            _ = rustix::net::shutdown(&socket, rustix::net::Shutdown::Read)
        });
    }
    spawn(
        "admin",
        pages
            .serve(sockets, thread_group::is_stopping)
            .map_err(os)?,
    )
}

fn check_file_size_limit(needed: u64) -> Result<(), ServerError> {
    match getrlimit(Resource::Fsize).current {
        Some(limit) if limit < needed => Err(ServerError::FileSizeLimit { limit, needed }),
        _ => Ok(()),
    }
}

/// Returns the segment size. Segments are preallocated, so the size is reduced to fit a small
/// volume or log size limit.
fn segment_bytes(config: &ServerConfig) -> u64 {
    let volume = rustix::fs::statvfs(&config.log_dir).ok();
    let volume = volume.filter(|_| !config.sets_segment_bytes());
    let half = volume.map(|volume| volume.f_blocks.saturating_mul(volume.f_frsize) / 2);
    let bytes = segment_bytes_within(half, config.segment_bytes);
    segment_bytes_within(config.log_bytes_max, bytes)
}

fn log_config(config: &ServerConfig) -> LogConfig {
    LogConfig {
        dir: config.topic_dir(),
        topic_id: config.topic_id,
        segment_bytes: segment_bytes(config),
        group_bytes_max: config.group_bytes_max,
        index_interval_bytes: 4096,
        producers: config.producers,
    }
}

fn random_u64() -> io::Result<u64> {
    Ok(getrandom::u64()?)
}

struct Node {
    page: Option<StatusPage>,
    purpose: Purpose,
    engine: Engine,
    flush_method: Option<FlushMethod>,
    file_system: FileSystem,
    config: ServerConfig,
    meta: Meta,
    _locks: Arc<[DirLock; 2]>,
    state: Option<LoopEnd>,
    controller_listeners: Ports,
    client_listeners: Ports,
    metrics: Arc<Metrics>,
    traffic: Arc<Traffic>,
    /// Histogram of write group latency, from first write to completed flush.
    sync_latency: Arc<quorate_observe::metrics::Histogram>,
    shared: Shared,
    guard: Arc<Guard>,
    clock: Clock,
}

impl Node {
    fn run<P: Process>(
        self,
        admin_listener: Vec<TcpListener>,
        mut process: P,
    ) -> Result<Option<String>, ServerError> {
        let os = ServerError::os("handle signals");
        let controls = Controls {
            reload: self.config.security.is_secured().then(Arc::default),
            ..Controls::default()
        };
        process.attach(controls.clone()).map_err(os)?;
        let Controls {
            stop,
            waker,
            reload,
        } = controls;
        if let Some(must_load) = reload {
            start_reloader(&self.guard, must_load).map_err(os)?;
        }
        let (inquirer, respondent) = inquiry::inquiry(Arc::clone(&waker));
        // Start the admin listener first, because opening the log may take a long time.
        let pages = self.pages(inquirer, P::log_queue);
        let loops = pages.loops();
        if let Some(LoopEnd { link, .. }) = &self.state {
            link.pages.get_or_init(|| Arc::downgrade(&pages));
            thread_group::keep(Arc::clone(&pages));
        }
        if !admin_listener.is_empty() {
            start_admin(admin_listener, pages)?;
        }
        let own = DirectoryId(self.meta.directory_id);
        let config = &self.config;
        let voters = self.voter_ids();
        let cluster_id = self.meta.known_cluster_id();
        quorate_storage::refuse_stray_snapshots(&FileDisk, &config.topic_dir(), cluster_id)
            .map_err(RecoveryError::from)?;
        let open = || LoadedState::read(log_config(config), config.node_id, own, &voters);
        let opened = open_and_repair(config, &self.identity(), &self.guard.peers(), open)?;
        let spec = self.state.as_ref().map(|end| &end.link.spec);
        if let Err(reason) = Spec::check(spec, &opened.log.producers) {
            return Ok(Some(format!("{}: {reason}", config.log_dir.display())));
        }
        let derived = &opened.log.producers;
        self.guard
            .begin_enforcing(derived.access.as_deref(), opened.log.log_end.0 > 0)
            .map_err(security_error(config))?;
        watch_limits(config, self.indexed_keys_max(derived.conditions));
        if self.formats_itself() {
            directory::write_offline_config(config);
        }
        if let Some(refusal) = refuse_clone(config, own, &opened, &self.guard.peers())? {
            return Ok(Some(refusal));
        }
        self.controller_listeners.listen("controller")?;
        self.client_listeners.listen("client")?;
        process.on_log_open();
        let asked = stop.clone();
        let (ended, result) = sync_channel(1);
        spawn("raft", move || {
            _ = ended.send(self.run_raft_loop(opened, asked, &waker, respondent, loops, process))
        })?;
        let refusal = result.recv().map_err(|_| ServerError::Panicked("raft"))??;
        match stop.second_signal() {
            Some(signal) => Err(ServerError::Hurried { signal }),
            None => Ok(refusal),
        }
    }

    fn pages(&self, inquirer: inquiry::Inquirer, log_queue: fn() -> LogQueue) -> Arc<Pages> {
        let admin = Admin {
            facts: Facts {
                node_id: self.config.node_id,
                cluster_id: self.meta.cluster_id.clone(),
                directory_id: uuid::encode(self.meta.directory_id),
                started_ms: self.clock.read().wall_ms,
                topic: self.config.topic_name.clone(),
                log_dir: self.config.topic_dir(),
                client_loops: self.config.client_loops,
            },
            metrics: Arc::clone(&self.metrics),
            shared: self.shared.clone(),
            inquirer,
            clock: self.clock,
        };
        let file_system = FileSystemFacts {
            name: self.file_system.name.clone(),
            risk: self.file_system.risk,
        };
        let traffic = Arc::clone(&self.traffic);
        let syncs = Arc::clone(&self.sync_latency);
        Pages::new(admin, traffic, syncs, file_system, log_queue)
    }

    /// Loads the producer state of the newest snapshot, if there is one.
    fn load_snapshot_state(
        &self,
        newest: Option<SnapshotInfo>,
    ) -> Result<Option<WholeSnapshot>, ServerError> {
        let Some(info) = newest else {
            return Ok(None);
        };
        let dir = self.config.topic_dir();
        let limits = self.config.producers;
        let producers = snapshot_producers(&FileDisk, &dir, &info, limits);
        let producers = producers.map_err(RecoveryError::from)?;
        Ok(Some(WholeSnapshot { info, producers }))
    }

    /// Converts the voter sets stored in the log, which override the configured voters.
    fn logged_voters(&self, sets: &[LoggedSet]) -> Result<Vec<VotersRecord>, ServerError> {
        let listener = &self.config.raft_listener().name;
        let record = |set: &LoggedSet| {
            let offset = set.offset;
            voters_record(listener, set).ok_or(ServerError::BadVoters { offset })
        };
        let records: Vec<VotersRecord> = sets.iter().map(record).collect::<Result<_, _>>()?;
        if let Some(newest) = records.last() {
            let ids: Vec<NodeId> = newest
                .voters
                .voters()
                .iter()
                .map(|one| one.key.id)
                .collect();
            let is_voter = ids.contains(&self.config.node_id);
            let role = if is_voter { "voter" } else { "observer" };
            tracing::info!(role, voters = ?ids, "using the voter set stored in the log");
        }
        if !records.is_empty() && !self.config.voters.is_empty() && !self.formats_itself() {
            tracing::warn!(
                "controller.quorum.voters has no effect, because the voter set is stored in the \
                 log. Replace the key with controller.quorum.bootstrap.servers"
            );
        }
        Ok(records)
    }

    /// Builds the identity that this process announces to peers. `voters` are the configured
    /// voters, or empty if the log overrides them.
    fn own_identity(&self, voters: Vec<NodeId>, disk: u32) -> io::Result<Introduction> {
        Ok(Introduction {
            replica: ReplicaKey::new(self.config.node_id, DirectoryId(self.meta.directory_id)),
            start: start_id(disk, random_u64()?),
            voters,
            endpoint: self.config.raft_listener().advertised.clone(),
            client_endpoint: self.client_endpoint(),
            kraft_version: *KRAFT_VERSIONS.end(),
            loads_snapshots: true,
        })
    }

    /// Returns the address advertised to clients.
    fn client_endpoint(&self) -> Option<Endpoint> {
        let first = self.config.client_listeners.first();
        first.map(|listener| listener.advertised.clone())
    }

    fn voter_ids(&self) -> Vec<NodeId> {
        let voters = self.config.voters.voters();
        voters.iter().map(|voter| voter.key.id).collect()
    }

    /// Builds the node's components and runs the raft loop. This happens on the raft thread,
    /// because a ring cannot move between threads.
    fn run_raft_loop(
        mut self,
        opened: LoadedState,
        stop: StopRequest,
        waker: &OnceLock<Waker>,
        respondent: inquiry::Respondent,
        loops: Arc<Loops>,
        mut process: impl Process,
    ) -> Result<Option<String>, ServerError> {
        let mut placement = Placement::of(&self.config, self.engine, self.flush_method, loops);
        process.reserve_cpus(placement.reserved_cpus());
        let clock = self.clock;
        let now = clock.read();
        let mut ring = placement.open_raft_ring()?;
        let _ = waker.set(ring.waker());
        let own_problem = OwnProblem::new(self.shared.problems.clone(), clock, self.config.node_id);
        let background = Background::spawn(
            self.config.topic_dir(),
            self.voter_ids(),
            Arc::clone(&self.shared.background),
            ring.waker(),
            Some(Arc::clone(&self.guard)),
            next_start::checker(
                self.config.clone(),
                Arc::clone(&self.guard),
                own_problem.clone(),
            ),
        )
        .map_err(ServerError::os("start the background threads"))?;

        let random_failed = ServerError::os("read the kernel's source of random numbers");
        let producer_ids = ProducerIds::new(random_u64().map_err(random_failed)?);
        let mut outputs = Outputs::new();
        let log_state = LogState {
            start_offset: opened.log.log_start,
            end_offset: opened.log.log_end,
            epochs: opened.log.epochs,
        };
        let snapshot = self.load_snapshot_state(opened.log.snapshot)?;
        let config = self.raft_config(now.instant.0 ^ now.wall_ms.unsigned_abs());
        let voters = self.logged_voters(&opened.log.voters)?;
        if voters.is_empty() && self.config.knows_only_itself() {
            let config = self.config.path.clone();
            return Err(FormatError::OnlyItself { config }.into());
        }
        let configured = if voters.is_empty() {
            self.voter_ids()
        } else {
            Vec::new()
        };
        let introduction = self.own_identity(configured, opened.disk_id);
        let introduction = introduction.map_err(random_failed)?;
        let first = quorate_storage::read_first_batch(&FileDisk, &opened.log.index);
        let random = random_u64().map_err(random_failed)?;
        warn_of_other_name(&self.config, opened.history.name);
        let state = StoredState {
            start_epoch: Some(opened.log.start_epoch),
            voters,
            history: Some((opened.history, opened.log_version, random)),
            first_batch: first.map(|first| (first.epoch, first.crc)),
            process: Some((introduction.clone(), opened.voter_processes)),
            may_lead: !self.guard.is_locked(),
            founding: self.bootstrap_rule(),
            name: self.config.quorum_name().map(quorate_raft::hash_of_name),
            has_new_addresses: self.config.has_new_addresses()
                || (self.state.as_ref()).is_some_and(|end| end.has_new_addresses),
            notices_silence: self.config.is_fetch_timeout_adaptive(),
            ..StoredState::plain(opened.election, log_state)
        };
        let store = |write: &_| store_history(&self.config.topic_dir(), write);
        let raft = Raft::open(config, state, store, now.instant, &mut outputs);
        let stored = StoredLog {
            index: opened.log.index,
            producers: opened.log.producers,
            earlier_producers: opened.log.earlier_producers,
            voters: opened.log.voters,
            snapshot,
        };
        let options = self.replica_options(&raft).map_err(random_failed)?;
        let mut replica = Replica::start(raft, outputs, stored, options, now);
        let session = random_u64().map_err(random_failed)?;
        let link = self.state.as_ref().map(|end| Arc::clone(&end.link));
        let state = self.state.take().map(|end| {
            let spec = end.link.spec;
            let progress = Arc::clone(&end.link.progress);
            let agent = Agent::new(&mut replica, spec, self.state_limits(), progress, session);
            State::new(agent, end, &self.config.log_dir)
        });

        let identity = Arc::new(self.identity());
        let directory = Directory::new(self.config.node_id, self.client_endpoint());
        let log_metrics = Arc::clone(&self.metrics.log);
        let syncs = Arc::clone(&self.sync_latency);
        let writer = opened.log.writer;
        let log = placement.start_log(writer, clock, &mut ring, &background, log_metrics, syncs)?;
        let options = self.service_options();
        let mut client_service =
            ClientService::start(Arc::clone(&identity), directory, producer_ids, options);
        client_service.follow_access(now, &mut replica);
        let client_stop = Arc::new(AtomicBool::new(false));
        let files = process
            .open_files_max()
            .saturating_sub(quorate_observe::admin::connections_max());
        let wanted = self.config.connections_max;
        let shares = if self.config.sets_connections_max() {
            ConnectionShares::within(files, wanted)
        } else {
            ConnectionShares::at_least(files, wanted)
        };
        let limits = self.limits(shares.clients, CLIENT_BUFFER_BYTES, 1);
        let lanes = self.start_client_loops(&placement, clock, &ring, &client_stop, &limits)?;
        let clients = lanes
            .is_empty()
            .then(|| self.connections(ListenerKind::Client, tags::CLIENTS, limits.clone()));
        let peer_limits = self.limits(
            shares.controllers,
            PEER_BUFFER_BYTES,
            FETCH_PIPELINE_DEPTH_MAX,
        );
        let controllers =
            self.connections(ListenerKind::Controller, tags::CONTROLLERS, peer_limits);
        if let Some(link) = link {
            link.durable
                .get_or_init(|| Arc::clone(background.durable()));
            link.own_problem.get_or_init(|| own_problem);
            link.peer_pages.get_or_init(|| controllers.http_pages());
        }
        let problems = &self.shared.problems;
        let options = PeerOptions {
            guard: Some(Arc::clone(&self.guard)),
            problems: problems.clone(),
            traffic: Arc::clone(&self.traffic),
            introduction: Some(introduction),
            measures_round_trips: self.config.is_pipeline_adaptive,
        };
        let peers = Peers::start(tags::PEERS, Arc::clone(&identity), options);
        let observer = Observer::start(
            Arc::clone(&self.metrics),
            respondent,
            self.config.commit_slow_ms,
            problems.clone(),
        )
        .with_unflushed_bytes_max(self.config.unflushed_bytes_max)
        .with_page(self.page.take());
        let _watch = placement.watch(clock)?;
        let what = "start the thread that reports to systemd";
        process
            .on_running(Arc::clone(&self.metrics.raft), ring.waker())
            .map_err(ServerError::os(what))?;
        let what = "start the thread that stores the history";
        let history = HistoryWriter::start(self.config.topic_dir(), ring.waker())
            .map_err(ServerError::os(what))?;
        let parts = Parts {
            ring,
            clock,
            replica,
            raft_service: RaftService::new(
                Arc::clone(&identity),
                Arc::clone(&self.metrics.replication),
            ),
            client_service,
            controllers,
            clients,
            answers: limits.answers,
            lanes,
            peers,
            log,
            background,
            stop,
            wait: placement.wait,
            unflushed_bytes_max: self.config.unflushed_bytes_max,
            problems: problems.clone(),
            observer,
            open_cluster: OpenCluster(
                Some(self.config.log_dir.clone()).filter(|_| self.meta.cluster_id == FROM_QUORUM),
            ),
        };
        let is_restoring = is_restoring(&self.config, self.purpose);
        let own_fault = self.listener_fault();
        let guard = self.config.security.is_secured().then_some(self.guard);
        let listed = self.config.founds_with_all().then_some(self.config.voters);
        let raft_loop = RaftLoop::start(parts, Some(history), guard)
            .with_first_voters(listed, is_restoring)
            .with_own_fault(own_fault);
        placement.pin(0, clock);
        let result = raft_loop.run_with(state);
        client_stop.store(true, Ordering::Release);
        Ok(result?)
    }

    /// Creates the connection set for listeners of `kind`. Security gates are omitted if there is
    /// nothing to check.
    fn connections(&self, kind: ListenerKind, tag: u8, limits: SetLimits) -> ConnectionSet {
        let clients = self.config.client_listeners.len();
        let ports = match kind {
            ListenerKind::Client => &self.client_listeners,
            ListenerKind::Controller => &self.controller_listeners,
        };
        let gates = if self.config.security.is_secured() || clients > 1 {
            ports.gates(&self.guard.gates(kind))
        } else {
            Vec::new()
        };
        ConnectionSet::listen(kind, tag, ports.sockets(), gates, limits)
    }

    fn start_client_loops(
        &self,
        placement: &Placement,
        clock: Clock,
        ring: &Ring,
        stop: &Arc<AtomicBool>,
        limits: &SetLimits,
    ) -> Result<Vec<ClientLane>, ServerError> {
        let mut lanes = Vec::new();
        for index in 0..self.config.client_loops {
            let requests = Mailbox::new(LANE_MAX, ring.waker());
            let (made, waker) = sync_channel(1);
            let (responses_out, responses_in) = sync_channel::<Arc<Mailbox<LaneOut>>>(1);
            let connections = self.connections(ListenerKind::Client, 0, limits.clone());
            let unread = Arc::clone(&limits.answers);
            let stop = Arc::clone(stop);
            let wait = placement.wait;
            let to_raft = Arc::clone(&requests);
            let metrics = Arc::clone(&self.metrics.clients[index]);
            let placement = placement.clone();
            spawn("client", move || {
                let Some(ring) = placement.open_client_ring(&made) else {
                    return;
                };
                let Ok(answers) = responses_in.recv() else {
                    return;
                };
                placement.pin(2 + index, clock);
                let lane = ClientLane {
                    requests: to_raft,
                    answers,
                };
                let looped =
                    ClientLoop::serve(ring, clock, connections, unread, lane, stop, wait, metrics);
                // Stop the node, or clients would connect and never be served.
                if let Err(error) = looped.run() {
                    panic!("the I/O engine of a client loop failed: {error}");
                }
            })?;
            let waker = waker
                .recv()
                .map_err(|_| ServerError::Panicked("client"))??;
            let answers = Mailbox::new(LANE_MAX, waker);
            let _ = responses_out.send(Arc::clone(&answers));
            lanes.push(ClientLane { requests, answers });
        }
        Ok(lanes)
    }
}

/// Returns whether the node starts with a backup that all voters must still agree on.
fn is_restoring(config: &ServerConfig, purpose: Purpose) -> bool {
    purpose == Purpose::Start && config.founds_with_all() && restore::is_tentative(&config.log_dir)
}
