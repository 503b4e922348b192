//! The state that each run hands on to the next one in its manifest, so that the archiver itself
//! keeps none.
//!
//! Pruning needs the age of a chain, but the archiver's clock may jump. So the archive has a
//! *steady clock* too. Each run advances it by the time since the previous run, but never backwards
//! and never by much more than the usual interval. A jump or an outage thus ages the archive by
//! about one run. When in doubt, the steady clock is slow, which only keeps chains for longer.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A shorter `--keep` may be a mistake, such as `1m` for a month.
pub const SHORT_PERIOD: Duration = Duration::from_secs(3600);

/// The step that the steady clock can always take.
const FREE_STEP_MS: i64 = 3_600_000;

/// Where the check of older files continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CheckPosition {
    pub(crate) path: String,
    /// The checksum of that file's manifest.
    pub(crate) manifest_checksum: u32,
    /// The number of bytes that earlier runs have read.
    pub(crate) offset: u64,
    /// The checksum of those bytes.
    pub(crate) checksum: u32,
}

/// Whether a run has archived the users that the quorum keeps in its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UserCoverage {
    /// The quorum has no such users, or the operator archives without them.
    #[default]
    NotExpected,
    /// The run has the users.
    Archived,
    /// An earlier run had the users, but the login can no longer read them.
    Lost,
}

/// The part of a manifest that is about the archive instead of the log. Release 0.7.0 ignores it,
/// and leaves it out of its own runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Upkeep {
    /// When the run ended by the steady clock, which began at the time of the archiver's clock.
    pub steady_ms: Option<i64>,
    /// The longest recent step of the steady clock.
    pub(crate) pace_ms: i64,
    /// The last `--keep` that a run has had, in milliseconds.
    pub(crate) keep_ms: Option<i64>,
    /// When the runs began to have a very short `--keep`, by the steady clock.
    pub(crate) short_keep_since_ms: Option<i64>,
    /// When a run last left a gap that no deliberate restore explains, in milliseconds since the
    /// Unix epoch, or 0.
    pub gap_ms: i64,
    /// When a run last found damage, in milliseconds since the Unix epoch, or 0.
    pub damage_ms: i64,
    /// Whether this run has the users. A loss is handed on to later chains too.
    pub users: UserCoverage,
    /// Whether this run lacks the quorum's users or ACLs, and the operator has not accepted that.
    pub lacks_users: bool,
    /// Where the next run continues the check, unless it begins again at the newest file.
    pub(crate) next_check: Option<CheckPosition>,
}

impl Upkeep {
    /// Advances the steady clock from a run that ended at `previous_ms` to one at `now_ms`.
    pub(crate) fn advance(&mut self, previous_ms: i64, now_ms: i64) {
        let step_max_ms = FREE_STEP_MS.max(2 * self.pace_ms);
        let step_ms = now_ms.saturating_sub(previous_ms).clamp(0, step_max_ms);
        self.steady_ms = Some(self.steady_ms.unwrap_or(previous_ms) + step_ms);
        self.pace_ms = step_ms.max(self.pace_ms / 4 * 3);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 60;

    /// Returns how far the steady clock moves over runs at these times. Both are in minutes.
    fn elapsed(times: impl IntoIterator<Item = i64>) -> i64 {
        let (mut upkeep, mut previous_ms) = (Upkeep::default(), 0);
        for now_ms in times.into_iter().map(|minutes| minutes * 60_000) {
            upkeep.advance(previous_ms, now_ms);
            previous_ms = now_ms;
        }
        upkeep.steady_ms.expect("a time") / 60_000
    }

    #[test]
    fn steady_clock_follows_regular_runs_but_no_jump() {
        assert_eq!(elapsed(1..=100), 100);
        assert_eq!(elapsed([1, 365 * DAY, 3, 4]), 62);
        assert_eq!(elapsed([1, 365 * DAY, 365 * DAY + 1]), 62);
        assert_eq!(elapsed([1, -365 * DAY, 3]), 61);
        // Each of these runs adds a piece and a base.
        let daily = |days| elapsed((1..=days).flat_map(|day| [day * DAY; 2]));
        assert_eq!(daily(40) - daily(10), 30 * DAY);
    }
}
