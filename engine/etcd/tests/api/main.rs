//! The quick tests of etcd's API, most of which run real `quorate-etcd` processes. A prefix such as
//! `r30` in a test's name is the number of the API rule that the test checks.
#![allow(clippy::disallowed_methods)] // tests read clocks

#[path = "../common/mod.rs"]
mod common;

/// Defines one test per script. Each runs on a new single-member cluster, with optional flags.
macro_rules! scripts {
    ($($name:ident $(($flags:literal))? $script:literal)*) => {$(
        #[test]
        fn $name() {
            let flags = concat!($($flags)?);
            crate::common::members::Members::new(1, flags).started().session(0).run($script);
        }
    )*};
}

mod cluster;
mod config_file;
mod copies;
mod directories;
mod files;
mod growth;
mod grpc;
mod keys;
mod lease_ages;
mod leases;
mod life_cycle_model;
mod listeners;
mod membership;
mod metrics;
mod model;
mod moving;
mod peer_port;
mod returning;
mod rollbacks;
mod runbooks;
mod start_decision;
mod starts;
mod state;
mod tls;
mod tokens;
mod users;
mod watches;
mod wire;
