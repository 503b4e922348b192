//! Runs a node that has the whole process to itself.

use crate::host::signals::NodeSignals;
use crate::host::systemd;
use crate::logging;
use quorate_config::ServerConfig;
use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use quorate_runtime::process::{Controls, Process};
use quorate_runtime::start::server::{self, Purpose, ServerError};
use std::io;
use std::sync::Arc;

/// Runs a node until SIGTERM or SIGINT stops it gracefully.
///
/// # Errors
/// Fails if the node cannot start, or stops because of a fatal error such as a disk failure.
pub fn run_node(config: ServerConfig, purpose: Purpose) -> Result<(), ServerError> {
    abort_on_panic();
    server::run(config, purpose, StandaloneProcess { signals: None })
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

    fn reserve_cpus(&mut self, cpus: &[usize]) {
        if let Err(error) = quorate_ring::reserve_cpus(cpus) {
            tracing::warn!(%error, "cannot keep other threads off the CPUs of quorate.pin.cpus");
        }
    }

    fn open_files_max(&mut self) -> usize {
        quorate_ring::raise_open_files_limit()
    }

    fn on_running(&mut self, metrics: Arc<RaftMetrics>, waker: Waker) -> io::Result<()> {
        systemd::report(metrics, waker)
    }
}
