//! The program `quorate-etcd` serves etcd's API from a state on `quorate-engine`. docs/etcd.md is
//! its manual. This library is for its tests, and can change in any release.

#![doc(hidden)]
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods)] // no loop of the engine runs this code

pub mod api;
mod hits;
mod server;
pub mod start;
pub mod state;
pub mod tls;
pub mod transfer;
pub mod url;
