//! SaslAuthenticate (api key 36): carries the messages of a SASL exchange.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::ErrorCode;

message! {
    /// A request that carries the client's next SASL message.
    pub struct SaslAuthenticateRequest {
        /// The SASL message, as defined by the mechanism.
        auth_bytes: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// The response to a SaslAuthenticate request.
    pub struct SaslAuthenticateResponse {
        /// The error code, such as `NONE`, `ILLEGAL_SASL_STATE` or `SASL_AUTHENTICATION_FAILED`.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The SASL message, as defined by the mechanism.
        auth_bytes: Option<Bytes> [0 +] [default Some(Bytes::new())];
        /// The time in ms after which the client must log in again; 0 for never.
        session_lifetime_ms: i64 [1 +] [ignorable];
    }
}
