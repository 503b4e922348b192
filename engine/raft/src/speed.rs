//! Measures how fast each voter would commit as the leader, and decides when another should lead.
//!
//! Two healthy voters of three are enough for fast commits, unless the third one leads. A leader
//! cannot see this by itself, because it knows neither how well its followers reach each other nor
//! how long requests wait while its process is not running.
//!
//! ```text
//! probes, timers, flushes --> meter --> report of each voter --> survey --> rule
//!                                                                       \-> diagnosis
//! ```
//!
//! - `meter` measures one voter: its round trips to all others, its waits for a CPU, and its
//!   flushes. Each response to a probe carries these figures as a `report`.
//! - `survey` combines the reports, and estimates the commit latency under any leader.
//! - `rule` decides when the leader hands over.
//! - `probation` decides when a demoted voter has recovered.
//! - `diagnosis` names the slow parts for the operator.
//!
//! Nothing here affects safety, and nothing here knows the replica. `transfer::fastest` connects
//! the two. Probes are not Raft messages, and use connections of their own.

pub(crate) mod diagnosis;
pub(crate) mod meter;
pub(crate) mod probation;
pub(crate) mod report;
pub(crate) mod rule;
pub(crate) mod survey;
mod window;

/// The least delay that counts as slow, in µs. A transfer costs a pause, which a smaller gain would
/// not be worth, and a busy machine causes smaller differences all the time.
const NOTICEABLE_DELAY_US: u64 = 20_000;

/// How long a condition must show in the measurements before it counts. Measurements cover up to
/// two seconds, so the condition itself has then lasted for ten.
const LASTING_MS: u64 = 12_000;

/// Returns whether `slow_us` is at least twice `fast_us`, and noticeably longer.
fn is_much_slower(slow_us: u64, fast_us: u64) -> bool {
    slow_us >= (2 * fast_us).max(fast_us + NOTICEABLE_DELAY_US)
}

/// Returns whether `slow_us` is at least five times `fast_us`, and noticeably longer.
fn is_five_times_slower(slow_us: u64, fast_us: u64) -> bool {
    slow_us >= (5 * fast_us).max(fast_us + NOTICEABLE_DELAY_US)
}

/// The time for which a condition has held.
///
/// A period without the condition takes back twice its length. So one lucky second on a lossy link
/// does not restart the count, and a condition that holds for half of the time never lasts.
#[derive(Clone, Copy, Debug, Default)]
struct Persistence {
    held_ms: u64,
}

impl Persistence {
    fn update(&mut self, holds: bool, period_ms: u64) {
        self.held_ms = match holds {
            true => (self.held_ms + period_ms).min(LASTING_MS),
            false => self.held_ms.saturating_sub(2 * period_ms),
        };
    }

    /// Returns for how much longer the condition must hold before it counts.
    fn remaining_ms(self) -> u64 {
        LASTING_MS - self.held_ms
    }
}
