//! Startup checks of the host's file system, I/O engine and addresses.

pub(crate) mod file_modes;
pub mod file_system;
pub mod io_engine;
pub mod mount;
pub mod own_address;
