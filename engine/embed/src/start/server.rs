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

use crate::link::RaftLoopChannels;
use crate::loops::raft_loop::state::StateMachineHost;
use crate::machine::file_system::FileSystem;
use crate::own_problem::LocalProblemReporter;
use crate::start::old_address::detect_cloned_directory;
use crate::start::opened::{LoadedState, write_history_file};
use crate::start::other_quorum::check_peer_cluster_ids;
use crate::start::placement::{LoopPlacement, spawn_node_thread};
use crate::start::ports::{ListenerSockets, bind_admin_listener};
use crate::start::repair::open_and_repair;
use crate::start::security::{load_security, security_error, start_reloader};
use crate::start::warnings::{log_config_warnings, warn_of_quorum_name_mismatch};
use crate::start::{directory, next_start, restore};
use crate::thread_group;
use quorate_raft::{
    DirectoryId, Endpoint, FETCH_PIPELINE_DEPTH_MAX, Introduction, LogState, NodeId, Outputs, Raft,
    ReplicaKey, StoredState, VotersRecord, new_process_start_id,
};
use quorate_state::driver::{Agent, StateMachineSpec};

use crate::loops::background::{Background, Mailbox};
use crate::loops::client_loop::{ClientLane, ClientLoop, LANE_MAX, LaneOut};
use crate::loops::history_writer::HistoryFileWriter;
use crate::loops::raft_loop::{Observer, OpenCluster, Parts, RaftLoop, tags};
use crate::loops::raft_service::RaftService;
use crate::machine::cpu_usage::SharedCpuUsage;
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
use quorate_observe::admin::{Admin, Facts, FileSystemInfo, Pages, Shared, inquiry};
use quorate_observe::clock::Clock;
use quorate_observe::latency::StatusPage;
use quorate_observe::metrics::loops::LoopRegistry;
use quorate_observe::metrics::{LogQueue, Metrics};
use quorate_replica::client_service::{ClientService, ProducerIds};
use quorate_replica::replica::{Replica, StoredCaches, StoredLog, WholeSnapshot, voters_record};
use quorate_ring::{Engine, Ring, Waker};
use quorate_security::Guard;
use quorate_storage::disk_io::FlushMethod;
use quorate_storage::{
    DirLock, FileDisk, LoggedSet, RecoveryError, SnapshotInfo, lock_dir, lock_log_dir,
    snapshot_producers,
};
use quorate_wire::{KRAFT_VERSIONS, ListenerKind};
use rustix::process::{Resource, getrlimit};
use settings::log_config;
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
    let refusal = run_with_state_machine(config, purpose, process, None)?;
    refusal.map_or(Ok(()), |reason| {
        Err(ServerError::wrap_io_error("run a server on this log")(
            io::Error::other(reason),
        ))
    })
}

/// Runs a node with an optional state machine. Returns the reason if a failed or missing state
/// machine stopped it.
pub(crate) fn run_with_state_machine(
    config: ServerConfig,
    start_mode: Purpose,
    process: impl Process,
    state_machine_channels: Option<RaftLoopChannels>,
) -> Result<Option<String>, ServerError> {
    let engine = io_engine::choose(config.io_engine)?;
    check_file_size_limit(log_config(&config).segment_file_bytes())?;
    if start_mode == Purpose::Start {
        directory::refuse_etcd_data(&config.log_dir)?;
        directory::format_if_empty(&config, None)?;
    }
    let meta = check_formatted(&config)?;
    let takes_any = start_mode == Purpose::Trial || config.allows_any_file_system();
    let file_system = FileSystem::check_data_dirs(&config, takes_any)?;
    let mut admin_state = Shared::default();
    let node_security = load_security(&config, &admin_state.problems)?;
    node_security
        .set_unconfirmed_restore(config.security.is_secured() && is_restoring(&config, start_mode));
    admin_state.guard = Some(Arc::clone(&node_security));
    let flush_method = flush_probe::configured_or_stored_method(&config);
    let locks = Arc::new([
        lock_dir(&config.log_dir)?,
        lock_log_dir(&config.topic_dir())?,
    ]);
    thread_group::keep_alive_until_exit(Arc::clone(&locks));
    if let Some(RaftLoopChannels { shared: link, .. }) = &state_machine_channels {
        link.node_security
            .get_or_init(|| Arc::clone(&node_security));
        link.file_system.get_or_init(|| file_system.clone());
    }
    let controller_listeners = ListenerSockets::bind(&config.controller_listeners)?;
    let client_listeners = ListenerSockets::bind(&config.client_listeners)?;
    let admin_listener = bind_admin_listener(&config, start_mode == Purpose::Start)?;
    if let (Purpose::Start, Some(cluster_id)) = (start_mode, meta.known_cluster_id()) {
        check_peer_cluster_ids(&config, cluster_id, &node_security.peers())?;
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
    file_system.warn_of_durability_risk();
    log_config_warnings(&config, state_machine_channels.is_some());
    let admin_address = admin_listener
        .first()
        .and_then(|socket| socket.local_addr().ok());
    let host = &config.raft_listener().advertised.host;
    let node = Node {
        status_page: admin_address.map(|address| StatusPage::new(address, host)),
        start_mode,
        io_engine: engine,
        flush_method,
        file_system,
        metrics: Arc::new(Metrics::new(config.client_loops)),
        peer_traffic: Arc::default(),
        sync_latency: Arc::default(),
        admin_state,
        node_security,
        clock: Clock::new(),
        config,
        meta_properties: meta,
        _dir_locks: locks,
        state_machine_channels,
        controller_listeners,
        client_listeners,
    };
    node.run(admin_listener, process)
}

fn start_admin(sockets: Vec<TcpListener>, pages: Arc<Pages>) -> Result<(), ServerError> {
    let os = ServerError::wrap_io_error("start the admin listener");
    for socket in &sockets {
        let address = socket.local_addr().map_err(os)?;
        tracing::info!("admin listener on http://{address}/");
        let socket = socket.try_clone().map_err(os)?;
        thread_group::register_shutdown_waker(move || {
            _ = rustix::net::shutdown(&socket, rustix::net::Shutdown::Read)
        });
    }
    spawn_node_thread(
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

fn random_u64() -> io::Result<u64> {
    Ok(getrandom::u64()?)
}

struct Node {
    status_page: Option<StatusPage>,
    start_mode: Purpose,
    io_engine: Engine,
    flush_method: Option<FlushMethod>,
    file_system: FileSystem,
    config: ServerConfig,
    meta_properties: Meta,
    _dir_locks: Arc<[DirLock; 2]>,
    state_machine_channels: Option<RaftLoopChannels>,
    controller_listeners: ListenerSockets,
    client_listeners: ListenerSockets,
    metrics: Arc<Metrics>,
    peer_traffic: Arc<Traffic>,
    /// Histogram of write group latency, from first write to completed flush.
    sync_latency: Arc<quorate_observe::metrics::Histogram>,
    admin_state: Shared,
    node_security: Arc<Guard>,
    clock: Clock,
}

impl Node {
    fn run<P: Process>(
        self,
        admin_listener: Vec<TcpListener>,
        mut process: P,
    ) -> Result<Option<String>, ServerError> {
        let os = ServerError::wrap_io_error("handle signals");
        let controls = Controls {
            reload: self.config.security.is_secured().then(Arc::default),
            ..Controls::default()
        };
        process.attach(controls.clone()).map_err(os)?;
        let Controls {
            stop_request,
            waker,
            reload,
        } = controls;
        if let Some(must_load) = reload {
            start_reloader(&self.node_security, must_load).map_err(os)?;
        }
        let (inquirer, respondent) = inquiry::inquiry(Arc::clone(&waker));
        // Start the admin listener first, because opening the log may take a long time.
        let pages = self.build_admin_endpoints(inquirer, P::log_queue);
        let loops = pages.loop_registry();
        if let Some(RaftLoopChannels { shared, .. }) = &self.state_machine_channels {
            shared
                .admin_endpoints
                .get_or_init(|| Arc::downgrade(&pages));
            thread_group::keep_alive_until_exit(Arc::clone(&pages));
        }
        if !admin_listener.is_empty() {
            start_admin(admin_listener, pages)?;
        }
        let own = DirectoryId(self.meta_properties.directory_id);
        let config = &self.config;
        let voters = self.voter_ids();
        let cluster_id = self.meta_properties.known_cluster_id();
        quorate_storage::reject_foreign_snapshots(&FileDisk, &config.topic_dir(), cluster_id)
            .map_err(RecoveryError::from)?;
        let open = || LoadedState::read(log_config(config), config.node_id, own, &voters);
        let opened = open_and_repair(config, &self.identity(), &self.node_security.peers(), open)?;
        let spec = self
            .state_machine_channels
            .as_ref()
            .map(|end| &end.shared.state_machine_spec);
        if let Err(reason) = StateMachineSpec::check_log_compatibility(spec, &opened.log.producers)
        {
            return Ok(Some(format!("{}: {reason}", config.log_dir.display())));
        }
        let derived = &opened.log.producers;
        self.node_security
            .begin_enforcing_access_control(
                derived.access_tables.as_deref(),
                opened.log.log_end.0 > 0,
            )
            .map_err(security_error(config))?;
        watch_limits(config, self.indexed_keys_max(derived.condition_settings));
        if self.can_auto_format() {
            directory::write_offline_config(config);
        }
        if let Some(refusal) =
            detect_cloned_directory(config, own, &opened, &self.node_security.peers())?
        {
            return Ok(Some(refusal));
        }
        self.controller_listeners.listen("controller")?;
        self.client_listeners.listen("client")?;
        process.on_log_open();
        let asked = stop_request.clone();
        let (ended, result) = sync_channel(1);
        spawn_node_thread("raft", move || {
            _ = ended.send(self.run_raft_loop(opened, asked, &waker, respondent, loops, process))
        })?;
        let refusal = result.recv().map_err(|_| ServerError::Panicked("raft"))??;
        match stop_request.second_signal() {
            Some(signal) => Err(ServerError::Hurried { signal }),
            None => Ok(refusal),
        }
    }

    fn build_admin_endpoints(
        &self,
        inquirer: inquiry::Inquirer,
        log_queue: fn() -> LogQueue,
    ) -> Arc<Pages> {
        let admin = Admin {
            facts: Facts {
                node_id: self.config.node_id,
                cluster_id: self.meta_properties.cluster_id.clone(),
                directory_id: uuid::encode(self.meta_properties.directory_id),
                started_ms: self.clock.read().wall_ms,
                topic: self.config.topic_name.clone(),
                log_dir: self.config.topic_dir(),
                client_loops: self.config.client_loops,
            },
            metrics: Arc::clone(&self.metrics),
            shared: self.admin_state.clone(),
            inquirer,
            clock: self.clock,
        };
        let file_system = FileSystemInfo {
            name: self.file_system.name.clone(),
            durability_risk: self.file_system.risk,
        };
        let traffic = Arc::clone(&self.peer_traffic);
        let syncs = Arc::clone(&self.sync_latency);
        Pages::new(admin, traffic, syncs, file_system, log_queue)
    }

    /// Loads the producer state of the newest snapshot, if there is one.
    fn load_snapshot_producer_state(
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
    fn voter_sets_from_log(&self, sets: &[LoggedSet]) -> Result<Vec<VotersRecord>, ServerError> {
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
        if !records.is_empty() && !self.config.voters.is_empty() && !self.can_auto_format() {
            tracing::warn!(
                "controller.quorum.voters has no effect, because the voter set is stored in the \
                 log. Replace the key with controller.quorum.bootstrap.servers"
            );
        }
        Ok(records)
    }

    /// Builds the identity that this process announces to peers. `voters` are the configured
    /// voters, or empty if the log overrides them.
    fn build_process_identity(&self, voters: Vec<NodeId>, disk: u32) -> io::Result<Introduction> {
        Ok(Introduction {
            replica: ReplicaKey::new(
                self.config.node_id,
                DirectoryId(self.meta_properties.directory_id),
            ),
            start: new_process_start_id(disk, random_u64()?),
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
        loops: Arc<LoopRegistry>,
        mut process: impl Process,
    ) -> Result<Option<String>, ServerError> {
        let mut placement =
            LoopPlacement::from_config(&self.config, self.io_engine, self.flush_method, loops);
        process.reserve_cpus(placement.reserved_cpus());
        let clock = self.clock;
        let now = clock.read();
        let mut ring = placement.open_raft_ring()?;
        let _ = waker.set(ring.waker());
        let own_problem = LocalProblemReporter::new(
            self.admin_state.problems.clone(),
            clock,
            self.config.node_id,
        );
        let cpu_usage = SharedCpuUsage::default();
        let background = Background::spawn(
            self.config.topic_dir(),
            self.voter_ids(),
            Arc::clone(&self.admin_state.background),
            ring.waker(),
            Some(Arc::clone(&self.node_security)),
            &cpu_usage,
            next_start::restartability_checker(
                self.config.clone(),
                Arc::clone(&self.node_security),
                own_problem.clone(),
            ),
        )
        .map_err(ServerError::wrap_io_error("start the background threads"))?;

        let random_failed =
            ServerError::wrap_io_error("read the kernel's source of random numbers");
        let producer_ids = ProducerIds::new(random_u64().map_err(random_failed)?);
        let mut outputs = Outputs::new();
        let log_state = LogState {
            start_offset: opened.log.log_start,
            end_offset: opened.log.log_end,
            epochs: opened.log.epochs,
        };
        let snapshot = self.load_snapshot_producer_state(opened.log.snapshot)?;
        let config = self.raft_config(now.instant.0 ^ now.wall_ms.unsigned_abs());
        let voters = self.voter_sets_from_log(&opened.log.voters)?;
        if voters.is_empty() && self.config.knows_only_itself() {
            let config = self.config.path.clone();
            return Err(FormatError::OnlyItself { config }.into());
        }
        let configured = if voters.is_empty() {
            self.voter_ids()
        } else {
            Vec::new()
        };
        let introduction = self.build_process_identity(configured, opened.log_incarnation_id);
        let introduction = introduction.map_err(random_failed)?;
        let first = quorate_storage::read_first_batch_header(&FileDisk, &opened.log.index);
        let checksums =
            quorate_storage::read_epoch_checksums(&FileDisk, &opened.log.index, &log_state.epochs);
        let random = random_u64().map_err(random_failed)?;
        warn_of_quorum_name_mismatch(&self.config, opened.log_history.quorum_name_hash);
        let state = StoredState {
            log_start_epoch: Some(opened.log.start_epoch),
            voters,
            log_identity: Some((opened.log_history, opened.log_version, random)),
            first_batch_fingerprint: first.map(|first| (first.epoch, first.crc)),
            epoch_checksums: Some(checksums),
            promotes_emptied_voters: true,
            process_identities: Some((introduction.clone(), opened.voter_processes)),
            may_lead: !self.node_security.is_locked_out(),
            bootstrap_policy: self.bootstrap_rule(),
            quorum_name_hash: self
                .config
                .quorum_name()
                .map(quorate_raft::hash_quorum_name),
            has_never_used_addresses: self.config.skips_bootstrap_wait()
                || (self.state_machine_channels.as_ref())
                    .is_some_and(|end| end.has_ephemeral_ports),
            has_fast_failure_detection: self.config.is_fetch_timeout_adaptive(),
            ..StoredState::plain(opened.election_state, log_state)
        };
        let store = |write: &_| write_history_file(&self.config.topic_dir(), write);
        let raft = Raft::open(config, state, store, now.instant, &mut outputs);
        let stored = StoredLog {
            index: opened.log.index,
            derived_state: opened.log.producers,
            earlier_state_checkpoint: opened.log.earlier_producers,
            voters: opened.log.voters,
            snapshot,
            caches: StoredCaches::read(&FileDisk, &self.config.topic_dir()),
        };
        let options = self.replica_options(&raft).map_err(random_failed)?;
        let mut replica = Replica::start(raft, outputs, stored, options, now);
        let session = random_u64().map_err(random_failed)?;
        let link = self
            .state_machine_channels
            .as_ref()
            .map(|end| Arc::clone(&end.shared));
        let state = self.state_machine_channels.take().map(|end| {
            let spec = end.shared.state_machine_spec;
            let progress = Arc::clone(&end.shared.apply_progress);
            let agent = Agent::new(
                &mut replica,
                spec,
                self.state_machine_limits(),
                progress,
                session,
            );
            StateMachineHost::new(agent, end, &self.config.log_dir)
        });

        let identity = Arc::new(self.identity());
        let directory = Directory::new(self.config.node_id, self.client_endpoint());
        let log_metrics = Arc::clone(&self.metrics.log);
        let syncs = Arc::clone(&self.sync_latency);
        let writer = opened.log.writer;
        let log = placement.start_log_writer(
            writer,
            clock,
            &mut ring,
            &background,
            log_metrics,
            syncs,
        )?;
        let options = self.client_service_options();
        let mut client_service =
            ClientService::start(Arc::clone(&identity), directory, producer_ids, options);
        client_service.sync_access_control(now, &mut replica);
        let client_stop = Arc::new(AtomicBool::new(false));
        let files = process
            .open_files_max()
            .saturating_sub(quorate_observe::admin::connections_max());
        let config = &self.config;
        let shares = ConnectionShares::configured(
            files,
            (config.connections_max, config.is_connections_max_explicit()),
            config.controller_connections_max(),
        );
        let limits = self.connection_limits(shares.clients, CLIENT_BUFFER_BYTES, 1);
        let lanes = self.start_client_loops(&placement, clock, &ring, &client_stop, &limits)?;
        let clients = lanes
            .is_empty()
            .then(|| self.new_connection_set(ListenerKind::Client, tags::CLIENTS, limits.clone()));
        let peer_limits = self.connection_limits(
            shares.controllers,
            PEER_BUFFER_BYTES,
            FETCH_PIPELINE_DEPTH_MAX,
        );
        let mut controllers =
            self.new_connection_set(ListenerKind::Controller, tags::CONTROLLERS, peer_limits);
        controllers.track_voters(replica.raft());
        if let Some(link) = link {
            link.durable_progress
                .get_or_init(|| Arc::clone(background.durable_progress()));
            link.local_problem_reporter.get_or_init(|| own_problem);
            link.peer_http_pages
                .get_or_init(|| controllers.http_pages());
        }
        let problems = &self.admin_state.problems;
        let options = PeerOptions {
            node_security: Some(Arc::clone(&self.node_security)),
            problem_registry: problems.clone(),
            traffic_counters: Arc::clone(&self.peer_traffic),
            local_process_identity: Some(introduction),
            should_measure_round_trips: self.config.is_pipeline_adaptive,
        };
        let peers = Peers::start(tags::PEERS, Arc::clone(&identity), options);
        let observer = Observer::start(
            Arc::clone(&self.metrics),
            respondent,
            self.config.commit_slow_ms,
            problems.clone(),
        )
        .with_unflushed_bytes_max(self.config.unflushed_bytes_max)
        .with_status_page(self.status_page.take());
        let _watch = placement.start_pinning_watcher(clock)?;
        let what = "start the thread that reports to systemd";
        process
            .on_running(Arc::clone(&self.metrics.raft), ring.waker())
            .map_err(ServerError::wrap_io_error(what))?;
        let what = "start the thread that stores the history";
        let history = HistoryFileWriter::start(self.config.topic_dir(), ring.waker())
            .map_err(ServerError::wrap_io_error(what))?;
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
            wait: placement.wait_strategy,
            unflushed_bytes_max: self.config.unflushed_bytes_max,
            problems: problems.clone(),
            observer,
            open_cluster: OpenCluster(
                Some(self.config.log_dir.clone())
                    .filter(|_| self.meta_properties.cluster_id == FROM_QUORUM),
            ),
        };
        let is_restoring = is_restoring(&self.config, self.start_mode);
        let own_fault = self.listener_problem();
        let guard = self
            .config
            .security
            .is_secured()
            .then_some(self.node_security);
        let prefers_fastest = self.config.prefers_fastest_leader();
        let listed = self
            .config
            .bootstrap_needs_all_voters()
            .then_some(self.config.voters);
        let raft_loop = RaftLoop::start(parts, Some(history), guard)
            .with_bootstrap_diagnostics(listed, is_restoring)
            .with_listener_problem(own_fault)
            .with_speed_measurement(cpu_usage, prefers_fastest);
        placement.register_and_pin_thread(0, clock);
        let result = raft_loop.run_with_state_machine(state);
        client_stop.store(true, Ordering::Release);
        Ok(result?)
    }

    /// Creates the connection set for listeners of `kind`. Security gates are omitted if there is
    /// nothing to check.
    fn new_connection_set(&self, kind: ListenerKind, tag: u8, limits: SetLimits) -> ConnectionSet {
        let clients = self.config.client_listeners.len();
        let ports = match kind {
            ListenerKind::Client => &self.client_listeners,
            ListenerKind::Controller => &self.controller_listeners,
        };
        let gates = if self.config.security.is_secured() || clients > 1 {
            ports.security_per_socket(&self.node_security.gates(kind))
        } else {
            Vec::new()
        };
        ConnectionSet::listen(kind, tag, ports.sockets(), gates, limits)
    }

    fn start_client_loops(
        &self,
        placement: &LoopPlacement,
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
            let connections = self.new_connection_set(ListenerKind::Client, 0, limits.clone());
            let unread = Arc::clone(&limits.answers);
            let stop = Arc::clone(stop);
            let wait = placement.wait_strategy;
            let to_raft = Arc::clone(&requests);
            let metrics = Arc::clone(&self.metrics.clients[index]);
            let placement = placement.clone();
            spawn_node_thread("client", move || {
                let Some(ring) = placement.open_client_ring(&made) else {
                    return;
                };
                let Ok(answers) = responses_in.recv() else {
                    return;
                };
                placement.register_and_pin_thread(2 + index, clock);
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
    purpose == Purpose::Start
        && config.bootstrap_needs_all_voters()
        && restore::has_unconfirmed_restore(&config.log_dir)
}
