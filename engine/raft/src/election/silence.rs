//! Notices a leader that hangs or is cut off, long before the fetch timeout.
//!
//! A voter asks for a response within [`WAIT_MS`]. If none comes, it starts the early pre-vote of
//! `early.rs`, so a majority must miss the leader. Another leader may then exist within the lease
//! of the old one. That is safe only under a leader that confirms its reads, as all with a stamp
//! do.
//!
//! The timer has two steps, and the second begins when the first has fired. So a pause of this
//! process, or of the whole machine, never counts as silence.

use crate::raft::{Raft, State};
use crate::types::Instant;

/// The longest that an idle leader holds a Fetch.
const WAIT_MS: u16 = 100;

/// Both steps together outlast one retransmission of TCP, which takes 200 ms.
const STEP_MS: u64 = 125;

/// A response may be so many times as late as the latest one in memory.
const DELAY_FACTOR: u64 = 3;

/// Delays stay in memory for one or two of these periods.
const PERIOD_MS: u64 = 30_000;

/// The recent delays of this replica's leaders.
#[derive(Debug, Default)]
pub(crate) struct Delays {
    /// The present period, and the one before it.
    periods: [Period; 2],
    period_end: Instant,
}

#[derive(Clone, Copy, Debug, Default)]
struct Period {
    longest_ms: u64,
    silences: u64,
}

impl Delays {
    fn at(&mut self, now: Instant) -> &mut Period {
        if now >= self.period_end {
            self.periods = [Period::default(), self.periods[0]];
            self.period_end = now.plus_ms(PERIOD_MS);
        }
        &mut self.periods[0]
    }

    /// A replaced leader never shows how late it was. So repeated silences add time too.
    fn second_step_ms(&self) -> u64 {
        let [present, before] = self.periods;
        let repeats = (present.silences + before.silences).saturating_sub(1);
        STEP_MS * (1 + 2 * repeats) + DELAY_FACTOR * present.longest_ms.max(before.longest_ms)
    }
}

/// A follower's wait for the next sign of life.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Watch {
    /// The last response was a good one, from a leader that confirms its reads.
    pub(crate) is_on: bool,
    /// The leader has counted as gone in this wait.
    pub(crate) is_silent: bool,
    since: Option<Instant>,
    /// The wait holds pauses after errors, so it says nothing about delays.
    pub(crate) was_refused: bool,
    is_overdue: bool,
    pub(crate) deadline: Option<Instant>,
}

impl Raft {
    /// How long the leader may hold a Fetch.
    pub(crate) fn fetch_wait_ms(&self) -> i32 {
        match self.delays.is_some() && self.is_voter() {
            true => self.config.fetch_max_wait_ms.min(WAIT_MS.into()),
            false => self.config.fetch_max_wait_ms,
        }
    }

    /// Something of the leader has arrived.
    pub(crate) fn end_silence(&mut self, now: Instant) {
        if let (State::Follower(follower), Some(delays)) = (&mut self.state, &mut self.delays)
            && let Some(since) = follower.watch.since
        {
            let longest_ms = &mut delays.at(now).longest_ms;
            if !follower.watch.was_refused {
                *longest_ms = now.ms_since(since.plus_ms(WAIT_MS.into())).max(*longest_ms);
            }
            follower.watch = Watch {
                is_on: follower.watch.is_on,
                ..Watch::default()
            };
        }
    }

    /// Starts the timer, or fires it. It runs only while the leader owes a response.
    pub(crate) fn watch_leader(&mut self, now: Instant) {
        if self.delays.is_none() || !matches!(self.state, State::Follower(_)) {
            return;
        }
        let is_owed = (self.log.is_flushed() || self.session_deadline().is_some())
            && self.may_wait()
            && self.is_voter();
        let (State::Follower(follower), Some(delays)) = (&mut self.state, &mut self.delays) else {
            return;
        };
        let watch = &mut follower.watch;
        watch.since = watch.since.or(Some(now)).filter(|_| is_owed);
        let is_due = watch.deadline.is_some_and(|due| due <= now);
        if !is_owed || !watch.is_on {
            watch.deadline = None;
        } else if is_due && !watch.is_overdue {
            (watch.is_overdue, watch.deadline) = (true, Some(now.plus_ms(delays.second_step_ms())));
        } else if is_due || watch.deadline.is_none() {
            (watch.is_overdue, watch.deadline) =
                (false, Some(now.plus_ms(u64::from(WAIT_MS) + STEP_MS)));
            if is_due {
                delays.at(now).silences += u64::from(!watch.is_silent);
                watch.is_silent = true;
                self.on_leader_gone(now);
            }
        }
    }

    pub(crate) fn silence_deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Follower(follower) => follower.watch.deadline,
            _ => None,
        }
    }

    /// After an error the follower pauses, and the leader owes nothing.
    pub(crate) fn expect_responses(&mut self, was_good: bool) {
        if let State::Follower(follower) = &mut self.state {
            follower.watch.is_on =
                was_good && self.history.incoming.is_some_and(|stamp| !stamp.is_older);
        }
    }
}
