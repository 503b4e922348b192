//! The error type of this crate.

/// A security failure, described for operators. The message never contains a secret.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SecurityError(String);

/// Prints the message, because `?` in `main` uses this format.
impl std::fmt::Debug for SecurityError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl SecurityError {
    /// Creates an error with the given message.
    #[must_use]
    pub fn new(words: impl Into<String>) -> Self {
        Self(words.into())
    }

    /// Returns a copy of the error prefixed with a location, such as a file or listener name.
    #[must_use]
    pub fn at(&self, place: impl std::fmt::Display) -> Self {
        Self(format!("{place}: {}", self.0))
    }
}
