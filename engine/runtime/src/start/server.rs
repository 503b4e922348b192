//! Starts a node and waits for it to stop.
//!
//! Checks come before changes, so that a node that cannot run leaves its log untouched:
//!
//! 1. Check the I/O engine, the directory's identity, the file system and the security files.
//! 2. Lock the directory, bind the ports and start the admin listener.
//! 3. Recover the log, repairing it from other voters if necessary. Listen unless it is a clone.
//! 4. On the raft thread, build the replica, start the other threads and run the raft loop
//!    (`raft_thread`).

mod listeners;
mod raft_thread;
mod replica;
mod settings;

pub use crate::start::error::ServerError;

use crate::link::RaftLoopChannels;
use crate::machine::file_system::{FileSystem, check_data_dirs, warn_of_durability_risk};
use crate::machine::io_engine;
use crate::machine::limits::watch_limits;
use crate::process::{Controls, Process};
use crate::start::old_address::detect_cloned_directory;
use crate::start::opened::LoadedState;
use crate::start::other_quorum::check_peer_cluster_ids;
use crate::start::placement::spawn_node_thread;
use crate::start::ports::{ListenerSockets, bind_admin_listener, bind_http_listener};
use crate::start::repair::open_and_repair;
use crate::start::security::{load_security, security_error, start_reloader};
use crate::start::warnings::log_config_warnings;
use crate::start::{directory, flush_method, restore};
use crate::thread_group;
use quorate_config::format::{Meta, check_formatted};
use quorate_config::{ServerConfig, uuid};
use quorate_net::peers::Traffic;
use quorate_observe::admin::{Admin, Facts, FileSystemInfo, Pages, Shared, inquiry};
use quorate_observe::clock::Clock;
use quorate_observe::latency::StatusPage;
use quorate_observe::metrics::{LogQueue, Metrics};
use quorate_raft::{DirectoryId, Endpoint, NodeId};
use quorate_ring::Engine;
use quorate_security::Guard;
use quorate_state::driver::StateMachineSpec;
use quorate_storage::disk_io::FlushMethod;
use quorate_storage::{DirLock, FileDisk, RecoveryError, lock_dir, lock_log_dir};
use quorate_wire::ListenerKind;
use rustix::process::{Resource, getrlimit};
use settings::log_config;
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;

/// The mode in which a node is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The node requires a data directory that is already formatted.
    Production,
    /// The node accepts any file system, and warns about durability risks.
    Trial,
    /// The node formats an empty directory itself, and enables conditional writes if it bootstraps
    /// the quorum.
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
pub fn run_with_state_machine(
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
    let takes_any = start_mode == Purpose::Trial || config.allows_any_file_system;
    let file_system = check_data_dirs(&config, takes_any)?;
    let mut admin_state = Shared::default();
    let node_security = load_security(&config, &admin_state.problems)?;
    node_security.set_unconfirmed_restore(config.security.is_secured() && is_restoring(&config));
    admin_state.guard = Some(Arc::clone(&node_security));
    let flush_method = flush_method::configured_or_stored_method(&config);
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
    let http_listener = bind_http_listener(&config)?;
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
    warn_of_durability_risk(&file_system);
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
        http_listener,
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

fn random_u64() -> Result<u64, ServerError> {
    getrandom::u64().map_err(|error| random_source_error(error.into()))
}

fn random_source_error(error: io::Error) -> ServerError {
    ServerError::wrap_io_error("read the kernel's source of random numbers")(error)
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
    http_listener: ListenerSockets,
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
        watch_limits(config, self.key_index_settings(derived.condition_settings));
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
        self.start_http(&mut process)?;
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

    fn start_http(&self, process: &mut impl Process) -> Result<(), ServerError> {
        if self.config.http_listener.is_none() {
            return Ok(());
        }
        let os = ServerError::wrap_io_error("serve http.listener");
        let gate = self
            .node_security
            .gates(ListenerKind::Client)
            .into_iter()
            .next();
        let gate = gate.ok_or_else(|| os(io::Error::other("the node has no client listener")))?;
        self.http_listener.listen("API")?;
        let sockets = self.http_listener.sockets().into_iter();
        let sockets = sockets.map(|socket| socket.try_clone().map(TcpListener::from));
        let sockets = sockets.collect::<io::Result<_>>().map_err(os)?;
        process.serve_http(sockets, gate).map_err(os)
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
                host_names: self.config.own_host_names(),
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

    /// Returns the address advertised to clients.
    fn client_endpoint(&self) -> Option<Endpoint> {
        let first = self.config.client_listeners.first();
        first.map(|listener| listener.advertised.clone())
    }

    fn voter_ids(&self) -> Vec<NodeId> {
        let voters = self.config.voters.voters();
        voters.iter().map(|voter| voter.key.id).collect()
    }
}

/// Returns whether the node starts with a backup that all voters must still agree on.
fn is_restoring(config: &ServerConfig) -> bool {
    config.bootstrap_needs_all_voters && restore::has_unconfirmed_restore(&config.log_dir)
}
