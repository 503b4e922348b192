//! Starts a member from etcd's flags, and runs it until it is signalled or removed.
//!
//! 1. `flags` merges the arguments, environment variables and config file.
//! 2. `conversion` prepares a data directory that etcd's tools have restored or wiped.
//! 3. `cluster` combines the flags with those stored at the first start.
//! 4. `ports` opens the client listeners, and `joining` asks the peers for this member's ID or
//!    whether it was removed. `copies` handles a `member` directory that was put back.
//! 5. `node` starts the engine, and `supervision` lets it serve once the state has caught up.
//!
//! Steps 2 to 5 are repeated in the same process when the node must advertise a new peer URL, move
//! its files, or join under another ID.

pub mod cluster;
mod config_file;
mod conversion;
mod copies;
pub mod directory;
mod engine_errors;
pub mod flags;
mod joining;
mod kept_members;
mod layout;
mod member_folder;
mod node;
mod notices;
mod peer_tls;
mod ports;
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
use crate::server::listener::Server;
use crate::server::member::{Member, MemberSetup};
use crate::server::members::local_member_list;
use crate::server::registration::ExitReason;
use crate::server::{background, waiting};
use crate::state::ids::member_id;
use crate::state::machine::EtcdStateMachine;
use copies::RecoveryAction;
use flags::Flags;
use layout::DataDirLayout;
use quorate_engine::{BackupWriter, is_restore_abandoned};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use settings::Settings;
use std::error::Error;
use std::io;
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
    if flags.wants_lease_checkpoints {
        tracing::warn!(
            "lease checkpoints are not supported, so each new leader restarts every lease with its \
             full TTL. A lease never expires early, but one that is longer than the time between \
             elections never expires. Revoke such leases yourself, or use shorter ones"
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

async fn serve(
    flags: &Flags,
    archive: ArchiveBackup<'_>,
    is_forced: bool,
    mut signalled: Pin<&mut impl Future<Output = ()>>,
) -> Result<ExitOrRestart, Box<dyn Error>> {
    let settings = Settings::from_flags(flags)?;
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    );
    let connections_max =
        (getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / 2).min(CONNECTIONS_MAX);
    let data_dir = &settings.data_dir;
    let found =
        conversion::prepare_data_dir(data_dir, flags.get::<PathBuf>("wal-dir")?.as_deref())?;
    let mut cluster = cluster::ClusterConfig::from_flags(flags, found.stored_flags)?;
    cluster.is_first_start = found.is_first_start;
    if is_forced && found.is_first_start && data_dir.join(directory::RESTORE_BACKUP_FILE).exists() {
        cluster.remove_other_members();
    }
    let rules = rules::settings_from_flags(flags)?;
    if cluster.stored_flags.is_removed && !is_forced {
        notices::log_member_removed(data_dir);
        return Ok(ExitOrRestart::End);
    }
    let (ports, _socket_files) = ports::open(&settings).await?;
    let mut setup = node::configure(flags, data_dir, &cluster)?;
    let mut layout = found.layout;
    if !is_forced && copies::join_if_peer_awaits_recovery(data_dir, &cluster).await? {
        return Ok(ExitOrRestart::StartAgain);
    }
    let is_copy = witness::is_member_dir_a_copy(data_dir, &cluster.stored_flags);
    let mut kept = Vec::new();
    if is_copy {
        let outcome = tokio::select! {
            biased;
            () = std::future::ready(()), if is_forced => RecoveryAction::RecoverAlone,
            outcome = copies::choose_recovery_action(data_dir, &setup.config, &cluster) => outcome?,
            never = waiting::serve_startup_probes(&ports) => match never {},
            () = &mut signalled => return Ok(ExitOrRestart::End),
        };
        if let RecoveryAction::RecoverForAll(members) = outcome {
            kept = members;
            // The other voters listen, but only as waiting copies.
            setup.config = setup.config.assume_stopped();
        } else if let RecoveryAction::Rejoin(members) = outcome {
            conversion::reset_data_dir_for_rejoin(
                data_dir,
                DataDirLayout::Nested,
                &cluster.flags_for_rejoin(&members),
            )?;
            return Ok(ExitOrRestart::StartAgain);
        }
        copies::accept_copied_directory(data_dir)?;
        setup.config = setup.config.recover_copied_directory();
    }
    if (is_copy || is_forced) && kept != cluster.stored_flags.kept_members {
        let files = layout.unwrap_or(DataDirLayout::Nested).engine_dir(data_dir);
        directory::update_stored_flags(&files, |first| first.kept_members.clone_from(&kept))?;
        cluster.stored_flags.kept_members = kept;
    }
    let keeps_members = !cluster.stored_flags.kept_members.is_empty();
    if is_forced {
        setup.config = setup.config.recover_alone();
        if flags.get_bool("assume-stopped")? == Some(true) {
            setup.config = setup.config.assume_stopped();
        }
    } else if let Some(address) =
        joining::find_peer_reporting_removal(&setup.config, &cluster).await
    {
        notices::log_removal_reported_by_peer(data_dir, &address);
        return Ok(ExitOrRestart::End);
    }
    if cluster.is_first_start && cluster.stored_flags.joins {
        let (id, due) = tokio::select! {
            found = joining::fetch_node_id_and_layout(&setup.config, &cluster) => found?,
            never = waiting::serve_startup_probes(&ports) => match never {},
            () = &mut signalled => return Ok(ExitOrRestart::End),
        };
        (cluster.stored_flags.id, cluster.node_id) = (id, id.unwrap_or(cluster.node_id));
        layout.get_or_insert(due);
    }
    let layout = layout.unwrap_or(DataDirLayout::Nested);
    let peer_url = cluster.advertised_peer_url.to_string();
    let place = MemberSetup {
        unauthenticated_peer_url: (!setup.peer_tls.requires_client_cert)
            .then(|| cluster.listen_peer_url.to_string()),
        info: MemberInfo {
            id: member_id(cluster.node_id),
            name: cluster.member_name.clone(),
            peer_urls: vec![peer_url],
            client_urls: settings.advertised_client_urls,
            is_learner: false,
        },
        initial_members: cluster.initial_members(),
        is_force_new_cluster: is_forced || is_copy && !keeps_members,
        has_updated_peer_url: cluster.has_updated_peer_url(),
    };
    let start_files = problems::StartupFiles {
        data_dir: data_dir.clone(),
        layout,
        client_tls: settings.tls.clone(),
        peer_tls: setup.peer_tls.certificate_files.clone(),
    };
    let machine = EtcdStateMachine::default();
    let config = setup.config.clone();
    machine.lock().is_member_list_incomplete = keeps_members;
    let node = node::start(data_dir, layout, &cluster, setup, archive, machine.clone())?;
    mark_directory_copies_stale(data_dir, layout, true);
    let _recorder = (layout == DataDirLayout::Nested)
        .then(|| witness::LogPositionRecorder::start(data_dir, node.durable_progress()))
        .transpose()?;
    if let Some(own) = &settings.self_signed_cert {
        own.save();
    }
    let member = Arc::new(Member::new(
        node.clone(),
        machine,
        settings.limits,
        rules,
        place,
    ));
    let _background_tasks = background::spawn_tasks(&member, settings.compaction_retention);
    let _file_checks = start_files.spawn_periodic_check(Arc::clone(&member));
    let server = Server::new(Arc::clone(&member), connections_max as u32);
    let mut listeners: JoinSet<_> = ports
        .into_iter()
        .map(|port| Arc::clone(&server).listen(port))
        .collect();
    let supervisor = Supervisor {
        member: &member,
        flags,
        data_dir,
        layout,
        engine_config: &config,
        cluster_config: &cluster,
    };
    let stop = tokio::select! {
        () = signalled => StopReason::Exit,
        stop = supervisor.run() => stop,
        _ = node.stopped() => StopReason::Exit,
    };
    listeners.shutdown().await;
    server.stop().await;
    stop_node(&supervisor, stop).await
}

/// Stops the node, and prepares its data directory for the next start.
async fn stop_node(
    supervisor: &Supervisor<'_>,
    stop: StopReason,
) -> Result<ExitOrRestart, Box<dyn Error>> {
    let Supervisor {
        member,
        data_dir,
        layout,
        engine_config,
        cluster_config,
        ..
    } = *supervisor;
    if member.cluster_id_and_term_offset.initialized()
        && let Err(error) = updates::persist_peer_urls_if_changed(
            member,
            data_dir,
            layout,
            cluster_config,
            &mut cluster_config.stored_flags.clone(),
        )
    {
        tracing::warn!("{error}");
    }
    if let Err(error) = member.node.stop().await {
        if is_restore_abandoned(&layout.engine_dir(data_dir)) {
            return Ok(ExitOrRestart::StartAgain);
        }
        // A cluster ID mismatch may be the reason why the node stopped.
        if !member.cluster_id_and_term_offset.initialized() {
            joining::log_if_cluster_mismatch(engine_config, cluster_config).await;
        }
        return Err(error.into());
    }
    // If `member` was replaced under the running process, the next start must still notice.
    if !witness::is_log_rolled_back(data_dir) {
        mark_directory_copies_stale(data_dir, layout, false);
    }
    match stop {
        StopReason::Exit => Ok(ExitOrRestart::End),
        StopReason::NewPeerUrl | StopReason::NewLayout => Ok(ExitOrRestart::StartAgain),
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
                directory::update_stored_flags(&layout.engine_dir(data_dir), |first| {
                    first.is_removed = true
                })?;
            }
            notices::log_member_removed(data_dir);
            Ok(ExitOrRestart::End)
        }
        StopReason::Departure(ExitReason::ListedUnderOtherId) => {
            conversion::reset_data_dir_for_rejoin(
                data_dir,
                layout,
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
fn mark_directory_copies_stale(dir: &Path, layout: DataDirLayout, accepts_copy: bool) {
    if layout == DataDirLayout::Nested
        && let Err(error) = witness::increment_start_count(dir, accepts_copy)
    {
        tracing::warn!("{error}");
    }
}
