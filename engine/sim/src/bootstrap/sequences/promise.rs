//! The invariants of `docs/identity.md`, as they apply to a single node.

/// What a sequence must keep true for each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The node has every acknowledged write if it follows in the end.
    KeepsWrites,
    /// The node gives no wrong answer.
    AnswersCorrectly,
    /// The node is not stopped as a clone, unless its directory is a copy.
    KeepsRunning,
    /// The node follows its leader in the end.
    Follows,
}
