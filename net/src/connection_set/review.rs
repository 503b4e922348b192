//! Closes the connections that changed security files no longer allow.

use super::ConnectionSet;
use quorate_raft::Instant;
use std::time::Duration;

/// Verifying thousands of certificates at once would hold up the loop. So it works for this long,
/// and goes on after a pause.
const SLICE: Duration = Duration::from_millis(5);
const PAUSE_MS: u64 = 10;

impl ConnectionSet {
    pub(super) fn review(&mut self, now: Instant) {
        let began = std::time::Instant::now();
        for index in std::mem::take(&mut self.next_reviewed)..self.slots.len() {
            let Some(open) = self.slots[index].open.as_mut().filter(|open| !open.closing) else {
                continue;
            };
            if let Err(error) = open.security.review(open.protocol.login()) {
                self.refuse(index as u32, &error);
            }
            if !self.gates.is_empty() && began.elapsed() >= SLICE {
                self.next_reviewed = index + 1;
                self.next_sweep = now.plus_ms(PAUSE_MS);
                return;
            }
        }
    }
}
