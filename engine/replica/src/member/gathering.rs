//! Holds a leader's next write group briefly while its clients are about to append again.
//!
//! Clients that wait for their commits get their responses together, and send their next appends
//! some microseconds apart. If the first of those started a flush, the others would miss it. The
//! clients would then form two groups that take turns, and each commit would wait for two flushes:
//!
//! ```text
//! without a hold   | flush A | flush B | flush A | flush B |
//! with a hold      | flush A+B |  | flush A+B |  | flush A+B |
//! ```
//!
//! A fixed linger time would merge the two groups too, but would delay a lone client. Instead, each
//! commit makes an [`AppendForecast`]: as many batches as it has answered will arrive again, well
//! before the next commit would be due. While forecasts come true, the leader withholds new records
//! from its disk and its followers until the expected batches are there.
//!
//! - A lone client never waits, because its own append fulfils the forecast.
//! - Appends that do not depend on responses fail the forecasts, because they need a whole commit
//!   interval to replace one group. Holding then stops, and is tried again with a backoff.
//! - A hold lasts at most three quarters of a flush, and affects only timing.

#[cfg(test)]
mod tests;

use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// The most batches in flight for which a group is held. Larger loads are bound by CPU time or
/// bandwidth, and gain more if one group is received while another is flushed.
const IN_FLIGHT_BATCHES_MAX: usize = 128;

/// The most bytes in flight for which a group is held, for the same reason.
const IN_FLIGHT_BYTES_MAX: usize = 96 * 1024;

/// The credit that a forecast costs if none of its batches arrives. A correct forecast earns 1.
const FAILED_FORECAST_PENALTY: usize = 8;

/// The credit with which holding begins. It outlasts one failed forecast, because merging two
/// groups can take two attempts.
const INITIAL_CONFIDENCE_SCORE: usize = 10;

/// The most credit that can be saved.
const CONFIDENCE_SCORE_MAX: usize = 32;

/// The number of correct forecasts after which holding is tried.
const CORRECT_FORECASTS_NEEDED: usize = 16;

/// How often [`CORRECT_FORECASTS_NEEDED`] doubles if holding keeps failing soon after it begins.
const BACKOFF_EXPONENT_MAX: u32 = 4;

/// The appends that are expected after a commit.
#[derive(Clone, Copy, Debug)]
struct AppendForecast {
    /// The number of batches that the commit has answered.
    expected_batches: usize,
    /// The number of batches that have arrived since, before the deadline.
    arrived_batches: usize,
    deadline: Instant,
}

/// The record of recent forecasts, which decides whether groups are held.
///
/// Failed forecasts count only while groups are held. Without a hold, clients return later than
/// they could, because the leader is busy with the other group.
#[derive(Debug, Default)]
struct ForecastConfidence {
    /// Groups are held while this credit is positive.
    score: usize,
    /// The number of correct forecasts since holding has stopped.
    correct_forecasts: usize,
    backoff_exponent: u32,
}

impl ForecastConfidence {
    fn is_high(&self) -> bool {
        self.score > 0
    }

    fn on_correct_forecast(&mut self) {
        match self.score {
            0 if self.correct_forecasts < CORRECT_FORECASTS_NEEDED << self.backoff_exponent => {
                self.correct_forecasts += 1
            }
            0 => {
                (self.score, self.correct_forecasts) = (INITIAL_CONFIDENCE_SCORE, 0);
                self.backoff_exponent = BACKOFF_EXPONENT_MAX.min(self.backoff_exponent + 1);
            }
            CONFIDENCE_SCORE_MAX => self.backoff_exponent = 0,
            _ => self.score += 1,
        }
    }

    fn on_failed_forecast(&mut self, forecast: AppendForecast) {
        let missing = forecast.expected_batches - forecast.arrived_batches;
        let cost = (FAILED_FORECAST_PENALTY * missing).div_ceil(forecast.expected_batches);
        self.score = self.score.saturating_sub(cost);
    }
}

/// The state with which a leader decides when its next write group is complete.
#[derive(Debug, Default)]
pub(super) struct GroupCommitPlanner {
    /// The end offset and size of each uncommitted batch, in log order.
    uncommitted_batches: VecDeque<(Offset, usize)>,
    uncommitted_bytes: usize,
    /// The number of batches appended since the last update.
    batches_since_update: usize,
    /// The moving average of the time to write and flush a group.
    average_flush_ns: u64,
    /// The time of the latest commits and the number of batches then in flight, newest first.
    recent_commits: [(Instant, usize); 3],
    append_forecast: Option<AppendForecast>,
    forecast_confidence: ForecastConfidence,
    hold_deadline: Option<Instant>,
}

impl GroupCommitPlanner {
    pub(super) fn on_append(&mut self, end: Offset, bytes: usize) {
        self.uncommitted_batches.push_back((end, bytes));
        self.uncommitted_bytes += bytes;
        self.batches_since_update += 1;
    }

    /// Records the time that a group took to write and flush. A stall hardly raises the average.
    pub(super) fn on_flushed(&mut self, nanos: u64) {
        self.average_flush_ns = match self.average_flush_ns {
            0 => nanos,
            average => average - average / 8 + nanos.min(2 * average) / 8,
        };
    }

    /// Stops holding, because a follower has forwarded a proposal. Its caller returns only after
    /// that follower has learned of the commit, which a hold would delay.
    pub(super) fn on_forwarded_proposal(&mut self) {
        (
            self.forecast_confidence.score,
            self.forecast_confidence.correct_forecasts,
        ) = (0, 0);
    }

    /// Returns whether the next commit may begin a hold.
    pub(super) fn may_hold_writes(&self) -> bool {
        self.forecast_confidence.is_high()
    }

    /// Returns the latest end of the current hold, at which [`Self::update_write_hold`] must be
    /// called.
    pub(super) fn hold_deadline(&self) -> Option<Instant> {
        self.hold_deadline
    }

    /// Returns whether to hold the new records. Call this after all input of an iteration.
    pub(super) fn update_write_hold(&mut self, now: Instant, high_watermark: Offset) -> bool {
        let is_committed = |(end, _): &(Offset, usize)| *end <= high_watermark;
        let has_commit = self.uncommitted_batches.front().is_some_and(is_committed);
        self.check_forecast(now, has_commit);
        if has_commit {
            self.on_commit(now, high_watermark);
        }
        self.hold_deadline = None;
        if let Some(forecast) = &mut self.append_forecast {
            // An occasional writer counts at two commits, and nobody should wait for its return.
            let regulars = self
                .recent_commits
                .iter()
                .map(|(_, batches)| *batches)
                .min();
            let is_incomplete =
                (1..regulars.unwrap_or(0)).contains(&self.uncommitted_batches.len());
            let holds = self.forecast_confidence.is_high() && is_incomplete;
            if holds || forecast.arrived_batches > 0 {
                let limit = Instant(now.0 + self.average_flush_ns * 3 / 4);
                forecast.deadline = forecast.deadline.min(limit);
            }
            self.hold_deadline = holds.then_some(forecast.deadline);
        }
        self.hold_deadline.is_some()
    }

    /// Postpones the end of the current hold, for the planted bug `HoldNeverEnds`.
    pub(super) fn extend_hold_deadline(&mut self, now: Instant) {
        self.hold_deadline = Some(now.plus_ms(100));
    }

    /// Ends the forecast if it has come true, has expired, or is overtaken by the next commit.
    fn check_forecast(&mut self, now: Instant, has_commit: bool) {
        let appended = std::mem::take(&mut self.batches_since_update);
        let Some(mut forecast) = self.append_forecast.take() else {
            return;
        };
        let is_late = now >= forecast.deadline;
        // If the loop is late in ending a hold, these appends still join the group.
        if !is_late || self.hold_deadline.is_some() {
            forecast.arrived_batches += appended;
        }
        if forecast.arrived_batches >= forecast.expected_batches {
            self.forecast_confidence.on_correct_forecast();
        } else if is_late || has_commit {
            self.forecast_confidence.on_failed_forecast(forecast);
        } else {
            self.append_forecast = Some(forecast);
        }
    }

    fn on_commit(&mut self, now: Instant, high_watermark: Offset) {
        let in_flight = self.uncommitted_batches.len();
        let is_small =
            in_flight <= IN_FLIGHT_BATCHES_MAX && self.uncommitted_bytes <= IN_FLIGHT_BYTES_MAX;
        let is_committed = |(end, _): &mut (Offset, usize)| *end <= high_watermark;
        while let Some((_, bytes)) = self.uncommitted_batches.pop_front_if(is_committed) {
            self.uncommitted_bytes -= bytes;
        }
        self.recent_commits = [
            (now, in_flight),
            self.recent_commits[0],
            self.recent_commits[1],
        ];
        // Two groups that take turns can differ much in size, so two intervals are averaged.
        let (earlier, _) = self.recent_commits[2];
        let interval_ns = now.0.saturating_sub(earlier.0) / 2;
        let forecast = AppendForecast {
            expected_batches: in_flight - self.uncommitted_batches.len(),
            arrived_batches: 0,
            deadline: Instant(now.0 + interval_ns * 3 / 4),
        };
        if is_small {
            self.append_forecast = Some(forecast);
        } else {
            self.forecast_confidence.on_failed_forecast(forecast);
        }
    }
}
