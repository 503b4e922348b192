//! Responds to DescribeClientQuotas, version 0: there are no quotas.
//!
//! `kafka-configs.sh` asks for them before it lists users. The request is not in the table of APIs,
//! because callers of the released packages match on all rows of that table.

use super::Connection;
use quorate_wire::{ApiKey, DESCRIBE_CLIENT_QUOTAS, RequestHeader};

/// No throttling, no error, a null message, and an empty list.
const RESPONSE: [u8; 12] = [0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0];

impl Connection {
    /// Returns whether the request is that one.
    pub(super) fn respond_if_quotas(&mut self, header: &RequestHeader) -> bool {
        let is_it = (header.api_key, header.api_version) == (DESCRIBE_CLIENT_QUOTAS, 0)
            && !self.waits_for_login();
        if is_it {
            // Both have the same header.
            let slot = self.open_slot(ApiKey::ApiVersions, 0, header.correlation_id);
            let answered = self.respond(slot, |out| {
                out.put(&RESPONSE);
                Ok(())
            });
            assert_eq!(answered, Ok(()), "the body is encoded already");
        }
        is_it
    }
}
