//! Signal handling for a node. A dedicated thread receives stop and reload signals, and passes them
//! to the node through atomic flags.
//!
//! - SIGTERM, SIGINT: the node shuts down gracefully. A second signal skips the leadership transfer
//!   but still seals the log. A third exits immediately.
//! - SIGHUP: the node reloads its certificates, users and ACL rules, if it has any. It keeps
//!   running, so the terminal that started it may close. The configuration is read only at startup.
//! - SIGXFSZ: the write that exceeds the file size limit fails, without killing the process.
//!
//! Until the log is open there is nothing to seal, so SIGTERM and SIGINT exit immediately. This
//! needs explicit handlers, because the kernel drops unhandled signals sent to PID 1 of a
//! container.

use crate::logging;
use quorate_runtime::process::Controls;
pub use quorate_runtime::process::StopRequest;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGXFSZ};
use signal_hook::iterator::Signals;
use signal_hook::{flag, low_level};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::{io, thread};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Makes writes beyond the file size limit (`RLIMIT_FSIZE`) return an error, instead of killing the
/// process with SIGXFSZ.
///
/// # Errors
/// Fails if the signal handler cannot be registered.
pub fn survive_file_size_limit() -> io::Result<()> {
    // The flag is never read, because the failed write reports the error.
    flag::register(SIGXFSZ, Arc::new(AtomicBool::new(false))).map(drop)
}

/// Whether SIGTERM and SIGINT have not yet been taken over by [`NodeSignals`].
static USES_DEFAULT_STOP_HANDLER: LazyLock<Arc<AtomicBool>> =
    LazyLock::new(|| Arc::new(true.into()));

/// Makes SIGTERM and SIGINT terminate this process even if it is PID 1, until [`NodeSignals`] takes
/// over.
///
/// # Errors
/// Fails if the signal handlers cannot be registered.
pub fn end_also_as_process_1() -> io::Result<()> {
    if std::process::id() == 1 {
        for signal in [SIGTERM, SIGINT] {
            let is_unhandled = Arc::clone(&USES_DEFAULT_STOP_HANDLER);
            flag::register_conditional_shutdown(signal, exit_code(signal), is_unhandled)?;
        }
    }
    Ok(())
}

/// Lets this process run on after SIGTERM. SIGINT still ends it.
///
/// # Errors
/// Fails if the signal handlers cannot be registered.
pub fn ignore_sigterm() -> io::Result<()> {
    flag::register_conditional_shutdown(SIGINT, exit_code(SIGINT), Arc::new(true.into()))?;
    USES_DEFAULT_STOP_HANDLER.store(false, Ordering::SeqCst);
    flag::register(SIGTERM, Arc::default()).map(drop)
}

/// Whether the next SIGHUP stops the node. A closing terminal can send several, and the later ones
/// must not cut the shutdown short.
static STOPS_ON_HANGUP: AtomicBool = AtomicBool::new(false);

/// Makes the node that this process is about to run stop with its terminal, except under `nohup`.
pub fn stop_on_hangup() {
    STOPS_ON_HANGUP.store(!is_ignored(SIGHUP), Ordering::SeqCst);
}

/// Returns whether this process is set to ignore `signal`.
fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.unwrap_or(0) & 1 << (signal - 1) != 0
}

/// Terminates a node that is still opening its log. Recovery is safe to interrupt at any point.
fn exit_during_startup(signal: i32) -> ! {
    tracing::info!(
        "stopping the node on a signal before its log is open. The next start opens the log again"
    );
    exit_with_signal(signal)
}

/// Ends this process as if `signal` had no handler.
pub fn exit_with_signal(signal: i32) -> ! {
    logging::flush(logging::EXIT_PATIENCE);
    if std::process::id() != 1 {
        // systemd treats death by the signal as a clean stop, but a nonzero exit code as a failure.
        let _ = low_level::emulate_default_handler(signal);
    }
    low_level::exit(exit_code(signal))
}

/// Escalates the shutdown by one step. Returns false on the third signal, when the caller must exit
/// immediately.
fn escalate_stop(stop: &StopRequest, signal: i32) -> bool {
    if !stop.graceful.swap(true, Ordering::AcqRel) {
        return true;
    }
    stop.hurried_by.swap(signal, Ordering::AcqRel) == 0
}

/// A handle to the signal handling thread of a running node.
pub struct NodeSignals {
    is_log_open: Arc<AtomicBool>,
}

impl NodeSignals {
    /// Spawns the thread that turns signals into stop and reload requests on `controls`.
    pub(crate) fn handle(controls: Controls) -> io::Result<Self> {
        let mut signals = Signals::new([SIGHUP, SIGTERM, SIGINT])?;
        USES_DEFAULT_STOP_HANDLER.store(false, Ordering::SeqCst);
        let is_log_open = Arc::new(AtomicBool::new(false));
        let has_log = Arc::clone(&is_log_open);
        let run = move || {
            for signal in signals.forever() {
                let is_reload = signal == SIGHUP && !STOPS_ON_HANGUP.swap(false, Ordering::SeqCst);
                if is_reload && let Some(reload) = &controls.reload {
                    tracing::info!(
                        "SIGHUP: reloading certificates, users and ACLs. Other settings take \
                         effect at the next start"
                    );
                    reload.store(true, Ordering::Release);
                    continue;
                }
                if is_reload {
                    tracing::info!(
                        "SIGHUP has no effect: restart the node to apply a changed configuration"
                    );
                    continue;
                }
                if !has_log.load(Ordering::Acquire) {
                    exit_during_startup(signal);
                }
                if !escalate_stop(&controls.stop_request, signal) {
                    tracing::warn!(
                        "received a third signal to stop: exiting immediately. The next start \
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
        Ok(Self { is_log_open })
    }

    /// Switches SIGTERM and SIGINT from an immediate exit to a graceful shutdown. Called once the
    /// log is open.
    pub(crate) fn stop_gracefully(&self) {
        self.is_log_open.store(true, Ordering::Release);
    }
}

/// Lets a command finish its work in flight after SIGTERM, SIGINT or SIGHUP. The first signal is
/// stored in `received` at once, and `on_signal` then runs on a thread. A signal that the parent
/// has ignored, as `nohup` does, stays ignored.
///
/// # Errors
/// Fails if the signal handlers cannot be registered.
pub fn defer_stop_signals(
    received: &Arc<AtomicUsize>,
    on_signal: impl FnOnce(i32) + Send + 'static,
) -> io::Result<()> {
    let mut wanted = vec![SIGHUP, SIGTERM, SIGINT];
    wanted.retain(|&signal| !is_ignored(signal));
    let mut signals = Signals::new(&wanted)?;
    for &signal in &wanted {
        flag::register_usize(signal, Arc::clone(received), signal as usize)?;
    }
    USES_DEFAULT_STOP_HANDLER.store(false, Ordering::SeqCst);
    let run = move || signals.forever().next().map(on_signal);
    thread::Builder::new().name("signals".into()).spawn(run)?;
    Ok(())
}

/// Passes SIGCHLD and the signals that would end this process to the result. A signal that the
/// parent has ignored stays ignored.
///
/// # Errors
/// Fails if the signal handlers cannot be registered.
pub fn receive_stops_and_child_exits() -> io::Result<UnboundedReceiver<i32>> {
    let stops = [SIGHUP, SIGTERM, SIGINT, SIGQUIT].into_iter();
    let mut signals = Signals::new(stops.filter(|it| !is_ignored(*it)).chain([SIGCHLD]))?;
    USES_DEFAULT_STOP_HANDLER.store(false, Ordering::SeqCst);
    let (sender, receiver) = unbounded_channel();
    let run = move || signals.forever().try_for_each(|signal| sender.send(signal));
    thread::Builder::new().name("signals".into()).spawn(run)?;
    Ok(receiver)
}

/// Returns the exit code that a shell reports for a process killed by `signal`.
#[must_use]
pub fn exit_code(signal: i32) -> i32 {
    128 + signal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_signal_speeds_up_shutdown_and_the_third_exits() {
        let stop = StopRequest::default();
        assert!(escalate_stop(&stop, SIGTERM));
        assert!(stop.graceful.load(Ordering::Acquire));
        assert_eq!(stop.second_signal(), None);
        assert!(escalate_stop(&stop, SIGINT));
        assert_eq!(stop.second_signal(), Some(SIGINT));
        assert!(!escalate_stop(&stop, SIGTERM));
    }
}
