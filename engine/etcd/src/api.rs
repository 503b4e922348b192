//! etcd's API as bytes: messages, errors and frames, in protobuf and JSON. It has no I/O.

pub mod checks;
pub mod error;
pub mod framing;
pub mod interval;
pub mod messages;
pub mod reply;
pub mod schema;
