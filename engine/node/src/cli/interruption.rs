//! Delays the end of `quorate append` after a signal, until it can tell which lines are stored.

use crate::host::signals::{defer_stop_signals, exit_with_signal};
use crate::logging;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;

/// The longest wait for the lines in flight.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct InterruptHandler {
    /// The number of the received signal, or 0.
    received_signal: Arc<AtomicUsize>,
    has_sent_lines: AtomicBool,
    signal_notify: Notify,
}

impl InterruptHandler {
    pub(super) fn install() -> io::Result<Arc<Self>> {
        let interruption = Arc::<Self>::default();
        let shared = Arc::clone(&interruption);
        defer_stop_signals(&interruption.received_signal, move |signal| {
            shared.on_signal(signal)
        })?;
        Ok(interruption)
    }

    #[allow(clippy::disallowed_methods)] // a dedicated thread may sleep
    fn on_signal(&self, signal: i32) -> ! {
        self.received_signal.store(signal as usize, SeqCst);
        if !self.has_sent_lines.load(SeqCst) {
            exit_with_message(signal, &describe_committed_lines(0));
        }
        self.signal_notify.notify_one();
        std::thread::sleep(GRACE_PERIOD);
        exit_with_message(
            signal,
            "Lines without a printed offset may or may not be committed",
        );
    }

    /// Returns whether more lines may be sent. The signal may also have killed the writer of the
    /// input, in the middle of a line.
    pub(super) fn may_send_lines(&self) -> bool {
        self.has_sent_lines.store(true, SeqCst);
        self.received_signal.load(SeqCst) == 0
    }

    pub(super) async fn wait_for_signal(&self) {
        self.signal_notify.notified().await;
    }

    /// Ends the process if a signal has arrived. No line after the first `committed` was sent.
    pub(super) fn exit_if_interrupted(&self, committed: usize) {
        if let signal @ 1.. = self.received_signal.load(SeqCst) {
            exit_with_message(signal as i32, &describe_committed_lines(committed));
        }
    }
}

fn describe_committed_lines(count: usize) -> String {
    if count == 0 {
        return "No line is committed".to_owned();
    }
    format!(
        "The input is committed up to line {count}. Resume at line {}",
        count + 1
    )
}

fn exit_with_message(signal: i32, outcome: &str) -> ! {
    logging::say_last(&format!("quorate: the append was interrupted. {outcome}\n"));
    exit_with_signal(signal)
}
