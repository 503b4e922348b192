//! The reason that a response gives for a refused request.

use quorate_raft::ErrorCode;

/// The error code and message with which a whole request is rejected.
pub(crate) struct Refusal<'a> {
    /// The version of the request.
    pub(crate) version: i16,
    pub(crate) error: ErrorCode,
    pub(crate) text: &'a str,
}

impl Refusal<'_> {
    /// Returns the value for a response's `error_message` field.
    pub(crate) fn message(&self) -> Option<String> {
        Some(self.text.to_owned())
    }
}
