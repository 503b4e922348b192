//! Prevents deadlock when the shared request budget is exhausted.
//!
//! Complete requests free their memory when they finish, but partial frames only do so if reading
//! continues. If partial frames filled the budget, nothing could progress. So the oldest paused
//! connection is allowed to finish its frame, one connection at a time, which exceeds the budget by
//! at most that frame. If it stalls, `pressure` closes it.

use super::{ConnectionSet, OpenConnection, SHARE_BYTES};

impl ConnectionSet {
    /// Pauses reading from a connection until request memory is available.
    pub(super) fn pause_reading_for_memory(&mut self, index: u32) {
        if let Some(open) = self.connections[index as usize].connection.as_mut() {
            open.is_waiting_for_memory = true;
            self.waiting_for_memory.push_back(index);
            self.limits.requests.add_waiter();
        }
    }

    /// Resumes reading from a connection that was waiting for memory.
    pub(super) fn resume_reading(&mut self, index: u32) {
        if let Some(open) = self.connections[index as usize].connection.as_mut() {
            open.is_waiting_for_memory = false;
            self.waiting_for_memory.retain(|starved| *starved != index);
            self.limits.requests.remove_waiter();
            self.mark_dirty(index);
        }
    }

    /// Resumes reading from connections that are waiting for request memory.
    ///
    /// If the memory budget has free space, all of them resume. Otherwise only one at a time does,
    /// so that it can finish its request.
    pub(super) fn resume_memory_waiters(&mut self) {
        if !self.limits.requests.is_exhausted() {
            self.budget_exempt_connection = None;
            while let Some(index) = self.waiting_for_memory.front() {
                self.resume_reading(*index);
            }
            return;
        }
        let is_done = |index: u32| {
            self.connection_by_index(index)
                .is_none_or(should_lose_budget_exemption)
        };
        if self.budget_exempt_connection.is_some_and(is_done) {
            self.budget_exempt_connection = None;
        }
        if self.budget_exempt_connection.is_none() {
            let can_only_read = |index: &u32| {
                let open = self.connection_by_index(*index);
                open.is_some_and(|open| open.requests_in_flight == 0)
            };
            self.budget_exempt_connection =
                self.waiting_for_memory.iter().copied().find(can_only_read);
            if let Some(index) = self.budget_exempt_connection {
                self.resume_reading(index);
            }
        }
    }

    pub(super) fn connection_by_index(&self, index: u32) -> Option<&OpenConnection> {
        self.connections[index as usize].connection.as_ref()
    }
}

/// Returns whether a connection should lose its permission to exceed the memory budget, because it
/// has finished its request or cannot make progress.
fn should_lose_budget_exemption(open: &OpenConnection) -> bool {
    let is_stuck = !open.is_receiving && !open.needs_flush && !open.is_in_ready_queue;
    let has_ended = open.is_waiting_for_memory || is_stuck;
    open.charged_memory.request_bytes < SHARE_BYTES || (has_ended && open.requests_in_flight == 0)
}
