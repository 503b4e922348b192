//! Runs a node that has the whole process to itself.

use crate::host::signals::NodeSignals;
use crate::host::systemd;
use crate::logging;
use quorate_config::ServerConfig;
use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use quorate_runtime::process::{Controls, Process};
use quorate_runtime::start::server::{self, Purpose, ServerError};
use quorate_security::Gate;
use std::io;
use std::net::TcpListener;
use std::sync::{Arc, mpsc};

/// Runs a node until SIGTERM or SIGINT stops it gracefully.
///
/// # Errors
/// Fails if the node cannot start, or stops because of a fatal error such as a disk failure.
pub fn run_node(config: ServerConfig, purpose: Purpose) -> Result<(), ServerError> {
    abort_on_panic();
    let (started_http, http_servers) = mpsc::channel();
    let process = StandaloneProcess {
        signals: None,
        http_settings: http_settings(&config),
        started_http,
    };
    let result = server::run(config, purpose, process);
    // The requests in progress can still finish, through the next leader.
    http_servers.try_iter().for_each(quorate_http::Server::stop);
    result
}

fn http_settings(config: &ServerConfig) -> Option<quorate_http::Settings> {
    config.http_listener.as_ref()?;
    let clients = &config.client_listeners.first()?.advertised;
    Some(quorate_http::Settings {
        client_address: (clients.host.to_string(), clients.port),
        topic: config.topic_name.clone(),
        host_names: config.own_host_names(),
        open_files_max: quorate_http::open_files_share(quorate_ring::raise_open_files_limit()),
    })
}

/// Installs a panic hook that aborts the process. A node must not keep running with a thread
/// missing, and the quorum tolerates a crash.
fn abort_on_panic() {
    std::panic::set_hook(Box::new(|info| {
        logging::tell_panic(info);
        std::process::abort();
    }));
}

struct StandaloneProcess {
    signals: Option<NodeSignals>,
    http_settings: Option<quorate_http::Settings>,
    started_http: mpsc::Sender<quorate_http::Server>,
}

impl Process for StandaloneProcess {
    fn attach(&mut self, controls: Controls) -> io::Result<()> {
        self.signals = Some(NodeSignals::handle(controls)?);
        Ok(())
    }

    fn log_queue() -> LogQueue {
        LogQueue {
            waiting: logging::waiting_lines(),
            dropped: logging::dropped_lines(),
        }
    }

    fn on_log_open(&mut self) {
        let signals = self.signals.as_ref().expect("the node has attached");
        signals.stop_gracefully();
    }

    fn serve_http(&mut self, sockets: Vec<TcpListener>, gate: Gate) -> io::Result<()> {
        let settings = self
            .http_settings
            .clone()
            .expect("the node has both listeners");
        let _ = (self.started_http).send(quorate_http::Server::start(sockets, gate, settings)?);
        Ok(())
    }

    fn reserve_cpus(&mut self, cpus: &[usize]) {
        if let Err(error) = quorate_ring::reserve_cpus(cpus) {
            tracing::warn!(%error, "cannot keep other threads off the CPUs of quorate.pin.cpus");
        }
    }

    fn open_files_max(&mut self) -> usize {
        let for_http = self
            .http_settings
            .as_ref()
            .map_or(0, |it| it.open_files_max);
        quorate_ring::raise_open_files_limit().saturating_sub(for_http)
    }

    fn on_running(&mut self, metrics: Arc<RaftMetrics>, waker: Waker) -> io::Result<()> {
        systemd::report(metrics, waker)
    }
}
