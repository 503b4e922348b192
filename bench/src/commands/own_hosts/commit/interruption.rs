//! Delays the effect of SIGINT and SIGTERM until a run has deleted its keys.

use crate::measure::plan::CommitBudget;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;
use std::io::{self, Write};
use std::sync::{Arc, OnceLock};
use std::thread;

/// The first signal that asked the process to stop, if any.
pub(super) struct DeferredSignal(Arc<OnceLock<i32>>);

impl DeferredSignal {
    /// Makes the first signal use up `budget`. Another Ctrl-C ends the process at once.
    pub(super) fn install_handler(budget: CommitBudget) -> io::Result<Self> {
        let mut signals = Signals::new([SIGINT, SIGTERM])?;
        let first = Arc::new(OnceLock::new());
        let interruption = Self(Arc::clone(&first));
        thread::spawn(move || {
            for signal in &mut signals {
                if first.set(signal).is_ok() {
                    budget.exhaust();
                    // Ctrl-C may also have ended the reader of a pipe.
                    let _ = writeln!(io::stderr(), "Stopping. Press Ctrl-C to skip the cleanup.");
                } else if signal == SIGINT {
                    emulate_default_handler(signal).expect("SIGINT has a default action");
                }
            }
        });
        Ok(interruption)
    }

    /// Ends the process with the delayed signal, so that a calling script stops as well. Returns if
    /// no signal has arrived.
    pub(super) fn reraise(&self) -> io::Result<()> {
        self.0
            .get()
            .copied()
            .map_or(Ok(()), emulate_default_handler)
    }
}
