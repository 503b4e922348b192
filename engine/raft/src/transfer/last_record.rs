//! Lets the driver append a last record while a leadership transfer has paused all other appends.
//!
//! The replica uses this to hand the ages of keys to the successor. The transfer then waits until
//! that record is committed too, which takes one more round trip.

use crate::config::{Appended, NotLeader};
use crate::raft::{Raft, State};
use quorate_types::Instant;

impl Raft {
    /// Sets whether this leader must not finish a transfer, because the driver has yet to append
    /// its last record.
    pub fn set_last_record_owed(&mut self, is_owed: bool) {
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.is_last_record_owed = is_owed;
        }
    }

    /// Returns whether a transfer has drained the log, so that only the last record is missing.
    #[must_use]
    pub fn is_ready_for_last_record(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.is_log_drained(self.log.end()))
    }

    /// Appends one record like [`Self::append`], also during a transfer. The transfer gets the time
    /// for another commit if it was waiting for its last record.
    ///
    /// # Errors
    /// See [`Self::append`].
    pub fn append_despite_transfer(&mut self, now: Instant) -> Result<Appended, NotLeader> {
        let is_awaited = self.is_ready_for_last_record();
        let mut transfer = match &mut self.state {
            State::Leader(leader) => leader.transfer_state.take_active_transfer(),
            _ => None,
        };
        if let Some(transfer) = transfer.as_mut().filter(|_| is_awaited) {
            transfer.deadline = now.plus_ms(transfer.step_timeout_ms);
        }
        let appended = self.append(now, 1);
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.active_transfer = transfer;
        }
        appended
    }
}
