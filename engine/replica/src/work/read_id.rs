//! The identifier of a disk read.

/// Identifies an in-flight disk read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadId(pub u64);
