//! What a node needs from the process that it runs in.

use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use quorate_security::Gate;
use std::io;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

/// Hooks into the host process, which owns signals, resource limits and logging. A node calls each
/// method once during startup, except for `log_queue`, and `serve_http` if it has no such listener.
pub trait Process: Send + 'static {
    /// Gives the process the node's stop and reload controls, after the startup checks have passed.
    ///
    /// # Errors
    /// An error aborts startup.
    fn attach(&mut self, controls: Controls) -> io::Result<()>;

    /// Returns the state of the logging queue, for metrics.
    fn log_queue() -> LogQueue;

    /// Notifies the process that the log is open, so that any shutdown must now be graceful.
    fn on_log_open(&mut self);

    /// Hands over the sockets of `http.listener`, once the client listeners accept connections.
    /// `gate` is that of the first one.
    ///
    /// # Errors
    /// An error aborts startup.
    fn serve_http(&mut self, _sockets: Vec<TcpListener>, _gate: Gate) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Keeps all other threads off these CPUs.
    fn reserve_cpus(&mut self, cpus: &[usize]);

    /// Returns the number of file descriptors that the node may use.
    fn open_files_max(&mut self) -> usize;

    /// Notifies the process that the raft loop is about to run. `waker` forces a loop iteration,
    /// which `metrics` counts.
    ///
    /// # Errors
    /// An error aborts startup.
    fn on_running(&mut self, metrics: Arc<RaftMetrics>, waker: Waker) -> io::Result<()>;
}

/// The handles through which a process stops a node or reloads its security files.
#[derive(Clone, Default)]
pub struct Controls {
    /// The shutdown flags. Wake the loop with `waker` after setting one.
    pub stop_request: StopRequest,
    /// The raft loop's waker, which is set once its ring exists.
    pub waker: Arc<OnceLock<Waker>>,
    /// A flag that requests a reload of certificates, users and ACL rules. `None` if security is
    /// disabled.
    pub reload: Option<Arc<AtomicBool>>,
}

/// Shared flags that request a node's shutdown.
#[derive(Clone, Debug, Default)]
pub struct StopRequest {
    /// Whether a graceful shutdown has been requested.
    pub graceful: Arc<AtomicBool>,
    /// The number of a second stop signal, which skips the leadership transfer, or 0.
    pub hurried_by: Arc<AtomicI32>,
}

impl StopRequest {
    /// Returns the number of the second stop signal, if one was received.
    #[must_use]
    pub fn second_signal(&self) -> Option<i32> {
        let signal = self.hurried_by.load(Ordering::Acquire);
        (signal != 0).then_some(signal)
    }
}
