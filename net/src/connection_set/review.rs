//! Revalidates open connections after certificates, users or ACL rules change.

use super::{ConnectionSet, Open};
use quorate_raft::Instant;

/// The maximum number of connections revalidated at once, since verifying thousands of certificates
/// would stall the loop.
const REVALIDATIONS_MAX: usize = 50;
const PAUSE_MS: u64 = 10;

impl ConnectionSet {
    pub(super) fn review(&mut self, now: Instant) {
        let mut left = REVALIDATIONS_MAX;
        for index in std::mem::take(&mut self.next_to_revalidate)..self.slots.len() {
            let is_due = |open: &&mut Open| !open.closing && open.security.needs_review();
            let Some(open) = self.slots[index].open.as_mut().filter(is_due) else {
                continue;
            };
            if left == 0 {
                (self.next_to_revalidate, self.next_sweep) = (index, now.plus_ms(PAUSE_MS));
                return;
            }
            left -= 1;
            if let Err(error) = open.security.review(open.protocol.login()) {
                self.refuse(index as u32, &error);
            }
        }
    }
}
