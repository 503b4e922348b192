//! The reason that a response gives for a refused request.

use quorate_types::ErrorCode;

/// The error code and message with which a whole request is rejected.
pub(crate) struct RequestRejection<'a> {
    /// The version of the request.
    pub(crate) request_version: i16,
    pub(crate) error: ErrorCode,
    pub(crate) error_text: &'a str,
}

impl RequestRejection<'_> {
    /// Returns the value for a response's `error_message` field.
    pub(crate) fn error_message(&self) -> Option<String> {
        Some(self.error_text.to_owned())
    }
}
