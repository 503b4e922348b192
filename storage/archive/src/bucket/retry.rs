//! Waits for requests, and repeats those that have failed for a passing reason.
//!
//! The library's own retries are off. They share one budget among all breaks of a download, stop
//! five minutes after a request began, however slow its link is, and reuse a signature that
//! expires.

use super::refusal;
use object_store::Error;
use std::sync::LazyLock;
use std::time::Duration;
use std::{panic, thread};
use tokio::runtime::{Builder, Runtime};

const RETRIES_MAX: u32 = 6;
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// Waits for `future` on another thread, because the caller may be within a runtime of its own.
pub(super) fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build();
        runtime.expect("the process can start a thread")
    });
    let joined = thread::scope(|scope| scope.spawn(|| RUNTIME.block_on(future)).join());
    joined.unwrap_or_else(|payload| panic::resume_unwind(payload))
}

/// The retries that have been made since the last progress.
#[derive(Default)]
pub(super) struct Retries(u32);

impl Retries {
    /// Pauses for twice as long as the last time, or returns `false` if no retry is left.
    pub(super) fn pause(&mut self) -> bool {
        if self.0 >= RETRIES_MAX {
            return false;
        }
        let pause = FIRST_PAUSE * (1 << self.0);
        block_on(async { tokio::time::sleep(pause).await });
        self.0 += 1;
        true
    }

    /// Works like [`Self::pause`], but also returns `false` if `error` would only repeat itself.
    pub(super) fn pause_after(&mut self, error: &Error) -> bool {
        // Silence takes minutes to notice, so it counts three times.
        self.0 += 2 * u32::from(refusal::is_silence(error));
        refusal::is_transient(error) && self.pause()
    }
}

/// Sends `request` until it succeeds, or fails for good.
pub(super) fn retry<T: Send, Request: Future<Output = Result<T, Error>> + Send>(
    mut request: impl FnMut() -> Request,
) -> Result<T, Error> {
    let mut retries = Retries::default();
    loop {
        match block_on(request()) {
            Err(error) if retries.pause_after(&error) => {}
            result => return result,
        }
    }
}
