//! Three voters on a private IP network whose links can be slow, thin or lossy.
//!
//! The relays of the other benchmarks copy bytes between TCP connections, so they cannot lose a
//! packet in a way that TCP would notice. Here each host is a network namespace whose only way out
//! is a TUN device, and a thread of this process routes the IP packets between those devices:
//!
//! ```text
//! voter -> TCP -> TUN device -> forwarder (delay, loss, rate limit) -> TUN device -> TCP -> voter
//! ```
//!
//! `namespace` creates the hosts, `links` decides the fate of each packet, `forwarder` moves the
//! packets, and `quorum` starts the voters. The machine's own network is never touched.

pub(crate) mod forwarder;
pub(crate) mod links;
pub(crate) mod namespace;
pub(crate) mod quorum;
