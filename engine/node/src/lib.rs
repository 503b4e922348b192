//! A node of the quorum: its commands, its start, its threads.
//!
//! Members of other packages stand here under the names that programs know them by.
#![forbid(unsafe_code)]

pub mod cli;
mod loops;
mod start;

pub use loops::{background, client_loop, log_loop, lone_log, raft_loop, raft_service};
pub use quorate_config::{self as config, format, meta_properties, properties};
pub use quorate_dev as dev;
pub use quorate_host::{io_engine, signals};
pub use quorate_net::client::{blocking_client, describe_client};
pub use quorate_net::connection_set::descriptors;
pub use quorate_net::{connection_set as connections, peers, problems, raft_wire};
pub use quorate_observe::{admin, logging, metrics};
pub use quorate_replica::{client_service, directory, member, replica, tail};
pub use quorate_storage::disk_io;
pub use start::{flush_probe, server};

/// The clocks of a node.
pub mod clock {
    pub use quorate_observe::clock::Clock;
    pub use quorate_replica::Now;
}
