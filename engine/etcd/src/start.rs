//! Starts a member from etcd's flags, and runs it until it is signalled or removed.
//!
//! 1. `flags` merges the arguments, environment variables and config file.
//! 2. `conversion` prepares a data directory that etcd's tools have restored or wiped.
//! 3. `cluster` combines the flags with those stored at the first start.
//! 4. `ports` opens the client listeners, and `joining` asks the peers for this member's ID or
//!    whether it was removed.
//! 5. `node` starts the engine. Clients are served once the state has caught up.
//!
//! Steps 2 to 5 are repeated in the same process when the node must restart to advertise a new peer
//! URL.

pub mod cluster;
mod config_file;
mod conversion;
pub mod directory;
pub mod flags;
mod joining;
mod member_folder;
mod node;
mod notices;
mod peer_tls;
mod ports;
mod rules;
mod self_signed;
mod settings;
mod tls_flags;
mod updates;
pub mod wal;
mod yaml;

use crate::api::messages::MemberInfo;
use crate::server::background;
use crate::server::listener::Server;
use crate::server::member::{Member, Place, member_id};
use crate::state::machine::Machine;
use flags::Flags;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use settings::Settings;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::Arc;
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
    /// Restart the node, because the member's peer URL has changed.
    StartAgain,
}

async fn serve_until_end(flags: &Flags) -> Result<(), Box<dyn Error>> {
    let (mut terminate, mut interrupt) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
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
        cluster.leave_others_out();
    }
    let rules = rules::of(flags)?;
    if cluster.first.is_removed && !is_forced {
        notices::log_removal(dir);
        return Ok(Next::End);
    }
    let (ports, _socket_files) = ports::open(&settings).await?;
    let mut setup = node::configure(flags, dir, &cluster)?;
    if is_forced {
        setup.config = setup.config.recover_alone();
    } else if let Some(address) = joining::find_remover(&setup.config, &cluster).await {
        notices::log_removal_by_peer(dir, &address);
        return Ok(Next::End);
    }
    if cluster.is_first_start && cluster.first.joins {
        cluster.first.id = tokio::select! {
            id = joining::find_id(&setup.config, &cluster) => id?,
            () = &mut signalled => return Ok(Next::End),
        };
        cluster.id = cluster.first.id.unwrap_or(cluster.id);
    }
    let peer_url = cluster.advertised.to_string();
    let place = Place {
        open_peer_port: (!setup.peers.need_certificate).then(|| cluster.listener.to_string()),
        info: MemberInfo {
            id: member_id(cluster.id),
            name: cluster.name.clone(),
            peer_urls: vec![peer_url],
            client_urls: settings.advertised,
            is_learner: false,
        },
        initial_members: cluster.initial_members(),
        is_forced,
        follows_update: cluster.follows_update(),
    };
    let (machine, config) = (Machine::default(), setup.config.clone());
    let node = node::start(dir, &cluster, setup, machine.clone())?;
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
    let server = Server::new(Arc::clone(&member), connections_max as u32);
    let mut listeners: JoinSet<_> = ports
        .into_iter()
        .map(|port| Arc::clone(&server).listen(port))
        .collect();
    let mut condition = member.condition.subscribe();
    let next = tokio::select! {
        () = signalled => Ok(Next::End),
        next = supervise(&member, flags, dir, (&config, &cluster)) => next,
        _ = node.stopped() => Ok(Next::End),
        _ = condition.wait_for(|now| now.is_removed) => Ok(Next::End),
    };
    listeners.shutdown().await;
    server.stop().await;
    if member.cluster.initialized()
        && let Err(error) = updates::note(&member, dir, &cluster, &mut cluster.first.clone())
    {
        tracing::warn!("{error}");
    }
    if let Err(error) = node.stop().await {
        // A cluster ID mismatch may be the reason why the node stopped.
        if !member.cluster.initialized() {
            joining::look_for_other_cluster(&config, &cluster).await;
        }
        return Err(error.into());
    }
    if member.condition().is_removed {
        directory::update(dir, |first| first.is_removed = true)?;
        notices::log_removal(dir);
    }
    Ok(next?)
}

/// Checks that the node could restart, by validating the data directory and TLS files. A running
/// member keeps working when these are broken.
fn check_start(flags: &Flags, dir: &Path, cluster: &cluster::Cluster) -> Result<(), String> {
    if conversion::is_wiped(dir)? {
        return Err("its folder `member` is gone".to_owned());
    }
    if let Some(files) = Settings::of(flags).map_err(|error| error.to_string())?.tls {
        files.check()?;
    }
    node::configure(flags, dir, cluster).map_err(|error| error.to_string())?;
    Ok(())
}

/// Logs the member's readiness and keeps its metadata files current while it runs. Returns when the
/// node must restart.
async fn supervise(
    member: &Member,
    flags: &Flags,
    dir: &Path,
    (config, cluster): (&quorate_engine::Config, &cluster::Cluster),
) -> Result<Next, String> {
    let looking = async {
        loop {
            tokio::time::sleep(joining::PEER_CHECK_INTERVAL).await;
            joining::look_for_other_cluster(config, cluster).await;
        }
    };
    let (id, _) = tokio::select! {
        ids = member.cluster.wait() => *ids,
        never = looking => never,
    };
    joining::check_seat_is_taken(member, cluster, dir)?;
    if cluster.first.cluster_id != Some(id)
        && let Err(error) = directory::update(dir, |first| first.cluster_id = Some(id))
    {
        tracing::warn!("{error}. The next start tries again");
    }
    if flags.has_root_password() && !member.machine.is_auth_enabled() {
        tracing::warn!(
            "ETCD_ROOT_PASSWORD is set, but authentication is off. Run `etcdctl auth enable`"
        );
    }
    let has_folder = member_folder::make_if_due(member, dir).await;
    notices::notify_ready(member);
    let endless = async {
        tokio::join!(
            member_folder::make_later(member, dir, has_folder),
            joining::watch_for_split(member, config, cluster, id),
        )
    };
    tokio::select! {
        () = updates::follow(member, dir, cluster, || check_start(flags, dir, cluster)) => {}
        _ = endless => {}
    }
    Ok(Next::StartAgain)
}
