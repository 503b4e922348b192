//! A node and the machine that it runs on: signals, systemd, and checks of what the host offers.
#![forbid(unsafe_code)]

pub mod io_engine;
pub mod mount;
pub mod own_address;
pub mod signals;
pub mod systemd;
