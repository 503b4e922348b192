//! The behaviour of etcd's API, on real processes. A number in a test's name is that of a rule.
#![allow(clippy::disallowed_methods)] // tests read clocks

#[path = "../common/mod.rs"]
mod common;

/// Each script is a test on a new member.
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
mod directories;
mod files;
mod growth;
mod grpc;
mod keys;
mod leases;
mod listeners;
mod membership;
mod metrics;
mod model;
mod moving;
mod starts;
mod state;
mod tls;
mod tokens;
mod users;
mod watches;
mod wire;
