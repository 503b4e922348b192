//! Starts a member from etcd's flags, and runs it until it is signalled or removed.
//!
//! 1. `flags` merges the arguments, environment variables and config file.
//! 2. `conversion` prepares a data directory that etcd's tools have restored or wiped, or that has
//!    the flat layout.
//! 3. `cluster` combines the flags with those stored at the first start.
//! 4. `decision` chooses whether to bootstrap, join, recover or just open the log.
//! 5. `ports` opens the client listeners, and `preparation` carries out that choice. It asks the
//!    peers through `joining`, and handles a `member` directory that was put back through `copies`.
//! 6. `node` starts the engine, and `supervision` lets it serve once the state has caught up.
//!
//! Steps 2 to 6 are repeated in the same process when the node must advertise a new peer URL, or
//! join again with an empty directory.

pub mod cluster;
mod config_file;
mod conversion;
mod copies;
pub mod decision;
pub mod directory;
mod engine_errors;
pub mod flags;
mod flat_layout;
mod joining;
mod kept_members;
mod layout;
mod node;
mod notices;
mod peer_tls;
mod ports;
mod preparation;
mod problems;
mod rules;
mod self_signed;
mod settings;
mod supervision;
mod survey;
mod tls_flags;
mod updates;
pub mod wal;
mod witness;
mod yaml;

use crate::api::messages::MemberInfo;
use crate::server::background;
use crate::server::listener::{Port, Server};
use crate::server::member::{Member, MemberSetup};
use crate::server::members::local_member_list;
use crate::server::peer_port::PeerPort;
use crate::server::registration::ExitReason;
use crate::state::ids::member_id;
use crate::state::machine::EtcdStateMachine;
use cluster::ClusterConfig;
use decision::{StartAction, StartFacts};
use flags::Flags;
use preparation::Preparation;
use quorate_engine::internal::{BackupWriter, is_restore_abandoned};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use settings::Settings;
use std::error::Error;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::Arc;
use supervision::{StopReason, Supervisor};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

const CONNECTIONS_MAX: u64 = 16_384;

/// The function that writes the backup of `--from-archive`, if that flag is set.
type ArchiveBackup<'a> = Option<&'a Arc<BackupWriter>>;

pub fn run(flags: &Flags, archive: ArchiveBackup<'_>) -> Result<(), Box<dyn Error>> {
    // A blocked reader of stderr must not block the node.
    let (writer, _flushed_at_end) = tracing_appender::non_blocking::NonBlockingBuilder::default()
        .buffered_lines_limit(4096)
        .finish(io::stderr());
    let log = tracing_subscriber::fmt()
        .with_writer(writer)
        .with_ansi(false)
        .with_target(false)
        .with_max_level(settings::log_level(flags)?);
    match flags.get_str("log-format") {
        "json" => log.json().init(),
        _ => log.init(),
    }
    if !flags.ignored_flags.is_empty() {
        tracing::warn!(
            "these settings have no effect here: {}",
            flags.ignored_flags.join(", ")
        );
    }
    if !flags.overridden_flags.is_empty() {
        tracing::warn!(
            "the config file overrides these flags or variables: {}",
            flags.overridden_flags.join(", ")
        );
    }
    // The engine needs the other CPUs.
    let threads = (std::thread::available_parallelism()?.get() / 2).clamp(1, 8);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("clients")
        .enable_all()
        .build()?;
    let result = runtime.block_on(serve_with_restarts(flags, archive));
    runtime.shutdown_background();
    result
}

#[derive(PartialEq)]
enum ExitOrRestart {
    End,
    StartAgain,
}

async fn serve_with_restarts(
    flags: &Flags,
    archive: ArchiveBackup<'_>,
) -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let _ignored = signal(SignalKind::hangup())?;
    let mut signalled = pin!(async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    });
    let mut is_forced = flags.get_bool("force-new-cluster")? == Some(true);
    while serve(flags, archive, is_forced, signalled.as_mut()).await? == ExitOrRestart::StartAgain {
        is_forced = false;
    }
    Ok(())
}

/// Starts the member once, and serves clients until it must exit or start again.
async fn serve(
    flags: &Flags,
    archive: ArchiveBackup<'_>,
    is_forced: bool,
    mut signalled: Pin<&mut impl Future<Output = ()>>,
) -> Result<ExitOrRestart, Box<dyn Error>> {
    let settings = Settings::from_flags(flags)?;
    let connections_max = raise_open_files_limit();
    let data_dir = &settings.data_dir;
    let mut cluster = read_cluster_config(flags, data_dir)?;
    let rules = rules::settings_from_flags(flags)?;
    let facts = preparation::collect_facts(data_dir, &cluster, is_forced);
    let action = decision::choose_start_action(facts);
    if action == StartAction::ExitAsRemoved {
        notices::log_member_removed(data_dir);
        return Ok(ExitOrRestart::End);
    }

    let (ports, _socket_files) = ports::open(&settings).await?;
    let preparation = Preparation {
        flags,
        data_dir,
        facts,
        cluster: &mut cluster,
        ports: &ports,
        signalled: signalled.as_mut(),
    };
    let mut setup = match preparation.run(action).await? {
        ControlFlow::Continue(setup) => setup,
        ControlFlow::Break(end) => return Ok(end),
    };

    let engine_config = setup.config.clone();
    let member_setup = describe_member(&settings, &cluster, &setup, facts);
    if member_setup.peer_port.starts_closed() {
        setup.config = setup.config.admit_only_voters();
    }
    let start_files = problems::StartupFiles::new(&settings, &setup.peer_tls);
    let machine = EtcdStateMachine::default();
    machine.lock().is_member_list_incomplete = !cluster.stored_flags.kept_members.is_empty();
    let node = node::start(data_dir, &cluster, setup, archive, machine.clone())?;
    mark_directory_copies_stale(data_dir, true);
    let _recorder = witness::LogPositionRecorder::start(data_dir, node.durable_progress())?;
    if let Some(own) = &settings.self_signed_cert {
        own.save();
    }

    let member = Member::new(node, machine, settings.limits, rules, member_setup);
    let member = Arc::new(member);
    let _background_tasks = background::spawn_tasks(&member, settings.compaction_retention);
    let _file_checks = start_files.spawn_periodic_check(Arc::clone(&member));
    let server = Server::new(Arc::clone(&member), connections_max);
    let supervisor = Supervisor {
        member: &member,
        flags,
        data_dir,
        engine_config: &engine_config,
        cluster_config: &cluster,
    };
    let stop = serve_clients(server, ports, &supervisor, signalled).await;
    stop_node(&supervisor, stop).await
}

/// Raises the limit of open files to its maximum. Returns how many client connections that allows.
fn raise_open_files_limit() -> u32 {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let limit = Rlimit {
        current: maximum,
        maximum,
    };
    let _ = setrlimit(Resource::Nofile, limit);
    let open_files_max = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (open_files_max / 2).min(CONNECTIONS_MAX) as u32
}

/// Prepares the data directory, and combines the flags with those that it stores.
fn read_cluster_config(flags: &Flags, data_dir: &Path) -> Result<ClusterConfig, String> {
    let wal_dir = flags.get::<PathBuf>("wal-dir")?;
    let found = conversion::prepare_data_dir(data_dir, wal_dir.as_deref())?;
    let stored = match found.stored_flags {
        Some(stored) if !found.is_first_start => Some(preparation::correct_initial_cluster(
            flags, data_dir, stored,
        )?),
        other => other,
    };
    let mut cluster = ClusterConfig::from_flags(flags, stored)?;
    cluster.is_first_start = found.is_first_start;
    Ok(cluster)
}

/// Returns what the server must know about this member's place in its cluster.
fn describe_member(
    settings: &Settings,
    cluster: &ClusterConfig,
    setup: &node::EngineSetup,
    facts: StartFacts,
) -> MemberSetup {
    let has_recovered_alone = facts.is_copy && cluster.stored_flags.kept_members.is_empty();
    let peer_url = (!setup.peer_tls.requires_client_cert).then(|| cluster.listen_peer_url.clone());
    let engine_dir = layout::engine_dir(&settings.data_dir);
    MemberSetup {
        peer_port: PeerPort::new(peer_url, setup.is_insecure, &engine_dir),
        info: MemberInfo {
            id: member_id(cluster.node_id),
            name: cluster.member_name.clone(),
            peer_urls: vec![cluster.advertised_peer_url.to_string()],
            client_urls: settings.advertised_client_urls.clone(),
            is_learner: false,
        },
        initial_members: cluster.initial_members(),
        is_force_new_cluster: facts.is_forced || has_recovered_alone,
        has_updated_peer_url: cluster.has_updated_peer_url(),
    }
}

/// Serves clients on `ports` until the node must stop, and returns why.
async fn serve_clients(
    server: Arc<Server>,
    ports: Vec<Port>,
    supervisor: &Supervisor<'_>,
    signalled: impl Future<Output = ()>,
) -> StopReason {
    let mut listeners: JoinSet<_> = ports
        .into_iter()
        .map(|port| Arc::clone(&server).listen(port))
        .collect();
    let stop = tokio::select! {
        () = signalled => StopReason::Exit,
        stop = supervisor.run() => stop,
        _ = supervisor.member.node.stopped() => StopReason::Exit,
    };
    listeners.shutdown().await;
    server.stop().await;
    stop
}

/// Stops the node, and prepares its data directory for the next start.
async fn stop_node(
    supervisor: &Supervisor<'_>,
    stop: StopReason,
) -> Result<ExitOrRestart, Box<dyn Error>> {
    let Supervisor {
        member,
        data_dir,
        engine_config,
        cluster_config,
        ..
    } = *supervisor;
    if member.cluster_id_and_term_offset.initialized()
        && let Err(error) = updates::persist_peer_urls_if_changed(
            member,
            data_dir,
            cluster_config,
            &mut cluster_config.stored_flags.clone(),
        )
    {
        tracing::warn!("{error}");
    }
    if let Err(error) = member.node.stop().await {
        if is_restore_abandoned(&layout::engine_dir(data_dir)) {
            return Ok(ExitOrRestart::StartAgain);
        }
        // A cluster ID mismatch may be the reason why the node stopped.
        if !member.cluster_id_and_term_offset.initialized() {
            joining::log_if_cluster_mismatch(engine_config, cluster_config).await;
        }
        return Err(error.into());
    }
    joining::hand_over_lease_ages(member, engine_config, cluster_config).await;
    // If `member` was replaced under the running process, the next start must still notice.
    if !witness::is_log_rolled_back(data_dir) {
        mark_directory_copies_stale(data_dir, false);
    }
    match stop {
        StopReason::Exit => Ok(ExitOrRestart::End),
        StopReason::NewPeerUrl => Ok(ExitOrRestart::StartAgain),
        StopReason::CopiesBlockElections => {
            tracing::warn!(
                "too many members are copies for a leader to be elected, so this member helps them \
                 to choose the most complete log"
            );
            witness::remove_witness(data_dir)?;
            Ok(ExitOrRestart::StartAgain)
        }
        StopReason::Departure(ExitReason::Removed) => {
            // A directory that has never served can still join once the member is added again.
            if cluster_config.stored_flags.cluster_id.is_some()
                || member.cluster_id_and_term_offset.initialized()
            {
                directory::update_stored_flags(&layout::engine_dir(data_dir), |first| {
                    first.is_removed = true
                })?;
            }
            notices::log_member_removed(data_dir);
            Ok(ExitOrRestart::End)
        }
        StopReason::Departure(ExitReason::ListedUnderOtherId) => {
            conversion::reset_data_dir_for_rejoin(
                data_dir,
                &cluster_config.flags_for_rejoin(&local_member_list(member)),
            )?;
            Ok(ExitOrRestart::StartAgain)
        }
        StopReason::Departure(ExitReason::Duplicate) => {
            Err(notices::duplicate_id_error(member.info.id, &cluster_config.member_name).into())
        }
    }
}

/// Marks all existing copies of `member` as old. A failure is no reason to stop, because a member
/// must start on a full disk.
fn mark_directory_copies_stale(dir: &Path, accepts_copy: bool) {
    if let Err(error) = witness::increment_start_count(dir, accepts_copy) {
        tracing::warn!("{error}");
    }
}
