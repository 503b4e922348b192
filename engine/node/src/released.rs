//! Compatibility shims that preserve the public API of release 0.2.0.

#[doc(hidden)]
pub use {
    quorate_client::{blocking_client, describe_client},
    quorate_config::{self as config, format, meta_properties, properties},
    quorate_dev as dev,
    quorate_engine::loops::{background, client_loop, log_loop, lone_log, raft_loop, raft_service},
    quorate_engine::machine::io_engine,
    quorate_engine::start::flush_probe,
    quorate_host::signals,
    quorate_net::connection_set::{self as connections, descriptors},
    quorate_net::peers::{self, directory},
    quorate_net::raft_wire,
    quorate_observe::{admin, logging, metrics},
    quorate_problems as problems,
    quorate_replica::{client_service, member, replica},
    quorate_storage::{disk_io, tail},
};

#[doc(hidden)]
pub mod clock {
    pub use quorate_observe::clock::Clock;
    pub use quorate_replica::Now;
}

#[doc(hidden)]
pub mod server {
    use quorate_config::ServerConfig;
    use quorate_engine::start::server::Purpose;
    pub use quorate_engine::start::server::ServerError;
    use quorate_host::run_node;

    pub fn run(config: ServerConfig) -> Result<(), ServerError> {
        run_node(config, Purpose::Production)
    }

    pub fn run_for_trial(config: ServerConfig) -> Result<(), ServerError> {
        run_node(config, Purpose::Trial)
    }
}
