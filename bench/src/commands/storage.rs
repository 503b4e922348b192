//! The commands that measure the storage engine.

pub(crate) mod key_index;
pub(crate) mod log;
pub(crate) mod snapshot;
pub(crate) mod start;
