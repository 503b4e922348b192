//! The reason that a response gives for a refused request.

use quorate_raft::ErrorCode;

/// Why a whole request is refused.
pub(crate) struct Refusal<'a> {
    /// The version of the request.
    pub(crate) version: i16,
    pub(crate) error: ErrorCode,
    pub(crate) text: &'a str,
}

impl Refusal<'_> {
    /// The value of a field `error_message`.
    pub(crate) fn message(&self) -> Option<String> {
        Some(self.text.to_owned())
    }
}
