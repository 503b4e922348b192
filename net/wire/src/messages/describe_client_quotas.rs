//! DescribeClientQuotas (api key 48): lists the rate limits of users and clients (KIP-546).
//!
//! Quorate has no such quotas. It serves this API because `kafka-configs.sh` sends the request
//! before it lists users.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// A request for the quotas that match a filter.
    pub struct DescribeClientQuotasRequest {
        /// The conditions that an entity must meet.
        components: Vec<QuotaFilter> [0 +];
        /// Whether to leave out entities that also have a type that `components` does not name.
        strict: bool [0 +];
    }

    /// A condition on the entities whose quotas are listed.
    pub struct QuotaFilter {
        /// The type of entity, such as `user`.
        entity_type: String [0 +];
        /// How to match: 0 for the given name, 1 for the default entity, or 2 for any name.
        match_type: i8 [0 +];
        /// The name to match.
        name: Option<String> [0 +] [nullable 0];
    }

    /// The response to a DescribeClientQuotas request.
    pub struct DescribeClientQuotasResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The matching entities, or `None` with an error.
        entries: Option<Vec<QuotaEntry>> [0 +] [nullable 0] [default Some(Vec::new())];
    }

    /// The quotas of one entity.
    pub struct QuotaEntry {
        /// The parts that identify the entity, such as a user and a client ID.
        entity: Vec<QuotaEntityPart> [0 +];
        /// The entity's quotas.
        values: Vec<QuotaValue> [0 +];
    }

    /// One part of the identity of an entity.
    pub struct QuotaEntityPart {
        /// The type of entity, such as `user`.
        entity_type: String [0 +];
        /// The name, or `None` for the default entity.
        entity_name: Option<String> [0 +] [nullable 0];
    }

    /// One quota.
    pub struct QuotaValue {
        /// The name of the quota.
        key: String [0 +];
        /// The limit, as the bits of a 64-bit floating-point number.
        value_bits: i64 [0 +];
    }
}
