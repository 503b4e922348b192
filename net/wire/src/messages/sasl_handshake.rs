//! SaslHandshake (api key 17): the client names the mechanism of its login.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// A request that selects the SASL mechanism.
    pub struct SaslHandshakeRequest {
        /// Name of the mechanism.
        mechanism: String [0 +];
    }

    /// The response to a SaslHandshake request.
    pub struct SaslHandshakeResponse {
        /// The error code, such as `NONE`, `UNSUPPORTED_SASL_MECHANISM` or `ILLEGAL_SASL_STATE`.
        error_code: ErrorCode [0 +];
        /// The SASL mechanisms enabled on the listener.
        mechanisms: Vec<String> [0 +];
    }
}
