//! Most turns only move records. Such a short turn asks only the core for work and deadlines.
//!
//! All other input makes a full turn, in which each part is asked. So does each deadline. A full
//! turn also follows short ones soon, so input that was taken for routine can stall nothing.

use super::{Member, Stage};
use crate::now::Now;
use quorate_raft::Instant;

/// The longest time from one full turn to the next, if short ones lie between them.
const FULL_EVERY_MS: u64 = 50;

/// The state that the last full turn has left for the short ones.
#[derive(Default)]
pub(super) struct Turns {
    was_short: bool,
    /// The next full turn after a short one.
    full_at: Instant,
    /// The last result of [`Member::plan_turn`].
    due_at: Option<Instant>,
}

impl Member {
    /// Ends a turn as [`Self::finish_turn`] does, or with less if that is enough. Returns whether
    /// the turn was a full one. Call [`Self::plan_turn`] after its work.
    #[doc(hidden)]
    #[inline]
    pub fn end_turn(&mut self, now: Now) -> bool {
        let is_due = self.turns.full_at <= now.instant
            || self.turns.due_at.is_some_and(|at| at <= now.instant);
        self.turns.was_short = !is_due && self.is_routine();
        if self.turns.was_short {
            if self.service.waiting_fetches() > 0 {
                self.service.look_who_leads(now, &self.replica);
            }
            self.replica.finish_short_turn(now);
        } else {
            self.turns.full_at = now.instant.plus_ms(FULL_EVERY_MS);
            self.finish_turn(now);
        }
        !self.turns.was_short
    }

    /// Stands for [`Self::next_deadline`] after [`Self::end_turn`].
    #[doc(hidden)]
    #[inline]
    pub fn plan_turn(&mut self) -> Option<Instant> {
        let full_at = Some(self.turns.full_at);
        self.turns.due_at = match self.turns.was_short {
            true if self.replica.is_routine => Instant::earliest([
                full_at,
                self.replica.raft().next_deadline(),
                self.service.deadline_of_records(),
            ]),
            true => Some(Instant(0)),
            false => {
                let others = [
                    full_at,
                    self.replica.deadline_beside_core(),
                    self.service.next_deadline(),
                    self.store_holders_at,
                ];
                self.turns.full_at = Instant::earliest(others).unwrap_or_default();
                self.next_deadline()
            }
        };
        self.turns.due_at
    }

    fn is_routine(&self) -> bool {
        self.replica.is_routine
            && self.stage == Stage::Running
            && !self.service.needs_each_turn()
            && self.replica.raft().holders_version() == self.holders_version
    }
}
