//! SaslHandshake (api key 17): the client names the mechanism of its login.

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// Begins a login.
    pub struct SaslHandshakeRequest {
        /// Name of the mechanism.
        mechanism: String [0 +];
    }

    /// Response to a SaslHandshake.
    pub struct SaslHandshakeResponse {
        /// NONE, 33 or 34.
        error_code: ErrorCode [0 +];
        /// The mechanisms that the listener has.
        mechanisms: Vec<String> [0 +];
    }
}
