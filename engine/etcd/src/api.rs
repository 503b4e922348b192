//! The wire format of etcd's API: messages, errors and framing, in protobuf and JSON. This module
//! performs no I/O.

pub mod checks;
pub mod error;
pub mod framing;
pub mod interval;
pub mod messages;
pub mod reply;
pub mod schema;
