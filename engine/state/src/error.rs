//! The error type for calls to a node.

/// An error from a call to a node. The message describes the cause.
///
/// A proposal that fails with [`Unknown`](Self::Unknown) may still be committed. After any other
/// error, it is not committed and never will be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This node's pending calls have reached `quorate.in.flight.max.bytes`. Try again later.
    #[error(
        "the pending calls have reached quorate.in.flight.max.bytes. Wait for some of them to \
         finish"
    )]
    Busy,
    /// The proposal was not committed and can safely be retried. If it set `only_in_epoch`, this
    /// node may have lost leadership, so check first that the proposal is still appropriate.
    #[error("the proposal is not committed: {0}")]
    NotCommitted(String),
    /// The outcome is unknown: the proposal is applied either once or never.
    ///
    /// It is never applied after a later proposal from this node. So once a later proposal
    /// succeeds, a read shows the final outcome.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// A read or request timed out. It can be retried.
    #[error("the quorum is unavailable: {0}")]
    Unavailable(String),
    /// The call is invalid, so retrying it would fail again.
    #[error("{0}")]
    Invalid(String),
    /// The proposal needs a state machine version that is not active yet. It was not committed.
    #[error(
        "the proposal needs version {needed} of the state machine, but the quorum uses version \
         {active}. Upgrade all voters, and raise the version"
    )]
    #[non_exhaustive]
    NeedsVersion {
        /// The version that the proposal requires.
        needed: u16,
        /// The state machine version that the quorum currently uses.
        active: u16,
    },
    /// The node has stopped, or is stopping.
    #[error("the node has stopped: {0}")]
    Stopped(String),
    /// The node failed to start. Its stored records are intact.
    #[error("the node cannot start: {0}")]
    Setup(String),
}
