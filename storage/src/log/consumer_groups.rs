//! Consumer group state derived from the log.

pub(crate) mod bytes;
pub(crate) mod members;
pub(crate) mod offsets;
