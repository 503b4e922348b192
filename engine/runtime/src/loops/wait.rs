//! The wait strategy shared by the raft, log and client loops.

use quorate_ring::Wait;
use std::time::Duration;

/// How a loop waits for its next completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitKind {
    /// Sleeps in the kernel at once.
    Block,
    /// Busy-polls for a limited time before sleeping.
    Adaptive {
        /// Maximum spin time, which should not exceed 50 us.
        spin: Duration,
    },
}

impl WaitKind {
    /// Returns the ring's wait mode for this strategy and `timeout`.
    #[must_use]
    pub fn until(self, timeout: Option<Duration>) -> Wait {
        match self {
            Self::Block => Wait::Until { timeout },
            Self::Adaptive { spin } => Wait::Spin {
                for_: spin,
                timeout,
            },
        }
    }
}
