//! A background thread that runs until its test stops it or ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// A handle to a background thread. Dropping it asks the thread to stop, but does not join it.
pub struct Background<T> {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<T>>,
}

impl<T: Send + 'static> Background<T> {
    /// Spawns a thread that calls `run`, which must return soon after its flag becomes true.
    pub fn start(run: impl FnOnce(&AtomicBool) -> T + Send + 'static) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let until = Arc::clone(&stop);
        let thread = Some(thread::spawn(move || run(&until)));
        Self { stop, thread }
    }

    /// Asks the thread to stop.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Release);
    }

    /// Waits for the thread to finish and returns its result. Panics if the thread panicked.
    pub fn join(mut self) -> T {
        let thread = self.thread.take().expect("joined once");
        thread.join().expect("a background thread of the test")
    }
}

impl<T> Drop for Background<T> {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
    }
}
