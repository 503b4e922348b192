//! The clients, which run a plan against servers that are already running.
//!
//! - `load` is the generator for Kafka's protocol, built on `leader` and `session`. `writers` and
//!   `consumer` are small blocking clients of the same protocol.
//! - `appender`, `library` and `reader` use `quorate-client`.
//! - `grpc`, `librdkafka` and `nats` are the clients of other systems.
//! - `key_calls` is the key-value workload, with `etcd_keys` and `nats_keys` for the rivals.

pub(crate) mod appender;
pub(crate) mod consumer;
#[cfg(feature = "peers")]
pub(crate) mod etcd_keys;
#[cfg(feature = "peers")]
pub(crate) mod grpc;
pub(crate) mod key_calls;
pub(crate) mod leader;
pub(crate) mod library;
#[cfg(feature = "peers")]
pub(crate) mod librdkafka;
pub(crate) mod load;
pub(crate) mod nats;
pub(crate) mod nats_keys;
pub(crate) mod reader;
pub(crate) mod session;
pub(crate) mod writers;

use crate::measure::Outcome;
pub(crate) use quorate_testbed::TOPIC;

/// A function that commits one record and blocks until it is acknowledged.
pub(crate) type CommitOne = Box<dyn FnMut() -> Outcome<()>>;
