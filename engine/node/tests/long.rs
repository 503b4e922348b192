//! The long tests of the `quorate` binary: quorums under faults, and interoperability with Kafka.

mod common;
mod interop;
mod quorum;
