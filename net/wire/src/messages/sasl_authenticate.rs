//! SaslAuthenticate (api key 36): the messages of a login's mechanism.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::ErrorCode;

message! {
    /// The client's next message.
    pub struct SaslAuthenticateRequest {
        /// The message.
        auth_bytes: Option<Bytes> [0 +] [default Some(Bytes::new())];
    }

    /// The server's next message.
    pub struct SaslAuthenticateResponse {
        /// NONE, 34 or 58.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// The message.
        auth_bytes: Option<Bytes> [0 +] [default Some(Bytes::new())];
        /// The time in ms after which the client must log in again; 0 for never.
        session_lifetime_ms: i64 [1 +] [ignorable];
    }
}
