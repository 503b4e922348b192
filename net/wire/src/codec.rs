//! The machinery of all codecs: the primitive types, and the macro that makes a message of them.

pub(crate) mod error;
pub(crate) mod field;
pub(crate) mod header;
pub(crate) mod message;
pub(crate) mod places;
pub(crate) mod reader;
pub(crate) mod refusal;
pub(crate) mod uuid;
pub(crate) mod writer;
