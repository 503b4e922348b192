//! Prevents deadlock when the shared request budget is exhausted.
//!
//! Complete requests free their memory when they finish, but partial frames only do so if reading
//! continues. If partial frames filled the budget, nothing could progress. So the oldest paused
//! connection is allowed to finish its frame, one connection at a time, which exceeds the budget by
//! at most that frame. If it stalls, `pressure` closes it.

use super::{ConnectionSet, Open, SHARE_BYTES};

impl ConnectionSet {
    /// Pauses reading from a connection until request memory is available.
    pub(super) fn starve(&mut self, index: u32) {
        if let Some(open) = self.slots[index as usize].open.as_mut() {
            open.is_starved = true;
            self.waiting_for_memory.push_back(index);
            self.limits.requests.begin_waiting();
        }
    }

    /// Resumes reading from a connection that was waiting for memory.
    pub(super) fn resume_reading(&mut self, index: u32) {
        if let Some(open) = self.slots[index as usize].open.as_mut() {
            open.is_starved = false;
            self.waiting_for_memory.retain(|starved| *starved != index);
            self.limits.requests.end_waiting();
            self.mark_dirty(index);
        }
    }

    /// Resumes reading from connections that are waiting for request memory.
    ///
    /// If the memory budget has free space, all of them resume. Otherwise only one at a time does,
    /// so that it can finish its request.
    pub(super) fn resume_starved(&mut self) {
        if !self.limits.requests.is_used() {
            self.budget_exempt = None;
            while let Some(index) = self.waiting_for_memory.front() {
                self.resume_reading(*index);
            }
            return;
        }
        let is_done = |index: u32| self.open_at(index).is_none_or(is_finished_or_stuck);
        if self.budget_exempt.is_some_and(is_done) {
            self.budget_exempt = None;
        }
        if self.budget_exempt.is_none() {
            let can_only_read = |index: &u32| {
                let open = self.open_at(*index);
                open.is_some_and(|open| open.requests_open == 0)
            };
            self.budget_exempt = self.waiting_for_memory.iter().copied().find(can_only_read);
            if let Some(index) = self.budget_exempt {
                self.resume_reading(index);
            }
        }
    }

    pub(super) fn open_at(&self, index: u32) -> Option<&Open> {
        self.slots[index as usize].open.as_ref()
    }
}

/// Returns whether a connection should lose its permission to exceed the memory budget, because it
/// has finished its request or cannot make progress.
fn is_finished_or_stuck(open: &Open) -> bool {
    let is_stuck = !open.receiving && !open.is_dirty && !open.is_ready;
    let has_ended = open.is_starved || is_stuck;
    open.charged_memory.requests < SHARE_BYTES || (has_ended && open.requests_open == 0)
}
