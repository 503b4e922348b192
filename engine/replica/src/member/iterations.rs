//! A fast path for loop iterations that only replicate records.
//!
//! Most iterations handle nothing but Produce requests, fetches and flushes. Such a short iteration
//! polls only what replication needs. Any other input or an expired deadline causes a full
//! iteration, which polls every component. A full iteration also follows within
//! `FULL_ITERATION_INTERVAL_MS`, so input that was wrongly classified as routine cannot stall
//! anything.

use super::{Member, Stage};
use crate::now::Now;
use quorate_raft::Instant;

/// Maximum interval between full iterations while the loop is running short ones.
const FULL_ITERATION_INTERVAL_MS: u64 = 50;

/// State for choosing between short (replication only) and full loop iterations.
#[derive(Default)]
pub(super) struct Iterations {
    was_short: bool,
    /// When the next full iteration is due.
    full_at: Instant,
    /// The last result of [`Member::plan_turn`].
    due_at: Option<Instant>,
}

impl Member {
    /// Ends an iteration like [`Self::finish_turn`], but skips housekeeping if only replication
    /// traffic arrived. Returns `true` for a full iteration.
    ///
    /// Call [`Self::plan_turn`] after executing the resulting work.
    #[doc(hidden)]
    #[inline]
    pub fn end_turn(&mut self, now: Now) -> bool {
        self.update_hold(now.instant);
        let is_due = self.iterations.full_at <= now.instant
            || self.iterations.due_at.is_some_and(|at| at <= now.instant);
        self.iterations.was_short = !is_due && self.is_routine();
        if self.iterations.was_short {
            if self.service.waiting_fetches() > 0 {
                self.service.look_who_leads(now, &self.replica);
            }
            self.replica.finish_short_iteration(now);
        } else {
            self.iterations.full_at = now.instant.plus_ms(FULL_ITERATION_INTERVAL_MS);
            self.finish_turn(now);
        }
        !self.iterations.was_short
    }

    /// Returns when the next iteration is due. Use this instead of [`Self::next_deadline`] after
    /// [`Self::end_turn`].
    #[doc(hidden)]
    #[inline]
    pub fn plan_turn(&mut self) -> Option<Instant> {
        let full_at = Some(self.iterations.full_at);
        self.iterations.due_at = match self.iterations.was_short {
            true if self.replica.is_replication_only => Instant::earliest([
                full_at,
                self.replica.raft().next_deadline(),
                self.service.produce_fetch_deadline(),
            ]),
            true => Some(Instant(0)),
            false => {
                let others = [
                    full_at,
                    self.replica.background_deadline(),
                    self.service.next_deadline(),
                    self.identity_retry_at,
                ];
                self.iterations.full_at = Instant::earliest(others).unwrap_or_default();
                self.next_deadline()
            }
        };
        // The end of a hold is not stored in `due_at`, because it needs no full iteration.
        Instant::earliest([self.iterations.due_at, self.held_until()])
    }

    fn is_routine(&self) -> bool {
        self.replica.is_replication_only
            && self.stage == Stage::Running
            && !self.service.needs_polling()
            && self.replica.raft().holders_version() == self.voter_table_version
    }
}
