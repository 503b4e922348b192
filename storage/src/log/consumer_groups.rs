//! What the log says of consumer groups.

pub(crate) mod bytes;
pub(crate) mod members;
pub(crate) mod offsets;
