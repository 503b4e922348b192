//! Checks of the host's file system, I/O engine, resource limits and addresses.

pub mod cgroup;
pub(crate) mod cpu_usage;
pub(crate) mod file_modes;
pub mod file_system;
pub mod io_engine;
pub(crate) mod kernel;
pub(crate) mod limits;
pub mod mount;
pub mod own_address;
#[cfg(test)]
mod recorded_sysfs;
pub(crate) mod topology;
pub mod write_cache;
