//! Groups the threads of one embedded node, so that they fail and stop together.
//!
//! A panic in any thread stops that node without affecting the application, and shutdown joins all
//! threads. A new thread inherits the group of the thread that spawns it. The `quorate` binary uses
//! no group, because its threads end with the process.

use quorate_state::driver::{forbid_waiting_on_this_thread, panic_message};
use std::cell::OnceCell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The interval at which [`run_unless_stopped`] checks whether the node is shutting down.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(50);

thread_local! {
    static GROUP: OnceCell<Arc<ThreadGroup>> = const { OnceCell::new() };
}

/// The threads of one node, which stop together.
pub struct ThreadGroup {
    /// The tracing span that adds the node id to each event.
    span: tracing::Span,
    is_stopping: AtomicBool,
    /// The message of the first panic in the group.
    pub first_panic_message: OnceLock<String>,
    resources: Mutex<GroupResources>,
}

#[derive(Default)]
struct GroupResources {
    threads: Vec<JoinHandle<()>>,
    shutdown_wakers: Vec<Box<dyn Fn() + Send>>,
    kept_alive_values: Vec<Box<dyn Send>>,
}

fn current() -> Option<Arc<ThreadGroup>> {
    GROUP.with(|group| group.get().cloned())
}

/// Spawns a thread, in the calling thread's group if it has one. A thread that a pinned loop spawns
/// leaves the loop's CPU.
pub fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
    spawn_boxed(name, Box::new(run))
}

/// The body of [`spawn`]. It is not generic, so it is compiled once instead of for each caller.
fn spawn_boxed(name: &str, run: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    let unpin = quorate_ring::unpin_thread_callback();
    let run = move || {
        unpin();
        run();
    };
    let builder = thread::Builder::new().name(name.into());
    let Some(group) = current() else {
        return builder.spawn(run).map(drop);
    };
    let own = Arc::clone(&group);
    // Give the application's state machine as much stack as a main thread has.
    let handle = builder
        .stack_size(8 << 20)
        .spawn(move || _ = own.run_in_group(run))?;
    let threads = &mut group.lock_resources().threads;
    threads.retain(|thread| !thread.is_finished());
    threads.push(handle);
    Ok(())
}

/// Runs a blocking call that cannot be cancelled, such as a DNS lookup, without delaying shutdown.
///
/// If the node stops first, this returns an error, and the call ends on a detached thread. `call`
/// must therefore hold none of the node's resources.
pub(crate) fn run_unless_stopped<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if current().is_none() {
        return call();
    }
    let (sender, results) = sync_channel(1);
    thread::Builder::new().spawn(move || sender.send(call()))?;
    loop {
        match results.recv_timeout(STOP_CHECK_INTERVAL) {
            Ok(result) => return result,
            Err(RecvTimeoutError::Timeout) if !is_stopping() => {}
            Err(_) => return Err(io::ErrorKind::Interrupted.into()),
        }
    }
}

/// Returns whether the calling thread's node is shutting down, so that the thread must exit.
pub fn is_stopping() -> bool {
    GROUP.with(|group| {
        group
            .get()
            .is_some_and(|group| group.is_stopping.load(Ordering::Acquire))
    })
}

/// Registers a callback that wakes a blocked thread when the node shuts down.
pub fn register_shutdown_waker(wake: impl Fn() + Send + 'static) {
    current().inspect(|group| group.lock_resources().shutdown_wakers.push(Box::new(wake)));
}

/// Keeps `value` alive until all threads of the group have exited.
pub(crate) fn keep_alive_until_exit(value: impl Send + 'static) {
    current().inspect(|group| {
        group
            .lock_resources()
            .kept_alive_values
            .push(Box::new(value))
    });
}

impl ThreadGroup {
    /// Creates an empty group for the threads of node `id`.
    pub fn new(id: i32) -> Arc<Self> {
        Arc::new(Self {
            span: tracing::error_span!(parent: None, "node", id),
            is_stopping: AtomicBool::new(false),
            first_panic_message: OnceLock::new(),
            resources: Mutex::default(),
        })
    }

    /// Adds the calling thread to the group and runs `work`. Returns `None` if it panics.
    pub fn run_in_group<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> Option<T> {
        GROUP.with(|group| _ = group.set(Arc::clone(self)));
        forbid_waiting_on_this_thread();
        let on_panic = |panic: Box<_>| {
            let thread = thread::current();
            let text = panic_message(&*panic);
            let _ = self.first_panic_message.set(format!(
                "the thread {} panicked: {text}",
                thread.name().unwrap_or_default()
            ));
            self.signal_shutdown();
        };
        self.span
            .in_scope(|| catch_unwind(AssertUnwindSafe(work)))
            .map_err(on_panic)
            .ok()
    }

    fn signal_shutdown(&self) {
        self.is_stopping.store(true, Ordering::Release);
        self.lock_resources()
            .shutdown_wakers
            .iter()
            .for_each(|wake| wake());
    }

    /// Signals the other threads to exit and joins them.
    pub fn join(&self) {
        self.signal_shutdown();
        let next = || self.lock_resources().threads.pop();
        while let Some(thread) = next() {
            // `run_in_group` has already caught any panic.
            let _ = thread.join();
        }
        *self.lock_resources() = GroupResources::default();
    }

    fn lock_resources(&self) -> MutexGuard<'_, GroupResources> {
        self.resources
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocking_call_returns_its_result_unless_the_node_stops_first() {
        let group = ThreadGroup::new(1);
        let (_release, blocked) = sync_channel::<()>(0);
        let node = thread::spawn(move || {
            group.run_in_group(|| {
                assert_eq!(run_unless_stopped(|| Ok(7)).unwrap(), 7);
                group.signal_shutdown();
                run_unless_stopped(move || Ok(blocked.recv_timeout(quorate_testbed::WAIT_TIMEOUT)))
            })
        });
        let result = node.join().unwrap().expect("no panic");
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::Interrupted);
    }
}
