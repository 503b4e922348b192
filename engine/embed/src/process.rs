//! What a node needs from the process that it runs in.

use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

/// The owner of signals, limits and log output. A node calls each method once at its start,
/// except for `log_queue`.
pub trait Process: Send + 'static {
    /// The node has passed its checks, and takes orders through `controls` from now on.
    ///
    /// # Errors
    /// The node does not start then.
    fn attach(&mut self, controls: Controls) -> io::Result<()>;

    /// The state of the queue of log lines, for the metrics.
    fn log_queue() -> LogQueue;

    /// The log is open. A stop must be graceful from now on.
    fn on_log_open(&mut self);

    /// Keeps all other threads off these CPUs.
    fn reserve_cpus(&mut self, cpus: &[usize]);

    /// The number of files that the node may have open.
    fn open_files_max(&mut self) -> usize;

    /// The raft loop is about to run. `waker` makes it take a turn, which `metrics` count.
    ///
    /// # Errors
    /// The node does not start then.
    fn on_running(&mut self, metrics: Arc<RaftMetrics>, waker: Waker) -> io::Result<()>;
}

/// The orders that a node takes.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Controls {
    /// Stops the node, once `waker` has woken it.
    pub stop: StopRequest,
    /// Wakes the raft loop. It is set when the loop exists.
    pub waker: Arc<OnceLock<Waker>>,
    /// Has the node load its certificates, users and rules again. `None`: it has none.
    pub reload: Option<Arc<AtomicBool>>,
}

/// How a node is asked to stop.
#[derive(Clone, Debug, Default)]
pub struct StopRequest {
    /// Begin the graceful stop.
    pub graceful: Arc<AtomicBool>,
    /// Skip the hand-over: the number of the second signal, or 0.
    pub hurried_by: Arc<AtomicI32>,
}

impl StopRequest {
    /// The second signal to stop, if there was one.
    #[must_use]
    pub fn second_signal(&self) -> Option<i32> {
        let signal = self.hurried_by.load(Ordering::Acquire);
        (signal != 0).then_some(signal)
    }
}
