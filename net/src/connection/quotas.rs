//! Responds to DescribeClientQuotas v0 with an empty list.
//!
//! `kafka-configs.sh` sends this request before listing users. It is not in the API table, because
//! users of the released crates match exhaustively on the enums generated from that table.

use super::Connection;
use quorate_wire::{ApiKey, DESCRIBE_CLIENT_QUOTAS, RequestHeader};

/// The encoded response body: no throttling, no error, a null message and an empty list.
const EMPTY_QUOTAS_RESPONSE: [u8; 12] = [0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0];

impl Connection {
    /// Responds to the request if it is DescribeClientQuotas v0, and returns whether it did.
    pub(super) fn try_serve_describe_quotas(&mut self, header: &RequestHeader) -> bool {
        let is_it = (header.api_key, header.api_version) == (DESCRIBE_CLIENT_QUOTAS, 0)
            && !self.waits_for_login();
        if is_it {
            // ApiVersions v0 has the same response header.
            let slot = self.reserve_response_slot(ApiKey::ApiVersions, 0, header.correlation_id);
            let answered = self.respond(slot, |out| {
                out.put(&EMPTY_QUOTAS_RESPONSE);
                Ok(())
            });
            assert_eq!(answered, Ok(()), "the body is encoded already");
        }
        is_it
    }
}
