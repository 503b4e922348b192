//! Why a call has no result.

/// Why a call has no result. Each text names the cause.
///
/// A proposal that ends with [`Unknown`](Self::Unknown) may be committed. After each other error
/// it is surely not committed, and never will be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The open calls of this node have reached `quorate.in.flight.max.bytes`. Try again later.
    #[error("the open calls have reached quorate.in.flight.max.bytes. Wait for some of them")]
    Busy,
    /// The proposal is not committed. It is safe to propose it again. One with `only_in_epoch`
    /// needs a new decision first.
    #[error("the proposal is not committed: {0}")]
    NotCommitted(String),
    /// The proposal is applied once or never. It is never applied after a later proposal of this
    /// node. So a later one that succeeds settles the matter, and a read then shows the result.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// A read or a request got no response in time. Try again.
    #[error("the quorum is unavailable: {0}")]
    Unavailable(String),
    /// The call is wrong, so it would fail again.
    #[error("{0}")]
    Invalid(String),
    /// The proposal needs a version of the state machine that the quorum does not use yet. It is
    /// not committed.
    #[error(
        "the proposal needs version {needed} of the state machine, but the quorum uses version \
         {active}. Upgrade all voters, and raise the version"
    )]
    #[non_exhaustive]
    NeedsVersion {
        /// The version that the proposal has named.
        needed: u16,
        /// The active version of the quorum.
        active: u16,
    },
    /// The node has stopped, or is stopping.
    #[error("the node has stopped: {0}")]
    Stopped(String),
    /// The node did not start. Its records are unharmed.
    #[error("the node cannot start: {0}")]
    Setup(String),
}
