//! How a loop waits.

use quorate_ring::Wait;
use std::time::Duration;

/// How a loop waits for its next completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitKind {
    /// Sleeps in the kernel at once.
    Block,
    /// Looks at the queue for a bounded time first.
    Adaptive {
        /// The bound; 50 us or less.
        spin: Duration,
    },
}

impl WaitKind {
    /// Waiting for at most `timeout`.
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
