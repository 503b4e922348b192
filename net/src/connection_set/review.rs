//! Revalidates open connections after certificates, users or ACL rules change.

use super::{ConnectionSet, OpenConnection};
use quorate_raft::Instant;

/// The maximum number of connections revalidated at once, since verifying thousands of certificates
/// would stall the loop.
const REVALIDATION_BATCH_MAX: usize = 50;
const REVALIDATION_BATCH_DELAY_MS: u64 = 10;

impl ConnectionSet {
    pub(super) fn revalidate_connections(&mut self, now: Instant) {
        let mut left = REVALIDATION_BATCH_MAX;
        for index in std::mem::take(&mut self.revalidation_cursor)..self.connections.len() {
            let is_due =
                |open: &&mut OpenConnection| !open.is_closing && open.security.needs_revalidation();
            let Some(open) = self.connections[index].connection.as_mut().filter(is_due) else {
                continue;
            };
            if left == 0 {
                (self.revalidation_cursor, self.next_timeout_scan_at) =
                    (index, now.plus_ms(REVALIDATION_BATCH_DELAY_MS));
                return;
            }
            left -= 1;
            if let Err(error) = open.security.revalidate(open.protocol_state.login()) {
                self.close_unauthorized(index as u32, &error);
            }
        }
    }
}
