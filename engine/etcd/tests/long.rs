//! The long tests of `quorate-etcd`. Most of them need etcd's own tools or other applications.

#![allow(clippy::disallowed_methods)] // tests read clocks

mod common;
mod judges;
mod operations;
mod suites;
