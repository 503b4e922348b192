//! Delays the end of `quorate append` after a signal, until it can tell which lines are stored.

use quorate_host::signals::{defer_interruption, exit_by};
use quorate_terminal::logging;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;

/// The longest wait for the lines in flight.
const GRACE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Interruption {
    /// The number of the received signal, or 0.
    signal: Arc<AtomicUsize>,
    has_sent: AtomicBool,
    arrival: Notify,
}

impl Interruption {
    pub(super) fn install() -> io::Result<Arc<Self>> {
        let interruption = Arc::<Self>::default();
        let shared = Arc::clone(&interruption);
        defer_interruption(&interruption.signal, move |signal| shared.on_signal(signal))?;
        Ok(interruption)
    }

    #[allow(clippy::disallowed_methods)] // a dedicated thread may sleep
    fn on_signal(&self, signal: i32) -> ! {
        self.signal.store(signal as usize, SeqCst);
        if !self.has_sent.load(SeqCst) {
            exit(signal, &committed_lines(0));
        }
        self.arrival.notify_one();
        std::thread::sleep(GRACE);
        exit(
            signal,
            "Lines without a printed offset may or may not be committed",
        );
    }

    /// Returns whether more lines may be sent. The signal may also have killed the writer of the
    /// input, in the middle of a line.
    pub(super) fn may_send(&self) -> bool {
        self.has_sent.store(true, SeqCst);
        self.signal.load(SeqCst) == 0
    }

    pub(super) async fn wait(&self) {
        self.arrival.notified().await;
    }

    /// Ends the process if a signal has arrived. No line after the first `committed` was sent.
    pub(super) fn exit_if_received(&self, committed: usize) {
        if let signal @ 1.. = self.signal.load(SeqCst) {
            exit(signal as i32, &committed_lines(committed));
        }
    }
}

fn committed_lines(count: usize) -> String {
    if count == 0 {
        return "No line is committed".to_owned();
    }
    format!(
        "The input is committed up to line {count}. Resume at line {}",
        count + 1
    )
}

fn exit(signal: i32, outcome: &str) -> ! {
    logging::say(&format!("quorate: the append was interrupted. {outcome}\n"));
    exit_by(signal)
}
