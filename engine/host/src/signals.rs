//! What signals ask of a process, and how a node's loops hear of it.
//!
//! - SIGTERM, SIGINT: the node stops gracefully. On the second one it skips the hand-over and
//!   still seals its log. On the third it ends at once.
//! - SIGHUP: the node loads its certificates, users and rules, if it has any, and continues. It
//!   reads its configuration only when it starts, and the terminal that started it may close.
//! - SIGXFSZ: the write that exceeds the file size limit fails, and that is all.
//!
//! Until its log is open a node has nothing to seal: SIGTERM and SIGINT end it at once. The kernel
//! drops signals for process 1 of a container unless it has a handler, so handlers do that.

use quorate_observe::logging;
use quorate_ring::Waker;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::iterator::Signals;
use signal_hook::{flag, low_level};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::thread;

/// Makes a write beyond the file size limit (RLIMIT_FSIZE) fail with an error. By default the
/// kernel ends the process without a word.
///
/// # Errors
/// The kernel refuses the handler.
pub fn survive_file_size_limit() -> io::Result<()> {
    // A handler is enough: the failed call tells the rest.
    flag::register(SIGXFSZ, Arc::new(AtomicBool::new(false))).map(drop)
}

/// True until a node handles the signals to stop.
static IS_UNHANDLED: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(true.into()));

/// Lets SIGTERM and SIGINT end process 1 as they end other processes, until [`NodeSignals`] starts.
///
/// # Errors
/// The kernel refuses the handlers.
pub fn end_also_as_process_1() -> io::Result<()> {
    if std::process::id() == 1 {
        for signal in [SIGTERM, SIGINT] {
            let is_unhandled = Arc::clone(&IS_UNHANDLED);
            flag::register_conditional_shutdown(signal, exit_code(signal), is_unhandled)?;
        }
    }
    Ok(())
}

/// Ends a node that still opens its log. Recovery may be interrupted at any point.
fn end_start(signal: i32) -> ! {
    tracing::info!("a signal stops the node before its log is open. The next start opens it again");
    logging::flush(logging::EXIT_PATIENCE);
    if std::process::id() != 1 {
        // systemd takes an end by the signal for a clean stop, and the exit code for a failure.
        let _ = low_level::emulate_default_handler(signal);
    }
    low_level::exit(exit_code(signal))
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

    /// Takes another signal to stop. Whether the loops can still be asked for something.
    fn take(&self, signal: i32) -> bool {
        if !self.graceful.swap(true, Ordering::AcqRel) {
            return true;
        }
        let first = self.hurried_by.swap(signal, Ordering::AcqRel);
        first == 0
    }
}

/// The signals of a running node.
pub struct NodeSignals {
    is_open: Arc<AtomicBool>,
    stop: StopRequest,
}

impl NodeSignals {
    /// Handles signals from now on. `waker` is set when the raft loop is there.
    ///
    /// # Errors
    /// The handler or its thread cannot be set up.
    pub fn start(waker: Arc<OnceLock<Waker>>) -> io::Result<Self> {
        Self::start_with(waker, None)
    }

    /// The same. SIGHUP sets `reload`.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn start_with(
        waker: Arc<OnceLock<Waker>>,
        reload: Option<Arc<AtomicBool>>,
    ) -> io::Result<Self> {
        let mut signals = Signals::new([SIGHUP, SIGTERM, SIGINT])?;
        IS_UNHANDLED.store(false, Ordering::SeqCst);
        let is_open = Arc::new(AtomicBool::new(false));
        let has_log = Arc::clone(&is_open);
        let stop = StopRequest::default();
        let request = stop.clone();
        let run = move || {
            for signal in signals.forever() {
                if signal == SIGHUP
                    && let Some(reload) = &reload
                {
                    tracing::info!(
                        "SIGHUP: the node loads its certificates, users and rules. All other \
                         settings count from its next start on"
                    );
                    reload.store(true, Ordering::Release);
                    continue;
                }
                if signal == SIGHUP {
                    tracing::info!(
                        "SIGHUP has no effect: restart the node to apply a changed configuration"
                    );
                    continue;
                }
                if !has_log.load(Ordering::Acquire) {
                    end_start(signal);
                }
                if !request.take(signal) {
                    tracing::warn!(
                        "a third signal to stop: the process ends at once, and the next start \
                         checks the whole log"
                    );
                    logging::flush(logging::EXIT_PATIENCE);
                    std::process::exit(exit_code(signal));
                }
                if let Some(waker) = waker.get() {
                    waker.wake();
                }
            }
        };
        let thread = thread::Builder::new().name("signals".into());
        thread.spawn(run)?;
        Ok(Self { is_open, stop })
    }

    /// SIGTERM and SIGINT ask for a graceful stop from now on: the log is open.
    ///
    /// # Errors
    /// None: the handlers exist already.
    pub fn take_over(&self) -> io::Result<StopRequest> {
        self.is_open.store(true, Ordering::Release);
        Ok(self.stop.clone())
    }
}

/// What a shell shows for a process that `signal` ended.
#[must_use]
pub fn exit_code(signal: i32) -> i32 {
    128 + signal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_signal_hurries_the_stop_and_the_third_ends_it() {
        let stop = StopRequest::default();
        assert!(stop.take(SIGTERM));
        assert!(stop.graceful.load(Ordering::Acquire));
        assert_eq!(stop.second_signal(), None);
        assert!(stop.take(SIGINT));
        assert_eq!(stop.second_signal(), Some(SIGINT));
        assert!(!stop.take(SIGTERM));
    }
}
