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
pub(super) struct IterationSchedule {
    last_was_replication_only: bool,
    /// When the next full iteration is due.
    next_full_iteration_at: Instant,
    /// The last result of [`Member::schedule_next_iteration`].
    next_iteration_at: Option<Instant>,
}

impl Member {
    /// Ends an iteration like [`Self::finish_turn`], but skips housekeeping if only replication
    /// traffic arrived. Returns `true` for a full iteration.
    ///
    /// Call [`Self::schedule_next_iteration`] after executing the resulting work.
    #[inline]
    pub fn end_loop_iteration(&mut self, now: Now) -> bool {
        self.update_write_hold(now.instant);
        let is_due = self.iteration_schedule.next_full_iteration_at <= now.instant
            || self
                .iteration_schedule
                .next_iteration_at
                .is_some_and(|at| at <= now.instant);
        self.iteration_schedule.last_was_replication_only = !is_due && self.can_skip_housekeeping();
        if self.iteration_schedule.last_was_replication_only {
            if self.service.waiting_fetches() > 0 {
                self.service
                    .serve_readers(now, &mut self.replica, &mut self.responses);
            }
            self.service.end_iteration();
            self.replica.finish_fast_path_iteration(now);
        } else {
            self.iteration_schedule.next_full_iteration_at =
                now.instant.plus_ms(FULL_ITERATION_INTERVAL_MS);
            self.finish_turn(now);
        }
        !self.iteration_schedule.last_was_replication_only
    }

    /// Returns when the next iteration is due. Use this instead of [`Self::next_deadline`] after
    /// [`Self::end_loop_iteration`].
    #[inline]
    pub fn schedule_next_iteration(&mut self) -> Option<Instant> {
        let full_at = Some(self.iteration_schedule.next_full_iteration_at);
        self.iteration_schedule.next_iteration_at =
            match self.iteration_schedule.last_was_replication_only {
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
                        self.service.timer_deadline(),
                        self.voter_table_store_retry_at,
                    ];
                    self.iteration_schedule.next_full_iteration_at =
                        Instant::earliest(others).unwrap_or_default();
                    self.timer_deadline()
                }
            };
        // Neither the turn of readers nor the end of a hold is stored in `next_iteration_at`,
        // because they need no full iteration.
        Instant::earliest([
            self.iteration_schedule.next_iteration_at,
            self.service.next_reader_share_at(),
            self.write_hold_deadline(),
        ])
    }

    fn can_skip_housekeeping(&self) -> bool {
        self.replica.is_replication_only
            && self.lifecycle_stage == Stage::Running
            && !self.service.needs_polling()
            && !self.replica.is_expiry_waiting()
            && self.replica.raft().holders_version() == self.voter_table_version
    }
}
