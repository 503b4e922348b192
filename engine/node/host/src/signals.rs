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

use quorate_engine::Controls;
#[doc(hidden)]
pub use quorate_engine::StopRequest;
use quorate_terminal::logging;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::iterator::Signals;
use signal_hook::{flag, low_level};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::{io, thread};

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

/// Passes another signal to stop on. Whether the loops can still be asked for something.
fn ask_to_stop(stop: &StopRequest, signal: i32) -> bool {
    if !stop.graceful.swap(true, Ordering::AcqRel) {
        return true;
    }
    stop.hurried_by.swap(signal, Ordering::AcqRel) == 0
}

/// The signals of a running node.
pub struct NodeSignals {
    is_open: Arc<AtomicBool>,
    pub(crate) stop: StopRequest,
}

impl NodeSignals {
    /// Passes signals to `controls` from now on.
    pub(crate) fn handle(controls: Controls) -> io::Result<Self> {
        let mut signals = Signals::new([SIGHUP, SIGTERM, SIGINT])?;
        IS_UNHANDLED.store(false, Ordering::SeqCst);
        let is_open = Arc::new(AtomicBool::new(false));
        let has_log = Arc::clone(&is_open);
        let stop = controls.stop.clone();
        let run = move || {
            for signal in signals.forever() {
                if signal == SIGHUP
                    && let Some(reload) = &controls.reload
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
                if !ask_to_stop(&controls.stop, signal) {
                    tracing::warn!(
                        "a third signal to stop: the process ends at once, and the next start \
                         checks the log from its last recovery point"
                    );
                    logging::flush(logging::EXIT_PATIENCE);
                    std::process::exit(exit_code(signal));
                }
                if let Some(waker) = controls.waker.get() {
                    waker.wake();
                }
            }
        };
        let thread = thread::Builder::new().name("signals".into());
        thread.spawn(run)?;
        Ok(Self { is_open, stop })
    }

    /// SIGTERM and SIGINT ask for a graceful stop from now on: the log is open.
    pub(crate) fn stop_gracefully(&self) {
        self.is_open.store(true, Ordering::Release);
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
        assert!(ask_to_stop(&stop, SIGTERM));
        assert!(stop.graceful.load(Ordering::Acquire));
        assert_eq!(stop.second_signal(), None);
        assert!(ask_to_stop(&stop, SIGINT));
        assert_eq!(stop.second_signal(), Some(SIGINT));
        assert!(!ask_to_stop(&stop, SIGTERM));
    }
}
