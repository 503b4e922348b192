//! The threads of one embedded node. A panic in one of them stops that node, and its end joins all.
//!
//! A thread belongs to the crew of the thread that has started it. The program `quorate` has no
//! crew: its threads end with the process.

use quorate_state::driver::{forbid_waiting, panic_text};
use std::cell::OnceCell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};

thread_local! {
    static CREW: OnceCell<Arc<Crew>> = const { OnceCell::new() };
}

pub(crate) struct Crew {
    /// Names the node in each event.
    span: tracing::Span,
    is_over: AtomicBool,
    /// The first panic.
    pub panic: OnceLock<String>,
    members: Mutex<Members>,
}

#[derive(Default)]
struct Members {
    threads: Vec<JoinHandle<()>>,
    alarms: Vec<Box<dyn Fn() + Send>>,
    kept: Vec<Box<dyn Send>>,
}

fn current() -> Option<Arc<Crew>> {
    CREW.with(|crew| crew.get().cloned())
}

/// Starts a thread of this node.
pub(crate) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let builder = thread::Builder::new().name(name.into());
    let Some(crew) = current() else {
        return builder.spawn(run).map(drop);
    };
    let own = Arc::clone(&crew);
    // The state of a program gets the stack of a main thread.
    let handle = builder
        .stack_size(8 << 20)
        .spawn(move || _ = own.run(run))?;
    let threads = &mut crew.members().threads;
    threads.retain(|thread| !thread.is_finished());
    threads.push(handle);
    Ok(())
}

/// Whether this thread must end.
pub(crate) fn is_over() -> bool {
    CREW.with(|crew| {
        crew.get()
            .is_some_and(|crew| crew.is_over.load(Ordering::Acquire))
    })
}

/// Has `wake` called once [`is_over`] is true.
pub(crate) fn wake_at_end(wake: impl Fn() + Send + 'static) {
    current().inspect(|crew| crew.members().alarms.push(Box::new(wake)));
}

/// Keeps `value` until all threads have ended.
pub(crate) fn keep(value: impl Send + 'static) {
    current().inspect(|crew| crew.members().kept.push(Box::new(value)));
}

impl Crew {
    pub(crate) fn new(id: i32) -> Arc<Self> {
        Arc::new(Self {
            span: tracing::error_span!(parent: None, "node", id),
            is_over: AtomicBool::new(false),
            panic: OnceLock::new(),
            members: Mutex::default(),
        })
    }

    /// Makes this thread a member, and does its work. `None` after a panic.
    pub(crate) fn run<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> Option<T> {
        CREW.with(|crew| _ = crew.set(Arc::clone(self)));
        forbid_waiting();
        let on_panic = |panic: Box<_>| {
            let (thread, text) = (thread::current(), panic_text(&*panic));
            let _ = self.panic.set(format!(
                "the thread {} panicked: {text}",
                thread.name().unwrap_or_default()
            ));
            self.end();
        };
        self.span
            .in_scope(|| catch_unwind(AssertUnwindSafe(work)))
            .map_err(on_panic)
            .ok()
    }

    fn end(&self) {
        self.is_over.store(true, Ordering::Release);
        self.members().alarms.iter().for_each(|wake| wake());
    }

    /// Ends all other threads, and waits for them.
    pub(crate) fn join(&self) {
        self.end();
        let next = || self.members().threads.pop();
        while let Some(thread) = next() {
            // Its panic is caught.
            let _ = thread.join();
        }
        *self.members() = Members::default();
    }

    fn members(&self) -> MutexGuard<'_, Members> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
