//! Checks of what the machine offers to a node.

pub(crate) mod file_modes;
pub mod file_system;
pub mod io_engine;
pub mod mount;
pub mod own_address;
