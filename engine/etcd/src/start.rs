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
use crate::state::machine::Machine;
use copies::Outcome;
use flags::Flags;
use layout::Layout;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use settings::Settings;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::Arc;
use supervision::{Stop, Supervisor};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

const CONNECTIONS_MAX: u64 = 16_384;

pub fn run(flags: &Flags) -> Result<(), Box<dyn Error>> {
    // A blocked reader of stderr must not block the node.
    let (writer, _flushed_at_end) = tracing_appender::non_blocking::NonBlockingBuilder::default()
        .buffered_lines_limit(4096)
        .finish(io::stderr());
    let log = tracing_subscriber::fmt()
        .with_writer(writer)
        .with_ansi(false)
        .with_target(false)
        .with_max_level(settings::log_level(flags)?);
    match flags.text("log-format") {
        "json" => log.json().init(),
        _ => log.init(),
    }
    if !flags.ignored.is_empty() {
        tracing::warn!(
            "these settings have no effect here: {}",
            flags.ignored.join(", ")
        );
    }
    if !flags.overridden.is_empty() {
        tracing::warn!(
            "the config file overrides these flags or variables: {}",
            flags.overridden.join(", ")
        );
    }
    // The engine needs the other CPUs.
    let threads = (std::thread::available_parallelism()?.get() / 2).clamp(1, 8);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("clients")
        .enable_all()
        .build()?;
    let result = runtime.block_on(serve_until_end(flags));
    runtime.shutdown_background();
    result
}

#[derive(PartialEq)]
enum Next {
    End,
    StartAgain,
}

async fn serve_until_end(flags: &Flags) -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let _ignored = signal(SignalKind::hangup())?;
    let mut signalled = pin!(async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    });
    let mut is_forced = flags.switch("force-new-cluster")? == Some(true);
    while serve(flags, is_forced, signalled.as_mut()).await? == Next::StartAgain {
        is_forced = false;
    }
    Ok(())
}

async fn serve(
    flags: &Flags,
    is_forced: bool,
    mut signalled: Pin<&mut impl Future<Output = ()>>,
) -> Result<Next, Box<dyn Error>> {
    let settings = Settings::of(flags)?;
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
    let dir = &settings.dir;
    let found = conversion::prepare(dir, flags.get::<PathBuf>("wal-dir")?.as_deref())?;
    let mut cluster = cluster::Cluster::of(flags, found.flags)?;
    cluster.is_first_start = found.is_first_start;
    if is_forced && found.is_first_start && dir.join(directory::BACKUP).exists() {
        cluster.keep_only_self();
    }
    let rules = rules::of(flags)?;
    if cluster.first.is_removed && !is_forced {
        notices::log_removal(dir);
        return Ok(Next::End);
    }
    let (ports, _socket_files) = ports::open(&settings).await?;
    let mut setup = node::configure(flags, dir, &cluster)?;
    let mut layout = found.layout;
    if !is_forced && copies::join_if_peer_has_copy(dir, &cluster).await? {
        return Ok(Next::StartAgain);
    }
    let is_copy = witness::is_copy(dir, &cluster.first);
    let mut kept = Vec::new();
    if is_copy {
        let outcome = tokio::select! {
            biased;
            () = std::future::ready(()), if is_forced => Outcome::RecoverAlone,
            outcome = copies::decide(dir, &setup.config, &cluster) => outcome?,
            never = waiting::answer_probes(&ports) => match never {},
            () = &mut signalled => return Ok(Next::End),
        };
        if let Outcome::RecoverForAll(members) = outcome {
            kept = members;
            // The other voters listen, but only as waiting copies.
            setup.config = setup.config.assume_stopped();
        } else if let Outcome::Rejoin(members) = outcome {
            conversion::reset_to_join(dir, Layout::Nested, &cluster.flags_to_join(&members))?;
            return Ok(Next::StartAgain);
        }
        copies::accept(dir)?;
        setup.config = setup.config.recover_copy();
    }
    if (is_copy || is_forced) && kept != cluster.first.kept_members {
        let files = layout.unwrap_or(Layout::Nested).files(dir);
        directory::update(&files, |first| first.kept_members.clone_from(&kept))?;
        cluster.first.kept_members = kept;
    }
    let keeps_members = !cluster.first.kept_members.is_empty();
    if is_forced {
        setup.config = setup.config.recover_alone();
        if flags.switch("assume-stopped")? == Some(true) {
            setup.config = setup.config.assume_stopped();
        }
    } else if let Some(address) =
        joining::find_peer_reporting_removal(&setup.config, &cluster).await
    {
        notices::log_removal_by_peer(dir, &address);
        return Ok(Next::End);
    }
    if cluster.is_first_start && cluster.first.joins {
        let (id, due) = tokio::select! {
            found = joining::find_id(&setup.config, &cluster) => found?,
            never = waiting::answer_probes(&ports) => match never {},
            () = &mut signalled => return Ok(Next::End),
        };
        (cluster.first.id, cluster.id) = (id, id.unwrap_or(cluster.id));
        layout.get_or_insert(due);
    }
    let layout = layout.unwrap_or(Layout::Nested);
    let peer_url = cluster.advertised.to_string();
    let place = MemberSetup {
        open_peer_port: (!setup.peers.need_certificate).then(|| cluster.listener.to_string()),
        info: MemberInfo {
            id: member_id(cluster.id),
            name: cluster.name.clone(),
            peer_urls: vec![peer_url],
            client_urls: settings.advertised,
            is_learner: false,
        },
        initial_members: cluster.initial_members(),
        is_forced: is_forced || is_copy && !keeps_members,
        has_updated_peer_url: cluster.has_updated_peer_url(),
    };
    let start_files = problems::StartFiles {
        dir: dir.clone(),
        layout,
        client_tls: settings.tls.clone(),
        peer_tls: setup.peers.files.clone(),
    };
    let machine = Machine::default();
    let config = setup.config.clone();
    machine.lock().is_list_incomplete = keeps_members;
    let node = node::start(dir, layout, &cluster, setup, machine.clone())?;
    outdate_copies(dir, layout, true);
    let _recorder = (layout == Layout::Nested)
        .then(|| witness::Recorder::start(dir, node.durable_progress()))
        .transpose()?;
    if let Some(own) = &settings.self_signed {
        own.save();
    }
    let member = Arc::new(Member::new(
        node.clone(),
        machine,
        settings.limits,
        rules,
        place,
    ));
    let _background_tasks = background::start(&member, settings.retention);
    let _file_checks = start_files.watch(Arc::clone(&member));
    let server = Server::new(Arc::clone(&member), connections_max as u32);
    let mut listeners: JoinSet<_> = ports
        .into_iter()
        .map(|port| Arc::clone(&server).listen(port))
        .collect();
    let supervisor = Supervisor {
        member: &member,
        flags,
        dir,
        layout,
        config: &config,
        cluster: &cluster,
    };
    let stop = tokio::select! {
        () = signalled => Stop::Exit,
        stop = supervisor.run() => stop,
        _ = node.stopped() => Stop::Exit,
    };
    listeners.shutdown().await;
    server.stop().await;
    finish(&supervisor, stop).await
}

/// Stops the node, and prepares its data directory for the next start.
async fn finish(supervisor: &Supervisor<'_>, stop: Stop) -> Result<Next, Box<dyn Error>> {
    let Supervisor {
        member,
        dir,
        layout,
        config,
        cluster,
        ..
    } = *supervisor;
    if member.cluster.initialized()
        && let Err(error) =
            updates::persist_if_changed(member, dir, layout, cluster, &mut cluster.first.clone())
    {
        tracing::warn!("{error}");
    }
    if let Err(error) = member.node.stop().await {
        // A cluster ID mismatch may be the reason why the node stopped.
        if !member.cluster.initialized() {
            joining::look_for_other_cluster(config, cluster).await;
        }
        return Err(error.into());
    }
    // If `member` was replaced under the running process, the next start must still notice.
    if !witness::is_log_rolled_back(dir) {
        outdate_copies(dir, layout, false);
    }
    match stop {
        Stop::Exit => Ok(Next::End),
        Stop::NewPeerUrl | Stop::NewLayout => Ok(Next::StartAgain),
        Stop::Departure(ExitReason::Removed) => {
            // A directory that has never served can still join once the member is added again.
            if cluster.first.cluster_id.is_some() || member.cluster.initialized() {
                directory::update(&layout.files(dir), |first| first.is_removed = true)?;
            }
            notices::log_removal(dir);
            Ok(Next::End)
        }
        Stop::Departure(ExitReason::ListedUnderOtherId) => {
            conversion::reset_to_join(
                dir,
                layout,
                &cluster.flags_to_join(&local_member_list(member)),
            )?;
            Ok(Next::StartAgain)
        }
        Stop::Departure(ExitReason::Duplicate) => {
            Err(notices::duplicate_id_error(member.info.id, &cluster.name).into())
        }
    }
}

/// Marks all existing copies of `member` as old. A failure is no reason to stop, because a member
/// must start on a full disk.
fn outdate_copies(dir: &Path, layout: Layout, accepts_copy: bool) {
    if layout == Layout::Nested
        && let Err(error) = witness::advance(dir, accepts_copy)
    {
        tracing::warn!("{error}");
    }
}
