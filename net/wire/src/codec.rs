//! The codec's building blocks: primitive types, and the macro that generates messages from them.

pub(crate) mod error;
pub(crate) mod field;
pub(crate) mod header;
pub(crate) mod message;
pub(crate) mod places;
pub(crate) mod reader;
pub(crate) mod refusal;
pub(crate) mod uuid;
pub(crate) mod writer;
