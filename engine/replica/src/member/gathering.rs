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
//! commit makes a [`Forecast`]: as many batches as it has answered will arrive again, well before
//! the next commit would be due. While forecasts come true, the leader withholds new records from
//! its disk and its followers until the expected batches are there.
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
const BATCHES_MAX: usize = 128;

/// The most bytes in flight for which a group is held, for the same reason.
const BYTES_MAX: usize = 96 * 1024;

/// The credit that a forecast costs if none of its batches arrives. A correct forecast earns 1.
const MISS_COST: usize = 8;

/// The credit with which holding begins. It outlasts one failed forecast, because merging two
/// groups can take two attempts.
const INITIAL_CREDIT: usize = 10;

/// The most credit that can be saved.
const CREDIT_MAX: usize = 32;

/// The number of correct forecasts after which holding is tried.
const HITS_NEEDED: usize = 16;

/// How often [`HITS_NEEDED`] doubles if holding keeps failing soon after it begins.
const DOUBLINGS_MAX: u32 = 4;

/// The appends that are expected after a commit.
#[derive(Clone, Copy, Debug)]
struct Forecast {
    /// The number of batches that the commit has answered.
    expected_batches: usize,
    /// The number of batches that have arrived since, before the deadline.
    arrived: usize,
    deadline: Instant,
}

/// The record of recent forecasts, which decides whether groups are held.
///
/// Failed forecasts count only while groups are held. Without a hold, clients return later than
/// they could, because the leader is busy with the other group.
#[derive(Debug, Default)]
struct Confidence {
    /// Groups are held while this credit is positive.
    credit: usize,
    /// The number of correct forecasts since holding has stopped.
    correct_forecasts: usize,
    doublings: u32,
}

impl Confidence {
    fn is_high(&self) -> bool {
        self.credit > 0
    }

    fn on_hit(&mut self) {
        match self.credit {
            0 if self.correct_forecasts < HITS_NEEDED << self.doublings => {
                self.correct_forecasts += 1
            }
            0 => {
                (self.credit, self.correct_forecasts) = (INITIAL_CREDIT, 0);
                self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
            }
            CREDIT_MAX => self.doublings = 0,
            _ => self.credit += 1,
        }
    }

    fn on_miss(&mut self, forecast: Forecast) {
        let missing = forecast.expected_batches - forecast.arrived;
        let cost = (MISS_COST * missing).div_ceil(forecast.expected_batches);
        self.credit = self.credit.saturating_sub(cost);
    }
}

/// The state with which a leader decides when its next write group is complete.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    /// The end offset and size of each uncommitted batch, in log order.
    uncommitted: VecDeque<(Offset, usize)>,
    uncommitted_bytes: usize,
    /// The number of batches appended since the last update.
    appended: usize,
    /// The moving average of the time to write and flush a group.
    flush_ns: u64,
    /// The time of the latest commits and the number of batches then in flight, newest first.
    commits: [(Instant, usize); 3],
    forecast: Option<Forecast>,
    confidence: Confidence,
    held_until: Option<Instant>,
}

impl Gathering {
    pub(super) fn on_append(&mut self, end: Offset, bytes: usize) {
        self.uncommitted.push_back((end, bytes));
        self.uncommitted_bytes += bytes;
        self.appended += 1;
    }

    /// Records the time that a group took to write and flush. A stall hardly raises the average.
    pub(super) fn on_flushed(&mut self, nanos: u64) {
        self.flush_ns = match self.flush_ns {
            0 => nanos,
            average => average - average / 8 + nanos.min(2 * average) / 8,
        };
    }

    /// Stops holding, because a follower has forwarded a proposal. Its caller returns only after
    /// that follower has learned of the commit, which a hold would delay.
    pub(super) fn on_forwarded(&mut self) {
        (self.confidence.credit, self.confidence.correct_forecasts) = (0, 0);
    }

    /// Returns whether the next commit may begin a hold.
    pub(super) fn is_active(&self) -> bool {
        self.confidence.is_high()
    }

    /// Returns the latest end of the current hold, at which [`Self::update`] must be called.
    pub(super) fn held_until(&self) -> Option<Instant> {
        self.held_until
    }

    /// Returns whether to hold the new records. Call this after all input of an iteration.
    pub(super) fn update(&mut self, now: Instant, high_watermark: Offset) -> bool {
        let is_committed = |(end, _): &(Offset, usize)| *end <= high_watermark;
        let has_commit = self.uncommitted.front().is_some_and(is_committed);
        self.check_forecast(now, has_commit);
        if has_commit {
            self.on_commit(now, high_watermark);
        }
        self.held_until = None;
        if let Some(forecast) = &mut self.forecast {
            // An occasional writer counts at two commits, and nobody should wait for its return.
            let regulars = self.commits.iter().map(|(_, batches)| *batches).min();
            let is_incomplete = (1..regulars.unwrap_or(0)).contains(&self.uncommitted.len());
            let holds = self.confidence.is_high() && is_incomplete;
            if holds || forecast.arrived > 0 {
                let limit = Instant(now.0 + self.flush_ns * 3 / 4);
                forecast.deadline = forecast.deadline.min(limit);
            }
            self.held_until = holds.then_some(forecast.deadline);
        }
        self.held_until.is_some()
    }

    /// Postpones the end of the current hold, which is a deliberate bug.
    #[cfg(feature = "mutants")]
    pub(super) fn prolong(&mut self, now: Instant) {
        self.held_until = Some(now.plus_ms(100));
    }

    /// Ends the forecast if it has come true, has expired, or is overtaken by the next commit.
    fn check_forecast(&mut self, now: Instant, has_commit: bool) {
        let appended = std::mem::take(&mut self.appended);
        let Some(mut forecast) = self.forecast.take() else {
            return;
        };
        let is_late = now >= forecast.deadline;
        // If the loop is late in ending a hold, these appends still join the group.
        if !is_late || self.held_until.is_some() {
            forecast.arrived += appended;
        }
        if forecast.arrived >= forecast.expected_batches {
            self.confidence.on_hit();
        } else if is_late || has_commit {
            self.confidence.on_miss(forecast);
        } else {
            self.forecast = Some(forecast);
        }
    }

    fn on_commit(&mut self, now: Instant, high_watermark: Offset) {
        let in_flight = self.uncommitted.len();
        let is_small = in_flight <= BATCHES_MAX && self.uncommitted_bytes <= BYTES_MAX;
        let is_committed = |(end, _): &mut (Offset, usize)| *end <= high_watermark;
        while let Some((_, bytes)) = self.uncommitted.pop_front_if(is_committed) {
            self.uncommitted_bytes -= bytes;
        }
        self.commits = [(now, in_flight), self.commits[0], self.commits[1]];
        // Two groups that take turns can differ much in size, so two intervals are averaged.
        let (earlier, _) = self.commits[2];
        let interval_ns = now.0.saturating_sub(earlier.0) / 2;
        let forecast = Forecast {
            expected_batches: in_flight - self.uncommitted.len(),
            arrived: 0,
            deadline: Instant(now.0 + interval_ns * 3 / 4),
        };
        if is_small {
            self.forecast = Some(forecast);
        } else {
            self.confidence.on_miss(forecast);
        }
    }
}
