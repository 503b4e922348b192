//! The clients, which run a plan against servers that are already running.
//!
//! - `load` is the generator for Kafka's protocol, built on `leader` and `session`. `writers` and
//!   `consumer` are small blocking clients of the same protocol.
//! - `appender`, `library` and `reader` use `quorate-client`.
//! - `grpc`, `librdkafka` and `nats` are the clients of other systems.
//! - `key_calls` is the key-value workload, with `etcd_keys` and `nats_keys` for the rivals, and
//!   `http_keys` for HTTP.
//! - `readers` follows the log of Quorate or etcd on many connections, and `workers` registers many
//!   clients as members. Both run in a `child` process.
//! - `etcd_link` is a connection to etcd that survives the loss of a member.
//! - `failover_writers` is a light load that retries at the next node, for Quorate and etcd alike.

pub(crate) mod appender;
mod child;
pub(crate) mod consumer;
#[cfg(feature = "peers")]
pub(crate) mod etcd_keys;
#[cfg(feature = "peers")]
pub(crate) mod etcd_link;
pub(crate) mod failover_writers;
#[cfg(feature = "peers")]
pub(crate) mod grpc;
pub(crate) mod http_keys;
pub(crate) mod key_calls;
pub(crate) mod leader;
pub(crate) mod library;
#[cfg(feature = "peers")]
pub(crate) mod librdkafka;
pub(crate) mod load;
pub(crate) mod nats;
pub(crate) mod nats_keys;
#[cfg(not(feature = "peers"))]
mod not_built;
pub(crate) mod reader;
pub(crate) mod readers;
pub(crate) mod session;
pub(crate) mod workers;
pub(crate) mod writers;

use crate::measure::Outcome;
#[cfg(not(feature = "peers"))]
pub(crate) use not_built::{etcd_keys, grpc, librdkafka};
pub(crate) use quorate_testbed::TOPIC;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::net::TcpStream;
use std::time::Duration;

/// A function that commits one record and blocks until it is acknowledged.
pub(crate) type BlockingCommit = Box<dyn FnMut() -> Outcome<()>>;

/// The way in which librdkafka combines records into batches.
#[derive(Clone, Copy)]
#[cfg_attr(not(feature = "peers"), allow(dead_code))]
pub(crate) enum Batching {
    /// The default of librdkafka, which waits for further records before it sends a batch.
    Linger,
    /// `linger.ms=0`, with at most this many batches in flight. Without a limit, every record would
    /// be sent in its own batch as soon as an earlier record completes.
    InFlight(u8),
    /// `linger.ms=1`, with one batch in flight. The wait lets a closed loop fill that batch.
    ShortLinger,
}

/// The limit of Kafka's Java client.
pub(crate) const FIVE_BATCHES: Batching = Batching::InFlight(5);

pub(crate) const NO_PEERS_ERROR: &str = "\
    this program was built without the clients of other systems. Build it \
    with `cargo build --release -p quorate-bench --features peers`";

/// Fails unless this build has the clients of other systems.
pub(crate) fn require_peers() -> Outcome<()> {
    if cfg!(feature = "peers") {
        Ok(())
    } else {
        Err(NO_PEERS_ERROR.into())
    }
}

/// Waits until any of `sockets` has input or `timeout` expires. Returns which of them have input.
pub(crate) fn wait_until_readable<'a>(
    sockets: impl Iterator<Item = &'a TcpStream>,
    timeout: Option<Duration>,
) -> Outcome<Vec<bool>> {
    let mut polled = Vec::from_iter(sockets.map(|socket| PollFd::new(socket, PollFlags::IN)));
    let timeout = timeout.map(Timespec::try_from).transpose()?;
    poll(&mut polled, timeout.as_ref())?;
    Ok(polled.iter().map(|fd| !fd.revents().is_empty()).collect())
}
