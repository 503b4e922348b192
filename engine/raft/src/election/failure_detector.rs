//! Detects a hung or partitioned leader long before the fetch timeout.
//!
//! A voter asks the leader to respond to each Fetch within [`FETCH_WAIT_MS_MAX`]. If no response
//! arrives, it starts an early pre-vote (see `early`), which succeeds only if a majority has lost
//! contact, since the failure may be in this voter's own network. A new leader may then be elected
//! during the old leader's lease. That is safe only if the old leader confirms its reads with a
//! majority, as every leader that sends a `SenderMetadata` does.
//!
//! The timer has two stages, and the second starts only when the first has fired. So a pause of
//! this process or of the whole machine is not mistaken for a silent leader. The second stage grows
//! with the response delays that the voter has recently seen. A short fixed timeout would instead
//! depose a leader after one long write.

use crate::identity::stamp::SenderMetadata;
use crate::raft::{Raft, State};
use quorate_types::Instant;

/// The longest Fetch wait that a voter requests while the failure detector is enabled.
const FETCH_WAIT_MS_MAX: u16 = 100;

/// The base length of each of the two consecutive waits after which a follower considers its leader
/// silent. Together they outlast one TCP retransmission, which takes 200 ms.
const SILENCE_TIMEOUT_BASE_MS: u64 = 125;

/// The multiple of the longest recent response delay that is added to the failure detector's
/// timeout.
const RESPONSE_DELAY_MULTIPLIER: u64 = 3;

/// The length of one measurement period. Response delays are remembered for one to two periods.
const DELAY_WINDOW_MS: u64 = 30_000;

/// Statistics on how late the leader's recent responses were.
#[derive(Debug, Default)]
pub(crate) struct ResponseDelayStats {
    /// The current and the previous measurement period.
    recent_windows: [DelayWindow; 2],
    window_ends_at: Instant,
}

#[derive(Clone, Copy, Debug, Default)]
struct DelayWindow {
    longest_delay_ms: u64,
    timeout_count: u64,
}

impl ResponseDelayStats {
    fn current_window(&mut self, now: Instant) -> &mut DelayWindow {
        if now >= self.window_ends_at {
            self.recent_windows = [DelayWindow::default(), self.recent_windows[0]];
            self.window_ends_at = now.plus_ms(DELAY_WINDOW_MS);
        }
        &mut self.recent_windows[0]
    }

    /// Returns the length of the second of the two waits after which a follower considers its
    /// leader silent.
    ///
    /// The wait grows with the leader's recent response delays. Repeated timeouts lengthen it too,
    /// because the delay of a leader that gets replaced is never measured.
    fn grace_period_ms(&self) -> u64 {
        let [present, before] = self.recent_windows;
        let repeats = (present.timeout_count + before.timeout_count).saturating_sub(1);
        SILENCE_TIMEOUT_BASE_MS * (1 + 2 * repeats)
            + RESPONSE_DELAY_MULTIPLIER * present.longest_delay_ms.max(before.longest_delay_ms)
    }
}

/// The timer with which a follower detects a silent leader.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderSilenceTimer {
    /// Whether the timer that detects a silent leader is enabled. The leader's last response must
    /// have been successful, and the leader must be one that checks with a majority before it
    /// serves reads.
    pub(crate) is_enabled: bool,
    /// Whether the timer has expired since the last contact with the leader.
    pub(crate) is_silent: bool,
    waiting_since: Option<Instant>,
    /// Whether the leader returned an error. The time until its next response then includes a retry
    /// backoff, so it is left out of the response delay statistics.
    pub(crate) has_error_response: bool,
    is_response_overdue: bool,
    pub(crate) deadline: Option<Instant>,
}

impl Raft {
    /// Returns how long the leader may hold this replica's Fetch, in ms.
    pub(crate) fn fetch_wait_ms(&self) -> i32 {
        if self.leader_response_delays.is_some() && self.is_voter() {
            self.config.fetch_max_wait_ms.min(FETCH_WAIT_MS_MAX.into())
        } else {
            self.config.fetch_max_wait_ms
        }
    }

    /// Resets the failure detector after contact with the leader, and records the observed delay.
    pub(crate) fn reset_failure_detector(&mut self, now: Instant) {
        if let (State::Follower(follower), Some(delays)) =
            (&mut self.state, &mut self.leader_response_delays)
            && let Some(since) = follower.silence_timer.waiting_since
        {
            let longest_ms = &mut delays.current_window(now).longest_delay_ms;
            if !follower.silence_timer.has_error_response {
                *longest_ms = now
                    .ms_since(since.plus_ms(FETCH_WAIT_MS_MAX.into()))
                    .max(*longest_ms);
            }
            follower.silence_timer = LeaderSilenceTimer {
                is_enabled: follower.silence_timer.is_enabled,
                ..LeaderSilenceTimer::default()
            };
        }
    }

    /// Starts or fires the failure detector's timer, which runs only while a response from the
    /// leader is expected.
    pub(crate) fn poll_failure_detector(&mut self, now: Instant) {
        if self.leader_response_delays.is_none() || !matches!(self.state, State::Follower(_)) {
            return;
        }
        let is_owed = (self.log.is_flushed() || self.session_deadline().is_some())
            && self.may_long_poll_fetch()
            && self.is_voter();
        let (State::Follower(follower), Some(delays)) =
            (&mut self.state, &mut self.leader_response_delays)
        else {
            return;
        };
        let watch = &mut follower.silence_timer;
        watch.waiting_since = watch.waiting_since.or(Some(now)).filter(|_| is_owed);
        let is_due = watch.deadline.is_some_and(|due| due <= now);
        if !is_owed || !watch.is_enabled {
            watch.deadline = None;
        } else if is_due && !watch.is_response_overdue {
            (watch.is_response_overdue, watch.deadline) =
                (true, Some(now.plus_ms(delays.grace_period_ms())));
        } else if is_due || watch.deadline.is_none() {
            (watch.is_response_overdue, watch.deadline) = (
                false,
                Some(now.plus_ms(u64::from(FETCH_WAIT_MS_MAX) + SILENCE_TIMEOUT_BASE_MS)),
            );
            if is_due {
                delays.current_window(now).timeout_count += u64::from(!watch.is_silent);
                watch.is_silent = true;
                self.on_leader_presumed_dead(now);
            }
        }
    }

    pub(crate) fn silence_deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Follower(follower) => follower.silence_timer.deadline,
            _ => None,
        }
    }

    /// Enables the failure detector after a successful response. Disables it after an error,
    /// because the follower then backs off and expects no response.
    ///
    /// The detector stays off if the leader is a Kafka node, which sends no `stamp`, because such a
    /// leader may not confirm its reads with a majority.
    pub(crate) fn toggle_failure_detector(
        &mut self,
        was_good: bool,
        stamp: Option<&SenderMetadata>,
    ) {
        if let State::Follower(follower) = &mut self.state {
            follower.silence_timer.is_enabled = was_good && stamp.is_some();
        }
    }
}
