//! Starts a member from etcd's flags, and runs it until a signal.

pub mod cluster;
mod config_file;
pub mod directory;
pub mod flags;
mod node;
mod peer_tls;
mod ports;
mod self_signed;
mod settings;
mod tls_flags;
mod yaml;

use crate::api::messages::MemberInfo;
use crate::server::chores;
use crate::server::listener::Server;
use crate::server::member::{Member, member_id};
use crate::state::machine::Machine;
use flags::Flags;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use settings::Settings;
use std::error::Error;
use std::io;
use std::sync::Arc;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

const CONNECTIONS_MAX: u64 = 16_384;

pub fn run(flags: &Flags) -> Result<(), Box<dyn Error>> {
    // A reader of the log that stalls must not stall the node.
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
    let result = runtime.block_on(serve(flags, Settings::of(flags)?));
    runtime.shutdown_background();
    result
}

async fn serve(flags: &Flags, settings: Settings) -> Result<(), Box<dyn Error>> {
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
    let cluster = cluster::Cluster::of(flags, directory::first_flags(&settings.dir)?)?;
    let (ports, _socket_files) = ports::open(&settings).await?;
    let machine = Machine::default();
    let node = node::start(flags, &settings.dir, &cluster, machine.clone())?;
    if let Some(own) = &settings.self_signed {
        own.save();
    }
    let (mut terminate, mut interrupt) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    let _ignored = signal(SignalKind::hangup())?;
    let info = MemberInfo {
        id: member_id(cluster.id),
        name: cluster.name,
        peer_urls: vec![cluster.advertised.to_string()],
        client_urls: settings.advertised,
        is_learner: false,
    };
    let member = Arc::new(Member::new(node.clone(), machine, settings.limits, info));
    chores::start(&member, settings.retention);
    let server = Server::new(Arc::clone(&member), connections_max as u32);
    let mut listeners: JoinSet<_> = ports
        .into_iter()
        .map(|port| Arc::clone(&server).listen(port))
        .collect();
    tokio::spawn(async move {
        member.cluster.wait().await;
        tracing::info!(
            id = cluster.id,
            urls = member.info.client_urls.join(","),
            "ready to serve client requests"
        );
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    });
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        _ = node.stopped() => {}
    }
    listeners.abort_all();
    server.stop().await;
    Ok(node.stop().await?)
}
